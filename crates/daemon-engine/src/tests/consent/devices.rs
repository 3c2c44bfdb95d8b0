//! Tests a person's several devices: they share the same grants, and a removed device's permissions
//! await the person's review.
//! Spec: §6.9 "Signers", "Sync"

use messaging_core::consent::{GrantDraft, Levels, Subject, sign_lapse};
use messaging_core::envelope::SealedType;
use messaging_core::ids::{PersonId, Ulid};
use messaging_core::limits::CLOCK_SKEW_MS;
use messaging_core::roster::Op;
use messaging_core::time::Ms;
use serde_json::{Value, json};

use super::super::fixture::{CONN, DaemonEngineFixture};
use super::super::forge::{mail, message, personal};
use super::super::roster::entry;
use super::{ConsentFixture, remove};
use crate::tests::approvals::PERSON;
use crate::tests::approvers::connect_person;

/// Bob has three devices.
const BOBS: [(&str, &str); 4] =
    [("alice", "laptop"), ("bob", "desk"), ("bob", "phone"), ("bob", "pad")];
const DESK: usize = 1;
const PHONE: usize = 2;
const PAD: usize = 3;

/// Returns a device's grants, without the parts that differ between devices.
fn said(fixture: &mut ConsentFixture, at: usize) -> Value {
    fixture.grants(at)["grants"].clone()
}

/// Builds a grant from Bob, signed by one of his devices.
fn signed(engines: &DaemonEngineFixture, by: usize, levels: Value, ts: Ms) -> Value {
    let bob = PersonId::parse("bob").unwrap();
    let levels: Levels = serde_json::from_value(levels).unwrap();
    let subject = Subject::Person(PersonId::parse("alice").unwrap());
    let realm = *engines.relay.roster.team_id().unwrap();
    let id = Ulid::from_parts(ts, [9; 10]);
    let draft = GrantDraft { realm, id, person: &bob, ts, subject: &subject, levels };
    draft.sign(&engines.daemons[by].keys.identity.signing).unwrap().raw().clone()
}

/// Delivers a sync message with these grants.
fn sync(engines: &mut DaemonEngineFixture, from: usize, to: usize, grants: Value) -> Value {
    let payload = json!({
        "kind": "message", "conv": {"kind": "self", "what": "grant"},
        "message": {"messageId": "01HF7YAT00AAAAAAAAAAAAAAAA", "role": "ROLE_USER", "parts": [{"data": {"grants": grants}}]}
    });
    engines.deliver_forged(from, to, personal(SealedType::Message, payload))
}

#[test]
fn grant_set_on_one_device_applies_on_all_own_devices() {
    let mut fixture = ConsentFixture::of(&BOBS);
    fixture.set_grant("alice", json!({"chat": "blocked"}));
    for at in [PHONE, PAD] {
        assert_eq!(said(&mut fixture, at), said(&mut fixture, DESK));
        let env = fixture.engines.deliver_forged(0, at, mail("nobody", "x"));
        assert_eq!(fixture.engines.answer_to(at, 0, &env).unwrap(), "rejected refused");
    }
    assert!(fixture.engines.receipts(PHONE, DESK).is_empty(), "a sync is answered with nothing");
    assert_eq!(fixture.grants(0)["grants"], json!([]), "nobody else's device holds it");
}

#[test]
fn devices_that_could_not_hear_each_other_agree_afterwards() {
    let mut fixture = ConsentFixture::of(&BOBS);
    fixture.engines.relay.up = false;
    for at in [DESK, PHONE, PAD] {
        fixture.engines.cut(at);
    }
    for (at, levels) in [
        (DESK, json!({"ask": "open"})),
        (PHONE, json!({"chat": "blocked"})),
        (PAD, json!({"chat": "muted", "ask": "no"})),
    ] {
        fixture.engines.advance(10);
        fixture.try_set_grant(at, "alice", levels).unwrap();
    }
    fixture.engines.relay.up = true;
    fixture.engines.advance(120_000);
    let newest = said(&mut fixture, PAD);
    assert_eq!(newest[0]["chat"], "muted");
    assert_eq!(said(&mut fixture, DESK), newest);
    assert_eq!(said(&mut fixture, PHONE), newest);
}

#[test]
fn removed_devices_blocks_are_kept_and_its_permissions_await_review() {
    let mut fixture = ConsentFixture::of(&BOBS);
    let mixed = json!({"chat": "blocked", "agentMail": "open", "ask": "request"});
    let before = fixture.try_set_grant(PHONE, "alice", mixed).unwrap();
    fixture.try_set_grant(PHONE, "bob", json!({"discoverable": true})).unwrap();

    remove(&mut fixture.engines, PHONE);
    fixture.engines.advance(5_000);

    for at in [DESK, PAD] {
        let list = fixture.grants(at);
        let grants = list["grants"].as_array().unwrap();
        assert_eq!(grants.len(), 1, "what only let in is gone");
        let kept = &grants[0];
        assert_eq!((&kept["id"], &kept["ts"]), (&before["id"], &before["ts"]));
        assert_eq!(
            (&kept["chat"], kept.get("agentMail"), kept.get("ask")),
            (&json!("blocked"), None, None)
        );
        assert!(kept["resignedAt"].is_u64());

        let review = list["review"].as_array().unwrap();
        assert_eq!(review.len(), 2);
        let of_alice = review.iter().find(|item| item["subject"]["person"] == "alice").unwrap();
        assert_eq!((&of_alice["agentMail"], &of_alice["ask"]), (&json!("open"), &json!("request")));
        assert_eq!(of_alice.get("chat"), None);

        let env = fixture.engines.deliver_forged(0, at, mail("nobody", "x"));
        assert_eq!(
            fixture.engines.answer_to(at, 0, &env).unwrap(),
            "rejected refused",
            "still blocked"
        );
    }
    assert_eq!(said(&mut fixture, DESK), said(&mut fixture, PAD), "the same signer on both");

    // Confirming the grant on one device removes it from the review list on both.
    fixture.set_grant("alice", json!({"chat": "blocked", "agentMail": "open"}));
    for at in [DESK, PAD] {
        let review = fixture.grants(at)["review"].clone();
        assert_eq!(review.as_array().unwrap().len(), 1, "{review}");
        assert_eq!(review[0]["subject"]["person"], "bob");
    }
}

#[test]
fn device_offline_during_a_removal_converges_to_the_same_grants() {
    let mut fixture = ConsentFixture::of(&BOBS);
    // The phone's grant reaches only the desk, replacing an older one that the pad still has.
    fixture.set_grant("alice", json!({"chat": "muted"}));
    let store = fixture.engines.kill(PAD);
    fixture.try_set_grant(PHONE, "alice", json!({"chat": "open"})).unwrap();
    remove(&mut fixture.engines, PHONE);
    fixture.engines.advance(5_000);
    assert_eq!(fixture.grants(DESK)["grants"], json!([]), "the widening lapsed");
    fixture.engines.start(PAD, store);
    fixture.engines.advance(60_000);
    fixture.engines.admin(PAD);
    let at_pad = said(&mut fixture, PAD);
    assert_eq!(said(&mut fixture, DESK), at_pad);
    assert_eq!(at_pad[0]["chat"], "muted");
}

#[test]
fn a_new_device_is_sent_everything_once_it_is_confirmed() {
    let mut fixture = ConsentFixture::of(&[("alice", "laptop"), ("bob", "desk")]);
    fixture.set_grant("alice", json!({"chat": "muted"}));
    let ticket = fixture.engines.call(0, CONN, "team.invite", json!({"person": "bob"})).unwrap();
    let phone = fixture.engines.newcomer();
    fixture.engines.admin(phone);
    let join = json!({"ticket": ticket["ticket"], "label": "phone"});
    fixture.engines.call(phone, CONN, "team.join", join).unwrap();
    fixture.engines.advance(5_000);
    assert_eq!(said(&mut fixture, phone), json!([]));

    for (at, other) in [(phone, DESK), (DESK, phone)] {
        connect_person(&mut fixture.engines, at);
        let device = json!({"device": fixture.engines.machine(other)});
        fixture.engines.call(at, PERSON, "device.confirm", device).unwrap();
    }
    fixture.engines.advance(10_000);
    assert_eq!(said(&mut fixture, phone), said(&mut fixture, DESK));
    let snapshots = fixture.engines.relay.sent_by(DESK).into_iter().filter(|env| {
        super::super::relay::device(env, "to") == fixture.engines.machine(phone)
            && fixture.engines.opened(phone, env)["conv"]["what"] == "snapshot"
    });
    // One follows the yes here, and one the news of the yes there.
    assert_eq!(snapshots.count(), 2);
}

#[test]
fn each_grant_in_a_sync_is_validated_independently() {
    let mut fixture = ConsentFixture::of(&BOBS);
    let now = fixture.engines.now.wall;
    let good = signed(&fixture.engines, PHONE, json!({"ask": "no"}), now);
    let mut forged = good.clone();
    forged["ask"] = json!("open");
    forged["ts"] = json!(now.plus(5));
    let others = signed(&fixture.engines, 0, json!({"ask": "open"}), now.plus(6));
    let early =
        signed(&fixture.engines, PHONE, json!({"ask": "open"}), now.plus(CLOCK_SKEW_MS + 60_000));
    let env =
        sync(&mut fixture.engines, PHONE, DESK, json!([forged, {"v": 1}, others, good, early]));
    let grants = said(&mut fixture, DESK);
    assert_eq!(grants.as_array().unwrap().len(), 1);
    assert_eq!(grants[0]["ask"], "no");
    assert!(fixture.engines.acked(DESK, &env));
    assert_eq!(fixture.engines.answer_to(DESK, PHONE, &env), None);
    let skipped =
        fixture.engines.daemons[DESK].log.iter().filter(|event| event.name() == "grant.skipped");
    assert_eq!(skipped.count(), 4);
    // The older copy does not come back.
    let older = signed(&fixture.engines, PAD, json!({"ask": "open"}), now.minus(1));
    sync(&mut fixture.engines, PAD, DESK, json!([older]));
    assert_eq!(said(&mut fixture, DESK)[0]["ask"], "no");
}

#[test]
fn grant_sync_from_another_person_is_rejected() {
    let mut fixture = ConsentFixture::of(&BOBS);
    let good = signed(&fixture.engines, PHONE, json!({"ask": "open"}), fixture.engines.now.wall);
    let payload = json!({
        "kind": "message", "conv": {"kind": "self", "what": "grant"},
        "message": {"messageId": "01HF7YAT00AAAAAAAAAAAAAAAA", "role": "ROLE_USER", "parts": [{"data": {"grants": [good]}}]}
    });
    let env = fixture.engines.forge(0, DESK, mail("web", "x"));
    let mut header = env;
    header["from"].as_object_mut().unwrap().remove("agent");
    header["to"].as_object_mut().unwrap().remove("agent");
    let env = fixture.engines.reseal(0, DESK, header, &payload);
    fixture.engines.deliver(DESK, &env);
    assert_eq!(fixture.engines.answer_to(DESK, 0, &env).unwrap(), "rejected invalid_request");
    assert_eq!(said(&mut fixture, DESK), json!([]));
}

#[test]
fn two_devices_answer_at_the_same_moment_and_nothing_doubles() {
    let mut fixture = ConsentFixture::of(&BOBS);
    let phone = fixture.engines.session(PHONE, "web", json!({}));
    fixture.engines.advance(3_000);
    let at_desk = fixture.engines.send(&fixture.alice, "bob/web@desk", "to the desk");
    let at_phone = fixture.engines.send(&fixture.alice, "bob/web@phone", "to the phone");
    fixture.engines.advance(1_000);
    assert_eq!(fixture.requests(DESK).len(), 1);
    assert_eq!(fixture.requests(PHONE).len(), 1);
    // Both answers are given before either device receives the other's.
    let answer = |id: &str, answer| json!({"id": id, "answer": answer});
    let first = fixture.engines.begin(DESK, CONN, "request.answer", answer(&at_desk, "always"));
    let second = fixture.engines.begin(PHONE, CONN, "request.answer", answer(&at_phone, "block"));
    fixture.engines.advance(5_000);
    assert_eq!(
        fixture.engines.answer(DESK, &first).unwrap().unwrap()["answered"],
        json!([at_desk])
    );
    assert_eq!(
        fixture.engines.answer(PHONE, &second).unwrap().unwrap()["answered"],
        json!([at_phone])
    );
    assert_eq!(fixture.texts(), ["to the desk"]);
    assert!(fixture.engines.texts(&phone).is_empty());
    assert_eq!(fixture.stage(&at_phone), "rejected declined");
    let agreed = said(&mut fixture, DESK);
    assert_eq!(agreed.as_array().unwrap().len(), 1);
    assert_eq!(said(&mut fixture, PHONE), agreed);
    assert_eq!(said(&mut fixture, PAD), agreed);
}

/// Has the phone replace the desk's grant while the pad is offline. The pad returns after the phone
/// is removed.
fn withdrawn(before: Value, on_the_phone: Value) -> (ConsentFixture, Value) {
    let mut fixture = ConsentFixture::of(&BOBS);
    let first = fixture.set_grant("alice", before);
    let store = fixture.engines.kill(PAD);
    fixture.try_set_grant(PHONE, "alice", on_the_phone).unwrap();
    remove(&mut fixture.engines, PHONE);
    fixture.engines.advance(5_000);
    assert_eq!(said(&mut fixture, DESK), json!([]));
    fixture.engines.start(PAD, store);
    fixture.engines.advance(60_000);
    fixture.engines.admin(PAD);
    assert_eq!(said(&mut fixture, PAD), said(&mut fixture, DESK), "it is told what lapsed");
    (fixture, first)
}

#[test]
fn withdrawn_permission_stays_withdrawn_after_its_withdrawer_is_removed() {
    for (levels, waits) in [(json!({}), 0), (json!({"ask": "request"}), 1)] {
        let (mut fixture, _) = withdrawn(json!({"ask": "open", "trust": true}), levels);
        let list = fixture.grants(DESK);
        assert_eq!(list["grants"], json!([]));
        assert_eq!(list["review"].as_array().unwrap().len(), waits);
        let again = fixture.set_grant("alice", json!({"ask": "open"}));
        assert_eq!(fixture.grants(DESK), json!({"grants": [again], "review": []}));
        assert_eq!(said(&mut fixture, PAD), json!([again]));
    }
}

#[test]
fn block_lifted_by_a_removed_device_returns_without_its_permissions() {
    let before = json!({"chat": "blocked", "ask": "open", "trust": true});
    let (mut fixture, first) = withdrawn(before, json!({}));
    let kept = said(&mut fixture, DESK)[0].clone();
    assert_eq!((&kept["id"], &kept["ts"]), (&first["id"], &first["ts"]));
    assert_eq!((&kept["chat"], kept.get("ask")), (&json!("blocked"), None));
}

#[test]
fn device_that_joins_later_learns_of_lapsed_grants() {
    let (mut fixture, first) = withdrawn(json!({"ask": "open", "trust": true}), json!({}));
    let ticket = fixture.engines.call(0, CONN, "team.invite", json!({"person": "bob"})).unwrap();
    let new = fixture.engines.newcomer();
    fixture.engines.admin(new);
    let join = json!({"ticket": ticket["ticket"], "label": "new"});
    fixture.engines.call(new, CONN, "team.join", join).unwrap();
    fixture.engines.advance(5_000);
    // The first device's grant, sent before it was withdrawn, arrives late.
    let ts = Ms(first["ts"].as_u64().unwrap());
    let late = signed(&fixture.engines, DESK, json!({"ask": "open"}), ts);
    let env = sync(&mut fixture.engines, DESK, new, json!([late]));
    assert!(fixture.engines.acked(new, &env));
    assert_eq!(said(&mut fixture, new), json!([]));
}

#[test]
fn lapse_does_not_affect_later_or_purely_restricting_grants() {
    let mut fixture = ConsentFixture::of(&BOBS);
    let now = fixture.engines.now.wall;
    let realm = *fixture.engines.relay.roster.team_id().unwrap();
    for (levels, stays) in [(json!({"ask": "open"}), true), (json!({"chat": "blocked"}), false)] {
        let later = fixture.set_grant("alice", levels);
        let ts = Ms(later["ts"].as_u64().unwrap());
        let at = if stays { ts.minus(1) } else { ts.plus(1) };
        let bob = PersonId::parse("bob").unwrap();
        let subject = Subject::Person(PersonId::parse("alice").unwrap());
        let draft = GrantDraft {
            realm,
            id: Ulid::from_parts(at, [9; 10]),
            person: &bob,
            ts: at,
            subject: &subject,
            levels: Levels::default(),
        };
        let key = &fixture.engines.daemons[PAD].keys.identity.signing;
        let place = draft.sign(key).unwrap();
        let lapse = sign_lapse(&place, key, now.plus(60_000)).unwrap().raw().clone();
        sync(&mut fixture.engines, PAD, DESK, json!([lapse]));
        assert_eq!(said(&mut fixture, DESK), json!([later]));
    }
}

/// A chat message that waited for a device's removal entry is checked against the grants that
/// remain after the removal.
#[test]
fn message_waiting_for_a_removal_is_checked_against_the_remaining_blocks() {
    for levels in [json!({"chat": "blocked"}), json!({"chat": "blocked", "ask": "open"})] {
        let mut fixture = ConsentFixture::of(&BOBS);
        fixture.try_set_grant(PHONE, "alice", levels).unwrap();
        assert_eq!(said(&mut fixture, DESK)[0]["chat"], "blocked");
        let op = Op::MemberRemove { machine: fixture.engines.machine(PHONE) };
        let removal = entry(&fixture.engines, &op, fixture.engines.now.wall);
        // Every device except the desk receives the removal.
        fixture.engines.relay.roster.apply(&removal, None).unwrap();
        let line = json!({"kind": "message", "message": message("hello")});
        let env = fixture.engines.deliver_forged(0, DESK, personal(SealedType::Message, line));
        fixture.engines.advance(1_000);
        assert!(fixture.engines.acked(DESK, &env));
        assert_eq!(fixture.engines.answer_to(DESK, 0, &env).unwrap(), "rejected refused");
        assert_eq!(fixture.engines.count(DESK, "SELECT count(*) FROM lines"), 0);
    }
}

#[test]
fn future_dated_grant_is_resent_once_its_time_arrives() {
    let mut fixture = ConsentFixture::of(&BOBS);
    fixture.set_grant("alice", json!({"ask": "open"}));
    fixture.engines.now.wall = fixture.engines.now.wall.minus(CLOCK_SKEW_MS + 60_000);
    let second = fixture.set_grant("alice", json!({"chat": "blocked"}));
    fixture.engines.advance(60_000);
    assert_eq!(said(&mut fixture, PHONE)[0].get("chat"), None, "it is from the future there");
    fixture.restart(DESK);
    fixture.engines.advance(CLOCK_SKEW_MS + 60_000);
    for at in [PHONE, PAD] {
        assert_eq!(said(&mut fixture, at), json!([second]));
    }
}
