//! Tests `contacts.list`, `device.list`, `device.status` and `daemon.*`.

use serde_json::json;

use super::connect;
use crate::tests::fixture::DaemonEngineFixture;
use crate::turn::input::SocketTier;

const WEEK_MS: u64 = 7 * 24 * 60 * 60 * 1000;

#[test]
fn own_sessions_come_first_and_the_others_by_address() {
    let mut engines = DaemonEngineFixture::connected(&[
        ("mia", "laptop"),
        ("alice", "b"),
        ("alice", "a"),
        ("zed", "x"),
    ]);
    for (at, name) in [(0, "two"), (0, "one"), (1, "api"), (2, "api"), (3, "zeta")] {
        engines.session(at, name, json!({}));
    }
    engines.advance(10_000);
    let conn = connect(&mut engines, 0, SocketTier::Agent);
    let contacts = engines.call(0, conn, "contacts.list", json!({})).unwrap();
    let entries = contacts["entries"].as_array().unwrap();
    let addresses: Vec<&str> =
        entries.iter().map(|entry| entry["address"].as_str().unwrap()).collect();
    assert_eq!(
        addresses,
        ["mia/one@laptop", "mia/two@laptop", "alice/api@a", "alice/api@b", "zed/zeta@x"]
    );
    assert_eq!(entries[0]["self"], true);
    assert!(entries[2].get("self").is_none());
    assert!(entries.iter().all(|entry| entry["online"] == true));
    let persons: Vec<&str> = contacts["reach"]
        .as_array()
        .unwrap()
        .iter()
        .map(|reach| reach["person"].as_str().unwrap())
        .collect();
    assert_eq!(persons, ["alice", "zed"], "of the others only");
    assert_eq!(contacts["conversations"], json!([]));
}

#[test]
fn unshared_session_details_are_not_published() {
    let mut engines = DaemonEngineFixture::connected(&[("alice", "laptop"), ("bob", "desk")]);
    let words = json!({"repo": "secret-repo", "branch": "secret-branch", "doing": "secret-doing"});
    engines.session(0, "api", words);
    engines.advance(5_000);
    let told = |engines: &mut DaemonEngineFixture, at: usize| {
        let conn = connect(engines, at, SocketTier::Agent);
        engines.call(at, conn, "contacts.list", json!({})).unwrap()["entries"][0].to_string()
    };
    for at in [0, 1] {
        assert!(!told(&mut engines, at).contains("secret"), "{at}");
    }
    engines.configure(0, |config| config.share.repo = true);
    engines.session(0, "shared", json!({"repo": "open-repo", "branch": "secret-branch"}));
    engines.advance(10_000);
    let conn = connect(&mut engines, 1, SocketTier::Agent);
    let contacts = engines.call(1, conn, "contacts.list", json!({})).unwrap().to_string();
    assert!(contacts.contains("open-repo") && !contacts.contains("secret-branch"), "{contacts}");
}

#[test]
fn a_change_of_somebodys_devices_is_shown_for_a_week() {
    let mut engines = DaemonEngineFixture::connected(&[("alice", "laptop"), ("bob", "desk")]);
    engines.session(1, "api", json!({}));
    engines.advance(10_000);
    let shown = |engines: &mut DaemonEngineFixture| {
        let conn = connect(engines, 0, SocketTier::Agent);
        let contacts = engines.call(0, conn, "contacts.list", json!({})).unwrap();
        contacts["reach"][0].get("devicesChangedAt").is_some()
    };
    assert!(shown(&mut engines));
    // Jump the clock, because simulating a week of heartbeats would add nothing.
    engines.now.wall = engines.now.wall.plus(WEEK_MS);
    assert!(!shown(&mut engines));
}

#[test]
fn offline_device_keeps_its_contact_entries() {
    let mut engines = DaemonEngineFixture::connected(&[("alice", "laptop"), ("bob", "desk")]);
    engines.session(1, "api", json!({}));
    engines.advance(10_000);
    engines.take_offline(1);
    engines.advance(1_000);
    let conn = connect(&mut engines, 0, SocketTier::Agent);
    let contacts = engines.call(0, conn, "contacts.list", json!({})).unwrap();
    let entry = &contacts["entries"][0];
    assert_eq!((&entry["online"], &entry["expect"]), (&json!(false), &json!("offline")));
}

#[test]
fn own_devices_are_current_first_and_say_how_they_ended() {
    let mut engines = DaemonEngineFixture::connected(&[
        ("alice", "laptop"),
        ("alice", "old"),
        ("alice", "server"),
        ("bob", "desk"),
    ]);
    let conn = connect(&mut engines, 0, SocketTier::Admin);
    let old = engines.machine(1);
    let server = engines.machine(2);
    engines.call(0, conn, "team.remove", json!({"machine": old})).unwrap();
    let list = engines.call(0, conn, "device.list", json!({})).unwrap();
    let devices = list["devices"].as_array().unwrap();
    assert_eq!(devices.len(), 3, "one's own only");
    assert_eq!(devices[2]["device"], json!(old));
    assert_eq!(devices[2]["removed"]["reason"], "removed");
    assert_eq!(devices[2]["removed"]["by"], json!(engines.machine(0)));
    let own = devices.iter().find(|device| device["self"] == true).unwrap();
    assert_eq!(
        (&own["label"], &own["online"], &own["vouch"]),
        (&json!("laptop"), &json!(true), &json!("roster"))
    );
    assert!(
        devices.iter().any(|device| device["device"] == json!(server) && device["current"] == true)
    );
}

#[test]
fn status_follows_membership() {
    let mut engines = DaemonEngineFixture::connected(&[("alice", "laptop"), ("bob", "desk")]);
    let conn = connect(&mut engines, 1, SocketTier::Admin);
    let status = engines.call(1, conn, "device.status", json!({})).unwrap();
    assert_eq!(
        (&status["kind"], &status["binding"], &status["person"], &status["label"]),
        (&json!("roster"), &json!("bound"), &json!("bob"), &json!("desk"))
    );
    let machine = engines.machine(1);
    let answer = engines.call(1, conn, "team.remove", json!({"machine": machine})).unwrap();
    assert_eq!(answer, json!({"machine": machine, "self": true}));
    let status = engines.call(1, conn, "device.status", json!({})).unwrap();
    assert_eq!(status["binding"], "removed");
    // A removed device can still read its mail, but cannot send.
    let key = super::padded("after");
    let params = json!({"key": key, "agent": "cli"});
    engines.call(1, conn, "session.register", params).unwrap();
    assert!(engines.call(1, conn, "inbox.list", json!({"key": key})).is_ok());
    let send = json!({"key": key, "to": "alice/api", "parts": [{"text": "t"}]});
    assert_eq!(engines.call(1, conn, "msg.send", send), Err("not_member".into()));
}

#[test]
fn health_and_status_report_this_version_and_process() {
    let mut engines = DaemonEngineFixture::connected(&[("alice", "laptop")]);
    let conn = connect(&mut engines, 0, SocketTier::Agent);
    let health = engines.call(0, conn, "daemon.health", json!({})).unwrap();
    assert_eq!(
        health,
        json!({"state": "running", "relay": "connected", "directory": "ok", "alarm": null, "busy": false,
               "version": "0.0.0", "storeSchema": 14})
    );
    let status = engines.call(0, conn, "daemon.status", json!({})).unwrap();
    assert_eq!((&status["pid"], &status["protocol"]), (&json!(7), &json!(1)));
    assert_eq!(status["team"]["role"], "admin");
    assert_eq!(status["identity"]["device"], json!(engines.machine(0)));
}

#[test]
fn contact_list_fits_the_ipc_line_limit_despite_large_presences() {
    let names =
        [("alice", "laptop"), ("bob", "desk"), ("bob", "pc"), ("bob", "srv"), ("carol", "x")];
    let mut engines = DaemonEngineFixture::connected(&names);
    let own = engines.announced_session(0, "own");
    // Unique names, and features that serialize to the maximum length.
    let feature = "\u{1}".repeat(64);
    for (at, label) in [(1, "desk"), (2, "pc"), (3, "srv"), (4, "x")] {
        let session = |n: usize| {
            json!({
            "agent": format!("s{n}"), "client": "c", "state": "idle", "tier": "pull", "since": 1})
        };
        let body = json!({
            "seq": engines.now.wall.0 * 2, "label": label, "features": vec![feature.as_str(); 16],
            "sessions": (0..256).map(session).collect::<Vec<_>>()});
        let payload = serde_json::from_value(body).unwrap();
        let env = engines.forge_presence(at, &payload);
        engines.deliver(0, &env);
    }
    assert_eq!(engines.count(0, "SELECT count(*) FROM presence WHERE length(body) > 20000"), 4);
    let list = engines.call(0, own.conn, "contacts.list", json!({})).unwrap();
    let entries = list["entries"].as_array().unwrap();
    assert_eq!(entries[0]["address"], "alice/own@laptop", "own ones first");
    assert!((100..1_024).contains(&entries.len()), "{}", entries.len());
    assert!(list.to_string().len() < messaging_ipc::line::LINE_BYTES);
}

#[test]
fn presence_of_a_later_version_is_ignored() {
    let mut engines = DaemonEngineFixture::connected(&[("alice", "laptop"), ("bob", "desk")]);
    let (alice, _) = engines.api_and_web();
    let store = engines.kill(0);
    let store = crate::tests::fixture::write(store, |tx| {
        tx.execute("UPDATE presence SET body = replace(body, '\"idle\"', '\"dreaming\"')", ())?;
        Ok(())
    });
    engines.relay.up = false;
    engines.start(0, store);
    let alice = engines.resume(&alice);
    let list = engines.call(0, alice.conn, "contacts.list", json!({})).unwrap();
    assert_eq!(list["entries"].as_array().unwrap().len(), 1);
    engines.send(&alice, "bob/web@desk", "it goes all the same");
}
