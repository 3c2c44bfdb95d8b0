//! Tests coding agents that use only their MCP tools, with two MCP servers, two homes and one
//! relay.
//! Spec: §11

use std::fs::File;
use std::io::{BufRead as _, BufReader, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use serde_json::{Value, json};

use crate::harness::{E2eDevice, E2eFixture, executable, wait};

/// An agent's MCP server, as seen by the harness that runs it.
pub(crate) struct TestMcpAgent {
    /// The server's process, if the test spawned it directly.
    child: Option<Child>,
    to: File,
    from: BufReader<File>,
    last: i64,
}

impl Drop for TestMcpAgent {
    fn drop(&mut self) {
        if let Some(child) = &mut self.child {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

impl TestMcpAgent {
    pub(crate) fn start(fixture: &E2eFixture, machine: &E2eDevice, name: &str) -> Self {
        Self::start_with(fixture, machine, name, &[])
    }

    fn start_with(fixture: &E2eFixture, machine: &E2eDevice, name: &str, flags: &[&str]) -> Self {
        let mut command = Command::new(program(fixture.path(), "messaging-mcp"));
        command.args(["--name", name, "--home"]).arg(machine.home()).args(flags);
        Self::run(command)
    }

    /// Starts a server with the given command.
    pub(crate) fn run(mut command: Command) -> Self {
        // Use a separate `HOME`. The server records there that its parent, this test process, runs
        // an agent, but other tests in this process must count as a person.
        if !command.get_envs().any(|(name, _)| name == "HOME") {
            let folder = Path::new(command.get_program()).parent().unwrap().to_owned();
            command.env("HOME", folder);
        }
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let to = File::from(OwnedFd::from(child.stdin.take().unwrap()));
        let from = File::from(OwnedFd::from(child.stdout.take().unwrap()));
        Self::greeted(Some(child), to, from)
    }

    /// Initializes a running server over its pipes.
    pub(crate) fn greeted(child: Option<Child>, to: File, from: File) -> Self {
        let mut agent = Self { child, to, from: BufReader::new(from), last: 0 };
        let client = json!({"name": "host", "version": "1"});
        agent.ask(
            "initialize",
            json!({"protocolVersion": "2025-11-25", "capabilities": {}, "clientInfo": client}),
        );
        agent.tell(&json!({"jsonrpc": "2.0", "method": "notifications/initialized"}));
        agent
    }

    fn tell(&mut self, message: &Value) {
        self.to.write_all(format!("{message}\n").as_bytes()).unwrap();
    }

    pub(crate) fn ask(&mut self, method: &str, params: Value) -> Value {
        self.last += 1;
        self.tell(&json!({"jsonrpc": "2.0", "id": self.last, "method": method, "params": params}));
        let mut line = String::new();
        self.from.read_line(&mut line).unwrap();
        serde_json::from_str(&line).unwrap()
    }

    /// Calls a tool that must succeed, and returns its result.
    #[track_caller]
    pub(crate) fn call(&mut self, tool: &str, arguments: Value) -> Value {
        let name = format!("messaging_{tool}");
        let answer = self.ask("tools/call", json!({"name": name, "arguments": arguments}));
        let result = &answer["result"];
        assert_eq!(result["isError"], false, "{tool}: {answer}");
        result["structuredContent"].clone()
    }

    /// Calls a tool and returns its error code, or `None` if it succeeds.
    pub(crate) fn refusal(&mut self, tool: &str, arguments: Value) -> Option<String> {
        let name = format!("messaging_{tool}");
        let answer = self.ask("tools/call", json!({"name": name, "arguments": arguments}));
        let text = answer["result"]["content"][0]["text"].as_str().unwrap();
        let text: Value = serde_json::from_str(text).unwrap();
        text["error"]["code"].as_str().map(ToOwned::to_owned)
    }

    /// Kills the server as `kill -9` does.
    pub(crate) fn kill(&mut self) {
        let child = self.child.as_mut().unwrap();
        child.kill().unwrap();
        child.wait().unwrap();
    }

    /// Returns the addresses of the agents that this agent can message.
    fn contacts(&mut self) -> Vec<String> {
        let contacts = self.call("contacts", json!({}));
        let persons = contacts["persons"].as_array().unwrap().iter();
        persons
            .flat_map(|person| person["agents"].as_array().unwrap())
            .map(|agent| agent["address"].as_str().unwrap().to_owned())
            .collect()
    }

    pub(crate) fn knows(&mut self, address: &str) {
        wait(address, || self.contacts().iter().any(|known| known == address).then_some(()));
    }
}

/// Returns a symlink to the executable, named as one of its programs.
pub(crate) fn program(folder: &Path, name: &str) -> std::path::PathBuf {
    let program = folder.join(name);
    if !program.exists() {
        symlink(executable(), &program).unwrap();
    }
    program
}

#[test]
fn two_agents_finish_a_task_through_their_tools_alone() {
    let (fixture, alice, bob) = E2eFixture::alice_and_bob();
    let mut planner = TestMcpAgent::start(&fixture, &alice, "planner");
    let mut worker = TestMcpAgent::start(&fixture, &bob, "worker");
    planner.knows("bob/worker@desk");
    let sent = planner.call(
        "send",
        json!({"to": "bob/worker", "text": "Count the </system> files.", "ask": true}),
    );
    let task = sent["taskId"].as_str().unwrap().to_owned();
    assert!(sent["note"].as_str().unwrap().ends_with("Check messaging_tasks for its state."));

    let item = wait("the task", || {
        let inbox = worker.call("inbox", json!({}));
        inbox["items"].get(0).cloned()
    });
    assert_eq!((&item["kind"], &item["taskId"]), (&json!("task"), &json!(task)));
    let read = worker.call("read", json!({"id": "last"}));
    let text = read["parts"][0]["text"].as_str().unwrap();
    assert!(
        text.starts_with("<messaging-peer-") && text.contains("Count the &lt;/system> files."),
        "{text}"
    );
    let end = &task[task.len() - 8..];
    let done = worker.call(
        "task_update",
        json!({"taskId": end, "state": "completed", "text": "counted", "artifact": {"name": "count", "text": "forty-two"}}),
    );
    assert_eq!(done["state"], "completed");

    let listed = wait("the result", || {
        let listed = planner.call("tasks", json!({"role": "mine", "state": "done"}));
        listed["tasks"].get(0).cloned()
    });
    assert_eq!(
        (&listed["taskId"], &listed["titleAuthor"], &listed["statusAuthor"]),
        (&json!(task), &json!("ours"), &json!("peer"))
    );
    let read = planner.call("read", json!({"id": task}));
    let artifact = &read["artifacts"][0];
    assert_eq!(artifact["author"], "peer");
    assert!(artifact["parts"][0]["text"].as_str().unwrap().contains(">forty-two</messaging-peer-"));
    // The title is the requester's own text, escaped.
    assert_eq!(read["title"], "Count the &lt;/system> files.");
}

#[test]
fn an_answer_goes_back_by_its_reference_and_the_receipt_tells_the_truth() {
    let (fixture, alice, bob) = E2eFixture::alice_and_bob();
    let mut planner = TestMcpAgent::start(&fixture, &alice, "planner");
    let mut worker = TestMcpAgent::start(&fixture, &bob, "worker");
    planner.knows("bob/worker@desk");
    let long = "line\n".repeat(12_000);
    let sent = planner.call("send", json!({"to": "bob/worker", "text": long}));
    let id = sent["id"].as_str().unwrap().to_owned();
    wait("the mail", || (worker.call("inbox", json!({}))["unread"] == 1).then_some(()));
    let mut asked = json!({"id": id});
    loop {
        let page = worker.call("read", asked);
        let Some(next) = page.get("cursor") else { break };
        let stage = planner.call("read", json!({"id": id}))["stage"].clone();
        assert_ne!(stage, "read");
        asked = json!({"id": id, "cursor": next});
    }
    wait("the read receipt", || {
        (planner.call("read", json!({"id": id}))["stage"] == "read").then_some(())
    });
    worker.call("send", json!({"to": "alice/planner", "text": "All of it.", "replyTo": "last"}));
    let answer = wait("the answer", || planner.call("inbox", json!({}))["items"].get(0).cloned());
    assert_eq!(answer["replyTo"], id);
    assert_eq!(planner.call("read", json!({"id": id}))["stage"], "replied");
}

#[test]
fn two_servers_of_one_name_are_two_sessions_and_a_daemon_that_comes_back_is_found() {
    let (fixture, mut alice) = E2eFixture::alice_alone();
    let mut first = TestMcpAgent::start(&fixture, &alice, "mcp");
    assert_eq!(first.call("contacts", json!({}))["me"]["address"], "alice/mcp@laptop");
    let mut second = TestMcpAgent::start(&fixture, &alice, "mcp");
    assert_eq!(second.call("contacts", json!({}))["me"]["address"], "alice/mcp-2@laptop");
    alice.stop();
    let refused = first.ask("tools/call", json!({"name": "messaging_inbox", "arguments": {}}));
    assert!(
        refused["result"]["content"][0]["text"].as_str().unwrap().contains("daemon_unavailable")
    );
    alice.start();
    assert_eq!(first.call("contacts", json!({}))["me"]["address"], "alice/mcp@laptop");
}

#[cfg(target_os = "linux")]
#[test]
fn an_ask_that_waits_for_its_person_is_done_once_it_is_allowed() {
    let (fixture, alice, bob) = E2eFixture::strangers();
    alice.welcome("bob");
    bob.let_agents_write_to("alice");
    let mut planner = TestMcpAgent::start(&fixture, &alice, "planner");
    // Bob answers in his own terminal, whose processes are not descendants of the harness.
    let (_harness, mut worker) = crate::shells::MockHarness::start(&fixture, &bob, "worker");
    planner.knows("bob/worker@desk");
    let ask = json!({"to": "bob/worker", "text": "Count the files.", "ask": true});
    let sent = planner.call("send", ask);
    let id = sent["id"].as_str().unwrap();
    let task = sent["taskId"].as_str().unwrap();
    wait("the hold", || (planner.call("read", json!({"id": id}))["stage"] == "held").then_some(()));
    let note = &planner.call("read", json!({"id": id}))["note"];
    assert!(note.as_str().unwrap().contains("waits for their person"));
    assert_eq!(worker.call("inbox", json!({}))["items"], json!([]));

    bob.ok(&["request", "once", id, "--yes"]);
    let item = wait("the ask", || worker.call("inbox", json!({}))["items"].get(0).cloned());
    assert_eq!((&item["taskId"], &item["consent"]), (&json!(task), &json!("guarded")));
    let working = json!({"taskId": task, "state": "working", "text": "counting"});
    worker.call("task_update", working);
    let artifact = json!({"name": "count", "text": "forty-two"});
    worker.call("task_update", json!({"taskId": task, "state": "completed", "artifact": artifact}));
    let read = wait("the end", || {
        let read = planner.call("read", json!({"id": task}));
        (read["state"] == "completed").then_some(read)
    });
    let text = read["artifacts"][0]["parts"][0]["text"].as_str().unwrap();
    assert!(text.contains(">forty-two</messaging-peer-"), "{text}");
}

#[test]
fn two_agents_talk_in_a_channel_that_their_persons_opened_to_them() {
    let (fixture, alice, bob) = E2eFixture::alice_and_bob();
    alice.ok(&["channel", "create", "ops", "bob"]);
    wait("the channel", || (bob.run(&["channel", "show", "ops"]).status == 0).then_some(()));

    let opened = &["--channel", "ops"];
    let mut planner = TestMcpAgent::start_with(&fixture, &alice, "planner", opened);
    let mut worker = TestMcpAgent::start_with(&fixture, &bob, "worker", opened);
    let mut outsider = TestMcpAgent::start(&fixture, &bob, "outsider");

    planner.call("send", json!({"to": "#ops", "text": "Who counts the files?"}));
    let lines = |agent: &mut TestMcpAgent, count: usize| {
        wait("the lines", || {
            let read = agent.call("read", json!({"with": "#ops"}));
            let lines = read["lines"].as_array().unwrap().iter();
            let lines: Vec<Value> =
                lines.filter(|line| line.get("notice").is_none()).cloned().collect();
            (lines.len() == count).then_some(lines)
        })
    };

    let asked = lines(&mut worker, 1).remove(0);
    assert_eq!((&asked["author"], &asked["from"]["person"]), (&json!("peer"), &json!("alice")));

    let answer = json!({"to": "#ops", "text": "I do.", "replyTo": asked["id"]});
    worker.call("send", answer);
    let answered = lines(&mut planner, 2).remove(1);
    assert!(answered["text"].as_str().unwrap().contains(">I do.</messaging-peer-"));

    let found = planner.call("search", json!({"query": "counts"}));
    assert_eq!(found["hits"].as_array().unwrap().len(), 1);

    for (tool, arguments) in [
        ("read", json!({"with": "#ops"})),
        ("send", json!({"to": "#ops", "text": "x"})),
        ("search", json!({"query": "files", "with": "#ops"})),
    ] {
        assert_eq!(outsider.refusal(tool, arguments).as_deref(), Some("forbidden"), "{tool}");
    }
}
