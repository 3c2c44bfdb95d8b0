//! Tests exit statuses, JSON output and every agent-tier method against a real daemon, as a script
//! would use them.
//! Spec: §11, §8.10

use std::collections::BTreeSet;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::{Command, Stdio};

use messaging_ipc::methods::Method;
use messaging_testkit::programs::{CommandOutput, TestChildProcess};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::harness::{
    E2eDevice, E2eFixture, OutputExt as _, command, executable, failure, run, short_folder, wait,
};

#[test]
fn every_documented_exit_status_is_produced() {
    let mut fixture = E2eFixture::new();
    let alone = fixture.machine("alone");
    // 1: an error code without its own status. 2: usage. 4: not set up.
    assert_eq!(alone.fails(&["send", "bob/a b", "x"]), failure(2, "invalid_request"));
    assert_eq!(alone.fails(&["inbx"]).0, 2);
    assert_eq!(alone.fails(&["send", "bob/api", "x"]), failure(4, "no_identity"));
    assert_eq!(alone.fails(&["team", "list"]), failure(4, "no_identity"));

    let (alice, mut bob) = fixture.two();
    bob.agent("api");
    alice.knows("bob/api@desk");
    assert_eq!(alice.run(&["send", "bob/api", "x"]).status, 0);
    let url = fixture.relay.url();
    let again = ["team", "create", "--relay", &url, "--name", "t", "--person", "p", "--label", "l"];
    assert_eq!(alice.fails(&again), failure(1, "invalid_state"));
    assert_eq!(alice.fails(&["team", "remove", "bob@desk"]), failure(2, "invalid_request"));
    assert_eq!(bob.fails(&["team", "invite", "carol"]), failure(5, "forbidden"));
    let unknown = "01ARZ3NDEKTSV4RRFFQ69G5FAV";
    assert_eq!(alice.fails(&["read", unknown]), failure(6, "not_found"));
    assert_eq!(alice.fails(&["team", "revoke", unknown]), failure(5, "invite_invalid"));

    // 8: a wait timed out, after printing its result. 7: try again later. 3: no daemon.
    bob.stop();
    let waited = alice.run(&["send", "bob/api", "x", "--wait", "--timeout", "1", "--json"]);
    assert_eq!(waited.status, 8, "{waited:?}");
    assert_eq!(serde_json::from_str::<Value>(&waited.stdout).unwrap()["to"], "bob/api@desk");
    assert_eq!(bob.fails(&["inbox"]), failure(3, "daemon_unavailable"));
    fixture.relay.stop().unwrap();
    assert_eq!(alice.fails(&["team", "invite", "carol"]), failure(7, "relay_unavailable"));

    // 9: `doctor` found a problem and reports it on stdout.
    assert_eq!(alone.run(&["doctor"]).status, 0);
    let sick = bob.run(&["doctor", "--json"]);
    assert_eq!(sick.status, 9, "{sick:?}");
    assert_eq!(serde_json::from_str::<Value>(&sick.stdout).unwrap()["ok"], false);
}

#[test]
fn an_interrupted_command_ends_with_130_and_harms_nothing() {
    let (_fixture, alice, mut bob) = E2eFixture::alice_and_bob();
    let _api = bob.agent_known_to(&alice, "bob/api@desk");
    bob.stop();
    let mut waiting = command(alice.home(), &["send", "bob/api@desk", "x", "--wait=read"]);
    let child = waiting.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    // The command starts waiting once its message is at the relay.
    wait("the wait", || (alice.json(&["sent"])["items"][0]["stage"] == "relayed").then_some(()));
    let pid = Pid::from_raw(i32::try_from(child.id()).unwrap()).unwrap();
    kill_process(pid, Signal::INT).unwrap();
    let ran = CommandOutput::of(child.wait_with_output().unwrap()).unwrap();
    assert_eq!(ran.status, 130, "{ran:?}");
    assert_eq!(alice.run(&["inbox"]).status, 0);
}

#[test]
fn every_json_output_is_one_document() {
    let (_fixture, alice, bob) = E2eFixture::alice_and_bob();
    bob.json(&["inbox"]);
    alice.knows("bob/cli@desk");
    let sent = alice.json(&["send", "bob/cli", "peer text \u{1b}[31m\u{200f}"]);
    let id = sent["envelopeId"].as_str().unwrap();
    wait("the mail", || (bob.json(&["inbox"])["unread"] == 1).then_some(()));
    let invite = alice.json(&["team", "invite", "carol"]);

    for words in [
        "status",
        "daemon status",
        "daemon start",
        "inbox",
        "inbox --all -n 5",
        "sent",
        "sent --unanswered -n 5",
        "mail search peer",
        "contact list",
        "device status",
        "device list",
        "identity show",
        "team list",
        "team card",
        "doctor",
        "config check",
        "config path",
        "version",
        "mailbox list",
    ] {
        let args: Vec<&str> = words.split(' ').collect();
        let value = bob.json(&args);
        assert!(value.is_object() || value.is_array(), "{words}: {value}");
    }

    // Terminal control characters are escaped, and the value is preserved.
    let text = bob.ok(&["read", id, "--json"]);
    assert!(text.is_ascii() && !text.contains('\u{1b}'), "{text}");
    let read: Value = serde_json::from_str(&text).unwrap();
    assert_eq!(read["message"]["parts"][0]["text"], "peer text \u{1b}[31m\u{200f}");

    alice.json(&["team", "revoke", invite["inviteId"].as_str().unwrap()]);
    alice.json(&["team", "role", "bob@desk", "admin"]);
    assert_eq!(bob.json(&["mailbox", "remove", "--yes"])["ok"], true);
    bob.json(&["team", "leave", "--yes"]);

    // An error is one line on stderr, and stdout is empty.
    let failed = alice.run(&["send", "nobody/api", "x", "--json"]);
    assert_eq!((failed.status, failed.stdout.as_str()), (6, ""));
    assert_eq!(failed.stderr.lines().count(), 1);
    let error: Value = serde_json::from_str(&failed.stderr).unwrap();
    assert_eq!(error["error"]["code"], "no_recipients");
    assert!(error["error"]["remedy"].as_str().unwrap().starts_with("Next: "));
    assert_eq!(alice.json(&["daemon", "stop"])["stopped"], true);
}

/// A method, its parameters, and how it fails if it does.
type IpcCallTestCase = (&'static str, Value, Option<(i32, &'static str)>);

/// Returns each method that agents may call, with its expected outcome on a fresh connection: a
/// result, or an exit status and code. Such a connection has no session.
fn agent_methods() -> Vec<IpcCallTestCase> {
    let key = "a-key-of-more-than-twenty-two";
    let id = "01ARZ3NDEKTSV4RRFFQ69G5FAV";
    let no_session = Some((6, "not_found"));
    vec![
        ("session.register", json!({"key": key, "agent": "codex"}), None),
        ("session.update", json!({"key": key, "state": "busy"}), no_session),
        ("session.unregister", json!({"key": key}), no_session),
        ("device.status", json!({}), None),
        ("device.bind", json!({"token": "t"}), Some((1, "invalid_state"))),
        ("contacts.list", json!({}), None),
        ("contacts.find", json!({"query": "b"}), None),
        ("msg.send", json!({"key": key, "to": "bob/api", "parts": [{"text": "x"}]}), no_session),
        ("sent.list", json!({"key": key}), no_session),
        ("outbox.status", json!({"id": id}), None),
        ("news.list", json!({"key": key}), no_session),
        ("news.ack", json!({"key": key, "ids": ["01ARZ3NDEKTSV4RRFFQ69G5FAV"]}), no_session),
        ("news.settle", json!({"key": key, "sent": true}), no_session),
        ("news.wait", json!({"key": key}), None),
        ("caller.check", json!({"ancestors": []}), None),
        ("news.dismiss", json!({"key": key}), None),
        ("session.cleared", json!({"key": key}), None),
        ("why.check", json!({"key": key}), None),
        ("held.get", json!({"key": key, "id": id}), no_session),
        (
            "held.confirm",
            json!({"key": key, "id": id, "shown": {"to": "bob", "text": "x"}}),
            no_session,
        ),
        ("window.lines", json!({"key": "a-key-that-nobody-has-registered"}), no_session),
        ("form.open", json!({"key": "a-key-that-nobody-has-registered"}), no_session),
        (
            "form.confirm",
            json!({"key": "a-key-that-nobody-has-registered", "token": "01ARZ3NDEKTSV4RRFFQ69G5FAV", "choice": "deny"}),
            no_session,
        ),
        (
            "form.answer",
            json!({"key": "a-key-that-nobody-has-registered", "token": "01ARZ3NDEKTSV4RRFFQ69G5FAV", "choice": "deny"}),
            no_session,
        ),
        ("news.endTurn", json!({"key": key}), no_session),
        (
            "worker.spawn",
            json!({"key": "a-key-that-nobody-has-registered", "workerKey": key, "keeperKey": key, "name": "w", "title": "t"}),
            no_session,
        ),
        ("worker.start", json!({"keeperKey": key}), no_session),
        ("worker.watch", json!({"keeperKey": key}), no_session),
        ("worker.report", json!({"keeperKey": key, "output": "", "cut": false}), no_session),
        (
            "worker.finish",
            json!({"keeperKey": key, "output": "", "cut": false, "end": {"reason": "exited", "stderr": ""}, "observed": {}}),
            no_session,
        ),
        (
            "worker.rest",
            json!({"keeperKey": key, "version": "0", "next": {"key": key, "workerKey": key, "keeperKey": key, "name": "w", "title": "t"}}),
            no_session,
        ),
        ("worker.retire", json!({"key": key, "task": id}), no_session),
        ("worker.observed", json!({"key": key, "task": id}), no_session),
        (
            "activity.report",
            json!({"key": "a-key-that-nobody-has-registered", "event": {"type": "turn"}}),
            no_session,
        ),
        (
            "collision.confirm",
            json!({"key": "a-key-that-nobody-has-registered", "confirmed": [], "ended": []}),
            no_session,
        ),
        ("activity.list", json!({"key": key}), no_session),
        (
            "approval.ask",
            json!({"key": "a-key-that-nobody-has-registered", "tool": "t", "input": {}, "folder": "/", "deadline": 1}),
            no_session,
        ),
        ("worker.list", json!({"key": key}), no_session),
        ("worker.wait", json!({"key": key, "names": []}), no_session),
        ("worker.stop", json!({"key": key, "names": []}), no_session),
        ("worker.awaitNews", json!({"key": key}), no_session),
        ("scope.list", json!({"key": key}), no_session),
        ("scope.allow", json!({"key": key, "agent": "a", "others": ["b"]}), no_session),
        ("msg.check", json!({"key": key, "to": ["bob/api@desk"], "bytes": 1}), no_session),
        ("session.note", json!({"key": key}), no_session),
        ("session.turn", json!({"key": key, "role": "user", "text": "t"}), no_session),
        ("agents.peek", json!({"key": key, "agent": "w"}), no_session),
        (
            "group.change",
            json!({"key": key, "action": "add", "group": "g", "agents": ["w"]}),
            no_session,
        ),
        ("group.list", json!({"key": key}), no_session),
        ("group.resolve", json!({"key": key, "to": "group:all"}), no_session),
        ("inbox.list", json!({"key": key}), no_session),
        ("inbox.get", json!({"key": key, "id": id}), no_session),
        ("inbox.ack", json!({"key": key, "ids": [id], "stage": "read"}), no_session),
        ("item.read", json!({"key": key, "id": id}), no_session),
        ("conv.read", json!({"conversation": "dm:bob"}), None),
        ("conv.line", json!({"id": id}), Some((6, "not_found"))),
        ("file.route", json!({}), None),
        ("file.await", json!({"key": key, "id": id}), no_session),
        ("search", json!({"query": "x"}), None),
        ("task.get", json!({"key": key, "taskId": id}), no_session),
        ("task.list", json!({"key": key}), no_session),
        (
            "task.update",
            json!({"key": key, "taskId": id, "state": "TASK_STATE_WORKING"}),
            no_session,
        ),
        ("task.cancel", json!({"key": key, "taskId": id}), no_session),
        ("events.subscribe", json!({"key": key}), no_session),
        ("daemon.status", json!({}), None),
        ("daemon.health", json!({}), None),
    ]
}

#[test]
fn every_method_of_the_agent_tier_can_be_called() {
    let (_fixture, alice, _bob) = E2eFixture::alice_and_bob();
    let methods = agent_methods();
    let named: BTreeSet<&str> = methods.iter().map(|(name, ..)| *name).collect();
    let all: BTreeSet<&str> =
        Method::ALL.iter().filter(|method| method.is_agent()).map(|method| method.name()).collect();
    assert_eq!(named, all);
    for (name, params, expected) in methods {
        let text = params.to_string();
        let ran = alice.run(&["api", name, &text]);
        match expected {
            None => {
                assert_eq!(ran.status, 0, "{name}: {ran:?}");
                assert!(serde_json::from_str::<Value>(&ran.stdout).unwrap().is_object(), "{name}");
            }
            Some((status, code)) => assert_eq!(ran.failure(), failure(status, code), "{name}"),
        }
        // A parameter that does not exist is the caller's fault, whatever the method.
        let mut wrong = params;
        wrong["nonsense"] = json!(1);
        let ran = alice.fed(wrong.to_string().as_bytes(), &["api", name, "-"]);
        assert_eq!(ran.failure(), failure(1, "invalid_request"), "{name}");
    }
    assert_eq!(alice.fails(&["api", "no.such"]), failure(1, "invalid_request"));
    assert_eq!(alice.fails(&["api", "daemon.health", "[]"]), failure(2, "invalid_request"));
}

#[test]
fn a_session_of_scripts_goes_through_one_connection() {
    let (_fixture, alice, bob) = E2eFixture::alice_and_bob();
    let mut writer = alice.agent("writer");
    let mut api = bob.agent("api");
    let id = writer.send("bob/api@desk", "one");
    assert_eq!(api.event("inbox")["item"]["id"], json!(id));
    assert_eq!(api.call("inbox.ack", json!({"ids": [id], "stage": "read"}))["acked"], json!([id]));
    assert_eq!(api.call("inbox.ack", json!({"ids": [id], "stage": "read"}))["acked"], json!([]));
    writer.reaches(&id, "read");
    let told: Vec<Value> = writer.events_left();
    let stages: Vec<&Value> =
        told.iter().filter(|e| e["type"] == "delivery").map(|e| &e["stage"]).collect();
    assert_eq!(stages, ["relayed", "delivered", "read"]);
    // An ended session is kept with its mail, and the next session of the same kind takes it over.
    writer.send("bob/api@desk", "two");
    api.event("inbox");
    api.call("session.unregister", json!({}));
    wait("the kept session", || (alice.knows("bob/api@desk")["kept"] == true).then_some(()));
    let mut ipc = bob.ipc();
    let register =
        json!({"key": "another-key-of-the-next-client", "agent": "codex", "name": "api"});
    let taken = ipc.call("session.register", &register).unwrap().unwrap();
    assert_eq!((&taken["takenOver"], &taken["unread"]), (&json!(true), &json!(1)));
}

/// The executable under another name, as a link.
fn link(folder: &Path, name: &str, to: &Path) -> Command {
    let path = folder.join(name);
    symlink(to, &path).unwrap();
    TestChildProcess::command(&path, path.to_str().unwrap())
}

#[test]
fn messagingd_also_runs_as_the_command_line() {
    let folder = short_folder();
    let daemon = Path::new(env!("CARGO_BIN_EXE_messagingd"));
    let home = folder.path().join("home");
    let cli = |words: &[&str]| {
        let mut command = TestChildProcess::command(daemon, daemon.to_str().unwrap());
        command.arg("cli").arg("--home").arg(&home).args(words);
        run(command, b"")
    };
    // The daemon that it starts runs from the same executable.
    let started = cli(&["daemon", "start", "--json"]);
    assert_eq!(started.status, 0, "{started:?}");
    let pid = serde_json::from_str::<Value>(&started.stdout).unwrap()["pid"].to_string();
    let program = std::fs::read_link(format!("/proc/{pid}/exe"));
    if cfg!(target_os = "linux") {
        assert_eq!(program.unwrap(), daemon.canonicalize().unwrap());
    }
    assert_eq!(cli(&["status"]).status, 0);

    let mut linked = link(folder.path(), "messaging", daemon);
    linked.arg("--home").arg(&home).args(["daemon", "stop"]);
    let stopped = run(linked, b"");
    assert_eq!(stopped.stdout, format!("stopped, process {pid}\n"), "{stopped:?}");
    assert_eq!(cli(&["status"]).failure(), failure(3, "daemon_unavailable"));
}

#[test]
fn each_program_prints_its_name_and_version() {
    let version = env!("CARGO_PKG_VERSION");
    let relay = format!("messaging-relay {version} (store schema 1, protocol messaging/1)\n");
    let daemon = format!("messagingd {version} (store schema 14, protocol messaging/1)\n");
    for (name, words) in [("messaging-relay", &relay), ("messagingd", &daemon)] {
        let mut command = TestChildProcess::command(executable(), name);
        command.arg("--version");
        let said = run(command, b"");
        assert_eq!((said.status, &said.stdout), (0, words));
    }
    let folder = short_folder();
    let machine = E2eDevice::at(&folder.path().join("home"));
    assert!(machine.ok(&["--version"]).contains(version));
    assert_eq!(machine.json(&["version"])["version"], version);
}
