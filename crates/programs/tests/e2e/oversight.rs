//! The person sees what their agents do and what waits for them, and can stop any task.
//! Spec: §6.2

use serde_json::{Value, json};

use crate::harness::{E2eAgentSession, E2eFixture, StreamingCliProcess, wait};

fn task(from: &mut E2eAgentSession, to: &str, text: &str) -> String {
    let sent = from.call("msg.send", json!({"to": to, "kind": "task", "parts": [{"text": text}]}));
    sent["results"][0]["taskId"].as_str().unwrap().to_owned()
}

#[test]
fn every_agents_task_is_listed_shown_and_canceled() {
    let (_fixture, alice, bob) = E2eFixture::alice_and_bob();
    let mut api = alice.agent("api");
    let mut web = alice.agent("web");
    let mut theirs = bob.agent("api");
    let own = task(&mut api, "alice/web@laptop", "between my agents");
    let asked = task(&mut theirs, "alice/web@laptop", "from a teammate");
    web.holds(2);
    assert_eq!(alice.json(&["task", "list"])["total"], 0);
    let listed = alice.ok(&["task", "list", "--all"]);
    assert!(
        listed.contains("me/api\talice/web@laptop") && listed.contains("bob/api@desk\tme/web"),
        "{listed}"
    );
    for (id, requester) in [(&own, &mut api), (&asked, &mut theirs)] {
        let following = StreamingCliProcess::of(&alice, &["task", "show", id, "--follow"]);
        following.until("the task", |_| true);
        alice.ok(&["task", "cancel", &id[id.len() - 8..]]);
        let is_canceled = |found: &Value| found["task"]["status"]["state"] == "TASK_STATE_CANCELED";
        following.until("its end", is_canceled);
        wait("the requester", || {
            is_canceled(&requester.call("task.get", json!({"taskId": id}))).then_some(())
        });
    }
}

#[test]
fn both_directions_are_shown_whole_and_followed() {
    let (_fixture, alice, bob) = E2eFixture::alice_and_bob();
    let mut api = alice.agent("api");
    let mut web = bob.agent("web");
    let long = |word: &str| format!("{} the end of {word}", "filler ".repeat(100));
    api.send("bob/web@desk", &long("out"));
    web.holds(1);
    web.send("alice/api@laptop", &long("in"));
    api.holds(1);
    let shown = alice.ok(&["agents", "read", "api", "bob/web"]);
    assert!(shown.contains(&long("out")) && shown.contains(&long("in")), "{shown}");

    let following =
        StreamingCliProcess::of(&alice, &["agents", "read", "api", "--follow", "-n", "1"]);
    assert_eq!(following.until("the newest", |_| true)["text"], long("in"));
    let id = task(&mut api, "bob/web@desk", "do this");
    assert_eq!(following.until("the task", |_| true)["text"], "do this");
    web.holds(2);
    web.call(
        "task.update",
        json!({"taskId": id, "state": "TASK_STATE_COMPLETED", "message": [{"text": "done"}]}),
    );
    following.until("the result", |entry| entry["result"] == "done");
    assert_eq!(api.call("inbox.list", json!({}))["items"][0]["stage"], "delivered");
}

#[test]
fn each_overview_mentions_everything_that_waits() {
    let (_fixture, alice, bob) = E2eFixture::alice_and_bob();
    alice.ok(&["inbox"]);
    let watching = StreamingCliProcess::of(&alice, &["notices", "watch", "--lines"]);
    alice.agent("api").send("alice/cli@laptop", "blocked, need your decision");
    watching.until("the mail", |event| event["notice"]["line"] == "blocked, need your decision");
    bob.ok(&["send", "alice", "lunch?"]);
    watching.until("the line", |event| event["notice"]["line"] == "lunch?");
    let all = |command| {
        let ran = alice.run(&[command]);
        ran.stdout + &ran.stderr
    };
    for command in ["status", "notices"] {
        assert!(
            ["1 unread message", "1 unread chat message"]
                .iter()
                .all(|phrase| all(command).contains(phrase)),
            "{command}"
        );
    }
    assert!(
        all("inbox").contains("need your decision")
            && all("inbox").contains("1 unread chat message")
    );
    alice.ok(&["read", "last"]);
    assert!(!all("status").contains("unread message") && !all("notices").contains("alice/api"));
}
