//! Tests a team's move to another relay, and a host's wait for its members.
//! Spec: §4 "Sequencing and forks", §6.8 "Sending again"

use messaging_wire::hosting::ABSENCE_MS;
use serde_json::json;

use super::approvals::PERSON;
use super::approvers::connect_person;
use super::fixture::{CONN, DaemonEngineFixture, URL};
use crate::DaemonInput;

/// Makes Alice's device move to a relay with another key and empty queues.
fn move_alice(engines: &mut DaemonEngineFixture) {
    engines.relay.lose_queue();
    engines.relay.holds_back = false;
    engines.relay.up = true;
    let params = json!({"relay": URL, "relayKey": engines.machine(0)});
    engines.call(0, CONN, "team.setRelay", params).unwrap();
    engines.advance(120_000);
}

/// Sends `waiting` mails, of which each bit of `withdrawn` withdraws one, and `later` more once the old relay is off.
fn check_move(waiting: u32, withdrawn: u32, later: u32) {
    let (mut engines, alice, bob) = DaemonEngineFixture::alice_and_bob();
    engines.admin(0);
    connect_person(&mut engines, 0);
    engines.relay.holds_back = true;

    let mut expected = Vec::new();
    for number in 0..waiting {
        let text = format!("waiting {number}");
        let id = engines.send(&alice, "bob/web", &text);
        if withdrawn & (1 << number) == 0 {
            expected.push(text);
        } else {
            engines.call(0, PERSON, "message.withdraw", json!({"id": id})).unwrap();
        }
    }

    engines.relay.up = false;
    engines.cut(0);
    for number in 0..later {
        let text = format!("later {number}");
        engines.send(&alice, "bob/web", &text);
        expected.push(text);
    }

    move_alice(&mut engines);
    assert_eq!(engines.texts(&bob), expected);
}

#[test]
fn waiting_mail_arrives_once_and_in_order_after_a_move() {
    for waiting in 1..=3 {
        for withdrawn in 0..1 << waiting {
            check_move(waiting, withdrawn, withdrawn % 3);
        }
    }
    // More than ordinary resending leaves unanswered, and fewer than the loop guard allows.
    check_move(25, 0, 2);
}

#[test]
fn a_move_does_not_repeat_lost_mail_after_a_later_one_has_arrived() {
    let (mut engines, alice, bob) = DaemonEngineFixture::alice_and_bob();
    engines.admin(0);
    engines.relay.holds_back = true;
    engines.send(&alice, "bob/web", "Deploy");
    engines.relay.lose_queue();
    engines.relay.holds_back = false;
    engines.send(&alice, "bob/web", "Stop");

    move_alice(&mut engines);
    assert_eq!(engines.texts(&bob), ["Stop"]);
}

#[test]
fn a_move_repeats_nothing_to_a_blocked_person() {
    let (mut engines, alice, bob) = DaemonEngineFixture::alice_and_bob();
    engines.admin(0);
    engines.relay.holds_back = true;
    engines.send(&alice, "bob/web", "hello");
    engines
        .call(0, CONN, "grant.set", json!({"subject": {"person": "bob"}, "chat": "blocked"}))
        .unwrap();

    move_alice(&mut engines);
    assert!(engines.texts(&bob).is_empty());
}

#[test]
fn a_hosts_wait_ends_after_its_clock_was_set_back() {
    let mut engines = DaemonEngineFixture::two_with_admin_clients();
    let awaited = |engines: &mut DaemonEngineFixture| {
        engines.call(0, CONN, "daemon.status", json!({})).unwrap()["rotationWaitsFor"].clone()
    };
    engines.input(0, DaemonInput::DialsOwnRelay(true));
    engines.advance(61_000);
    let member = engines.kill(1);
    engines.skip(2 * 86_400_000 + ABSENCE_MS);
    engines.advance(61_000);
    assert_eq!(awaited(&mut engines).as_array().map(Vec::len), Some(1));

    engines.now.wall = engines.now.wall.minus(86_400_000);
    engines.advance(61_000);
    engines.start(1, member);
    engines.advance(180_000);
    assert!(awaited(&mut engines).is_null());
}
