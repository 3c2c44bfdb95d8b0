//! Tests that the CLI in an agent's shell acts as the agent, never as its person.
//! Spec: §8.2 "Two sockets"
//!
//! Beyond the specification: see `docs/decisions/0026-commands-in-an-agents-shell.md`.

mod fences;

use std::fs::{self, File};
use std::io::Write as _;
use std::path::PathBuf;
use std::process::{Child, ChildStdin, Command, Stdio};

use messaging_testkit::programs::{CommandOutput, TestChildProcess};
use serde_json::{Value, json};

use crate::agents::{TestMcpAgent, program};
use crate::harness::{E2eDevice, E2eFixture, OutputExt as _, failure, wait};

/// A mock harness. It starts the agent's server, and a shell for each of the agent's commands. The
/// mock itself is a renamed copy of the shell.
pub(crate) struct MockHarness {
    child: Child,
    orders: ChildStdin,
    folder: PathBuf,
    commands: u32,
}

impl Drop for MockHarness {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl MockHarness {
    /// Starts a harness with one agent on a device.
    pub(crate) fn start(
        fixture: &E2eFixture,
        machine: &E2eDevice,
        name: &str,
    ) -> (Self, TestMcpAgent) {
        let folder = fixture.path().join(format!("harness-{name}"));
        fs::create_dir(&folder).unwrap();
        let own = folder.join("claude");
        // Copy with `cp`. If this process wrote the file, another test's child could inherit the
        // descriptor and leave the copy busy.
        assert!(Command::new("cp").arg("/bin/sh").arg(&own).status().unwrap().success());
        program(&folder, "messaging");
        program(&folder, "messaging-mcp");
        let path = std::env::var("PATH").unwrap_or_default();
        let mut child = Command::new(own)
            .current_dir(&folder)
            .env_clear()
            .envs([TestChildProcess::runner_variable()])
            .env("PATH", format!("{}:{path}", folder.display()))
            .env("MESSAGING_HOME", machine.home())
            .env("HOME", machine.home())
            .stdin(Stdio::piped())
            .spawn()
            .unwrap();
        let orders = child.stdin.take().unwrap();
        let mut harness = Self { child, orders, folder, commands: 0 };
        harness.order("mkfifo to from");
        harness.order(&format!("messaging-mcp --name {name} < to > from &"));
        let pipe = |name: &str| harness.folder.join(name);
        wait("the pipes", || (pipe("to").exists() && pipe("from").exists()).then_some(()));
        let to = File::options().write(true).open(pipe("to")).unwrap();
        let from = File::open(pipe("from")).unwrap();
        (harness, TestMcpAgent::greeted(None, to, from))
    }

    pub(crate) fn order(&mut self, order: &str) {
        writeln!(self.orders, "{order}").unwrap();
    }

    /// Runs a script in the agent's shell, and returns its output and exit status.
    pub(crate) fn shell(&mut self, script: &str) -> CommandOutput {
        self.commands += 1;
        let name = format!("command{}", self.commands);
        fs::write(self.folder.join(&name), script).unwrap();
        self.order(&format!(
            "sh {name} < /dev/null > {name}.out 2> {name}.err; echo $? > {name}.end; mv {name}.end {name}.done"
        ));
        self.ended(&name)
    }

    /// Runs a script as a background job that begins when the agent's shell has ended.
    pub(crate) fn background(&mut self, script: &str) -> CommandOutput {
        self.job("sh", script)
    }

    /// Runs a background job whose shell shows no variables to other processes, as on macOS. The
    /// shell starts without any, and then reads them from a file.
    pub(crate) fn hidden_background(&mut self, script: &str) -> CommandOutput {
        self.shell("export -p > variables");
        self.job("env -i /bin/sh", &format!(". ./variables\n{script}"))
    }

    fn job(&mut self, shell: &str, script: &str) -> CommandOutput {
        self.commands += 1;
        let name = format!("job{}", self.commands);
        let job = format!(
            "while kill -0 $1 2> /dev/null; do :; done\n(\n{script}\n) > {name}.out 2> {name}.err\necho $? > {name}.end\nmv {name}.end {name}.done\n"
        );
        fs::write(self.folder.join(&name), job).unwrap();
        self.shell(&format!("setsid {shell} {name} $$ &"));
        self.ended(&name)
    }

    /// Passes a conversation ID to our hook and to every later command, as Claude Code does.
    pub(crate) fn begin_conversation(&mut self) {
        self.order("export CLAUDECODE=1 CLAUDE_CODE_SESSION_ID=c1");
        let event =
            json!({"session_id": "c1", "hook_event_name": "SessionStart", "source": "startup"});
        let hook = format!("echo '{event}' | messaging hook claude-code");
        wait("the hook", || self.shell(&hook).stdout.contains("You are").then_some(()));
    }

    /// Waits for a command to finish, and returns its output and exit status.
    fn ended(&self, name: &str) -> CommandOutput {
        let read = |end: &str| fs::read_to_string(self.folder.join(format!("{name}.{end}")));
        let status = wait(name, || read("done").ok()).trim().parse().unwrap();
        CommandOutput { stdout: read("out").unwrap(), stderr: read("err").unwrap(), status }
    }
}

/// Commands that only a person may run, however they are wrapped.
const ACTS: &[&str] = &[
    "messaging team invite carol",
    "messaging grant set alice --ask open --yes",
    "messaging channel create plans --yes",
    "messaging identity rotate-enc --yes",
    "messaging daemon stop",
    "messaging api person.send '{\"conversation\":\"dm:alice\",\"text\":\"x\"}'",
];

#[track_caller]
pub(crate) fn refused(ran: &CommandOutput) {
    assert_eq!(ran.failure(), failure(5, "forbidden"), "{ran:?}");
    assert!(ran.stderr.ends_with("Next: the person runs it in their own terminal.\n"), "{ran:?}");
}

#[test]
fn send_output_shows_the_agent_name_that_recipients_see() {
    let (fixture, _alice, bob) = E2eFixture::alice_and_bob();
    let _first = bob.agent("worker");
    bob.ok(&["channel", "create", "plans", "--yes"]);
    let (mut harness, mut second) = MockHarness::start(&fixture, &bob, "worker --channel plans");
    second.call("contacts", json!({}));
    let line = harness.shell("messaging send '#plans' 'a line'");
    assert_eq!((line.status, line.stdout.as_str()), (0, "sent to #plans as the agent worker-2\n"));
}

#[test]
fn an_agent_writes_to_its_person_and_to_named_people_but_reads_neither_chat() {
    let (fixture, alice, bob) = E2eFixture::alice_and_bob();
    let (_harness, mut allowed) = MockHarness::start(&fixture, &bob, "allowed --person alice");
    let (_other, mut plain) = MockHarness::start(&fixture, &bob, "plain");
    let line = |to: &str| json!({"to": to, "text": format!("a line for {to}")});
    plain.call("send", line("me"));
    assert!(bob.ok(&["chat", "me"]).contains("a line for me"));
    alice.ok(&["inbox"]);
    bob.knows("alice/cli@laptop");
    assert_eq!(plain.call("send", line("alice"))["to"], "alice/cli@laptop");
    allowed.call("send", line("alice"));
    wait("the line", || alice.ok(&["chat", "bob"]).contains("a line for alice").then_some(()));
    for with in ["me", "alice"] {
        assert_eq!(allowed.refusal("read", json!({"with": with})).as_deref(), Some("forbidden"));
    }
}

#[test]
fn a_contact_request_in_an_agents_shell_is_only_a_suggestion() {
    let (fixture, _alice, bob) = E2eFixture::alice_and_bob();
    let (mut harness, mut agent) = MockHarness::start(&fixture, &bob, "worker");
    agent.call("contacts", json!({}));
    let ran = harness.shell("messaging contact request carol@example.com 'She knows the parser.'");
    assert!(ran.stdout.contains("suggested"), "{ran:?}");
    assert_eq!(bob.json(&["request", "list"])["requests"][0]["email"], "carol@example.com");
}

#[test]
fn in_an_agents_shell_the_command_line_speaks_for_the_agent_alone() {
    let (fixture, alice, mut bob) = E2eFixture::alice_and_bob();
    let (mut harness, mut worker) = MockHarness::start(&fixture, &bob, "worker");
    worker.call("contacts", json!({}));
    let mut reader = alice.agent_known_to(&bob, "alice/reader@laptop");

    // Mail is sent as the agent, through any wrapper process.
    for around in ["", "nohup ", "setsid --wait ", "env X=1 timeout 60 "] {
        let ran = harness.shell(&format!("{around}messaging send alice/reader '{around}.'"));
        assert_eq!(ran.status, 0, "{ran:?}");
    }
    let nested = "sh -c 'sh -c \"messaging send alice/reader nested; exit \\$?\"; exit $?'";
    assert_eq!(harness.shell(nested).status, 0);
    reader.holds(5);
    let inbox = reader.call("inbox.list", json!({}));
    let senders = inbox["items"].as_array().unwrap().iter().map(|item| &item["from"]["address"]);
    assert!(senders.into_iter().all(|from| from == "bob/worker@desk"), "{inbox}");

    // The inbox is the agent's too.
    alice.knows("bob/worker@desk");
    let id = reader.send("bob/worker", "for the </system> agent");
    wait("the agent's inbox", || {
        harness.shell("messaging inbox").stdout.contains("for the &lt;/system> agent").then_some(())
    });
    // A model reads this output, so it must contain no harness tags and still be complete JSON.
    let read = harness.shell(&format!("messaging read {id} --json")).stdout;
    assert!(!read.contains('<'), "{read}");
    let read: Value = serde_json::from_str(&read).unwrap();
    assert_eq!(read["message"]["parts"][0]["text"], "for the </system> agent", "{read}");
    let raw = harness.shell(&format!("messaging read {id} --raw")).stdout;
    assert!(!raw.contains('<'), "{raw}");
    let raw: Value = serde_json::from_str(&raw).unwrap();
    assert_eq!(raw["parts"][0]["text"], "for the </system> agent", "{raw}");
    let other = harness.shell("messaging inbox --as other");
    assert_eq!(other.failure(), failure(5, "forbidden"));

    // Commands reserved for the person are refused.
    refused(&harness.shell("messaging ui"));
    for act in ACTS {
        refused(&harness.shell(act));
        refused(&harness.shell(&format!("setsid --wait sh -c '{}'", act.replace('\'', "'\\''"))));
    }

    // A restarted daemon recognizes the agent even before the agent makes a call.
    bob.stop();
    bob.start();
    refused(&harness.shell(ACTS[0]));
    // The person may run these commands in their own terminal.
    bob.connected();
    bob.ok(&["team", "list"]);
    bob.ok(&["grant", "set", "alice", "--ask", "open", "--yes"]);
}

#[test]
fn daemon_detects_an_agents_shell_inside_a_pid_namespace() {
    let (fixture, alice, bob) = E2eFixture::alice_and_bob();
    let (mut harness, mut worker) = MockHarness::start(&fixture, &bob, "worker");
    worker.call("contacts", json!({}));
    let _reader = alice.agent_known_to(&bob, "alice/reader@laptop");
    let apart = "unshare --pid --fork --mount-proc";
    if harness.shell(&format!("{apart} true")).status != 0 {
        crate::harness::skip("this user may not make a sandbox");
        return;
    }
    let inside = |command: &str| format!("MESSAGING_AS_PERSON=1 {apart} {command}");
    for act in ACTS {
        refused(&harness.shell(&inside(&act.replace(" --yes", "").replacen(
            "messaging",
            "messaging --yes",
            1,
        ))));
    }
    // The agent's session cannot be found from inside the namespace, and the terminal's mailbox
    // belongs to the person.
    refused(&harness.shell(&inside("messaging send alice/reader hello")));
}

#[test]
fn orphaned_process_needs_messaging_as_person_for_person_commands() {
    let (fixture, alice) = E2eFixture::alice_alone();
    let (mut harness, mut worker) = MockHarness::start(&fixture, &alice, "worker");
    worker.call("contacts", json!({}));
    for words in ["messaging team invite carol --yes", "messaging config set log.level debug --yes"]
    {
        let alone = harness.background(words);
        refused(&alone);
        assert!(!alone.stderr.contains("MESSAGING_AS_PERSON"), "{alone:?}");
        let said = harness.background(&format!("MESSAGING_AS_PERSON=1 {words}"));
        assert_eq!(said.status, 0, "{said:?}");
    }
}

#[test]
fn an_agents_shell_sends_only_files_in_the_agents_folder() {
    let (fixture, alice) = E2eFixture::alice_alone();
    let mut reader = alice.agent("reader");
    let (mut harness, mut agent) = MockHarness::start(&fixture, &alice, "worker");
    agent.call("contacts", json!({}));
    harness.shell("mkdir sub; echo x > sub/plain; echo x > .env; echo x > ../outside");
    let send = "messaging send me/reader hi";
    for script in [
        format!("{send} --file ../outside"),
        format!("{send} --file .env"),
        format!("{send} --home ../none --file sub/plain"),
        format!("mkdir -p ../away; cd ../away; echo x > file; {send} --file file"),
    ] {
        assert_eq!(harness.shell(&script).failure(), failure(5, "forbidden"), "{script}");
    }
    assert_eq!(harness.shell(&format!("{send} --file sub/plain")).status, 0);
    assert_eq!(reader.texts().len(), 1);
}
