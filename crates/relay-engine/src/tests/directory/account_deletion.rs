//! Tests of account deletion, and of the sweep after a long feed outage.
//! Spec: §15.10

use super::*;
use crate::{AccountFeedResponse, ErasureCause};

pub(super) fn deleted(accounts: &[&str], cursor: &str) -> AccountFeedResponse {
    let events: Vec<Value> = accounts
        .iter()
        .map(|account| json!({"kind": "account.deleted", "iss": ISSUER, "sub": format!("acc_{account}")}))
        .collect();
    let page = json!({"events": events, "cursor": cursor, "more": false});
    AccountFeedResponse::Page(page.to_string().into_bytes())
}

/// Creates a directory that follows a feed with no events yet.
fn rig() -> RelayEngineFixture {
    let mut outside = MockDirectoryServices::new();
    outside.feed.push_back(deleted(&[], "0"));
    RelayEngineFixture::serve(new_store(&following()), following(), outside, START)
        .map_err(|(refused, _)| refused)
        .unwrap()
}

fn tombstones(rig: &mut RelayEngineFixture, conn: ConnId, accounts: &[&str]) {
    let mut reader = VerifyingTestReader::at_head(rig, conn);
    for account in accounts {
        assert_eq!(reader.look_up(rig, account), PersonState::Erased, "{account}");
    }
}

#[test]
fn a_deleted_account_is_erased_and_its_devices_are_told() {
    let mut rig = rig();
    let alice = rig.join("alice", 1);
    let bob = rig.join("bob", 2);
    rig.bind_and_publish("alice", 3);
    rig.look(alice);
    rig.outside().feed.push_back(deleted(&["alice", "nobody"], "1"));
    rig.pass(21_600_000);
    let seen = rig.look(alice);
    let [.., ObservedConnEvent::Frame(unbound), ObservedConnEvent::Closed(4003)] = &seen[..] else {
        panic!("{seen:?}")
    };
    assert_eq!(unbound["entry"]["reason"], "account_deleted");
    assert_eq!(unbound["entry"]["by"], json!(device(EPOCH_KEY)));
    tombstones(&mut rig, bob, &["alice"]);
    assert_eq!(rig.relay.machine().metrics().erasures[&ErasureCause::Feed], 1);
    assert_eq!(rig.relay.machine().metrics().log_appends["unbind"], 2);
    let read_at = rig.relay.machine().gauges().directory.unwrap().feed_read_at;
    assert!(read_at.is_some_and(|at| rig.now.wall.since(at) < 60_000));
    let entry = rig.bind_entry("alice", 9);
    let conn = rig.open_and_skip_challenge();
    let again = rig.ask(conn, &json!({"t": "dir.bind", "req": "b", "entry": entry}));
    nacked(&again, &json!("b"), "binding_invalid");

    // The feed starts over, and repeated events change nothing.
    let size = rig.size();
    rig.outside().feed.extend([AccountFeedResponse::CursorExpired, deleted(&["alice"], "1")]);
    rig.pass(21_600_000);
    assert_eq!(rig.outside().polled.last(), Some(&None));
    assert_eq!(rig.relay.machine().metrics().erasures[&ErasureCause::Feed], 1);
    assert!(rig.size() > size);
    tombstones(&mut rig, bob, &["alice"]);
}

#[test]
fn self_erasure_removes_every_device_and_needs_an_unused_token() {
    let mut rig = RelayEngineFixture::directory();
    let sign_in = |rig: &RelayEngineFixture, jti: &str| {
        let issuer = &rig.outside.as_ref().unwrap().issuer;
        issuer.sign_in_token("alice", &device(1), rig.now.wall, jti)
    };
    let used = sign_in(&rig, "j1");
    let entry = rig.entry("alice", &bind_op(), 1, Authority::Jelly { token: used.clone() }, 1);
    let conn = rig.open_and_skip_challenge();
    let bound = rig.ask(conn, &json!({"t": "dir.bind", "req": "b", "entry": entry}));
    assert_eq!(bound[0]["t"], "dir.ok", "{bound:?}");
    let one = rig.enter("alice", 1);
    let two = rig.join("alice", 2);
    rig.epoch();

    let realm = rig.realm();
    let alice = person("alice");
    let now = rig.now.wall;
    let unbind = |head: &LogHead, reason: UnbindReason, about: u8, authority: Authority| {
        let op = LogOp::Unbind { reason };
        let about = device(about);
        let act = (&op, &about, authority);
        sign_log_entry(&realm, &alice, Some(head), act, now, &key(1)).unwrap()
    };
    let head = rig.log_head("alice").unwrap();
    let other = unbind(&head, UnbindReason::Removed, 2, rig.token("alice", 1));
    let itself = unbind(&other.head(), UnbindReason::Itself, 1, Authority::Itself);
    let entries = [other.to_value().unwrap(), itself.to_value().unwrap()];
    let ask = |rig: &mut RelayEngineFixture, entries: &[Value], token: &str| {
        let erase = json!({"t": "dir.erase", "req": "e", "entries": entries, "token": token});
        rig.ask(one, &erase)
    };
    nacked(&ask(&mut rig, &entries, &used), &json!("e"), "binding_invalid");
    let fresh = sign_in(&rig, "j2");
    nacked(&ask(&mut rig, &entries[..1], &fresh), &json!("e"), "binding_invalid");
    assert_eq!(rig.log_head("alice"), Some(head), "nothing of that was kept");
    assert_eq!(ask(&mut rig, &entries, &fresh), [json!({"t": "dir.ok", "req": "e"})]);

    rig.epoch();
    for (conn, number) in [(one, 1), (two, 2)] {
        let seen = rig.look(conn);
        let [ObservedConnEvent::Frame(unbound), ObservedConnEvent::Closed(4003)] = &seen[..] else {
            panic!("{seen:?}")
        };
        assert_eq!(unbound["entry"]["device"], json!(device(number)));
    }
    assert_eq!(rig.relay.machine().metrics().erasures[&ErasureCause::Person], 1);
    let bob = rig.join("bob", 3);
    tombstones(&mut rig, bob, &["alice"]);
}

/// Deleted data stays in a database file's free space until it is overwritten.
#[test]
fn erased_persons_data_does_not_remain_in_the_database_file() {
    let mut rig = rig();
    let alice = rig.join("alice", 1);
    let _ = rig.join("bob", 2);

    for _ in 0..2 {
        let op = LogOp::Attest { label: None, kind: None };
        let entry = rig.entry("alice", &op, 1, rig.token("alice", 1), 1);
        let reply = rig.ask(alice, &json!({"t": "dir.append", "req": "a", "entry": entry}));
        assert_eq!(reply[0]["t"], "dir.ok");
    }
    rig.epoch();

    let secrets: Vec<String> = {
        let copy = SqlStore::copy_of(&rig.relay.view(), &DIRECTORY_RELAY).unwrap();
        let rows = copy.view();
        let alice = person("alice");
        let tokens =
            "SELECT json_extract(entry, '$.authority.token') FROM dir_log WHERE person = ?1";
        let mut secrets: Vec<String> =
            rows.rows(tokens, [alice.as_str()], |row| row.get(0)).unwrap();
        let profile = "SELECT email FROM dir_persons WHERE person = ?1";
        secrets
            .extend(rows.rows(profile, [alice.as_str()], |row| row.get::<_, String>(0)).unwrap());
        secrets
    };
    assert_eq!(secrets.len(), 4);

    let folder = tempfile::TempDir::new().unwrap();
    let found = |rig: &RelayEngineFixture, name: &str| {
        let path = folder.path().join(name);
        // With PostgreSQL only the rows can be checked, because it does not overwrite deleted data.
        let rows = rig.relay.view();
        let copy = rows.is_remote().then(|| SqlStore::copy_of(&rows, &DIRECTORY_RELAY).unwrap());
        copy.as_ref().unwrap_or(rig.relay.store()).copy_to(&path).unwrap();
        let file = std::fs::read(path).unwrap();
        let is_held = |secret: &str| {
            // The start of a freed block may have been overwritten.
            let end = &secret.as_bytes()[secret.len().saturating_sub(40)..];
            file.windows(end.len()).any(|at| at == end)
        };
        secrets.iter().filter(|secret| is_held(secret)).count()
    };

    assert_eq!(found(&rig, "before"), 4);

    rig.outside().feed.push_back(deleted(&["alice"], "1"));
    rig.pass(21_600_000);
    assert_eq!(found(&rig, "after"), 0);
}

#[test]
fn erasure_does_not_hide_other_persons_in_a_lookup() {
    let mut rig = rig();
    let bob = rig.join("bob", 2);
    rig.bind_and_publish("alice", 1);
    let size = rig.size();
    rig.outside().held = Some(vec![]);
    rig.turn(vec![RelayInput::Answer(BackgroundJobResult::Feed(deleted(&["alice"], "1")))]);
    let ask = |rig: &mut RelayEngineFixture, t: &str, size: u64| {
        let persons = ["alice", "bob"].map(|of| match t {
            "dir.heads" => json!(person(of)),
            _ => json!({"person": person(of)}),
        });
        rig.ask(bob, &json!({"t": t, "req": "l", "persons": persons, "size": size}))
    };
    // Until her tombstone is committed, she is left out.
    let reply = ask(&mut rig, "dir.lookup", size).remove(0);
    let persons = reply["persons"].as_array().unwrap();
    assert_eq!((persons.len(), &persons[0]["person"]), (1, &json!(person("bob"))));
    nacked(&ask(&mut rig, "dir.heads", size), &json!("l"), "invalid_request");
    rig.release();
    rig.epoch();
    assert_eq!(rig.size(), size + 1);
    for t in ["dir.lookup", "dir.heads"] {
        nacked(&ask(&mut rig, t, size), &json!("l"), "invalid_request");
        let latest = ask(&mut rig, t, size + 1).remove(0);
        assert_eq!(latest["persons"].as_array().unwrap().len(), 2, "{t}");
    }
}

#[test]
fn a_page_is_stored_whole_or_read_again() {
    for (step, how) in (0..40).flat_map(|step| {
        [StoreFaultMode::Lost, StoreFaultMode::AppliedButReportedLost].map(|how| (step, how))
    }) {
        let mut rig = rig();
        let bob = rig.join("bob", 2);
        rig.bind("alice", 1);
        rig.bind_and_publish("carol", 3);
        rig.now = Now { wall: rig.now.wall.plus(21_600_000), mono: rig.now.mono.plus(21_600_000) };
        rig.outside().held = Some(vec![]);
        rig.turn(vec![RelayInput::Tick]);
        let page = deleted(&["alice", "carol"], "1");
        rig.relay.set_faults(FaultPlan::nth(step, how, StoreError::Full));
        rig.turn(vec![RelayInput::Answer(BackgroundJobResult::Feed(page.clone()))]);
        rig.relay.set_faults(FaultPlan::none());
        let erased = rig.count("SELECT COUNT(*) FROM dir_persons WHERE erased_at IS NOT NULL");
        let cursor = rig.count("SELECT COUNT(*) FROM dir_feed WHERE cursor = '1'");
        assert!(
            (erased, cursor) == (2, 1) || (erased, cursor) == (0, 0),
            "{step} {how:?}: {erased} {cursor}"
        );
        let held = rig.outside().held.take().unwrap();
        rig.run(
            held.into_iter().filter(|job| !matches!(job, RelayBackgroundJob::Feed(_))).collect(),
        );
        rig.outside().feed.push_back(page);
        rig.pass(3_600_000);
        rig.epoch();
        tombstones(&mut rig, bob, &["alice", "carol"]);
    }
}

#[test]
fn an_erasure_outlives_a_crash_before_its_epoch() {
    let mut rig = rig();
    let alice = rig.join("alice", 1);
    let bob = rig.join("bob", 2);
    assert_eq!(rig.unbind(alice, "alice", 1, 1)[0]["t"], "dir.ok");
    rig.epoch();
    let mut reader = VerifyingTestReader::at_head(&mut rig, bob);
    assert_eq!(devices_of(&reader.look_up(&mut rig, "alice")), []);
    // She has no device left, so nothing in her log says that she was erased.
    rig.outside().held = Some(vec![]);
    rig.turn(vec![RelayInput::Answer(BackgroundJobResult::Feed(deleted(&["alice"], "1")))]);
    let mut rig = rig.again_with(following());
    rig.epoch();
    let bob = rig.enter("bob", 2);
    tombstones(&mut rig, bob, &["alice"]);
}

#[test]
fn unauthorized_feed_makes_the_relay_unready_and_is_logged_once() {
    let mut rig = rig();
    rig.outside()
        .feed
        .extend([AccountFeedResponse::Unauthorized, AccountFeedResponse::Unauthorized]);
    rig.pass(21_600_000);
    let told = |rig: &RelayEngineFixture| {
        rig.logs.iter().filter(|event| **event == RelayLogEvent::FeedUnauthorized).count()
    };
    assert_eq!(rig.ready.last().unwrap(), &[NotReadyReason::FeedUnauthorized]);
    assert_eq!(told(&rig), 1);
    rig.pass(3_600_000);
    assert_eq!(told(&rig), 1, "once");
    rig.outside().feed.push_back(deleted(&[], "0"));
    rig.pass(3_600_000);
    assert!(rig.ready.last().unwrap().is_empty());
}

#[test]
fn dormant_persons_are_erased_after_a_long_feed_gap() {
    const DAY_MS: u64 = 86_400_000;
    let mut rig = rig();
    for (number, account) in ["alice", "bob", "carol"].into_iter().enumerate() {
        rig.bind(account, u8::try_from(number).unwrap() + 1);
    }
    rig.epoch();
    // The relay is down for half a year. Then alice reconnects and stays online; bob was last
    // active 100 days ago.
    rig.now = Now { wall: rig.now.wall.plus(182 * DAY_MS), mono: rig.now.mono.plus(182 * DAY_MS) };
    let recent = rig.now.wall.minus(100 * DAY_MS);
    let heard = "UPDATE dir_persons SET active_at = ?1 WHERE person = ?2";
    let store = rig.relay.store();
    store.write(|tx| tx.execute(heard, (recent.as_i64(), person("bob").as_str()))).unwrap();
    rig.outside().feed.push_back(deleted(&[], "1"));
    let mut rig = rig.again_with(following());
    let alice = rig.enter("alice", 1);
    rig.pass(DAY_MS / 2);
    let erased = "SELECT COUNT(*) FROM dir_persons WHERE erased_at IS NOT NULL";
    assert_eq!(rig.count(erased), 0, "each person has a day to reconnect");
    rig.pass(DAY_MS / 2 + 60_000);
    assert_eq!(rig.count(erased), 1);
    tombstones(&mut rig, alice, &["carol"]);
    assert_eq!(rig.relay.machine().metrics().erasures[&ErasureCause::Dormant], 1);
    assert_eq!(
        rig.count("SELECT COUNT(*) FROM dir_feed WHERE gap_from IS NULL"),
        1,
        "the gap is closed"
    );
}

#[test]
fn a_directory_that_signs_no_heads_is_stale() {
    let mut rig = RelayEngineFixture::directory();
    let now = rig.now.wall;
    let unready =
        |rig: &RelayEngineFixture, after| rig.relay.machine().not_ready_reasons(now.plus(after));
    assert_eq!(unready(&rig, 1_200_000), []);
    assert_eq!(unready(&rig, 1_200_001), [NotReadyReason::DirectoryStale]);
    rig.pass(600_000);
    assert_eq!(unready(&rig, 1_200_001), []);

    let mut outside = MockDirectoryServices::new();
    outside.down = true;
    let mut rig = RelayEngineFixture::serve(new_store(&config()), config(), outside, START)
        .map_err(|(refused, _)| refused)
        .unwrap();
    assert_eq!(unready(&rig, 0), [NotReadyReason::JellyKeysMissing]);
    rig.outside().down = false;
    rig.pass(30_000);
    assert_eq!(unready(&rig, 0), []);
}
