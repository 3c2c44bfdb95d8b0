//! Activity and permission prompts in the engine: who waits, who may answer, and what withdraws a prompt.

use serde_json::{Value, json};

use super::fixture::{CONN, DaemonEngineFixture, TestSessionHandle};
use super::workers::{end, keeper, show, spawn, team};
use crate::turn::input::{ClientProcessAncestry, ProcessId, SocketTier};

pub(super) const PERSON: u64 = 900;
pub(super) const SHELL: ProcessId = ProcessId { pid: 30, start: 3 };

fn connect(
    engines: &mut DaemonEngineFixture,
    conn: u64,
    tier: SocketTier,
    lineage: ClientProcessAncestry,
) -> u64 {
    engines.open_client(0, conn, tier, lineage);
    conn
}

fn with_person() -> (DaemonEngineFixture, TestSessionHandle) {
    let (mut engines, lead) = team();
    connect(
        &mut engines,
        PERSON,
        SocketTier::Admin,
        ClientProcessAncestry { shows_person: true, ..ClientProcessAncestry::default() },
    );
    (engines, lead)
}

/// Raises a permission prompt on the agent's connection, and returns the call's id.
pub(super) fn ask(
    engines: &mut DaemonEngineFixture,
    agent: &TestSessionHandle,
    more: Value,
) -> String {
    let mut params = json!({
        "key": agent.key, "tool": "Bash", "input": {"command": "ls"}, "detail": "ls", "digest": "ls", "folder": "/", "deadline": 1_u64 << 52
    });
    params.as_object_mut().unwrap().extend(more.as_object().cloned().unwrap());
    engines.begin(0, agent.conn, "approval.ask", params)
}

pub(super) fn decision(engines: &mut DaemonEngineFixture, call: &str) -> Option<Value> {
    engines.settle();
    engines.answer(0, call).map(|answer| answer.unwrap()["decision"].take())
}

fn listed(engines: &mut DaemonEngineFixture) -> Vec<Value> {
    engines.call(0, CONN, "approval.list", json!({})).unwrap()["approvals"]
        .as_array()
        .unwrap()
        .clone()
}

fn answer(engines: &mut DaemonEngineFixture, conn: u64, allow: bool) -> Result<Value, String> {
    let id = listed(engines)[0]["id"].take();
    engines.call(0, conn, "approval.answer", json!({"id": id, "allow": allow}))
}

fn report(engines: &mut DaemonEngineFixture, agent: &TestSessionHandle, event: Value) {
    engines.ask(agent, "activity.report", json!({"event": event})).unwrap();
}

#[test]
fn only_a_caller_verified_as_the_person_allows_a_prompt_and_only_once() {
    let (mut engines, lead) = with_person();
    let call = ask(&mut engines, &lead, json!({}));
    let seen = ClientProcessAncestry {
        host: Some(SHELL),
        has_terminal: true,
        ..ClientProcessAncestry::default()
    };
    for (conn, tier, lineage) in [
        (901, SocketTier::Admin, ClientProcessAncestry::default()),
        (902, SocketTier::Agent, seen.clone()),
        (903, SocketTier::Admin, ClientProcessAncestry { shows_agent: true, ..seen }),
    ] {
        connect(&mut engines, conn, tier, lineage);
        assert_eq!(answer(&mut engines, conn, true).unwrap_err(), "forbidden");
    }
    assert_eq!(answer(&mut engines, 903, false).unwrap_err(), "forbidden");
    assert_eq!(engines.call(0, CONN, "request.list", json!({})).unwrap()["requests"], json!([]));
    assert_eq!(decision(&mut engines, &call), None);

    let again = json!({"id": listed(&mut engines)[0]["id"], "allow": true});
    answer(&mut engines, PERSON, true).unwrap();
    assert_eq!(decision(&mut engines, &call).unwrap(), "allow");
    assert_eq!(engines.call(0, PERSON, "approval.answer", again).unwrap_err(), "invalid_state");
}

#[test]
fn no_control_character_hides_a_part_of_a_command_in_its_summary() {
    let (mut engines, lead) = with_person();
    for hider in ["\r", "\u{1b}]0;", "\u{1b}[", "\u{9b}", "\u{8}", "\n"] {
        ask(&mut engines, &lead, json!({"detail": format!("rm x{hider}rm y")}));
        let detail = listed(&mut engines).pop().unwrap()["detail"].take();
        let detail = detail.as_str().unwrap();
        assert!(detail.starts_with("rm x") && detail.ends_with("rm y"), "{detail}");
        assert!(!detail.contains(char::is_control));
    }
}

#[test]
fn an_input_that_cannot_be_shown_is_only_denied_and_an_agent_has_16_prompts() {
    let (mut engines, lead) = with_person();
    for input in [Value::Null, json!("x".repeat(65_535))] {
        let call = ask(&mut engines, &lead, json!({"input": input}));
        assert_eq!(answer(&mut engines, PERSON, true).unwrap_err(), "invalid_state");
        answer(&mut engines, PERSON, false).unwrap();
        assert_eq!(decision(&mut engines, &call).unwrap(), "deny");
    }
    let calls: Vec<_> = (0..17).map(|_| ask(&mut engines, &lead, json!({}))).collect();
    assert_eq!(decision(&mut engines, &calls[16]).unwrap(), "none");
    assert_eq!(listed(&mut engines).len(), 16);
    engines.leave(&lead);
    assert!(listed(&mut engines).is_empty());
}

#[test]
fn a_prompt_is_withdrawn_by_its_own_tool_or_by_the_turn_and_notifies_once() {
    let (mut engines, lead) = team();
    engines.configure(0, |config| config.notify.desktop = true);
    engines.admin(0);
    let lead = engines.resume(&lead);
    let token = messaging_core::secrets::testing::table()[2].1[0].clone();
    report(
        &mut engines,
        &lead,
        json!({"type": "tool_start", "tool": "Bash", "detail": format!("curl {token}"), "digest": "ls"}),
    );
    let activity = |engines: &mut DaemonEngineFixture| {
        engines.call(0, CONN, "agents.attention", json!({})).unwrap()["activities"]["lead"].take()
    };
    assert!(activity(&mut engines)["detail"].as_str().unwrap().starts_with("curl [redacted"));

    let [first, second] =
        ["ls", "rm"].map(|digest| ask(&mut engines, &lead, json!({"digest": digest})));
    assert_eq!(activity(&mut engines)["state"], "approval");
    engines.advance(5_900);
    report(&mut engines, &lead, json!({"type": "tool_end", "digest": "ls"}));
    assert_eq!(
        (decision(&mut engines, &first), decision(&mut engines, &second)),
        (Some(json!("none")), None)
    );
    assert_eq!(engines.daemons[0].notified, []);
    engines.advance(60_000);
    assert!(matches!(&engines.daemons[0].notified[..], [only] if only.text.is_none()));
    report(&mut engines, &lead, json!({"type": "turn"}));
    assert_eq!(decision(&mut engines, &second).unwrap(), "none");
    assert_eq!(
        (&activity(&mut engines)["state"], &activity(&mut engines)["tool"]),
        (&json!("working"), &Value::Null)
    );
}

#[test]
fn a_hook_that_would_hide_a_dialog_or_hold_up_a_script_waits_only_while_the_person_is_away() {
    let (mut engines, lead) = with_person();
    for (dialog, stays_listed) in [("afterwards", 1), ("never", 0)] {
        for away in [false, true] {
            engines.call(0, PERSON, "approval.away", json!({"away": away})).unwrap();
            let call = ask(&mut engines, &lead, json!({"dialog": dialog}));
            if away {
                assert_eq!(decision(&mut engines, &call), None);
                engines.call(0, PERSON, "approval.away", json!({"away": false})).unwrap();
            }
            assert_eq!(decision(&mut engines, &call).unwrap(), "none");
            assert_eq!(
                listed(&mut engines).iter().filter(|approval| approval["canDeny"] == false).count(),
                stays_listed
            );
            report(&mut engines, &lead, json!({"type": "turn"}));
        }
    }
}

#[test]
fn a_worker_waits_once_until_it_is_steered_and_its_result_tells_denied_from_unanswered() {
    let (mut engines, lead) = with_person();
    let worker = spawn(&mut engines, &lead, "w", None).unwrap();
    let late = ask(&mut engines, &worker, json!({}));
    engines.advance(299_000);
    assert_eq!(
        engines.ask(&lead, "activity.list", json!({})).unwrap()["activities"]["w"]["state"],
        "approval"
    );
    assert_eq!(engines.ask(&worker, "activity.list", json!({})).unwrap()["activities"], json!({}));
    assert_eq!(decision(&mut engines, &late), None);
    engines.advance(2_000);
    let unwaited = ask(&mut engines, &worker, json!({}));
    assert!([late, unwaited].iter().all(|call| decision(&mut engines, call).unwrap() == "none"));

    engines.send(&lead, "alice/w", "I am back.");
    ask(&mut engines, &worker, json!({"detail": "rm"}));
    answer(&mut engines, PERSON, false).unwrap();
    end(&mut engines, "w", "exited", "");
    let task = show(&mut engines, &lead, "w").unwrap()["task"].take();
    let observed = engines.ask(&lead, "worker.observed", json!({"task": task})).unwrap();
    assert_eq!(
        (&observed["denied"]["items"], &observed["unanswered"]["total"]),
        (&json!(["Bash rm"]), &json!(2))
    );
}

const TYPIST: u64 = 910;

/// Starts one run of the worker `w`. [`end`] knows it by `label`.
fn run(
    engines: &mut DaemonEngineFixture,
    lead: &TestSessionHandle,
    label: &str,
    cwd: &str,
    conversation: &str,
) -> TestSessionHandle {
    let key = format!("{label}-the-key-of-the-session-of-it");
    let spawn = json!({"workerKey": key, "keeperKey": keeper(label), "name": "w", "title": "Work.", "cwd": cwd});
    engines.ask(lead, "worker.spawn", spawn).unwrap();
    engines.begin(0, CONN, "worker.watch", json!({"keeperKey": keeper(label)}));
    let worker = engines.resume(&TestSessionHandle { daemon: 0, conn: 0, key });
    engines
        .ask(&worker, "session.register", json!({"agent": "worker", "conversation": conversation}))
        .unwrap();
    worker
}

fn always(engines: &mut DaemonEngineFixture, conn: u64) -> Result<Value, String> {
    let id = listed(engines)[0]["id"].take();
    engines.call(0, conn, "approval.answer", json!({"id": id, "allow": true, "always": true}))
}

fn with_typist() -> (DaemonEngineFixture, TestSessionHandle) {
    let (mut engines, lead) = with_person();
    let typed = ClientProcessAncestry {
        has_terminal: true,
        is_typed: true,
        ..ClientProcessAncestry::default()
    };
    connect(&mut engines, TYPIST, SocketTier::Admin, typed);
    (engines, lead)
}

fn is_allowed(engines: &mut DaemonEngineFixture, agent: &TestSessionHandle, more: Value) -> bool {
    let call = ask(engines, agent, more);
    report(engines, agent, json!({"type": "turn"}));
    decision(engines, &call).unwrap() == "allow"
}

#[test]
fn always_covers_only_the_identical_call_of_one_worker_until_it_is_retired() {
    let (mut engines, lead) = with_typist();
    let worker = run(&mut engines, &lead, "first", "/a", "one");
    let twins = [(); 2].map(|()| ask(&mut engines, &worker, json!({})));
    assert_eq!(listed(&mut engines)[0]["taskTitle"], "Work.");
    assert_eq!(always(&mut engines, PERSON).unwrap_err(), "forbidden");
    always(&mut engines, TYPIST).unwrap();
    assert!(twins.iter().all(|call| decision(&mut engines, call).unwrap() == "allow"));

    let reworded = json!({"input": {"command": "ls", "description": "Again"}});
    assert!(is_allowed(&mut engines, &worker, reworded));
    for other in [
        json!({"input": {"command": "ls "}}),
        json!({"input": {"command": "ls", "dangerouslyDisableSandbox": true}}),
        json!({"input": null}),
        json!({"tool": "Other"}),
        json!({"folder": "/etc"}),
        json!({"realPaths": ["/etc"]}),
        json!({"unsandboxed": true}),
        json!({"reportOnly": true}),
    ] {
        assert!(!is_allowed(&mut engines, &worker, other.clone()), "{other}");
    }
    assert!(!is_allowed(&mut engines, &lead, json!({})));
    end(&mut engines, "first", "exited", "");

    for (label, cwd, conversation) in
        [("namesake", "/a", "two"), ("moved", "/b", "one"), ("later", "/a", "one")]
    {
        let worker = run(&mut engines, &lead, label, cwd, conversation);
        assert_eq!(is_allowed(&mut engines, &worker, json!({})), label == "later", "{label}");
        end(&mut engines, label, "exited", "");
    }

    let task = show(&mut engines, &lead, "w").unwrap()["task"].take();
    engines.ask(&lead, "worker.retire", json!({"task": task})).unwrap();
    let worker = run(&mut engines, &lead, "merged", "/a", "one");
    assert!(!is_allowed(&mut engines, &worker, json!({})));
}

#[test]
fn always_is_offered_exactly_where_it_is_accepted() {
    let (mut engines, lead) = with_typist();
    let worker = run(&mut engines, &lead, "first", "/a", "one");
    let question = json!({"questions": [{"question": "Which?", "options": []}]});
    for (agent, more, is_offered) in [
        (&lead, json!({}), false),
        (&worker, json!({"input": null}), false),
        (&worker, json!({"tool": "AskUserQuestion", "input": question}), false),
        (&worker, json!({}), true),
    ] {
        ask(&mut engines, agent, more);
        assert_eq!(listed(&mut engines)[0]["canAlways"] == true, is_offered);
        assert_eq!(always(&mut engines, TYPIST).is_ok(), is_offered);
        report(&mut engines, agent, json!({"type": "turn"}));
    }
}

#[test]
fn the_computer_stays_awake_while_the_person_is_away_also_after_a_restart() {
    let (mut engines, _) = with_person();
    for away in [true, false] {
        engines.call(0, PERSON, "approval.away", json!({"away": away})).unwrap();
        engines.restart(0);
        connect(
            &mut engines,
            PERSON,
            SocketTier::Admin,
            ClientProcessAncestry { shows_person: true, ..ClientProcessAncestry::default() },
        );
    }
    assert_eq!(engines.daemons[0].stays_awake, [true, true, false]);
}
