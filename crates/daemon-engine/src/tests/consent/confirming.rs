//! A device that somebody else has invited gets its name's rights only once it is confirmed.
//! Spec: §4 "Confirmed devices"

use serde_json::{Value, json};

use super::{CONN, ConsentFixture, DaemonEngineFixture, TestSessionHandle};
use crate::tests::approvals::PERSON;
use crate::tests::approvers::connect_person;

const ALICE: usize = 0;
const DESK: usize = 1;
const NEW: usize = 2;
const PAD: usize = 3;

impl ConsentFixture {
    /// Alice has added every device, and nobody has confirmed `new`. Returns its agent `other`.
    fn with_new_device() -> (Self, TestSessionHandle) {
        let names = [("alice", "laptop"), ("bob", "desk"), ("bob", "new"), ("bob", "pad")];
        let mut engines = DaemonEngineFixture::with_unconfirmed(&names, NEW);
        for at in 0..names.len() {
            engines.admin(at);
            connect_person(&mut engines, at);
        }
        let other = engines.session(NEW, "other", json!({}));
        let (alice, bob) = engines.api_and_web();
        engines.advance(10_000);
        (Self { engines, alice, bob }, other)
    }

    fn confirm_new(&mut self, at: usize, conn: u64) -> Result<Value, String> {
        let device = json!({"device": self.engines.machine(NEW)});
        let result = self.engines.call(at, conn, "device.confirm", device);
        self.engines.advance(10_000);
        result
    }

    fn waiting_labels(&mut self, at: usize) -> Vec<Value> {
        let attention = self.engines.call(at, CONN, "agents.attention", json!({})).unwrap();
        let waiting = attention["unconfirmed"].as_array().into_iter().flatten();
        waiting.map(|device| device["label"].clone()).collect()
    }

    fn level_for_alice(&mut self, at: usize, level: &str) -> Value {
        self.grants(at)["grants"][0][level].clone()
    }
}

#[test]
fn a_new_device_under_ones_name_is_a_guarded_colleague_until_any_own_device_confirms_it() {
    let (mut fixture, other) = ConsentFixture::with_new_device();
    assert_eq!(fixture.waiting_labels(DESK), ["new"]);
    let id = fixture.engines.send(&other, "bob/web", "Deploy.");
    assert!(fixture.texts().is_empty());
    assert_eq!(fixture.requests(DESK)[0]["hold"]["unconfirmed"], true);
    assert_eq!(fixture.answer(&id, "always").unwrap_err(), "invalid_request");
    fixture.answer(&id, "once").unwrap();
    assert_eq!(fixture.class(), "guarded");

    let mail = json!({"to": "bob/other", "parts": [{"text": "For my own agent."}]});
    let refused = fixture.engines.ask(&fixture.bob, "msg.send", mail.clone());
    assert_eq!(refused.unwrap_err(), "unknown_session");

    fixture.confirm_new(PAD, PERSON).unwrap();
    assert!(fixture.waiting_labels(DESK).is_empty());
    fixture.engines.send(&other, "bob/web", "Deploy now.");
    assert_eq!(fixture.class(), "self");
    fixture.engines.ask(&fixture.bob, "msg.send", mail).unwrap();
}

#[test]
fn no_line_to_oneself_and_no_grant_passes_to_or_from_an_unconfirmed_device() {
    let (mut fixture, _) = ConsentFixture::with_new_device();
    for (at, text) in [(DESK, "from the desk"), (NEW, "from the new one")] {
        let line = json!({"conversation": "dm:bob", "text": text});
        fixture.engines.call(at, CONN, "person.send", line).unwrap();
    }
    fixture.set_grant("alice", json!({"agentMail": "blocked"}));
    fixture.engines.advance(10_000);
    assert_eq!(fixture.engines.tables_with(NEW, "from the desk"), [""; 0]);
    assert_eq!(fixture.engines.tables_with(DESK, "from the new one"), [""; 0]);
    assert_eq!(fixture.level_for_alice(NEW, "agentMail"), Value::Null);

    fixture.confirm_new(DESK, PERSON).unwrap();
    assert_eq!(fixture.level_for_alice(NEW, "agentMail"), "blocked");
}

#[test]
fn only_the_restricting_grants_of_an_unconfirmed_device_count_and_the_others_wait() {
    let trust = json!({"ask": "open", "trust": true});
    let [blocked, muted] = ["blocked", "muted"].map(|level| json!({"chat": level}));
    for (own, theirs, counts) in [
        (&json!({}), &trust, false),
        (&blocked, &muted, false),
        (&blocked, &json!({"ask": "no"}), false),
        (&blocked, &json!({}), false),
        (&muted, &blocked, true),
        (&trust, &blocked, true),
    ] {
        let (mut fixture, _) = ConsentFixture::with_new_device();
        let before = fixture.set_grant("alice", own.clone());
        let after = fixture.try_set_grant(NEW, "alice", theirs.clone()).unwrap();
        let stored = |fixture: &ConsentFixture, grant: &Value| {
            let sql = format!("SELECT count(*) FROM grants WHERE ts = {}", grant["ts"]);
            fixture.engines.count(DESK, &sql) == 1
        };
        let alerts = fixture
            .engines
            .count(DESK, "SELECT count(*) FROM notices WHERE id GLOB 'a_restricted_*'");
        assert_eq!(alerts, i64::from(counts), "{own}, {theirs}");
        assert!(stored(&fixture, if counts { &after } else { &before }), "{own}, {theirs}");

        fixture.confirm_new(DESK, PERSON).unwrap();
        assert!(stored(&fixture, &after), "{own}, {theirs}");
    }
}

#[test]
fn trust_covers_the_devices_that_its_sentence_names_and_send_open_confirms_none() {
    let (mut fixture, other) = ConsentFixture::with_new_device();
    assert!(fixture.waiting_labels(ALICE).is_empty());
    let send = json!({"subject": {"person": "bob"}, "open": true});
    fixture.engines.call(ALICE, PERSON, "grant.send.set", send).unwrap();
    assert_eq!(fixture.waiting_labels(ALICE), ["new"]);

    let trust = json!({"subject": {"person": "bob"}, "ask": "open", "trust": true});
    let preview = fixture.engines.call(ALICE, CONN, "grant.set.preview", trust.clone()).unwrap();
    let fingerprint = messaging_core::keys::fingerprint(&fixture.engines.machine(NEW));
    assert!(preview["sentence"].as_str().unwrap().contains(&fingerprint));

    fixture.engines.call(ALICE, CONN, "grant.set", trust).unwrap();
    fixture.engines.advance(10_000);
    fixture.engines.send(&other, "alice/api", "Deploy.");
    let inbox = fixture.engines.ask(&fixture.alice, "inbox.list", json!({})).unwrap();
    assert_eq!(inbox["items"][0]["consent"], "trusted");
    assert!(fixture.waiting_labels(ALICE).is_empty());
}

#[test]
fn an_unconfirmed_device_posts_as_a_colleague_and_is_neither_linked_nor_an_approver() {
    let (mut fixture, _) = ConsentFixture::with_new_device();
    let channel = json!({"name": "ops", "persons": ["bob"]});
    fixture.engines.call(ALICE, CONN, "channel.create", channel).unwrap();
    fixture.engines.advance(1_000);
    for (at, text, direction) in [(NEW, "new", "in"), (PAD, "pad", "out")] {
        let post = json!({"conversation": "channel:ops", "text": text});
        fixture.engines.call(at, CONN, "person.send", post).unwrap();
        fixture.engines.advance(1_000);
        let sql = format!(
            "SELECT count(*) FROM lines WHERE text = '{text}' AND direction = '{direction}'"
        );
        assert_eq!(fixture.engines.count(DESK, &sql), 1, "{text}");
    }

    for (method, switch) in [("history.set", "linked"), ("approver.set", "listed")] {
        let params = json!({"device": fixture.engines.machine(NEW), switch: true});
        assert_eq!(
            fixture.engines.call(DESK, PERSON, method, params).unwrap_err(),
            "invalid_state"
        );
    }
}

#[test]
fn only_the_person_confirms_a_device() {
    let (mut fixture, _) = ConsentFixture::with_new_device();
    fixture.open_window();
    for conn in [fixture.engines.open_script(DESK), super::window::SERVER, super::window::COMMAND] {
        assert_eq!(fixture.confirm_new(DESK, conn).unwrap_err(), "forbidden");
    }
    assert_eq!(fixture.waiting_labels(DESK), ["new"]);
}
