//! Tests `conv.read` of an agent, `agents.list` and `agents.read`, which show a session's exchanges
//! without changing them.
//! Spec: §8.2 "conv.read", "Your agents"

use serde_json::{Value, json};

use super::fixture::{CONN, DaemonEngineFixture, TestSessionHandle};
use crate::tests::merged;

/// Alice's `api` and Bob's `web`, which have exchanged messages and each requested a task from the
/// other.
struct AgentHistoryFixture {
    engines: DaemonEngineFixture,
    api: TestSessionHandle,
    web: TestSessionHandle,
}

impl AgentHistoryFixture {
    fn new() -> Self {
        let mut engines =
            DaemonEngineFixture::connected(&[("alice", "laptop"), ("bob", "desk"), ("bob", "pc")]);
        let [api, web, _, _] = engines.sessions([(0, "api"), (1, "web"), (2, "web"), (2, "other")]);
        engines.advance(2_000);
        engines.admin(0);
        Self { engines, api, web }
    }

    fn send(&mut self, from_api: bool, to: &str, text: &str, more: Value) -> Value {
        let params = merged(json!({"to": to, "parts": [{"text": text}]}), &more);
        let from = if from_api { &self.api } else { &self.web };
        let sent = self.engines.ask(from, "msg.send", params).unwrap();
        self.engines.advance(1_000);
        sent["results"][0].clone()
    }

    fn read(&mut self, with: &str, more: Value) -> Result<Value, String> {
        let params = merged(json!({"conversation": format!("agent:{with}")}), &more);
        self.engines.ask(&self.api, "conv.read", params)
    }

    /// Summarizes each entry of a page in one word.
    fn words(page: &Value) -> Vec<String> {
        let entries = page["entries"].as_array().unwrap();
        entries
            .iter()
            .map(|entry| {
                let text = entry.get("preview").or(entry.get("title")).and_then(Value::as_str);
                let kind = &entry["type"];
                let way = &entry["direction"];
                format!(
                    "{} {} {}",
                    kind.as_str().unwrap(),
                    way.as_str().unwrap(),
                    text.unwrap_or("-")
                )
            })
            .collect()
    }
}

#[test]
fn a_conversation_with_an_agent_shows_mail_both_ways_and_each_task_once() {
    let mut fixture = AgentHistoryFixture::new();

    fixture.send(true, "bob/web@desk", "one", json!({}));
    fixture.send(false, "alice/api", "two", json!({}));
    let task =
        fixture.send(true, "bob/web@desk", "find it", json!({"kind": "task"}))["taskId"].clone();
    fixture.send(true, "bob/web@desk", "and more", json!({"taskId": task}));
    fixture.send(false, "alice/api", "do this", json!({"kind": "task"}));
    // The same agent name on any of that person's devices is the same peer. Another agent or
    // another session is a separate conversation.
    fixture.send(true, "bob/web@pc", "three", json!({}));
    fixture.send(true, "bob/other", "not this", json!({}));
    let working = json!({"taskId": task, "state": "TASK_STATE_WORKING"});
    fixture.engines.ask(&fixture.web, "task.update", working).unwrap();
    fixture.engines.advance(1_000);

    let page = fixture.read("bob/web", json!({})).unwrap();
    assert_eq!(page["kind"], "agent");
    assert_eq!(page["conversation"], "agent:bob/web");
    assert_eq!(page["more"], false);
    assert_eq!(
        AgentHistoryFixture::words(&page),
        [
            "mail out -",
            "mail in two",
            "task out find it",
            "mail out -",
            "task in do this",
            "mail out -"
        ],
    );

    let entries = page["entries"].as_array().unwrap();
    assert_eq!(entries[2]["state"], "TASK_STATE_WORKING");
    assert_eq!(
        (&entries[2]["role"], &entries[4]["role"]),
        (&json!("requester"), &json!("executor"))
    );
    assert_eq!(entries[5]["peer"]["address"], "bob/web@pc");
    for entry in entries {
        let is_out = entry["direction"] == "out" && entry["type"] == "mail";
        assert_eq!(is_out, entry.get("preview").is_none() && entry["type"] == "mail", "{entry}");
    }

    // An unknown peer gives an empty page.
    assert_eq!(fixture.read("carol/x", json!({})).unwrap()["entries"], json!([]));
}

#[test]
fn viewing_a_conversation_changes_no_stage_and_sends_no_receipt() {
    let mut fixture = AgentHistoryFixture::new();
    let id = fixture.send(false, "alice/api", "two", json!({}))["envelopeId"].clone();
    let before = fixture.engines.receipts(0, 1).len();
    fixture.read("bob/web", json!({})).unwrap();
    fixture.engines.call(0, CONN, "agents.list", json!({})).unwrap();
    fixture.engines.call(0, CONN, "agents.read", json!({"agent": "api"})).unwrap();
    let one = json!({"agent": "api", "conversation": "agent:bob/web"});
    fixture.engines.call(0, CONN, "agents.read", one).unwrap();
    fixture.engines.advance(1_000);
    assert_eq!(fixture.engines.receipts(0, 1).len(), before);
    assert_eq!(fixture.engines.count(0, "SELECT count(*) FROM inbox WHERE stage = 'delivered'"), 1);
    assert_eq!(fixture.engines.stage(&fixture.web, id.as_str().unwrap()), "delivered");
}

#[test]
fn pages_go_both_ways_from_an_entry_without_duplicates() {
    let mut fixture = AgentHistoryFixture::new();
    for n in 0..35 {
        fixture.send(
            n % 2 == 0,
            if n % 2 == 0 { "bob/web@desk" } else { "alice/api" },
            "x",
            json!({}),
        );
    }

    let ids = |page: &Value| -> Vec<Value> {
        page["entries"].as_array().unwrap().iter().map(|entry| entry["id"].clone()).collect()
    };
    let place = |page: &Value, at: usize| -> Value {
        let entry = &page["entries"][at];
        json!({"at": entry["at"], "id": entry["id"]})
    };

    let all = fixture.read("bob/web", json!({"limit": 100})).unwrap();
    assert_eq!(ids(&all).len(), 35);
    let latest = fixture.read("bob/web", json!({})).unwrap();
    assert_eq!((ids(&latest).len(), &latest["more"]), (30, &json!(true)));
    assert_eq!(ids(&latest), ids(&all)[5..]);

    let earlier = fixture.read("bob/web", json!({"before": place(&latest, 0)})).unwrap();
    assert_eq!((ids(&earlier), &earlier["more"]), (ids(&all)[..5].to_vec(), &json!(false)));
    let back = fixture.read("bob/web", json!({"before": place(&latest, 0), "limit": 2})).unwrap();
    assert_eq!((ids(&back), &back["more"]), (ids(&all)[3..5].to_vec(), &json!(true)));

    let on = fixture.read("bob/web", json!({"after": place(&all, 2), "limit": 3})).unwrap();
    assert_eq!((ids(&on), &on["more"]), (ids(&all)[3..6].to_vec(), &json!(true)));
    let end = fixture.read("bob/web", json!({"after": place(&all, 34)})).unwrap();
    assert_eq!((ids(&end), &end["more"]), (vec![], &json!(false)));

    for wrong in [
        json!({"limit": 101}),
        json!({"before": 7}),
        json!({"before": place(&all, 1), "after": place(&all, 2)}),
    ] {
        assert_eq!(fixture.read("bob/web", wrong).unwrap_err(), "invalid_request");
    }
}

#[test]
fn agents_are_listed_with_their_figures_the_most_recent_first() {
    let mut fixture = AgentHistoryFixture::new();
    let quiet = fixture.engines.session(0, "quiet", json!({}));
    fixture.engines.leave(&quiet);
    fixture.engines.session(0, "busy", json!({"state": "busy"}));
    fixture.send(false, "alice/api", "two", json!({}));
    let last = fixture.send(true, "bob/other", "three", json!({}));
    let list = fixture.engines.call(0, CONN, "agents.list", json!({})).unwrap();
    let agents = list["agents"].as_array().unwrap();
    let names: Vec<&Value> = agents.iter().map(|agent| &agent["agent"]).collect();
    assert_eq!(names, ["api", "busy", "quiet"]);
    assert_eq!((&agents[0]["conversations"], &agents[0]["unread"]), (&json!(2), &json!(1)));
    assert_eq!(agents[0]["state"], "idle");
    assert_eq!((&agents[1]["state"], &agents[2]["state"]), (&json!("busy"), &json!("kept")));
    assert!(agents[1].get("lastAt").is_none());

    let read = |fixture: &mut AgentHistoryFixture, more: Value| {
        let params = merged(json!({"agent": "api"}), &more);
        fixture.engines.call(0, CONN, "agents.read", params)
    };
    let with = read(&mut fixture, json!({})).unwrap();
    assert_eq!(with["kind"], "conversations");
    let with = with["conversations"].as_array().unwrap();
    assert_eq!(
        (&with[0]["conversation"], &with[0]["unread"]),
        (&json!("agent:bob/other"), &json!(0))
    );
    assert_eq!(
        (&with[1]["conversation"], &with[1]["unread"]),
        (&json!("agent:bob/web"), &json!(1))
    );
    assert!(with[0]["lastAt"].as_u64() > with[1]["lastAt"].as_u64());
    let first = read(&mut fixture, json!({"limit": 1})).unwrap();
    assert_eq!(first["conversations"], json!([with[0]]), "no more than were asked for");
    let page = read(&mut fixture, json!({"conversation": "agent:bob/other"})).unwrap();
    assert_eq!((&page["kind"], &page["more"]), (&json!("entries"), &json!(false)));
    assert_eq!(page["entries"][0]["id"], last["envelopeId"]);
    let place = json!({"at": page["entries"][0]["at"], "id": page["entries"][0]["id"]});
    let before = read(&mut fixture, json!({"conversation": "agent:bob/other", "before": place}));
    assert_eq!(before.unwrap()["entries"], json!([]));
    let nobody = fixture.engines.call(0, CONN, "agents.read", json!({"agent": "nobody"}));
    assert_eq!(nobody.unwrap_err(), "not_found");
    assert_eq!(
        read(&mut fixture, json!({"conversation": "dm:bob"})).unwrap_err(),
        "invalid_request"
    );
}
