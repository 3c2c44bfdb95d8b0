//! Tests delegation: every agent sees who asked whom, and none can delegate more than it received.
//! Spec: §6.7

use serde_json::{Value, json};

use crate::harness::{E2eAgentSession, E2eDevice, E2eFixture};

/// Creates three persons in one team, each with one agent, all known to each other.
fn three(fixture: &E2eFixture) -> [(E2eDevice, E2eAgentSession); 3] {
    let alice = fixture.founder("alice", "laptop");
    let bob = fixture.guest(&alice, "bob", "desk");
    let carol = fixture.guest(&alice, "carol", "tower");
    let agents = [alice.agent("web"), bob.agent("api"), carol.agent("ops")];
    for machine in [&alice, &bob, &carol] {
        for address in ["alice/web@laptop", "bob/api@desk", "carol/ops@tower"] {
            machine.knows(address);
        }
    }
    let [web, api, ops] = agents;
    [(alice, web), (bob, api), (carol, ops)]
}

/// Requests a task, optionally on behalf of another. Returns the send result.
fn ask(agent: &mut E2eAgentSession, to: &str, on_behalf: Option<Value>) -> Value {
    let mut send = json!({"to": to, "kind": "task", "parts": [{"text": "do it"}]});
    if let Some(on_behalf) = on_behalf {
        send["onBehalfOf"] = on_behalf;
    }
    agent.call("msg.send", send)["results"][0].clone()
}

/// Requests a task and returns its ID.
#[track_caller]
fn asked(agent: &mut E2eAgentSession, to: &str, on_behalf: Option<Value>) -> String {
    let sent = ask(agent, to, on_behalf);
    // Delivery to a session on the same device is immediate.
    assert!(sent["stage"] == "accepted" || sent["stage"] == "delivered", "{sent}");
    sent["taskId"].as_str().unwrap().to_owned()
}

/// Requests a task that must be rejected, and returns the code. Also checks that the record has the
/// same code.
#[track_caller]
fn refused(agent: &mut E2eAgentSession, to: &str, on_behalf: Value) -> String {
    let sent = ask(agent, to, Some(on_behalf));
    assert_eq!(sent["stage"], "rejected", "{sent}");
    let code = sent["code"].as_str().unwrap().to_owned();
    let record = agent.call("task.get", json!({"taskId": sent["taskId"]}))["task"].clone();
    assert_eq!(record["status"]["state"], "TASK_STATE_REJECTED");
    let said = &record["status"]["message"]["parts"][0]["text"];
    assert_eq!(*said, format!("delivery rejected: {code}"));
    code
}

/// Returns the delegation chain that an executor is shown, both on the inbox item and in its task
/// record.
fn chain(agent: &mut E2eAgentSession, task: &str) -> Value {
    let item = agent.event("inbox")["item"].clone();
    assert_eq!(item["taskId"], task);
    let record =
        agent.call("task.get", json!({"taskId": task, "role": "executor"}))["task"].clone();
    assert_eq!(record["chain"], item["chain"]);
    item["chain"].clone()
}

#[test]
fn task_is_delegated_twice_with_a_narrower_scope_each_time() {
    let fixture = E2eFixture::new();
    let [(alice, mut web), (bob, mut api), (carol, mut ops)] = three(&fixture);
    let mut test = carol.agent_known_to(&bob, "carol/test@tower");

    let first = asked(&mut web, "bob/api@desk", None);
    let told = chain(&mut api, &first);
    assert_eq!(told["addresses"], json!(["alice/web@laptop", "bob/api@desk"]));
    assert_eq!((&told["depth"], &told["maxDepth"]), (&json!(1), &json!(4)));
    assert!(told.get("scope").is_none(), "a root grant is unrestricted");

    let narrower = json!({"taskId": first, "scope": ["read", "build"], "maxDepth": 3});
    let second = asked(&mut api, "carol/ops@tower", Some(narrower));
    let told = chain(&mut ops, &second);
    assert_eq!(told["addresses"], json!(["alice/web@laptop", "bob/api@desk", "carol/ops@tower"]));
    assert_eq!((&told["depth"], &told["maxDepth"]), (&json!(2), &json!(3)));
    assert_eq!(told["scope"], json!(["read", "build"]));

    // A wider scope, an excessive depth or a cycle is refused before anything is sent.
    let wider = json!({"taskId": second, "scope": ["read", "ship"]});
    assert_eq!(refused(&mut ops, "carol/test@tower", wider), "forbidden");
    let deeper = json!({"taskId": second, "maxDepth": 4});
    assert_eq!(refused(&mut ops, "carol/test@tower", deeper), "forbidden");
    for circle in ["bob/api@desk", "alice/web@laptop", "carol/ops@tower"] {
        assert_eq!(refused(&mut ops, circle, json!({"taskId": second})), "forbidden", "{circle}");
    }

    // The last hop that the chain allows, with an empty scope. No further hop is possible.
    let last = json!({"taskId": second, "scope": []});
    let third = asked(&mut ops, "carol/test@tower", Some(last));
    let told = chain(&mut test, &third);
    assert_eq!((&told["depth"], &told["scope"]), (&json!(3), &json!([])));
    let mut other = bob.agent_known_to(&carol, "bob/other@desk");
    assert_eq!(refused(&mut test, "bob/other@desk", json!({"taskId": third})), "forbidden");
    assert!(other.texts().is_empty());

    // The requester stores the chain that it sent. The CLI shows the chain if it contains more than
    // the requester.
    let record =
        api.call("task.get", json!({"taskId": second, "role": "requester"}))["task"].clone();
    assert_eq!(record["chain"]["scope"], json!(["read", "build"]));
    drop(alice);
}

#[test]
fn each_hop_works_for_the_one_before_and_a_task_that_has_ended_is_not_handed_on() {
    let fixture = E2eFixture::new();
    let [(_alice, mut web), (mut bob, mut api), (mut carol, mut ops)] = three(&fixture);
    let first = asked(&mut web, "bob/api@desk", None);
    chain(&mut api, &first);
    let second =
        asked(&mut api, "carol/ops@tower", Some(json!({"taskId": first, "scope": ["read"]})));
    chain(&mut ops, &second);

    // Only a task's executor can delegate it, not its requester or a third party.
    let foreign = json!({"to": "bob/api@desk", "kind": "task", "parts": [{"text": "x"}],
        "onBehalfOf": {"taskId": first}});
    assert_eq!(web.try_call("msg.send", foreign.clone()).unwrap_err().code, "not_found");
    assert_eq!(ops.try_call("msg.send", foreign).unwrap_err().code, "not_found");

    // Kill both devices midway. The results still return hop by hop.
    bob.kill();
    carol.kill();
    bob.start();
    carol.start();
    bob.connected();
    carol.connected();
    let mut api = bob.agent("api");
    let mut ops = carol.agent("ops");
    let artifact = json!({"artifactId": "a", "parts": [{"text": "found"}]});
    let done =
        |task: &str| json!({"taskId": task, "state": "TASK_STATE_COMPLETED", "artifact": artifact});
    ops.call("task.update", done(&second));
    let completed = |agent: &mut E2eAgentSession, task: &str| {
        crate::harness::wait(task, || {
            let get = json!({"taskId": task, "role": "requester"});
            let record = agent.call("task.get", get)["task"].clone();
            (record["status"]["state"] == "TASK_STATE_COMPLETED").then_some(record)
        })
    };
    assert_eq!(completed(&mut api, &second)["artifacts"][0]["parts"][0]["text"], "found");
    api.call("task.update", done(&first));
    assert_eq!(completed(&mut web, &first)["artifacts"][0]["parts"][0]["text"], "found");

    let late = json!({"to": "carol/ops@tower", "kind": "task", "parts": [{"text": "x"}],
        "onBehalfOf": {"taskId": first}});
    assert_eq!(api.try_call("msg.send", late).unwrap_err().code, "invalid_state");
}
