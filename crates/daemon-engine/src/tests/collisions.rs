//! Tests collisions in the engine: whose edits count, who is refused, and who is notified.

use serde_json::{Value, json};

use super::fixture::{CONN, DaemonEngineFixture, TestSessionHandle};
use super::workers::team;
use crate::config::CollisionPolicy;

fn pair() -> (DaemonEngineFixture, TestSessionHandle, TestSessionHandle) {
    let (mut engines, lead) = team();
    let other = engines.session(0, "other", json!({}));
    (engines, lead, other)
}

/// Records edits in the worktree `/w`, and returns the collisions reported to the agent.
fn edit(
    engines: &mut DaemonEngineFixture,
    agent: &TestSessionHandle,
    paths: &[String],
) -> Vec<Value> {
    let edited: Vec<_> = paths
        .iter()
        .map(|path| json!({"repository": "/r", "worktree": "/w", "path": path}))
        .collect();
    let event = json!({"type": "tool_end", "digest": "d", "edited": edited});
    let reported =
        engines.ask(agent, "activity.report", json!({"event": event, "takeCollisions": true}));
    reported.unwrap()["collisions"].as_array().unwrap().clone()
}

/// Does what the hook does when git confirms every overlap. Returns whether the call is refused.
fn is_refused(
    engines: &mut DaemonEngineFixture,
    agent: &TestSessionHandle,
    worktree: &str,
    action: Value,
) -> bool {
    let change = json!({"repository": "/r", "worktree": worktree, "action": action});
    let event = json!({"type": "tool_start", "tool": "t", "detail": "", "digest": "d", "changes": [change]});
    let reported = engines.ask(agent, "activity.report", json!({"event": event})).unwrap();
    let Some(edits) = reported["overlaps"][0]["edits"].as_array() else { return false };
    let ids: Vec<_> = edits.iter().map(|edit| &edit["id"]).collect();
    let confirm = json!({"confirmed": [{"change": change, "edits": ids}], "ended": []});
    engines.ask(agent, "collision.confirm", confirm).unwrap()["collisions"] != json!([])
}

fn files(engines: &mut DaemonEngineFixture) -> Vec<Value> {
    engines.call(0, CONN, "agents.files", json!({})).unwrap()["edits"].as_array().unwrap().clone()
}

#[test]
fn an_agent_is_refused_once_in_ten_minutes_for_each_file_and_git_command() {
    let (mut engines, lead, other) = pair();
    let paths = ["a".to_owned(), "b".to_owned()];
    let actions = [
        json!({"type": "edit", "path": "a"}),
        json!({"type": "edit", "path": "b"}),
        json!({"type": "git", "command": "stash"}),
        json!({"type": "git", "command": "reset"}),
    ];
    edit(&mut engines, &lead, &paths);
    for action in &actions {
        assert!(!is_refused(&mut engines, &lead, "/w", action.clone()));
        assert!(is_refused(&mut engines, &other, "/w", action.clone()));
        let told = edit(&mut engines, &lead, &paths);
        assert!(matches!(&told[..], [only] if only["by"] == "other" && only["isForOwner"] == true));
        assert!(!is_refused(&mut engines, &other, "/w", action.clone()));
    }
    engines.advance(600_000);
    assert!(is_refused(&mut engines, &other, "/w", json!({"type": "edit", "path": "a"})));
}

#[test]
fn another_worktree_and_the_setting_tell_only_inform_and_off_records_nothing() {
    for (setting, worktree, told) in [
        (CollisionPolicy::Stop, "/elsewhere", [0, 1]),
        (CollisionPolicy::Tell, "/w", [1, 1]),
        (CollisionPolicy::Off, "/w", [0, 0]),
    ] {
        let (mut engines, lead, other) = pair();
        engines.configure(0, |config| config.collisions = setting);
        let agents = [lead, other].map(|agent| engines.resume(&agent));
        edit(&mut engines, &agents[0], &["a".to_owned()]);
        for _ in 0..2 {
            assert!(!is_refused(
                &mut engines,
                &agents[1],
                worktree,
                json!({"type": "edit", "path": "a"})
            ));
        }
        assert_eq!(agents.map(|agent| edit(&mut engines, &agent, &[]).len()), told, "{setting:?}");
    }
}

#[test]
fn edits_outlast_the_daemon_but_not_their_agent() {
    let (mut engines, lead, other) = pair();
    edit(&mut engines, &lead, &["a".to_owned()]);
    engines.configure(0, |_| {});
    let [lead, other] = [lead, other].map(|agent| engines.resume(&agent));
    assert!(is_refused(&mut engines, &other, "/w", json!({"type": "edit", "path": "a"})));
    engines.leave(&lead);
    assert!(!is_refused(&mut engines, &other, "/w", json!({"type": "git", "command": "stash"})));
    engines.session(0, "lead", json!({}));
    assert!(!is_refused(&mut engines, &other, "/w", json!({"type": "git", "command": "stash"})));
    engines.doze(2 * 86_400_000);
    assert_eq!(engines.count(0, "SELECT count(*) FROM edits"), 0);
}

#[test]
fn an_agent_keeps_its_newest_2000_edits_and_an_ended_id_never_deletes_a_newer_one() {
    let (mut engines, lead, other) = pair();
    for batch in 0..9 {
        edit(&mut engines, &lead, &(0..250).map(|n| format!("{batch}-{n}")).collect::<Vec<_>>());
    }
    assert_eq!(engines.count(0, "SELECT count(*) FROM edits"), 2_000);
    let before = files(&mut engines);
    edit(&mut engines, &lead, &["8-249".to_owned()]);
    let ended = json!({"confirmed": [], "ended": [before[0]["id"], before[1]["id"]]});
    engines.ask(&other, "collision.confirm", ended).unwrap();
    let after = files(&mut engines);
    assert_eq!([0, 1].map(|at| &after[at]["file"]["path"]), ["8-249", "8-247"]);
    assert!(is_refused(&mut engines, &other, "/w", json!({"type": "git", "command": "stash"})));
}
