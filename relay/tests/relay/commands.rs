//! Tests the subcommands as an operator runs them.
//! Spec: §7 "HTTP", §8.8

use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::path::Path;
use std::process::Output;

use messaging_core::code::Code;
use messaging_wire::{ClientFrame, RecvAck, RelayFrame};
use serde_json::Value;
use tempfile::TempDir;

use crate::harness::{RelayTestDevice, RelayTestTeam, TestRelay, WebSocketTestClient, soon};
use crate::program::program;

fn run(args: &[&str]) -> Output {
    program().args(args).output().unwrap()
}

/// Asserts that a command exited with `status`, and returns its standard output.
#[track_caller]
fn said(output: &Output, status: i32) -> String {
    assert_eq!(output.status.code(), Some(status), "{output:?}");
    String::from_utf8(output.stdout.clone()).unwrap()
}

/// Returns the standard error of a failed command.
fn complaint(output: &Output) -> String {
    String::from_utf8(output.stderr.clone()).unwrap()
}

#[test]
fn each_setting_is_shown_with_its_source() {
    let folder = TempDir::new().unwrap();
    let db = folder.path().join("relay.db");
    let args = ["check-config", "--listen", "127.0.0.1:0", "--db", db.to_str().unwrap()];
    let output = program().args(args).env("MESSAGING_RELAY_MAX_TEAMS", "7").output().unwrap();
    let text = said(&output, 0);
    let row = |name: &str| {
        let line = text.lines().find(|line| line.starts_with(&format!("{name} "))).unwrap();
        line.split_whitespace().skip(1).collect::<Vec<_>>().join(" ")
    };
    assert_eq!(row("listen"), "127.0.0.1:0 --listen");
    assert_eq!(row("max-teams"), "7 MESSAGING_RELAY_MAX_TEAMS");
    assert_eq!(row("max-connections"), "8192 default");
    assert!(text.contains("no device is allowed to create a team"), "{text}");
    assert!(text.ends_with("The relay would start.\n"), "{text}");
    assert!(!db.exists(), "it changes nothing");

    let output = program().args(args).args(["--json", "--genesis-allow", "any"]).output().unwrap();
    let object: Value = serde_json::from_str(&said(&output, 0)).unwrap();
    assert_eq!(object["ok"], true);
    let of = |name: &str| {
        object["settings"].as_array().unwrap().iter().find(|s| s["name"] == name).unwrap()
    };
    assert_eq!(
        (&of("genesis-allow")["value"], &of("genesis-allow")["from"]),
        (&"any".into(), &"flag".into())
    );
    assert_eq!(of("max-teams")["from"], "default");
}

#[test]
fn check_config_warns_about_non_fatal_problems() {
    let folder = TempDir::new().unwrap();
    let other = TcpListener::bind("127.0.0.1:0").unwrap();
    let output = program()
        .args(["check-config", "--listen", "127.0.0.1:0", "--trusted-proxy", "0.0.0.0/0", "--db"])
        .arg(folder.path().join("relay.db"))
        .args(["--metrics", &other.local_addr().unwrap().to_string()])
        .env("MESSAGING_RELAY_GENESIS_ALOW", "any")
        .output()
        .unwrap();
    let text = said(&output, 0);
    for note in [
        "the --metrics address is in use",
        "--trusted-proxy covers every address",
        "unknown setting MESSAGING_RELAY_GENESIS_ALOW.",
    ] {
        assert!(text.contains(note), "{note}: {text}");
    }
}

#[test]
fn one_address_for_clients_and_metrics_is_refused() {
    let address = "127.0.0.1:9464";
    let output = run(&["check-config", "--listen", address, "--metrics", address]);
    said(&output, 2);
    assert!(complaint(&output).contains("cannot serve metrics"), "{output:?}");
}

#[test]
fn check_config_exits_2_for_settings_the_relay_would_refuse() {
    let folder = TempDir::new().unwrap();
    let foreign = folder.path().join("foreign.db");
    std::fs::write(&foreign, "not a database").unwrap();
    let nowhere = folder.path().join("missing/relay.db");
    let db = folder.path().join("relay.db");
    let [foreign, nowhere, db] = [&foreign, &nowhere, &db].map(|path| path.to_str().unwrap());
    for (args, why) in [
        (["--listen", "0.0.0.0:0", "--db", db], "--relay-id"),
        (["--listen", "192.0.2.1:0", "--relay-id", "wss://relay.example"], "cannot listen"),
        (["--listen", "127.0.0.1:0", "--db", foreign], "not a database"),
        (["--listen", "127.0.0.1:0", "--db", nowhere], "cannot open the database"),
        (["--db", db, "--max-teams", "0"], "--max-teams"),
        (["--db", db, "--genesis-allow", "anyone"], "--genesis-allow"),
    ] {
        let served = program().args(args).output().unwrap();
        assert!(matches!(served.status.code(), Some(1 | 2)), "serving refuses it too: {served:?}");
        let checked = program().arg("check-config").args(args).output().unwrap();
        assert_eq!(checked.status.code(), Some(2), "{checked:?}");
        assert!(complaint(&checked).contains(why), "{why}: {checked:?}");
    }
    let output = run(&["check-config", "--json", "--listen", "127.0.0.1:0", "--db", foreign]);
    let object: Value = serde_json::from_str(&said(&output, 2)).unwrap();
    assert_eq!(object["ok"], false);
    assert!(object["refused"].as_str().unwrap().contains("not a database"), "{object}");
}

/// Also checks that queued mail is in the backup, and that a relay restored from it delivers the
/// mail.
#[tokio::test(flavor = "multi_thread")]
async fn backup_is_made_while_the_relay_runs_and_can_be_served() {
    let (relay, team, mut admin, bob, link) = TestRelay::with_two_members().await;
    drop(link);
    assert!(matches!(admin.next().await, RelayFrame::Peer(_)));
    let (id, env) = team.mail(&team.admin, &bob, "before the copy");
    admin.send(&ClientFrame::Send(env)).await;
    assert!(matches!(admin.next().await, RelayFrame::Ack(acked) if acked == id));

    let folder = TempDir::new().unwrap();
    let copy = folder.path().join("relay.db");
    backed_up(&relay.db, &copy).await;
    let (later, env) = team.mail(&team.admin, &bob, "after the copy");
    admin.send(&ClientFrame::Send(env)).await;
    assert!(matches!(admin.next().await, RelayFrame::Ack(acked) if acked == later));

    let restored = TestRelay::on(folder, |_| {}).await;
    let mut link = WebSocketTestClient::login(&restored, &team.id, &bob.identity).await;
    match link.next().await {
        RelayFrame::Deliver(deliver) => assert_eq!(deliver.env["id"], id.to_string()),
        other => panic!("{other:?}"),
    }
}

/// Checks what docs/operators/relay.md says about restoring an outdated backup.
#[tokio::test(flavor = "multi_thread")]
async fn relay_restored_from_an_old_backup_repeats_mail_and_lacks_later_members() {
    let (relay, mut team, mut admin, bob, mut link) = TestRelay::with_two_members().await;
    let (id, env) = team.mail(&team.admin, &bob, "taken after the copy");
    admin.send(&ClientFrame::Send(env)).await;
    assert!(matches!(admin.next().await, RelayFrame::Ack(acked) if acked == id));
    let folder = TempDir::new().unwrap();
    backed_up(&relay.db, &folder.path().join("relay.db")).await;

    assert!(matches!(link.next().await, RelayFrame::Deliver(_)));
    link.send(&ClientFrame::RecvAck(RecvAck { id, from: Some(team.admin.id()) })).await;
    link.settle().await;
    let carol = RelayTestDevice::new("carol", "tower");
    team.add(&mut admin, &carol).await;
    let later = RelayTestTeam::found(&relay).await;

    let restored = TestRelay::on(folder, |_| {}).await;
    // The recipient already has this envelope, and recognizes the duplicate by its id.
    let mut link = WebSocketTestClient::login(&restored, &team.id, &bob.identity).await;
    assert!(
        matches!(link.next().await, RelayFrame::Deliver(again) if again.env["id"] == id.to_string())
    );
    // Members have seen a roster entry that the restored relay lacks.
    let mut admin = WebSocketTestClient::login(&restored, &team.id, &team.admin.identity).await;
    let (_, env) = team.mail(&team.admin, &bob, "of a later head");
    admin.send(&ClientFrame::Send(env)).await;
    loop {
        match admin.next().await {
            RelayFrame::Nack(nack) => break assert_eq!(nack.code, Code::RosterConflict),
            RelayFrame::Peer(_) => {}
            other => panic!("{other:?}"),
        }
    }
    for (team, identity) in [(&team.id, &carol.identity), (&later.id, &later.admin.identity)] {
        let (mut client, challenge) = WebSocketTestClient::dial(&restored).await;
        client.hello(&challenge, team, identity).await;
        assert_eq!(client.refused().await, (Code::NotMember, Some(4001)));
    }
}

async fn backed_up(db: &Path, to: &Path) {
    let [db, to] = [db, to].map(|path| path.to_str().unwrap().to_owned());
    let line = soon(tokio::task::spawn_blocking(move || {
        let text = said(&run(&["backup", "--db", &db, "--to", &to]), 0);
        assert!(text.ends_with("verified\n"), "{text}");
        // A backup is never overwritten.
        let again = run(&["backup", "--db", &db, "--to", &to]);
        said(&again, 2);
        complaint(&again)
    }));
    assert!(line.await.unwrap().contains("exists"));
}

#[test]
fn backup_refuses_a_foreign_or_missing_database() {
    let folder = TempDir::new().unwrap();
    let path = |name: &str| folder.path().join(name).to_str().unwrap().to_owned();
    std::fs::write(path("foreign.db"), "not a database").unwrap();
    for from in ["foreign.db", "missing.db"] {
        let output = run(&["backup", "--db", &path(from), "--to", &path("copy.db")]);
        said(&output, 2);
        assert!(complaint(&output).contains("--db"), "{output:?}");
    }
    assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 1, "nothing is left behind");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_health_check_needs_no_other_program() {
    let relay = TestRelay::start().await;
    let address = relay.address.to_string();
    let asked = tokio::task::spawn_blocking(move || {
        let up = said(&run(&["health", "--listen", &address]), 0);
        let ready = said(&run(&["health", "--ready", "--listen", &address]), 0);
        // An address that nobody listens on.
        let free = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().to_string();
        let down = run(&["health", "--listen", &free]);
        said(&down, 1);
        (up, ready, complaint(&down))
    });
    let (up, ready, down) = soon(asked).await.unwrap();
    assert_eq!((up.as_str(), ready.as_str()), ("ok\n", "ok\n"));
    assert!(down.contains("no relay answers") && down.contains("\nNext: "), "{down}");
}

#[test]
fn numbers_come_from_the_metrics_of_a_running_relay() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let serving = std::thread::spawn(move || {
        for body in ["relay_ready 1\n", "relay_ready 1\n", "<html>"] {
            let (mut socket, _) = listener.accept().unwrap();
            let mut request = [0; 256];
            let n = socket.read(&mut request).unwrap();
            assert!(request[..n].starts_with(b"GET /metrics "));
            write!(socket, "HTTP/1.1 200 OK\r\ncontent-type: text/plain\r\n\r\n{body}").unwrap();
        }
    });
    let text = said(&run(&["stats", "--metrics", &address]), 0);
    assert!(text.starts_with("ready         yes\n"), "{text}");
    let output = program()
        .args(["stats", "--json"])
        .env("MESSAGING_RELAY_METRICS", &address)
        .output()
        .unwrap();
    let object: Value = serde_json::from_str(&said(&output, 0)).unwrap();
    assert_eq!(object[0]["name"], "relay_ready");
    let output = run(&["stats", "--metrics", &address]);
    said(&output, 1);
    assert!(complaint(&output).contains("does not serve metrics"), "{output:?}");
    serving.join().unwrap();
    said(&run(&["stats"]), 2);
}
