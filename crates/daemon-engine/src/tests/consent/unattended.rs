//! What a conversation with Alice's text sends without Bob waits for him, and his denial stops an answer.
//! Spec: §11 "Guarded turns"

use serde_json::{Value, json};

use super::{CONN, ConsentFixture};

#[test]
fn a_message_waits_only_if_the_guarded_person_would_get_it() {
    let mut fixture = ConsentFixture::of(&[("alice", "laptop"), ("bob", "desk"), ("carol", "pc")]);
    for (name, member) in [("with", "alice"), ("without", "carol")] {
        fixture
            .engines
            .call(1, CONN, "channel.create", json!({"name": name, "persons": [member]}))
            .unwrap();
    }
    fixture.engines.advance(5_000);
    for turn in [json!({"guardedFor": {"person": "alice"}}), json!({})] {
        let hook = json!({"agent": "claude-code", "name": "web", "channels": ["with", "without"], "turn": turn});
        fixture.engines.ask(&fixture.bob, "session.register", hook).unwrap();
    }

    for (to, waits) in [
        ("alice", true),
        ("alice/api", true),
        ("#with", true),
        ("#without", false),
        ("carol", false),
    ] {
        let sent = fixture.engines.ask(
            &fixture.bob,
            "msg.send",
            json!({"to": to, "parts": [{"text": "SECRET"}]}),
        );
        let listed =
            fixture.engines.call(1, CONN, "request.list", json!({"stopped": true})).unwrap();
        assert_eq!(sent.is_err(), waits, "{to}: {sent:?}");
        if waits {
            fixture.answer(listed["requests"][0]["id"].as_str().unwrap(), "decline").unwrap();
        }
    }

    fixture.engines.advance(5_000);
    let copies = "SELECT count(*) FROM lines WHERE text = 'SECRET'";
    assert_eq!([0, 2].map(|at| fixture.engines.count(at, copies)), [0, 2]);
    assert!(fixture.engines.texts(&fixture.alice).is_empty());
}

/// A request that Bob has allowed, and that his agent has read in a guarded turn.
struct ReadRequest {
    fixture: ConsentFixture,
    id: String,
    task: Value,
}

impl ReadRequest {
    fn new(kind: &str) -> Self {
        let mut request =
            Self { fixture: ConsentFixture::new(), id: String::new(), task: Value::Null };
        request.hook("first", json!({"guardedFor": {"person": "alice"}}));
        let fixture = &mut request.fixture;
        let mut mail = json!({"to": "bob/web", "kind": kind, "parts": [{"text": "Why?"}]});
        if kind == "message" {
            mail["metadata"] = json!({"urn:messaging:ext:reply:v1": {"required": false}});
        }
        let sent =
            fixture.engines.ask(&fixture.alice, "msg.send", mail).unwrap()["results"][0].take();
        fixture.engines.advance(1_000);

        request.id = sent["envelopeId"].as_str().unwrap().to_owned();
        request.task = sent["taskId"].clone();
        fixture.answer(&request.id, "once").unwrap();
        fixture.engines.ask(&fixture.bob, "item.read", json!({"id": request.id})).unwrap();
        if kind == "task" {
            assert!(request.call(
                "task.update",
                json!({"taskId": request.task, "state": "TASK_STATE_WORKING"})
            ));
        }
        request
    }

    fn call(&mut self, method: &str, params: Value) -> bool {
        self.fixture.engines.ask(&self.fixture.bob, method, params).is_ok()
    }

    fn hook(&mut self, conversation: &str, turn: Value) {
        let hook = json!({"agent": "codex", "name": "web", "hooks": true, "conversation": conversation, "turn": turn});
        assert!(self.call("session.register", hook));
    }

    fn answer(&mut self, text: &str) -> bool {
        let parts = json!([{"text": text}]);
        if self.task.is_null() {
            return self.call(
                "msg.send",
                json!({"to": "alice/api", "replyTo": self.id, "guarded": true, "parts": parts}),
            );
        }
        self.call(
            "task.update",
            json!({"taskId": self.task, "state": "TASK_STATE_COMPLETED", "message": parts}),
        )
    }

    fn deny(&mut self) -> Value {
        self.fixture.engines.call(1, CONN, "followUps.end", json!({"id": self.id})).unwrap()
    }

    /// Returns whether Alice gets the answer, and whether she is told of a denial.
    fn outcome(&mut self) -> [bool; 2] {
        let fixture = &mut self.fixture;
        fixture.engines.advance(60_000);
        let task = fixture.engines.ask(&fixture.alice, "task.get", json!({"taskId": self.task}));
        let received = format!("{task:?} {:?}", fixture.engines.texts(&fixture.alice));
        ["SECRET", "declined"].map(|text| received.contains(text))
    }
}

#[test]
fn a_denial_stops_an_answer_that_has_not_left_the_device() {
    for kind in ["message", "task"] {
        let mut request = ReadRequest::new(kind);
        request.fixture.engines.take_offline(1);
        assert!(request.answer("SECRET"));

        assert_eq!(request.deny()["stopped"], 1);
        request.fixture.engines.relay.up = true;
        assert_eq!(request.outcome(), [false, true], "{kind}");
    }
}

#[test]
fn neither_an_earlier_reply_nor_a_later_yes_undoes_a_denial() {
    for has_replied in [false, true] {
        for allows_another in [false, true] {
            let mut request = ReadRequest::new("message");
            assert!(!has_replied || request.answer("Let me look."));
            request.deny();
            if allows_another {
                let other = request.fixture.writes("And this?");
                request.fixture.answer(&other, "once").unwrap();
            }

            request.call(
                "msg.send",
                json!({"to": "alice/api", "guarded": true, "parts": [{"text": "SECRET"}]}),
            );
            assert_eq!(request.outcome(), [false, !has_replied], "{allows_another}");
        }
    }
}

#[test]
fn one_decision_about_a_held_answer_ends_its_request_in_any_conversation() {
    for kind in ["message", "task"] {
        for conversation in ["first", "second"] {
            for answer in ["once", "decline"] {
                let mut request = ReadRequest::new(kind);
                request.hook("first", json!({}));
                assert!(!request.answer("SECRET"));
                let bare_end = json!({"taskId": request.task, "state": "TASK_STATE_COMPLETED"});
                assert!(!request.call("task.update", bare_end));
                request.hook(conversation, json!({}));

                let held = request.fixture.requests(1).remove(0);
                request.fixture.answer(held["id"].as_str().unwrap(), answer).unwrap();
                assert_eq!(
                    request.outcome(),
                    [answer == "once", answer == "decline"],
                    "{kind} {conversation}"
                );
                assert!(request.fixture.requests(1).is_empty(), "{kind} {conversation} {answer}");
            }
        }
    }
}

#[test]
fn a_held_answer_is_no_longer_offered_once_it_cannot_be_sent() {
    for kind in ["message", "task"] {
        for ending in ["deny", "block", "cancel"] {
            let mut request = ReadRequest::new(kind);
            assert!(kind == "task" || request.answer("Let me look."));
            request.hook("first", json!({}));
            assert!(!request.answer("SECRET"));
            assert_eq!(request.fixture.requests(1).len(), 1);

            let fixture = &mut request.fixture;
            let block = json!({"subject": {"person": "alice"}, "chat": "blocked"});
            match (ending, kind) {
                ("deny", _) => assert_eq!(request.deny()["stopped"], 1),
                ("cancel", "task") => {
                    _ = fixture
                        .engines
                        .ask(&fixture.alice, "task.cancel", json!({"taskId": request.task}))
                        .unwrap()
                }
                _ => _ = fixture.engines.call(1, CONN, "grant.set", block).unwrap(),
            }
            assert_eq!(request.outcome(), [false, ending == "deny"], "{kind} {ending}");
            assert!(request.fixture.requests(1).is_empty(), "{kind} {ending}");
        }
    }
}
