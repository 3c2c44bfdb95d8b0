//! Tests two versions on one device: which daemon is restarted, by whom, and that nothing is lost.
//! Spec: §8.2 "Hello", §8.8, §8.1
//!
//! A build with debug assertions can report a different version, with no other change in behavior.

use serde_json::json;

use crate::harness::{E2eDevice, E2eFixture, run, short_folder, wait};

const OLD: &str = "0.0.9";

/// Restarts a device's daemon so that it reports another version.
fn pretend(machine: &mut E2eDevice, release: &str) {
    machine.stop();
    machine.daemon().set_variables(&[("MESSAGING_TEST_RELEASE", release.to_owned())]);
    machine.start();
}

#[test]
fn persons_first_command_restarts_an_older_daemon_and_loses_no_mail() {
    let (_fixture, mut alice, bob) = E2eFixture::alice_and_bob();
    pretend(&mut alice, OLD);
    alice.connected();
    let mut desk = bob.terminal("desk");
    let mut api = alice.terminal("api");
    bob.knows("alice/api@laptop");
    alice.knows("bob/desk@desk");
    for n in 0..20 {
        desk.send("alice/api", &format!("in {n}"));
        api.send("bob/desk", &format!("out {n}"));
    }
    let doctor = alice.run(&["doctor"]);
    assert!(doctor.stdout.contains(OLD), "{doctor:?}");
    assert!(doctor.stdout.contains("Next: run `messaging daemon restart`."), "{doctor:?}");

    // Mail keeps arriving while the daemon is down.
    desk.send("alice/api", "in the middle");
    let first = alice.run(&["inbox"]);
    let note = format!("Restarted the daemon, to upgrade it from version {OLD} to ");
    assert!(first.status == 0 && first.stderr.contains(&note), "{first:?}");
    desk.send("alice/api", "in the end");
    assert_eq!(alice.json(&["status"])["status"]["version"], env!("CARGO_PKG_VERSION"));
    alice.connected();
    let mut api = alice.terminal("api");
    let texts = api.holds(22);
    let told: Vec<String> = (0..20).map(|n| format!("in {n}")).collect();
    assert_eq!(texts[..20], told[..]);
    assert_eq!(texts[20..], ["in the middle", "in the end"], "in order, once each");
    assert_eq!(desk.holds(20).len(), 20);
    alice.ok(&["daemon", "stop"]);
}

#[test]
fn older_daemon_keeps_running_if_this_version_could_not_start() {
    let (_fixture, mut alice) = E2eFixture::alice_alone();
    pretend(&mut alice, OLD);
    std::fs::write(alice.home().join("config.json"), r#"{"log": {"level": "loud"}}"#).unwrap();

    let ran = alice.run(&["inbox"]);
    assert!(ran.status != 0 && ran.stderr.contains("log.level"), "{ran:?}");
    assert!(ran.stderr.contains(&format!("still runs version {OLD}")), "{ran:?}");
    assert_eq!(alice.call("daemon.status", json!({}))["version"], OLD);
}

#[test]
fn a_worker_of_one_version_is_stopped_by_and_reports_to_the_next() {
    let (_fixture, mut alice) = E2eFixture::alice_alone();
    alice.ok(&["spawn", "--name", "w", "--", "tail", "-f", "/dev/null"]);
    pretend(&mut alice, "9.9.9");
    let mut terminal = alice.terminal("other");
    terminal.call("worker.stop", json!({"names": ["w"]}));
    let waited = terminal.call("worker.wait", json!({"names": ["w"], "waitMs": 20_000}));
    assert_eq!(waited["workers"][0]["result"]["reason"], "stopped");
}

#[test]
fn downgrade_to_the_previous_version_keeps_the_mail() {
    let (_fixture, mut alice, bob) = E2eFixture::alice_and_bob();
    let mut desk = bob.agent("desk");
    for release in ["9.9.9", OLD, "9.9.9"] {
        pretend(&mut alice, release);
        alice.connected();
        let mut api = alice.agent("api");
        alice.knows("bob/desk@desk");
        api.send("bob/desk", release);
    }
    assert_eq!(desk.holds(3), ["9.9.9", OLD, "9.9.9"]);
}

#[test]
fn newer_daemon_is_refused_and_never_replaced() {
    let folder = short_folder();
    let mut machine = E2eDevice::at(&folder.path().join("home"));
    pretend(&mut machine, "9.9.9");
    let pid = machine.daemon().process().unwrap().pid();
    std::thread::scope(|scope| {
        for args in [&["daemon", "start"][..], &["status"], &["inbox"]] {
            let home = folder.path().join("home");
            scope.spawn(move || {
                let ran = run(crate::harness::command(&home, args), b"");
                assert!(ran.status == 3 && ran.stderr.contains("9.9.9"), "{ran:?}");
            });
        }
    });
    let status = machine.call("daemon.status", json!({}));
    assert_eq!((status["pid"].as_u64(), &status["version"]), (Some(pid.into()), &json!("9.9.9")));
    wait("it runs on", || machine.daemon().process().unwrap().is_running().unwrap().then_some(()));
}
