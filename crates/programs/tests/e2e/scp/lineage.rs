//! Tests subagents, parent-child relations between agents, and which processes may claim an
//! endpoint.

use std::process::Command;

use serde_json::{Value, json};

use super::client::{ScpTestClient, ScpTestServer, column};
use super::{alone, spawn, with_lead};
use crate::harness::wait;

fn subagent(server: &ScpTestServer, root: &str, id: &str, stop: bool) -> ScpTestClient {
    let claim = json!({"harness": "codex", "session": root, "subagent": {"id": id, "stop": stop}});
    server.hello(json!({"transient": true, "claim": claim}))
}

#[test]
fn subagents_never_use_up_the_devices_sessions_whether_they_stop_or_vanish() {
    let (_fixture, alice, server, mut lead) = with_lead();
    for number in 0..205 {
        subagent(&server, "lead", &number.to_string(), false);
    }
    let mut native = alice.agent("web");
    native.send("alice/lead", "There is room.");
    assert_eq!(lead.receive()["body"]["text"], "There is room.");

    let done = subagent(&server, "lead", "204", true).hello["endpoint"].take();
    assert_eq!([&done["presence"], &done["status"]["state"]], ["offline", "done"]);
    let again = subagent(&server, "lead", "204", false).hello["endpoint"].take();
    assert_eq!([&again["presence"], &again["status"]["state"]], ["online", "working"]);
}

#[test]
fn an_ancestors_instruction_holds_the_stop_of_a_subagent_and_of_a_child_by_lineage() {
    let (_fixture, _alice, server) = alone();
    let claim = |handle: &str, pid: u32, parent: u32| {
        let lineage = [format!("pid:{parent}:start")];
        let process = format!("pid:{pid}:start");
        server.hello(json!({"claim": {"handle": handle, "session": handle, "process": process, "lineage": lineage}}))
    };
    let mut lead = claim("lead", 9_000_001, 9_000_000);
    let mut child = claim("child", 9_000_002, 9_000_001);
    let grandchild = claim("grandchild", 9_000_003, 9_000_002);
    let hook = json!({"session": "lead", "process": "pid:9000001:start", "subagent": {"id": "a1"}});
    let helper = server.hello(json!({"transient": true, "claim": hook}));
    let (_, mut worker) = spawn(&server, &mut child, "worker");
    let stop = json!({"stop": true, "directives": true});
    for mut below in [child, grandchild, helper] {
        lead.send(below.address(), "Also this.");
        let held = below.call("inject", stop.clone());
        assert_eq!(
            (&held["block"], &held["directives"][0]["relation"]),
            (&json!(true), &json!("parent"))
        );
    }
    // A spawned worker has one parent: its spawner.
    lead.send("worker", "For your information.");
    assert_eq!(worker.call("inject", stop)["block"], false);
    assert_eq!(worker.receive()["relation"], "ancestor");
}

#[test]
fn a_worker_that_lost_its_token_is_placed_by_the_process_that_its_grant_names() {
    let (_fixture, _alice, server, mut lead) = with_lead();
    let spawner = format!("pid:{}:start", std::process::id());
    lead.call(
        "grant",
        json!({"spawn": true, "name": "tests", "scope": "none", "bind_process": spawner}),
    );
    let join = |pid: u32| {
        let claim =
            json!({"handle": "codex", "process": format!("pid:{pid}:start"), "lineage": [spawner]});
        server.hello(json!({"claim": claim})).hello["endpoint"].take()
    };
    let worker = join(9_000_001);
    assert_eq!(
        [&worker["address"], &worker["parent"], &worker["scope"]],
        ["me/tests", "me/lead", "none"]
    );
    let further = join(9_000_002);
    assert_eq!([&further["parent"], &further["scope"]], ["me/tests", "none"]);
}

/// Returns a script that sends each `hello` on a separate connection.
pub(super) fn prober(server: &ScpTestServer, hellos: &[Value]) -> String {
    let connection = |hello: &Value| {
        let mut params = hello.clone();
        params["protocol"] = json!("kyora-relay/1");
        json!([{"id": 1, "method": "hello", "params": params}])
    };
    server.probe(&hellos.iter().map(connection).collect())
}

/// Returns a line for each response: the bound address and its scope, or the error code.
pub(super) fn outcomes(printed: &str) -> String {
    let outcome = |line: &str| {
        let response: Value = serde_json::from_str(line).expect(line);
        let text = |pointer| response.pointer(pointer).and_then(Value::as_str);
        match text("/result/endpoint/address").zip(text("/result/endpoint/scope")) {
            Some((address, scope)) => format!("{address}:{scope}\n"),
            None => format!("{}\n", text("/error/data/code").expect(line)),
        }
    };
    printed.lines().map(outcome).collect()
}

#[test]
fn a_scoped_worker_cannot_act_as_another_endpoint_by_naming_its_process() {
    let (_fixture, alice, server) = alone();
    let key = "pid:9000001:start";
    let mut lead =
        server.hello(json!({"claim": {"handle": "lead", "session": "s", "process": key}}));
    let tricks = [
        json!({"observe": true, "self": [key]}),
        json!({"human": true, "lineage": [key]}),
        json!({"transient": true, "claim": {"session": "s", "process": key}}),
        json!({"transient": true, "claim": {"session": "s", "process": key, "subagent": {"id": "a1"}}}),
        json!({"resume": lead.hello["token"]}),
        json!({"claim": {"handle": "lead", "exact": true, "process": key}}),
        json!({"human": true}),
    ];
    let refused = "unauthorized\n".repeat(tricks.len());

    let program = prober(&server, &tricks);
    let native =
        alice.ok(&["spawn", "--json", "--scope", "none", "--wait", "--", "sh", "-c", &program]);
    let native: Value = serde_json::from_str(&native).unwrap();
    assert_eq!(outcomes(native["worker"]["result"]["output"].as_str().unwrap()), refused);

    let grant = lead.call("grant", json!({"spawn": true, "name": "w", "scope": "none"}));
    let join = json!({"claim": {"grant": grant["token"], "process": "pid:OWN:start"}});
    let fresh = json!({"claim": {"handle": "fresh"}});
    let program = prober(&server, &[&[join], &tricks[..], &[fresh]].concat());
    let printed = Command::new("sh").args(["-c", &program]).output().unwrap().stdout;
    let printed = outcomes(str::from_utf8(&printed).unwrap());
    assert_eq!(printed, format!("me/w:none\n{refused}me/fresh:none\n"));
    let log = server.hello(json!({"human": true})).call("log", json!({}));
    assert!(column(&log["rows"], "/event").contains(&"unauthorized"));
}

#[test]
fn a_stop_push_leaves_out_no_push_workers_and_waits_between_two_messages_of_one() {
    let (_fixture, _alice, server, mut lead) = with_lead();
    let quiet = lead.call("grant", json!({"spawn": true, "name": "quiet", "no_push": true}));
    server.hello(json!({"claim": {"grant": quiet["token"]}})).send("lead", "unpushed");
    lead.call("spawn_exit", json!({"grant": quiet["token"], "code": 0}));
    let (grant, mut worker) = spawn(&server, &mut lead, "loud");
    let mut hook = server.hook("lead");
    assert_eq!(hook.call("inject", json!({"stop": true}))["worker_unread"], 0);
    let mut push = || {
        let push = hook.call("stop_wait", json!({}));
        hook.call(
            "injected",
            json!({"seqs": push["offered"], "read": push["offered"], "push": true}),
        );
        column(&push["messages"], "/body/text").join("|")
    };
    worker.send("lead", "one");
    assert_eq!(push(), "one");
    worker.send("lead", "two");
    assert_eq!(push(), "");
    lead.call("spawn_exit", json!({"grant": grant["token"], "code": 0, "output": "three"}));
    assert_eq!(push(), "two|worker me/loud finished (exit 0)\n\nthree");
}

#[test]
fn a_cap_stays_on_an_endpoint_that_restarts() {
    let (_fixture, _alice, server) = alone();
    let mut person = server.hello(json!({"human": true}));
    let claim = |pid: u32| {
        server.hello(json!({"claim": {"handle": "api", "process": format!("pid:{pid}:start")}}))
    };
    let first = claim(9_000_001);
    person.call("rules_set", json!({"endpoint": "api", "scope": "none"}));
    drop(first);
    wait("its leaving", || {
        (person.call("list", json!({"presence": "offline", "kind": "agent"}))["endpoints"]
            != json!([]))
        .then_some(())
    });
    let view = claim(9_000_002).hello["endpoint"].take();
    assert_eq!([&view["address"], &view["scope"]], ["me/api", "none"]);
}
