//! Tests this device's roster appends: signed on the head, retried, and never applied twice.
//! Spec: §4 "Sequencing and forks", §7 "`roster.append` after auth"

use messaging_core::code::Code;
use messaging_core::roster::{Op, Role};
use messaging_wire::text;
use serde_json::{Value, json};

use super::fixture::{CONN, DaemonEngineFixture};

fn bench() -> DaemonEngineFixture {
    let mut bench = DaemonEngineFixture::two_with_admin_clients();
    bench.advance(3_000);
    bench
}

fn promote(bench: &mut DaemonEngineFixture) -> String {
    let machine = bench.machine(1);
    bench.begin(0, CONN, "team.role", json!({"machine": machine, "role": "admin"}))
}

fn role(bench: &DaemonEngineFixture, at: usize) -> Role {
    let machine = bench.machine(1);
    bench.engine(at).realm.device(&machine).unwrap().role
}

fn heads(bench: &DaemonEngineFixture) -> Vec<u64> {
    (0..2).map(|at| bench.engine(at).realm.head().unwrap().seq).collect()
}

fn code(answer: Option<Result<Value, String>>) -> String {
    answer.expect("an answer").unwrap_err()
}

#[test]
fn appended_roster_entry_reaches_the_relay_and_every_member() {
    let mut bench = bench();
    let id = promote(&mut bench);
    bench.settle();
    assert!(bench.answer(0, &id).unwrap().is_ok());
    assert_eq!((role(&bench, 0), role(&bench, 1)), (Role::Admin, Role::Admin));
    assert_eq!(heads(&bench), [2, 2]);
}

#[test]
fn forbidden_roster_change_is_refused_without_contacting_the_relay() {
    let mut bench = bench();
    let before = bench.relay.heard_from(1, "roster.append");
    let machine = bench.machine(0);
    let id = bench.begin(1, CONN, "team.role", json!({"machine": machine, "role": "member"}));
    bench.settle();
    assert_eq!(code(bench.answer(1, &id)), "forbidden");
    assert_eq!(bench.relay.heard_from(1, "roster.append"), before);
}

#[test]
fn an_entry_whose_answer_was_lost_is_found_after_the_reconnect() {
    let mut bench = bench();
    bench.relay.drops_answers = true;
    let id = promote(&mut bench);
    bench.settle();
    assert!(bench.answer(0, &id).is_none());
    bench.relay.drops_answers = false;
    bench.cut(0);
    bench.advance(2_000);
    assert!(bench.answer(0, &id).unwrap().is_ok());
    assert_eq!(bench.relay.heard_from(0, "roster.append"), 1, "it was not sent again");
    assert_eq!(heads(&bench), [2, 2]);
}

#[test]
fn an_entry_that_never_arrived_is_signed_again_after_the_reconnect() {
    let mut bench = bench();
    bench.relay.silent = true;
    let id = promote(&mut bench);
    bench.settle();
    bench.relay.silent = false;
    bench.cut(0);
    bench.advance(2_000);
    assert!(bench.answer(0, &id).unwrap().is_ok());
    assert_eq!(bench.relay.heard_from(0, "roster.append"), 2);
    assert_eq!(heads(&bench), [2, 2]);
}

#[test]
fn a_relay_that_does_not_answer_is_not_waited_for_for_ever() {
    let mut bench = bench();
    bench.relay.drops_answers = true;
    let id = promote(&mut bench);
    bench.advance(14_999);
    assert!(bench.answer(0, &id).is_none());
    bench.advance(1);
    assert_eq!(code(bench.answer(0, &id)), "relay_unavailable");
    // The relay accepted the entry anyway, as the roster shows.
    bench.relay.drops_answers = false;
    bench.cut(0);
    bench.advance(2_000);
    assert_eq!((role(&bench, 0), heads(&bench)), (Role::Admin, vec![2, 2]));
}

#[test]
fn a_head_that_moved_is_fetched_and_the_entry_signed_again_three_times() {
    let mut bench = bench();
    let op = Op::MemberRekey {
        machine: bench.machine(1),
        enc: *bench.daemons[0].keys.identity.enc.public(),
    };
    let signing = bench.daemons[1].keys.identity.signing.clone();
    let other = bench.relay.roster.sign_next(&op, bench.now.wall, &signing).unwrap();
    // Only the relay has this entry so far.
    bench.relay.roster.apply(&other, None).unwrap();
    let id = promote(&mut bench);
    bench.settle();
    assert!(bench.answer(0, &id).unwrap().is_ok());
    assert_eq!(bench.relay.heard_from(0, "roster.append"), 2);
    assert_eq!(heads(&bench)[0], 3);

    let mut bench = self::bench();
    bench.relay.entry_nacks.extend([Code::RosterConflict; 4]);
    let id = promote(&mut bench);
    bench.settle();
    assert_eq!(code(bench.answer(0, &id)), "roster_conflict");
    assert_eq!(bench.relay.heard_from(0, "roster.append"), 4);
}

#[test]
fn entry_that_the_relay_stored_but_refused_is_found() {
    let mut bench = bench();
    bench.relay.denies = 1;
    let id = promote(&mut bench);
    bench.settle();
    assert!(bench.answer(0, &id).unwrap().is_ok());
    assert_eq!(bench.relay.heard_from(0, "roster.append"), 1, "it was not sent again");
    assert_eq!(heads(&bench)[0], 2);
}

#[test]
fn an_entry_whose_answer_comes_too_late_is_fetched() {
    let mut bench = bench();
    bench.relay.drops_answers = true;
    let id = promote(&mut bench);
    bench.advance(15_000);
    assert_eq!(code(bench.answer(0, &id)), "relay_unavailable");
    assert_eq!(heads(&bench), [1, 2]);
    let asked = bench.relay.last_append(0);
    let head = bench.relay.roster.head().unwrap();
    bench.frame(0, &text::roster_ok(&asked, &head));
    bench.settle();
    assert_eq!(heads(&bench), [2, 2]);
}

#[test]
fn final_refusal_is_reported_with_its_code() {
    for refusal in [Code::Forbidden, Code::InviteInvalid, Code::Expired] {
        let mut bench = bench();
        bench.relay.entry_nacks.push_back(refusal);
        let id = promote(&mut bench);
        bench.settle();
        assert_eq!(code(bench.answer(0, &id)), refusal.as_str());
        assert_eq!(heads(&bench), [1, 1]);
    }
}

#[test]
fn confirmation_of_a_different_entry_is_not_accepted() {
    let mut bench = bench();
    bench.relay.silent = true;
    let id = promote(&mut bench);
    bench.settle();
    let asked = bench.relay.last_append(0);
    let head = bench.relay.roster.entries()[0].head();
    bench.frame(0, &text::roster_ok(&asked, &head));
    assert!(bench.answer(0, &id).is_none());
    assert_eq!(heads(&bench)[0], 1);
    assert_eq!(
        bench.last_error(0),
        Some("the relay confirmed a different roster entry than this device sent")
    );
}

#[test]
fn roster_entries_are_appended_one_at_a_time() {
    let mut bench = bench();
    let first = bench.begin(0, CONN, "team.invite", json!({"person": "carol"}));
    let second = bench.begin(0, CONN, "team.invite", json!({"person": "dave"}));
    bench.settle();
    assert!(bench.answer(0, &first).unwrap().is_ok());
    assert!(bench.answer(0, &second).unwrap().is_ok());
    assert_eq!(heads(&bench), [3, 3]);
}
