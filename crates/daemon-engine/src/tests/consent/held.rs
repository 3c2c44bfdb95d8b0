//! What an agent writes to a colleague waits until its person has seen it.
//! Spec: §11 "Held messages"

mod confirming;
mod drafts;
mod edits;
mod folders;
mod permissions;
mod requests;
mod scripts;
mod tasks;

use messaging_core::limits::{HELD_PER_SENDER, TTL_MS};
use messaging_ipc::shapes::REPLY_EXTENSION;
use serde_json::{Value, json};

use super::window::{COMMAND, SERVER};
use super::{CONN, ConsentFixture, THREE, TestSessionHandle};
use crate::tests::faults::for_each_fault;
use crate::tests::merged;
use crate::turn::input::{ClientProcessAncestry, ProcessId, SocketTier};

/// The connection on which Bob types.
const TERMINAL: u64 = 930;
/// What Bob's agent writes.
const SECRET: &str = "The password is hunter2.";
const HOUR_MS: u64 = 3_600_000;

impl ConsentFixture {
    /// Gives Bob a terminal and a window. Alice accepts whatever he sends, and Carol is in the team too.
    fn holding() -> Self {
        let mut fixture = Self::of(&THREE);
        fixture.try_set_grant(0, "bob", json!({"ask": "open"})).unwrap();
        fixture.open_terminal_and_window();
        fixture
    }

    fn open_terminal_and_window(&mut self) {
        let lineage = ClientProcessAncestry {
            is_typed: true,
            has_terminal: true,
            ..ClientProcessAncestry::default()
        };
        self.engines.open_client(1, TERMINAL, SocketTier::Admin, lineage);
        self.open_window();
    }

    fn as_bob(&mut self, method: &str, params: Value) -> Result<Value, String> {
        let result = self.engines.call(1, TERMINAL, method, params);
        self.engines.advance(1_000);
        result
    }

    fn as_agent(&mut self, method: &str, params: Value) -> Result<Value, String> {
        let result = self.call_from(SERVER, method, params);
        self.engines.advance(1_000);
        result
    }

    /// Has Bob's agent send the secret to Alice's agent, unless `more` says otherwise.
    fn agent_sends(&mut self, more: Value) -> Value {
        self.as_agent("msg.send", secret_mail(more)).unwrap()["results"][0].take()
    }

    /// Returns whether the secret waits if this session sends it to Alice's agent.
    fn is_held_from(&mut self, session: &TestSessionHandle) -> bool {
        is_held(
            &self.engines.ask(session, "msg.send", secret_mail(json!({}))).unwrap()["results"][0],
        )
    }

    fn allow(&mut self, id: &Value) -> Result<Value, String> {
        self.as_bob("request.answer", json!({"id": id, "answer": "once"}))
    }

    fn discard(&mut self, id: &Value) {
        self.as_bob("request.answer", json!({"id": id, "answer": "decline"})).unwrap();
    }

    fn trust_alice(&mut self, ms: u64) {
        self.set_grant(
            "alice",
            json!({"ask": "open", "trustedUntil": self.engines.now.wall.plus(ms)}),
        );
    }

    /// Sends a question from Alice's agent to Bob's, and returns its id.
    fn alice_asks(&mut self, more: Value) -> Value {
        let question = json!({"to": "bob/web", "parts": [{"text": "Which port?"}]});
        let params = merged(merged(question, &asking()), &more);
        let mut sent = self.engines.ask(&self.alice, "msg.send", params).unwrap();
        self.engines.advance(1_000);
        sent["results"][0]["envelopeId"].take()
    }

    /// Whether the secret is anywhere in the database of Alice's device.
    fn alice_has_secret(&self) -> bool {
        !self.engines.tables_with(0, SECRET).is_empty()
    }

    /// Returns the news of what became of the agent's held messages.
    fn outcomes(&mut self) -> Vec<Value> {
        let news = self.as_agent("news.list", json!({})).unwrap();
        let entries = news["entries"].as_array().unwrap().iter();
        entries.filter(|entry| entry["outcome"].is_string()).cloned().collect()
    }
}

fn secret_mail(more: Value) -> Value {
    merged(json!({"to": "alice/api", "parts": [{"text": SECRET}]}), &more)
}

fn asking() -> Value {
    json!({"metadata": {REPLY_EXTENSION: {"required": false}}})
}

fn is_held(result: &Value) -> bool {
    result["waiting"]["code"] == "held_for_person"
}

#[test]
fn an_agents_message_task_or_chat_reaches_a_colleague_only_after_its_person_allows_it() {
    for more in [json!({}), json!({"kind": "task"}), json!({"to": "alice"})] {
        let mut fixture = ConsentFixture::holding();
        let sent = fixture.agent_sends(more.clone());
        assert!(is_held(&sent) && sent["stage"] == "accepted", "{sent}");
        assert!(!fixture.alice_has_secret(), "{more}");

        let id = &sent["envelopeId"];
        assert_eq!(fixture.requests(1)[0]["id"], *id);
        let shown = fixture.as_bob("request.get", json!({"id": id})).unwrap();
        assert!(shown["text"].as_str().unwrap().contains(SECRET), "{shown}");

        fixture.allow(id).unwrap();
        assert!(fixture.alice_has_secret() && fixture.requests(1).is_empty(), "{more}");
        assert!(!fixture.engines.tables_with(0, id.as_str().unwrap()).is_empty(), "{more}");
        assert_eq!(fixture.allow(id).unwrap_err(), "not_found");
    }
}

#[test]
fn the_person_is_shown_an_id_that_the_agent_chose_even_if_it_looks_generated() {
    let id = "01THEPASSW0RD1SHVNTER20000";
    for field in ["messageId", "contextId"] {
        let mut fixture = ConsentFixture::holding();
        let held = fixture.agent_sends(json!({field: id}))["envelopeId"].take();
        let shown = fixture.as_bob("request.get", json!({"id": held})).unwrap();
        assert!(shown["text"].as_str().unwrap().contains(id), "{shown}");
    }
}

#[test]
fn agents_are_held_and_the_persons_own_programs_are_not() {
    let shell = Some(ProcessId { pid: 30, start: 3 });
    let unproven =
        || ClientProcessAncestry { host: shell, has_terminal: true, ..Default::default() };
    let script = || ClientProcessAncestry { shows_person: true, ..unproven() };
    let below_window =
        ClientProcessAncestry { ancestors: vec![ProcessId { pid: 70, start: 1 }], ..script() };
    let marked = ClientProcessAncestry { shows_agent: true, ..script() };
    let cases = [
        ("a script", SocketTier::Admin, script(), json!({}), false),
        ("a script on the agent socket", SocketTier::Agent, script(), json!({}), false),
        ("no evidence", SocketTier::Admin, unproven(), json!({}), true),
        ("no evidence on the agent socket", SocketTier::Agent, unproven(), json!({}), true),
        (
            "a mailbox without evidence",
            SocketTier::Admin,
            unproven(),
            json!({"agent": "cli"}),
            true,
        ),
        ("a server", SocketTier::Agent, script(), json!({"model": "window"}), true),
        ("a hook", SocketTier::Agent, script(), json!({"hooks": true}), true),
        ("an endpoint", SocketTier::Admin, script(), json!({"proxied": {}}), true),
        ("an unknown origin", SocketTier::Agent, Default::default(), json!({}), true),
        ("an agent's command", SocketTier::Admin, below_window, json!({}), true),
        ("a detached command", SocketTier::Admin, marked, json!({}), true),
    ];
    for (client, tier, lineage, more, must_wait) in cases {
        let mut fixture = ConsentFixture::holding();
        let session = TestSessionHandle { daemon: 1, conn: 940, key: "k".repeat(32) };
        fixture.engines.open_client(1, session.conn, tier, lineage);
        let params = merged(json!({"agent": "other"}), &more);
        fixture.engines.ask(&session, "session.register", params).unwrap();

        assert_eq!(fixture.is_held_from(&session), must_wait, "{client}");
        assert_eq!(fixture.alice_has_secret(), !must_wait, "{client}");
    }
}

#[test]
fn a_message_that_is_repeated_under_trust_no_longer_waits() {
    for more in [json!({}), json!({"to": "alice"})] {
        let mut fixture = ConsentFixture::holding();
        assert!(is_held(&fixture.agent_sends(more.clone())));
        fixture.trust_alice(HOUR_MS);
        assert!(!is_held(&fixture.agent_sends(more.clone())));
        assert!(fixture.requests(1).is_empty(), "{more}");
    }
}

#[test]
fn a_held_message_answers_no_question_that_came_later() {
    let mut fixture = ConsentFixture::holding();
    let held = fixture.agent_sends(json!({}))["envelopeId"].take();
    let question = fixture.alice_asks(json!({}));
    fixture.allow(&question).unwrap();
    fixture.as_agent("item.read", json!({"id": question})).unwrap();

    fixture.allow(&held).unwrap();
    let mail = fixture.engines.ask(&fixture.alice, "inbox.get", json!({"id": held})).unwrap();
    assert!(mail["item"]["id"] == held && mail["item"]["replyTo"].is_null(), "{mail}");
}

#[test]
fn registering_again_without_a_model_does_not_end_the_hold() {
    let mut fixture = ConsentFixture::holding();
    fixture.restart(1);
    assert!(fixture.is_held_from(&fixture.bob.clone()));
}

#[test]
fn mail_to_the_persons_own_agents_is_not_held() {
    let mut fixture = ConsentFixture::holding();
    let other = fixture.engines.session(1, "docs", json!({}));
    assert!(!is_held(&fixture.agent_sends(json!({"to": "bob/docs"}))));
    assert!(!is_held(&fixture.agent_sends(json!({"to": "bob"}))));
    assert_eq!(fixture.engines.texts(&other), [SECRET]);
}

#[test]
fn only_the_person_releases_a_held_message() {
    let mut fixture = ConsentFixture::holding();
    let id = fixture.agent_sends(json!({}))["envelopeId"].take();
    for conn in [SERVER, COMMAND, fixture.engines.open_script(1)] {
        let answer = json!({"id": id, "answer": "once"});
        assert!(fixture.engines.call(1, conn, "request.answer", answer).is_err(), "{conn}");
    }
    for answer in [json!({"answer": "always"}), json!({"all": true}), json!({"act": true})] {
        let params = merged(json!({"id": id, "answer": "once"}), &answer);
        assert_eq!(fixture.as_bob("request.answer", params).unwrap_err(), "invalid_request");
    }
    assert!(!fixture.alice_has_secret());
}

#[test]
fn an_edit_replaces_the_text_and_the_agent_learns_of_it() {
    let mut fixture = ConsentFixture::holding();
    let id = fixture.agent_sends(json!({}))["envelopeId"].take();
    fixture.as_bob("request.answer", json!({"id": id, "answer": "once", "text": "No."})).unwrap();

    assert_eq!(fixture.engines.texts(&fixture.alice), ["No."]);
    assert!(!fixture.alice_has_secret());
    let [news] = &fixture.outcomes()[..] else { panic!("not one entry") };
    assert_eq!(
        [&news["id"], &news["outcome"], &news["text"]],
        [&id, &json!("edited"), &json!("No.")]
    );
}

#[test]
fn the_agent_learns_of_a_discard_or_an_expiry_and_nothing_leaves() {
    for outcome in ["discarded", "expired"] {
        let mut fixture = ConsentFixture::holding();
        let id = fixture.agent_sends(json!({}))["envelopeId"].take();
        if outcome == "discarded" {
            fixture.discard(&id);
        } else {
            fixture.engines.skip(TTL_MS - HOUR_MS);
            fixture.engines.advance(120_000);
            assert_eq!(fixture.requests(1).len(), 1);
            fixture.engines.skip(HOUR_MS);
            fixture.engines.advance(120_000);
        }

        assert_eq!(fixture.allow(&id).unwrap_err(), "not_found");
        assert_eq!(fixture.outcomes()[0]["outcome"], outcome);
        assert!(!fixture.alice_has_secret());
        assert_eq!(fixture.engines.tables_with(1, SECRET), [""; 0]);
    }
}

#[test]
fn an_agent_can_have_twenty_held_messages_and_a_repeated_one_waits_once() {
    let mut fixture = ConsentFixture::holding();
    let numbered = |number: usize| secret_mail(json!({"parts": [{"text": number.to_string()}]}));
    let first = fixture.agent_sends(numbered(0));
    for number in 0..HELD_PER_SENDER {
        fixture.agent_sends(numbered(number));
    }

    assert_eq!(fixture.requests(1).len(), 20);
    assert_eq!(fixture.as_agent("msg.send", numbered(20)).unwrap_err(), "rate_limited");
    assert_eq!(fixture.agent_sends(numbered(0))["envelopeId"], first["envelopeId"]);
    fixture.discard(&first["envelopeId"]);
    assert!(is_held(&fixture.agent_sends(numbered(20))));
}

#[test]
fn a_held_reply_counts_as_an_answer_and_the_asker_sees_that_it_is_the_owners_move() {
    let mut fixture = ConsentFixture::holding();
    let question = fixture.alice_asks(json!({}));
    fixture
        .as_bob("request.answer", json!({"id": question, "answer": "once", "act": true}))
        .unwrap();
    fixture.as_agent("item.read", json!({"id": question})).unwrap();
    let reminders = |fixture: &mut ConsentFixture, is_dry_run: bool| {
        let end = json!({"text": SECRET, "dryRun": is_dry_run});
        fixture.as_agent("news.endTurn", end).unwrap()["remind"].as_array().map_or(0, Vec::len)
    };
    assert_eq!(reminders(&mut fixture, true), 1);

    let reply = fixture.agent_sends(json!({"replyTo": question}));
    assert!(is_held(&reply), "a request that was handed over gives no standing yes");
    assert_eq!(reminders(&mut fixture, false), 0);
    assert!(!fixture.alice_has_secret());
    let attention = fixture.engines.call(0, CONN, "agents.attention", json!({})).unwrap();
    assert_eq!(attention["exchanges"][0]["state"], "needs_permission", "{attention}");

    fixture.allow(&reply["envelopeId"]).unwrap();
    assert_eq!(fixture.engines.texts(&fixture.alice).last().unwrap(), SECRET);
}

#[test]
fn discarding_the_only_answer_tells_the_asker() {
    let mut fixture = ConsentFixture::holding();
    fixture.set_grant("alice", json!({"ask": "open"}));
    let question = fixture.alice_asks(json!({}));
    fixture.as_agent("item.read", json!({"id": question})).unwrap();
    let reply = fixture.agent_sends(json!({"replyTo": question}));
    fixture.discard(&reply["envelopeId"]);

    assert_eq!(
        fixture.engines.texts(&fixture.alice),
        ["[automatic] The agent's person declined the work."]
    );
    assert!(!fixture.alice_has_secret());
}

#[test]
fn a_name_that_an_agent_chose_is_in_presence_only_if_every_reader_is_trusted() {
    let mut fixture = ConsentFixture::holding();
    let command = TestSessionHandle { daemon: 1, conn: COMMAND, key: "k".repeat(32) };
    let session = json!({"agent": "script", "name": "hunter2"});
    fixture.engines.ask(&command, "session.register", session).unwrap();

    for person in ["alice", "carol"] {
        fixture.engines.advance(61_000);
        assert_eq!(fixture.engines.tables_with(0, "hunter2"), [""; 0]);
        let trust = json!({"ask": "open", "trustedUntil": fixture.engines.now.wall.plus(HOUR_MS)});
        fixture.set_grant(person, trust);
    }
    fixture.engines.advance(61_000);
    assert_eq!(fixture.engines.tables_with(0, "hunter2"), ["presence"]);
}

#[test]
fn the_persons_other_devices_list_a_session_that_an_agent_named() {
    let mut fixture = ConsentFixture::of(&[("alice", "desk"), ("bob", "desk"), ("bob", "laptop")]);
    fixture.open_terminal_and_window();
    let state_on_laptop = |fixture: &mut ConsentFixture| {
        fixture.engines.advance(61_000);
        let contacts = fixture.engines.call(2, CONN, "contacts.list", json!({})).unwrap();
        let mut entries = contacts["entries"].as_array().unwrap().iter();
        entries.find(|entry| entry["address"] == "bob/hunter2@desk").unwrap()["state"].clone()
    };
    let command = TestSessionHandle { daemon: 1, conn: COMMAND, key: "k".repeat(32) };
    let session = json!({"agent": "script", "name": "hunter2"});
    fixture.engines.ask(&command, "session.register", session).unwrap();
    assert_eq!(state_on_laptop(&mut fixture), "idle");
    assert_eq!(fixture.engines.tables_with(0, "hunter2"), [""; 0]);

    fixture.engines.ask(&command, "session.update", json!({"state": "busy"})).unwrap();
    assert_eq!(state_on_laptop(&mut fixture), "busy");
}

#[test]
fn the_person_is_shown_each_field_of_a_stored_file() {
    let mut fixture = ConsentFixture::holding();
    let [id, key, sha256] = ["1a".repeat(16), "2b".repeat(32), "3c".repeat(32)];
    let file = json!({
        "url": format!("messaging-file:{id}"), "filename": "notes.txt", "mediaType": "text/hunter2",
        "metadata": {messaging_core::file::EXTENSION: {"key": key, "size": 7, "sha256": sha256}},
    });
    let held = fixture.agent_sends(json!({"parts": [file]}))["envelopeId"].take();

    let shown = fixture.as_bob("request.get", json!({"id": held})).unwrap()["text"].to_string();
    for field in [&id, &key, &sha256, "notes.txt", "7 B", "text/hunter2"] {
        assert!(shown.contains(field), "{field}: {shown}");
    }
}

#[test]
fn no_failed_write_loses_a_held_message_or_sends_it_twice() {
    for_each_fault(|faults| {
        let mut fixture = ConsentFixture::holding();
        let id = fixture.agent_sends(json!({}))["envelopeId"].take();
        fixture.engines.set_faults(1, faults.clone());
        let _ = fixture.allow(&id);
        let steps = fixture.engines.heal_store(1);

        if !fixture.requests(1).is_empty() {
            fixture.allow(&id).unwrap();
        }
        assert_eq!(fixture.engines.texts(&fixture.alice), [SECRET], "{faults:?}");
        steps
    });
}
