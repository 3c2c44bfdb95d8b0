//! Tests contact cards: a person's card is sent to the contact whose permissions it states, and is
//! accepted only from that person's own devices.
//! Spec: §6.9 "Contact cards", "Cards on the daemon"

use messaging_core::consent::{AskLevel, CardCan, CardDraft, CardSeq};
use messaging_core::envelope::SealedType;
use messaging_core::ids::PersonId;
use messaging_core::time::Ms;
use serde_json::{Value, json};

use super::super::fixture::{CONN, DaemonEngineFixture};
use super::super::forge::{message, personal};
use super::super::relay;
use super::{ConsentFixture, TWO, remove};

/// Alice has two devices, and so has Bob.
const FOUR: [(&str, &str); 4] =
    [("alice", "laptop"), ("bob", "desk"), ("alice", "pad"), ("bob", "phone")];
const DAY_MS: u64 = 86_400_000;

/// Returns a device's view of what a person accepts.
fn reach(fixture: &mut ConsentFixture, at: usize, person: &str) -> Value {
    let contacts = fixture.engines.call(at, CONN, "contacts.list", json!({})).unwrap();
    let found = contacts["reach"].as_array().unwrap().iter();
    let found = found.clone().find(|reach| reach["person"] == person).cloned().unwrap();
    let detail = fixture.engines.call(at, CONN, "people.get", json!({"person": person})).unwrap();
    assert_eq!(detail["reach"], found, "the same wherever it is shown");
    found
}

fn default() -> Value {
    json!({"chat": true, "agentMail": true, "ask": "request"})
}

/// Returns the card messages that one device sent to another: `card` or `get`.
fn about_cards(engines: &DaemonEngineFixture, from: usize, to: usize) -> Vec<String> {
    let sent = engines.relay.sent_by(from).into_iter();
    let there = sent
        .filter(|env| env["type"] == "message" && relay::device(env, "to") == engines.machine(to));
    let opened = there.map(|env| engines.opened(to, &env));
    let cards = opened.filter(|payload| payload["conv"]["kind"] == "card");
    cards.map(|payload| payload["conv"]["what"].as_str().unwrap().to_owned()).collect()
}

/// Builds a card from Bob for Alice, signed by a device.
fn card(engines: &DaemonEngineFixture, by: usize, from: &str, seq: u64, ask: AskLevel) -> Value {
    let from = PersonId::parse(from).unwrap();
    let to = PersonId::parse("alice").unwrap();
    let draft = CardDraft {
        realm: *engines.relay.roster.team_id().unwrap(),
        from: &from,
        to: &to,
        seq: CardSeq(seq),
        ts: Ms(seq),
        grant_id: None,
        can: CardCan { chat: true, agent_mail: true, ask, trusted_until: None },
    };
    draft.sign(&engines.daemons[by].keys.identity.signing).unwrap().raw().clone()
}

fn payload(what: &str, data: Value) -> Value {
    let mut payload =
        json!({"kind": "message", "message": message(""), "conv": {"kind": "card", "what": what}});
    payload["message"]["parts"] = json!([{"data": data}]);
    payload
}

/// Delivers a card to Alice's laptop, from a device of Bob's.
fn hand_over(fixture: &mut ConsentFixture, from: usize, card: Value) {
    let env = fixture.engines.forge(
        from,
        0,
        personal(SealedType::Message, payload("card", json!({"card": card}))),
    );
    fixture.engines.deliver(0, &env);
    assert!(fixture.engines.acked(0, &env));
    assert_eq!(fixture.engines.answer_to(0, from, &env), None, "a card is answered with nothing");
}

/// Asks Bob's desk for a card as Alice's laptop.
fn want(fixture: &mut ConsentFixture) {
    let get = payload("get", json!({"get": true}));
    let env = fixture.engines.deliver_forged(0, 1, personal(SealedType::Message, get));
    assert!(fixture.engines.acked(1, &env));
    assert_eq!(fixture.engines.answer_to(1, 0, &env), None, "nor is the wish for one");
    fixture.engines.advance(1_000);
}

#[test]
fn grant_subject_receives_a_card_on_each_device() {
    let mut fixture = ConsentFixture::of(&FOUR);
    assert_eq!(reach(&mut fixture, 0, "bob")["can"], default());
    assert_eq!(reach(&mut fixture, 0, "bob")["source"], "default");

    let before = fixture.engines.now.wall;
    fixture.set_grant("alice", json!({"chat": "muted", "agentMail": "blocked", "ask": "open"}));
    for at in [0, 2] {
        let told = reach(&mut fixture, at, "bob");
        assert_eq!(told["can"], json!({"chat": true, "agentMail": false, "ask": "open"}), "{at}");
        assert_eq!((&told["source"], &told["at"]), (&json!("card"), &json!(before)));
    }
    assert!(fixture.engines.receipts(0, 1).is_empty(), "a card is answered with nothing");
    assert_eq!(about_cards(&fixture.engines, 1, 3), Vec::<String>::new(), "one's own have none");
    assert_eq!(reach(&mut fixture, 3, "alice")["source"], "default");

    // Clearing a grant sends a card too, and so does a grant made by answering a request.
    fixture.set_grant("alice", json!({}));
    assert_eq!(reach(&mut fixture, 0, "bob")["can"], default());

    let id = fixture.engines.send(&fixture.alice, "bob/web@desk", "may I?");
    fixture.engines.advance(1_000);
    fixture.answer(&id, "always").unwrap();
    assert_eq!(reach(&mut fixture, 0, "bob")["can"]["ask"], "open");

    // Trust is shown until it expires.
    let until = fixture.engines.now.wall.plus(DAY_MS);
    fixture.set_grant("alice", json!({"ask": "open", "trustedUntil": until}));
    assert_eq!(reach(&mut fixture, 0, "bob")["can"]["trustedUntil"], json!(until));
    fixture.engines.doze(DAY_MS);
    let can = reach(&mut fixture, 0, "bob")["can"].clone();
    assert_eq!((&can["ask"], can.get("trustedUntil")), (&json!("open"), None));

    // Grants for a channel or for oneself send no card.
    let told = about_cards(&fixture.engines, 1, 0).len();
    fixture
        .engines
        .call(1, CONN, "channel.create", json!({"name": "ops", "persons": ["alice"]}))
        .unwrap();
    let set = json!({"subject": {"channel": "ops"}, "ask": "no"});
    fixture.engines.call(1, CONN, "grant.set", set).unwrap();
    fixture.set_grant("bob", json!({"discoverable": true}));
    assert_eq!(about_cards(&fixture.engines, 1, 0).len(), told);
}

#[test]
fn a_block_is_not_announced_and_shows_at_the_next_refusal() {
    let mut fixture = ConsentFixture::new();
    fixture.set_grant("alice", json!({"ask": "open"}));
    fixture.set_grant("alice", json!({"chat": "blocked"}));
    assert_eq!(about_cards(&fixture.engines, 1, 0), ["card"]);
    assert_eq!(reach(&mut fixture, 0, "bob")["can"]["ask"], "open", "the last card stays");
    let id = fixture.writes("hello?");
    assert_eq!(fixture.stage(&id), "rejected refused");
    assert_eq!(reach(&mut fixture, 0, "bob")["source"], "default", "until a refusal is met");
    assert_eq!(about_cards(&fixture.engines, 0, 1), ["get"], "a fresh one is asked for");
    assert_eq!(
        about_cards(&fixture.engines, 1, 0),
        ["card"],
        "and a block is not announced then either"
    );
    let id = fixture.writes("hello??");
    assert_eq!(fixture.stage(&id), "rejected refused");
    assert_eq!(about_cards(&fixture.engines, 0, 1), ["get"], "once a day");
    fixture.set_grant("alice", json!({"chat": "open"}));
    assert_eq!(about_cards(&fixture.engines, 1, 0), ["card", "card"]);
    assert_eq!(reach(&mut fixture, 0, "bob")["source"], "card");
}

#[test]
fn refusal_or_decline_drops_the_cached_card() {
    for (levels, code) in [(json!({"ask": "no"}), "refused"), (json!({}), "declined")] {
        let mut fixture = ConsentFixture::new();
        fixture.set_grant("alice", levels);
        assert_eq!(reach(&mut fixture, 0, "bob")["source"], "card");
        let id = fixture.writes("may I?");
        if code == "declined" {
            fixture.answer(&id, "decline").unwrap();
        }
        assert_eq!(fixture.stage(&id), format!("rejected {code}"));
        assert_eq!(about_cards(&fixture.engines, 0, 1), ["get"], "{code}");
        // Bob has a grant for Alice, so she gets a new card with the current levels.
        assert_eq!(about_cards(&fixture.engines, 1, 0), ["card", "card"], "{code}");
        assert_eq!(reach(&mut fixture, 0, "bob")["source"], "card", "{code}");
    }
    // A refused chat message triggers a card request like any other refusal. Other errors do not.
    let mut fixture = ConsentFixture::new();
    fixture.set_grant("alice", json!({"chat": "blocked"}));
    fixture
        .engines
        .call(0, CONN, "person.send", json!({"conversation": "dm:bob", "text": "hello?"}))
        .unwrap();
    fixture.engines.advance(1_000);
    assert_eq!(about_cards(&fixture.engines, 0, 1), ["get"]);
    let mut fixture = ConsentFixture::new();
    fixture.set_grant("alice", json!({"ask": "open"}));
    let id = fixture.engines.send(&fixture.alice, "bob/nobody@desk", "anybody?");
    fixture.engines.advance(1_000);
    assert_eq!(fixture.stage(&id), "rejected unknown_session");
    assert!(about_cards(&fixture.engines, 0, 1).is_empty());
}

#[test]
fn a_card_is_asked_for_once_a_day() {
    let mut fixture = ConsentFixture::new();
    let get = |fixture: &mut ConsentFixture, person: &str| {
        let asked = fixture.engines.call(0, CONN, "card.get", json!({"person": person}));
        fixture.engines.advance(1_000);
        asked.map(|asked| asked["sent"].clone())
    };
    assert_eq!(get(&mut fixture, "bob").unwrap(), json!(true));
    assert_eq!(get(&mut fixture, "bob").unwrap(), json!(false));
    assert_eq!(about_cards(&fixture.engines, 0, 1), ["get"]);
    assert!(about_cards(&fixture.engines, 1, 0).is_empty(), "the defaults she knows herself");
    fixture.restart(0);
    assert_eq!(get(&mut fixture, "bob").unwrap(), json!(false), "a restart is no new day");
    fixture.engines.doze(DAY_MS);
    assert_eq!(get(&mut fixture, "bob").unwrap(), json!(true));
    assert_eq!(get(&mut fixture, "nobody").unwrap_err(), "not_found");
    assert_eq!(get(&mut fixture, "alice").unwrap_err(), "invalid_request");
    // A request time recorded while the clock was ahead does not block a new request.
    fixture.engines.doze(DAY_MS);
    fixture.engines.now.wall = fixture.engines.now.wall.plus(300 * DAY_MS);
    assert_eq!(get(&mut fixture, "bob").unwrap(), json!(true));
    fixture.engines.now.wall = fixture.engines.now.wall.minus(300 * DAY_MS);
    assert_eq!(get(&mut fixture, "bob").unwrap(), json!(true));
}

#[test]
fn card_request_is_answered_once_a_day_and_only_for_a_grant_subject() {
    let mut fixture = ConsentFixture::new();
    want(&mut fixture);
    assert!(about_cards(&fixture.engines, 1, 0).is_empty());
    fixture.set_grant("alice", json!({"ask": "no"}));
    assert_eq!(about_cards(&fixture.engines, 1, 0).len(), 1);
    want(&mut fixture);
    assert_eq!(about_cards(&fixture.engines, 1, 0).len(), 2);
    want(&mut fixture);
    fixture.restart(1);
    want(&mut fixture);
    assert_eq!(about_cards(&fixture.engines, 1, 0).len(), 2, "once a day");
    fixture.engines.doze(DAY_MS);
    want(&mut fixture);
    assert_eq!(about_cards(&fixture.engines, 1, 0).len(), 3);
}

#[test]
fn the_card_with_the_highest_number_of_a_current_device_is_kept() {
    let mut fixture = ConsentFixture::of(&FOUR);
    const PHONE: usize = 3;
    let ask = |fixture: &mut ConsentFixture| reach(fixture, 0, "bob")["can"]["ask"].clone();

    let newer = card(&fixture.engines, 1, "bob", 5, AskLevel::No);
    hand_over(&mut fixture, 1, newer);
    assert_eq!(ask(&mut fixture), "no");

    for seq in [4, 5] {
        let older = card(&fixture.engines, PHONE, "bob", seq, AskLevel::Open);
        hand_over(&mut fixture, PHONE, older);
        assert_eq!(ask(&mut fixture), "no", "{seq}");
    }

    // A card signed by another of Bob's devices is valid.
    let highest = card(&fixture.engines, PHONE, "bob", u64::from(u32::MAX), AskLevel::Open);
    hand_over(&mut fixture, 1, highest);
    assert_eq!(ask(&mut fixture), "open");

    // A card that is forged, meant for another person, or signed by another person's device is not
    // stored.
    let mut forged = card(&fixture.engines, 1, "bob", u64::from(u32::MAX) + 1, AskLevel::Request);
    forged["can"]["ask"] = json!("no");
    let mut others = card(&fixture.engines, 1, "bob", u64::from(u32::MAX) + 2, AskLevel::No);
    others["to"] = json!("carol");
    let mine = card(&fixture.engines, 2, "bob", u64::from(u32::MAX) + 3, AskLevel::No);
    for card in [forged, others, mine] {
        hand_over(&mut fixture, 1, card);
        assert_eq!(ask(&mut fixture), "open");
    }
    let skipped =
        fixture.engines.daemons[0].log.iter().filter(|event| event.name() == "card.skipped");
    assert_eq!(skipped.count(), 3);

    // After the phone's removal, its card counts as absent despite its sequence number, and the
    // next card is stored.
    fixture.engines.cut(1);
    fixture.engines.relay.up = false;
    remove(&mut fixture.engines, PHONE);
    assert_eq!(reach(&mut fixture, 0, "bob")["source"], "default");

    let next = card(&fixture.engines, 1, "bob", 6, AskLevel::No);
    hand_over(&mut fixture, 1, next);
    assert_eq!(ask(&mut fixture), "no");
}

#[test]
fn card_from_a_blocked_person_is_not_stored() {
    let mut fixture = ConsentFixture::new();
    fixture.try_set_grant(0, "bob", json!({"chat": "blocked"})).unwrap();
    fixture.set_grant("alice", json!({"ask": "open"}));
    assert_eq!(about_cards(&fixture.engines, 1, 0), ["card"]);
    assert_eq!(reach(&mut fixture, 0, "bob")["source"], "default");
    fixture.try_set_grant(0, "bob", json!({})).unwrap();
    fixture.set_grant("alice", json!({"ask": "no"}));
    assert_eq!(reach(&mut fixture, 0, "bob")["can"]["ask"], "no");
}

#[test]
fn re_signed_grant_sends_a_card_and_card_numbers_rise_despite_clock_rollback() {
    let mut fixture = ConsentFixture::of(&FOUR);
    let said = json!({"agentMail": "blocked", "ask": "open"});
    fixture.try_set_grant(3, "alice", said).unwrap();
    assert_eq!(reach(&mut fixture, 0, "bob")["can"]["ask"], "open");
    remove(&mut fixture.engines, 3);
    fixture.engines.advance(5_000);
    let told = reach(&mut fixture, 0, "bob");
    assert_eq!(told["can"], json!({"chat": true, "agentMail": false, "ask": "request"}));
    assert_eq!(told["source"], "card");
    let back = 3 * 60_000;
    fixture.engines.now.wall = fixture.engines.now.wall.minus(back);
    fixture.set_grant("alice", json!({"ask": "no"}));
    assert_eq!(reach(&mut fixture, 0, "bob")["can"]["ask"], "no");
    let numbers =
        fixture.engines.relay.sent_by(1).into_iter().filter(|env| env["type"] == "message");
    let numbers = numbers
        .filter(|env| relay::device(env, "to") == fixture.engines.machine(0))
        .filter_map(|env| {
            let data = fixture.engines.opened(0, &env)["message"]["parts"][0]["data"].clone();
            data["card"]["seq"].as_u64()
        });
    let numbers: Vec<u64> = numbers.collect();
    assert_eq!(numbers.len(), 2);
    assert!(numbers[0] < numbers[1], "{numbers:?}");
}

#[test]
fn a_person_without_an_agent_is_listed_while_their_card_is_held() {
    let mut engines = DaemonEngineFixture::reserved(&TWO);
    for at in 0..2 {
        engines.admin(at);
    }
    let contacts = engines.call(0, CONN, "contacts.list", json!({})).unwrap();
    assert_eq!(contacts["reach"], json!([]));
    let set = json!({"subject": {"person": "alice"}, "ask": "no"});
    engines.call(1, CONN, "grant.set", set).unwrap();
    engines.advance(1_000);
    let contacts = engines.call(0, CONN, "contacts.list", json!({})).unwrap();
    assert_eq!(contacts["reach"][0]["person"], "bob");
}
