//! Tests that only one snapshot of the home is held at a time, and that it is released
//! automatically.
//! Spec: §8.2 "Backups"

use messaging_ipc::methods::daemon::SnapshotFile;
use messaging_store::{FaultPlan, StoreError, StoreFaultMode};
use serde_json::{Value, json};

use super::faults::for_each_fault;
use super::fixture::{CONN, DaemonEngineFixture};
use crate::turn::input::{CompletedSnapshot, DaemonInput};

const HOUR_MS: u64 = 3_600_000;

fn engines() -> DaemonEngineFixture {
    let mut engines = DaemonEngineFixture::homeless();
    engines.admin(0);
    engines
}

fn ask(engines: &mut DaemonEngineFixture, params: Value) -> String {
    let id = engines.begin(0, CONN, "daemon.snapshot", params);
    engines.settle();
    id
}

/// Reports to the engine that the snapshot in progress has completed or failed.
fn ends(engines: &mut DaemonEngineFixture, whole: bool) {
    let token = engines.daemons[0].copying.expect("a copy is being made");
    let files = vec![SnapshotFile { name: "messaging.db".into(), bytes: 7, sha256: "ab".into() }];
    let copied = whole.then(|| CompletedSnapshot { folder: "/home/run/snapshot".into(), files });
    engines.input(0, DaemonInput::Snapshotted { token, copied });
}

#[test]
fn snapshot_is_reported_when_complete_with_its_expiry() {
    let mut engines = engines();
    let id = ask(&mut engines, json!({}));
    assert!(engines.answer(0, &id).is_none(), "it is not whole yet");
    let at = engines.now.wall;
    engines.skip(5_000);
    ends(&mut engines, true);
    let held = engines.answer(0, &id).unwrap().unwrap();
    let until = engines.now.wall.plus(HOUR_MS);
    assert_eq!(
        held,
        json!({
            "folder": "/home/run/snapshot", "at": at, "until": until, "storeSchema": 14,
            "files": [{"name": "messaging.db", "bytes": 7, "sha256": "ab"}],
        })
    );
}

#[test]
fn one_snapshot_is_held_at_a_time_and_released_on_request() {
    let mut engines = engines();
    assert_eq!(
        engines.call(0, CONN, "daemon.snapshot", json!({"done": true})),
        Ok(json!({"released": false}))
    );
    let first = ask(&mut engines, json!({}));
    for params in [json!({}), json!({"done": true})] {
        let early = engines.call(0, CONN, "daemon.snapshot", params);
        assert_eq!(early, Err("invalid_state".to_owned()));
    }
    ends(&mut engines, true);
    assert!(engines.answer(0, &first).unwrap().is_ok());
    let second = engines.call(0, CONN, "daemon.snapshot", json!({}));
    assert_eq!(second, Err("invalid_state".to_owned()));
    let done = engines.call(0, CONN, "daemon.snapshot", json!({"done": true}));
    assert_eq!(done, Ok(json!({"released": true})));
    assert!(engines.daemons[0].copying.is_none());
    ask(&mut engines, json!({}));
    assert!(engines.daemons[0].copying.is_some(), "and the next one begins");
}

#[test]
fn snapshot_is_released_after_an_hour_or_when_the_daemon_stops() {
    let mut engines = engines();
    ask(&mut engines, json!({}));
    ends(&mut engines, true);
    engines.advance(HOUR_MS - 1);
    assert!(engines.daemons[0].copying.is_some());
    engines.advance(1);
    assert!(engines.daemons[0].copying.is_none());

    let under_way = ask(&mut engines, json!({}));
    engines.input(0, DaemonInput::Stop);
    assert!(engines.daemons[0].copying.is_none());
    assert_eq!(engines.answer(0, &under_way), Some(Err("daemon_unavailable".to_owned())));
}

#[test]
fn failed_snapshot_is_reported_and_a_new_one_can_start() {
    let mut engines = engines();
    let id = ask(&mut engines, json!({}));
    ends(&mut engines, false);
    assert_eq!(engines.answer(0, &id), Some(Err("internal".to_owned())));
    let id = ask(&mut engines, json!({}));
    ends(&mut engines, true);
    assert!(engines.answer(0, &id).unwrap().is_ok());
}

#[test]
fn lost_transaction_leaves_no_snapshot_blocking_the_next() {
    let mut engines = engines();
    // The per-minute sweep is due and writes in the call's turn, so that turn's commit fails.
    engines.skip(61_000);
    let faults = FaultPlan::nth(0, StoreFaultMode::Lost, StoreError::Full);
    engines.set_faults(0, faults);
    let id = ask(&mut engines, json!({}));
    engines.set_faults(0, FaultPlan::none());
    assert_eq!(engines.answer(0, &id), Some(Err("internal".to_owned())));
    engines.advance(120_000);
    ask(&mut engines, json!({}));
    assert!(engines.daemons[0].copying.is_some());
}

#[test]
fn no_failed_write_leaves_a_snapshot_that_nobody_knows_of() {
    for expires in [false, true] {
        for_each_fault(|faults| {
            let mut engines = engines();
            let id = ask(&mut engines, json!({}));
            if expires {
                ends(&mut engines, true);
            }
            engines.skip(if expires { HOUR_MS } else { 61_000 });
            engines.set_faults(0, faults.clone());
            if expires {
                engines.input(0, DaemonInput::Tick);
            } else {
                ends(&mut engines, true);
            }

            let steps = engines.heal_store(0);
            let is_held = engines.answer(0, &id).unwrap().is_ok() && !expires;
            assert_eq!(engines.daemons[0].copying.is_some(), is_held, "{faults:?}");
            steps
        });
    }
}
