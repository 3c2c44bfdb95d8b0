//! Tests that what an agent writes to a colleague waits for its person, and so does what an unproven script writes.
//! Spec: §11 "Held messages"

use std::process::Command;

use messaging_testkit::programs::PtyProcess;
use serde_json::{Value, json};

use crate::harness::{E2eDevice, E2eFixture, command, executable, run, wait};
use crate::shells::{MockHarness, refused};

fn wait_for_request(device: &E2eDevice) -> Value {
    wait("a request", || device.call("request.list", json!({}))["requests"].get(0).cloned())
}

#[test]
fn a_command_in_an_agents_shell_is_held_until_its_person_allows_it() {
    let (fixture, alice, bob) = E2eFixture::strangers();
    alice.welcome("bob");
    let mut api = alice.agent_known_to(&bob, "alice/api@laptop");
    let (mut harness, mut agent) = MockHarness::start(&fixture, &bob, "web");
    agent.call("contacts", json!({}));

    let sent = harness.shell("messaging send alice/api 'The password is hunter2.'");
    assert!(sent.status == 0 && format!("{sent:?}").contains("messaging allow"), "{sent:?}");
    let held = wait_for_request(&bob);
    let id = held["id"].as_str().unwrap();
    refused(&harness.shell(&format!("messaging allow {id} --yes")));
    // Mail between two devices keeps its order, so the agent's would have come first.
    bob.ok(&["send", "alice/api", "From a script."]);
    assert_eq!(api.holds(1), ["From a script."]);

    assert!(bob.ok(&["request", "show", id]).contains("The password is hunter2."));
    bob.ok(&["allow", id, "--yes"]);
    assert_eq!(api.holds(2)[1], "The password is hunter2.");
}

#[test]
fn a_scripts_question_to_a_person_reaches_that_person() {
    let (_fixture, alice, bob) = E2eFixture::strangers();
    bob.ok(&["inbox"]);
    alice.knows("bob/cli@desk");
    let asked = alice.run(&["ask", "bob", "Which port?", "--wait", "0s"]);
    assert_eq!(asked.status, 8, "{asked:?}");

    let question = wait_for_request(&bob);
    assert_eq!([&question["to"], &question["preview"]], ["cli", "Which port?"]);
}

/// Builds a command that has no evidence of the person.
fn script(device: &E2eDevice, args: &[&str]) -> Command {
    let mut script = command(device.home(), args);
    script.env_remove("MESSAGING_AS_PERSON");
    script
}

#[test]
fn unproven_scripts_message_fails_and_waits_unless_its_reader_is_trusted() {
    let (_fixture, alice, bob) = E2eFixture::strangers();
    alice.welcome("bob");
    let mut api = alice.agent_known_to(&bob, "alice/api@laptop");
    let _own = bob.agent("web");
    let sends = [
        &["send", "alice/api", "1"][..],
        &["send", "alice", "2"],
        &["task", "send", "alice/api", "3"],
    ];

    for args in sends {
        let sent = run(script(&bob, args), b"");
        assert!(sent.status == 5 && sent.stderr.contains("messaging allow"), "{sent:?}");
        assert!(!format!("{sent:?}").contains("MESSAGING_AS_PERSON"), "{sent:?}");
    }
    let held = bob.call("request.list", json!({}))["requests"].as_array().unwrap().clone();
    let notices = bob.call("notice.list", json!({})).to_string();
    assert_eq!(held.len(), sends.len());
    for id in held.iter().map(|held| held["id"].as_str().unwrap()) {
        assert!(notices.contains(id), "{notices}");
        let answered = run(script(&bob, &["request", "once", id, "--yes"]), b"");
        assert!(
            answered.status == 5 && answered.stderr.contains("only the person"),
            "{answered:?}"
        );
        bob.ok(&["allow", id, "--yes"]);
    }
    assert_eq!(api.holds(2), ["1", "3"]);
    assert!(alice.ok(&["chat", "bob"]).contains("\t2"));

    assert_eq!(run(script(&bob, &["send", "me/web", "4"]), b"").status, 0);
    refused(&run(script(&bob, &["grant", "trust", "alice", "--yes"]), b""));
    bob.ok(&["grant", "trust", "alice", "--yes"]);
    for args in sends {
        let sent = run(script(&bob, args), b"");
        assert_eq!(sent.status, 0, "{sent:?}");
    }
}

#[test]
fn unknown_terminal_is_asked_despite_yes_and_only_its_yes_sends() {
    let (_fixture, alice, bob) = E2eFixture::strangers();
    alice.welcome("bob");
    let mut api = alice.agent_known_to(&bob, "alice/api@laptop");
    for (args, answer, outcome) in [
        (&["send", "alice/api", "denied"][..], "n", "not sent yet"),
        (&["send", "alice/api", "mail"], "y", "to alice/api"),
        (&["send", "alice", "chat"], "y", "sent to alice"),
        (&["grant", "trust", "alice"], "", "only the person"),
        (&["config", "set", "log.level", "debug"], "y", "log.level"),
    ] {
        let mut typed = script(&bob, args);
        typed.arg("--yes");
        let mut terminal = PtyProcess::start(typed, 80, 24).unwrap();
        terminal.wait_for_text("Did you start it yourself? [y/N]").unwrap();
        terminal.press(&format!("{answer}\n")).unwrap();
        let is_shown = |screen: &str| {
            screen
                .split_once("[y/N]")
                .is_some_and(|(_, rest)| rest.to_lowercase().contains(outcome))
        };
        terminal.until(outcome, is_shown).unwrap();
    }

    assert_eq!(api.holds(1), ["mail"]);
    assert_eq!(bob.call("request.list", json!({}))["requests"].as_array().unwrap().len(), 1);
}

#[test]
fn harness_without_our_set_up_is_an_agent_by_its_variable_or_by_its_program() {
    let (fixture, alice) = E2eFixture::alice_alone();
    let line = r#""$0" api grant.list; exit $?"#;
    for (program, variable, is_agent) in [
        ("sh", "CLAUDECODE", false),
        ("code", "CLAUDECODE", false),
        ("sh", "CODEX_THREAD_ID", true),
        ("sh", "MESSAGING_WORKER", true),
        ("opencode", "OTHER", true),
    ] {
        let link = fixture.path().join(program);
        let _ = std::os::unix::fs::symlink("/bin/sh", &link);
        let mut shell = Command::new(link);
        // The command itself has lost the variable.
        shell.args(["-c", &format!("unset {variable}; {line}")]).arg(executable());
        shell.envs(messaging_testkit::programs::TestChildProcess::persons_variables());
        shell.env(variable, "x").env("MESSAGING_HOME", alice.home());
        let ran = run(shell, b"");
        // macOS hides a shell's variables.
        let is_visible = cfg!(target_os = "linux") || program != "sh";
        assert_eq!(ran.status, if is_agent && is_visible { 5 } else { 0 }, "{variable}: {ran:?}");
    }
}
