//! Tests of a directory relay, driven through the loop. An in-memory account service and witness
//! answer background jobs at once, and every proof is verified as a client would.

mod access;
mod account_deletion;
mod admission;
mod bursts;
mod changes;
mod epochs;
mod failing;
mod pacing;
mod people;
mod reads;
mod starting;
mod waking;

use std::collections::VecDeque;

use messaging_core::bounded::List;
use messaging_core::directory::testing::{ISSUER, Issuer, RESOURCE, device, key, person};
use messaging_core::directory::{
    Adopted, At, Authority, DeviceKind, DirectoryRealm, EpochProof, InOrder, KeptHeads,
    KeyDocument, KeyRotation, KeysSeq, KeysStatement, LinkDraft, LogHead, LogOp, LogRules, LogSeq,
    PersonHead, PersonState, PersonView, StatementDraft, TreeHead, UnbindReason, WitnessLine,
    adopt_tree_head, directory_realm_id, sign_log_entry, verify_person_head, verify_person_view,
};
use messaging_core::ids::{EncKey, HostedPerson};
use messaging_core::relay_auth::{DirReadProof, HostedHello};
use messaging_store::{FaultPlan, StoreError, StoreFaultMode};

use super::*;
use crate::directory::{
    AccountFeedResponse, BackgroundJobResult, DirectoryConfig, DirectoryStartError,
    HostWakeRequest, HostWakeResponse, RelayBackgroundJob, ServiceKey,
};
use crate::{DIRECTORY_RELAY, directory_records};

/// The number of the first epoch key.
const EPOCH_KEY: u8 = 200;

/// The account service and the witness file.
pub(super) struct MockDirectoryServices {
    issuer: Issuer,
    /// The account service does not answer.
    down: bool,
    /// When its key was revoked, in Unix seconds.
    revoked_at: Option<u64>,
    /// The documents that were fetched.
    fetched: Vec<KeyDocument>,
    witness: Vec<WitnessLine>,
    /// The keys that may read the change feed after the next start.
    auditors: Vec<MachineId>,
    /// Lines cannot be written.
    witness_fails: bool,
    /// The deletion feed's next answers. After those it fails.
    feed: VecDeque<AccountFeedResponse>,
    /// The cursors that the feed was polled with.
    polled: Vec<Option<String>>,
    /// The wake tickets that were presented, and the status to answer with.
    woken: Vec<HostWakeRequest>,
    wake_status: u16,
    /// If set, background jobs are collected here instead of being run.
    held: Option<Vec<RelayBackgroundJob>>,
}

impl MockDirectoryServices {
    pub(super) fn new() -> Self {
        Self {
            issuer: Issuer::new([70; 32], "k1"),
            down: false,
            auditors: Vec::new(),
            revoked_at: None,
            fetched: Vec::new(),
            witness: Vec::new(),
            witness_fails: false,
            feed: VecDeque::new(),
            polled: Vec::new(),
            woken: Vec::new(),
            wake_status: 202,
            held: None,
        }
    }

    fn run(&mut self, job: RelayBackgroundJob) -> BackgroundJobResult {
        match job {
            RelayBackgroundJob::Keys(document) => {
                self.fetched.push(document);
                let archive = self.issuer.archive();
                let (kid, _) = archive.iter().next().unwrap();
                let key = json!({"kty": "OKP", "crv": "Ed25519", "x": self.issuer.public(), "kid": kid,
                    "nbf": 0, "retired_at": null, "revoked_at": self.revoked_at});
                let text = json!({"keys": [key]}).to_string().into_bytes();
                BackgroundJobResult::Keys { document, text: (!self.down).then_some(text) }
            }
            RelayBackgroundJob::Witness(lines) => {
                if !self.witness_fails {
                    self.witness.extend(lines);
                }
                BackgroundJobResult::Witness(!self.witness_fails)
            }
            RelayBackgroundJob::Epoch(plan) => {
                BackgroundJobResult::Epoch(Box::new(plan.compute(&InOrder)))
            }
            RelayBackgroundJob::Resume(conn) => BackgroundJobResult::Resume(conn),
            RelayBackgroundJob::Feed(ask) => {
                self.polled.push(ask.cursor);
                BackgroundJobResult::Feed(
                    self.feed.pop_front().unwrap_or(AccountFeedResponse::Failed),
                )
            }
            RelayBackgroundJob::Wake(ask) => {
                let device = ask.device;
                self.woken.push(ask);
                let status = self.wake_status;
                BackgroundJobResult::Wake {
                    device,
                    answer: HostWakeResponse::Status { status, retry_after_ms: None },
                }
            }
        }
    }
}

pub(super) fn config() -> DirectoryConfig {
    DirectoryConfig {
        url: format!("{RELAY}/v1/connect"),
        issuer: ISSUER.to_owned(),
        resource: RESOURCE.to_owned(),
        org_domains: vec!["example.org".to_owned()],
        epoch_key: key(EPOCH_KEY),
        previous_epoch_key: None,
        service_keys: vec![ServiceKey { kid: "s1".to_owned(), key: key(210) }],
        deletion_feed: false,
    }
}

fn following() -> DirectoryConfig {
    DirectoryConfig { deletion_feed: true, ..config() }
}

fn new_store(config: &DirectoryConfig) -> SqlStore {
    let records = directory_records(RELAY, config).unwrap();
    let records: Vec<(&str, &str)> =
        records.iter().map(|(name, value)| (*name, value.as_str())).collect();
    empty_store(&DIRECTORY_RELAY, &records)
}

impl RelayEngineFixture {
    /// A new directory.
    fn directory() -> Self {
        let config = config();
        let started = Self::serve(new_store(&config), config, MockDirectoryServices::new(), START);
        started.map_err(|(refused, _)| refused).unwrap()
    }

    /// A new directory with Alice's first device connected.
    fn directory_with_alice() -> (Self, ConnId) {
        let mut rig = Self::directory();
        let alice = rig.join("alice", 1);
        (rig, alice)
    }

    /// A new directory with Alice's first two devices connected.
    fn directory_with_two_devices() -> (Self, ConnId, ConnId) {
        let (mut rig, one) = Self::directory_with_alice();
        let two = rig.join("alice", 2);
        (rig, one, two)
    }

    /// Starts a directory on a database, as the relay process does.
    #[expect(clippy::result_large_err, reason = "a refusal gives the store back")]
    pub(super) fn serve(
        store: SqlStore,
        directory: DirectoryConfig,
        mut outside: MockDirectoryServices,
        now: Now,
    ) -> Result<Self, (DirectoryStartError, SqlStore)> {
        let mut config = RelayEngineConfig::new(RELAY);
        config.limits.frames_per_minute = 100_000;
        let last = outside.witness.iter().max_by_key(|line| line.size).copied();
        let loaded = RelayEngine::load_directory(config, directory, &store, last.as_ref(), now);
        let (mut engine, lines) = match loaded {
            Ok(loaded) => loaded,
            Err(refused) => return Err((refused, store)),
        };
        outside.witness.extend(lines);
        engine.allow_auditors(&outside.auditors);
        let mut rig = Self { outside: Some(outside), ..Self::around(engine, store, now) };
        rig.turn(vec![RelayInput::Tick]);
        Ok(rig)
    }

    /// Simulates a crash and restart on the same database and witness.
    fn again(self) -> Self {
        self.again_with(config())
    }

    fn again_with(mut self, directory: DirectoryConfig) -> Self {
        let now = self.now;
        let conns = self.conns;
        let mut outside = self.outside.take().unwrap();
        outside.held = None;
        let started = Self::serve(self.relay.into_store(), directory, outside, now);
        let mut rig = started.map_err(|(refused, _)| refused).unwrap();
        rig.conns = conns;
        rig
    }

    pub(super) fn run(&mut self, jobs: Vec<RelayBackgroundJob>) {
        let outside = self.outside.as_mut().expect("a relay of teams needs nobody");
        if let Some(held) = &mut outside.held {
            held.extend(jobs);
            return;
        }
        for job in jobs {
            let outside = self.outside.as_mut().unwrap();
            let answer = outside.run(job);
            self.turn(vec![RelayInput::Answer(answer)]);
        }
    }

    /// Runs the collected background jobs, and stops collecting.
    fn release(&mut self) {
        let held = self.outside.as_mut().unwrap().held.take();
        self.run(held.unwrap_or_default());
    }

    fn outside(&mut self) -> &mut MockDirectoryServices {
        self.outside.as_mut().unwrap()
    }

    fn realm(&self) -> Hash {
        directory_realm_id(RELAY, ISSUER, &device(EPOCH_KEY)).unwrap()
    }

    /// The newest entry of an account's log, committed or not.
    fn log_head(&self, account: &str) -> Option<LogHead> {
        let row = self.relay.view().row(
            "SELECT seq, hash FROM dir_log WHERE person = ?1 ORDER BY seq DESC LIMIT 1",
            [person(account).as_str()],
            |row| Ok((row.get::<_, i64>(0)?, row.get::<_, String>(1)?)),
        );
        let (seq, hash) = row.unwrap()?;
        Some(LogHead { seq: LogSeq(u64::try_from(seq).unwrap()), hash: hash.parse().unwrap() })
    }

    /// Signs the next entry of an account's log, which applies `op` to a device.
    fn entry(&self, account: &str, op: &LogOp, about: u8, authority: Authority, by: u8) -> Value {
        let head = self.log_head(account);
        let act = (op, &device(about), authority);
        sign_log_entry(&self.realm(), &person(account), head.as_ref(), act, self.now.wall, &key(by))
            .unwrap()
            .to_value()
            .unwrap()
    }

    fn token(&self, account: &str, about: u8) -> Authority {
        let issuer = &self.outside.as_ref().unwrap().issuer;
        Authority::Jelly { token: issuer.host_token(account, &device(about), self.now.wall) }
    }

    fn bind_entry(&self, account: &str, about: u8) -> Value {
        self.entry(account, &bind_op(), about, self.token(account, about), about)
    }

    /// Binds a device over a connection of its own.
    fn bind(&mut self, account: &str, about: u8) {
        // Binds are rate-limited per address, so use a different address each time.
        let conn = self.open_from(&format!("198.51.100.{about}"));
        let frame = json!({"t": "dir.bind", "req": "b", "entry": self.bind_entry(account, about)});
        let replies = self.ask(conn, &frame);
        assert_eq!(replies[0]["t"], "dir.ok", "{replies:?}");
        assert_eq!(replies[0]["person"], json!(person(account)));
        self.turn(vec![RelayInput::Closed { conn }]);
    }

    /// Binds a device to an account, and waits for the epoch that publishes it.
    fn bind_and_publish(&mut self, account: &str, about: u8) {
        self.bind(account, about);
        self.epoch();
    }

    fn hosted(&mut self, conn: ConnId, account: &str, number: u8) -> Value {
        let (_, nonce) = self.preparers[&conn];
        let challenge = Challenge { relay: RELAY.to_owned(), nonce };
        let realm = self.realm();
        let person = person(account);
        let ts = self.now.wall;
        named(
            "hello",
            json!(HostedHello::sign(&challenge, &realm, &person, ts, &key(number)).unwrap()),
        )
    }

    /// Opens a connection and sends a device's hello, leaving the answer unread.
    fn say_hello(&mut self, account: &str, number: u8) -> ConnId {
        let conn = self.open_and_skip_challenge();
        let hello = self.hosted(conn, account, number);
        self.say(conn, &hello);
        conn
    }

    /// Connects a device, and returns after its welcome.
    fn enter(&mut self, account: &str, number: u8) -> ConnId {
        let conn = self.open();
        let hello = self.hosted(conn, account, number);
        let replies = self.ask(conn, &hello);
        assert_eq!(replies[0]["t"], "welcome", "{replies:?}");
        conn
    }

    /// Binds a device and connects it.
    fn join(&mut self, account: &str, number: u8) -> ConnId {
        self.bind(account, number);
        self.enter(account, number)
    }

    fn statement(&self, account: &str, number: u8, seq: u64) -> KeysStatement {
        let draft = StatementDraft {
            realm: self.realm(),
            person: &person(account),
            enc: EncKey::from_bytes(&[number; 32]),
            seq: KeysSeq(seq),
            ts: self.now.wall,
        };
        draft.sign(&key(number)).unwrap()
    }

    fn publish(&mut self, conn: ConnId, account: &str, number: u8, seq: u64) -> Vec<Value> {
        let statement = self.statement(account, number, seq);
        self.ask(conn, &json!({"t": "dir.keys", "req": "k", "stmt": statement}))
    }

    /// Submits the removal of a device.
    fn unbind(&mut self, conn: ConnId, account: &str, about: u8, by: u8) -> Vec<Value> {
        let (reason, authority) = if about == by {
            (UnbindReason::Itself, Authority::Itself)
        } else {
            (UnbindReason::Removed, self.token(account, by))
        };
        let entry = self.entry(account, &LogOp::Unbind { reason }, about, authority, by);
        self.ask(conn, &json!({"t": "dir.append", "req": "u", "entry": entry}))
    }

    /// Advances time to the next epoch.
    fn epoch(&mut self) {
        self.pass(5_000);
    }

    fn size(&self) -> u64 {
        u64::try_from(self.count("SELECT COUNT(*) FROM dir_epochs")).unwrap()
    }
}

fn bind_op() -> LogOp {
    LogOp::Bind { label: "desk".parse().unwrap(), kind: DeviceKind::Laptop }
}

/// A client that verifies everything it reads from the directory.
struct VerifyingTestReader {
    conn: ConnId,
    realm: DirectoryRealm,
    keys: messaging_core::directory::JellyKeyArchive,
    epoch_keys: Vec<MachineId>,
    adopted: Option<Adopted>,
    head: Option<EpochProof>,
    kept: KeptHeads,
    persons: BTreeMap<HostedPerson, PersonState>,
}

impl VerifyingTestReader {
    fn new(rig: &RelayEngineFixture, conn: ConnId) -> Self {
        Self {
            conn,
            realm: DirectoryRealm {
                realm: rig.realm(),
                issuer: ISSUER.to_owned(),
                resource: RESOURCE.to_owned(),
            },
            keys: rig.outside.as_ref().unwrap().issuer.archive(),
            epoch_keys: vec![device(EPOCH_KEY)],
            adopted: None,
            head: None,
            kept: KeptHeads::new(),
            persons: BTreeMap::new(),
        }
    }

    /// Creates a reader that has adopted the latest tree head.
    fn at_head(rig: &mut RelayEngineFixture, conn: ConnId) -> Self {
        let mut reader = Self::new(rig, conn);
        reader.adopt(rig);
        reader
    }

    /// Adopts the latest tree head.
    fn adopt(&mut self, rig: &mut RelayEngineFixture) -> TreeHead {
        let held = self.adopted.as_ref().map(|adopted| &adopted.sth);
        let from = held.map(|held| held.size);
        let mut ask = json!({"t": "dir.sth", "req": "s"});
        if let Some(from) = from {
            ask["from"] = json!(from);
        }
        let reply = rig.ask(self.conn, &ask).remove(0);
        assert_eq!(reply["t"], "dir.sthIs", "{reply}");
        let sth = TreeHead::read(&reply["sth"]).unwrap();
        let head = EpochProof::read(&reply["head"]).unwrap();
        let rotations: Vec<KeyRotation> = match (&reply["rotations"], &reply["rotation"]) {
            (Value::Array(all), _) => {
                all.iter().map(|one| KeyRotation::read(one).unwrap()).collect()
            }
            (_, Value::Null) => vec![],
            (_, latest) => vec![KeyRotation::read(latest).unwrap()],
        };
        let consistency = from.map(|_| {
            messaging_core::json::decode::<List<Hash, 0, 64>>(&reply["consistency"]).unwrap()
        });
        let trusted = self.adopted.as_ref().map_or(device(EPOCH_KEY), |adopted| adopted.key);
        let adopted = adopt_tree_head(
            &self.realm.realm,
            &trusted,
            held,
            &sth,
            consistency.as_ref(),
            &rotations,
        )
        .unwrap();
        sth.verify_last(&head).unwrap();
        self.kept.keep(&sth);
        if !self.epoch_keys.contains(&adopted.key) {
            self.epoch_keys.push(adopted.key);
        }
        self.adopted = Some(adopted);
        self.head = Some(head);
        sth
    }

    fn at(&self) -> At<'_> {
        let sth = &self.adopted.as_ref().unwrap().sth;
        At { sth, head: self.head.as_ref().unwrap(), kept: &self.kept }
    }

    /// Looks up an account's new entries at the adopted tree head, and verifies the view.
    fn look_up(&mut self, rig: &mut RelayEngineFixture, account: &str) -> PersonState {
        let who = person(account);
        let known = match self.persons.get(&who) {
            Some(PersonState::Live(held)) => held.log.head().map(|head| head.seq),
            _ => None,
        };
        let mut asked = json!({"person": who});
        if let Some(known) = known {
            asked["knownSeq"] = json!(known);
        }
        let size = self.at().sth.size;
        let ask = json!({"t": "dir.lookup", "req": "l", "persons": [asked], "size": size});
        let reply = rig.ask(self.conn, &ask).remove(0);
        assert_eq!(reply["t"], "dir.persons", "{reply}");
        assert_eq!(reply["sth"], json!(self.at().sth));
        let view = PersonView::read(&reply["persons"][0]).unwrap();
        let rules = LogRules { realm: &self.realm, keys: &self.keys, epoch_keys: &self.epoch_keys };
        let state = verify_person_view(&view, &who, self.at(), self.persons.get(&who), &rules);
        let state = state.unwrap_or_else(|failure| panic!("{failure:?} {reply}"));
        self.persons.insert(who, state.clone());
        state
    }

    /// Reads an account's head at the adopted tree head, and verifies it.
    fn head_of(&self, rig: &mut RelayEngineFixture, account: &str) -> PersonHead {
        let size = self.at().sth.size;
        let ask = json!({"t": "dir.heads", "req": "h", "persons": [person(account)], "size": size});
        let reply = rig.ask(self.conn, &ask).remove(0);
        assert_eq!(reply["t"], "dir.headsAre", "{reply}");
        let head = PersonHead::read(&reply["persons"][0]).unwrap();
        verify_person_head(&head, self.at()).unwrap();
        head
    }
}

fn devices_of(state: &PersonState) -> Vec<MachineId> {
    match state {
        PersonState::Live(held) => {
            held.log.current_devices().iter().map(|bound| bound.device).collect()
        }
        PersonState::Erased => vec![],
    }
}

fn sorted(numbers: &[u8]) -> Vec<MachineId> {
    let mut devices: Vec<MachineId> = numbers.iter().copied().map(device).collect();
    devices.sort();
    devices
}
