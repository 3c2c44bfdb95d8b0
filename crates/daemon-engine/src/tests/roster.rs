//! Tests roster sync over the link: pages, broadcasts, forks, a relay with another history, and
//! this device's removal.
//! Spec: §4 "Live entries", "Sequencing and forks", §7 "Paging"

use messaging_core::code::Code;
use messaging_core::domain::Domain;
use messaging_core::ids::TeamName;
use messaging_core::limits::CLOCK_SKEW_MS;
use messaging_core::roster::{Member, Op, Role, Roster};
use messaging_core::time::Ms;
use messaging_wire::text;
use serde_json::{Value, json};

use super::fixture::{CONN, DaemonEngineFixture, THREE, TestSessionHandle};
use super::forge::mail;
use super::heads::other_history;
use super::relay::RosterPageTampering;
use crate::realm::home::MemberStatus;
use crate::store::evidence;

/// Signs an entry as the team's creator, on the relay's head.
pub(super) fn entry(engines: &DaemonEngineFixture, op: &Op, ts: Ms) -> Value {
    let signing = &engines.daemons[0].keys.identity.signing;
    engines.relay.roster.sign_next(op, ts, signing).unwrap()
}

/// Signs the next entry, dated now, for an operation with no relevant effect.
pub(super) fn invite_entry(engines: &mut DaemonEngineFixture) -> Value {
    let op = invite(engines);
    entry(engines, &op, engines.now.wall)
}

/// Builds an operation with no relevant effect.
pub(super) fn invite(engines: &mut DaemonEngineFixture) -> Op {
    engines.relay.forged += 1;
    let seed = engines.relay.forged;
    let mut rng = messaging_core::testing::SeededRandom::new(seed);
    let person = "dave".parse().unwrap();
    messaging_core::invite::create(&person, 60_000, engines.now.wall, &mut rng).unwrap().op
}

pub(super) fn seq(engines: &DaemonEngineFixture, at: usize) -> u64 {
    engines.engine(at).realm.head().unwrap().seq
}

fn broadcast(engines: &mut DaemonEngineFixture, to: usize, entry: &Value) {
    let raw = entry.to_string();
    engines.frame(to, &text::roster(None, [raw.as_str()], false));
}

pub(super) fn evidence_rows(
    engines: &DaemonEngineFixture,
    at: usize,
    kind: evidence::RosterEvidenceKind,
) -> u64 {
    evidence::count(&engines.daemons[at].running.as_ref().unwrap().view(), kind).unwrap()
}

#[test]
fn a_machine_that_was_away_pages_through_a_long_roster_before_it_judges_mail() {
    let mut engines = DaemonEngineFixture::connected(&THREE);
    let [bob, alice] = engines.sessions([(1, "web"), (0, "api")]);
    engines.advance(3_000);

    engines.cut(1);
    engines.relay.up = false;
    for _ in 0..600 {
        let entry = invite_entry(&mut engines);
        engines.append_and_settle(&entry);
    }

    let carol_enc = engines.daemons[2].keys.identity.enc.public();
    let member = Member {
        machine: *crate::identity::IdentityFile::generate(
            &mut messaging_core::testing::SeededRandom::new(99),
        )
        .machine(),
        enc: *carol_enc,
        person: "dave".parse().unwrap(),
        role: Role::Member,
        label: "new".parse().unwrap(),
    };
    let add = entry(&engines, &Op::MemberAdd { member }, engines.now.wall);
    engines.append_and_settle(&add);
    engines.send(&alice, "bob/web", "sealed on the newest head");

    engines.relay.up = true;
    let before = engines.relay.heard_from(1, "roster.sync");
    engines.advance(30_000);
    assert_eq!(seq(&engines, 1), 603);
    assert_eq!(engines.relay.heard_from(1, "roster.sync") - before, 3, "three pages of 256");
    assert_eq!(engines.texts(&bob), ["sealed on the newest head"]);
    assert!(engines.engine(1).realm.divergence().is_empty());
}

#[test]
fn paging_stops_at_a_page_that_does_not_follow_and_after_the_pages_there_can_be() {
    for twist in [RosterPageTampering::FromGenesis, RosterPageTampering::EndlessEmpty] {
        let mut engines = DaemonEngineFixture::connected(&THREE);
        engines.cut(1);
        engines.relay.up = false;
        let new = invite_entry(&mut engines);
        engines.relay.append(&new);
        engines.relay.up = true;
        engines.relay.page_twist = Some(twist);
        let before = engines.relay.heard_from(1, "roster.sync");
        engines.advance(20_000);
        let asked = engines.relay.heard_from(1, "roster.sync") - before;
        let dials = engines.relay.heard_from(1, "hello");
        assert!(asked <= dials, "{twist:?}: {asked} pages asked for on {dials} links");
    }
}

#[test]
fn a_live_entry_is_applied_within_twice_the_skew_and_not_past_it() {
    let mut engines = DaemonEngineFixture::connected(&THREE);
    let old = engines.now.wall.minus(2 * CLOCK_SKEW_MS);
    let op = invite(&mut engines);
    // The chain's own rule: an entry's timestamp may precede the previous entry's by at most the
    // clock skew.
    let within = entry(&engines, &op, old.plus(CLOCK_SKEW_MS));
    engines.append_and_settle(&within);
    assert_eq!(seq(&engines, 1), 3);

    engines.advance(3 * CLOCK_SKEW_MS);
    let op = invite(&mut engines);
    let stale = entry(&engines, &op, engines.now.wall.minus(2 * CLOCK_SKEW_MS + 1));
    engines.append_and_settle(&stale);
    assert_eq!(seq(&engines, 1), 3, "not applied");
    assert_eq!(
        engines.last_error(1),
        Some("the relay sent a roster entry that failed verification")
    );
    // A fetched entry is limited only by the chain's rule.
    engines.cut(1);
    engines.advance(2_000);
    assert_eq!(seq(&engines, 1), 4);
}

#[test]
fn an_entry_past_the_next_is_fetched_with_those_before_it() {
    let mut engines = DaemonEngineFixture::connected(&THREE);
    let first = invite(&mut engines);
    let first = entry(&engines, &first, engines.now.wall);
    engines.relay.roster.apply(&first, None).unwrap();
    let second = invite(&mut engines);
    let second = entry(&engines, &second, engines.now.wall);
    engines.append_and_settle(&second);
    assert_eq!(seq(&engines, 1), 4);
}

#[test]
fn two_valid_entries_of_one_number_are_a_fork_and_junk_is_ignored() {
    let mut engines = DaemonEngineFixture::connected(&THREE);
    let one = invite(&mut engines);
    let one = entry(&engines, &one, engines.now.wall);
    let other = invite(&mut engines);
    let other = entry(&engines, &other, engines.now.wall);
    let mut junk = other.clone();
    junk["extra"] = json!(1);
    engines.append_and_settle(&one);

    broadcast(&mut engines, 1, &one);
    broadcast(&mut engines, 1, &junk);
    assert_eq!(evidence_rows(&engines, 1, evidence::RosterEvidenceKind::Fork), 0);
    broadcast(&mut engines, 1, &other);
    assert_eq!(engines.last_error(1), Some("the relay showed two histories of the team"));
    assert_eq!(evidence_rows(&engines, 1, evidence::RosterEvidenceKind::Fork), 1);
    assert_eq!(seq(&engines, 1), 3);
    let held = engines.engine(1).realm.team_roster().unwrap().entries()[3].hash().to_string();
    assert_eq!(held, messaging_core::jcs::canonical(&one).unwrap().hash().to_string());
}

#[test]
fn relay_with_an_older_or_forked_roster_is_reported() {
    let mut engines = DaemonEngineFixture::connected(&THREE);
    let new = invite_entry(&mut engines);
    engines.append_and_settle(&new);
    engines.cut(1);
    engines.relay.shows = Some(1);
    engines.advance(3_000);
    assert!(engines.engine(1).link.is_ready());
    assert_eq!(engines.last_error(1), Some("the relay's roster is behind this device's"));

    let mut engines = DaemonEngineFixture::connected(&THREE);
    let other = other_history(&engines);
    engines.cut(1);
    engines.relay.roster = other;
    engines.advance(3_000);
    assert_eq!(engines.last_error(1), Some("the relay showed two histories of the team"));
    assert_eq!(evidence_rows(&engines, 1, evidence::RosterEvidenceKind::Fork), 1);
    assert!(engines.engine(1).link.is_ready());
}

const BEHIND: &str = "the relay's roster is behind this device's";

/// Builds a team whose relay was restored from a backup that lacks the last three roster entries,
/// and a message that waits for the relay to catch up.
fn restored() -> (DaemonEngineFixture, TestSessionHandle, TestSessionHandle, String) {
    let mut engines = DaemonEngineFixture::connected(&THREE);
    let (alice, bob) = engines.api_and_web();
    let copy: Vec<Value> = engines
        .relay
        .roster
        .entries()
        .iter()
        .map(|entry| serde_json::from_str(entry.canonical().as_str()).unwrap())
        .collect();
    for _ in 0..3 {
        let new = invite_entry(&mut engines);
        engines.append_and_settle(&new);
    }
    engines.relay.up = false;
    for at in 0..3 {
        engines.cut(at);
    }
    engines.relay.roster = Roster::from_entries(&copy).unwrap();
    engines.relay.heard.clear();
    let id = engines.send(&alice, "bob/web", "after the fire");
    engines.relay.up = true;
    (engines, alice, bob, id)
}

#[test]
fn relay_restored_from_backup_gets_its_missing_entries_before_any_mail() {
    let (mut engines, _, bob, _) = restored();
    engines.advance(60_000);
    assert_eq!(engines.relay.roster.head(), engines.engine(0).realm.head());
    let first = |t: &str| engines.relay.heard.iter().position(|(_, frame)| frame.t() == t).unwrap();
    assert!(first("roster.return") < first("send").min(first("presence")));
    assert_eq!(engines.texts(&bob), ["after the fire"]);
    for at in 0..3 {
        assert_ne!(engines.last_error(at), Some(BEHIND), "it is over");
    }
}

#[test]
fn mail_waits_with_a_reason_while_the_relay_lacks_roster_entries() {
    // An old relay version does not accept backfilled entries.
    let (mut engines, alice, bob, id) = restored();
    engines.relay.shows = Some(1);
    engines.advance(600_000);
    assert_eq!(engines.stage(&alice, &id), "accepted");
    assert_eq!(engines.relay.heard_from(0, "send"), 0);
    assert_eq!(engines.last_error(0), Some(BEHIND));
    let tries = engines.relay.heard_from(0, "roster.return");
    assert!((5..=11).contains(&tries), "{tries} in ten minutes");
    engines.relay.shows = None;
    engines.advance(60_000);
    assert_eq!(engines.texts(&bob), ["after the fire"]);
}

#[test]
fn an_entry_that_the_relay_does_not_take_back_is_tried_again() {
    let (mut engines, ..) = restored();
    engines.relay.entry_nacks.extend([Code::InviteInvalid; 3]);
    engines.advance(30_000);
    assert_eq!(engines.last_error(0), Some(BEHIND));
    engines.advance(60_000);
    assert_eq!(engines.relay.roster.head(), engines.engine(0).realm.head());
}

#[test]
fn relay_that_diverged_after_losing_entries_is_reported() {
    let (mut engines, ..) = restored();
    engines.relay.entry_nacks.extend([Code::RosterConflict; 3]);
    engines.advance(10_000);
    assert_eq!(engines.last_error(0), Some("the relay's roster contradicts this device's"));
    assert_eq!(engines.relay.heard_from(0, "roster.return"), 1);
    assert!(engines.engine(0).link.accepts_mail(), "as with any other history");
}

#[test]
fn a_removed_machine_that_is_online_sees_its_removal_and_stops() {
    let mut engines = DaemonEngineFixture::connected(&THREE);
    let [bob, alice] = engines.sessions([(1, "web"), (0, "api")]);
    engines.advance(3_000);

    engines.send(&alice, "bob/web", "kept");
    engines.admin(0);
    engines.admin(1);
    let line = json!({"conversation": "dm:bob", "text": "a line"});
    engines.call(0, CONN, "person.send", line).unwrap();
    engines.relay.silent = true;
    let id = engines.send(&bob, "alice/api", "never taken");
    engines.relay.silent = false;

    let remove =
        entry(&engines, &Op::MemberRemove { machine: engines.machine(1) }, engines.now.wall);
    engines.append_and_settle(&remove);
    assert_eq!(engines.engine(1).member_status(), MemberStatus::Removed);
    assert_eq!(engines.daemons[1].link, None, "it closed the link itself");

    engines.advance(600_000);
    assert_eq!(engines.daemons[1].link, None, "and does not come back");
    assert_eq!(engines.texts(&bob), ["kept"], "what it has stays readable");
    assert_eq!(engines.stage(&bob, &id), "rejected not_member");

    let params = json!({"to": "alice/api", "parts": [{"text": "x"}]});
    assert_eq!(engines.ask(&bob, "msg.send", params).unwrap_err(), "not_member");
    let room = json!({"conversation": "dm:alice"});
    let page = engines.call(1, CONN, "conv.read", room).unwrap();
    assert_eq!(page["lines"][0]["text"], "a line", "to its person, too");
    let held = engines.call(1, CONN, "mail.export", json!({})).unwrap();
    assert!(held["entries"].to_string().contains("a line"), "{held}");

    // The same holds after a restart.
    engines.configure(1, |_| {});
    engines.advance(60_000);
    assert_eq!(engines.daemons[1].link, None);
}

#[test]
fn a_machine_removed_while_away_stops_only_on_its_own_verified_roster() {
    let mut engines = DaemonEngineFixture::connected(&THREE);
    engines.cut(1);
    engines.relay.up = false;
    let remove =
        entry(&engines, &Op::MemberRemove { machine: engines.machine(1) }, engines.now.wall);
    engines.append_and_settle(&remove);
    engines.relay.up = true;
    engines.relay.silent = true;
    engines.advance(2_000);
    engines.close(1, Some(4003));
    assert_eq!(engines.engine(1).member_status(), MemberStatus::Member);
    engines.relay.silent = false;
    engines.advance(40_000);
    assert_eq!(engines.engine(1).member_status(), MemberStatus::Removed);
}

#[test]
fn admin_rekey_is_only_reported_but_a_lost_own_key_raises_an_alarm() {
    let mut engines = DaemonEngineFixture::connected(&THREE);
    let enc = *crate::identity::IdentityFile::generate(
        &mut messaging_core::testing::SeededRandom::new(3),
    )
    .identity
    .enc
    .public();
    let rekey =
        entry(&engines, &Op::MemberRekey { machine: engines.machine(1), enc }, engines.now.wall);
    engines.append_and_settle(&rekey);
    assert_eq!(engines.last_error(1), Some("an admin replaced this device's encryption key"));
    assert_eq!(crate::realm::home::alarm(engines.engine(1)), None);

    let op = Op::MemberRekey { machine: engines.machine(2), enc };
    let signing = engines.daemons[2].keys.identity.signing.clone();
    let own = engines.relay.roster.sign_next(&op, engines.now.wall, &signing).unwrap();
    engines.append_and_settle(&own);
    let alarm = crate::realm::home::alarm(engines.engine(2));
    assert_eq!(alarm, Some(messaging_ipc::shapes::DaemonAlarm::Restored));
    let told = crate::process::status::device_status(engines.engine(2), Ms(0)).alarm.unwrap();
    assert_eq!(told.at.0, own["ts"].as_u64().unwrap(), "dated by the entry that proves it");
    assert_eq!(crate::process::status::device_status(engines.engine(1), Ms(0)).alarm, None);
    assert!(engines.engine(2).link.is_ready(), "it still receives and sends");
    engines.configure(2, |_| {});
    assert_eq!(crate::realm::home::alarm(engines.engine(2)), alarm, "at the start too");
}

#[test]
fn another_teams_genesis_from_the_relay_is_ignored() {
    let mut engines = DaemonEngineFixture::connected(&THREE);
    let keys = &engines.daemons[0].keys;
    let founder = engines.relay.roster.member(keys.machine()).unwrap().clone();
    let name: TeamName = "other".parse().unwrap();
    let signing = &keys.identity.signing;
    let genesis =
        messaging_core::roster::sign_genesis(&name, &founder, engines.now.wall, signing).unwrap();
    let head = engines.relay.roster.head().unwrap();
    assert!(signing.sign_value(Domain::Roster, &genesis).is_ok());
    broadcast(&mut engines, 1, &genesis);
    assert_eq!(engines.engine(1).realm.head(), Some(head));
    assert_eq!(evidence_rows(&engines, 1, evidence::RosterEvidenceKind::Fork), 0);
}

#[test]
fn entry_newer_than_the_requested_page_raises_no_alarm() {
    let mut engines = DaemonEngineFixture::connected(&THREE);
    let bob = engines.announced_session(1, "web");
    // Bob misses one entry, learns of it from mail, and requests it.
    let first = invite_entry(&mut engines);
    engines.relay.roster.apply(&first, None).unwrap();
    let early = engines.forge(0, 1, mail("web", "early"));
    engines.relay.silent = true;
    engines.deliver(1, &early);
    let page_as_of_then = engines.relay.page_text(1);
    engines.relay.silent = false;
    // Before the page arrives, another entry is appended, and mail comes from a member who has seen
    // it.
    let second = invite_entry(&mut engines);
    engines.relay.append(&second);
    let late = engines.forge(0, 1, mail("web", "late"));
    engines.relay.say(1, text::deliver(&late.to_string()));
    engines.relay.say(1, page_as_of_then);
    engines.settle();
    assert_eq!(seq(&engines, 1), 4);
    assert_eq!(engines.texts(&bob), ["early", "late"]);
    assert_eq!(evidence_rows(&engines, 1, evidence::RosterEvidenceKind::Ahead), 0);
    assert!(!engines.engine(1).realm.sends_paused());
}

#[test]
fn relay_with_a_forked_roster_is_reported_and_not_followed() {
    let mut engines = DaemonEngineFixture::connected(&THREE);
    engines.announced_session(1, "web");
    let mut other = other_history(&engines);
    let signing = engines.daemons[0].keys.identity.signing.clone();
    for _ in 0..2 {
        let op = invite(&mut engines);
        let raw = other.sign_next(&op, engines.now.wall, &signing).unwrap();
        other.apply(&raw, None).unwrap();
    }
    let head = engines.engine(1).realm.head();
    engines.cut(1);
    engines.relay.roster = other;
    engines.advance(3_000);
    assert_eq!(engines.last_error(1), Some("the relay showed two histories of the team"));
    assert_eq!(evidence_rows(&engines, 1, evidence::RosterEvidenceKind::Fork), 1);
    assert_eq!(engines.engine(1).realm.head(), head);
    assert!(engines.engine(1).link.is_ready(), "what members say of it can still be heard");
    // Mail from a member on the other history stays unacknowledged after one more sync, without a
    // retry loop.
    let asked = engines.relay.heard_from(1, "roster.sync");
    let env = engines.deliver_forged(2, 1, mail("web", "from the other side"));
    assert!(!engines.acked(1, &env));
    assert!(engines.relay.heard_from(1, "roster.sync") - asked <= 2);
}

#[test]
fn an_entry_that_follows_and_does_not_verify_ends_the_link_for_a_while() {
    let mut engines = DaemonEngineFixture::connected(&THREE);
    let signing = engines.daemons[2].keys.identity.signing.clone();
    let op = invite(&mut engines);
    // Carol is not an admin.
    let junk = engines.relay.roster.sign_next(&op, engines.now.wall, &signing).unwrap();
    let asked = engines.ask_for_more(1);
    engines.frame(1, &text::roster(Some(&asked), [junk.to_string().as_str()], false));
    assert_eq!(
        engines.last_error(1),
        Some("the relay sent a roster entry that failed verification")
    );
    assert!(!engines.engine(1).link.is_ready());
    engines.advance(14_000);
    assert!(!engines.engine(1).link.is_ready());
    engines.advance(30_000);
    assert!(engines.engine(1).link.is_ready());
}

#[test]
fn a_stranger_cannot_have_its_presence_acknowledged() {
    let mut engines = DaemonEngineFixture::connected(&THREE);
    let mut env = engines.relay.presence_by(0).pop().unwrap();
    env["from"]["person"] = json!("carol");
    engines.deliver(1, &env);
    let env = engines.sign(0, env);
    engines.deliver(1, &env);
    env_never_acked(&engines, &env);
    let mut shapeless = env;
    shapeless["body"] = json!({});
    engines.deliver(1, &shapeless);
    env_never_acked(&engines, &shapeless);
}

fn env_never_acked(engines: &DaemonEngineFixture, env: &Value) {
    assert!(
        !engines.acked(1, env),
        "the relay queues no presence, so there is nothing to acknowledge"
    );
}
