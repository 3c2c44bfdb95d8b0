//! Tests that `MESSAGING_LOG=debug` explains hooks, keepers and commands, and logs no user's text.
//! Spec: §8.1

use std::fs;
use std::process::Command;

use messaging_testkit::programs::CommandOutput;

use crate::agents::TestMcpAgent;
use crate::harness::{E2eDevice, E2eFixture, command, executable, run, wait};

const PROMPT: &str =
    r#"{"session_id": "PRIVATE", "hook_event_name": "UserPromptSubmit", "prompt": "PRIVATE"}"#;

fn run_logged(device: &E2eDevice, args: &[&str], input: &str) -> CommandOutput {
    let mut command = command(device.home(), args);
    command.env("MESSAGING_LOG", "Debug ");
    run(command, input.as_bytes())
}

#[track_caller]
fn assert_hook_logs(device: &E2eDevice, input: &str, expected: &str) {
    let ran = run_logged(device, &["hook", "claude-code"], input);
    assert_eq!((ran.status, ran.stderr.as_str()), (0, ""));

    let path = device.home().join("logs/debug.log");
    let log = fs::read_to_string(&path).unwrap();
    assert!(
        log.contains(expected) && log.contains("hook.ended") && !log.contains("PRIVATE"),
        "{log}"
    );
    assert!(log.lines().count() < 50, "a retry floods the log");
    fs::remove_file(path).unwrap();
}

#[test]
fn silent_hook_logs_its_cause_only_when_asked() {
    let (fixture, mut alice) = E2eFixture::alice_alone();
    alice.fed(b"{", &["hook", "claude-code"]);
    assert!(!alice.home().join("logs/debug.log").exists());

    for (input, cause) in [
        ("", "is not valid JSON"),
        ("{PRIVATE", "is not valid JSON at line 1, column 2"),
        (r#""PRIVATE""#, "a missing or wrong member"),
        (r#"{"hook_event_name": "Stop"}"#, "no session id"),
        (r#"{"hook_event_name": "PRIVATE", "session_id": "c"}"#, "no event that we handle"),
        (PROMPT, "has started no MCP server"),
    ] {
        assert_hook_logs(&alice, input, cause);
    }

    let mut agent = TestMcpAgent::start(&fixture, &alice, "api");
    agent.call("contacts", serde_json::json!({}));
    assert_hook_logs(&alice, PROMPT, "session.register");
    alice.stop();
    assert_hook_logs(&alice, PROMPT, "daemon.unreachable");
}

#[test]
fn unusable_file_is_named_with_its_cause() {
    for (obstacle, cause) in
        [("mkdir $file", "not a private file"), ("ln -s $PWD/$file $file", "a link")]
    {
        let (fixture, alice) = E2eFixture::alice_alone();
        let obstruct = |files: &str| {
            let script = format!("for file in {files}; do rm $file; {obstacle}; done");
            let mut shell = Command::new("sh");
            assert!(
                shell.args(["-ec", &script]).current_dir(alice.home()).status().unwrap().success()
            );
        };

        alice.ok(&["spawn", "--name", "w", "--wait", "--", "/bin/echo"]);
        obstruct("harness/logs/*.log logs/messagingd.log");
        assert!(alice.run(&["log", "w"]).stderr.contains(cause));
        assert!(alice.run(&["doctor"]).stdout.contains("messagingd.log: "));

        let mut agent = TestMcpAgent::start(&fixture, &alice, "api");
        agent.call("contacts", serde_json::json!({}));
        assert_hook_logs(&alice, PROMPT, "session.register");
        for files in ["harness/*.shown", "harness/*.seat"] {
            obstruct(files);
            assert_hook_logs(&alice, PROMPT, cause);
        }
    }
}

#[test]
fn unusable_log_never_changes_a_hooks_answer() {
    let (_fixture, mut alice) = E2eFixture::alice_alone();
    alice.stop();
    let start = br#"{"session_id": "c", "hook_event_name": "SessionStart"}"#;
    let expected = alice.fed(start, &["hook", "claude-code"]).stdout;
    assert!(expected.contains("its daemon is not running"), "{expected}");

    for obstacle in [
        "mkfifo debug.log",
        "ln -s /dev/stdout debug.log",
        "mkdir debug.log",
        "ulimit -f 0",
        "cd .. && rm -r logs",
    ] {
        let script = format!(
            r#"cd "$1/logs" && rm -rf debug.log && {obstacle} && exec "$0" --home "$1" hook claude-code"#
        );
        let mut shell = Command::new("sh");
        shell
            .args(["-c", &script])
            .args([executable(), alice.home()])
            .env("MESSAGING_LOG", "debug");
        let ran = run(shell, start);
        assert_eq!(
            (ran.status, ran.stderr.as_str(), &ran.stdout),
            (0, "", &expected),
            "{obstacle}"
        );
    }
    assert!(alice.home().join("logs/debug.log").is_file());
}

#[test]
fn command_and_keeper_log_calls_and_git_without_arguments() {
    let (fixture, alice) = E2eFixture::alice_alone();
    let script = "git init -q shop && git -C shop -c user.name=a -c user.email=a@b commit -q --allow-empty -m PRIVATE";
    let mut shell = Command::new("sh");
    shell.args(["-c", script]).env("HOME", fixture.path()).current_dir(fixture.path());
    assert!(shell.status().unwrap().success());

    let folder = fixture.path().join("shop");
    let spawn =
        ["spawn", "--cwd", folder.to_str().unwrap(), "--worktree", "--", "/bin/echo", "PRIVATE"];
    let ran = run_logged(&alice, &spawn, "");
    assert!(ran.status == 0 && ran.stderr.contains(r#""event":"daemon.called""#), "{ran:?}");

    let log = wait("the keeper's end", || {
        fs::read_to_string(alice.home().join("logs/debug.log"))
            .ok()
            .filter(|log| log.contains("keeper.ended"))
    });
    assert!(log.contains(r#""subcommand":"worktree","status":0,"ms":"#), "{log}");
    assert!(!log.contains("PRIVATE") && !ran.stderr.contains("PRIVATE"), "{log}{ran:?}");
}
