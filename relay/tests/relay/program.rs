//! The program itself: flags, exit statuses, signals.
//! Spec: §7

use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use serde_json::Value;
use tempfile::TempDir;

/// Returns a command for the program, without any `MESSAGING_` variables.
pub(crate) fn program() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_messaging-relay"));
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with("MESSAGING_") {
            command.env_remove(name);
        }
    }
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

/// Starts a relay on a free port. Returns the process, its log, and its `relay.listening` event.
fn start(db: &Path) -> (Child, BufReader<std::process::ChildStderr>, Value) {
    let mut child = program().args(["--listen", "127.0.0.1:0", "--db"]).arg(db).spawn().unwrap();
    let mut log = BufReader::new(child.stderr.take().unwrap());
    let mut line = String::new();
    log.read_line(&mut line).unwrap();
    (child, log, serde_json::from_str(&line).unwrap())
}

#[test]
fn signal_ends_the_relay_with_0_and_a_final_log_line() {
    for signal in ["TERM", "INT"] {
        let folder = TempDir::new().unwrap();
        let (mut child, log, listening) = start(&folder.path().join("relay.db"));
        assert_eq!(listening["event"], "relay.listening");
        assert_eq!(listening["level"], "info");
        assert!(listening["relay"].as_str().unwrap().starts_with("ws://127.0.0.1:"), "{listening}");
        assert!(
            Command::new("sh")
                .args(["-c", &format!("kill -s {signal} {}", child.id())])
                .status()
                .unwrap()
                .success()
        );
        assert_eq!(child.wait().unwrap().code(), Some(0));
        let last = log.lines().last().unwrap().unwrap();
        assert_eq!(serde_json::from_str::<Value>(&last).unwrap()["event"], "relay.stopped");
    }
}

#[test]
fn a_taken_address_and_a_foreign_store_are_refused_with_1() {
    let folder = TempDir::new().unwrap();
    let (mut child, _log, listening) = start(&folder.path().join("relay.db"));
    let address = listening["address"].as_str().unwrap();
    let output = program()
        .args(["--listen", address, "--db"])
        .arg(folder.path().join("b.db"))
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(1));
    let line: Value = serde_json::from_slice(&output.stderr).unwrap();
    assert_eq!((&line["event"], &line["at"]), (&"relay.fatal".into(), &"listen".into()), "{line}");
    assert!(
        Command::new("sh")
            .args(["-c", &format!("kill {}", child.id())])
            .status()
            .unwrap()
            .success()
    );
    assert_eq!(child.wait().unwrap().code(), Some(0));

    let foreign = folder.path().join("foreign.db");
    std::fs::write(&foreign, "not a database, and nobody else's business to change").unwrap();
    let output =
        program().args(["--listen", "127.0.0.1:0", "--db"]).arg(&foreign).output().unwrap();
    assert_eq!(output.status.code(), Some(1));
    let line: Value = serde_json::from_slice(&output.stderr).unwrap();
    assert_eq!(
        (&line["event"], &line["reason"]),
        (&"relay.store_refused".into(), &"not_a_database".into()),
        "{line}"
    );
    assert_eq!(
        std::fs::read_to_string(&foreign).unwrap(),
        "not a database, and nobody else's business to change"
    );
}

#[cfg(unix)]
#[test]
fn a_database_is_served_by_one_relay_and_read_beside_it() {
    let folder = TempDir::new().unwrap();
    let db = folder.path().join("relay.db");
    let (mut child, _log, _) = start(&db);
    let output = program().args(["--listen", "127.0.0.1:0", "--db"]).arg(&db).output().unwrap();
    assert_eq!(output.status.code(), Some(1));
    let line: Value = serde_json::from_slice(&output.stderr).unwrap();
    assert_eq!(
        (&line["event"], &line["at"], &line["error"]),
        (&"relay.fatal".into(), &"store".into(), &"in_use".into()),
        "{line}"
    );

    let beside = |args: &[&str]| program().args(args).arg("--db").arg(&db).output().unwrap();
    let copy = folder.path().join("copy.db");
    let output = beside(&["backup", "--to", copy.to_str().unwrap()]);
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    let output = beside(&["check-config", "--listen", "127.0.0.1:0"]);
    assert_eq!(output.status.code(), Some(0), "{output:?}");

    // A killed relay leaves nothing that blocks the next start.
    child.kill().unwrap();
    child.wait().unwrap();
    let (mut child, _log, listening) = start(&db);
    assert_eq!(listening["event"], "relay.listening", "{listening}");
    child.kill().unwrap();
    child.wait().unwrap();
}

#[cfg(unix)]
#[test]
fn past_its_file_size_limit_a_write_fails_and_nothing_is_killed() {
    let folder = TempDir::new().unwrap();
    let relay = env!("CARGO_BIN_EXE_messaging-relay");
    let output = Command::new("sh")
        .args(["-c", r#"ulimit -f 0 && exec "$0" --listen 127.0.0.1:0 --db "$1""#, relay])
        .arg(folder.path().join("relay.db"))
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    let line: Value = serde_json::from_slice(&output.stderr).unwrap();
    assert_eq!(line["event"], "relay.fatal", "{line}");
}

#[cfg(unix)]
#[test]
fn failed_keygen_leaves_no_file_and_can_be_repeated() {
    let folder = TempDir::new().unwrap();
    let key = folder.path().join("epoch.jwk");
    let relay = env!("CARGO_BIN_EXE_messaging-relay");
    let output = Command::new("sh")
        .args(["-c", r#"ulimit -f 0 && exec "$0" keygen "$1""#, relay])
        .arg(&key)
        .output()
        .unwrap();
    assert!(!output.status.success() && !key.exists(), "{output:?}");
    let output = program().arg("keygen").arg(&key).output().unwrap();
    assert_eq!(output.status.code(), Some(0), "{output:?}");
}

#[test]
fn bad_flags_exit_with_2_and_flags_override_the_environment() {
    let output = program().args(["--max-teams", "0"]).output().unwrap();
    assert_eq!(output.status.code(), Some(2));
    let output = program().env("MESSAGING_RELAY_MAX_TEAMS", "0").output().unwrap();
    assert_eq!(output.status.code(), Some(2));
    let output = program()
        .args(["--max-teams", "1", "--version"])
        .env("MESSAGING_RELAY_MAX_TEAMS", "0")
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(0));
    let version = String::from_utf8(output.stdout).unwrap();
    assert!(version.ends_with("(store schema 1, protocol messaging/1)\n"), "{version}");
    let output = program().args(["--directory", "on"]).output().unwrap();
    assert_eq!(output.status.code(), Some(2), "a flag of another release is not ignored");
}
