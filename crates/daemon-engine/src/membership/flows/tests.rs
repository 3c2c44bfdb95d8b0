//! Tests creating and joining a team, including crashes, lost answers and a hostile relay.

mod pairing;
mod personal;

use messaging_core::code::Code;
use messaging_core::invite;
use messaging_core::random::Random;
use messaging_core::roster::{Op, Roster};
use messaging_core::testing::SeededRandom;
use messaging_core::ticket::{InviteTicket, TextForm};
use messaging_core::time::Ms;
use messaging_store::{FaultPlan, StoreError, StoreFaultMode};
use serde_json::{Value, json};

use crate::identity::IdentityFile;
use crate::realm::home::MemberStatus;
use crate::store::kv;
use crate::tests::fixture::{CONN, DaemonEngineFixture, START, URL};
use crate::tests::relay::RosterPageTampering;

fn founding() -> Value {
    json!({"relay": URL, "team": "Demo", "person": "alice", "label": "laptop"})
}

/// Builds a device that is in no team, with its person's client connected.
fn founder() -> DaemonEngineFixture {
    let mut engines = DaemonEngineFixture::homeless();
    engines.admin(0);
    engines
}

fn found(engines: &mut DaemonEngineFixture) -> Result<Value, String> {
    engines.call(0, CONN, "team.create", founding())
}

/// Builds a one-person team, and a device that is in no team.
fn team_and_newcomer() -> (DaemonEngineFixture, usize) {
    let mut engines = founder();
    found(&mut engines).unwrap();
    engines.advance(2_000);
    let newcomer = engines.newcomer();
    engines.admin(newcomer);
    (engines, newcomer)
}

fn ticket(engines: &mut DaemonEngineFixture, person: &str) -> String {
    let answer = engines.call(0, CONN, "team.invite", json!({"person": person})).unwrap();
    answer["ticket"].as_str().unwrap().to_owned()
}

/// Builds a team, a newcomer, and a ticket for Bob.
fn invited_bob() -> (DaemonEngineFixture, usize, String) {
    let (mut engines, at) = team_and_newcomer();
    let ticket = ticket(&mut engines, "bob");
    (engines, at, ticket)
}

fn joining(ticket: &str, label: &str) -> Value {
    json!({"ticket": ticket, "label": label})
}

fn join(
    engines: &mut DaemonEngineFixture,
    at: usize,
    ticket: &str,
    label: &str,
) -> Result<Value, String> {
    engines.call(at, CONN, "team.join", joining(ticket, label))
}

fn binding(engines: &DaemonEngineFixture, at: usize) -> MemberStatus {
    let engine = engines.engine(at);
    engine.member_status()
}

/// Whether the home remembers an unfinished create or join.
fn intends(engines: &DaemonEngineFixture, at: usize) -> bool {
    engines.count(at, &format!("SELECT count(*) FROM kv WHERE key = '{}'", kv::INTENT)) == 1
}

fn restart(engines: &mut DaemonEngineFixture, at: usize) {
    engines.restart(at);
    engines.settle();
    engines.admin(at);
}

#[test]
fn team_create_sets_up_the_home() {
    let mut engines = founder();
    let created = found(&mut engines).unwrap();
    let machine = *engines.daemons[0].keys.machine();
    let team = *engines.relay.roster.team_id().unwrap();
    assert_eq!(
        created,
        json!({"team": team, "device": machine, "person": "alice", "label": "laptop"})
    );
    assert!(engines.daemons[0].has_keys);
    assert_eq!(engines.daemons[0].config.relay.as_ref().unwrap().as_str(), URL);
    assert!(!intends(&engines, 0));
    engines.advance(2_000);
    assert!(engines.engine(0).link.is_ready());
    let status = engines.call(0, CONN, "device.status", json!({})).unwrap();
    assert_eq!((&status["binding"], &status["device"]), (&json!("bound"), &json!(machine)));
    restart(&mut engines, 0);
    engines.advance(2_000);
    assert!(engines.engine(0).link.is_ready());
    assert_eq!(found(&mut engines), Err("invalid_state".into()));
}

#[test]
fn keys_are_on_disk_before_anything_is_sent() {
    let mut engines = founder();
    engines.daemons[0].can_save = false;
    assert_eq!(found(&mut engines), Err("internal".into()));
    assert!(engines.relay.heard.is_empty());
    assert!(!intends(&engines, 0));
    engines.daemons[0].can_save = true;
    assert!(found(&mut engines).is_ok());
}

#[test]
fn a_configuration_that_cannot_be_written_is_written_at_the_next_start() {
    let mut engines = founder();
    let id = engines.begin(0, CONN, "team.create", founding());
    while !engines.daemons[0].has_keys {
        assert!(engines.step());
    }
    engines.daemons[0].can_save = false;
    engines.settle();
    assert!(engines.answer(0, &id).unwrap().is_ok());
    assert!(engines.daemons[0].config.relay.is_none());
    engines.daemons[0].can_save = true;
    restart(&mut engines, 0);
    assert_eq!(engines.daemons[0].config.relay.as_ref().unwrap().as_str(), URL);
    engines.advance(2_000);
    assert!(engines.engine(0).link.is_ready());
}

#[test]
fn a_relay_that_is_away_or_refuses_leaves_a_clean_home() {
    let mut engines = founder();
    engines.relay.up = false;
    assert_eq!(found(&mut engines), Err("relay_unavailable".into()));
    engines.relay.up = true;
    engines.relay.origin = Some("ws://127.0.0.1:9".into());
    assert_eq!(found(&mut engines), Err("relay_unavailable".into()));
    engines.relay.origin = None;
    engines.relay.entry_nacks.push_back(Code::Forbidden);
    assert_eq!(found(&mut engines), Err("forbidden".into()));
    assert_eq!(binding(&engines, 0), MemberStatus::Outside);
    assert!(!intends(&engines, 0));
    engines.advance(120_000);
    assert!(engines.relay.roster.head().is_none(), "nobody goes on by itself");
    assert!(found(&mut engines).is_ok());
}

#[test]
fn a_relay_that_says_nothing_is_not_waited_for_for_ever() {
    let mut engines = founder();
    engines.relay.silent = true;
    let id = engines.begin(0, CONN, "team.create", founding());
    engines.advance(60_000);
    assert_eq!(engines.answer(0, &id), Some(Err("relay_unavailable".into())));
    // The genesis may have arrived, so the intent is kept until that is settled.
    assert!(intends(&engines, 0));
    engines.relay.silent = false;
    engines.advance(2 * messaging_core::limits::CLOCK_SKEW_MS + 60_000);
    assert!(!intends(&engines, 0), "the relay does not know this device");
    assert!(found(&mut engines).is_ok());
}

#[test]
fn one_create_or_join_at_a_time() {
    let mut engines = founder();
    engines.relay.silent = true;
    let first = engines.begin(0, CONN, "team.create", founding());
    engines.settle();
    assert_eq!(found(&mut engines), Err("invalid_state".into()));
    engines.advance(60_000);
    assert!(engines.answer(0, &first).is_some());
}

#[test]
fn team_create_recovers_from_a_lost_relay_answer() {
    let mut engines = founder();
    engines.relay.swallows = 1;
    let id = engines.begin(0, CONN, "team.create", founding());
    engines.advance(10_000);
    assert!(engines.answer(0, &id).unwrap().is_ok());
    assert_eq!(engines.relay.roster.head().unwrap().seq, 0, "one genesis");
    assert!(engines.engine(0).link.is_ready());
}

#[test]
fn a_ticket_admits_a_machine_and_everybody_sees_it() {
    let (mut engines, at, ticket) = invited_bob();
    let joined = join(&mut engines, at, &ticket, "desk").unwrap();
    let machine = *engines.daemons[at].keys.machine();
    let team = *engines.relay.roster.team_id().unwrap();
    assert_eq!(
        joined,
        json!({"team": team, "device": machine, "person": "bob", "label": "desk", "role": "member"})
    );
    engines.advance(2_000);
    for daemon in [0, at] {
        let roster = engines.engine(daemon).realm.team_roster().unwrap();
        assert_eq!(roster.head(), engines.relay.roster.head());
        assert!(engines.engine(daemon).link.is_ready());
    }
    // The ticket's secret is nowhere in the home.
    let secret = InviteTicket::decode(&ticket).unwrap().secret;
    assert!(!engines.tables_with(at, machine.as_str()).is_empty());
    assert!(
        engines.tables_with(at, secret.as_str()).is_empty()
            && engines.tables_with(at, &ticket).is_empty()
    );
}

#[test]
fn rejected_tickets_report_the_reason() {
    let (mut engines, at) = team_and_newcomer();
    for bad in ["", "nonsense", "messaging1.AAAA", "messaging-team.eyJ2IjoxfQ"] {
        let code = join(&mut engines, at, bad, "desk").unwrap_err();
        assert_eq!(code, "invalid_request", "{bad}");
    }
    let good = InviteTicket::decode(&ticket(&mut engines, "bob")).unwrap();
    let heard = engines.relay.heard.len();
    let expired = InviteTicket { expires: Ms(START.wall.0 - 1), ..good.clone() };
    let code = join(&mut engines, at, &expired.encode().unwrap(), "desk").unwrap_err();
    assert_eq!(code, "invite_invalid");
    assert_eq!(engines.relay.heard.len(), heard, "nothing was sent");

    let mut secret = [0; 32];
    SeededRandom::new(3).fill(&mut secret);
    let forged = messaging_core::ids::Secret32Text::from_bytes(&secret);
    let tampered = InviteTicket { secret: forged, ..good.clone() };
    let code = join(&mut engines, at, &tampered.encode().unwrap(), "desk").unwrap_err();
    assert_eq!(code, "invite_invalid");

    // The invite is for another person. The relay lets its holder read the roster, but the roster
    // rejects the redeem.
    let stolen = InviteTicket { person: "mallory".parse().unwrap(), ..good.clone() };
    let code = join(&mut engines, at, &stolen.encode().unwrap(), "desk").unwrap_err();
    assert_eq!(code, "invite_invalid");

    let elsewhere =
        InviteTicket { relay: "ws://127.0.0.1:9/v1/connect".parse().unwrap(), ..good.clone() };
    let code = join(&mut engines, at, &elsewhere.encode().unwrap(), "desk").unwrap_err();
    assert_eq!(code, "relay_unavailable", "the relay that answers is not the ticket's");

    let revoke = json!({"inviteId": good.invite_id});
    engines.call(0, CONN, "team.revoke", revoke).unwrap();
    let code = join(&mut engines, at, &good.encode().unwrap(), "desk").unwrap_err();
    assert_eq!(code, "invite_invalid");
    assert_eq!(binding(&engines, at), MemberStatus::Outside);
    assert!(!intends(&engines, at));
}

#[test]
fn a_ticket_works_once() {
    let (mut engines, at, ticket) = invited_bob();
    join(&mut engines, at, &ticket, "desk").unwrap();
    let third = engines.newcomer();
    engines.admin(third);
    assert_eq!(join(&mut engines, third, &ticket, "pad"), Err("invite_invalid".into()));
}

#[test]
fn a_label_that_is_taken_is_known_before_the_ticket_is_spent() {
    let (mut engines, at) = team_and_newcomer();
    let second = ticket(&mut engines, "alice");
    let appends = engines.relay.heard_from(at, "roster.append");
    assert_eq!(join(&mut engines, at, &second, "laptop"), Err("forbidden".into()));
    assert_eq!(engines.relay.heard_from(at, "roster.append"), appends);
    assert!(join(&mut engines, at, &second, "server").is_ok(), "the ticket is still good");
}

#[test]
fn a_joiner_whose_clock_is_behind_is_told_so() {
    let (mut engines, at, ticket) = invited_bob();
    let op = Op::MemberRekey {
        machine: engines.machine(0),
        enc: *engines.daemons[0].keys.identity.enc.public(),
    };
    let signing = engines.daemons[0].keys.identity.signing.clone();
    let ahead = engines.now.wall.plus(2 * messaging_core::limits::CLOCK_SKEW_MS);
    let entry = engines.relay.roster.sign_next(&op, ahead, &signing).unwrap();
    engines.relay.roster.apply(&entry, None).unwrap();
    assert_eq!(join(&mut engines, at, &ticket, "desk"), Err("expired".into()));
    assert!(!intends(&engines, at));
}

#[test]
fn a_long_history_is_read_over_several_connections() {
    let (mut engines, at) = team_and_newcomer();
    let admin = engines.daemons[0].keys.identity.signing.clone();
    let mut rng = SeededRandom::new(5);
    for _ in 0..650 {
        let new =
            invite::create(&"zed".parse().unwrap(), 60_000, engines.now.wall, &mut rng).unwrap();
        for op in [new.op.clone(), Op::InviteRevoke { invite_id: new.id }] {
            let entry = engines.relay.roster.sign_next(&op, engines.now.wall, &admin).unwrap();
            engines.relay.append(&entry);
        }
    }
    engines.settle();
    let ticket = ticket(&mut engines, "bob");
    // Six pages, at three frames per connection.
    engines.relay.guest_frames = 3;
    let id = engines.begin(at, CONN, "team.join", joining(&ticket, "desk"));
    engines.advance(20_000);
    assert!(engines.answer(at, &id).unwrap().is_ok());
    let joins = engines.relay.heard_from(at, "join");
    assert!((6..=9).contains(&joins), "{joins} pages were asked for");
}

#[test]
fn a_redeem_that_loses_a_race_is_signed_again() {
    let (mut engines, at) = team_and_newcomer();
    let first = ticket(&mut engines, "bob");
    engines.relay.entry_nacks.extend([Code::RosterConflict; 3]);
    assert!(join(&mut engines, at, &first, "desk").is_ok());

    let third = engines.newcomer();
    engines.admin(third);
    let second = ticket(&mut engines, "carol");
    engines.relay.entry_nacks.extend([Code::RosterConflict; 4]);
    assert_eq!(join(&mut engines, third, &second, "pad"), Err("roster_conflict".into()));
    assert!(!intends(&engines, third));
}

#[test]
fn hostile_relay_cannot_make_a_joiner_adopt_another_roster() {
    let (mut engines, at) = team_and_newcomer();
    let real = ticket(&mut engines, "bob");
    // First an empty page that promises more, then a page that does not follow the previous one.
    engines.relay.page_twist = Some(RosterPageTampering::EndlessEmpty);
    assert_eq!(join(&mut engines, at, &real, "desk"), Err("roster_conflict".into()));
    engines.relay.page_twist = Some(RosterPageTampering::FromGenesis);
    assert_eq!(join(&mut engines, at, &real, "desk"), Err("roster_conflict".into()));
    engines.relay.page_twist = None;
    // Another team's history under this team's name.
    let other = other_team(&real, &engines);
    let honest = std::mem::replace(&mut engines.relay.roster, other);
    let code = join(&mut engines, at, &real, "desk").unwrap_err();
    assert!(["roster_conflict", "invite_invalid"].contains(&&*code), "{code}");
    engines.relay.roster = honest;
    assert_eq!(binding(&engines, at), MemberStatus::Outside);
    assert!(join(&mut engines, at, &real, "desk").is_ok());
}

/// Builds another team with an open invite of the same id and secret.
fn other_team(ticket: &str, engines: &DaemonEngineFixture) -> Roster {
    let ticket = InviteTicket::decode(ticket).unwrap();
    let (mut roster, keys) = crate::tests::fixture::team(&[("alice", "laptop")]);
    let op = Op::InviteCreate {
        invite_id: ticket.invite_id,
        invite_pub: ticket.invite_pub(),
        person: ticket.person.clone(),
        expires: ticket.expires,
    };
    let signing = &keys[0].identity.signing;
    let entry = roster.sign_next(&op, engines.now.wall, signing).unwrap();
    roster.apply(&entry, None).unwrap();
    roster
}

#[test]
fn a_joiner_whose_answer_was_lost_is_a_member_in_the_same_call() {
    let (mut engines, at, ticket) = invited_bob();
    engines.relay.swallows = 1;
    let id = engines.begin(at, CONN, "team.join", joining(&ticket, "desk"));
    engines.advance(10_000);
    assert_eq!(engines.answer(at, &id).unwrap().unwrap()["role"], "member");
    assert_eq!(engines.relay.roster.members().len(), 2);
}

#[test]
fn join_succeeds_when_the_relay_stores_the_redeem_but_refuses_it() {
    let (mut engines, at, ticket) = invited_bob();
    engines.relay.denies = 1;
    let id = engines.begin(at, CONN, "team.join", joining(&ticket, "desk"));
    engines.advance(10_000);
    assert_eq!(engines.answer(at, &id).unwrap().unwrap()["role"], "member");
    assert_eq!(engines.relay.roster.members().len(), 2, "no ghost");
}

#[test]
fn join_succeeds_when_the_redeem_lands_after_a_refused_hello() {
    let (mut engines, at, ticket) = invited_bob();
    engines.relay.slow_entries = true;
    let id = engines.begin(at, CONN, "team.join", joining(&ticket, "desk"));
    engines.advance(20_000);
    assert_eq!(engines.answer(at, &id).unwrap().unwrap()["role"], "member");
    assert_eq!(engines.relay.roster.members().len(), 2);
    assert!(engines.relay.roster.member(engines.daemons[at].keys.machine()).is_some());
}

#[test]
fn a_redeem_that_arrives_late_is_found_by_a_machine_that_died_meanwhile() {
    let (mut engines, at, ticket) = invited_bob();
    engines.relay.slow_entries = true;
    engines.begin(at, CONN, "team.join", joining(&ticket, "desk"));
    engines.settle();
    restart(&mut engines, at);
    engines.advance(60_000);
    assert_eq!(binding(&engines, at), MemberStatus::Member);
    assert!(!intends(&engines, at));
}

#[test]
fn join_completes_despite_a_refusal_while_its_redeem_is_in_flight() {
    for code in [Code::RateLimited, Code::InviteInvalid, Code::Internal] {
        let (mut engines, at, ticket) = invited_bob();
        engines.relay.slow_entries = true;
        engines.relay.slower = 1;
        // After its hello is refused, the joiner requests the roster again.
        engines.relay.page_nacks.extend([None, Some(code)]);
        let id = engines.begin(at, CONN, "team.join", joining(&ticket, "desk"));
        engines.advance(120_000);
        engines.answer(at, &id).unwrap().ok();
        assert!(engines.relay.page_nacks.is_empty());
        assert_eq!(binding(&engines, at), MemberStatus::Member, "{code}");
        assert!(!intends(&engines, at));
        assert_eq!(engines.relay.roster.members().len(), 2);
    }
}

#[test]
fn join_completes_when_the_first_roster_fetch_is_refused() {
    for code in [Code::Internal, Code::RateLimited] {
        let (mut engines, at, ticket) = invited_bob();
        engines.relay.swallows = 1;
        let id = engines.begin(at, CONN, "team.join", joining(&ticket, "desk"));
        while engines.relay.swallows > 0 {
            assert!(engines.step());
        }
        // Another member's entry makes the joiner request more of the roster.
        let other = self::ticket(&mut engines, "carol");
        engines.relay.page_nacks.push_back(Some(code));
        engines.advance(120_000);
        assert!(engines.answer(at, &id).is_some(), "{other}");
        assert!(engines.relay.page_nacks.is_empty());
        assert_eq!(binding(&engines, at), MemberStatus::Member, "{code}");
        assert_eq!(engines.relay.roster.members().len(), 2);
    }
}

#[test]
fn a_join_that_never_arrived_is_forgotten_when_it_cannot_arrive_any_more() {
    let (mut engines, at, ticket) = invited_bob();
    engines.begin(at, CONN, "team.join", joining(&ticket, "desk"));
    while engines.relay.heard_from(at, "join") == 0 && engines.step() {}
    restart(&mut engines, at);
    engines.advance(60_000);
    assert!(intends(&engines, at));
    engines.advance(2 * messaging_core::limits::CLOCK_SKEW_MS + 60_000);
    assert_eq!(binding(&engines, at), MemberStatus::Outside);
    assert!(!intends(&engines, at));
}

#[test]
fn a_joiner_that_was_told_to_wait_becomes_a_member_by_itself() {
    let (mut engines, at, ticket) = invited_bob();
    engines.relay.swallows = 1;
    let id = engines.begin(at, CONN, "team.join", joining(&ticket, "desk"));
    engines.settle();
    engines.relay.up = false;
    engines.advance(60_000);
    assert_eq!(engines.answer(at, &id), Some(Err("relay_unavailable".into())));
    engines.relay.up = true;
    engines.advance(60_000);
    assert_eq!(binding(&engines, at), MemberStatus::Member);
    assert!(!intends(&engines, at));
}

/// Starts a join that the relay accepts, but the relay goes down before answering. Returns the
/// ticket.
fn join_unanswered(engines: &mut DaemonEngineFixture, at: usize) -> String {
    let ticket = ticket(engines, "bob");
    engines.relay.swallows = 1;
    engines.begin(at, CONN, "team.join", joining(&ticket, "desk"));
    engines.settle();
    engines.relay.up = false;
    ticket
}

#[test]
fn a_joiner_that_died_goes_on_with_its_ticket_and_the_same_keys() {
    let (mut engines, at) = team_and_newcomer();
    let ticket = join_unanswered(&mut engines, at);
    restart(&mut engines, at);
    engines.advance(5_000);
    // The person repeats the command before the relay is back.
    engines.relay.up = true;
    let joined = join(&mut engines, at, &ticket, "desk").unwrap();
    assert_eq!(joined["device"], json!(engines.daemons[at].keys.machine()));
    assert_eq!(engines.relay.roster.members().len(), 2, "one machine, not two");
}

/// Lets time pass until a ticket has expired.
fn outlive(engines: &mut DaemonEngineFixture, ticket: &str) {
    let expires = InviteTicket::decode(ticket).unwrap().expires;
    engines.skip(expires.0 - engines.now.wall.0);
}

#[test]
fn a_joiner_that_died_is_a_member_although_its_ticket_has_expired_since() {
    let (mut engines, at) = team_and_newcomer();
    let ticket = join_unanswered(&mut engines, at);
    outlive(&mut engines, &ticket);
    restart(&mut engines, at);
    // The person repeats the command before the daemon has settled the join by itself.
    engines.relay.up = true;
    let joined = join(&mut engines, at, &ticket, "desk").unwrap();
    assert_eq!(joined["device"], json!(engines.daemons[at].keys.machine()));
    assert_eq!(binding(&engines, at), MemberStatus::Member);
    assert_eq!(engines.relay.roster.members().len(), 2, "one machine, not two");
}

#[test]
fn joiner_that_crashed_before_admission_is_told_its_invite_is_invalid() {
    for is_revoked in [false, true] {
        let (mut engines, at, ticket) = invited_bob();
        engines.begin(at, CONN, "team.join", joining(&ticket, "desk"));
        while engines.relay.heard_from(at, "join") == 0 && engines.step() {}
        engines.relay.up = false;
        restart(&mut engines, at);
        assert!(intends(&engines, at));
        if is_revoked {
            let invite = InviteTicket::decode(&ticket).unwrap().invite_id;
            engines.call(0, CONN, "team.revoke", json!({"inviteId": invite})).unwrap();
        } else {
            outlive(&mut engines, &ticket);
        }
        engines.relay.up = true;
        // Not `relay_unavailable`, which would make the person retry forever.
        assert_eq!(join(&mut engines, at, &ticket, "desk"), Err("invite_invalid".into()));
        assert_eq!(binding(&engines, at), MemberStatus::Outside);
        let next = self::ticket(&mut engines, "bob");
        assert!(join(&mut engines, at, &next, "desk").is_ok(), "revoked: {is_revoked}");
        assert_eq!(engines.relay.roster.members().len(), 2);
    }
}

/// Runs a join and kills the joiner after `steps` steps; then the person repeats the command until it is done.
fn join_with_a_death(steps: usize, swallow: bool) -> bool {
    let (mut engines, at, ticket) = invited_bob();
    engines.relay.swallows = u32::from(swallow);
    engines.begin(at, CONN, "team.join", joining(&ticket, "desk"));
    let more = engines.run_steps(steps);
    restart(&mut engines, at);
    engines.advance(40_000);
    if binding(&engines, at) == MemberStatus::Outside {
        let id = engines.begin(at, CONN, "team.join", joining(&ticket, "desk"));
        engines.advance(60_000);
        assert!(engines.answer(at, &id).unwrap().is_ok(), "after {steps} steps");
    }
    engines.advance(5_000);
    assert_eq!(binding(&engines, at), MemberStatus::Member, "after {steps} steps");
    assert!(engines.engine(at).link.is_ready(), "after {steps} steps");
    assert!(!intends(&engines, at));
    assert_eq!(engines.relay.roster.members().len(), 2, "after {steps} steps: no ghost");
    let machine = engines.daemons[at].keys.machine();
    assert!(engines.relay.roster.member(machine).is_some());
    assert_eq!(engines.daemons[at].config.relay.as_ref().unwrap().as_str(), URL);
    more
}

#[test]
fn join_survives_a_crash_at_any_step() {
    for swallow in [false, true] {
        let mut steps = 0;
        while join_with_a_death(steps, swallow) {
            steps += 1;
        }
        assert!(steps > 8, "the join has more steps than {steps}");
    }
}

#[test]
fn team_create_survives_a_crash_at_any_step() {
    let mut steps = 0;
    loop {
        let mut engines = founder();
        engines.begin(0, CONN, "team.create", founding());
        let more = engines.run_steps(steps);
        restart(&mut engines, 0);
        engines.advance(40_000);
        if binding(&engines, 0) == MemberStatus::Outside {
            // Nothing is half done: the genesis was never accepted, and a new call creates a team.
            engines.relay.roster = Roster::new();
            let id = engines.begin(0, CONN, "team.create", founding());
            engines.advance(60_000);
            assert!(engines.answer(0, &id).unwrap().is_ok(), "after {steps} steps");
        }
        engines.advance(5_000);
        assert!(engines.engine(0).link.is_ready(), "after {steps} steps");
        assert!(!intends(&engines, 0));
        if !more {
            break;
        }
        steps += 1;
    }
    assert!(steps > 8);
}

/// Runs a join while one write of the joiner's store fails.
fn join_with_a_fault(step: u64, how: StoreFaultMode) -> bool {
    let (mut engines, at, ticket) = invited_bob();
    engines.set_faults(at, FaultPlan::nth(step, how, StoreError::Io));
    let id = engines.begin(at, CONN, "team.join", joining(&ticket, "desk"));
    engines.advance(60_000);
    let answer = engines.answer(at, &id).expect("every call is answered");
    let reached = engines.daemons[at].running.as_ref().unwrap().write_step_count() > step;
    if binding(&engines, at) == MemberStatus::Outside {
        assert!(answer.is_err(), "write {step} {how:?}");
        let id = engines.begin(at, CONN, "team.join", joining(&ticket, "desk"));
        engines.advance(60_000);
        assert!(engines.answer(at, &id).unwrap().is_ok(), "write {step} {how:?}");
    }
    engines.advance(60_000);
    assert_eq!(binding(&engines, at), MemberStatus::Member, "write {step} {how:?}");
    assert!(engines.engine(at).link.is_ready(), "write {step} {how:?}");
    assert_eq!(engines.relay.roster.members().len(), 2, "write {step} {how:?}");
    reached
}

#[test]
fn join_survives_any_failed_write() {
    for how in [
        StoreFaultMode::Lost,
        StoreFaultMode::AppliedButReportedLost,
        StoreFaultMode::EndsTransaction,
    ] {
        let step = (0..40).take_while(|step| join_with_a_fault(*step, how)).count();
        assert!(step > 8, "{step} writes");
    }
}

#[test]
fn an_intent_without_its_keys_is_forgotten() {
    let mut engines = founder();
    engines.begin(0, CONN, "team.create", founding());
    assert!(intends(&engines, 0));
    // The daemon dies before its keys are written.
    restart(&mut engines, 0);
    assert!(!intends(&engines, 0));
    engines.advance(60_000);
    assert!(engines.relay.heard.is_empty());
    // Keys from another attempt do not imply that anything was sent.
    engines.begin(0, CONN, "team.create", founding());
    engines.daemons[0].keys = IdentityFile::generate(&mut SeededRandom::new(1_234));
    engines.daemons[0].has_keys = true;
    restart(&mut engines, 0);
    assert!(!intends(&engines, 0));
}
