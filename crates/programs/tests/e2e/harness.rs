//! The test harness: one relay, any number of devices with their daemons, and each device's CLI.

use std::io::{BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc;
use std::time::Duration;
use std::{fs, thread};

use messaging_testkit::programs::{
    AdminCallError, BlockingAdminClient, CommandOutput, DaemonProcess, RelayProcess,
    TestChildProcess, WAIT_TIMEOUT, until,
};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tempfile::TempDir;

/// Returns the executable that can run as any of the programs.
pub(crate) fn executable() -> &'static Path {
    Path::new(env!("CARGO_BIN_EXE_messaging"))
}

/// Creates a private folder with a path short enough for the Unix sockets inside it.
pub(crate) fn short_folder() -> TestFolder {
    let base = messaging_runtime::files::short_temp_dir();
    TestFolder(tempfile::Builder::new().prefix("m-").tempdir_in(base).unwrap())
}

/// A temporary folder whose files all vanish at once on drop.
pub(crate) struct TestFolder(TempDir);

impl TestFolder {
    pub(crate) fn path(&self) -> &Path {
        self.0.path()
    }
}

impl Drop for TestFolder {
    fn drop(&mut self) {
        // Rename first, because deleting stops at a folder in which a keeper has just written. That
        // keeper would find the rest of its home, and wait a day for the daemon.
        let renamed = self.path().with_extension("deleted");
        let _ = fs::rename(self.path(), &renamed).and_then(|()| fs::remove_dir_all(&renamed));
    }
}

#[test]
fn test_folder_vanishes_while_a_process_writes_in_any_part() {
    for busy in 0..8 {
        let folder = short_folder();
        let root = folder.path().to_owned();
        let parts: Vec<_> = (0..8).map(|part| root.join(part.to_string())).collect();
        for part in &parts {
            fs::create_dir(part).unwrap();
            for file in 0..50 {
                fs::write(part.join(format!("old-{file}")), "").unwrap();
            }
        }

        let is_dropped = AtomicBool::new(false);
        thread::scope(|scope| {
            scope.spawn(|| {
                for file in (0..).take_while(|_| !is_dropped.load(Ordering::SeqCst)) {
                    let _ = fs::write(parts[busy].join(format!("new-{file}")), "");
                }
            });
            wait("the first write", || parts[busy].join("new-0").exists().then_some(()));
            drop(folder);
            is_dropped.store(true, Ordering::SeqCst);
        });
        assert!(!root.exists(), "{busy}");
    }
}

/// Polls `look` until it returns a value.
#[track_caller]
pub(crate) fn wait<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> T {
    until(what, WAIT_TIMEOUT, || Ok(look())).unwrap()
}

/// A relay and a folder for the devices' homes.
pub(crate) struct E2eFixture {
    pub(crate) relay: RelayProcess,
    folder: TestFolder,
}

impl E2eFixture {
    /// Starts a relay on which anyone may create a team.
    pub(crate) fn new() -> Self {
        Self::with(&[])
    }

    /// Starts a relay with additional flags.
    pub(crate) fn with(flags: &[&str]) -> Self {
        let folder = short_folder();
        let relay =
            RelayProcess::start(executable(), &folder.path().join("relay.db"), flags).unwrap();
        Self { relay, folder }
    }

    /// Starts a relay and Alice's `laptop`, which creates a team.
    pub(crate) fn alice_alone() -> (Self, E2eDevice) {
        let fixture = Self::new();
        let alice = fixture.founder("alice", "laptop");
        (fixture, alice)
    }

    /// Starts a relay and the team of [`Self::two`].
    pub(crate) fn alice_and_bob() -> (Self, E2eDevice, E2eDevice) {
        let fixture = Self::new();
        let (alice, bob) = fixture.two();
        (fixture, alice, bob)
    }

    /// Like `alice_and_bob`, but with no grants in either direction.
    pub(crate) fn strangers() -> (Self, E2eDevice, E2eDevice) {
        let (fixture, alice) = Self::alice_alone();
        let bob = fixture.stranger(&alice, "bob", "desk");
        (fixture, alice, bob)
    }

    pub(crate) fn path(&self) -> &Path {
        self.folder.path()
    }

    /// Starts a device that is in no team.
    pub(crate) fn machine(&self, name: &str) -> E2eDevice {
        E2eDevice::at(&self.folder.path().join(name))
    }

    /// Starts a device that creates a team on this relay.
    pub(crate) fn founder(&self, person: &str, label: &str) -> E2eDevice {
        let machine =
            E2eDevice::with_empty_database(&self.path().join(format!("{person}-{label}")));
        let url = self.relay.url();
        let create = ["team", "create", "--relay", &url, "--name", "garden", "--person", person];
        machine.ok(&[&create[..], &["--label", label]].concat());
        machine
    }

    /// Starts a device that joins a team by an invite, with no grants in either direction.
    pub(crate) fn stranger(&self, admin: &E2eDevice, person: &str, label: &str) -> E2eDevice {
        let machine =
            E2eDevice::with_empty_database(&self.path().join(format!("{person}-{label}")));
        let ticket = admin.ok(&["team", "invite", person, "--yes"]);
        assert_eq!(machine.join(&ticket, label).status, 0);
        machine
    }

    /// Like `stranger`, but also lets agents ask and write in both directions.
    pub(crate) fn guest(&self, admin: &E2eDevice, person: &str, label: &str) -> E2eDevice {
        let machine = self.stranger(admin, person, label);
        admin.welcome(person);
        machine.welcome_all();
        machine
    }

    /// Starts a further device of Bob's, with no grants. It and his `desk` confirm each other.
    pub(crate) fn bobs_phone(&self, admin: &E2eDevice, desk: &E2eDevice) -> E2eDevice {
        let phone = self.stranger(admin, "bob", "phone");
        phone.confirm(desk);
        desk.confirm(&phone);
        phone
    }

    /// Two persons in one team.
    pub(crate) fn two(&self) -> (E2eDevice, E2eDevice) {
        let alice = self.founder("alice", "laptop");
        let bob = self.guest(&alice, "bob", "desk");
        (alice, bob)
    }
}

/// A device: its home, and its daemon while that runs.
pub(crate) struct E2eDevice {
    home: PathBuf,
    daemon: Option<DaemonProcess>,
}

impl E2eDevice {
    /// Starts the daemon of a home.
    pub(crate) fn at(home: &Path) -> Self {
        let daemon = Some(DaemonProcess::start(executable(), home).unwrap());
        Self { home: home.to_owned(), daemon }
    }

    /// Does the same faster, for a new home in a test that is not about the first start.
    pub(crate) fn with_empty_database(home: &Path) -> Self {
        let daemon = Some(DaemonProcess::start_with_empty_database(executable(), home).unwrap());
        Self { home: home.to_owned(), daemon }
    }

    /// Starts the daemon of a home with additional environment variables.
    pub(crate) fn with(home: &Path, variables: &[(&'static str, String)]) -> Self {
        let mut machine = Self::at(home);
        machine.daemon().set_variables(variables);
        machine.stop();
        machine.start();
        machine
    }

    pub(crate) fn home(&self) -> &Path {
        &self.home
    }

    pub(crate) fn daemon(&mut self) -> &mut DaemonProcess {
        self.daemon.as_mut().expect("the daemon runs")
    }

    pub(crate) fn stop(&mut self) {
        self.daemon().stop().unwrap();
    }

    pub(crate) fn kill(&mut self) {
        self.daemon().kill().unwrap();
    }

    pub(crate) fn start(&mut self) {
        self.daemon().restart().unwrap();
    }

    /// Starts the daemon again, and waits until it is connected to its relay.
    pub(crate) fn start_connected(&mut self) {
        self.start();
        self.connected();
    }

    /// Runs `messaging` on this home.
    pub(crate) fn run(&self, args: &[&str]) -> CommandOutput {
        self.fed(b"", args)
    }

    /// Runs `messaging` on this home with `stdin` as its input.
    pub(crate) fn fed(&self, stdin: &[u8], args: &[&str]) -> CommandOutput {
        run(command(&self.home, args), stdin)
    }

    /// Runs a command that must succeed, and returns its stdout.
    #[track_caller]
    pub(crate) fn ok(&self, args: &[&str]) -> String {
        let ran = self.run(args);
        assert_eq!(ran.status, 0, "{args:?}: {ran:?}");
        ran.stdout
    }

    /// Runs a command with `--json` that must succeed, and returns the parsed output.
    #[track_caller]
    pub(crate) fn json(&self, args: &[&str]) -> Value {
        let text = self.ok(&[args, &["--json"]].concat());
        assert_eq!(text.lines().count(), 1, "one document on one line: {text}");
        serde_json::from_str(&text).unwrap()
    }

    /// Runs a command that must fail, and returns its exit status and error code.
    #[track_caller]
    pub(crate) fn fails(&self, args: &[&str]) -> (i32, String) {
        self.run(args).failure()
    }

    pub(crate) fn join(&self, ticket: &str, label: &str) -> CommandOutput {
        self.fed(ticket.as_bytes(), &["team", "join", "--label", label])
    }

    pub(crate) fn fingerprint(&self) -> String {
        self.json(&["device", "status"])["fingerprint"].as_str().unwrap().to_owned()
    }

    /// Waits until this device knows the other, and confirms it.
    pub(crate) fn confirm(&self, other: &Self) {
        let confirm = ["device", "confirm", &other.fingerprint(), "--yes"];
        wait("the new device", || (self.run(&confirm).status == 0).then_some(()));
    }

    pub(crate) fn ipc(&self) -> BlockingAdminClient {
        BlockingAdminClient::connect(&self.home).unwrap().expect("the daemon answers")
    }

    /// Makes one call on the admin socket, which must succeed.
    #[track_caller]
    pub(crate) fn call(&self, method: &str, params: Value) -> Value {
        self.ipc()
            .call(method, &params)
            .unwrap()
            .unwrap_or_else(|error| panic!("{method}: {error}"))
    }

    /// Waits until this device knows `person`, then allows requests from their agents, and lets its own write to them
    /// unseen. Your own agents need no grant.
    pub(crate) fn welcome(&self, person: &str) {
        let mut ipc = self.ipc();
        let open = json!({"subject": {"person": person}, "ask": "open"});
        let is_colleague = wait(person, || match ipc.call("grant.set", &open).unwrap() {
            Ok(_) => Some(true),
            Err(refused) if refused.code == "invalid_request" => Some(false),
            Err(_) => None,
        });
        if is_colleague {
            self.let_agents_write_to(person);
        }
    }

    /// Gives a standing yes for what this device's agents write to `person`.
    pub(crate) fn let_agents_write_to(&self, person: &str) {
        self.ok(&["grant", "set", person, "--send", "open", "--yes"]);
    }

    /// Allows requests from the agents of every team member.
    pub(crate) fn welcome_all(&self) {
        let list = self.call("team.list", json!({}));
        for member in list["members"].as_array().unwrap() {
            self.welcome(member["person"].as_str().unwrap());
        }
    }

    /// Wakes the daemon to skip its reconnect backoff, and waits until it is connected to its
    /// relay.
    pub(crate) fn connected(&self) {
        let mut ipc = self.ipc();
        ipc.call("daemon.woke", &json!({})).unwrap().unwrap();
        wait("a link to the relay", || {
            let health = ipc.call("daemon.health", &json!({})).unwrap().unwrap();
            (health["relay"] == "connected").then_some(())
        });
    }

    /// Waits until this device knows the agent at `address`.
    pub(crate) fn knows(&self, address: &str) -> Value {
        let mut ipc = self.ipc();
        wait(address, || {
            let found = ipc.call("contacts.list", &json!({})).unwrap().unwrap();
            found["entries"].as_array()?.iter().find(|entry| entry["address"] == address).cloned()
        })
    }

    /// Waits until this device's roster satisfies `look`.
    pub(crate) fn roster(&self, what: &str, look: impl Fn(&Value) -> bool) -> Value {
        let mut ipc = self.ipc();
        wait(what, || {
            let list = ipc.call("team.list", &json!({})).unwrap().unwrap();
            look(&list).then_some(list)
        })
    }

    /// Registers an agent session that is subscribed to events.
    pub(crate) fn agent(&self, name: &str) -> E2eAgentSession {
        self.agent_of_kind("codex", name)
    }

    /// Registers the agent that `address` names, and waits until `peer` knows it by that address.
    pub(crate) fn agent_known_to(&self, peer: &Self, address: &str) -> E2eAgentSession {
        let agent = self.agent(address.split(['/', '@']).nth(1).unwrap());
        peer.knows(address);
        agent
    }

    /// Registers a terminal session, which the loop guard does not limit.
    pub(crate) fn terminal(&self, name: &str) -> E2eAgentSession {
        self.agent_of_kind("cli", name)
    }

    fn agent_of_kind(&self, kind: &str, name: &str) -> E2eAgentSession {
        self.registered(json!({"agent": kind, "name": name}))
    }

    /// Registers a session with these parameters.
    pub(crate) fn registered(&self, mut register: Value) -> E2eAgentSession {
        let name = register["name"].as_str().unwrap().to_owned();
        let key = format!("the-key-of-the-session-{name}");
        let mut ipc = self.ipc();
        register["key"] = json!(key);
        let registered = ipc.call("session.register", &register).unwrap().unwrap();
        assert_eq!(registered["name"], name);
        let mut agent = E2eAgentSession { ipc, key };
        agent.call("events.subscribe", json!({}));
        agent
    }

    /// Returns the stages of a message sent from the terminal's mailbox.
    pub(crate) fn stages(&self, id: &str) -> Vec<String> {
        stages(&self.json(&["read", id]))
    }
}

/// A session on a connection of its own.
pub(crate) struct E2eAgentSession {
    pub(crate) ipc: BlockingAdminClient,
    key: String,
}

impl E2eAgentSession {
    /// Calls a method as this session.
    pub(crate) fn try_call(
        &mut self,
        method: &str,
        mut params: Value,
    ) -> Result<Value, AdminCallError> {
        params["key"] = json!(self.key);
        self.ipc.call(method, &params).unwrap()
    }

    #[track_caller]
    pub(crate) fn call(&mut self, method: &str, params: Value) -> Value {
        self.try_call(method, params).unwrap_or_else(|error| panic!("{method}: {error}"))
    }

    pub(crate) fn try_send(&mut self, to: &str, text: &str) -> Result<Value, AdminCallError> {
        let sent = self.try_call("msg.send", json!({"to": to, "parts": [{"text": text}]}))?;
        Ok(sent["results"][0].clone())
    }

    /// Sends a text and returns its envelope ID.
    #[track_caller]
    pub(crate) fn send(&mut self, to: &str, text: &str) -> String {
        let sent = self.try_send(to, text).unwrap_or_else(|error| panic!("{to}: {error}"));
        sent["envelopeId"].as_str().unwrap().to_owned()
    }

    /// Sends a text, waits until it reaches `stage`, and returns its envelope ID.
    #[track_caller]
    pub(crate) fn send_until(&mut self, to: &str, text: &str, stage: &str) -> String {
        let id = self.send(to, text);
        self.reaches(&id, stage);
        id
    }

    /// Returns the next event of this type, skipping others.
    #[track_caller]
    pub(crate) fn event(&mut self, kind: &str) -> Value {
        loop {
            let event = self.ipc.event(WAIT_TIMEOUT).unwrap();
            let event = event.unwrap_or_else(|| panic!("no {kind} event came"));
            if event["type"] == kind {
                return event;
            }
        }
    }

    /// Returns the events that are queued or arrive within a moment.
    pub(crate) fn events_left(&mut self) -> Vec<Value> {
        std::iter::from_fn(|| self.ipc.event(Duration::from_millis(20)).unwrap()).collect()
    }

    /// Waits until a sent message reaches `stage`, and returns all its stages.
    #[track_caller]
    pub(crate) fn reaches(&mut self, id: &str, stage: &str) -> Vec<String> {
        wait(&format!("{id} at {stage}"), || {
            let stages = stages(&self.call("item.read", json!({"id": id})));
            (stages.last().unwrap() == stage).then_some(stages)
        })
    }

    /// The texts of the inbox, in the order of arrival. Up to 200.
    pub(crate) fn texts(&mut self) -> Vec<String> {
        let page = self.call("inbox.list", json!({"limit": 200}));
        let text = |item: &Value| item["preview"].as_str().unwrap().to_owned();
        page["items"].as_array().unwrap().iter().rev().map(text).collect()
    }

    /// Waits until the inbox has at least `count` messages.
    #[track_caller]
    pub(crate) fn holds(&mut self, count: usize) -> Vec<String> {
        wait(&format!("{count} messages"), || {
            let texts = self.texts();
            (texts.len() >= count).then_some(texts)
        })
    }
}

/// Returns the stages of a sent item, oldest first.
pub(crate) fn stages(sent: &Value) -> Vec<String> {
    assert_eq!(sent["kind"], "sent");
    let stage = |step: &Value| step["stage"].as_str().unwrap().to_owned();
    sent["history"].as_array().unwrap().iter().map(stage).collect()
}

/// Builds a `messaging` command for a home, isolated from the real user's settings.
pub(crate) fn command(home: &Path, args: &[&str]) -> Command {
    let mut command = TestChildProcess::command(executable(), "messaging");
    command.arg("--home").arg(home).args(args).env("HOME", home).env("NO_COLOR", "1");
    command
}

/// Runs a command with `stdin` as its input.
pub(crate) fn run(mut command: Command, stdin: &[u8]) -> CommandOutput {
    CommandOutput::run(&mut command, stdin).unwrap()
}

/// Reads the result of a command.
pub(crate) trait OutputExt {
    /// Returns a failure's exit status and error code. Stderr must have two lines: the error code,
    /// then the suggested next step.
    fn failure(&self) -> (i32, String);
}

impl OutputExt for CommandOutput {
    #[track_caller]
    fn failure(&self) -> (i32, String) {
        assert_ne!(self.status, 0, "{self:?}");
        let lines: Vec<&str> = self.stderr.lines().collect();
        let [first, next] = lines[..] else { panic!("not two lines: {self:?}") };
        assert!(next.starts_with("Next: "), "{self:?}");
        let (code, _) = first.split_once(": ").unwrap_or_else(|| panic!("no code: {self:?}"));
        (self.status, code.to_owned())
    }
}

/// A running command that streams events with `--json`.
pub(crate) struct StreamingCliProcess {
    child: Child,
    told: mpsc::Receiver<Value>,
}

impl StreamingCliProcess {
    pub(crate) fn of(machine: &E2eDevice, args: &[&str]) -> Self {
        let mut command = command(machine.home(), &[args, &["--json"]].concat());
        let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().unwrap();
        let stdout = child.stdout.take().unwrap();
        let (tell, told) = mpsc::channel();
        thread::spawn(move || {
            for line in BufReader::new(stdout).lines().map_while(Result::ok) {
                let _ = tell.send(serde_json::from_str(&line).unwrap());
            }
        });
        Self { child, told }
    }

    /// Returns the next event that satisfies `look`.
    #[track_caller]
    pub(crate) fn until(&self, what: &str, mut look: impl FnMut(&Value) -> bool) -> Value {
        loop {
            let told = self.told.recv_timeout(WAIT_TIMEOUT).unwrap_or_else(|_| panic!("no {what}"));
            if look(&told) {
                return told;
            }
        }
    }

    /// Interrupts the command as Ctrl-C does, and returns its exit status.
    pub(crate) fn interrupt(&mut self) -> Option<i32> {
        let pid = Pid::from_child(&self.child);
        kill_process(pid, Signal::INT).unwrap();
        self.child.wait().unwrap().code()
    }
}

impl Drop for StreamingCliProcess {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Builds an expected failure, to compare with [`OutputExt::failure`].
pub(crate) fn failure(status: i32, code: &str) -> (i32, String) {
    (status, code.to_owned())
}

/// Reports a test that cannot run here. Bypasses the runner's output capture, so that `.ci/run` can
/// list it.
pub(crate) fn skip(why: &str) {
    let _ = writeln!(std::io::stderr(), "skipped: {why}");
}
