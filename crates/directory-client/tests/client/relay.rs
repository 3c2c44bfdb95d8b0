//! The simulated directory process: its loop, disk and background requests.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};

use messaging_core::directory::testing::{ISSUER, RESOURCE};
use messaging_core::directory::{InOrder, KeyDocument, WitnessLine};
use messaging_core::ids::Nonce32;
use messaging_core::keys::SigningKey;
use messaging_core::random;
use messaging_core::testing::SeededRandom;
use messaging_core::time::{Mono, Now};
use messaging_dev_issuer::{AccountService, IssuerResponseBody, IssuerServiceRequest};
use messaging_relay_engine::{
    AccountFeedResponse, BackgroundJobResult, ConnId, DIRECTORY_RELAY, DirectoryConfig,
    FramePreparer, HostWakeResponse, RelayBackgroundJob, RelayEffect, RelayEngine,
    RelayEngineConfig, RelayInput, ServiceKey, directory_records,
};
use messaging_store::{SqlStore, TurnLoop};
use messaging_wire::CloseCode;

pub(crate) const ORIGIN: &str = "wss://relay.example";
pub(crate) const URL: &str = "wss://relay.example/v1/connect";

/// A directory, up or down.
pub(crate) struct SimDirectoryServer {
    engine: Option<TurnLoop<RelayEngine>>,
    disk: Option<SqlStore>,
    pub(crate) epoch_key: SigningKey,
    previous_key: Option<SigningKey>,
    witness: Vec<WitnessLine>,
    rng: SeededRandom,
    preparers: BTreeMap<ConnId, FramePreparer>,
    conns: u64,
}

/// The outputs of a turn.
#[derive(Default)]
pub(crate) struct DirectoryTurnOutput {
    pub(crate) texts: Vec<(ConnId, String)>,
    pub(crate) closed: Vec<(ConnId, Option<CloseCode>)>,
    pub(crate) jobs: Vec<RelayBackgroundJob>,
}

impl SimDirectoryServer {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            engine: None,
            disk: None,
            epoch_key: SigningKey::from_seed(&[6; 32]),
            previous_key: None,
            witness: Vec::new(),
            rng: SeededRandom::new(seed),
            preparers: BTreeMap::new(),
            conns: 0,
        }
    }

    fn config(&self) -> DirectoryConfig {
        DirectoryConfig {
            url: URL.to_owned(),
            issuer: ISSUER.to_owned(),
            resource: RESOURCE.to_owned(),
            org_domains: vec!["example.org".to_owned()],
            epoch_key: self.epoch_key.clone(),
            previous_epoch_key: self.previous_key.clone(),
            service_keys: vec![ServiceKey {
                kid: "s1".to_owned(),
                key: SigningKey::from_seed(&[7; 32]),
            }],
            deletion_feed: false,
        }
    }

    /// Signs with another key from the next start on.
    pub(crate) fn rotate(&mut self, seed: u8) {
        let new = SigningKey::from_seed(&[seed; 32]);
        self.previous_key = Some(std::mem::replace(&mut self.epoch_key, new));
    }

    pub(crate) fn start(&mut self, now: Now) {
        let config = self.config();
        let disk = self.disk.take().unwrap_or_else(|| {
            let records = directory_records(ORIGIN, &config).unwrap();
            let records: Vec<(&str, &str)> =
                records.iter().map(|(name, value)| (*name, value.as_str())).collect();
            SqlStore::open_in_memory(&DIRECTORY_RELAY, &records).unwrap()
        });
        let last = self.witness.iter().max_by_key(|line| line.size).copied();
        let relay = RelayEngineConfig::new(ORIGIN);
        let (engine, lines) =
            RelayEngine::load_directory(relay, config, &disk, last.as_ref(), now).unwrap();
        self.witness.extend(lines);
        self.engine = Some(TurnLoop::new(disk, engine, self.rng.fork()));
    }

    /// The process ends; the disk stays.
    pub(crate) fn stop(&mut self) {
        self.disk = self.engine.take().map(TurnLoop::into_store);
        self.preparers.clear();
    }

    pub(crate) fn is_up(&self) -> bool {
        self.engine.is_some()
    }

    pub(crate) fn deadline(&self) -> Option<Mono> {
        self.engine.as_ref().and_then(TurnLoop::deadline)
    }

    pub(crate) fn turn(&mut self, now: Now, inputs: Vec<RelayInput>) -> DirectoryTurnOutput {
        let mut said = DirectoryTurnOutput::default();
        let Some(engine) = &mut self.engine else { return said };
        let mut inputs = inputs;
        while !inputs.is_empty() {
            let mut next = Vec::new();
            for out in engine.run_turn(now, std::mem::take(&mut inputs)) {
                match out {
                    RelayEffect::Send { conn, text } => {
                        next.push(RelayInput::Drained { conn, bytes: text.len() });
                        said.texts.push((conn, text.to_string()));
                    }
                    RelayEffect::Close { conn, code } => said.closed.push((conn, Some(code))),
                    RelayEffect::Terminate { conn } => said.closed.push((conn, None)),
                    RelayEffect::BackgroundJob(job) => said.jobs.push(job),
                    RelayEffect::Admitted { .. } | RelayEffect::Ready(_) | RelayEffect::Log(_) => {}
                }
            }
            inputs = next;
        }
        said
    }

    pub(crate) fn open(&mut self, now: Now) -> (ConnId, DirectoryTurnOutput) {
        self.conns += 1;
        let conn = ConnId(self.conns);
        let nonce = Nonce32::from_bytes(&random::bytes(&mut self.rng));
        self.preparers.insert(conn, FramePreparer::new(ORIGIN, nonce));
        let address = IpAddr::V4(Ipv4Addr::LOCALHOST);
        (conn, self.turn(now, vec![RelayInput::Opened { conn, address, nonce }]))
    }

    pub(crate) fn hear(&mut self, now: Now, conn: ConnId, text: &str) -> DirectoryTurnOutput {
        let Some(preparer) = self.preparers.get_mut(&conn) else {
            return DirectoryTurnOutput::default();
        };
        let frame = preparer.prepare(text.as_bytes());
        self.turn(now, vec![RelayInput::Frame { conn, bytes: text.len(), frame }])
    }

    pub(crate) fn hang_up(&mut self, now: Now, conn: ConnId) -> DirectoryTurnOutput {
        if self.preparers.remove(&conn).is_none() {
            return DirectoryTurnOutput::default();
        }
        self.turn(now, vec![RelayInput::Closed { conn }])
    }

    /// Runs a background task that the relay requested.
    pub(crate) fn run(
        &mut self,
        now: Now,
        job: RelayBackgroundJob,
        accounts: &mut AccountService,
    ) -> DirectoryTurnOutput {
        let answer = match job {
            RelayBackgroundJob::Keys(document) => {
                let path = match document {
                    KeyDocument::KeySet => "/.well-known/jwks.json",
                    KeyDocument::History => "/.well-known/jwks-history.json",
                };
                let form = BTreeMap::new();
                let answer = accounts
                    .answer(&IssuerServiceRequest { post: false, path, form: &form }, now.wall);
                let text = match answer.body {
                    IssuerResponseBody::Json(value) if answer.status == 200 => {
                        Some(value.to_string().into())
                    }
                    _ => None,
                };
                BackgroundJobResult::Keys { document, text }
            }
            RelayBackgroundJob::Epoch(plan) => {
                BackgroundJobResult::Epoch(Box::new(plan.compute(&InOrder)))
            }
            RelayBackgroundJob::Witness(lines) => {
                self.witness.extend(lines);
                BackgroundJobResult::Witness(true)
            }
            RelayBackgroundJob::Resume(conn) => BackgroundJobResult::Resume(conn),
            RelayBackgroundJob::Feed(_) => BackgroundJobResult::Feed(AccountFeedResponse::Failed),
            RelayBackgroundJob::Wake(ask) => {
                BackgroundJobResult::Wake { device: ask.device, answer: HostWakeResponse::Silence }
            }
        };
        self.turn(now, vec![RelayInput::Answer(answer)])
    }
}
