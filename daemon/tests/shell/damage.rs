//! Tests a damaged store: errors at startup and while running, and a repair that keeps the readable
//! data.
//! Spec: §8.8; the repair is ours

use std::path::{Path, PathBuf};

use messaging_daemon_engine::LAYOUT;
use messaging_store::SqlStore;
use serde_json::{Value, json};

use super::fixture::{InProcessDaemonFixture, fresh_home, refusal};
use super::process::messagingd;

const PAGE: usize = 4_096;

/// Returns a home with a hundred notifications and fifty sessions, whose daemon is stopped.
fn filled() -> (InProcessDaemonFixture, PathBuf) {
    let (folder, home) = fresh_home();
    let mut rig = InProcessDaemonFixture::start_in(folder);
    rig.stop();
    let store = SqlStore::open(&home.join("messaging.db"), &LAYOUT, &[]).unwrap();
    store
        .write(|tx| {
            tx.execute(
                "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 100)
                 INSERT INTO notices (id, category, text, at) SELECT i, 'alert', printf('%01500d', i), 9000000000000 FROM n",
                (),
            )
        })
        .unwrap();
    store.checkpoint().unwrap();
    drop(store);
    (rig, home)
}

/// Overwrites the database page that contains `text`.
fn damage(home: &Path, text: &str) {
    let path = home.join("messaging.db");
    let mut bytes = std::fs::read(&path).unwrap();
    let at = bytes.windows(text.len()).position(|at| at == text.as_bytes()).unwrap();
    bytes[at / PAGE * PAGE..][..PAGE].fill(0xa5);
    std::fs::write(&path, bytes).unwrap();
}

fn repair(home: &Path) -> (Option<i32>, String, String) {
    let output = messagingd(&["--repair", "--home", home.to_str().unwrap()]).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (output.status.code(), text(output.stdout), text(output.stderr))
}

fn repaired(home: &Path) -> Value {
    let (status, stdout, stderr) = repair(home);
    assert_eq!(status, Some(0), "{stderr}");
    // Skip the test harness's own output, which comes first.
    let word = stdout.find('{').and_then(|at| stdout[at..].lines().next()).unwrap();
    serde_json::from_str(word).unwrap()
}

#[test]
fn daemon_with_a_damaged_database_reports_it_stops_and_is_repaired() {
    let (mut rig, home) = filled();
    damage(&home, &format!("{:01500}", 50));
    let damaged = std::fs::read(home.join("messaging.db")).unwrap();
    // The data needed at startup is intact, so the daemon starts and finds the damage later.
    rig.launch();
    let mut admin = rig.admin();
    assert_eq!(admin.call("notice.list", &json!({"limit": 100})), Err("internal".to_owned()));
    for _ in 0..2 {
        let status = admin.call("daemon.status", &json!({})).unwrap();
        assert_eq!(status["damaged"], true);
        assert!(admin.call("daemon.health", &json!({})).is_ok());
    }
    assert_eq!(repair(&home).0, Some(69), "not under a daemon");
    assert!(admin.call("daemon.stop", &json!({})).is_ok());
    rig.wait();

    let told = repaired(&home);
    assert_eq!(told["repaired"], true);
    assert_eq!(told["lost"], json!(["notices"]));
    let aside = home.join(told["aside"].as_str().unwrap());
    assert_eq!(std::fs::read(&aside).unwrap().len(), damaged.len(), "the old one is kept");
    assert_eq!(SqlStore::passes_integrity_check(&home.join("messaging.db"), &LAYOUT), Ok(true));
    rig.launch();
    let kept = rig.admin().call("notice.list", &json!({"limit": 100})).unwrap();
    let kept = kept["notices"].as_array().unwrap().len();
    assert!((90..100).contains(&kept), "{kept}");
    assert_eq!(rig.admin().call("daemon.status", &json!({})).unwrap().get("damaged"), None);
    rig.stop();
    assert_eq!(repaired(&home), json!({"repaired": false}), "once is enough");
}

#[test]
fn a_start_that_meets_damage_names_the_repair() {
    let (_rig, home) = filled();
    let path = home.join("messaging.db");
    let store = SqlStore::open(&path, &LAYOUT, &[]).unwrap();
    // The store names a device, but its team's roster entry cannot even be parsed.
    store
        .write(|tx| {
            let machine = "A6EHv_POEL4dcN0Y50vAmWfk1jCbpQ1fHdyGZBJVMbg";
            tx.execute("INSERT INTO kv VALUES ('identity.machine', ?1)", [machine])?;
            tx.execute("INSERT INTO roster VALUES (0, 'h', 'no entry')", ())
        })
        .unwrap();
    drop(store);
    let error = refusal(&home);
    assert_eq!(error.exit_status(), 70);
    assert_eq!(error.report().lines().next(), Some("internal: messaging.db is damaged"));
    assert_eq!(error.remedy(), "run: messaging daemon repair");
    let told = repaired(&home);
    assert_eq!((&told["repaired"], &told["rosterEntries"]), (&json!(true), &json!(0)));
}

#[test]
fn a_repair_that_died_half_way_goes_on_from_there_and_no_daemon_starts_between() {
    let (mut rig, home) = filled();
    let path = home.join("messaging.db");
    // Simulate a repair that was interrupted after it moved the old store aside, so there is no
    // store to open.
    std::fs::rename(&path, home.join("messaging.db.repaired")).unwrap();
    let error = refusal(&home);
    assert_eq!(error.remedy(), "run: messaging daemon repair");
    assert!(!path.exists(), "no empty store was made in its place");
    assert_eq!(repaired(&home)["resumed"], true);
    rig.launch();
    let kept = rig.admin().call("notice.list", &json!({"limit": 100})).unwrap();
    assert_eq!(kept["notices"].as_array().map(Vec::len), Some(100));
}

#[test]
fn repair_leaves_a_fully_unreadable_database_unchanged() {
    let (_rig, home) = filled();
    let path = home.join("messaging.db");
    let mut bytes = std::fs::read(&path).unwrap();
    bytes[PAGE..].fill(0xa5);
    std::fs::write(&path, &bytes).unwrap();
    let (status, _, stderr) = repair(&home);
    assert_eq!(status, Some(70));
    assert!(stderr.contains("no data in messaging.db is readable"), "{stderr}");
    assert!(stderr.contains("Next: restore messaging.db from a snapshot"), "{stderr}");
    assert_eq!(std::fs::read(&path).unwrap(), bytes);
}
