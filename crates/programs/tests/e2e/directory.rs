//! Tests a key directory as users see it: accounts, devices, people, and messages between persons
//! and agents.
//! Spec: §15.8, §15.9, §11
//!
//! A directory builds at most one epoch every five seconds, and adding or removing a device waits
//! for one. Each test is therefore a long scenario that batches as much as possible into each
//! epoch.

mod daily;

use std::collections::BTreeSet;
use std::process::Command;
use std::thread;

use messaging_testkit::programs::{CommandOutput, DirectoryProcess};
use serde_json::{Value, json};

use crate::agents::{TestMcpAgent, program};
use crate::harness::{E2eDevice, TestFolder, executable, failure, short_folder, wait};

/// A directory and a folder for the devices' homes.
struct DirectoryE2eFixture {
    directory: DirectoryProcess,
    folder: TestFolder,
}

impl DirectoryE2eFixture {
    fn new() -> Self {
        Self::with(&[])
    }

    /// Starts a directory with additional relay flags.
    fn with(flags: &[&str]) -> Self {
        let folder = short_folder();
        let directory = DirectoryProcess::start_with(executable(), folder.path(), flags).unwrap();
        Self { directory, folder }
    }

    /// Starts a device that belongs to no team or directory.
    fn machine(&self, name: &str) -> E2eDevice {
        E2eDevice::with_empty_database(&self.folder.path().join(name))
    }

    /// Starts one signed-in device for each pair of account and label.
    fn residents<const N: usize>(&self, who: [(&str, &str); N]) -> [E2eDevice; N] {
        let relay = self.directory.relay.host();
        let machines = who.map(|(account, label)| {
            let machine = self.machine(&format!("{account}-{label}"));
            let login = ["login", &relay, "--yes", "--label", label, "--no-wait"];
            let start = machine.json(&login);
            let code = start["userCode"].as_str().unwrap();
            assert!(self.directory.decide(code, Some(account)), "{start}");
            machine
        });
        for machine in &machines {
            let state = machine.json(&["login", "status", "--wait", "60"]);
            assert_eq!(state["state"], "done", "{state}");
            settled(machine);
        }
        machines
    }

    /// Runs a command and approves every sign-in that it requests.
    fn signing(&self, account: &str, machine: &E2eDevice, args: &[&str]) -> CommandOutput {
        let mut ipc = machine.ipc();
        let mut decided = BTreeSet::new();
        thread::scope(|scope| {
            let running = scope.spawn(|| machine.run(args));
            wait("the end of the command", || {
                let state =
                    ipc.call("device.login.status", &json!({"waitMs": 0})).unwrap().unwrap();
                if let Some(code) = state["userCode"].as_str()
                    && decided.insert(code.to_owned())
                {
                    assert!(self.directory.decide(code, Some(account)), "{state}");
                }
                running.is_finished().then_some(())
            });
            running.join().unwrap()
        })
    }

    /// Starts a coding agent's MCP server on a device.
    fn agent(&self, machine: &E2eDevice, name: &str) -> TestMcpAgent {
        let mut command = Command::new(program(self.folder.path(), "messaging-mcp"));
        command.args(["--name", name, "--home"]).arg(machine.home());
        TestMcpAgent::run(command)
    }
}

/// Waits until a device's keys are in the directory, and returns its identity.
fn settled(machine: &E2eDevice) -> Value {
    let mut ipc = machine.ipc();
    wait("an identity", || {
        let status = ipc.call("daemon.status", &json!({})).unwrap().unwrap();
        status.get("identity").cloned()
    })
}

/// Returns the ID of the device's person.
fn person(machine: &E2eDevice) -> String {
    settled(machine)["person"].as_str().unwrap().to_owned()
}

/// Waits until a conversation has a message with this text.
#[track_caller]
fn arrives(machine: &E2eDevice, with: &str, text: &str) {
    wait(text, || {
        let page: Value =
            serde_json::from_str(&machine.run(&["chat", with, "--json"]).stdout).ok()?;
        page["lines"].as_array()?.iter().any(|line| line["text"] == text).then_some(())
    });
}

/// The labels of a person's current devices, in order.
fn devices(machine: &E2eDevice) -> Vec<String> {
    let list = machine.json(&["device", "list"]);
    let current = list["devices"].as_array().unwrap().iter().filter(|one| one["current"] == true);
    let mut labels: Vec<_> = current.map(|one| one["label"].as_str().unwrap().to_owned()).collect();
    labels.sort();
    labels
}

#[test]
fn persons_of_a_directory_find_each_other_write_and_share_a_channel_and_their_agents_a_task() {
    let mut fixture = DirectoryE2eFixture::new();
    let [alice, bob] = fixture.residents([("alice", "laptop"), ("bob", "desk")]);
    let found = alice.json(&["people", "search", "bo"])["persons"].clone();
    assert_eq!(found[0]["email"], "bob@example.org", "{found}");
    let shown = alice.ok(&["people", "show", "bob@example.org"]);
    assert!(shown.contains("Organisation\texample.org"), "{shown}");

    assert_eq!(alice.ok(&["send", "bob", "Lunch?"]), "sent to bob\n");
    arrives(&bob, "alice", "Lunch?");
    bob.ok(&["send", "alice@example.org", "At noon."]);
    arrives(&alice, "bob", "At noon.");
    alice.ok(&["channel", "create", "ops", "bob"]);
    alice.ok(&["send", "#ops", "Deploying now."]);
    arrives(&bob, "#ops", "Deploying now.");

    bob.ok(&["grant", "set", "alice", "--ask", "open", "--send", "open", "--yes"]);
    alice.ok(&["grant", "set", "bob", "--send", "open", "--yes"]);
    let mut planner = fixture.agent(&alice, "planner");
    let mut worker = fixture.agent(&bob, "worker");
    let found = planner.call("contacts", json!({"query": "bo"}));
    assert_eq!(found["persons"][0]["handle"], "bob", "{found}");
    let address = format!("{}/worker@desk", person(&bob));
    planner.knows(&address);
    let ask = json!({"to": "bob/worker", "text": "Run the tests.", "ask": true});
    let task = planner.call("send", ask)["taskId"].clone();
    wait("the request", || worker.call("inbox", json!({}))["items"].get(0).cloned());
    worker.call("task_update", json!({"taskId": task, "state": "completed", "text": "All green."}));
    let done = wait("the result", || {
        let listed = planner.call("tasks", json!({"role": "mine", "state": "done"}));
        listed["tasks"].get(0).cloned()
    });
    assert_eq!(done["taskId"], task);

    // A handle that was looked up before resolves without the directory.
    fixture.directory.relay.stop().unwrap();
    let is_offline = || alice.call("daemon.status", json!({}))["relay"]["state"] != "connected";
    wait("the relay to be missed", || is_offline().then_some(()));
    assert_eq!(planner.call("send", json!({"to": "bob/worker", "text": "Later."}))["to"], address);
    assert_eq!(alice.json(&["send", "bob/worker", "Later."])["to"], address);
}

#[test]
fn a_persons_devices_come_by_a_link_go_by_a_sign_in_change_their_keys_and_end_with_the_account() {
    let fixture = DirectoryE2eFixture::new();
    let [laptop] = fixture.residents([("alice", "laptop")]);
    let server = fixture.machine("server");
    let relay = fixture.directory.relay.host();
    let link = ["link", &relay, "--yes", "--label", "server", "--kind", "server", "--no-wait"];
    let link = server.json(&link);
    let answers =
        format!("{}\n{}\n", link["link"].as_str().unwrap(), link["sas"].as_str().unwrap());
    let ran = laptop.fed(answers.as_bytes(), &["device", "add"]);
    assert!(ran.stderr.contains(&format!("messaging link ws://{relay}")), "{ran:?}");
    assert_eq!((ran.status, ran.stdout.as_str()), (0, "approved server\n"), "{ran:?}");
    assert!(ran.stderr.contains(link["fingerprint"].as_str().unwrap()), "{ran:?}");
    let old = settled(&server)["device"].clone();
    wait("both devices", || (devices(&laptop) == ["laptop", "server"]).then_some(()));

    // A device that was approved by link cannot remove other devices.
    assert_eq!(server.fails(&["device", "remove", "laptop", "--yes"]), failure(5, "forbidden"));
    let ran = fixture.signing("alice", &laptop, &["device", "remove", "server", "--yes"]);
    assert_eq!((ran.status, ran.stdout.as_str()), (0, "removed server\n"), "{ran:?}");
    wait("its end", || {
        (server.call("device.status", json!({}))["binding"] == "removed").then_some(())
    });
    for args in [&["login"][..], &["link"], &["send", "alice", "x"]] {
        assert_eq!(server.fails(args), failure(4, "unknown_device"), "{args:?}");
    }

    let before = settled(&laptop)["device"].clone();
    let ran = fixture.signing("alice", &laptop, &["replace", "--yes", "--json"]);
    assert_eq!(ran.status, 0, "{ran:?}");
    let replaced: Value = serde_json::from_str(&ran.stdout).unwrap();
    assert_eq!((&replaced["state"], &replaced["predecessor"]), (&json!("done"), &before));
    assert!(settled(&laptop)["device"] != before && before != old);
    assert_eq!(devices(&laptop), ["laptop"]);

    assert_eq!(laptop.fails(&["erase", "--yes"]), failure(2, "invalid_request"));
    let ran = fixture.signing("alice", &laptop, &["erase", "--yes-erase-my-account"]);
    assert_eq!((ran.status, ran.stdout.as_str()), (0, "erased your account\n"), "{ran:?}");
    wait("its end", || {
        (laptop.call("device.status", json!({}))["binding"] == "removed").then_some(())
    });
}

#[test]
fn failed_login_reports_the_cause_and_one_next_step() {
    let fixture = DirectoryE2eFixture::new();
    let machine = fixture.machine("new");
    let relay = fixture.directory.relay.host();
    assert_eq!(machine.fails(&["login"]), failure(2, "invalid_request"));
    assert_eq!(machine.fails(&["login", "127.0.0.1:1"]), failure(7, "directory_unavailable"));
    assert_eq!(machine.fails(&["login", "bob@example.org"]), failure(2, "invalid_request"));
    let teams = messaging_testkit::programs::RelayProcess::start(
        executable(),
        &fixture.folder.path().join("teams.db"),
        &[],
    );
    let teams = teams.unwrap().host();
    assert_eq!(machine.fails(&["login", &teams, "--yes"]), failure(7, "directory_unavailable"));

    let start = machine.json(&["login", &relay, "--yes", "--no-wait"]);
    // Logging in to the same relay again is allowed, but not to a different one.
    let again = machine.json(&["login", &relay, "--no-wait"]);
    assert_ne!(start["userCode"], again["userCode"]);
    assert_eq!(machine.fails(&["login", "relay.example"]), failure(1, "invalid_state"));
    assert!(fixture.directory.decide(again["userCode"].as_str().unwrap(), None));
    let ran = machine.run(&["login", "status", "--wait", "60"]);
    assert_eq!(ran.status, 4, "{ran:?}");
    assert!(ran.stdout.contains("login_denied") && ran.stderr.starts_with("Next: "), "{ran:?}");
    let said = machine.ok(&["status"]);
    assert!(said.contains("not signed in; run `messaging login`"), "{said}");
    assert_eq!(machine.run(&["doctor"]).status, 0);

    fixture.directory.issuer.with(|service, _| service.faults.down = true);
    assert_eq!(machine.fails(&["login"]), failure(7, "jelly_unavailable"));
}

#[test]
fn a_file_crosses_a_directory_and_goes_when_its_sender_is_erased() {
    let fixture = DirectoryE2eFixture::new();
    let [alice, bob] = fixture.residents([("alice", "laptop"), ("bob", "desk")]);
    let (path, bytes) = crate::files::sample(fixture.folder.path(), "photo.png", 500_000);
    let id =
        alice.json(&["send", &person(&bob), "--file", &path])["id"].as_str().unwrap().to_owned();
    assert_eq!(crate::files::saved(&bob, &id, "photo.png"), bytes);
    assert_eq!(fixture.signing("alice", &alice, &["erase", "--yes-erase-my-account"]).status, 0);
    wait("no files", || {
        crate::files::names(&fixture.folder.path().join("relay.db-files")).is_empty().then_some(())
    });
}
