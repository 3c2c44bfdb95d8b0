//! Tests groups, notes and peek: who may do what, and what is deleted when a session ends.
//! Spec: §11 "Groups, notes and peek"

use serde_json::{Value, json};

use super::fixture::{CONN, DaemonEngineFixture, TestSessionHandle};

/// One device with the person's terminal, the agents `lead` and `other`, and `lead`'s worker `w`.
struct AgentGroupFixture {
    engines: DaemonEngineFixture,
    person: TestSessionHandle,
    lead: TestSessionHandle,
    other: TestSessionHandle,
    worker: TestSessionHandle,
}

const KEEPER: &str = "the-key-of-the-workers-keeper";
const PROMPT: &str = "Port the parser to the new grammar, and keep its tests green.";

impl AgentGroupFixture {
    fn new() -> Self {
        let mut engines = DaemonEngineFixture::connected(&[("alice", "laptop"), ("bob", "desk")]);
        engines.admin(0);
        let person = TestSessionHandle {
            daemon: 0,
            conn: CONN,
            key: "the-key-of-the-persons-terminal".into(),
        };
        engines.ask(&person, "session.register", json!({"agent": "cli"})).unwrap();
        let [lead, other] = ["lead", "other"].map(|name| engines.session(0, name, json!({})));
        let key = "the-key-of-the-workers-session".to_owned();
        let spawn = json!({
            "workerKey": key, "keeperKey": KEEPER, "name": "w", "title": "Port", "prompt": PROMPT, "groups": ["crew"], "peek": true
        });
        engines.ask(&lead, "worker.spawn", spawn).unwrap();
        engines.begin(0, CONN, "worker.watch", json!({"keeperKey": KEEPER}));
        let worker = engines.resume(&TestSessionHandle { daemon: 0, conn: 0, key });
        Self { engines, person, lead, other, worker }
    }

    fn row(&mut self, name: &str) -> Value {
        let listed = self.engines.call(0, CONN, "agents.list", json!({})).unwrap();
        listed["agents"]
            .as_array()
            .unwrap()
            .iter()
            .find(|row| row["agent"] == name)
            .unwrap()
            .clone()
    }

    fn turns(&mut self, name: &str) -> Vec<Value> {
        let peeked = self.engines.ask(&self.person, "agents.peek", json!({"agent": name})).unwrap();
        peeked["turns"].as_array().unwrap().iter().map(|turn| turn["text"].clone()).collect()
    }
}

fn add(
    engines: &mut DaemonEngineFixture,
    by: &TestSessionHandle,
    group: &str,
    agents: Value,
) -> Result<Value, String> {
    engines.ask(by, "group.change", json!({"action": "add", "group": group, "agents": agents}))
}

fn resolve(
    engines: &mut DaemonEngineFixture,
    from: &TestSessionHandle,
    to: &str,
) -> Result<Value, String> {
    Ok(engines.ask(from, "group.resolve", json!({"to": to}))?["members"].clone())
}

fn post(engines: &mut DaemonEngineFixture, by: &TestSessionHandle, role: &str, text: &str) {
    engines.ask(by, "session.turn", json!({"role": role, "text": text})).unwrap();
}

#[test]
fn an_agent_groups_itself_and_its_workers_and_the_person_anybody() {
    let AgentGroupFixture { mut engines, person, lead, worker, .. } = AgentGroupFixture::new();
    for (by, group, agents, code) in [
        (&lead, "g", json!(["w", "other"]), "forbidden"),
        (&worker, "g", json!(["lead"]), "forbidden"),
        (&person, "g", json!(["w", "nobody"]), "not_found"),
        (&person, "all", json!(["w"]), "invalid_request"),
    ] {
        assert_eq!(add(&mut engines, by, group, agents).unwrap_err(), code);
    }
    add(&mut engines, &lead, "crew", json!(["lead", "w"])).unwrap();
    let groups = add(&mut engines, &person, "crew", json!(["other"])).unwrap();
    assert_eq!(groups, json!({"groups": [{"name": "crew", "members": ["lead", "other", "w"]}]}));
    let remove = json!({"action": "remove", "group": "crew", "agents": ["lead", "other", "w"]});
    assert_eq!(engines.ask(&person, "group.change", remove), Ok(json!({"groups": []})));
    let added = (0..17).map(|n| add(&mut engines, &lead, &format!("g{n}"), json!(["lead"])).err());
    assert_eq!(added.flatten().collect::<Vec<_>>(), ["too_large"]);
}

#[test]
fn a_broadcast_has_1_to_32_recipients_without_its_sender() {
    let AgentGroupFixture { mut engines, lead, other, worker, .. } = AgentGroupFixture::new();
    let w = "alice/w@laptop";
    assert_eq!(resolve(&mut engines, &lead, "group:all"), Ok(json!(["alice/other@laptop", w])));
    engines.leave(&other);
    for to in ["group:all", "group:crew", "tree:children"] {
        assert_eq!(resolve(&mut engines, &lead, to), Ok(json!([w])), "{to}");
    }
    for to in ["group:crew", "group:unknown", "tree:children"] {
        assert_eq!(resolve(&mut engines, &worker, to).unwrap_err(), "no_recipients", "{to}");
    }
    for n in 1..32 {
        engines.session(0, &format!("a{n}"), json!({}));
    }
    assert!(resolve(&mut engines, &lead, "group:all").is_ok());
    engines.session(0, "one-more", json!({}));
    assert_eq!(resolve(&mut engines, &lead, "group:all").unwrap_err(), "too_large");
}

#[test]
fn a_group_takes_60_broadcasts_a_minute_from_all_agents_together() {
    let AgentGroupFixture { mut engines, person, lead, other, .. } = AgentGroupFixture::new();
    add(&mut engines, &lead, "second", json!(["w"])).unwrap();
    add(&mut engines, &other, "crew", json!(["other"])).unwrap();
    add(&mut engines, &lead, "crew", json!(["lead"])).unwrap();
    let outsider = engines.session(0, "outsider", json!({"scope": "none"}));

    for sender in [&outsider, &lead, &other].repeat(30) {
        resolve(&mut engines, sender, "group:crew").unwrap();
    }

    assert_eq!(resolve(&mut engines, &lead, "group:crew").unwrap_err(), "rate_limited");
    resolve(&mut engines, &lead, "group:second").unwrap();
    resolve(&mut engines, &person, "group:crew").unwrap();
    engines.advance(60_001);
    resolve(&mut engines, &lead, "group:crew").unwrap();
}

#[test]
fn a_note_is_one_line_without_credentials_and_stays_on_the_device() {
    let mut desk = AgentGroupFixture::new();
    let mut note = |params| desk.engines.ask(&desk.lead, "session.note", params);
    note(json!({"title": "Quartz", "state": "blocked", "now": "old"})).unwrap();
    assert_eq!(note(json!({"now": "a\nb"})).unwrap_err(), "invalid_request");
    let token = format!("ghp_{}", "aB3d".repeat(9));
    assert_eq!(note(json!({"title": token})).unwrap_err(), "secret_refused");
    assert_eq!(
        note(json!({"now": ""})),
        Ok(json!({"title": "Quartz", "state": "blocked", "now": null}))
    );
    assert_eq!(desk.row("lead")["status"], json!({"state": "blocked", "note": null}));
    let row = desk.row("w");
    assert_eq!(
        json!([row["title"], row["parent"], row["groups"]]),
        json!(["Port", "lead", ["crew"]])
    );
    desk.engines.advance(3_000);
    assert_eq!(
        desk.engines.count(
            1,
            "SELECT count(*) FROM presence WHERE body LIKE '%lead%' AND body NOT LIKE '%Quartz%'"
        ),
        1
    );
}

#[test]
fn a_successor_gets_the_groups_and_the_title_but_not_the_status_or_the_turns() {
    let mut desk = AgentGroupFixture::new();
    add(&mut desk.engines, &desk.other, "g", json!(["other"])).unwrap();
    desk.engines.ask(&desk.other, "session.note", json!({"title": "T", "state": "done"})).unwrap();
    desk.engines.ask(&desk.other, "agents.peek", json!({"agent": "other", "set": true})).unwrap();
    post(&mut desk.engines, &desk.other, "user", "old");
    desk.engines.leave(&desk.other);
    let next = desk.engines.session(0, "other", json!({}));
    post(&mut desk.engines, &next, "user", "new");
    let row = desk.row("other");
    assert_eq!(json!([row["title"], row["status"], row["groups"]]), json!(["T", null, ["g"]]));
    assert!(desk.turns("other").is_empty());
}

#[test]
fn only_the_person_ancestors_and_the_agent_peek_and_an_ancestor_cannot_turn_it_on() {
    let AgentGroupFixture { mut engines, person, lead, other, worker } = AgentGroupFixture::new();
    let mut peek = |by, params| {
        engines
            .ask(by, "agents.peek", params)
            .map(|peeked| peeked["turns"].as_array().unwrap().len())
    };
    for by in [&person, &lead, &worker] {
        assert_eq!(peek(by, json!({"agent": "w"})), Ok(1));
    }
    assert_eq!(peek(&other, json!({"agent": "w", "set": false})).unwrap_err(), "not_found");
    assert_eq!(peek(&worker, json!({"agent": "lead"})).unwrap_err(), "not_found");
    assert_eq!(peek(&lead, json!({"agent": "w", "set": false})), Ok(0));
    assert_eq!(peek(&lead, json!({"agent": "w", "set": true})).unwrap_err(), "forbidden");
    assert_eq!(peek(&person, json!({"agent": "w", "set": true})), Ok(0));
    assert_eq!(
        engines.ask(&worker, "session.register", json!({"agent": "codex"})).unwrap()["peek"],
        true
    );
}

#[test]
fn twenty_turns_are_kept_without_mail_and_go_with_the_worker() {
    let mut desk = AgentGroupFixture::new();
    let mail = "The launch is on the first of March, so do not tell anybody";
    desk.engines.send(&desk.lead, "alice/w", mail);
    post(
        &mut desk.engines,
        &desk.worker,
        "user",
        &format!("{PROMPT}\n\n[messaging: your key=\"abc123\"]"),
    );
    post(&mut desk.engines, &desk.worker, "assistant", &format!("I heard: {mail}."));
    assert_eq!(desk.turns("w"), [PROMPT, "I heard: [relay message omitted]."]);
    for n in 0..25 {
        post(&mut desk.engines, &desk.worker, "assistant", &n.to_string());
    }
    assert_eq!(desk.turns("w"), (5..25).map(|n| n.to_string()).collect::<Vec<_>>());

    let end = json!({"reason": "exited", "exit": 0, "stderr": ""});
    let report = json!({"keeperKey": KEEPER, "output": "out", "cut": false, "end": end});
    desk.engines.call(0, CONN, "worker.report", report).unwrap();
    let ended = json!({"agent": "w", "title": "Port", "status": null, "output": "out", "turns": [], "peek": false});
    assert_eq!(desk.engines.ask(&desk.lead, "agents.peek", json!({"agent": "w"})), Ok(ended));
    assert_eq!(desk.engines.count(0, "SELECT count(*) FROM group_members"), 0);
}
