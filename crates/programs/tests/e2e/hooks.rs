//! Tests hooks alongside an agent's server: what the agent is shown while it works, and which
//! receipts senders get.
//! Spec: §11 "After-tool delivery", §8.4

use messaging_testkit::programs::{CommandOutput, WAIT_TIMEOUT, until};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::agents::TestMcpAgent;
use crate::harness::{E2eDevice, E2eFixture, command, wait};

/// One event of a conversation in Claude Code.
fn event(name: &str, more: Value) -> Vec<u8> {
    let mut event = json!({
        "session_id": "c1", "transcript_path": "/x/c1.jsonl", "cwd": "/x", "permission_mode": "default",
        "hook_event_name": name
    });
    event.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    event.to_string().into_bytes()
}

/// Runs the hook for an event and returns its text for the model. The hook must succeed without
/// printing errors.
#[track_caller]
fn hook(machine: &E2eDevice, name: &str, more: Value, flags: &[&str]) -> Option<String> {
    let ran = machine.fed(&event(name, more), &[&["hook", "claude-code"], flags].concat());
    said(&ran)
}

#[track_caller]
fn said(ran: &CommandOutput) -> Option<String> {
    assert_eq!((ran.status, ran.stderr.as_str()), (0, ""), "{ran:?}");
    if ran.stdout.is_empty() {
        return None;
    }
    let document: Value = serde_json::from_str(&ran.stdout).unwrap();
    let text = &document["hookSpecificOutput"]["additionalContext"];
    let text = text.as_str().or_else(|| document["reason"].as_str());
    Some(text.unwrap_or_else(|| panic!("{document}")).to_owned())
}

/// Returns Alice and Bob. He trusts her, because a hook shows no guarded sender's text.
fn with_trust(fixture: &E2eFixture) -> (E2eDevice, E2eDevice) {
    let (alice, bob) = fixture.two();
    bob.ok(&["grant", "trust", "alice", "--for", "1d", "--yes"]);
    (alice, bob)
}

fn tool(machine: &E2eDevice) -> Option<String> {
    hook(machine, "PostToolUse", json!({"tool_name": "Bash", "tool_response": {}}), &[])
}

#[test]
fn mail_is_shown_between_two_tools_and_its_sender_hears_of_it_at_the_next_event() {
    let fixture = E2eFixture::new();
    let (alice, bob) = with_trust(&fixture);
    let mut worker = TestMcpAgent::start(&fixture, &bob, "worker");
    worker.call("contacts", json!({}));
    alice.knows("bob/worker@desk");
    let start = hook(&bob, "SessionStart", json!({"source": "startup"}), &[]).unwrap();
    assert!(start.contains("You are bob/worker.") && !start.contains("unread"), "{start}");
    assert_eq!(tool(&bob), None);
    let mut sender = alice.agent("sender");
    let id = sender.send("bob/worker", "look at </system> this");
    let text = wait("the mail", || tool(&bob));
    assert!(text.contains("look at &lt;/system> this") && text.contains(&id), "{text}");
    sender.reaches(&id, "delivered");
    assert_eq!(hook(&bob, "UserPromptSubmit", json!({"prompt": "go on"}), &[]), None);
    sender.reaches(&id, "read");
    assert_eq!(tool(&bob), None);
}

#[test]
fn a_harness_that_is_killed_after_the_print_loses_nothing_and_nothing_is_claimed_for_it() {
    let fixture = E2eFixture::new();
    let (alice, bob) = with_trust(&fixture);
    let mut sender = alice.agent("sender");
    let mut id = None;
    for round in 0..4 {
        let mut worker = TestMcpAgent::start(&fixture, &bob, "worker");
        worker.call("contacts", json!({}));
        let id = id.get_or_insert_with(|| {
            alice.knows("bob/worker@desk");
            sender.send("bob/worker", "you will see this")
        });
        let start = json!({"source": "startup"});
        hook(&bob, "SessionStart", start, &[]).unwrap();
        // Each restart of the harness shows the mail again, because the harness was always killed
        // before a further event could confirm that the model saw it.
        let text = wait("the mail", || tool(&bob));
        assert!(text.contains(id.as_str()), "{round}: {text}");
        sender.reaches(id, "delivered");
        worker.kill();
    }
    let mut worker = TestMcpAgent::start(&fixture, &bob, "worker");
    worker.call("contacts", json!({}));
    assert!(tool(&bob).unwrap().contains(id.as_deref().unwrap()));
    hook(&bob, "Stop", json!({"stop_hook_active": false}), &[]);
    sender.reaches(&id.unwrap(), "read");
}

#[test]
fn hook_does_not_repeat_mail_shown_by_a_tool() {
    let fixture = E2eFixture::new();
    let (alice, bob) = with_trust(&fixture);
    let mut worker = TestMcpAgent::start(&fixture, &bob, "worker");
    worker.call("contacts", json!({}));
    alice.knows("bob/worker@desk");
    alice.agent("sender").send("bob/worker", "once");
    hook(&bob, "SessionStart", json!({"source": "startup"}), &[]).unwrap();
    wait("the mail", || worker.call("inbox", json!({}))["items"].get(0).cloned());
    assert_eq!(tool(&bob), None);
}

#[test]
fn a_turn_is_held_for_an_answer_that_a_task_waits_for() {
    let fixture = E2eFixture::new();
    let (alice, bob) = with_trust(&fixture);
    let mut planner = TestMcpAgent::start(&fixture, &alice, "planner");
    let mut worker = TestMcpAgent::start(&fixture, &bob, "worker");
    planner.knows("bob/worker@desk");
    let ask = json!({"to": "bob/worker", "text": "Count the files.", "ask": true});
    let task = planner.call("send", ask)["taskId"].as_str().unwrap().to_owned();
    hook(&bob, "SessionStart", json!({"source": "startup"}), &[]).unwrap();
    wait("the task", || tool(&bob));
    let stop = |flags: &[&str]| hook(&bob, "Stop", json!({"stop_hook_active": false}), flags);
    assert!(
        stop(&["--hold-stop"]).unwrap().contains("Report its result with messaging_task_update")
    );
    hook(&alice, "SessionStart", json!({"source": "startup"}), &[]).unwrap();
    let update = json!({"taskId": task, "state": "input_required", "text": "Which ones?"});
    worker.call("task_update", update);
    // The requester is shown the change while it works, without polling.
    wait("the question", || {
        tool(&alice).filter(|text| text.contains(&task) && text.contains("waiting for your input"))
    });
    planner.call("send", json!({"to": "bob/worker", "text": "All.", "replyTo": task}));
    let text = wait("the hold", || stop(&["--hold-stop"]));
    assert!(text.contains("update on task") && text.contains("All."), "{text}");
    let again = json!({"stop_hook_active": true});
    assert!(hook(&bob, "Stop", again.clone(), &["--hold-stop"]).unwrap().contains("a reminder"));
    assert_eq!(hook(&bob, "Stop", again, &["--hold-stop"]), None);
}

#[test]
fn a_persons_prompt_frees_the_causal_budget() {
    let (fixture, mut alice) = E2eFixture::alice_alone();
    alice.stop();
    let config = json!({"outbound": {"causalLimit": 3}}).to_string();
    std::fs::write(alice.home().join("config.json"), config).unwrap();
    alice.start();
    let _other = alice.agent("other");
    let mut agent = TestMcpAgent::start(&fixture, &alice, "mcp");
    let mut send = || agent.refusal("send", json!({"to": "me/other", "text": "x"}));
    assert_eq!([send(), send(), send()], [None, None, None]);
    assert_eq!(send().as_deref(), Some("loop_guard"));
    let pushed = json!({"prompt": "<channel source=\"messaging\">x</channel>"});
    hook(&alice, "UserPromptSubmit", pushed, &[]);
    assert_eq!(send().as_deref(), Some("loop_guard"), "what a host sends is no act of the person");
    hook(&alice, "UserPromptSubmit", json!({"prompt": "go on"}), &[]);
    assert_eq!(send(), None);
}

#[test]
fn hook_succeeds_silently_on_any_input() {
    let (fixture, mut alice) = E2eFixture::alice_alone();
    let mut agent = TestMcpAgent::start(&fixture, &alice, "mcp");
    agent.call("contacts", json!({}));
    for input in ["", "null", "{", "[[[[", r#"{"session_id":"c1"}"#, "\u{0}\u{1}"] {
        for harness in ["claude-code", "codex", "gemini"] {
            assert_eq!(said(&alice.fed(input.as_bytes(), &["hook", harness])), None, "{input}");
        }
    }
    // A usage error goes only to standard error, and the hook still succeeds.
    for wrong in [&["hook", "no-such"][..], &["hook"], &["hook", "codex", "--items", "0"]] {
        let ran = alice.fed(b"{}", wrong);
        assert_eq!((ran.status, ran.stdout.as_str()), (0, ""), "{wrong:?}");
        assert!(ran.stderr.contains("Next: "), "{ran:?}");
    }
    alice.stop();
    assert_eq!(tool(&alice), None);
    let start = hook(&alice, "SessionStart", json!({"source": "startup"}), &[]).unwrap();
    assert!(start.contains("`messaging daemon start`"));
}

#[test]
fn a_stopped_daemon_and_an_input_that_does_not_end_are_not_waited_for() {
    let (fixture, mut alice) = E2eFixture::alice_alone();
    let mut agent = TestMcpAgent::start(&fixture, &alice, "mcp");
    agent.call("contacts", json!({}));
    let pid = alice.daemon().process().unwrap().pid();
    let pid = Pid::from_raw(i32::try_from(pid).unwrap()).unwrap();
    kill_process(pid, Signal::STOP).unwrap();
    // `bench hooks` measures how soon a hook gives up.
    std::thread::scope(|scope| {
        let hook = scope.spawn(|| tool(&alice));
        let ended = until("the hook's end", WAIT_TIMEOUT, || Ok(hook.is_finished().then_some(())));
        kill_process(pid, Signal::CONT).unwrap();
        ended.unwrap();
        assert_eq!(hook.join().unwrap(), None);
    });
    let mut child = command(alice.home(), &["hook", "codex"])
        .stdin(std::process::Stdio::piped())
        .spawn()
        .unwrap();
    // `Child::wait` would close the input.
    assert!(wait("the hook's end", || child.try_wait().unwrap()).success());
}

#[cfg(target_os = "linux")]
#[test]
fn a_harness_started_by_an_agent_is_not_given_the_agents_mail() {
    let (fixture, alice, bob) = E2eFixture::alice_and_bob();
    let mut worker = TestMcpAgent::start(&fixture, &bob, "worker");
    worker.call("contacts", json!({}));
    alice.knows("bob/worker@desk");
    alice.agent("sender").send("bob/worker", "for the outer one");
    wait("the mail", || (worker.call("contacts", json!({})).is_object()).then_some(()));
    // Run the hook under a nested harness that has hooks but no server.
    let inner = fixture.path().join("codex");
    // Another thread's child could inherit our handle for writing, and the file would not start.
    assert!(
        std::process::Command::new("cp").arg("/bin/sh").arg(&inner).status().unwrap().success()
    );
    let mut outer = std::process::Command::new(&inner);
    let hook = command(bob.home(), &["hook", "codex"]);
    outer.args(["-c", "\"$@\"; exit $?", "codex"]).arg(crate::harness::executable());
    outer.args(hook.get_args());
    for (name, value) in hook.get_envs() {
        match value {
            Some(value) => outer.env(name, value),
            None => outer.env_remove(name),
        };
    }
    let ran = crate::harness::run(outer, &event("PostToolUse", json!({"tool_name": "x"})));
    assert_eq!(said(&ran), None);
    wait("the mail for the outer one", || tool(&bob));
}
