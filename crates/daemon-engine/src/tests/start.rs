//! Tests what startup repairs and refuses, and what a stop waits for.
//! Spec: §8.1, §8.9, §3

use messaging_core::testing::SeededRandom;
use messaging_core::time::{Ms, Now};
use messaging_ipc::shapes::{DaemonAlarm, DaemonState};
use messaging_store::{FaultPlan, SqlStore, StoreError, StoreFaultMode, TurnLoop};
use serde_json::json;

use super::fixture::{DaemonEngineFixture, START, TWO, home, team, write};
use crate::config::DaemonConfig;
use crate::engine::{DaemonEngine, EngineStartError, EngineStartParams};
use crate::events::{ConfigKey, LogEvent};
use crate::identity::IdentityFile;
use crate::process::status;
use crate::realm::home::{self, MemberStatus};
use crate::store::{LAYOUT, kv};
use crate::turn::input::{DaemonEffect, DaemonInput};

fn start(
    store: SqlStore,
    identity: Option<IdentityFile>,
    config: DaemonConfig,
) -> Result<(TurnLoop<DaemonEngine>, Vec<DaemonEffect>), EngineStartError> {
    let boot = EngineStartParams {
        config,
        unknown_keys: vec![ConfigKey("colour".to_owned())],
        identity,
        pairing: None,
        host: None,
        offers: None,
        feature_files: Vec::new(),
        is_running: |_| false,
        teams: Default::default(),
        pid: 7,
        version: "0.0.0",
    };
    let (running, first) = DaemonEngine::start(store, boot, START, SeededRandom::new(1))?;
    Ok((running, first.into_iter().collect()))
}

fn member_status(engine: &DaemonEngine) -> MemberStatus {
    engine.member_status()
}

#[test]
fn new_home_has_no_team_and_opens_no_connection() {
    let store = SqlStore::open_in_memory(&LAYOUT, &[]).unwrap();
    let (running, first) = start(store, None, DaemonConfig::default()).unwrap();
    let engine = running.machine();
    assert_eq!(member_status(engine), MemberStatus::Outside);
    assert!(!first.iter().any(|effect| matches!(effect, DaemonEffect::Dial { .. })));
    let status = status::daemon_status(engine, Ms(0));
    assert!(status.identity.is_none() && status.team.is_none() && status.alarm.is_none());
    assert_eq!(engine.active_member().err().unwrap().as_code().as_str(), "no_identity");
    let told = |key: &str| {
        first.iter().any(|effect| matches!(effect, DaemonEffect::Log(LogEvent::ConfigUnknownKey { key: told }) if told.0 == key))
    };
    assert!(told("colour"));
}

#[test]
fn keys_of_a_different_device_than_the_databases_are_refused() {
    let (roster, keys) = team(&TWO);
    let error = start(home(&roster, &keys[0]), Some(keys[1].clone()), DaemonConfig::default());
    assert_eq!(error.err().unwrap(), EngineStartError::OtherMachine);
}

#[test]
fn a_home_without_its_keys_keeps_its_store_and_raises_the_alarm() {
    let (roster, keys) = team(&TWO);
    let (running, first) = start(home(&roster, &keys[0]), None, DaemonConfig::default()).unwrap();
    let engine = running.machine();
    assert_eq!(member_status(engine), MemberStatus::KeysMissing);
    assert_eq!(home::alarm(engine), Some(DaemonAlarm::KeysMissing));
    assert_eq!(engine.active_member().err().unwrap().as_code().as_str(), "no_identity");
    assert!(
        !first.iter().any(|effect| matches!(effect, DaemonEffect::Dial { .. })),
        "nothing is opened or sent"
    );
    let rows = running.view().row("SELECT count(*) FROM roster", (), |row| row.get::<_, i64>(0));
    assert_eq!(rows.unwrap(), Some(2));
}

#[test]
fn roster_from_an_unfinished_join_is_discarded_at_start() {
    let (roster, keys) = team(&TWO);
    let store = write(home(&roster, &keys[0]), |tx| kv::delete(tx, kv::IDENTITY_MACHINE));
    let (running, _) = start(store, Some(keys[0].clone()), DaemonConfig::default()).unwrap();
    assert_eq!(member_status(running.machine()), MemberStatus::Outside);
    let rows = running.view().row("SELECT count(*) FROM roster", (), |row| row.get::<_, i64>(0));
    assert_eq!(rows.unwrap(), Some(0));
}

#[test]
fn a_roster_that_does_not_verify_is_a_damaged_store() {
    let (roster, keys) = team(&TWO);
    let store = write(home(&roster, &keys[0]), |tx| {
        tx.execute(
            "UPDATE roster SET entry = replace(entry, '\"ts\":1', '\"ts\":2') WHERE seq = 1",
            (),
        )?;
        Ok(())
    });
    let error = start(store, Some(keys[0].clone()), DaemonConfig::default()).err().unwrap();
    assert_eq!(error, EngineStartError::Store(StoreError::Corrupt));
}

#[test]
fn start_writes_membership_settings_that_the_join_did_not_save() {
    let (roster, keys) = team(&TWO);
    let (running, first) =
        start(home(&roster, &keys[1]), Some(keys[1].clone()), DaemonConfig::default()).unwrap();
    let saved = first.iter().find_map(|effect| match effect {
        DaemonEffect::SaveConfig { relay, person, label, .. } => {
            Some((relay.to_string(), person.to_string(), label.to_string()))
        }
        _ => None,
    });
    let (relay, person, label) = saved.expect("a write");
    assert_eq!((person.as_str(), label.as_str()), ("bob", "desk"));
    assert_eq!(relay, super::fixture::URL);
    assert!(
        first.iter().any(|effect| matches!(effect, DaemonEffect::Dial { .. })),
        "and the link begins"
    );
    drop(running);
}

#[test]
fn live_sessions_of_the_last_process_are_kept() {
    let mut engines = DaemonEngineFixture::connected(&TWO);
    engines.session(0, "api", json!({"state": "busy"}));
    engines.session(0, "term", json!({"agent": "cli"}));
    engines.restart(0);
    engines.settle();
    assert_eq!(engines.count(0, "SELECT count(*) FROM sessions WHERE kept_at IS NOT NULL"), 1);
    let cli = "SELECT count(*) FROM sessions WHERE agent = 'cli' AND kept_at IS NULL AND closed_at IS NULL";
    assert_eq!(engines.count(0, cli), 1, "a terminal is never kept");
}

#[test]
fn stop_waits_two_seconds_for_the_relay_and_logs_the_shutdown() {
    let (mut engines, alice, _) = DaemonEngineFixture::alice_and_bob();
    engines.relay.silent = true;
    engines.send(&alice, "bob/web", "x");
    engines.input(0, DaemonInput::Stop);
    assert!(engines.engine(0).is_stopping());
    assert!(engines.daemons[0].link.is_some());
    engines.advance(1_999);
    assert!(engines.daemons[0].link.is_some());
    engines.advance(1);
    assert!(engines.daemons[0].link.is_none());
    let stopped =
        engines.daemons[0].log.iter().any(|event| matches!(event, LogEvent::DaemonStopped { .. }));
    assert!(stopped);
}

#[test]
fn stop_with_nothing_pending_is_immediate() {
    let mut engines = DaemonEngineFixture::connected(&TWO);
    engines.advance(3_000);
    engines.input(0, DaemonInput::Stop);
    assert!(engines.daemons[0].link.is_none());
}

#[test]
fn health_says_whether_anything_waits() {
    let (mut engines, alice, bob) = DaemonEngineFixture::alice_and_bob();
    let busy = |engines: &DaemonEngineFixture, at| status::health(engines.engine(at)).busy;
    assert!(!busy(&engines, 0) && !busy(&engines, 1));
    engines.relay.silent = true;
    engines.send(&alice, "bob/web", "x");
    assert!(busy(&engines, 0), "the outbox drains");
    engines.relay.silent = false;
    engines.cut(0);
    assert!(!busy(&engines, 0), "without a link it only waits");
    engines.advance(3_000);
    assert!(!busy(&engines, 0));
    assert!(busy(&engines, 1), "an item waits for its client");
    let items = engines.ask(&bob, "inbox.list", json!({})).unwrap();
    let id = items["items"][0]["id"].clone();
    engines.ask(&bob, "inbox.ack", json!({"ids": [id], "stage": "handed_to_agent"})).unwrap();
    assert!(!busy(&engines, 1));
}

#[test]
fn retention_sweep_keeps_unread_mail_and_deletes_finished_mail() {
    let mut engines = DaemonEngineFixture::two_with_admin_clients();
    for at in 0..2 {
        engines.configure(at, |config| {
            config.retention.keeps_read = false;
            config.retention.keeps_sent = false;
        });
    }
    let (alice, bob) = engines.api_and_web();
    let read = engines.send(&alice, "bob/web", "read");
    engines.send(&alice, "bob/web", "unread");
    engines.ask(&bob, "item.read", json!({"id": read})).unwrap();
    let day = 86_400_000;
    engines.skip(13 * day);
    engines.doze(21_600_000);
    assert_eq!(engines.count(1, "SELECT count(*) FROM inbox"), 2);
    assert_eq!(engines.count(1, "SELECT count(*) FROM seen"), 0, "past exp and skew");
    engines.skip(2 * day);
    engines.doze(21_600_000);
    assert_eq!(engines.texts(&bob), ["unread"]);
    assert_eq!(engines.count(0, "SELECT count(*) FROM sent"), 2);
    engines.skip(32 * day);
    engines.doze(21_600_000);
    assert_eq!(engines.count(0, "SELECT count(*) FROM sent"), 0);
    assert_eq!(engines.texts(&bob), ["unread"]);
}

#[test]
fn failed_startup_writes_are_retried_later() {
    let mut engines = DaemonEngineFixture::connected(&TWO);
    engines.announced_session(0, "api");
    let store = engines.kill(0);
    let keys = engines.daemons[0].keys.clone();
    let config = DaemonConfig::default();
    let boot = EngineStartParams {
        config: DaemonConfig { relay: Some(super::fixture::URL.parse().unwrap()), ..config },
        unknown_keys: Vec::new(),
        identity: Some(keys),
        pairing: None,
        host: None,
        offers: None,
        feature_files: Vec::new(),
        is_running: |_| false,
        teams: Default::default(),
        pid: 7,
        version: "0.0.0",
    };
    // The disk is full at the start.
    let engine = DaemonEngine::load(store.view(), boot, engines.now).unwrap();
    let mut running = TurnLoop::new(store, engine, SeededRandom::new(1));
    running.set_faults(FaultPlan::nth(0, StoreFaultMode::Lost, StoreError::Full));
    drop(running.run_turn(engines.now, [DaemonInput::Start]));
    assert_eq!(status::health(running.machine()).state, DaemonState::Starting);
    let later = Now { wall: engines.now.wall.plus(2_000), mono: engines.now.mono.plus(2_000) };
    drop(running.run_turn(later, [DaemonInput::Tick]));
    assert_eq!(status::health(running.machine()).state, DaemonState::Running);
    let kept = "SELECT count(*) FROM sessions WHERE kept_at IS NOT NULL";
    assert_eq!(running.view().row(kept, (), |row| row.get::<_, i64>(0)).unwrap(), Some(1));
}

#[test]
fn seen_ids_are_deleted_within_a_minute_of_expiry() {
    let (mut engines, alice, _) = DaemonEngineFixture::alice_and_bob();
    engines.send(&alice, "bob/web", "x");
    let marks = "SELECT count(*) FROM seen";
    assert_eq!(engines.count(1, marks), 1);
    engines.skip(messaging_core::limits::TTL_MS + messaging_core::limits::CLOCK_SKEW_MS - 60_000);
    engines.advance(1_000);
    assert_eq!(engines.count(1, marks), 1);
    engines.advance(120_000);
    assert_eq!(engines.count(1, marks), 0);
}
