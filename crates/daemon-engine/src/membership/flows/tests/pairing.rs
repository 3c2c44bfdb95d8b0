//! Tests keys prepared for a new team, and admission without a ticket: storage, responses, refusals
//! and crash recovery.

use messaging_core::ids::MachineId;
use messaging_core::roster::{Member, Op, Role};
use messaging_core::ticket::{AdmitCard, InviteTicket, TeamCard, TextForm};

use super::*;

fn pairing_to(engines: &DaemonEngineFixture) -> Value {
    let team = engines.relay.roster.team_id().unwrap();
    json!({"relay": URL, "team": team, "person": "bob", "label": "desk"})
}

fn pair(engines: &mut DaemonEngineFixture, at: usize) -> Result<Value, String> {
    let params = pairing_to(engines);
    engines.call(at, CONN, "team.pair", params)
}

/// Builds a team, and a newcomer that has prepared its card for it.
fn paired_newcomer() -> (DaemonEngineFixture, usize, Value) {
    let (mut engines, at) = team_and_newcomer();
    let card = pair(&mut engines, at).unwrap();
    (engines, at, card)
}

fn add(engines: &mut DaemonEngineFixture, card: &Value) -> Result<Value, String> {
    let AdmitCard { machine, enc, person, label, .. } =
        AdmitCard::decode(card["card"].as_str().unwrap()).unwrap();
    let params = json!({"machine": machine, "enc": enc, "person": person, "label": label});
    engines.call(0, CONN, "team.add", params)
}

fn claim(engines: &mut DaemonEngineFixture, at: usize, wait_ms: u64) -> Result<Value, String> {
    let id = engines.begin(at, CONN, "team.claim", json!({"waitMs": wait_ms}));
    engines.advance(wait_ms + 60_000);
    engines.answer(at, &id).expect("an answer")
}

fn cancel(engines: &mut DaemonEngineFixture, at: usize) -> Result<Value, String> {
    engines.call(at, CONN, "team.pairCancel", json!({}))
}

fn is_in(engines: &DaemonEngineFixture, at: usize) {
    assert_eq!(binding(engines, at), MemberStatus::Member);
    assert!(engines.engine(at).link.is_ready());
    assert!(!intends(engines, at));
    assert!(engines.daemons[at].pairing.is_none(), "pairing.json is gone");
    assert_eq!(engines.daemons[at].config.relay.as_ref().unwrap().as_str(), URL);
    let machine = engines.daemons[at].keys.machine();
    let member = engines.relay.roster.member(machine).expect("a member");
    assert_eq!(member.enc, *engines.daemons[at].keys.identity.enc.public());
    assert_eq!(engines.relay.roster.members().len(), 2, "no ghost");
}

#[test]
fn a_machine_is_added_without_a_ticket() {
    let (mut engines, at, card) = paired_newcomer();
    assert!(!engines.daemons[at].has_keys, "identity.json is untouched");
    assert_eq!(claim(&mut engines, at, 0), Ok(json!({"state": "waiting"})));
    let added = add(&mut engines, &card).unwrap();
    assert_eq!(added["member"]["role"], "member");
    assert_eq!(added["member"]["enc"], card["enc"]);
    let joined = claim(&mut engines, at, 0).unwrap();
    let team = engines.relay.roster.team_id().unwrap();
    let expected = json!({
        "state": "joined", "team": team, "device": card["machine"], "person": "bob", "label": "desk",
    });
    assert_eq!(joined, expected);
    is_in(&engines, at);
    for method in ["team.prepare", "team.claim", "team.pairCancel"] {
        let code = engines.call(at, CONN, method, json!({})).unwrap_err();
        assert_eq!(code, "invalid_state", "{method}");
    }
    assert_eq!(pair(&mut engines, at), Err("invalid_state".into()));
}

#[test]
fn a_claim_waits_for_the_admin() {
    let (mut engines, at, card) = paired_newcomer();
    let id = engines.begin(at, CONN, "team.claim", json!({"waitMs": 60_000}));
    engines.advance(10_000);
    assert_eq!(engines.answer(at, &id), None);
    let asked = engines.relay.heard_from(at, "hello");
    assert!((3..=6).contains(&asked), "{asked} greetings in ten seconds");
    add(&mut engines, &card).unwrap();
    engines.advance(4_000);
    assert_eq!(engines.answer(at, &id).unwrap().unwrap()["state"], "joined");
    is_in(&engines, at);
}

#[test]
fn a_claim_that_nobody_answers_leaves_the_keys_and_asks_no_more() {
    let (mut engines, at) = team_and_newcomer();
    pair(&mut engines, at).unwrap();
    assert_eq!(claim(&mut engines, at, 10_000), Ok(json!({"state": "waiting"})));
    let asked = engines.relay.heard_from(at, "hello");
    engines.advance(60_000);
    assert_eq!(engines.relay.heard_from(at, "hello"), asked);
    engines.relay.up = false;
    assert_eq!(claim(&mut engines, at, 0), Err("relay_unavailable".into()));
    engines.relay.up = true;
    engines.relay.silent = true;
    assert_eq!(claim(&mut engines, at, 5_000), Err("relay_unavailable".into()));
    engines.relay.silent = false;
    assert_eq!(claim(&mut engines, at, 0), Ok(json!({"state": "waiting"})));
    assert!(engines.daemons[at].pairing.is_some());
}

#[test]
fn claim_fails_when_the_roster_entry_has_other_keys_or_names() {
    let (mut engines, at, card) = paired_newcomer();
    let machine: MachineId = serde_json::from_value(card["machine"].clone()).unwrap();
    let mut wrong = card.clone();
    // The admin mistyped the label.
    wrong["card"] = {
        let card = AdmitCard::decode(card["card"].as_str().unwrap()).unwrap();
        json!(AdmitCard { label: "disk".parse().unwrap(), ..card }.encode().unwrap())
    };
    add(&mut engines, &wrong).unwrap();
    assert_eq!(claim(&mut engines, at, 5_000), Err("forbidden".into()));
    assert_eq!(binding(&engines, at), MemberStatus::Outside);
    assert!(!engines.daemons[at].has_keys && !intends(&engines, at));
    engines.call(0, CONN, "team.remove", json!({"machine": machine})).unwrap();
    assert_eq!(add(&mut engines, &card), Err("forbidden".into()), "removed for good");
}

#[test]
fn team_add_needs_an_admin_and_an_entry_the_roster_accepts() {
    let (mut engines, at, card) = paired_newcomer();
    add(&mut engines, &card).unwrap();
    claim(&mut engines, at, 0).unwrap();
    assert_eq!(add(&mut engines, &card), Err("forbidden".into()), "it is in already");
    let mut rng = SeededRandom::new(11);
    let new = IdentityFile::generate(&mut rng);
    let params = |label: &str| {
        let enc = new.identity.enc.public();
        json!({"machine": new.machine(), "enc": enc, "person": "bob", "label": label})
    };
    let taken = engines.call(0, CONN, "team.add", params("desk"));
    assert_eq!(taken, Err("forbidden".into()), "bob has a desk");
    let by_member = engines.call(at, CONN, "team.add", params("pad"));
    assert_eq!(by_member, Err("forbidden".into()));
    engines.take_offline(0);
    let id = engines.begin(0, CONN, "team.add", params("pad"));
    engines.advance(60_000);
    assert_eq!(engines.answer(0, &id), Some(Err("relay_unavailable".into())));
}

#[test]
fn only_one_pairing_or_team_preparation_is_pending_at_a_time() {
    let (mut engines, at) = team_and_newcomer();
    assert_eq!(cancel(&mut engines, at), Ok(json!({"cancelled": false})));
    assert_eq!(engines.call(at, CONN, "team.claim", json!({})), Err("invalid_state".into()));
    let card = pair(&mut engines, at).unwrap();
    assert_eq!(pair(&mut engines, at).unwrap(), card, "the same place, the same keys");
    let mut other = pairing_to(&engines);
    other["label"] = json!("pad");
    assert_eq!(engines.call(at, CONN, "team.pair", other), Err("invalid_state".into()));
    assert_eq!(engines.call(at, CONN, "team.prepare", json!({})), Err("invalid_state".into()));
    assert_eq!(engines.call(at, CONN, "team.create", founding()), Err("invalid_state".into()));
    assert_eq!(cancel(&mut engines, at), Ok(json!({"cancelled": true})));
    assert!(engines.daemons[at].pairing.is_none());

    let founder = engines.call(at, CONN, "team.prepare", json!({})).unwrap();
    assert_ne!(founder["machine"], card["machine"], "fresh keys");
    assert_eq!(pair(&mut engines, at), Err("invalid_state".into()));
    assert_eq!(engines.call(at, CONN, "team.claim", json!({})), Err("invalid_state".into()));
    assert_eq!(cancel(&mut engines, at), Ok(json!({"cancelled": true})));
}

#[test]
fn prepared_keys_survive_a_restart_and_become_the_team_creators_keys() {
    let mut engines = founder();
    let prepared = engines.call(0, CONN, "team.prepare", json!({})).unwrap();
    restart(&mut engines, 0);
    let again = engines.call(0, CONN, "team.prepare", json!({})).unwrap();
    assert_eq!(again, prepared, "the same keys while they wait, also after a restart");
    let created = found(&mut engines).unwrap();
    assert_eq!(created["device"], prepared["machine"]);
    let founder = engines.relay.roster.members().next().unwrap();
    assert_eq!(json!(founder.enc), prepared["enc"]);
    assert!(engines.daemons[0].pairing.is_none());
    assert_eq!(engines.call(0, CONN, "team.prepare", json!({})), Err("invalid_state".into()));
}

#[test]
fn pairing_reports_success_only_after_its_files_are_saved() {
    let (mut engines, at) = team_and_newcomer();
    engines.daemons[at].can_save = false;
    assert_eq!(engines.call(at, CONN, "team.prepare", json!({})), Err("internal".into()));
    assert_eq!(pair(&mut engines, at), Err("internal".into()));
    assert!(engines.engine(at).home.pairing.is_none());
    engines.daemons[at].can_save = true;
    let card = pair(&mut engines, at).unwrap();
    engines.daemons[at].can_save = false;
    assert_eq!(cancel(&mut engines, at), Err("internal".into()));
    assert_eq!(pair(&mut engines, at).unwrap(), card, "the keys still wait");
    add(&mut engines, &card).unwrap();
    assert_eq!(
        claim(&mut engines, at, 0),
        Err("internal".into()),
        "identity.json cannot be written"
    );
    assert_eq!(binding(&engines, at), MemberStatus::Outside);
    engines.daemons[at].can_save = true;
    assert_eq!(claim(&mut engines, at, 0).unwrap()["state"], "joined");
    is_in(&engines, at);
}

#[test]
fn a_cancel_ends_a_claim_that_waits() {
    let (mut engines, at) = team_and_newcomer();
    pair(&mut engines, at).unwrap();
    let id = engines.begin(at, CONN, "team.claim", json!({"waitMs": 60_000}));
    engines.advance(5_000);
    assert_eq!(pair(&mut engines, at), Err("invalid_state".into()), "a claim is under way");
    assert_eq!(cancel(&mut engines, at), Ok(json!({"cancelled": true})));
    assert_eq!(engines.answer(at, &id), Some(Err("invalid_state".into())));
    assert!(engines.engine(at).home.pairing.is_none());
}

#[test]
fn keys_that_waited_are_dropped_when_a_ticket_came_instead() {
    let (mut engines, at) = team_and_newcomer();
    pair(&mut engines, at).unwrap();
    let ticket = ticket(&mut engines, "carol");
    join(&mut engines, at, &ticket, "pad").unwrap();
    assert!(engines.daemons[at].pairing.is_none());
}

#[test]
fn keys_that_could_not_be_dropped_are_dropped_at_the_next_start() {
    let (mut engines, at, card) = paired_newcomer();
    add(&mut engines, &card).unwrap();
    let id = engines.begin(at, CONN, "team.claim", json!({}));
    while !engines.daemons[at].has_keys {
        assert!(engines.step());
    }
    engines.daemons[at].can_save = false;
    engines.advance(5_000);
    assert_eq!(engines.answer(at, &id).unwrap().unwrap()["state"], "joined");
    assert!(engines.daemons[at].pairing.is_some());
    engines.daemons[at].can_save = true;
    restart(&mut engines, at);
    engines.advance(5_000);
    is_in(&engines, at);
}

#[test]
fn a_long_history_is_read_by_a_claim_too() {
    let (mut engines, at, card) = paired_newcomer();
    add(&mut engines, &card).unwrap();
    let admin = engines.daemons[0].keys.identity.signing.clone();
    let mut rng = SeededRandom::new(5);
    for _ in 0..300 {
        let new =
            invite::create(&"zed".parse().unwrap(), 60_000, engines.now.wall, &mut rng).unwrap();
        for op in [new.op.clone(), Op::InviteRevoke { invite_id: new.id }] {
            let entry = engines.relay.roster.sign_next(&op, engines.now.wall, &admin).unwrap();
            engines.relay.append(&entry);
        }
    }
    engines.settle();
    assert_eq!(claim(&mut engines, at, 0).unwrap()["state"], "joined");
    is_in(&engines, at);
}

#[test]
fn hostile_relay_cannot_complete_a_claim_with_another_teams_roster() {
    let (mut engines, at, card) = paired_newcomer();
    // Another team in which these keys are a member.
    let (mut other, keys) = crate::tests::fixture::team(&[("alice", "laptop")]);
    let admit = AdmitCard::decode(card["card"].as_str().unwrap()).unwrap();
    let AdmitCard { machine, enc, person, label, .. } = admit;
    let op = Op::MemberAdd { member: Member { machine, enc, person, role: Role::Member, label } };
    let entry = other.sign_next(&op, engines.now.wall, &keys[0].identity.signing).unwrap();
    other.apply(&entry, None).unwrap();
    let honest = std::mem::replace(&mut engines.relay.roster, other);
    let code = claim(&mut engines, at, 0);
    assert!(code.is_err() || code == Ok(json!({"state": "waiting"})), "{code:?}");
    assert_eq!(binding(&engines, at), MemberStatus::Outside);
    engines.relay.roster = honest;
    add(&mut engines, &card).unwrap();
    assert_eq!(claim(&mut engines, at, 0).unwrap()["state"], "joined");
}

#[test]
fn cards_and_tickets_are_not_interchangeable() {
    let (mut engines, at, card) = paired_newcomer();
    let admit = card["card"].as_str().unwrap();
    let team = engines.call(0, CONN, "team.list", json!({})).unwrap()["card"].clone();
    let team = team.as_str().unwrap();
    let ticket = ticket(&mut engines, "bob");
    assert!(InviteTicket::decode(admit).is_err() && InviteTicket::decode(team).is_err());
    assert!(AdmitCard::decode(team).is_err() && AdmitCard::decode(&ticket).is_err());
    assert!(TeamCard::decode(admit).is_err() && TeamCard::decode(&ticket).is_err());
    assert_eq!(join(&mut engines, at, admit, "desk"), Err("invalid_request".into()));
}

/// Runs a claim and kills the device after `steps` steps. The person then repeats the command until
/// it succeeds.
fn claim_with_a_death(steps: usize) -> bool {
    let (mut engines, at, card) = paired_newcomer();
    add(&mut engines, &card).unwrap();
    engines.begin(at, CONN, "team.claim", json!({}));
    let more = engines.run_steps(steps);
    restart(&mut engines, at);
    engines.advance(10_000);
    if binding(&engines, at) == MemberStatus::Outside {
        let answer = claim(&mut engines, at, 0).unwrap();
        assert_eq!(answer["state"], "joined", "after {steps} steps");
    }
    engines.advance(5_000);
    is_in(&engines, at);
    more
}

#[test]
fn claim_survives_a_crash_at_any_step() {
    let mut steps = 0;
    while claim_with_a_death(steps) {
        steps += 1;
    }
    assert!(steps > 8, "the claim has more steps than {steps}");
}

#[test]
fn a_machine_that_dies_while_its_keys_are_made_or_dropped_has_them_whole_or_not_at_all() {
    for steps in 0..3 {
        let (mut engines, at) = team_and_newcomer();
        let params = pairing_to(&engines);
        engines.begin(at, CONN, "team.pair", params);
        for _ in 0..steps {
            engines.step();
        }
        restart(&mut engines, at);
        let card = pair(&mut engines, at).unwrap();
        engines.begin(at, CONN, "team.pairCancel", json!({}));
        for _ in 0..steps {
            engines.step();
        }
        restart(&mut engines, at);
        match cancel(&mut engines, at).unwrap()["cancelled"].as_bool() {
            Some(true) => assert!(steps < 2),
            _ => assert!(engines.daemons[at].pairing.is_none()),
        }
        assert_ne!(pair(&mut engines, at).unwrap()["machine"], card["machine"]);
    }
}

/// Runs a claim while one write of the store fails.
fn claim_with_a_fault(step: u64, how: StoreFaultMode) -> bool {
    let (mut engines, at, card) = paired_newcomer();
    add(&mut engines, &card).unwrap();
    engines.set_faults(at, FaultPlan::nth(step, how, StoreError::Io));
    let id = engines.begin(at, CONN, "team.claim", json!({}));
    engines.advance(60_000);
    let answer = engines.answer(at, &id).expect("every call is answered");
    let reached = engines.daemons[at].running.as_ref().unwrap().write_step_count() > step;
    if binding(&engines, at) == MemberStatus::Outside {
        assert!(answer.is_err(), "write {step} {how:?}");
        let again = claim(&mut engines, at, 0);
        // The claim may have completed by itself in the meantime.
        assert!(binding(&engines, at) == MemberStatus::Member, "write {step} {how:?}: {again:?}");
    }
    engines.advance(60_000);
    assert!(engines.engine(at).link.is_ready(), "write {step} {how:?}");
    assert_eq!(engines.relay.roster.members().len(), 2, "write {step} {how:?}");
    restart(&mut engines, at);
    engines.advance(5_000);
    is_in(&engines, at);
    reached
}

#[test]
fn claim_survives_any_failed_write() {
    for how in [
        StoreFaultMode::Lost,
        StoreFaultMode::AppliedButReportedLost,
        StoreFaultMode::EndsTransaction,
    ] {
        let step = (0..60).take_while(|step| claim_with_a_fault(*step, how)).count();
        assert!(step > 8, "{step} writes");
    }
}

#[test]
fn admin_can_replace_another_devices_encryption_key() {
    let (mut engines, at, card) = paired_newcomer();
    add(&mut engines, &card).unwrap();
    claim(&mut engines, at, 0).unwrap();
    let machine = engines.machine(at);
    let own = engines.machine(0);
    let rekey = |engines: &mut DaemonEngineFixture, by: usize, machine: MachineId| {
        engines.call(by, CONN, "team.rekey", json!({"machine": machine}))
    };
    assert_eq!(rekey(&mut engines, 0, own), Err("invalid_request".into()));
    assert_eq!(rekey(&mut engines, at, own), Err("forbidden".into()));
    assert_eq!(rekey(&mut engines, 0, MachineId::from_bytes(&[9; 32])), Err("not_found".into()));
    let cut = rekey(&mut engines, 0, machine).unwrap();
    assert_ne!(cut["enc"], card["enc"]);
    assert_eq!(json!(engines.relay.roster.member(&machine).unwrap().enc), cut["enc"]);
    engines.settle();
    assert_eq!(engines.last_error(at), Some("an admin replaced this device's encryption key"));
    assert_eq!(crate::realm::home::alarm(engines.engine(at)), None, "which is no alarm");
}
