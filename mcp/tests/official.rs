//! Runs the official MCP clients, installed from their registries, against the real program.
//! Spec: §11, §13
//!
//! These tests need Python, Node and the registries, so only `.ci/run clients` runs them. The
//! clients are installed once, into the target folder.
#![allow(clippy::unwrap_used, clippy::panic, reason = "every function here is part of a test")]

use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::Mutex;

use messaging_client::testing::{FakeDaemon, Step, private_home};
use messaging_core::code::Code;
use messaging_ipc::error::Refusal;
use messaging_ipc::hello::Hello;
use serde_json::{Value, json};

const PROGRAM: &str = env!("CARGO_BIN_EXE_messaging-mcp");
/// An id that does not exist.
const NOTHING: &str = "01ARZ3NDEKTSV4RRFFQ69G5FAV";

fn id(n: usize) -> String {
    format!("01ARZ3NDEKTSV4RR{n:010}")
}

fn peer() -> Value {
    json!({"person": "bob", "device": "A".repeat(43), "label": "desk", "agent": "api", "address": "bob/api@desk"})
}

fn task() -> Value {
    json!({
        "id": id(5), "contextId": "c", "role": "executor", "session": "mcp", "peer": peer(), "title": "t",
        "status": {"state": "TASK_STATE_WORKING"}, "request": {"parts": [{"text": "t"}]}, "requestId": id(6),
        "history": [{"parts": [{"text": "t"}]}], "artifacts": [], "createdAt": 1, "updatedAt": 2
    })
}

fn item() -> Value {
    json!({
        "id": id(1), "from": peer(), "to": "mcp", "kind": "message", "messageId": "m", "contextId": "c", "preview": "hi",
        "attachments": 0, "stage": "delivered", "wake": true, "sentAt": 1, "at": 2, "exp": 3
    })
}

/// A daemon script that answers every call, and reports only `NOTHING` as not found.
fn script(method: &str, params: &Value) -> Step {
    if [&params["id"], &params["taskId"]].into_iter().any(|named| *named == NOTHING) {
        return Step::Refuse(Refusal::code(Code::NotFound));
    }
    Step::Result(match method {
        "session.register" => json!({
            "key": params["key"], "name": "mcp", "address": "alice/mcp@laptop", "takenOver": false, "unread": 0
        }),
        "contacts.list" => json!({"entries": [], "conversations": [], "reach": []}),
        "daemon.status" => json!({
            "version": "0", "protocol": 1, "storeSchema": 1, "pid": 1, "startedAt": 1, "state": "running",
            "realm": {"kind": "roster"}, "relay": {"state": "offline"}
        }),
        "msg.send" => json!({"results": [{
            "to": "bob/api@desk", "envelopeId": id(2), "messageId": "m", "contextId": "c", "stage": "delivered", "expect": "on_read"
        }]}),
        "inbox.list" => json!({"items": [item()], "unread": 1, "more": false}),
        "inbox.get" if params["id"] == id(1).as_str() => {
            json!({"item": item(), "message": {"parts": [{"text": "hi"}]}})
        }
        "item.read" => {
            json!({"kind": "received", "item": item(), "message": {"parts": [{"text": "hi"}]}})
        }
        "inbox.get" => return Step::Refuse(Refusal::code(Code::NotFound)),
        "inbox.ack" => json!({"acked": []}),
        "conv.read" => {
            json!({"kind": "lines", "conversation": "channel:ops", "lines": [], "more": false})
        }
        "search" => json!({"hits": [], "more": false}),
        "task.list" => json!({"tasks": [], "total": 0}),
        "task.cancel" => json!({"task": task(), "sent": true}),
        "task.get" | "task.update" => json!({"task": task()}),
        _ => json!({"ok": true}),
    })
}

/// Parses a test command, which is sent as a text message to `bob/api`. The command makes the next
/// call of a method fail with the given code.
fn order(text: &str) -> Option<(&str, Code)> {
    let (method, code) = text.split_once(' ')?;
    Some((method, Code::parse(code)?))
}

fn daemon() -> FakeDaemon {
    let ordered: Mutex<Option<(String, Code)>> = Mutex::default();
    for_agents(FakeDaemon::start(move |method, params| {
        let mut ordered = ordered.lock().unwrap();
        if method == "msg.send"
            && let Some((next, code)) = params["parts"][0]["text"].as_str().and_then(order)
        {
            *ordered = Some((next.to_owned(), code));
        }
        match ordered.take_if(|(next, _)| next == method) {
            Some((_, code)) => Step::Refuse(Refusal::code(code)),
            None => script(method, params),
        }
    }))
}

fn for_agents(daemon: FakeDaemon) -> FakeDaemon {
    let run = daemon.home().join("run");
    std::fs::hard_link(run.join("admin.sock"), run.join("agent.sock")).unwrap();
    daemon
}

/// A tool call and its expected error code, if any.
type ToolCallTestCase = (Value, Option<&'static str>);

fn call(tool: &str, arguments: Value) -> Value {
    json!([format!("messaging_{tool}"), arguments])
}

/// Returns a successful call for each tool, with the daemon method that it uses.
fn tools() -> [(&'static str, Value, &'static str); 9] {
    [
        ("contacts", json!({}), "contacts.list"),
        ("send", json!({"to": "bob/api", "text": "hello"}), "msg.send"),
        ("inbox", json!({}), "inbox.list"),
        ("read", json!({"id": id(1)}), "inbox.get"),
        ("read", json!({"with": "#ops"}), "conv.read"),
        ("search", json!({"query": "x"}), "search"),
        ("tasks", json!({}), "task.list"),
        ("task_update", json!({"taskId": id(5), "state": "working"}), "task.update"),
        ("task_cancel", json!({"taskId": id(5)}), "task.cancel"),
    ]
}

/// Returns the calls that the tools refuse without asking the daemon.
fn own_refusals() -> Vec<(&'static str, Value, &'static str)> {
    vec![
        ("contacts", json!({"cursor": "zz"}), "invalid_request"),
        ("contacts", json!({"unknown": 1}), "invalid_request"),
        ("send", json!({"to": "#other", "text": "x"}), "forbidden"),
        ("send", json!({"to": "#ops", "text": "x", "ask": true}), "invalid_request"),
        ("send", json!({"to": "bob/api"}), "invalid_request"),
        ("send", json!({"to": "bob/api", "text": "x", "replyTo": "last"}), "invalid_state"),
        ("inbox", json!({"limit": 1_000}), "invalid_request"),
        ("read", json!({}), "invalid_request"),
        ("read", json!({"id": NOTHING}), "not_found"),
        ("read", json!({"id": "ZZZZ"}), "not_found"),
        ("read", json!({"id": "0000"}), "not_found"),
        ("read", json!({"with": "bob"}), "forbidden"),
        ("search", json!({"query": "x", "with": "#other"}), "forbidden"),
        ("tasks", json!({"with": "ghost/api"}), "unknown_address"),
        ("task_update", json!({"taskId": id(5)}), "invalid_request"),
        ("task_update", json!({"taskId": NOTHING, "state": "working"}), "not_found"),
        ("task_cancel", json!({"taskId": "ZZZZ"}), "not_found"),
    ]
}

/// Returns calls that cover each tool's success, its own refusals, and every error code from the
/// daemon.
fn calls() -> Vec<ToolCallTestCase> {
    let mut calls: Vec<ToolCallTestCase> = Vec::new();
    for (tool, arguments, code) in own_refusals() {
        calls.push((call(tool, arguments), Some(code)));
    }
    calls.push((call("read", json!({"id": "last"})), None));
    calls.push((call("read", json!({"id": id(5)})), None));
    for (tool, arguments, method) in tools() {
        calls.push((call(tool, arguments.clone()), None));
        for code in Code::ALL {
            // A daemon never refuses with a code that means success or that only the client
            // produces.
            if matches!(code, Code::Duplicate | Code::DaemonUnavailable | Code::DaemonMismatch) {
                continue;
            }
            let order = call("send", json!({"to": "bob/api", "text": format!("{method} {code}")}));
            let shown = Some(shown(method, *code));
            if method == "msg.send" {
                calls.push((order, shown));
            } else if (method, *code) != ("inbox.get", Code::NotFound) {
                // Skip `not_found` from `inbox.get`, because the tool then looks for a task with
                // that id.
                calls.extend([(order, None), (call(tool, arguments.clone()), shown)]);
            }
        }
    }
    calls
}

/// Returns the code that an agent sees. The tools report an unknown recipient as `unknown_address`.
fn shown(method: &str, code: Code) -> &'static str {
    match (method, code) {
        ("msg.send" | "conv.read" | "search", Code::NoRecipients)
        | ("conv.read" | "search", Code::NotFound) => Code::UnknownAddress.as_str(),
        _ => code.as_str(),
    }
}

/// Returns a folder for installed clients, inside the target folder.
fn folder(name: &str) -> PathBuf {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    std::fs::create_dir_all(&folder).unwrap();
    folder
}

/// Runs an installation step.
#[track_caller]
fn install(command: &mut Command) {
    assert!(command.stdin(Stdio::null()).status().unwrap().success(), "{command:?}");
}

#[track_caller]
fn check(output: &Output, calls: &[ToolCallTestCase]) {
    let complaint = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{complaint}");
    let said: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(said["tools"].as_array().unwrap().len(), 8);
    let answers = said["answers"].as_array().unwrap();
    assert_eq!(answers.len(), calls.len());
    for (answer, (call, code)) in answers.iter().zip(calls) {
        assert_eq!(answer["error"], code.is_some(), "{call}: {answer}");
        let text: Value = serde_json::from_str(answer["text"].as_str().unwrap()).unwrap();
        match code {
            None => assert_eq!(text, answer["structured"], "{call}"),
            Some(code) => {
                assert!(answer["structured"].is_null(), "{call}");
                assert_eq!(text["error"]["code"], *code, "{call}");
                let message = text["error"]["message"].as_str().unwrap();
                assert!(message.starts_with(&format!("{code}: ")), "{message}");
                assert!(text["error"]["remedy"].as_str().unwrap().starts_with("Next: "));
            }
        }
    }
}

/// Makes a client call every tool against a working daemon, no daemon, and a daemon of another
/// version.
fn drive(client: impl Fn(&str) -> Command) {
    let run = |home: &Path, calls: &[ToolCallTestCase]| {
        let texts = Value::from(calls.iter().map(|(call, _)| call.clone()).collect::<Vec<_>>());
        let mut command = client(&texts.to_string());
        command.args([PROGRAM, "--channel", "ops", "--home"]).arg(home);
        check(&command.output().unwrap(), calls);
    };
    run(daemon().home(), &calls());
    let all = |code| -> Vec<ToolCallTestCase> {
        tools().map(|(tool, arguments, _)| (call(tool, arguments), Some(code))).into()
    };
    run(private_home().path(), &all("daemon_unavailable"));
    let hello = Hello { version: "0.0.9".into(), ..Hello::new(1, None) };
    let other = for_agents(FakeDaemon::greeting(hello.line(), script));
    run(other.home(), &all("daemon_mismatch"));
}

fn driver(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/clients").join(name)
}

#[test]
#[ignore = "installs a client with pip; run `.ci/run clients`"]
fn the_official_python_client_reads_every_result_and_every_refusal() {
    let folder = folder("python-client");
    let python = folder.join("bin/python");
    let module = ["-c", "import mcp, jsonschema"];
    let there =
        Command::new(&python).args(module).output().is_ok_and(|output| output.status.success());
    if !there {
        install(Command::new("python3").args(["-m", "venv"]).arg(&folder));
        install(Command::new(&python).args([
            "-m",
            "pip",
            "install",
            "-q",
            "mcp==2.3.0",
            "jsonschema",
        ]));
    }
    for mode in ["auto", "legacy"] {
        drive(|calls| {
            let mut command = Command::new(&python);
            command.arg(driver("drive.py")).args([mode, calls]);
            command
        });
    }
}

#[test]
#[ignore = "installs a client with npm; run `.ci/run clients`"]
fn the_official_typescript_client_reads_every_result_and_every_refusal() {
    let folder = folder("typescript-client");
    let package = "@modelcontextprotocol/sdk";
    if !folder.join("node_modules").join(package).is_dir() {
        install(
            Command::new("npm")
                .args(["install", "--silent", "--no-fund", "--no-audit", "--prefix"])
                .arg(&folder)
                .arg(format!("{package}@1.32.2")),
        );
    }
    // Copy the script beside its package, where Node looks for it.
    let script = folder.join("drive.mjs");
    std::fs::copy(driver("drive.mjs"), &script).unwrap();
    drive(|calls| {
        let mut command = Command::new("node");
        command.arg(&script).arg(calls);
        command
    });
}
