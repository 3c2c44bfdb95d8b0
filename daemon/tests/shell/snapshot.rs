//! Tests that a snapshot is taken while the engine thread keeps working.
//! Spec: §8.2 "Backups"

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use messaging_daemon_engine::LAYOUT;
use messaging_store::SqlStore;
use serde_json::{Value, json};

use super::fixture::{InProcessDaemonFixture, fresh_home, mode};

/// Returns a home with a store of tens of megabytes.
fn heavy() -> InProcessDaemonFixture {
    let (folder, home) = fresh_home();
    let mut rig = InProcessDaemonFixture::start_in(folder);
    rig.stop();
    let store = SqlStore::open(&home.join("messaging.db"), &LAYOUT, &[]).unwrap();
    store
        .write(|tx| {
            tx.execute(
                "INSERT INTO kv VALUES ('wake.pending', 'a-ticket-that-is-worth-something')",
                (),
            )?;
            tx.execute(
                "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 200)
                 INSERT INTO notices (id, category, text, at, acked_at)
                 SELECT i, 'alert', hex(randomblob(100000)), 9000000000000, NULL FROM n",
                (),
            )
        })
        .unwrap();
    drop(store);
    assert!(has_ticket(&std::fs::read(home.join("messaging.db")).unwrap()));
    rig.launch();
    rig
}

fn has_ticket(bytes: &[u8]) -> bool {
    String::from_utf8_lossy(bytes).contains("a-ticket-that-is-worth-something")
}

#[test]
fn snapshot_is_consistent_during_writes_and_blocks_no_client() {
    let rig = heavy();
    let over = AtomicBool::new(false);
    let (copy, slowest, calls) = std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            let mut admin = rig.admin();
            let key = "the-key-of-a-busy-session";
            let register = json!({"key": key, "agent": "codex", "name": "busy"});
            admin.call("session.register", &register).unwrap();
            let mut slowest = Duration::ZERO;
            let mut calls = 0;
            while !over.load(Ordering::Relaxed) {
                let began = Instant::now();
                let state = if calls % 2 == 0 { "busy" } else { "idle" };
                admin.call("session.update", &json!({"key": key, "state": state})).unwrap();
                slowest = slowest.max(began.elapsed());
                calls += 1;
            }
            (slowest, calls)
        });
        let began = Instant::now();
        let copy = rig.admin().call("daemon.snapshot", &json!({})).unwrap();
        println!("copied in {} ms", began.elapsed().as_millis());
        over.store(true, Ordering::Relaxed);
        let (slowest, calls) = writer.join().unwrap();
        (copy, slowest, calls)
    });
    println!("{calls} writes meanwhile, the slowest took {} ms", slowest.as_millis());
    assert!(calls > 0 && slowest < Duration::from_secs(5), "{slowest:?}");

    let folder = Path::new(copy["folder"].as_str().unwrap());
    assert_eq!(mode(folder), 0o700);
    for file in ["messaging.db", "manifest.json"] {
        assert_eq!(mode(&folder.join(file)), 0o600, "{file}");
    }
    let db = folder.join("messaging.db");
    assert_eq!(SqlStore::passes_integrity_check(&db, &LAYOUT), Ok(true));
    let bytes = std::fs::read(&db).unwrap();
    assert!(bytes.len() > 30_000_000);
    assert!(!has_ticket(&bytes), "a ticket is not in it");
    let manifest: Value =
        serde_json::from_slice(&std::fs::read(folder.join("manifest.json")).unwrap()).unwrap();
    assert_eq!(manifest["files"], copy["files"]);
    assert_eq!(manifest["files"][0]["bytes"], bytes.len());
    assert_eq!(
        rig.admin().call("daemon.snapshot", &json!({"done": true})),
        Ok(json!({"released": true}))
    );
    assert!(!folder.exists());
}

#[test]
fn stop_cancels_a_running_snapshot_and_removes_its_files() {
    let mut rig = heavy();
    let mut admin = rig.admin();
    admin.ask("daemon.snapshot", &json!({}));
    let began = Instant::now();
    rig.stop();
    assert!(began.elapsed() < Duration::from_secs(9), "the stop does not wait for it");
    for name in ["snapshot", "snapshot.new"] {
        assert!(!rig.home().join("run").join(name).exists(), "{name}");
    }
}

#[test]
fn file_or_symlink_at_the_snapshot_path_is_removed_and_not_followed() {
    let (folder, home) = fresh_home();
    let elsewhere = folder.path().join("elsewhere");
    std::fs::create_dir(&elsewhere).unwrap();
    std::fs::write(elsewhere.join("precious"), b"x").unwrap();
    let mut rig = InProcessDaemonFixture::start_in(folder);
    rig.stop();
    std::os::unix::fs::symlink(&elsewhere, home.join("run/snapshot")).unwrap();
    std::fs::write(home.join("run/snapshot.new"), b"not a folder").unwrap();
    rig.launch();
    assert!(rig.admin().call("daemon.snapshot", &json!({})).is_ok());
    assert!(elsewhere.join("precious").exists());
    assert_eq!(mode(&home.join("run/snapshot")), 0o700);
}
