//! Tests this device's roster appends: signed on the head, retried, and never applied twice.
//! Spec: §4 "Sequencing and forks", §7 "`roster.append` after auth"

use messaging_core::code::Code;
use messaging_core::roster::{Op, Role};
use messaging_wire::text;
use serde_json::{Value, json};

use super::fixture::{CONN, DaemonEngineFixture};

fn engines() -> DaemonEngineFixture {
    let mut engines = DaemonEngineFixture::two_with_admin_clients();
    engines.advance(3_000);
    engines
}

fn promote(engines: &mut DaemonEngineFixture) -> String {
    let machine = engines.machine(1);
    engines.begin(0, CONN, "team.role", json!({"machine": machine, "role": "admin"}))
}

fn role(engines: &DaemonEngineFixture, at: usize) -> Role {
    let machine = engines.machine(1);
    engines.engine(at).realm.device(&machine).unwrap().role
}

fn heads(engines: &DaemonEngineFixture) -> Vec<u64> {
    (0..2).map(|at| engines.engine(at).realm.head().unwrap().seq).collect()
}

fn code(answer: Option<Result<Value, String>>) -> String {
    answer.expect("an answer").unwrap_err()
}

#[test]
fn appended_roster_entry_reaches_the_relay_and_every_member() {
    let mut engines = engines();
    let id = promote(&mut engines);
    engines.settle();
    assert!(engines.answer(0, &id).unwrap().is_ok());
    assert_eq!((role(&engines, 0), role(&engines, 1)), (Role::Admin, Role::Admin));
    assert_eq!(heads(&engines), [2, 2]);
}

#[test]
fn forbidden_roster_change_is_refused_without_contacting_the_relay() {
    let mut engines = engines();
    let before = engines.relay.heard_from(1, "roster.append");
    let machine = engines.machine(0);
    let id = engines.begin(1, CONN, "team.role", json!({"machine": machine, "role": "member"}));
    engines.settle();
    assert_eq!(code(engines.answer(1, &id)), "forbidden");
    assert_eq!(engines.relay.heard_from(1, "roster.append"), before);
}

#[test]
fn an_entry_whose_answer_was_lost_is_found_after_the_reconnect() {
    let mut engines = engines();
    engines.relay.drops_answers = true;
    let id = promote(&mut engines);
    engines.settle();
    assert!(engines.answer(0, &id).is_none());
    engines.relay.drops_answers = false;
    engines.cut(0);
    engines.advance(2_000);
    assert!(engines.answer(0, &id).unwrap().is_ok());
    assert_eq!(engines.relay.heard_from(0, "roster.append"), 1, "it was not sent again");
    assert_eq!(heads(&engines), [2, 2]);
}

#[test]
fn an_entry_that_never_arrived_is_signed_again_after_the_reconnect() {
    let mut engines = engines();
    engines.relay.silent = true;
    let id = promote(&mut engines);
    engines.settle();
    engines.relay.silent = false;
    engines.cut(0);
    engines.advance(2_000);
    assert!(engines.answer(0, &id).unwrap().is_ok());
    assert_eq!(engines.relay.heard_from(0, "roster.append"), 2);
    assert_eq!(heads(&engines), [2, 2]);
}

#[test]
fn a_relay_that_does_not_answer_is_not_waited_for_for_ever() {
    let mut engines = engines();
    engines.relay.drops_answers = true;
    let id = promote(&mut engines);
    engines.advance(14_999);
    assert!(engines.answer(0, &id).is_none());
    engines.advance(1);
    assert_eq!(code(engines.answer(0, &id)), "relay_unavailable");
    // The relay accepted the entry anyway, as the roster shows.
    engines.relay.drops_answers = false;
    engines.cut(0);
    engines.advance(2_000);
    assert_eq!((role(&engines, 0), heads(&engines)), (Role::Admin, vec![2, 2]));
}

#[test]
fn a_head_that_moved_is_fetched_and_the_entry_signed_again_three_times() {
    let mut engines = engines();
    let op = Op::MemberRekey {
        machine: engines.machine(1),
        enc: *engines.daemons[0].keys.identity.enc.public(),
    };
    let signing = engines.daemons[1].keys.identity.signing.clone();
    let other = engines.relay.roster.sign_next(&op, engines.now.wall, &signing).unwrap();
    // Only the relay has this entry so far.
    engines.relay.roster.apply(&other, None).unwrap();
    let id = promote(&mut engines);
    engines.settle();
    assert!(engines.answer(0, &id).unwrap().is_ok());
    assert_eq!(engines.relay.heard_from(0, "roster.append"), 2);
    assert_eq!(heads(&engines)[0], 3);

    let mut engines = self::engines();
    engines.relay.entry_nacks.extend([Code::RosterConflict; 4]);
    let id = promote(&mut engines);
    engines.settle();
    assert_eq!(code(engines.answer(0, &id)), "roster_conflict");
    assert_eq!(engines.relay.heard_from(0, "roster.append"), 4);
}

#[test]
fn entry_that_the_relay_stored_but_refused_is_found() {
    let mut engines = engines();
    engines.relay.denies = 1;
    let id = promote(&mut engines);
    engines.settle();
    assert!(engines.answer(0, &id).unwrap().is_ok());
    assert_eq!(engines.relay.heard_from(0, "roster.append"), 1, "it was not sent again");
    assert_eq!(heads(&engines)[0], 2);
}

#[test]
fn an_entry_whose_answer_comes_too_late_is_fetched() {
    let mut engines = engines();
    engines.relay.drops_answers = true;
    let id = promote(&mut engines);
    engines.advance(15_000);
    assert_eq!(code(engines.answer(0, &id)), "relay_unavailable");
    assert_eq!(heads(&engines), [1, 2]);
    let asked = engines.relay.last_append(0);
    let head = engines.relay.roster.head().unwrap();
    engines.frame(0, &text::roster_ok(&asked, &head));
    engines.settle();
    assert_eq!(heads(&engines), [2, 2]);
}

#[test]
fn final_refusal_is_reported_with_its_code() {
    for refusal in [Code::Forbidden, Code::InviteInvalid, Code::Expired] {
        let mut engines = engines();
        engines.relay.entry_nacks.push_back(refusal);
        let id = promote(&mut engines);
        engines.settle();
        assert_eq!(code(engines.answer(0, &id)), refusal.as_str());
        assert_eq!(heads(&engines), [1, 1]);
    }
}

#[test]
fn confirmation_of_a_different_entry_is_not_accepted() {
    let mut engines = engines();
    engines.relay.silent = true;
    let id = promote(&mut engines);
    engines.settle();
    let asked = engines.relay.last_append(0);
    let head = engines.relay.roster.entries()[0].head();
    engines.frame(0, &text::roster_ok(&asked, &head));
    assert!(engines.answer(0, &id).is_none());
    assert_eq!(heads(&engines)[0], 1);
    assert_eq!(
        engines.last_error(0),
        Some("the relay confirmed a different roster entry than this device sent")
    );
}

#[test]
fn roster_entries_are_appended_one_at_a_time() {
    let mut engines = engines();
    let first = engines.begin(0, CONN, "team.invite", json!({"person": "carol"}));
    let second = engines.begin(0, CONN, "team.invite", json!({"person": "dave"}));
    engines.settle();
    assert!(engines.answer(0, &first).unwrap().is_ok());
    assert!(engines.answer(0, &second).unwrap().is_ok());
    assert_eq!(heads(&engines), [3, 3]);
}
