//! Tests `team.*` on a member device: permissions, refusals and effects.

use messaging_core::ticket::{InviteTicket, TextForm as _};
use serde_json::{Value, json};

use super::connect;
use crate::tests::fixture::{DaemonEngineFixture, THREE};
use crate::turn::input::SocketTier;

/// A team of an admin and a member, each with an admin connection.
fn team() -> (DaemonEngineFixture, u64, u64) {
    let mut engines =
        DaemonEngineFixture::connected(&[("alice", "laptop"), ("bob", "desk"), ("carol", "pad")]);
    let admin = connect(&mut engines, 0, SocketTier::Admin);
    let member = connect(&mut engines, 1, SocketTier::Admin);
    (engines, admin, member)
}

fn invites(engines: &mut DaemonEngineFixture, at: usize, conn: u64) -> Vec<Value> {
    let list = engines.call(at, conn, "team.list", json!({})).unwrap();
    list["invites"].as_array().unwrap().clone()
}

#[test]
fn the_list_is_the_verified_roster() {
    let (mut engines, admin, member) = team();
    let list = engines.call(0, admin, "team.list", json!({})).unwrap();
    assert_eq!((&list["name"], &list["seq"]), (&json!("demo"), &json!(2)));
    assert!(list["card"].as_str().unwrap().starts_with("messaging-team."));
    let members = list["members"].as_array().unwrap();
    assert_eq!(members.len(), 3);
    let own = members.iter().find(|member| member["self"] == true).unwrap();
    assert_eq!(
        (&own["person"], &own["role"], &own["online"]),
        (&json!("alice"), &json!("admin"), &json!(true))
    );
    assert!(members.iter().all(|member| member["addedAt"].as_u64().unwrap() > 0));
    // A member sees the same team.
    let other = engines.call(1, member, "team.list", json!({})).unwrap();
    assert_eq!((&other["hash"], &other["team"]), (&list["hash"], &list["team"]));
}

#[test]
fn invite_returns_its_ticket_once_and_is_listed_while_valid() {
    let (mut engines, admin, _) = team();
    let answer =
        engines.call(0, admin, "team.invite", json!({"person": "dave", "ttlMs": 60_000})).unwrap();
    let ticket = answer["ticket"].as_str().unwrap();
    assert!(ticket.starts_with("messaging1."));
    let listed = invites(&mut engines, 0, admin);
    assert_eq!(listed.len(), 1);
    assert_eq!(listed[0]["inviteId"], answer["inviteId"]);
    assert_eq!(listed[0]["by"], json!(engines.machine(0)));

    let secret = InviteTicket::decode(ticket).unwrap().secret;
    assert!(!engines.tables_with(0, answer["inviteId"].as_str().unwrap()).is_empty());
    assert!(
        engines.tables_with(0, secret.as_str()).is_empty()
            && engines.tables_with(0, ticket).is_empty()
    );

    let store = engines.kill(0);
    engines.start(0, store);
    engines.advance(61_000);
    let conn = connect(&mut engines, 0, SocketTier::Admin);
    assert_eq!(invites(&mut engines, 0, conn), Vec::<Value>::new(), "it has expired");
}

#[test]
fn a_revoked_invite_is_gone_and_cannot_be_revoked_again() {
    let (mut engines, admin, _) = team();
    let id = engines.call(0, admin, "team.invite", json!({"person": "dave"})).unwrap()["inviteId"]
        .clone();
    let revoke = json!({"inviteId": id});
    assert_eq!(engines.call(0, admin, "team.revoke", revoke.clone()).unwrap(), json!({"ok": true}));
    assert_eq!(invites(&mut engines, 0, admin), Vec::<Value>::new());
    assert_eq!(engines.call(0, admin, "team.revoke", revoke), Err("invite_invalid".into()));
}

#[test]
fn only_an_admin_administers() {
    let (mut engines, _, member) = team();
    let carol = engines.machine(2);
    for (method, params) in [
        ("team.invite", json!({"person": "dave"})),
        ("team.revoke", json!({"inviteId": "01ARZ3NDEKTSV4RRFFQ69G5FAV"})),
        ("team.role", json!({"machine": carol, "role": "admin"})),
        ("team.remove", json!({"machine": carol})),
    ] {
        assert_eq!(engines.call(1, member, method, params), Err("forbidden".into()), "{method}");
    }
}

#[test]
fn team_changes_refuse_the_last_admin_and_unknown_devices() {
    let (mut engines, admin, _) = team();
    let own = engines.machine(0);
    let bob = engines.machine(1);
    let stranger = crate::tests::fixture::team(&[("x", "y"), ("z", "w"), ("q", "r"), ("s", "t")]).1;
    let stranger = *stranger[3].machine();
    for (method, params, code) in [
        ("team.role", json!({"machine": own, "role": "member"}), "forbidden"),
        ("team.remove", json!({"machine": own}), "forbidden"),
        ("team.role", json!({"machine": stranger, "role": "admin"}), "not_found"),
        ("team.remove", json!({"machine": stranger}), "not_found"),
    ] {
        assert_eq!(engines.call(0, admin, method, params), Err(code.into()), "{method}");
    }
    // With a second admin, the first can step down.
    let role = json!({"machine": bob, "role": "admin"});
    let answer = engines.call(0, admin, "team.role", role.clone()).unwrap();
    assert_eq!(answer["member"]["role"], "admin");
    let head = engines.relay.roster.head();
    assert_eq!(engines.call(0, admin, "team.role", role).unwrap()["member"]["role"], "admin");
    assert_eq!(engines.relay.roster.head(), head, "a role that stands needs no entry");
    let answer = engines.call(0, admin, "team.remove", json!({"machine": own})).unwrap();
    assert_eq!(answer["self"], true);
}

#[test]
fn entries_that_lose_a_race_are_signed_again() {
    let (mut engines, admin, _) = team();
    let conflict = messaging_core::code::Code::RosterConflict;
    engines.relay.entry_nacks.extend([conflict, conflict, conflict]);
    let id = engines.begin(0, admin, "team.invite", json!({"person": "dave"}));
    engines.advance(10_000);
    assert!(engines.answer(0, &id).unwrap().is_ok());
    engines.relay.entry_nacks.extend([conflict; 4]);
    let id = engines.begin(0, admin, "team.invite", json!({"person": "erin"}));
    engines.advance(14_000);
    assert_eq!(engines.answer(0, &id).unwrap(), Err("roster_conflict".into()));
}

#[test]
fn without_a_relay_an_admin_is_told_so() {
    let (mut engines, admin, _) = team();
    engines.take_offline(0);
    let id = engines.begin(0, admin, "team.invite", json!({"person": "dave"}));
    engines.advance(20_000);
    assert_eq!(engines.answer(0, &id).unwrap(), Err("relay_unavailable".into()));
}

/// Makes Bob an admin and has him open an invite, so that Alice can then act on Bob's device.
fn with_second_admin() -> (DaemonEngineFixture, u64) {
    let (mut engines, admin, member) = team();
    let bob = engines.machine(1);
    engines.call(0, admin, "team.role", json!({"machine": bob, "role": "admin"})).unwrap();
    engines.advance(2_000);
    engines.call(1, member, "team.invite", json!({"person": "dave"})).unwrap();
    engines.call(0, admin, "team.invite", json!({"person": "erin"})).unwrap();
    engines.advance(2_000);
    assert_eq!(invites(&mut engines, 0, admin).len(), 2);
    (engines, admin)
}

#[test]
fn removing_or_demoting_an_admin_revokes_its_invites() {
    let bob = |engines: &DaemonEngineFixture| json!({"machine": engines.machine(1)});
    for demote in [false, true] {
        let (mut engines, admin) = with_second_admin();
        let method = "team.remove";
        let mut params = bob(&engines);
        let method = if demote { "team.role" } else { method };
        if demote {
            params["role"] = json!("member");
        }
        engines.call(0, admin, method, params).unwrap();
        engines.advance(5_000);
        let left = invites(&mut engines, 0, admin);
        assert_eq!(left.len(), 1, "demote: {demote}");
        assert_eq!(left[0]["person"], "erin");
    }
}

#[test]
fn invites_are_revoked_even_if_the_daemon_crashed_in_between() {
    let (mut engines, admin) = with_second_admin();
    let bob = json!({"machine": engines.machine(1)});
    // The relay accepts the removal, but its response and the follow-up are lost.
    engines.relay.swallows = 1;
    let id = engines.begin(0, admin, "team.remove", bob);
    engines.settle();
    assert_eq!(engines.answer(0, &id), None);
    engines.restart(0);
    engines.advance(60_000);
    let conn = connect(&mut engines, 0, SocketTier::Admin);
    let left = invites(&mut engines, 0, conn);
    assert_eq!(left.len(), 1);
    assert_eq!(left[0]["person"], "erin");
}

#[test]
fn admin_appends_no_follow_up_to_a_removal_by_another_admin() {
    let (mut engines, _) = with_second_admin();
    // Carol also becomes an admin and sees Alice remove Bob. She appends nothing.
    let conn = connect(&mut engines, 0, SocketTier::Admin);
    let carol = engines.machine(2);
    engines.call(0, conn, "team.role", json!({"machine": carol, "role": "admin"})).unwrap();
    engines.advance(5_000);
    let appended = engines.relay.heard_from(2, "roster.append");
    let bob = engines.machine(1);
    engines.call(0, conn, "team.remove", json!({"machine": bob})).unwrap();
    engines.advance(30_000);
    assert_eq!(engines.relay.heard_from(2, "roster.append"), appended);
}

#[test]
fn home_restored_from_an_old_backup_can_remove_but_not_admit() {
    let mut engines = DaemonEngineFixture::connected(&THREE);
    let conn = connect(&mut engines, 0, SocketTier::Admin);
    // The device's own rekey published a key whose private half it lacks.
    let keys =
        crate::identity::IdentityFile::generate(&mut messaging_core::testing::SeededRandom::new(3));
    let op = messaging_core::roster::Op::MemberRekey {
        machine: engines.machine(0),
        enc: *keys.identity.enc.public(),
    };
    let signing = engines.daemons[0].keys.identity.signing.clone();
    let entry = engines.relay.roster.sign_next(&op, engines.now.wall, &signing).unwrap();
    engines.append_and_settle(&entry);
    assert!(engines.engine(0).is_restored());
    let bob = engines.machine(1);
    let carol = engines.machine(2);
    for (method, params) in [
        ("team.invite", json!({"person": "dave"})),
        ("team.role", json!({"machine": bob, "role": "admin"})),
        ("team.role", json!({"machine": bob, "role": "member"})),
    ] {
        assert_eq!(engines.call(0, conn, method, params), Err("invalid_state".into()), "{method}");
    }
    engines.call(0, conn, "team.remove", json!({"machine": carol})).unwrap();
}

#[test]
fn an_admin_whose_clock_is_behind_the_roster_is_told_so() {
    let mut engines = DaemonEngineFixture::connected(&[("alice", "laptop"), ("bob", "desk")]);
    let conn = connect(&mut engines, 0, SocketTier::Admin);
    engines.now.wall = engines.now.wall.minus(messaging_core::limits::CLOCK_SKEW_MS + 60_000);
    let id = engines.begin(0, conn, "team.invite", json!({"person": "dave"}));
    engines.settle();
    let error = engines.error(0, &id);
    assert_eq!(error["data"]["code"], "expired");
    assert_eq!(error["message"], "this device's clock is behind the team's newest roster entry");
}
