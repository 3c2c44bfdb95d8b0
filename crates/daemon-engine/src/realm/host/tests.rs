//! Tests a daemon under a host: which calls its grants authorise, and which sessions its tickets
//! register.

use messaging_core::directory::testing::Issuer;
use messaging_core::host_grant::params_digest;
use messaging_core::ids::Label;
use messaging_ipc::methods::Method;
use messaging_ipc::request::{Request, RequestId};
use messaging_store::{FaultPlan, StoreError};
use serde_json::{Value, json};

use super::*;
use crate::events::LogEvent;
use crate::tests::fixture::DaemonEngineFixture;
use crate::tests::merged;
use crate::turn::input::{ClientProcessAncestry, DaemonInput, SocketTier};

const AUDIENCE: &str = "@joe-broadhead/opencode-messaging#service";
const S: u64 = 1_000;
const HOUR: u64 = 3_600 * S;

/// A daemon that a host runs, and the host's private key.
struct HostedDaemonFixture {
    engines: DaemonEngineFixture,
    signer: Issuer,
    /// A counter for connection ids and grant ids.
    count: u64,
}

type HostedCallResult = Result<Value, String>;

impl HostedDaemonFixture {
    fn start() -> Self {
        let mut engines = DaemonEngineFixture::connected(&[("alice", "laptop"), ("bob", "desk")]);
        let signer = Issuer::new([31; 32], "h");
        engines.daemons[0].host = Some(SupervisingHost {
            action_key: ActionKey::new(&signer.public(), Some("h".into())).unwrap(),
            label: Label::parse("host").unwrap(),
            kind: DeviceKind::JellyHost,
        });
        let mut rig = Self { engines, signer, count: 0 };
        rig.restart();
        rig
    }

    fn restart(&mut self) {
        self.engines.restart(0);
        self.engines.advance(2 * S);
    }

    fn connect(&mut self, tier: SocketTier) -> u64 {
        self.count += 1;
        let conn = 9_000_000 + self.count;
        self.engines.open_client(0, conn, tier, ClientProcessAncestry::default());
        conn
    }

    fn now(&self) -> u64 {
        self.engines.now.wall.0 / S
    }

    /// Builds the claims of a grant for one call.
    fn claims(&mut self, method: &str, class: &str, params: &Value) -> Value {
        self.count += 1;
        let now = self.now();
        json!({"aud": AUDIENCE, "act": method, "cls": class, "in": params_digest(Some(params)).unwrap(),
            "iat": now, "exp": now + 60, "jti": format!("g{}", self.count), "dev": "dev_1", "mbr": "mbr_1"})
    }

    fn host_claims(&mut self) -> Value {
        self.count += 1;
        let now = self.now();
        json!({"aud": AUDIENCE, "act": "host", "iat": now, "exp": now + 600, "jti": format!("h{}", self.count)})
    }

    fn grant(&self, claims: &Value) -> String {
        let header = json!({"alg": "EdDSA", "typ": "jelly-act+jwt", "kid": "h"});
        self.signer.sign_with(&header, claims)
    }

    fn call(
        &mut self,
        conn: u64,
        method: &str,
        params: &Value,
        grant: Option<&str>,
    ) -> HostedCallResult {
        self.count += 1;
        let id = format!("q{}", self.count);
        let request = Request {
            id: RequestId::Text(id.clone()),
            method: method.to_owned(),
            params: Some(params.clone()),
            grant: grant.map(Value::from),
        };
        self.engines.input(0, DaemonInput::IpcRequest { conn: ConnId(conn), request });
        self.engines.answer(0, &id).unwrap()
    }

    /// Makes a call with a valid grant from the person.
    fn granted(
        &mut self,
        conn: u64,
        method: &str,
        class: &str,
        params: &Value,
    ) -> HostedCallResult {
        let claims = self.claims(method, class, params);
        let grant = self.grant(&claims);
        self.call(conn, method, params, Some(&grant))
    }

    fn ticket(&self, agt: &str, name: &str, life_s: u64) -> String {
        let now = self.now();
        let header = json!({"alg": "EdDSA", "typ": "jelly-session+jwt", "kid": "h"});
        let claims =
            json!({"aud": AUDIENCE, "agt": agt, "name": name, "iat": now, "exp": now + life_s});
        self.signer.sign_with(&header, &claims)
    }

    fn register(&mut self, conn: u64, key: &str, ticket: &str) -> HostedCallResult {
        self.register_with(conn, key, &json!({"ticket": ticket}))
    }

    fn register_with(&mut self, conn: u64, key: &str, more: &Value) -> HostedCallResult {
        let params = merged(json!({"key": padded(key), "agent": "codex"}), more);
        self.call(conn, "session.register", &params, None)
    }

    fn inbox(&mut self, conn: u64, key: &str) -> HostedCallResult {
        self.call(conn, "inbox.list", &json!({"key": padded(key)}), None)
    }

    /// Returns the logged reasons for refused grants and tickets.
    fn reasons(&self) -> Vec<&'static str> {
        let reason = |event: &LogEvent| match event {
            LogEvent::GrantRefused { reason, .. } | LogEvent::TicketRefused { reason } => {
                Some(*reason)
            }
            _ => None,
        };
        self.engines.daemons[0].log.iter().filter_map(reason).collect()
    }
}

fn padded(key: &str) -> String {
    format!("{key:-<22}")
}

fn refused(answer: HostedCallResult) -> String {
    answer.unwrap_err()
}

#[test]
fn a_persons_call_needs_a_grant_and_an_agents_needs_none_on_either_socket() {
    let mut rig = HostedDaemonFixture::start();
    let admin = rig.connect(SocketTier::Admin);
    let agent = rig.connect(SocketTier::Agent);
    for method in ["conv.list", "person.send", "grant.set.preview", "daemon.stop", "team.list"] {
        assert_eq!(
            refused(rig.call(admin, method, &json!({}), None)),
            "grant_required",
            "{method}"
        );
    }
    for conn in [admin, agent] {
        assert!(rig.call(conn, "contacts.list", &json!({}), None).is_ok());
        assert!(rig.call(conn, "device.status", &json!({}), Some("no grant at all")).is_ok());
        let line = json!({"conversation": "dm:bob"});
        assert!(rig.call(conn, "conv.read", &line, None).is_ok());
    }
    assert_eq!(refused(rig.call(agent, "conv.list", &json!({}), None)), "forbidden");
    assert_eq!(rig.call(admin, "daemon.status", &json!({}), None).unwrap()["deployment"], "jelly");
}

#[test]
fn a_grant_admits_its_own_call_once_and_not_after_a_restart() {
    let mut rig = HostedDaemonFixture::start();
    let conn = rig.connect(SocketTier::Admin);
    let params = json!({"conversation": "dm:bob", "text": "hi"});
    let claims = rig.claims("person.send", "chat", &params);
    let grant = rig.grant(&claims);
    assert!(rig.call(conn, "person.send", &params, Some(&grant)).is_ok());
    assert_eq!(refused(rig.call(conn, "person.send", &params, Some(&grant))), "grant_invalid");
    rig.restart();
    let conn = rig.connect(SocketTier::Admin);
    assert_eq!(refused(rig.call(conn, "person.send", &params, Some(&grant))), "grant_invalid");
    assert_eq!(rig.reasons(), ["spent", "spent"]);
    assert_eq!(rig.engines.count(0, "SELECT count(*) FROM lines WHERE direction = 'out'"), 1);

    let allowed = rig.engines.daemons[0].log.iter().find(|event| event.name() == "grant.allowed");
    let fields = allowed.unwrap().fields();
    assert_eq!(
        fields,
        [
            ("method", "person.send".into()),
            ("scope", "method".into()),
            ("dev", "dev_1".into()),
            ("mbr", "mbr_1".into())
        ]
    );
}

#[test]
fn a_grant_for_anything_else_is_refused_with_its_reason_before_the_parameters_are_read() {
    let mut rig = HostedDaemonFixture::start();
    let conn = rig.connect(SocketTier::Admin);
    let params = json!({"not": "a parameter"});
    let good = rig.claims("grant.set", "local", &params);

    for (member, value, reason) in [
        ("aud", json!("other"), "audience"),
        ("exp", json!(rig.now() + 61), "lifetime"),
        ("act", json!("grant.list"), "method"),
        ("in", json!(params_digest(None).unwrap()), "params"),
        ("cls", json!("view"), "class"),
        ("jti", json!(""), "malformed"),
    ] {
        let mut claims = good.clone();
        claims[member] = value;
        let grant = rig.grant(&claims);
        assert_eq!(refused(rig.call(conn, "grant.set", &params, Some(&grant))), "grant_invalid");
        assert_eq!(rig.reasons().pop(), Some(reason));
    }

    let stranger = Issuer::new([32; 32], "h");
    let header = json!({"alg": "EdDSA", "typ": "jelly-act+jwt", "kid": "h"});
    let ticket = rig.ticket("agt_1", "api", 60);
    for (grant, reason) in [
        (stranger.sign_with(&header, &good), "signature"),
        (ticket, "header"),
        ("x.y".to_owned(), "malformed"),
    ] {
        assert_eq!(refused(rig.call(conn, "grant.set", &params, Some(&grant))), "grant_invalid");
        assert_eq!(rig.reasons().pop(), Some(reason));
    }

    // With a valid grant the parameters are parsed, and that spends the grant.
    let grant = rig.grant(&good);
    assert_eq!(refused(rig.call(conn, "grant.set", &params, Some(&grant))), "invalid_request");
    assert_eq!(refused(rig.call(conn, "grant.set", &params, Some(&grant))), "grant_invalid");
}

#[test]
fn non_agent_methods_need_a_grant_and_nine_accept_a_host_grant() {
    let mut rig = HostedDaemonFixture::start();
    let conn = rig.connect(SocketTier::Admin);
    let claims = rig.host_claims();
    let own = rig.grant(&claims);
    let nonsense = json!({"no": "parameter"});

    let mut taken = Vec::new();
    for method in Method::ALL.iter().filter(|method| !method.is_agent()) {
        let name = method.name();
        assert_eq!(refused(rig.call(conn, name, &nonsense, None)), "grant_required", "{name}");
        match refused(rig.call(conn, name, &nonsense, Some(&own))).as_str() {
            "grant_invalid" => {}
            // The grant was accepted, so the parameters were parsed.
            "invalid_request" => taken.push(name),
            other => panic!("{name}: {other}"),
        }
    }

    taken.sort_unstable();
    assert_eq!(
        taken,
        [
            "conv.list",
            "daemon.snapshot",
            "daemon.stop",
            "daemon.woke",
            "notice.list",
            "notice.subscribe",
            "person.attached",
            "wake.arm",
            "wake.disarm",
        ]
    );
}

#[test]
fn clock_set_back_neither_revives_nor_extends_a_grant() {
    let mut rig = HostedDaemonFixture::start();
    let conn = rig.connect(SocketTier::Admin);
    let params = json!({"conversation": "dm:bob", "text": "hi"});
    let claims = rig.claims("person.send", "chat", &params);
    let used = rig.grant(&claims);
    rig.call(conn, "person.send", &params, Some(&used)).unwrap();
    // Set the clock an hour ahead and back again, with a sweep in between.
    rig.engines.now.wall = rig.engines.now.wall.plus(HOUR);
    rig.restart();
    rig.engines.now.wall = rig.engines.now.wall.minus(HOUR);
    let conn = rig.connect(SocketTier::Admin);
    assert_eq!(refused(rig.call(conn, "person.send", &params, Some(&used))), "grant_invalid");
    assert_eq!(rig.reasons(), ["spent"]);

    let claims = rig.host_claims();
    let own = rig.grant(&claims);
    rig.call(conn, "notice.subscribe", &json!({}), Some(&own)).unwrap();
    rig.engines.now.wall = rig.engines.now.wall.minus(HOUR);
    rig.engines.advance(601 * S);
    assert_eq!(rig.engines.engine(0).ipc.notice_followers(rig.engines.now).count(), 0);
    // By this clock the grant has not been issued yet.
    assert_eq!(refused(rig.call(conn, "notice.list", &json!({}), Some(&own))), "grant_invalid");
}

#[test]
fn a_call_whose_write_fails_has_not_used_its_grant() {
    let mut rig = HostedDaemonFixture::start();
    let conn = rig.connect(SocketTier::Admin);
    let params = json!({"conversation": "dm:bob", "text": "hi"});
    let claims = rig.claims("person.send", "chat", &params);
    let grant = rig.grant(&claims);
    rig.engines.set_faults(0, FaultPlan::always(StoreError::Full));
    assert_eq!(refused(rig.call(conn, "person.send", &params, Some(&grant))), "internal");
    rig.engines.set_faults(0, FaultPlan::none());
    assert!(rig.call(conn, "person.send", &params, Some(&grant)).is_ok());
}

#[test]
fn a_hosts_own_grant_stays_on_its_connection_and_shows_counts_only() {
    let mut rig = HostedDaemonFixture::start();
    let conn = rig.connect(SocketTier::Admin);
    let other = rig.connect(SocketTier::Admin);
    let line = json!({"conversation": "dm:bob", "text": "hi"});
    rig.granted(conn, "person.send", "chat", &line).unwrap();
    let claims = rig.host_claims();
    let grant = rig.grant(&claims);
    let none = json!({});
    for _ in 0..2 {
        let listed = rig.call(conn, "conv.list", &none, Some(&grant)).unwrap();
        let counts = json!({"conversation": "dm:bob", "kind": "dm", "readUpTo": 0, "unread": 0});
        assert_eq!(listed["conversations"], json!([counts]));
    }
    let whole = rig.granted(conn, "conv.list", "view", &none).unwrap();
    assert!(whole["conversations"][0].get("lastAt").is_some());
    assert_eq!(refused(rig.call(conn, "people.search", &none, Some(&grant))), "grant_invalid");
    assert_eq!(refused(rig.call(other, "conv.list", &none, Some(&grant))), "grant_invalid");
    rig.engines.advance(606 * S);
    assert_eq!(refused(rig.call(conn, "conv.list", &none, Some(&grant))), "grant_invalid");
    let claims = rig.host_claims();
    let grant = rig.grant(&claims);
    assert!(rig.call(conn, "conv.list", &none, Some(&grant)).is_ok());
    rig.restart();
    let conn = rig.connect(SocketTier::Admin);
    assert_eq!(refused(rig.call(conn, "conv.list", &none, Some(&grant))), "grant_invalid");
    assert_eq!(rig.reasons(), ["scope", "connection", "lifetime", "connection"]);
}

#[test]
fn notices_for_a_host_end_with_its_grant() {
    let mut rig = HostedDaemonFixture::start();
    let conn = rig.connect(SocketTier::Admin);
    let claims = rig.host_claims();
    let grant = rig.grant(&claims);
    rig.call(conn, "notice.subscribe", &json!({}), Some(&grant)).unwrap();
    let follows = |rig: &HostedDaemonFixture| {
        rig.engines.engine(0).ipc.notice_followers(rig.engines.now).any(|(at, _)| at.0 == conn)
    };
    rig.engines.advance(598 * S);
    assert!(follows(&rig));
    rig.engines.advance(3 * S);
    assert!(!follows(&rig));
    // The person's own subscription does not expire.
    rig.granted(conn, "notice.subscribe", "view", &json!({})).unwrap();
    rig.engines.advance(HOUR);
    assert!(follows(&rig));
}

#[test]
fn a_session_needs_a_ticket_and_gets_its_name() {
    let mut rig = HostedDaemonFixture::start();
    let ticket = rig.ticket("agt_1", "builder", 600);
    for tier in [SocketTier::Agent, SocketTier::Admin] {
        let conn = rig.connect(tier);
        assert_eq!(refused(rig.register_with(conn, "a", &json!({}))), "ticket_required");
        assert_eq!(refused(rig.register(conn, "a", "x.y.z")), "ticket_invalid");
        let other = json!({"ticket": ticket, "name": "other"});
        assert_eq!(refused(rig.register_with(conn, "a", &other)), "ticket_invalid");
        let host = json!({"kind": "opencode", "location": "/srv", "sessionID": "s", "pid": 7});
        let woken = json!({"ticket": ticket, "host": host, "agent": "opencode"});
        assert_eq!(refused(rig.register_with(conn, "a", &woken)), "invalid_request");
        let terminal = json!({"ticket": ticket, "agent": "cli"});
        assert_eq!(refused(rig.register_with(conn, "a", &terminal)), "forbidden");
        // A ticket can be reused.
        assert_eq!(rig.register(conn, "a", &ticket).unwrap()["name"], "builder");
    }
    assert_eq!(rig.reasons(), ["absent", "malformed", "name", "absent", "malformed", "name"]);
}

#[test]
fn names_and_keys_stay_with_their_agent() {
    let mut rig = HostedDaemonFixture::start();
    let first = rig.connect(SocketTier::Agent);
    let second = rig.connect(SocketTier::Agent);
    let builder = rig.ticket("agt_1", "builder", 6_000);
    rig.register(first, "a", &builder).unwrap();
    let foreign = rig.ticket("agt_2", "builder", 6_000);
    assert_eq!(refused(rig.register(second, "b", &foreign)), "ticket_invalid");
    let own = rig.ticket("agt_2", "tester", 6_000);
    assert_eq!(refused(rig.register(second, "a", &own)), "ticket_invalid", "another agent's key");
    let renamed = rig.ticket("agt_1", "tester", 6_000);
    assert_eq!(refused(rig.register(second, "a", &renamed)), "ticket_invalid", "one name a key");
    assert_eq!(refused(rig.register(second, "b", &builder)), "invalid_state", "it is live");

    // Mail that the session has read stays with its own record.
    let bob = rig.engines.session(1, "api", json!({}));
    let mail = json!({"to": "alice/builder", "parts": [{"text": "hi"}]});
    rig.engines.ask(&bob, "msg.send", mail).unwrap();
    let id = rig.inbox(first, "a").unwrap()["items"][0]["id"].clone();
    rig.call(first, "item.read", &json!({"key": padded("a"), "id": id}), None).unwrap();

    // Once the session has disconnected, a new client of the same agent can take over the name, but
    // a client of another agent cannot.
    rig.engines.input(0, DaemonInput::IpcClosed { conn: ConnId(first) });
    assert_eq!(refused(rig.register(second, "b", &foreign)), "ticket_invalid");
    let taken = json!({"ticket": builder, "agent": "claude-code"});
    let taken = rig.register_with(second, "b", &taken).unwrap();
    assert_eq!((&taken["name"], &taken["takenOver"]), (&json!("builder"), &json!(true)));
    // The ended session's key, and its read mail, still belong to the same agent.
    assert_eq!(refused(rig.register(second, "a", &own)), "ticket_invalid");
}

#[test]
fn a_registration_lasts_as_long_as_its_newest_ticket_on_every_connection() {
    let mut rig = HostedDaemonFixture::start();
    let first = rig.connect(SocketTier::Agent);
    let second = rig.connect(SocketTier::Agent);
    let stranger = rig.connect(SocketTier::Agent);
    let short = rig.ticket("agt_1", "builder", 600);
    let long = rig.ticket("agt_1", "builder", 1_200);
    rig.register(first, "a", &long).unwrap();
    rig.register(second, "a", &short).unwrap();
    rig.call(first, "events.subscribe", &json!({"key": padded("a")}), None).unwrap();
    rig.engines.advance(900 * S);
    for conn in [first, second] {
        assert!(rig.inbox(conn, "a").is_ok(), "the older ticket takes nothing away");
    }
    rig.engines.advance(301 * S);
    let kept = "SELECT count(*) FROM sessions WHERE name = 'builder' AND kept_at IS NOT NULL";
    for _ in 0..2 {
        // Check both before and after the next sweep.
        for conn in [first, second] {
            assert_eq!(refused(rig.inbox(conn, "a")), "ticket_invalid");
        }
        assert_eq!(refused(rig.inbox(stranger, "a")), "not_found");
        rig.engines.advance(120 * S);
    }
    assert_eq!(rig.engines.count(0, kept), 1);
    let session = rig.engines.engine(0).ipc.session(ConnId(first), &hash("a")).unwrap();
    assert_eq!(rig.engines.engine(0).ipc.subscribers(session).count(), 0);

    // One of the two clients renews the ticket, and both connections work again.
    let fresh = rig.ticket("agt_1", "builder", 600);
    assert_eq!(rig.register(second, "a", &fresh).unwrap()["takenOver"], false);
    for conn in [first, second] {
        assert!(rig.inbox(conn, "a").is_ok());
    }
    assert_eq!(rig.engines.engine(0).ipc.subscribers(session).count(), 1);
    assert_eq!(rig.engines.count(0, kept), 0);
}

fn hash(key: &str) -> String {
    crate::clients::sessions::key_hash(&padded(key).parse().unwrap()).unwrap()
}

#[test]
fn workers_groups_and_notes_are_forbidden_under_a_host() {
    let mut rig = HostedDaemonFixture::start();
    let conn = rig.connect(SocketTier::Agent);
    let ticket = rig.ticket("agt_1", "api", 600);
    rig.register(conn, "k", &ticket).unwrap();
    let other = padded("w");
    for (method, mut params) in [
        (
            "worker.spawn",
            json!({"workerKey": other, "keeperKey": other, "name": "w", "title": "t"}),
        ),
        ("worker.list", json!({})),
        ("worker.wait", json!({"names": []})),
        ("worker.stop", json!({"names": [], "all": true})),
        ("group.change", json!({"action": "add", "group": "g", "agents": ["api"]})),
        ("group.list", json!({})),
        ("group.resolve", json!({"to": "group:all"})),
        ("session.note", json!({"title": "t"})),
        ("agents.peek", json!({"agent": "api"})),
    ] {
        params["key"] = json!(padded("k"));
        assert_eq!(refused(rig.call(conn, method, &params, None)), "forbidden", "{method}");
    }
}
