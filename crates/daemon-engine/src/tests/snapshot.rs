//! Tests that only one snapshot of the home is held at a time, and that it is released
//! automatically.
//! Spec: §8.2 "Backups"

use messaging_ipc::results::daemon::SnapshotFile;
use messaging_store::{FaultPlan, StoreError, StoreFaultMode};
use serde_json::{Value, json};

use super::faults::for_each_fault;
use super::fixture::{CONN, DaemonEngineFixture};
use crate::turn::input::{CompletedSnapshot, DaemonInput};

const HOUR_MS: u64 = 3_600_000;

fn bench() -> DaemonEngineFixture {
    let mut bench = DaemonEngineFixture::homeless();
    bench.admin(0);
    bench
}

fn ask(bench: &mut DaemonEngineFixture, params: Value) -> String {
    let id = bench.begin(0, CONN, "daemon.snapshot", params);
    bench.settle();
    id
}

/// Reports to the engine that the snapshot in progress has completed or failed.
fn ends(bench: &mut DaemonEngineFixture, whole: bool) {
    let token = bench.daemons[0].copying.expect("a copy is being made");
    let files = vec![SnapshotFile { name: "messaging.db".into(), bytes: 7, sha256: "ab".into() }];
    let copied = whole.then(|| CompletedSnapshot { folder: "/home/run/snapshot".into(), files });
    bench.input(0, DaemonInput::Snapshotted { token, copied });
}

#[test]
fn snapshot_is_reported_when_complete_with_its_expiry() {
    let mut bench = bench();
    let id = ask(&mut bench, json!({}));
    assert!(bench.answer(0, &id).is_none(), "it is not whole yet");
    let at = bench.now.wall;
    bench.skip(5_000);
    ends(&mut bench, true);
    let held = bench.answer(0, &id).unwrap().unwrap();
    let until = bench.now.wall.plus(HOUR_MS);
    assert_eq!(
        held,
        json!({
            "folder": "/home/run/snapshot", "at": at, "until": until, "storeSchema": 13,
            "files": [{"name": "messaging.db", "bytes": 7, "sha256": "ab"}],
        })
    );
}

#[test]
fn one_snapshot_is_held_at_a_time_and_released_on_request() {
    let mut bench = bench();
    assert_eq!(
        bench.call(0, CONN, "daemon.snapshot", json!({"done": true})),
        Ok(json!({"released": false}))
    );
    let first = ask(&mut bench, json!({}));
    for params in [json!({}), json!({"done": true})] {
        let early = bench.call(0, CONN, "daemon.snapshot", params);
        assert_eq!(early, Err("invalid_state".to_owned()));
    }
    ends(&mut bench, true);
    assert!(bench.answer(0, &first).unwrap().is_ok());
    let second = bench.call(0, CONN, "daemon.snapshot", json!({}));
    assert_eq!(second, Err("invalid_state".to_owned()));
    let done = bench.call(0, CONN, "daemon.snapshot", json!({"done": true}));
    assert_eq!(done, Ok(json!({"released": true})));
    assert!(bench.daemons[0].copying.is_none());
    ask(&mut bench, json!({}));
    assert!(bench.daemons[0].copying.is_some(), "and the next one begins");
}

#[test]
fn snapshot_is_released_after_an_hour_or_when_the_daemon_stops() {
    let mut bench = bench();
    ask(&mut bench, json!({}));
    ends(&mut bench, true);
    bench.advance(HOUR_MS - 1);
    assert!(bench.daemons[0].copying.is_some());
    bench.advance(1);
    assert!(bench.daemons[0].copying.is_none());

    let under_way = ask(&mut bench, json!({}));
    bench.input(0, DaemonInput::Stop);
    assert!(bench.daemons[0].copying.is_none());
    assert_eq!(bench.answer(0, &under_way), Some(Err("daemon_unavailable".to_owned())));
}

#[test]
fn failed_snapshot_is_reported_and_a_new_one_can_start() {
    let mut bench = bench();
    let id = ask(&mut bench, json!({}));
    ends(&mut bench, false);
    assert_eq!(bench.answer(0, &id), Some(Err("internal".to_owned())));
    let id = ask(&mut bench, json!({}));
    ends(&mut bench, true);
    assert!(bench.answer(0, &id).unwrap().is_ok());
}

#[test]
fn lost_transaction_leaves_no_snapshot_blocking_the_next() {
    let mut bench = bench();
    // The per-minute sweep is due and writes in the call's turn, so that turn's commit fails.
    bench.skip(61_000);
    let faults = FaultPlan::nth(0, StoreFaultMode::Lost, StoreError::Full);
    bench.set_faults(0, faults);
    let id = ask(&mut bench, json!({}));
    bench.set_faults(0, FaultPlan::none());
    assert_eq!(bench.answer(0, &id), Some(Err("internal".to_owned())));
    bench.advance(120_000);
    ask(&mut bench, json!({}));
    assert!(bench.daemons[0].copying.is_some());
}

#[test]
fn no_failed_write_leaves_a_snapshot_that_nobody_knows_of() {
    for expires in [false, true] {
        for_each_fault(|faults| {
            let mut bench = bench();
            let id = ask(&mut bench, json!({}));
            if expires {
                ends(&mut bench, true);
            }
            bench.skip(if expires { HOUR_MS } else { 61_000 });
            bench.set_faults(0, faults.clone());
            if expires {
                bench.input(0, DaemonInput::Tick);
            } else {
                ends(&mut bench, true);
            }

            let steps = bench.heal_store(0);
            let is_held = bench.answer(0, &id).unwrap().is_ok() && !expires;
            assert_eq!(bench.daemons[0].copying.is_some(), is_held, "{faults:?}");
            steps
        });
    }
}
