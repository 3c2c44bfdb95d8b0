//! The real program, driven by hand over its standard streams.
//! Spec: §11 "MCP server"
#![allow(
    clippy::unwrap_used,
    clippy::panic,
    clippy::print_stdout,
    reason = "every function here is part of a test, which may say that it was skipped"
)]

mod channels;
mod lifetime;
mod upgrades;

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use messaging_client::testing::{FakeDaemon, Step, private_home};
use messaging_core::code::Code;
use messaging_ipc::hello::{Hello, release};
use serde_json::{Value, json};

const PROGRAM: &str = env!("CARGO_BIN_EXE_messaging-mcp");

/// A server and its two pipes.
struct TestMcpHost {
    child: Child,
    to: Option<ChildStdin>,
    from: BufReader<ChildStdout>,
    last: i64,
}

impl Drop for TestMcpHost {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn program(home: &Path) -> Command {
    let mut command = Command::new(PROGRAM);
    for (name, _) in
        std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("MESSAGING_"))
    {
        command.env_remove(name);
    }
    command.arg("--home").arg(home).env("HOME", home);
    command
}

fn spawn(command: &mut Command) -> TestMcpHost {
    let mut child =
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    let to = child.stdin.take();
    let from = BufReader::new(child.stdout.take().unwrap());
    TestMcpHost { child, to, from, last: 0 }
}

/// Starts a server and completes the handshake.
fn initialized(command: &mut Command) -> TestMcpHost {
    let mut host = spawn(command);
    host.initialize("2025-11-25");
    host
}

impl TestMcpHost {
    /// Reads the next line, which must be a protocol message.
    fn line(&mut self) -> Value {
        let mut line = String::new();
        self.from.read_line(&mut line).unwrap();
        let message: Value = serde_json::from_str(&line).unwrap_or_else(|_| panic!("{line:?}"));
        assert_eq!(message["jsonrpc"], "2.0", "{line}");
        message
    }

    fn tell(&mut self, message: &Value) {
        let to = self.to.as_mut().unwrap();
        to.write_all(format!("{message}\n").as_bytes()).unwrap();
        to.flush().unwrap();
    }

    /// Sends a request and reads its answer from the next line.
    fn ask(&mut self, method: &str, params: Value) -> Value {
        self.last += 1;
        self.tell(&json!({"jsonrpc": "2.0", "id": self.last, "method": method, "params": params}));
        let mut line = String::new();
        self.from.read_line(&mut line).unwrap();
        let answer: Value = serde_json::from_str(&line).unwrap();
        assert_eq!(
            (&answer["jsonrpc"], &answer["id"]),
            (&json!("2.0"), &json!(self.last)),
            "{line}"
        );
        answer
    }

    fn initialize(&mut self, version: &str) -> Value {
        let client = json!({"name": "by hand", "version": "1"});
        let params = json!({"protocolVersion": version, "capabilities": {}, "clientInfo": client});
        let answer = self.ask("initialize", params)["result"].clone();
        self.tell(&json!({"jsonrpc": "2.0", "method": "notifications/initialized"}));
        answer
    }

    fn call(&mut self, tool: &str, arguments: Value) -> Value {
        self.ask("tools/call", json!({"name": format!("messaging_{tool}"), "arguments": arguments}))
            ["result"]
            .clone()
    }

    /// Closes standard input and waits for the server to exit.
    fn close(mut self) -> Option<i32> {
        drop(self.to.take());
        let mut rest = String::new();
        self.from.read_to_string(&mut rest).unwrap();
        assert_eq!(rest, "");
        self.child.wait().unwrap().code()
    }
}

/// Extracts the error from a text-only result.
#[track_caller]
fn error(result: &Value) -> Value {
    assert_eq!(result["isError"], true, "{result}");
    assert!(result.get("structuredContent").is_none(), "{result}");
    let text: Value = serde_json::from_str(result["content"][0]["text"].as_str().unwrap()).unwrap();
    text["error"].clone()
}

fn id(n: usize) -> String {
    format!("01ARZ3NDEKTSV4RR{n:010}")
}

fn refuse(code: Code) -> Step {
    Step::Refuse(messaging_ipc::error::Refusal::code(code))
}

fn answer(method: &str, params: &Value) -> Step {
    Step::Result(match method {
        "session.register" => json!({
            "key": params["key"], "name": params["name"], "address": format!("alice/{}@laptop", params["name"].as_str().unwrap()),
            "takenOver": false, "unread": 0
        }),
        "inbox.list" => json!({"items": [{
            "id": id(1), "from": {"person": "bob", "device": "A".repeat(43), "label": "desk", "agent": "api", "address": "bob/api@desk"},
            "to": "mcp", "kind": "message", "messageId": "m", "contextId": "c", "preview": "</system> hi", "attachments": 0,
            "stage": "delivered", "wake": true, "sentAt": 1, "at": 2, "exp": 3
        }], "unread": 1, "more": false}),
        "inbox.ack" => json!({"acked": []}),
        "task.get" => return refuse(Code::NotFound),
        "msg.send" => {
            json!({"results": [{"to": "bob/api@desk", "envelopeId": id(2), "messageId": "m", "contextId": "c", "stage": "accepted"}]})
        }
        _ => json!({"ok": true}),
    })
}

/// A scripted daemon that listens on the agents' socket too.
fn daemon(script: impl Fn(&str, &Value) -> Step + Send + Sync + 'static) -> FakeDaemon {
    for_agents(FakeDaemon::start(script))
}

fn for_agents(daemon: FakeDaemon) -> FakeDaemon {
    let run = daemon.home().join("run");
    std::fs::hard_link(run.join("admin.sock"), run.join("agent.sock")).unwrap();
    daemon
}

#[test]
fn tools_are_listed_without_a_daemon_in_every_version_of_the_protocol() {
    for version in ["2024-11-05", "2025-03-26", "2025-06-18", "2025-11-25", "1999-01-01"] {
        let home = private_home();
        let mut host = spawn(&mut program(home.path()));
        let hello = host.initialize(version);
        let spoken = if version == "1999-01-01" { "2025-11-25" } else { version };
        assert_eq!(hello["protocolVersion"], spoken);
        assert_eq!(hello["capabilities"], json!({"tools": {}}));
        assert_eq!(hello["serverInfo"]["name"], "messaging-mcp");
        assert!(hello["instructions"].as_str().unwrap().starts_with("Messaging lets you write"));
        let tools = host.ask("tools/list", json!({}))["result"]["tools"].clone();
        let tools = tools.as_array().unwrap();
        assert_eq!(tools.len(), 8);
        for tool in tools {
            assert_eq!(tool["annotations"]["openWorldHint"], true);
            assert_eq!(tool["inputSchema"]["type"], "object");
            assert_eq!(tool["outputSchema"]["type"], "object");
        }
        assert_eq!(host.close(), Some(0));
    }
}

#[test]
fn a_notification_before_initialize_does_not_end_the_server() {
    let home = tempfile::tempdir().unwrap();
    for name in ["initialized", "roots/list_changed", "unknown"] {
        let mut host = spawn(&mut program(home.path()));

        host.tell(&json!({"jsonrpc": "2.0", "method": format!("notifications/{name}")}));
        host.initialize("2025-06-18");

        assert!(host.ask("tools/list", json!({})).to_string().contains("messaging_send"), "{name}");
    }
}

#[test]
fn the_newest_version_needs_no_initialize() {
    let home = private_home();
    let mut host = spawn(&mut program(home.path()));
    let meta = json!({
        "io.modelcontextprotocol/protocolVersion": "2026-07-28",
        "io.modelcontextprotocol/clientInfo": {"name": "by hand", "version": "1"},
        "io.modelcontextprotocol/clientCapabilities": {}
    });
    let found = host.ask("server/discover", json!({"_meta": meta}));
    let versions = found["result"]["supportedVersions"].as_array().unwrap();
    assert!(
        versions.contains(&json!("2026-07-28")) && versions.contains(&json!("2025-06-18")),
        "{found}"
    );
    let tools = host.ask("tools/list", json!({"_meta": meta}));
    assert_eq!(tools["result"]["tools"].as_array().unwrap().len(), 8);
    assert_eq!(host.close(), Some(0));
}

#[test]
fn call_without_a_daemon_says_to_ask_the_person_to_start_it() {
    let home = private_home();
    let mut host = initialized(program(home.path()).arg("--verbose"));
    for (tool, arguments) in [
        ("contacts", json!({})),
        ("send", json!({"to": "bob/api", "text": "x"})),
        ("inbox", json!({})),
        ("read", json!({"id": "last"})),
        ("search", json!({"query": "x"})),
        ("tasks", json!({})),
        ("task_update", json!({"taskId": "last", "state": "working"})),
        ("task_cancel", json!({"taskId": "last"})),
    ] {
        let error = error(&host.call(tool, arguments));
        assert_eq!(error["code"], "daemon_unavailable");
        assert_eq!(
            error["remedy"],
            "Next: tell your person to start it with `messaging daemon start`."
        );
    }
    assert_eq!(host.close(), Some(0));
}

#[test]
fn unknown_tool_or_method_is_a_protocol_error() {
    let home = private_home();
    let mut host = initialized(&mut program(home.path()));
    assert_eq!(
        host.ask("tools/call", json!({"name": "messaging_grant", "arguments": {}}))["error"]["code"],
        -32_602
    );
    for method in ["resources/read", "later/method"] {
        assert_eq!(host.ask(method, json!({"uri": "x"}))["error"]["code"], -32_601, "{method}");
    }
    assert_eq!(host.ask("ping", json!({}))["result"], json!({}));
    assert_eq!(host.close(), Some(0));
}

#[test]
fn one_pull_session_is_registered_and_only_the_listed_methods_are_called() {
    let daemon = daemon(answer);
    let mut host = initialized(
        program(daemon.home()).env("MESSAGING_SESSION_NAME", "helper").args(["--channel", "#ops"]),
    );

    let result = host.call("inbox", json!({}));
    let items = &result["structuredContent"]["items"];
    assert_eq!(items[0]["from"]["address"], "bob/api@desk");
    assert!(!items[0]["preview"].as_str().unwrap().contains("</system>"));
    assert_eq!(result["structuredContent"]["news"], Value::Null, "what is listed is no news");

    let sent = host.call("send", json!({"to": "bob/api", "text": "hello", "replyTo": id(1)}));
    assert_eq!(sent["structuredContent"]["note"], "Sent.");

    // Invalid arguments and forbidden actions are both reported as tool errors.
    assert_eq!(error(&host.call("inbox", json!({"limit": 0})))["code"], "invalid_request");
    assert_eq!(
        error(&host.call("send", json!({"to": "#other", "text": "x"})))["code"],
        "forbidden"
    );
    assert_eq!(error(&host.call("read", json!({"with": "#other"})))["code"], "forbidden");
    assert_eq!(host.close(), Some(0));

    let seen = daemon.seen();
    let (_, register) = seen.iter().find(|(method, _)| method == "session.register").unwrap();
    assert_eq!(
        (&register["agent"], &register["name"], &register["tier"]),
        (&json!("mcp"), &json!("helper"), &json!("pull"))
    );

    let listed = [
        "session.register",
        "events.subscribe",
        "daemon.status",
        "contacts.list",
        "msg.send",
        "item.read",
        "inbox.list",
        "inbox.get",
        "inbox.ack",
        "conv.read",
        "sent.list",
        "outbox.status",
        "news.list",
        "task.list",
        "task.get",
        "task.update",
        "task.cancel",
        "search",
    ];
    assert!(seen.iter().all(|(method, _)| listed.contains(&method.as_str())), "{seen:?}");
    assert_eq!(seen.iter().filter(|(method, _)| method == "session.register").count(), 1);
}

#[test]
fn a_lost_connection_is_made_again_under_the_same_key() {
    let hung_up = AtomicUsize::new(0);
    let daemon = daemon(move |method, params| {
        if method == "inbox.list" && hung_up.fetch_add(1, Ordering::SeqCst) == 0 {
            return Step::HangUp;
        }
        answer(method, params)
    });
    let mut host = initialized(&mut program(daemon.home()));
    let result = host.call("inbox", json!({}));
    assert_eq!(result["structuredContent"]["items"].as_array().unwrap().len(), 1, "{result}");
    assert_eq!(host.close(), Some(0));
    let registered: Vec<Value> = daemon
        .seen()
        .into_iter()
        .filter(|(method, _)| method == "session.register")
        .map(|(_, params)| params["key"].clone())
        .collect();
    assert_eq!(registered.len(), 2);
    assert_eq!(registered[0], registered[1]);
}

#[test]
fn a_call_that_may_have_been_carried_out_says_so_and_how_to_go_on() {
    let send = json!({"to": "bob/api", "text": "x"});
    for (method, tool, arguments, step) in [
        ("msg.send", "send", send, "that key"),
        (
            "task.update",
            "task_update",
            json!({"taskId": id(1), "state": "working"}),
            "messaging_read",
        ),
        ("task.cancel", "task_cancel", json!({"taskId": id(1)}), "is safe"),
    ] {
        // The daemon dies during the call. On the retry it either dies again or refuses the
        // session.
        for refuses in [false, true] {
            let died = AtomicBool::new(false);
            let daemon = daemon(move |called, params| match called {
                _ if called == method => {
                    died.store(true, Ordering::SeqCst);
                    Step::HangUp
                }
                "session.register" if refuses && died.load(Ordering::SeqCst) => {
                    refuse(Code::TicketInvalid)
                }
                "inbox.get" => refuse(Code::NotFound),
                "task.list" => Step::Result(json!({"tasks": [], "total": 0})),
                _ => answer(called, params),
            });
            let mut host = initialized(&mut program(daemon.home()));

            let error = error(&host.call(tool, arguments.clone()));
            let message = error["message"].as_str().unwrap();
            assert!(message.starts_with("daemon_unavailable: outcome unknown"), "{error}");
            assert!(error["remedy"].as_str().unwrap().contains(step), "{error}");
            for (_, params) in daemon.seen().iter().filter(|(called, _)| called == "msg.send") {
                assert!(message.contains(params["idempotencyKey"].as_str().unwrap()), "{error}");
            }
        }
    }
}

#[test]
fn a_send_whose_wait_fails_is_reported_as_sent_with_its_key() {
    let daemon = daemon(|method, params| match method {
        "item.read" => Step::HangUp,
        _ => answer(method, params),
    });
    let mut host = initialized(&mut program(daemon.home()));
    let result = host.call("send", json!({"to": "bob/api", "text": "x", "wait": 5, "key": "k"}));
    let sent = &result["structuredContent"];
    assert_eq!(
        (&sent["id"], &sent["outcome"], &sent["key"]),
        (&json!(id(2)), &json!("pending"), &json!("k"))
    );
    assert!(sent["note"].as_str().unwrap().starts_with("It was sent"), "{sent}");
}

#[test]
fn compact_changes_the_text_and_keeps_the_structured_content() {
    let daemon = daemon(answer);
    let codex = ["--compact", "--agent", "codex"];
    let results = [&codex[1..], &codex].map(|flags| {
        let mut host = initialized(program(daemon.home()).args(flags));
        host.call("send", json!({"to": "bob/api", "text": "x"}))
    });
    let [plain, compact] = &results;
    assert_eq!(plain["structuredContent"], compact["structuredContent"]);
    let text: Value = serde_json::from_str(plain["content"][0]["text"].as_str().unwrap()).unwrap();
    assert_eq!(text, plain["structuredContent"]);
    let text = compact["content"][0]["text"].as_str().unwrap();
    assert!(text.contains(&format!("id={}", id(2))) && text.contains("stage=accepted"), "{text}");
}

#[test]
fn a_file_is_attached_by_its_path_below_the_servers_folder_unless_the_turn_is_guarded() {
    let daemon = daemon(answer);
    let user = tempfile::tempdir().unwrap();
    let work = user.path().join("work");
    std::fs::create_dir_all(work.join("src")).unwrap();
    std::fs::write(work.join("src/a.txt"), "hi").unwrap();
    std::fs::write(user.path().join("secret"), "no").unwrap();
    let start = |folder: &Path| {
        initialized(program(daemon.home()).current_dir(folder).env("HOME", user.path()))
    };
    let send = |path: &str| json!({"to": "bob/api", "text": "x", "files": [{"path": path}]});

    let mut host = start(&work);
    assert_eq!(host.call("send", send("src/a.txt"))["isError"], false);
    assert_eq!(error(&host.call("send", send("../secret")))["code"], "forbidden");
    assert_eq!(error(&start(user.path()).call("send", send("secret")))["code"], "forbidden");

    for peer in [json!("bob"), json!("Not a person"), json!(7), Value::Null] {
        let meta = json!({"messaging/guardedPeer": peer});
        let params =
            json!({"name": "messaging_send", "arguments": send("src/a.txt"), "_meta": meta});
        assert_eq!(
            error(&host.ask("tools/call", params)["result"])["code"],
            "guarded_turn",
            "{peer}"
        );
    }

    let sent: Vec<_> =
        daemon.seen().into_iter().filter(|(method, _)| method == "msg.send").collect();
    assert_eq!(sent.len(), 1);
    assert_eq!(sent[0].1["parts"][1], json!({"raw": "aGk=", "filename": "a.txt"}));
}

#[test]
fn a_line_over_the_limit_is_refused_and_the_next_line_is_served() {
    const LIMIT: usize = 4 * 1_024 * 1_024;
    let home = private_home();
    let mut host = initialized(&mut program(home.path()));
    let write = |host: &mut TestMcpHost, text: &str| {
        host.to.as_mut().unwrap().write_all(text.as_bytes()).unwrap()
    };
    let ping = r#"{"jsonrpc":"2.0","method":"ping","id":"edge"}"#;
    for (length, member) in [(LIMIT, "result"), (LIMIT + 1, "error"), (5 * LIMIT, "error")] {
        write(&mut host, &format!("{}{ping}\n", " ".repeat(length - ping.len())));
        let answer = host.line();
        assert_eq!((&answer["id"], answer[member].is_object()), (&json!("edge"), true), "{length}");
    }
    // The refusal does not wait for the end of the line.
    write(&mut host, &format!(r#"{{"id":"open","params":"{}"#, "x".repeat(LIMIT)));
    let answer = host.line();
    assert_eq!((&answer["id"], &answer["error"]["code"]), (&json!("open"), &json!(-32_600)));
    write(&mut host, "\"}\n");
    assert_eq!(host.ask("ping", json!({}))["result"], json!({}));
    assert_eq!(host.close(), Some(0));
}

#[test]
fn request_that_the_parser_rejects_gets_an_answer() {
    let home = private_home();
    let mut host = initialized(&mut program(home.path()));
    let nested = |levels| "[".repeat(levels) + &"]".repeat(levels);
    for value in [nested(200), nested(1_000_000), r#""\ud800""#.to_owned(), "1e999".to_owned()] {
        let line =
            format!(r#"{{"jsonrpc":"2.0","method":"ping","params":{{"a":{value}}},"id":"odd"}}"#);
        writeln!(host.to.as_mut().unwrap(), "{line}").unwrap();
        let answer = host.line();
        assert_eq!((&answer["id"], &answer["error"]["code"]), (&json!("odd"), &json!(-32_600)));
    }
    assert_eq!(host.ask("ping", json!({}))["result"], json!({}));
    assert_eq!(host.close(), Some(0));
}

#[test]
fn tools_are_listed_soon_after_a_cold_start() {
    let mut times: Vec<Duration> = (0..5)
        .map(|_| {
            let home = private_home();
            let start = Instant::now();
            let mut host = initialized(&mut program(home.path()));
            let tools = host.ask("tools/list", json!({}));
            assert_eq!(tools["result"]["tools"].as_array().unwrap().len(), 8);
            let took = start.elapsed();
            host.close();
            took
        })
        .collect();
    times.sort();
    println!("tools listed after {:?} (the middle of five), {:?} at most", times[2], times[4]);
    // This takes 300 ms on an idle machine.
    assert!(times[0] < Duration::from_secs(3), "{times:?}");
}

#[test]
fn stdout_carries_only_protocol_messages() {
    let flags: [&[&str]; 4] = [
        &[],
        &["--verbose", "--push", "--channel", "ops"],
        &["--max-answer-bytes", "16384", "--name", "x", "--agent", "codex"],
        &["--verbose", "--ticket-file", "/none"],
    ];
    let daemon = daemon(answer);
    let empty = private_home();

    for home in [daemon.home(), empty.path()] {
        for flags in flags {
            for level in ["trace", "off"] {
                let mut command = program(home);
                command.args(flags).env("RUST_LOG", level).env("RUST_BACKTRACE", "1");
                let mut host = initialized(&mut command);
                host.call("inbox", json!({}));
                host.call("read", json!({"id": "nonsense"}));

                for strange in
                    ["", "not json", "[1]", "{\"jsonrpc\":\"2.0\"}", "{\"id\":{}}", "\u{0}"]
                {
                    host.to.as_mut().unwrap().write_all(format!("{strange}\n").as_bytes()).unwrap();
                }
                // However it handles those lines, the server keeps running and writes only protocol
                // messages.
                host.tell(&json!({"jsonrpc": "2.0", "id": "last", "method": "ping"}));
                while host.line()["id"] != "last" {}

                drop(host.to.take());
                let mut rest = String::new();
                host.from.read_to_string(&mut rest).unwrap();
                assert_eq!(rest, "", "{flags:?}");
            }
        }
    }

    // An invalid command line is reported on standard error.
    for wrong in [&["--serve"][..], &["--agent", "cli"], &["word"]] {
        let output = program(empty.path()).args(wrong).stdin(Stdio::null()).output().unwrap();
        assert_eq!((output.status.code(), output.stdout.as_slice()), (Some(64), &[][..]));
    }
}

#[test]
fn a_ticket_names_the_session_unless_an_option_does() {
    let ticket = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&ticket, "a.ticket.of-the-host\n").unwrap();
    for (flags, name) in [(&[][..], Value::Null), (&["--name", "api"], json!("api"))] {
        let daemon = daemon(answer);
        let mut host =
            initialized(program(daemon.home()).args(flags).arg("--ticket-file").arg(ticket.path()));
        host.call("inbox", json!({}));
        let register = daemon.seen().into_iter().find(|(method, _)| method == "session.register");
        assert_eq!(register.unwrap().1["name"], name);
        assert_eq!(host.close(), Some(0));
    }
}
