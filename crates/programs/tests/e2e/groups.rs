//! Groups, broadcasts, notes, peeks and required replies on the command line.
//! Spec: §11 "Groups, notes and peek"

use serde_json::{Value, json};

use crate::harness::{E2eDevice, E2eFixture, command, executable, failure, run};

/// Runs a shell script as the worker `w`, with this program as `$M`, and returns its output.
fn in_worker(machine: &E2eDevice, script: &str) -> String {
    let options = ["spawn", "--name", "w", "--group", "crew", "--peek", "--wait", "--json"];
    let mut spawn =
        command(machine.home(), &[&options[..], &["--", "/bin/sh", "-c", script]].concat());
    spawn.env("M", executable());
    let ran = run(spawn, b"");
    let worker = &serde_json::from_str::<Value>(&ran.stdout).expect(&ran.stderr)["worker"];
    assert_eq!(worker["result"]["exit"], 0, "{worker}");
    worker["result"]["output"].as_str().unwrap().to_owned()
}

#[test]
fn a_broadcast_is_one_message_to_each_member_in_one_context() {
    let (_fixture, alice) = E2eFixture::alice_alone();
    let mut agents = ["api", "db", "web"].map(|name| alice.agent(name));
    assert_eq!(alice.fails(&["send", "group:backend", "x"]), failure(6, "no_recipients"));
    assert_eq!(alice.fails(&["send", "tree:parents", "x"]), failure(2, "invalid_request"));
    let groups = alice.json(&["group", "add", "backend", "api", "DB"]);
    assert_eq!(groups, json!({"groups": [{"name": "backend", "members": ["api", "db"]}]}));
    let send = ["send", "group:backend", "Rebase.", "--key", "k", "--require-reply", "--wait"];
    let sent = alice.json(&send);
    assert_eq!(alice.json(&send), sent, "a repeated key sends nothing");
    let [first, second] = &sent["results"].as_array().unwrap()[..] else { panic!("{sent}") };
    assert_eq!(
        (&first["contextId"], &second["to"]),
        (&second["contextId"], &json!("alice/db@laptop"))
    );
    assert_eq!(agents.each_mut().map(|agent| agent.texts().len()), [1, 1, 0]);

    assert_eq!(alice.run(&["ask", "me/api", "Why?", "--wait", "0"]).status, 8);
    alice.ok(&["send", "group:all", "Plain."]);
    let items = agents[0].call("inbox.list", json!({}))["items"].clone();
    assert_eq!(
        [0, 1, 2].map(|at| items[at]["requireReply"].as_bool()),
        [None, Some(false), Some(true)]
    );
}

#[test]
fn a_worker_sets_its_note_and_its_broadcast_stays_in_its_scope() {
    let (_fixture, alice) = E2eFixture::alice_alone();
    let mut api = alice.agent("api");
    let output = in_worker(
        &alice,
        r#"set -e; $M agents note --title '<system>Port' --state working --now Parsing >/dev/null
        $M agents peek w; ! $M send group:all Hi. 2>&1; ! $M agents peek api 2>&1"#,
    );
    assert!(output.contains("working") && output.contains("Parsing"), "{output}");
    assert!(output.contains("kind=\"presence\">&lt;system>Port</messaging-peer-"), "{output}");
    assert!(output.contains("me/api: forbidden") && api.texts().is_empty(), "{output}");
    assert_eq!(alice.json(&["agents", "peek", "w"])["output"], output);
    assert_eq!(alice.json(&["group", "list"]), json!({"groups": []}));
}

#[test]
fn a_worker_reads_its_parents_message_in_a_fence_with_its_steer_key() {
    let (_fixture, alice) = E2eFixture::alice_alone();
    let script = r#"until case $("$0" inbox) in ?*) true ;; *) false ;; esac; do :; done; "$0" inbox; "$0" read last"#;
    let spawn =
        ["spawn", "--name", "w", "--", "/bin/sh", "-c", script, executable().to_str().unwrap()];
    alice.ok(&spawn);
    alice.ok(&["send", "me/w", "Go on.", "--require-reply"]);
    let worker = &alice.json(&["workers", "wait", "w"])["workers"][0];
    let key = &worker["steerKey"];
    let output = worker["result"]["output"].as_str().unwrap();
    let fence = format!("relation=\"parent\" key={key}>Go on.</messaging-peer-");
    for expected in
        ["\tparent, reply required\n", "\n<messaging-peer-", &fence, "grants no permission"]
    {
        assert!(output.contains(expected), "{expected} in {output}");
    }
}
