//! Tests two versions on one device: what a client reports on a version mismatch, and the one
//! command that fixes it.
//! Spec: §8.2 "Hello", §8.8, §8.1
//!
//! A build with debug assertions can report a different version, with no other change in behavior.

use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use serde_json::json;

use crate::harness::{House, Machine, failure, run, short_folder, wait};

const OLD: &str = "0.0.9";

/// Restarts a device's daemon so that it reports another version.
fn pretend(machine: &mut Machine, release: &str) {
    machine.stop();
    machine.daemon().set_variables(&[("MESSAGING_TEST_RELEASE", release.to_owned())]);
    machine.start();
}

/// Returns the longest time during `act` in which no daemon answered on the socket.
fn absence(home: &Path, act: impl FnOnce()) -> Duration {
    let socket = home.join("run/admin.sock");
    let over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let watch = scope.spawn(|| {
            let mut last = Instant::now();
            let mut longest = Duration::ZERO;
            while !over.load(Ordering::Relaxed) {
                let greeted = UnixStream::connect(&socket).is_ok_and(|mut stream| {
                    use std::io::Read as _;
                    stream.set_read_timeout(Some(Duration::from_secs(5))).unwrap();
                    matches!(stream.read(&mut [0; 16]), Ok(read) if read > 0)
                });
                if greeted {
                    longest = longest.max(last.elapsed());
                    last = Instant::now();
                } else {
                    std::thread::yield_now();
                }
            }
            longest.max(last.elapsed())
        });
        act();
        over.store(true, Ordering::Relaxed);
        watch.join().unwrap()
    })
}

#[test]
fn a_client_of_another_release_says_the_one_step_and_it_loses_nothing() {
    let house = House::new();
    let (mut alice, bob) = house.two();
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
    let calls: [&[&str]; 4] =
        [&["status"], &["inbox"], &["send", "bob/desk", "x"], &["daemon", "start"]];
    for args in calls {
        let ran = alice.run(args);
        assert_eq!(ran.failure(), failure(3, "daemon_mismatch"), "{args:?}");
        assert!(ran.stderr.contains(OLD), "{ran:?}");
        assert!(ran.stderr.ends_with("Next: run `messaging daemon restart`.\n"), "{ran:?}");
    }
    let doctor = alice.run(&["doctor"]);
    assert_eq!(doctor.status, 9);
    assert!(doctor.stdout.contains("Next: run `messaging daemon restart`."), "{doctor:?}");

    let away = absence(alice.home(), || {
        // Mail keeps arriving while the daemon is down.
        desk.send("alice/api", "in the middle");
        alice.ok(&["daemon", "restart"]);
        desk.send("alice/api", "in the end");
    });
    println!("nobody answered for {} ms", away.as_millis());
    assert!(away < Duration::from_secs(10), "{away:?}");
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
fn a_worker_of_one_version_is_stopped_by_and_reports_to_the_next() {
    let house = House::new();
    let mut alice = house.founder("alice", "laptop");
    alice.ok(&["spawn", "--name", "w", "--", "tail", "-f", "/dev/null"]);
    pretend(&mut alice, "9.9.9");
    let mut terminal = alice.terminal("other");
    terminal.call("worker.stop", json!({"names": ["w"]}));
    let waited = terminal.call("worker.wait", json!({"names": ["w"], "waitMs": 20_000}));
    assert_eq!(waited["workers"][0]["result"]["reason"], "stopped");
}

#[test]
fn a_release_goes_back_to_the_one_before_with_its_mail() {
    let house = House::new();
    let (mut alice, bob) = house.two();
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
fn of_many_who_find_another_release_none_replaces_it_unasked() {
    let folder = short_folder();
    let mut machine = Machine::at(&folder.path().join("home"));
    pretend(&mut machine, OLD);
    let pid = machine.daemon().process().unwrap().pid();
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                let args = ["daemon", "start"];
                let ran = run(crate::harness::command(&folder.path().join("home"), &args), b"");
                assert_eq!(ran.failure(), failure(3, "daemon_mismatch"));
            });
        }
    });
    let status = machine.call("daemon.status", json!({}));
    assert_eq!((status["pid"].as_u64(), &status["version"]), (Some(pid.into()), &json!(OLD)));
    wait("it runs on", || machine.daemon().process().unwrap().is_running().unwrap().then_some(()));
}
