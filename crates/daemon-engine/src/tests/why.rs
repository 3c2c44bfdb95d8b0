//! Each way in which a colleague's words reach an agent refuses `messaging_why` until its person's next prompt.
//! Spec: §11 "Answers"

use serde_json::{Value, json};

use super::approvals::PERSON;
use super::approvers::connect_person;
use super::fixture::{DaemonEngineFixture, TestSessionHandle};

const ALICE: usize = 0;
const BOB: usize = 1;

fn report_hook(
    fixture: &mut DaemonEngineFixture,
    window: &TestSessionHandle,
    name: &str,
    state: &str,
) {
    let hook = json!({"name": name, "agent": "claude-code", "hooks": true, "conversation": name, "state": state});
    fixture.ask(window, "session.register", hook).unwrap();
}

fn show_news(fixture: &mut DaemonEngineFixture, window: &TestSessionHandle) -> Vec<Value> {
    fixture.advance(1_000);
    let news = fixture.ask(window, "news.list", json!({})).unwrap();
    let entries = news["entries"].as_array().unwrap().iter();
    let ids: Vec<_> = entries
        .map(|entry| {
            entry["item"].get("id").or(entry["task"].get("id")).unwrap_or(&entry["id"]).clone()
        })
        .collect();
    fixture.ask(window, "news.ack", json!({"ids": ids})).unwrap();
    ids
}

#[test]
fn a_trusted_colleagues_words_refuse_only_until_the_next_turns_prompt() {
    for way in ["own agent", "mail", "denied mail", "passed on", "task", "result"] {
        let mut fixture = DaemonEngineFixture::connected(&[("alice", "pc"), ("bob", "pc")]);
        let alice = fixture.announced_session(ALICE, "api");
        let [window, other] = ["shop", "web"].map(|name| fixture.announced_session(BOB, name));
        connect_person(&mut fixture, BOB);
        fixture
            .call(
                BOB,
                PERSON,
                "grant.set",
                json!({"subject": {"person": "alice"}, "ask": "open", "trust": true}),
            )
            .unwrap();
        report_hook(&mut fixture, &window, "shop", "busy");
        report_hook(&mut fixture, &other, "web", "busy");

        let task = |to| json!({"to": to, "kind": "task", "parts": [{"text": "Look."}]});
        match way {
            "own agent" => _ = fixture.send(&other, "bob/shop", "Why?"),
            "passed on" => {
                fixture.send(&alice, "bob/web", "Why?");
                show_news(&mut fixture, &other);
                fixture.send(&other, "bob/shop", "Alice asks why.");
            }
            "task" => _ = fixture.ask(&alice, "msg.send", task("bob/shop")).unwrap(),
            "result" => {
                let sent = fixture.ask(&window, "msg.send", task("alice/api")).unwrap();
                fixture.advance(1_000);
                for state in ["TASK_STATE_WORKING", "TASK_STATE_COMPLETED"] {
                    let update = json!({"taskId": sent["results"][0]["taskId"], "state": state});
                    fixture.ask(&alice, "task.update", update).unwrap();
                }
            }
            _ => _ = fixture.send(&alice, "bob/shop", "Why?"),
        }
        let shown = show_news(&mut fixture, &window);
        if way == "denied mail" {
            fixture
                .call(BOB, PERSON, "request.answer", json!({"id": shown[0], "answer": "decline"}))
                .unwrap();
        }

        // The first prompt is typed during the turn.
        let expected = if way == "own agent" { Value::Null } else { json!("colleagues_turn") };
        for (state, refusal) in [("busy", expected), ("idle", Value::Null)] {
            report_hook(&mut fixture, &window, "shop", state);
            fixture.ask(&window, "session.update", json!({})).unwrap();
            let access = fixture.ask(&window, "why.check", json!({})).unwrap();
            assert_eq!((&access["refusal"], &access["skipped"]), (&refusal, &json!([])), "{way}");
        }
    }
}
