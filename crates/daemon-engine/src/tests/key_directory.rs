//! A key directory for test daemons: the real directory and relay, in memory, with an account
//! service that signs any request.

use std::collections::{BTreeMap, VecDeque};
use std::net::{IpAddr, Ipv4Addr};

use messaging_core::code::Code;
use messaging_core::directory::InOrder;
use messaging_core::directory::testing::{ISSUER, Issuer, RESOURCE, host_claims, person};
use messaging_core::ids::{MachineId, Nonce32, PersonId, RelayUrl};
use messaging_core::keys::SigningKey;
use messaging_core::random;
use messaging_core::testing::SeededRandom;
use messaging_core::time::{Mono, Ms, Now};
use messaging_core::url::origin;
use messaging_directory_client::{DirectoryPins, IssuerHttpResponse};
use messaging_relay_engine::{
    AccountFeedResponse, BackgroundJobResult, ConnId, DIRECTORY_RELAY, DirectoryConfig,
    FramePreparer, HostWakeResponse, RelayBackgroundJob, RelayEffect, RelayEngine,
    RelayEngineConfig, RelayInput, ServiceKey, directory_records,
};
use messaging_store::{SqlStore, TurnLoop};
use messaging_wire::{ClientFrame, text};
use serde_json::json;

use super::fixture::URL;
use crate::turn::input::LinkId;

/// The domain of the test organisation.
pub(crate) const ORG: &str = "example.org";

/// A test key directory.
pub(crate) struct InMemoryDirectory {
    pub(crate) engine: TurnLoop<RelayEngine>,
    issuer: Issuer,
    jwks: Option<String>,
    links: BTreeMap<usize, (LinkId, ConnId)>,
    preparers: BTreeMap<ConnId, FramePreparer>,
    conns: u64,
    rng: SeededRandom,
    frames: VecDeque<(usize, LinkId, String)>,
    hang_ups: VecDeque<(usize, LinkId, u16)>,
    /// Every frame that the directory received, by daemon.
    pub(crate) heard: Vec<(usize, ClientFrame)>,
    /// Changes the `welcome` and `dir.persons` frames, as an older or a dishonest relay would.
    pub(crate) tamper: Option<fn(&mut serde_json::Value)>,
    /// Errors to inject into the next requests with these names.
    pub(crate) refuses: VecDeque<(&'static str, Code)>,
}

impl InMemoryDirectory {
    /// Creates a directory, before its first epoch.
    pub(crate) fn new(now: Now) -> Self {
        let own = origin(URL).unwrap();
        let config = DirectoryConfig {
            url: URL.to_owned(),
            issuer: ISSUER.to_owned(),
            resource: RESOURCE.to_owned(),
            org_domains: vec![ORG.to_owned()],
            epoch_key: SigningKey::from_seed(&[6; 32]),
            previous_epoch_key: None,
            service_keys: vec![ServiceKey {
                kid: "s1".to_owned(),
                key: SigningKey::from_seed(&[7; 32]),
            }],
            deletion_feed: false,
        };
        let records = directory_records(&own, &config).unwrap();
        let records: Vec<(&str, &str)> =
            records.iter().map(|(name, value)| (*name, value.as_str())).collect();
        let store = SqlStore::open_in_memory(&DIRECTORY_RELAY, &records).unwrap();
        let (engine, _) =
            RelayEngine::load_directory(RelayEngineConfig::new(own), config, &store, None, now)
                .unwrap();
        Self::over(store, engine, None, now)
    }

    /// Runs a loaded relay of either kind. `jwks` replaces the account service's keys.
    pub(crate) fn over(
        store: SqlStore,
        engine: RelayEngine,
        jwks: Option<String>,
        now: Now,
    ) -> Self {
        let mut directory = Self {
            jwks,
            engine: TurnLoop::new(store, engine, SeededRandom::new(77)),
            issuer: Issuer::new([70; 32], "k1"),
            links: BTreeMap::new(),
            preparers: BTreeMap::new(),
            conns: 0,
            rng: SeededRandom::new(78),
            frames: VecDeque::new(),
            hang_ups: VecDeque::new(),
            heard: Vec::new(),
            refuses: VecDeque::new(),
            tamper: None,
        };
        directory.turn(now, RelayInput::Tick);
        directory
    }

    /// Returns the pins that a home stores for this directory.
    pub(crate) fn pins() -> DirectoryPins {
        let url = RelayUrl::parse(URL).unwrap();
        let key = *SigningKey::from_seed(&[6; 32]).machine();
        let issuer = ISSUER.to_owned();
        let resource = RESOURCE.to_owned();
        DirectoryPins::new(url, issuer, resource, key, vec![ORG.to_owned()]).unwrap()
    }

    /// Returns the person for an email address. Each address has one account.
    pub(crate) fn person(email: &str) -> PersonId {
        PersonId::from(&person(&account(email)))
    }

    /// Issues a token for a device of the person with this address. A suffix after `#` selects
    /// another account with the same address.
    pub(crate) fn token(&self, email: &str, device: &MachineId, at: Ms) -> String {
        let name = email.split('@').next().unwrap();
        let name = format!("{}{}", name[..1].to_uppercase(), &name[1..]);
        self.token_for(email, &name, device, at)
    }

    /// Issues such a token with a custom display name.
    pub(crate) fn token_for(&self, email: &str, name: &str, device: &MachineId, at: Ms) -> String {
        let mut claims = host_claims(&account(email), device, at);
        claims["email"] = json!(email.split('#').next().unwrap());
        claims["name"] = json!(name);
        self.issuer.sign(&claims)
    }

    /// Returns the account service's response, which is its keys for any request.
    pub(crate) fn web(&self) -> IssuerHttpResponse {
        IssuerHttpResponse { status: 200, retry_after_ms: None, body: self.keys() }
    }

    fn keys(&self) -> Vec<u8> {
        let key = json!({
            "kty": "OKP", "crv": "Ed25519", "x": self.issuer.public(), "kid": self.issuer.kid(), "nbf": 0, "retired_at": null
        });
        self.jwks.clone().unwrap_or_else(|| json!({"keys": [key]}).to_string()).into_bytes()
    }

    /// Returns the directory's next deadline.
    pub(crate) fn deadline(&self) -> Option<Mono> {
        self.engine.deadline()
    }

    pub(crate) fn tick(&mut self, now: Now) {
        self.turn(now, RelayInput::Tick);
    }

    pub(crate) fn opened(&mut self, at: usize, link: LinkId, now: Now) {
        self.conns += 1;
        let conn = ConnId(self.conns);
        let nonce = Nonce32::from_bytes(&random::bytes(&mut self.rng));
        self.preparers.insert(conn, FramePreparer::new(origin(URL).unwrap(), nonce));
        self.links.insert(at, (link, conn));
        self.turn(
            now,
            RelayInput::Opened { conn, address: IpAddr::V4(Ipv4Addr::LOCALHOST), nonce },
        );
    }

    pub(crate) fn closed(&mut self, at: usize, link: LinkId, now: Now) {
        if let Some((_, conn)) = self.links.get(&at).copied().filter(|(held, _)| *held == link) {
            self.links.remove(&at);
            self.preparers.remove(&conn);
            self.turn(now, RelayInput::Closed { conn });
        }
    }

    pub(crate) fn hear(&mut self, at: usize, link: LinkId, said: &str, now: Now) {
        let Some((_, conn)) = self.links.get(&at).copied().filter(|(held, _)| *held == link) else {
            return;
        };
        let frame = ClientFrame::parse(said.as_bytes(), usize::MAX).unwrap();
        let refusal = self.refuses.front().filter(|(t, _)| *t == frame.t()).map(|(_, code)| *code);
        if let (Some(code), Some(id)) = (refusal, frame.nack_id()) {
            self.refuses.pop_front();
            self.frames.push_back((at, link, text::nack(id.as_str(), code, "refused", None)));
            return self.heard.push((at, frame));
        }
        self.heard.push((at, frame));
        let frame = self.preparers.get_mut(&conn).unwrap().prepare(said.as_bytes());
        self.turn(now, RelayInput::Frame { conn, bytes: said.len(), frame });
    }

    pub(crate) fn next_frame(&mut self) -> Option<(usize, LinkId, String)> {
        let (at, link, mut text) = self.frames.pop_front()?;
        if let Some(tamper) = self.tamper {
            let mut frame: serde_json::Value = serde_json::from_str(&text).unwrap();
            if frame.get("xwing").is_some() {
                tamper(&mut frame);
                text = frame.to_string();
            }
        }
        Some((at, link, text))
    }

    pub(crate) fn next_hang_up(&mut self) -> Option<(usize, LinkId, u16)> {
        self.hang_ups.pop_front()
    }

    fn turn(&mut self, now: Now, input: RelayInput) {
        let mut inputs = vec![input];
        while !inputs.is_empty() {
            let mut next = Vec::new();
            for out in self.engine.run_turn(now, std::mem::take(&mut inputs)) {
                match out {
                    RelayEffect::Send { conn, text } => {
                        next.push(RelayInput::Drained { conn, bytes: text.len() });
                        if let Some((at, link)) = self.link_of(conn) {
                            self.frames.push_back((at, link, text.to_string()));
                        }
                    }
                    RelayEffect::Close { conn, code } => {
                        self.hang_up(conn, code.number());
                        next.push(RelayInput::Closed { conn });
                    }
                    RelayEffect::Terminate { conn } => self.hang_up(conn, 1006),
                    RelayEffect::BackgroundJob(job) => next.push(RelayInput::Answer(self.run(job))),
                    RelayEffect::Admitted { .. } | RelayEffect::Ready(_) | RelayEffect::Log(_) => {}
                }
            }
            inputs = next;
        }
    }

    fn link_of(&self, conn: ConnId) -> Option<(usize, LinkId)> {
        self.links.iter().find(|(_, (_, held))| *held == conn).map(|(at, (link, _))| (*at, *link))
    }

    fn hang_up(&mut self, conn: ConnId, code: u16) {
        if let Some((at, link)) = self.link_of(conn) {
            self.links.remove(&at);
            self.preparers.remove(&conn);
            self.hang_ups.push_back((at, link, code));
        }
    }

    fn run(&self, job: RelayBackgroundJob) -> BackgroundJobResult {
        match job {
            RelayBackgroundJob::Keys(document) => {
                BackgroundJobResult::Keys { document, text: Some(self.keys()) }
            }
            RelayBackgroundJob::Epoch(plan) => {
                BackgroundJobResult::Epoch(Box::new(plan.compute(&InOrder)))
            }
            RelayBackgroundJob::Witness(_) => BackgroundJobResult::Witness(true),
            RelayBackgroundJob::Resume(conn) => BackgroundJobResult::Resume(conn),
            RelayBackgroundJob::Feed(_) => BackgroundJobResult::Feed(AccountFeedResponse::Failed),
            RelayBackgroundJob::Wake(ask) => {
                BackgroundJobResult::Wake { device: ask.device, answer: HostWakeResponse::Silence }
            }
        }
    }
}

fn account(email: &str) -> String {
    email.replace(|c: char| !c.is_ascii() || "@.#<>".contains(c), "_")
}
