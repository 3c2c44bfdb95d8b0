//! Tests the person's notifications: device alerts, alarms, replay on subscription and
//! acknowledgement.
//! Spec: §8.2 "Notices"

use messaging_core::roster::{Member, Op, Role};
use serde_json::{Value, json};

use super::fixture::{CONN, DaemonEngineFixture};
use super::roster::{entry, invite};
use crate::identity::IdentityFile;

const TEAM: [(&str, &str); 3] = [("alice", "laptop"), ("bob", "desk"), ("bob", "pad")];

/// Returns a daemon's unseen notifications, newest first.
pub(super) fn notices(engines: &mut DaemonEngineFixture, at: usize) -> Vec<Value> {
    let list = engines.call(at, CONN, "notice.list", json!({"lines": true})).unwrap();
    list["notices"].as_array().unwrap().clone()
}

fn lines(notices: &[Value]) -> Vec<&str> {
    notices.iter().map(|notice| notice["line"].as_str().unwrap()).collect()
}

/// Admits another device of Bob's, in an entry signed by the team's creator.
fn admit(engines: &mut DaemonEngineFixture, label: &str, seed: u64) -> Member {
    let keys = IdentityFile::generate(&mut messaging_core::testing::SeededRandom::new(seed));
    let member = Member {
        machine: *keys.machine(),
        enc: *keys.identity.enc.public(),
        person: "bob".parse().unwrap(),
        role: Role::Member,
        label: label.parse().unwrap(),
    };
    append(engines, &Op::MemberAdd { member: member.clone() });
    member
}

fn append(engines: &mut DaemonEngineFixture, op: &Op) {
    let entry = entry(engines, op, engines.now.wall);
    engines.append_and_settle(&entry);
}

#[test]
fn device_addition_or_removal_notifies_only_the_persons_other_devices() {
    let mut engines = DaemonEngineFixture::connected(&TEAM);
    for at in 0..3 {
        engines.admin(at);
    }
    let added = admit(&mut engines, "phone", 71);
    append(&mut engines, &Op::MemberRemove { machine: added.machine });
    let told = notices(&mut engines, 1);
    assert_eq!(
        lines(&told),
        [
            "'phone' was removed from your account.",
            "New device on your account: 'phone', admitted by the team's admin."
        ]
    );
    assert_eq!(told[0]["category"], "alert");
    assert_eq!((&told[1]["id"], &told[0]["id"]), (&json!("a_dev3"), &json!("a_dev4")));
    let device = &told[1]["device"];
    assert_eq!(device["change"], "added");
    assert_eq!(device["vouch"], "roster");
    assert_eq!(device["device"], json!(added.machine));
    assert_eq!(device["current"], false, "as it is now");
    assert_eq!(notices(&mut engines, 0), Vec::<Value>::new(), "another person's device");
}

#[test]
fn change_to_or_by_this_device_causes_no_notification() {
    let mut engines =
        DaemonEngineFixture::connected(&[("alice", "laptop"), ("alice", "pad"), ("bob", "desk")]);
    for at in 0..3 {
        engines.admin(at);
    }
    let machine = engines.machine(1);
    engines.call(0, CONN, "team.remove", json!({"machine": machine})).unwrap();
    engines.settle();
    for at in 0..3 {
        assert_eq!(notices(&mut engines, at), Vec::<Value>::new(), "{at}");
    }
}

#[test]
fn the_teams_admin_can_remove_a_device_and_another_member_cannot() {
    let mut engines = DaemonEngineFixture::connected(&TEAM);
    for at in 0..3 {
        engines.admin(at);
    }
    let machine = engines.machine(1);
    append(&mut engines, &Op::MemberRole { machine, role: Role::Admin });
    admit(&mut engines, "phone", 71);
    let how = |engines: &mut DaemonEngineFixture, at: usize| {
        notices(engines, at)[0]["device"]["remove"].clone()
    };
    assert_eq!(how(&mut engines, 1), "team");
    assert_eq!(how(&mut engines, 2), Value::Null);
}

#[test]
fn device_change_while_offline_notifies_once_after_reconnect() {
    let mut engines = DaemonEngineFixture::connected(&TEAM);
    for at in 0..3 {
        engines.admin(at);
    }
    engines.take_offline(1);
    admit(&mut engines, "phone", 71);
    assert_eq!(notices(&mut engines, 1).len(), 0);
    engines.relay.up = true;
    engines.advance(60_000);
    assert_eq!(notices(&mut engines, 1).len(), 1);
    engines.restart(1);
    engines.advance(60_000);
    engines.admin(1);
    assert_eq!(notices(&mut engines, 1).len(), 1, "a start tells nothing again");
}

#[test]
fn notification_of_an_old_event_is_retained_from_its_creation_time() {
    let mut engines = DaemonEngineFixture::connected(&TEAM);
    for at in 0..3 {
        engines.admin(at);
    }
    engines.take_offline(1);
    let happened = engines.now.wall;
    admit(&mut engines, "phone", 71);
    engines.now.wall = engines.now.wall.plus(40 * 86_400_000);
    engines.relay.up = true;
    engines.advance(60_000);
    let told = notices(&mut engines, 1);
    assert_eq!(told[0]["device"]["at"], json!(happened));
    assert!(told[0]["at"].as_u64().unwrap() >= happened.plus(40 * 86_400_000).0);
    engines.doze(7 * 3_600_000);
    assert_eq!(notices(&mut engines, 1).len(), 1, "a sweep leaves it");
}

#[test]
fn existing_roster_causes_no_notifications_on_first_start() {
    let engines = DaemonEngineFixture::connected(&TEAM);
    for at in 0..3 {
        assert_eq!(engines.count(at, "SELECT count(*) FROM notices"), 0, "{at}");
        let cursor = "SELECT CAST(value AS INTEGER) FROM kv WHERE key = 'notice.deviceCursor'";
        assert_eq!(engines.count(at, cursor), 2);
    }
}

#[test]
fn new_device_is_notified_of_changes_after_its_admission() {
    let mut engines = DaemonEngineFixture::homeless();
    engines.admin(0);
    let founder =
        json!({"relay": super::fixture::URL, "team": "demo", "person": "bob", "label": "a"});
    engines.call(0, CONN, "team.create", founder).unwrap();
    let at = engines.newcomer();
    engines.admin(at);
    let params = json!({"person": "bob"});
    let ticket = engines.call(0, CONN, "team.invite", params).unwrap()["ticket"].clone();
    engines.call(at, CONN, "team.join", json!({"ticket": ticket, "label": "b"})).unwrap();
    engines.advance(10_000);
    assert_eq!(
        lines(&notices(&mut engines, 0)),
        ["New device on your account: 'b', admitted by the team's admin."],
        "the device joined by itself, and the inviting one is told"
    );
    assert_eq!(notices(&mut engines, at), Vec::<Value>::new(), "what was before is no news");
    let machine = engines.machine(at);
    append(&mut engines, &Op::MemberRole { machine, role: Role::Admin });
    assert_eq!(notices(&mut engines, at), Vec::<Value>::new(), "its own person promoted it");
    append(&mut engines, &Op::MemberRole { machine, role: Role::Member });
    admit(&mut engines, "c", 72);
    assert_eq!(
        lines(&notices(&mut engines, at)),
        [
            "New device on your account: 'c', admitted by the team's admin.",
            "'b' is no longer a team admin."
        ]
    );
}

#[test]
fn role_change_notifies_the_persons_devices_except_its_author() {
    let mut engines = DaemonEngineFixture::connected(&TEAM);
    for at in 0..3 {
        engines.admin(at);
    }
    let machine = engines.machine(1);
    for role in [Role::Admin, Role::Member] {
        append(&mut engines, &Op::MemberRole { machine, role });
    }
    for at in [1, 2] {
        let told = notices(&mut engines, at);
        assert_eq!(
            lines(&told),
            ["'desk' is no longer a team admin.", "'desk' is now a team admin."]
        );
        assert_eq!((&told[0]["category"], told[0].get("device")), (&json!("alert"), None));
    }
    assert_eq!(notices(&mut engines, 0), Vec::<Value>::new(), "another person's device");
}

#[test]
fn missing_keys_are_an_alert_once_for_as_long_as_they_are_missing() {
    let mut engines = DaemonEngineFixture::connected(&TEAM);
    let restart = |engines: &mut DaemonEngineFixture, has_keys: bool| {
        let store = engines.kill(1);
        engines.daemons[1].has_keys = has_keys;
        engines.start(1, store);
        engines.advance(120_000);
        engines.admin(1);
        notices(engines, 1)
    };
    let first = restart(&mut engines, false);
    assert_eq!(
        lines(&first),
        ["This device's keys are missing. Restore identity.json or replace this device."]
    );
    let at = first[0]["at"].as_u64().unwrap();
    assert_eq!(first[0]["id"], format!("a_keys_missing_{at}"));
    assert_eq!(restart(&mut engines, false), first, "a start repeats the id, not the notice");
    assert_eq!(restart(&mut engines, true).len(), 0, "its advice is outdated");
    assert_ne!(
        restart(&mut engines, false)[0]["id"],
        first[0]["id"],
        "another time is another alarm"
    );
}

#[test]
fn subscription_replays_unseen_notifications_oldest_first_then_streams() {
    let mut engines = DaemonEngineFixture::connected(&TEAM);
    engines.admin(1);
    for n in 0..3 {
        admit(&mut engines, &format!("phone{n}"), 80 + n);
    }
    let ids = |engines: &mut DaemonEngineFixture| -> Vec<String> {
        let events = engines.daemons[1].events_of("notice");
        let ids = events.iter().map(|e| e["notice"]["id"].as_str().unwrap().to_owned()).collect();
        engines.daemons[1].events.clear();
        ids
    };
    engines.call(1, CONN, "notice.ack", json!({"ids": ["a_dev4", "a_dev99"]})).unwrap();
    let replayed = engines.call(1, CONN, "notice.subscribe", json!({})).unwrap();
    assert_eq!(replayed, json!({"replayed": 2}));
    assert_eq!(ids(&mut engines), ["a_dev3", "a_dev5"]);
    for (after, expected) in [("a_dev3", 1), ("a_dev4", 1), ("a_dev5", 0), ("gone", 2)] {
        let replayed = engines.call(1, CONN, "notice.subscribe", json!({"after": after})).unwrap();
        assert_eq!(replayed["replayed"], expected, "{after}");
    }
    engines.daemons[1].events.clear();
    admit(&mut engines, "phone9", 99);
    assert_eq!(ids(&mut engines), ["a_dev6"], "once, however often it subscribed");
}

#[test]
fn a_subscription_replays_at_most_500_from_the_oldest_on() {
    let mut engines = DaemonEngineFixture::connected(&TEAM);
    let store = engines.kill(1);
    let store = super::fixture::write(store, |tx| {
        for n in 0..600 {
            let row = crate::store::notices::NoticeRow {
                id: format!("a_{n}"),
                category: messaging_ipc::shapes::NoticeCategory::Alert,
                place: None,
                person: None,
                line: None,
                device: None,
                text: Some("text".into()),
                at: super::fixture::START.wall,
            };
            crate::store::notices::insert(tx, &row)?;
        }
        Ok(())
    });
    engines.start(1, store);
    engines.settle();
    engines.admin(1);

    let replayed = engines.call(1, CONN, "notice.subscribe", json!({})).unwrap();
    assert_eq!(replayed["replayed"], 500);
    let events = engines.daemons[1].events_of("notice");
    assert_eq!(events[0]["notice"]["id"], "a_0");
    assert_eq!(events[499]["notice"]["id"], "a_499");

    let rest = engines.call(1, CONN, "notice.subscribe", json!({"after": "a_499"})).unwrap();
    assert_eq!(rest["replayed"], 100);

    let newest = engines.call(1, CONN, "notice.list", json!({"limit": 2})).unwrap();
    assert_eq!(newest["notices"][0]["id"], "a_599", "a list begins with the newest");
}

#[test]
fn notification_ack_accepts_unknown_ids_and_counts_only_new_acks() {
    let mut engines = DaemonEngineFixture::connected(&TEAM);
    engines.admin(1);
    admit(&mut engines, "phone", 71);
    let ack = |engines: &mut DaemonEngineFixture, ids: Value| {
        engines.call(1, CONN, "notice.ack", json!({"ids": ids})).unwrap()["acked"].clone()
    };
    assert_eq!(ack(&mut engines, json!(["m_nothing", "a_dev3", "a_dev3"])), 1);
    assert_eq!(ack(&mut engines, json!(["a_dev3"])), 0);
    assert_eq!(notices(&mut engines, 1), Vec::<Value>::new());
}

#[test]
fn seen_notices_go_with_the_read_mail_and_the_others_with_the_transcript() {
    let mut engines = DaemonEngineFixture::connected(&TEAM);
    engines.admin(1);
    admit(&mut engines, "phone", 71);
    admit(&mut engines, "pad2", 72);
    engines.call(1, CONN, "notice.ack", json!({"ids": ["a_dev3"]})).unwrap();
    let rows = "SELECT count(*) FROM notices";
    let days = |engines: &mut DaemonEngineFixture, days: u64| {
        engines.now.wall = engines.now.wall.plus(days * 86_400_000);
        engines.doze(6 * 3_600_000);
        engines.count(1, rows)
    };
    assert_eq!(days(&mut engines, 13), 2);
    assert_eq!(days(&mut engines, 1), 1);
    assert_eq!(days(&mut engines, 15), 1);
    assert_eq!(days(&mut engines, 1), 0);
}

#[test]
fn roster_entry_about_no_device_causes_no_notification() {
    let mut engines = DaemonEngineFixture::connected(&TEAM);
    engines.admin(1);
    let op = invite(&mut engines);
    append(&mut engines, &op);
    assert_eq!(notices(&mut engines, 1), Vec::<Value>::new());
}
