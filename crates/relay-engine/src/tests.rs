//! The rules of §7 for a team relay, driven through the loop, with a virtual clock and fixed randomness.

mod connecting;
mod delivering;
mod directory;
mod faults;
mod limits;
mod released;
mod sending;
mod teams;

use std::collections::BTreeMap;
use std::net::IpAddr;

use messaging_core::domain::Domain;
use messaging_core::ids::{Hash, MachineId, Nonce32, TeamName, Ulid};
use messaging_core::keys::{Identity, SigningKey};
use messaging_core::limits::{FRAME_BYTES, TTL_MS};
use messaging_core::relay_auth::{Challenge, RosterHello};
use messaging_core::roster::{Member, Op, Role, Roster, sign_genesis};
use messaging_core::testing::SeededRandom;
use messaging_core::time::{Mono, Ms, Now};
use messaging_core::{invite, random};
use messaging_store::{SqlStore, TurnLoop};
use serde_json::{Value, json};

use crate::{
    ConnId, FramePreparer, GenesisPolicy, NotReadyReason, RelayEffect, RelayEngine,
    RelayEngineConfig, RelayInput, RelayLogEvent, TEAM_RELAY, initial_meta_records,
};

const RELAY: &str = "ws://127.0.0.1:8080";
const START: Now = Now { wall: Ms(1_800_000_000_000), mono: Mono(1_000) };

/// An event that a client sees on its connection.
#[derive(Clone, Debug, PartialEq)]
enum ObservedConnEvent {
    Frame(Value),
    Closed(u16),
    Terminated,
}

/// A relay, its clock, and each connection's unread events.
struct RelayEngineFixture {
    relay: TurnLoop<RelayEngine>,
    now: Now,
    rng: SeededRandom,
    conns: u64,
    preparers: BTreeMap<ConnId, (FramePreparer, Nonce32)>,
    seen: BTreeMap<ConnId, Vec<ObservedConnEvent>>,
    logs: Vec<RelayLogEvent>,
    ready: Vec<Vec<NotReadyReason>>,
    /// Sockets that report nothing as drained.
    stuck: Vec<ConnId>,
    /// The fake services that answer a directory's background jobs.
    outside: Option<directory::MockDirectoryServices>,
}

/// A member's device.
#[derive(Clone)]
struct TestMemberDevice {
    keys: Identity,
    member: Member,
}

impl TestMemberDevice {
    fn new(seed: u8, person: &str, label: &str, role: Role) -> Self {
        let keys = Identity::from_secrets([seed; 32], [seed ^ 0xff; 32]);
        let member = Member {
            machine: *keys.machine(),
            enc: *keys.enc.public(),
            person: person.parse().unwrap(),
            role,
            label: label.parse().unwrap(),
        };
        Self { keys, member }
    }

    fn key(&self) -> &SigningKey {
        &self.keys.signing
    }

    fn machine(&self) -> MachineId {
        *self.keys.machine()
    }
}

/// A team as its members see it.
#[derive(Clone)]
struct TestTeamRoster {
    id: Hash,
    roster: Roster,
    alice: TestMemberDevice,
    bob: TestMemberDevice,
    carol: TestMemberDevice,
}

fn alice() -> TestMemberDevice {
    TestMemberDevice::new(1, "alice", "desk", Role::Admin)
}

fn bob() -> TestMemberDevice {
    TestMemberDevice::new(2, "bob", "desk", Role::Member)
}

fn carol() -> TestMemberDevice {
    TestMemberDevice::new(3, "carol", "desk", Role::Member)
}

fn stranger() -> TestMemberDevice {
    TestMemberDevice::new(99, "mallory", "desk", Role::Member)
}

/// A new store: in memory, or in the PostgreSQL database that `MESSAGING_TEST_POSTGRES` names.
#[expect(clippy::disallowed_methods, reason = "the test run chooses the back end")]
pub(crate) fn empty_store(
    layout: &messaging_store::StoreLayout,
    records: &[(&str, &str)],
) -> SqlStore {
    static SHARDS: std::sync::atomic::AtomicU32 = std::sync::atomic::AtomicU32::new(0);
    let Ok(url) = std::env::var("MESSAGING_TEST_POSTGRES") else {
        return SqlStore::open_in_memory(layout, records).unwrap();
    };
    let shard = format!(
        "{}-{}",
        std::process::id(),
        SHARDS.fetch_add(1, std::sync::atomic::Ordering::Relaxed)
    );
    let database =
        messaging_postgres::PostgresConfig::new(&url, shard.parse().unwrap(), None).unwrap();
    SqlStore::open_remote(
        Box::new(database.acquire_lease(Some((layout, records))).unwrap()),
        layout,
    )
    .unwrap()
}

impl RelayEngineFixture {
    fn new() -> Self {
        Self::with(|_| {})
    }

    fn with(change: impl FnOnce(&mut RelayEngineConfig)) -> Self {
        let mut config = RelayEngineConfig::new(RELAY);
        config.genesis = GenesisPolicy::Any;
        config.limits.frames_per_minute = 100_000;
        change(&mut config);
        let store = empty_store(&TEAM_RELAY, &initial_meta_records(RELAY));
        Self::over(store, config, START)
    }

    fn over(store: SqlStore, config: RelayEngineConfig, now: Now) -> Self {
        let engine = RelayEngine::load(config, store.view(), now).unwrap();
        Self::around(engine, store, now)
    }

    fn around(engine: RelayEngine, store: SqlStore, now: Now) -> Self {
        Self {
            relay: TurnLoop::new(store, engine, SeededRandom::new(7)),
            now,
            rng: SeededRandom::new(8),
            conns: 0,
            preparers: BTreeMap::new(),
            seen: BTreeMap::new(),
            logs: Vec::new(),
            ready: Vec::new(),
            stuck: Vec::new(),
            outside: None,
        }
    }

    /// Simulates a crash and restart on the same database. All connections are lost.
    fn restart(self) -> Self {
        let config = self.relay.machine().config.clone();
        let now = self.now;
        let conns = self.conns;
        let rng = self.rng;
        Self { conns, rng, ..Self::over(self.relay.into_store(), config, now) }
    }

    fn turn(&mut self, inputs: Vec<RelayInput>) {
        let released = self.relay.run_turn(self.now, inputs);
        let mut drained = BTreeMap::new();
        let mut jobs = Vec::new();
        for out in released {
            match out {
                RelayEffect::Send { conn, text } => {
                    assert!(text.len() <= FRAME_BYTES || text.contains("\"entries\""));
                    *drained.entry(conn).or_insert(0) += text.len();
                    let frame = ObservedConnEvent::Frame(serde_json::from_str(&text).unwrap());
                    self.seen.entry(conn).or_default().push(frame);
                }
                RelayEffect::Close { conn, code } => {
                    self.seen
                        .entry(conn)
                        .or_default()
                        .push(ObservedConnEvent::Closed(code.number()));
                }
                RelayEffect::Terminate { conn } => {
                    self.seen.entry(conn).or_default().push(ObservedConnEvent::Terminated);
                }
                RelayEffect::Admitted { .. } => {}
                RelayEffect::BackgroundJob(job) => jobs.push(job),
                RelayEffect::Ready(why) => self.ready.push(why),
                RelayEffect::Log(event) => self.logs.push(event),
            }
        }
        let drained: Vec<RelayInput> = drained
            .into_iter()
            .filter(|(conn, _)| !self.stuck.contains(conn))
            .map(|(conn, bytes)| RelayInput::Drained { conn, bytes })
            .collect();
        if !drained.is_empty() {
            self.turn(drained);
        }
        if !jobs.is_empty() {
            self.run(jobs);
        }
    }

    /// Lets time pass, with every tick that the relay asks for.
    fn pass(&mut self, ms: u64) {
        let until = self.now.mono.plus(ms);
        loop {
            let deadline = self.relay.deadline().filter(|at| *at <= until);
            let at = deadline.unwrap_or(until).max(self.now.mono);
            let step = at.since(self.now.mono);
            self.now = Now { wall: self.now.wall.plus(step), mono: at };
            if deadline.is_none() {
                return;
            }
            self.turn(vec![RelayInput::Tick]);
        }
    }

    fn open(&mut self) -> ConnId {
        self.open_from("192.0.2.1")
    }

    /// Opens a connection and discards what the relay says first.
    fn open_and_skip_challenge(&mut self) -> ConnId {
        let conn = self.open();
        self.look(conn);
        conn
    }

    fn open_from(&mut self, address: &str) -> ConnId {
        self.conns += 1;
        let conn = ConnId(self.conns);
        let nonce = Nonce32::from_bytes(&random::bytes(&mut self.rng));
        self.preparers.insert(conn, (FramePreparer::new(RELAY, nonce), nonce));
        self.turn(vec![RelayInput::Opened {
            conn,
            address: address.parse::<IpAddr>().unwrap(),
            nonce,
        }]);
        conn
    }

    /// Prepares a text as the connection's task would.
    fn input(&mut self, conn: ConnId, text: &str) -> RelayInput {
        let (preparer, _) = self.preparers.get_mut(&conn).unwrap();
        let frame = preparer.prepare(text.as_bytes());
        if frame.frame_type() == "send" {
            // An envelope in its signed form takes the fast path, and the result must not depend on
            // the path.
            let value: Value = serde_json::from_str(text).unwrap();
            if let Ok(env) = messaging_core::jcs::canonical(&value["env"]) {
                let usual = messaging_wire::text::send(env.as_str());
                let usual = preparer.prepare(usual.as_bytes());
                assert_eq!(format!("{usual:?}"), format!("{frame:?}"));
            }
        }
        RelayInput::Frame { conn, bytes: text.len(), frame }
    }

    fn say(&mut self, conn: ConnId, frame: &Value) {
        self.say_all(&[(conn, frame.clone())]);
    }

    /// Several frames in one turn.
    fn say_all(&mut self, frames: &[(ConnId, Value)]) {
        let inputs =
            frames.iter().map(|(conn, frame)| self.input(*conn, &frame.to_string())).collect();
        self.turn(inputs);
    }

    fn ask(&mut self, conn: ConnId, frame: &Value) -> Vec<Value> {
        self.look(conn);
        self.say(conn, frame);
        self.frames(conn)
    }

    /// Takes a connection's unread events.
    fn look(&mut self, conn: ConnId) -> Vec<ObservedConnEvent> {
        self.seen.remove(&conn).unwrap_or_default()
    }

    /// Takes a connection's unread frames. The connection must still be open.
    fn frames(&mut self, conn: ConnId) -> Vec<Value> {
        self.look(conn)
            .into_iter()
            .map(|seen| match seen {
                ObservedConnEvent::Frame(frame) => frame,
                other => panic!("{other:?}"),
            })
            .collect()
    }

    fn hello(&mut self, conn: ConnId, peer: &TestMemberDevice, team: &Hash) -> Value {
        let (_, nonce) = self.preparers[&conn];
        let challenge = Challenge { relay: RELAY.to_owned(), nonce };
        let hello = RosterHello::sign(&challenge, team, self.now.wall, peer.key()).unwrap();
        named("hello", json!(hello))
    }

    /// Connects a device, and returns after its welcome.
    fn connect(&mut self, peer: &TestMemberDevice, team: &Hash) -> ConnId {
        let conn = self.open();
        let hello = self.hello(conn, peer, team);
        self.say(conn, &hello);
        let kinds: Vec<_> = self.look(conn);
        assert!(
            kinds
                .iter()
                .any(|seen| matches!(seen, ObservedConnEvent::Frame(f) if f["t"] == "welcome")),
            "{kinds:?}"
        );
        conn
    }

    /// Connects a device, leaving the frames after the welcome unread.
    fn connect_and_keep(&mut self, peer: &TestMemberDevice, team: &Hash) -> ConnId {
        let conn = self.open();
        let hello = self.hello(conn, peer, team);
        self.look(conn);
        self.say(conn, &hello);
        let seen = self.seen.get_mut(&conn).unwrap();
        assert!(matches!(&seen[0], ObservedConnEvent::Frame(f) if f["t"] == "welcome"), "{seen:?}");
        seen.remove(0);
        conn
    }

    fn append(&mut self, conn: ConnId, req: &str, entry: &Value) -> Vec<Value> {
        self.ask(conn, &json!({"t": "roster.append", "req": req, "entry": entry}))
    }

    /// Alice creates a team, and adds Bob and Carol.
    fn team(&mut self) -> TestTeamRoster {
        let alice = alice();
        let bob = bob();
        let carol = carol();
        let name: TeamName = "demo".parse().unwrap();
        let genesis = sign_genesis(&name, &alice.member, self.now.wall, alice.key()).unwrap();
        let mut roster = Roster::from_entries([&genesis]).unwrap();
        let id = *roster.team_id().unwrap();
        let conn = self.open();
        let replies = self.append(conn, "g", &genesis);
        assert_eq!(replies[0]["t"], "roster.ok", "{replies:?}");
        let hello = self.hello(conn, &alice, &id);
        self.say(conn, &hello);
        for peer in [&bob, &carol] {
            let op = Op::MemberAdd { member: peer.member.clone() };
            let entry = roster.sign_next(&op, self.now.wall, alice.key()).unwrap();
            roster.apply(&entry, None).unwrap();
            let replies = self.append(conn, "a", &entry);
            assert_eq!(replies[0]["t"], "roster.ok", "{replies:?}");
        }
        self.turn(vec![RelayInput::Closed { conn }]);
        TestTeamRoster { id, roster, alice, bob, carol }
    }

    /// A new relay that holds the team of [`Self::team`].
    fn with_team() -> (Self, TestTeamRoster) {
        let mut rig = Self::new();
        let team = rig.team();
        (rig, team)
    }

    fn ulid(&mut self) -> Ulid {
        random::ulid(self.now.wall, &mut self.rng)
    }

    /// Builds a signed, sealed envelope. The relay never opens the body.
    fn mail(
        &mut self,
        team: &TestTeamRoster,
        from: &TestMemberDevice,
        to: &TestMemberDevice,
    ) -> Value {
        let id = self.ulid();
        self.mail_with(team, from, to, |env| env["id"] = json!(id))
    }

    fn mail_with(
        &mut self,
        team: &TestTeamRoster,
        from: &TestMemberDevice,
        to: &TestMemberDevice,
        change: impl FnOnce(&mut Value),
    ) -> Value {
        let class = if from.member.person == to.member.person { "self" } else { "contact" };
        let head = team.roster.head().unwrap();
        let mut env = json!({
            "v": "messaging/1", "id": self.ulid(), "type": "message", "realm": team.id,
            "from": end(from), "to": end(to), "ts": self.now.wall, "exp": self.now.wall.plus(TTL_MS),
            "class": class, "anchor": {"kind": "roster", "seq": head.seq, "hash": head.hash},
            "enc": "x25519-aes256gcm", "epk": from.member.enc, "nonce": "AAAAAAAAAAAAAAAA",
            "body": "AAAA",
        });
        change(&mut env);
        sign(&mut env, from.key());
        env
    }

    fn presence(&mut self, team: &TestTeamRoster, from: &TestMemberDevice, seq: u64) -> Value {
        self.presence_with(team, from, seq, |_| {})
    }

    fn presence_with(
        &mut self,
        team: &TestTeamRoster,
        from: &TestMemberDevice,
        seq: u64,
        change: impl FnOnce(&mut Value),
    ) -> Value {
        let head = team.roster.head().unwrap();
        let mut env = json!({
            "v": "messaging/1", "id": self.ulid(), "type": "presence", "realm": team.id,
            "from": {"person": from.member.person, "device": from.machine()}, "to": {"team": true},
            "ts": self.now.wall, "exp": self.now.wall.plus(TTL_MS),
            "anchor": {"kind": "roster", "seq": head.seq, "hash": head.hash}, "enc": "none",
            "body": {"seq": seq, "label": from.member.label, "sessions": [], "features": []},
        });
        change(&mut env);
        sign(&mut env, from.key());
        env
    }

    fn count(&self, sql: &str) -> i64 {
        self.relay.view().row(sql, (), |row| row.get(0)).unwrap().unwrap()
    }

    fn queued(&self) -> i64 {
        self.count("SELECT COUNT(*) FROM queue")
    }
}

impl TestTeamRoster {
    /// Signs an entry and applies it to the members' roster.
    fn entry(&mut self, op: &Op, now: Now, by: &TestMemberDevice) -> Value {
        let entry = self.roster.sign_next(op, now.wall, by.key()).unwrap();
        self.roster.apply(&entry, None).unwrap();
        entry
    }

    /// An open invite for `person`: its entry, and its secret.
    fn invite(&mut self, rig: &mut RelayEngineFixture, person: &str) -> (Value, Ulid, SigningKey) {
        let secret = SigningKey::from_seed(&random::bytes(&mut rig.rng));
        let invite_id = rig.ulid();
        let op = Op::InviteCreate {
            invite_id,
            invite_pub: *secret.machine(),
            person: person.parse().unwrap(),
            expires: rig.now.wall.plus(3_600_000),
        };
        let alice = self.alice.clone();
        (self.entry(&op, rig.now, &alice), invite_id, secret)
    }

    /// The entry with which `joiner` redeems an invite.
    fn redeem(
        &mut self,
        now: Now,
        id: Ulid,
        secret: &SigningKey,
        joiner: &TestMemberDevice,
    ) -> Value {
        let member = json!(joiner.member);
        let proof = invite::redeem_proof(secret, &self.id, &id, &member).unwrap();
        let op = Op::InviteRedeem { invite_id: id, proof, member: joiner.member.clone() };
        self.entry(&op, now, joiner)
    }
}

fn sign(env: &mut Value, key: &SigningKey) {
    env.as_object_mut().unwrap().remove("sig");
    env["sig"] = json!(key.sign_value(Domain::Envelope, env).unwrap());
}

fn end(peer: &TestMemberDevice) -> Value {
    json!({"person": peer.member.person, "device": peer.machine(), "agent": "api"})
}

fn named(t: &str, mut frame: Value) -> Value {
    frame["t"] = json!(t);
    frame
}

fn send(env: &Value) -> Value {
    json!({"t": "send", "env": env})
}

fn ack_of(env: &Value) -> Value {
    json!({"t": "recv.ack", "id": env["id"], "from": env["from"]["device"]})
}

fn acked(env: &Value) -> Value {
    json!({"t": "ack", "id": env["id"], "stage": "relayed"})
}

fn delivered(env: &Value) -> Value {
    json!({"t": "deliver", "env": env})
}

#[track_caller]
fn nacked(frames: &[Value], id: &Value, code: &str) {
    assert_eq!(frames.len(), 1, "{frames:?}");
    assert_eq!(frames[0]["t"], "nack", "{frames:?}");
    assert_eq!(frames[0]["id"], *id, "{frames:?}");
    assert_eq!(frames[0]["code"], code, "{frames:?}");
}

#[track_caller]
fn errored(frames: &[Value], code: &str) {
    assert_eq!(frames.len(), 1, "{frames:?}");
    assert_eq!(frames[0]["t"], "error", "{frames:?}");
    assert_eq!(frames[0]["code"], code, "{frames:?}");
}

/// Asserts that the relay sent this error and closed with this code.
#[track_caller]
fn closed(seen: &[ObservedConnEvent], error: &str, code: u16) {
    match seen {
        [ObservedConnEvent::Frame(frame), ObservedConnEvent::Closed(number)] => {
            assert_eq!(frame["t"], "error", "{seen:?}");
            assert_eq!(frame["code"], error, "{seen:?}");
            assert_eq!(*number, code, "{seen:?}");
        }
        _ => panic!("{seen:?}"),
    }
}
