//! Tests a task between two sessions on one device, without a relay.

use serde_json::json;

use super::{artifact, asked, record, request, update};
use crate::tests::fixture::DaemonEngineFixture;

#[test]
fn two_sessions_of_one_machine_share_a_task() {
    let mut engines = DaemonEngineFixture::offline(&[("alice", "laptop")]);
    let [boss, hand] = engines.sessions([(0, "boss"), (0, "hand")]);

    let result = request(&mut engines, &boss, "alice/hand", "do this", json!({}));
    assert_eq!(result["stage"], "delivered");
    let task = asked(&result);
    assert_eq!(record(&mut engines, &boss, &task)["role"], "requester");
    assert_eq!(record(&mut engines, &boss, &task)["delivery"]["stage"], "delivered");
    assert_eq!(record(&mut engines, &hand, &task)["role"], "executor");

    let done = json!({"state": "TASK_STATE_COMPLETED", "artifact": artifact("r", "x")});
    update(&mut engines, &hand, &task, done).unwrap();
    for session in [&boss, &hand] {
        let record = record(&mut engines, session, &task);
        assert_eq!(record["status"]["state"], "TASK_STATE_COMPLETED");
        assert_eq!(record["artifacts"], json!([artifact("r", "x")]));
    }

    let origins: Vec<String> = engines.daemons[0]
        .events_of("task")
        .iter()
        .map(|event| format!("{} {}", event["task"]["role"], event["origin"]))
        .collect();
    assert_eq!(
        origins,
        [
            r#""requester" "local""#,
            r#""executor" "peer""#,
            r#""executor" "local""#,
            r#""requester" "peer""#,
            r#""executor" "local""#,
            r#""requester" "peer""#,
        ]
    );
    assert_eq!(engines.count(0, "SELECT count(*) FROM outbox"), 0);
}

#[test]
fn a_cancel_within_one_machine_is_done_at_once() {
    let mut engines = DaemonEngineFixture::offline(&[("alice", "laptop")]);
    let [boss, hand] = engines.sessions([(0, "boss"), (0, "hand")]);
    let task = asked(&request(&mut engines, &boss, "alice/hand", "x", json!({})));
    let follow_up = json!({"to": "alice/hand", "taskId": task.task, "parts": [{"text": "more"}]});
    engines.ask(&boss, "msg.send", follow_up).unwrap();
    let answer = engines.ask(&boss, "task.cancel", json!({"taskId": task.task})).unwrap();
    assert_eq!(
        (&answer["sent"], &answer["task"]["status"]["state"]),
        (&json!(true), &json!("TASK_STATE_CANCELED"))
    );
    let executor = record(&mut engines, &hand, &task);
    assert_eq!(executor["status"], answer["task"]["status"]);
    assert_eq!(executor["history"].as_array().unwrap().len(), 2);
}

#[test]
fn a_terminal_of_this_machine_refuses_at_once() {
    let mut engines = DaemonEngineFixture::offline(&[("alice", "laptop")]);
    let boss = engines.session(0, "boss", json!({}));
    engines.session(0, "cli", json!({"agent": "cli"}));
    let params = json!({"to": "alice/cli", "kind": "task", "parts": [{"text": "x"}]});
    assert_eq!(engines.ask(&boss, "msg.send", params), Err("refused".into()));
    assert_eq!(engines.count(0, "SELECT count(*) FROM tasks"), 0);
}
