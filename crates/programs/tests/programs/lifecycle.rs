//! The real daemon, started and stopped by the command line.

use std::io::{BufRead as _, BufReader};
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Stdio;

use messaging_client::testing::private_home;
use serde_json::Value;

use crate::run::{OutputExt as _, clean, messaging, on, ran};

/// A guard that stops the home's daemon when the test ends, even on failure.
struct DaemonStopGuard<'a>(&'a Path);

impl Drop for DaemonStopGuard<'_> {
    fn drop(&mut self) {
        let _ = clean(&messaging()).arg("--home").arg(self.0).args(["daemon", "stop"]).output();
    }
}

#[test]
fn a_daemon_is_started_once_and_stopped_wholly() {
    let home = private_home();
    let home = home.path();
    let _running = DaemonStopGuard(home);
    let started = on(home, &["daemon", "start", "--json"]);
    assert_eq!(started.status, 0, "{started:?}");
    assert_eq!(started.json()["started"], true);
    let pid = started.json()["pid"].as_u64().unwrap();
    let again = on(home, &["daemon", "start", "--json"]);
    assert_eq!(
        (again.json()["started"].as_bool(), again.json()["pid"].as_u64()),
        (Some(false), Some(pid))
    );
    let status = on(home, &["status", "--json"]);
    assert_eq!(status.json()["status"]["pid"].as_u64(), Some(pid));
    let doctor = on(home, &["doctor", "--json"]);
    assert_eq!((doctor.status, doctor.json()["ok"].as_bool()), (0, Some(true)), "{doctor:?}");
    let logs = on(home, &["daemon", "logs", "--json"]);
    assert!(logs.stdout.lines().count() > 0 && logs.stdout.contains("daemon.start"), "{logs:?}");
    let restarted = on(home, &["daemon", "restart", "--json"]);
    assert_eq!(restarted.json()["started"], true, "{restarted:?}");
    let pid = restarted.json()["pid"].as_u64().unwrap();
    let stopped = on(home, &["daemon", "stop", "--json"]);
    assert_eq!((stopped.status, stopped.json()["pid"].as_u64()), (0, Some(pid)));
    assert!(!home.join("run/messagingd.lock").exists() && !home.join("run/admin.sock").exists());
    assert_eq!(on(home, &["daemon", "stop"]).stdout, "not running\n");
    assert_eq!(on(home, &["doctor"]).status, 9);
}

#[test]
fn a_status_that_is_watched_goes_on_after_a_restart() {
    let home = private_home();
    let home = home.path();
    let _running = DaemonStopGuard(home);
    let started = on(home, &["daemon", "start", "--json"]).json()["pid"].as_u64();
    let mut watch = clean(&messaging());
    watch.arg("--home").arg(home).args(["status", "--watch", "--json", "--quiet"]);
    let mut watch = watch.stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(watch.stdout.take().unwrap()).lines();
    let mut shown = || {
        let line = lines.next().expect("it ended").unwrap();
        serde_json::from_str::<Value>(&line).unwrap()["status"]["pid"].as_u64()
    };
    assert_eq!(shown(), started);
    let again = on(home, &["daemon", "restart", "--json"]).json()["pid"].as_u64();
    // Some output from the old daemon may still be in flight.
    assert!((0..10).any(|_| shown() == again));
    watch.kill().unwrap();
    watch.wait().unwrap();
}

#[test]
fn a_restart_with_invalid_settings_leaves_the_daemon_running() {
    let home = private_home();
    let home = home.path();
    let _running = DaemonStopGuard(home);
    let pid = on(home, &["daemon", "start", "--json"]).json()["pid"].clone();
    for (text, cause) in [(r#"{"workers":{"max":300}}"#, "up to 100"), ("{", "not JSON")] {
        std::fs::write(home.join("config.json"), text).unwrap();
        assert!(on(home, &["daemon", "restart"]).stderr.contains(cause), "{text}");
        assert_eq!(on(home, &["status", "--json"]).json()["status"]["pid"], pid);
    }
}

#[test]
fn a_home_that_cannot_be_used_is_refused_in_the_daemons_own_words() {
    let home = private_home();
    std::fs::write(home.path().join("config.json"), r#"{"log":{"level":"loud"}}"#).unwrap();
    let ran = on(home.path(), &["daemon", "start"]);
    assert_ne!(ran.status, 0);
    assert!(
        ran.stderr.starts_with("invalid_request: ") && ran.stderr.contains("log.level"),
        "{ran:?}"
    );
    assert!(ran.stderr.lines().last().unwrap().starts_with("Next: "));
    // `doctor` names the cause before it suggests a start.
    let ran = on(home.path(), &["doctor"]);
    let first = ran.stdout.lines().find(|line| line.starts_with("Next: "));
    assert_eq!(first, Some("Next: run `messaging config check`."), "{ran:?}");
}

#[test]
fn one_executable_is_every_program() {
    let folder = tempfile::tempdir().unwrap();
    let version = env!("CARGO_PKG_VERSION");
    for (name, start) in [
        ("messaging", format!("messaging {version}")),
        ("Messaging.EXE", format!("messaging {version}")),
        ("messagingd", format!("messagingd {version} (store schema")),
        ("messaging-relay", format!("messaging-relay {version} (store schema")),
        ("messaging-mcp", format!("messaging-mcp {version}")),
    ] {
        let link = folder.path().join(name);
        symlink(env!("CARGO_BIN_EXE_messagingd"), &link).unwrap();
        let ran = ran(clean(&link).arg("--version"));
        assert_eq!(ran.status, 0, "{name}: {ran:?}");
        assert!(ran.stdout.starts_with(&start), "{name}: {}", ran.stdout);
    }
    let home = private_home();
    let mut command = clean(Path::new(env!("CARGO_BIN_EXE_messagingd")));
    let status = ran(command.args(["cli", "status", "--home"]).arg(home.path()));
    assert_eq!(status.status, 3, "{status:?}");
    assert!(status.stderr.starts_with("daemon_unavailable: "));
    let ran = ran(clean(&folder.path().join("messaging-mcp")).arg("--serve-nothing"));
    assert_eq!(ran.status, 64);
    let ran = crate::run::ran(&mut clean(&folder.path().join("messaging-mcp")));
    // The MCP server's stdin was closed before it received anything.
    assert_eq!((ran.status, ran.stdout.as_str()), (0, ""));
}
