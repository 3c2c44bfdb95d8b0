//! Tests several users on one host: a group that may use the agent socket, and a client that may
//! not open it.
//! Spec: §8.1, §8.2 "Two sockets", §11
//!
//! Switching users needs root, so for other users these tests report that they were skipped.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use messaging_testkit::programs::{CommandOutput, TestChildProcess};
use serde_json::json;

use crate::agents::TestMcpAgent;
use crate::harness::{E2eFixture, OutputExt as _, executable, run};

/// A user and group ID that is unused on any host.
const OTHER: u32 = 412_345;

/// Puts the executable where every user can run it. Returns `None` unless running as root.
fn public(fixture: &E2eFixture) -> Option<PathBuf> {
    if !rustix::process::geteuid().is_root() {
        return None;
    }
    set_mode(fixture.path(), 0o711);
    let copy = fixture.path().join("messaging-for-all");
    fs::copy(executable(), &copy).unwrap();
    set_mode(&copy, 0o755);
    Some(copy)
}

fn set_mode(path: &Path, mode: u32) {
    fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
}

/// A folder of the other user's.
fn own_folder(fixture: &E2eFixture, name: &str) -> PathBuf {
    let folder = fixture.path().join(name);
    fs::create_dir(&folder).unwrap();
    set_mode(&folder, 0o700);
    chown(&folder, Some(OTHER), Some(OTHER)).unwrap();
    folder
}

#[test]
fn a_user_of_the_group_has_an_agent_there_and_nothing_else() {
    let (fixture, mut alice) = E2eFixture::alice_alone();
    let Some(program) = public(&fixture) else {
        crate::harness::skip("only root can be another user");
        return;
    };
    let group = rustix::process::getegid().as_raw();
    alice.stop();
    let path = alice.home().join("config.json");
    let mut config: serde_json::Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
    config["ipc"] = json!({"agentGroup": group});
    fs::write(&path, config.to_string()).unwrap();
    alice.start();

    let user = own_folder(&fixture, "other");
    let as_other = |name: &str, group: u32| -> Command {
        let mut command = TestChildProcess::command(&program, name);
        command.uid(OTHER).gid(group).current_dir("/").env("HOME", &user);
        command.env("MESSAGING_RUN", alice.home().join("run"));
        command.env("MESSAGING_DAEMON_UID", rustix::process::geteuid().as_raw().to_string());
        command
    };
    let mut member = TestMcpAgent::run(as_other("messaging-mcp", group));
    assert_eq!(member.call("contacts", json!({}))["me"]["address"], "alice/mcp@laptop");
    let mut stranger = TestMcpAgent::run(as_other("messaging-mcp", OTHER));
    let code = stranger.refusal("contacts", json!({})).unwrap();
    assert!(["forbidden", "daemon_unavailable"].contains(&code.as_str()), "{code}");
    for args in [&["status"][..], &["team", "list"], &["daemon", "stop"]] {
        let mut command = as_other("messaging", group);
        command.args(args);
        let ran = run(command, b"");
        assert_eq!(ran.failure(), (5, "forbidden".into()), "{args:?}");
    }
    for file in ["identity.json", "messaging.db", "config.json"] {
        let mut command = Command::new("cat");
        command.arg(alice.home().join(file)).uid(OTHER).gid(group).current_dir("/");
        assert_ne!(run(command, b"").status, 0, "{file}");
    }
}

#[test]
fn a_client_in_a_sandbox_says_so_and_starts_no_second_daemon() {
    let fixture = E2eFixture::new();
    let Some(program) = public(&fixture) else {
        crate::harness::skip("only root can be another user");
        return;
    };

    let home = own_folder(&fixture, "home");
    let on = |args: &[&str]| -> CommandOutput {
        let mut command = TestChildProcess::command(&program, "messaging");
        command.uid(OTHER).gid(OTHER).current_dir("/").env("HOME", &home);
        command.arg("--home").arg(&home).args(args);
        run(command, b"")
    };

    let started = on(&["daemon", "start", "--json"]);
    assert_eq!(started.status, 0, "{started:?}");
    let lock = fs::read_to_string(home.join("run/messagingd.lock")).unwrap();

    // As in a sandbox, the sockets exist but cannot be opened.
    for socket in ["admin.sock", "agent.sock"] {
        set_mode(&home.join("run").join(socket), 0o000);
    }
    let doctor = on(&["doctor", "--json"]);
    assert_eq!(doctor.status, 9, "{doctor:?}");
    assert!(doctor.stdout.contains("socket_unreachable"), "{doctor:?}");

    let second = on(&["daemon", "start"]);
    assert_ne!(second.status, 0, "{second:?}");
    assert_eq!(fs::read_to_string(home.join("run/messagingd.lock")).unwrap(), lock);

    for socket in ["admin.sock", "agent.sock"] {
        set_mode(&home.join("run").join(socket), 0o600);
    }
    assert_eq!(on(&["daemon", "stop"]).status, 0);
}
