//! Tests setting grants, and how they are previewed and listed.
//! Spec: §6.9 "Grants", §8.2

use messaging_core::limits::{TRUST_DEFAULT_MS, TRUST_MAX_MS};
use serde_json::{Value, json};

use super::super::fixture::CONN;
use super::{ConsentFixture, THREE};

#[test]
fn new_grant_replaces_all_levels_and_an_empty_grant_clears() {
    let mut fixture = ConsentFixture::new();
    let first = fixture.set_grant("alice", json!({"chat": "muted", "ask": "no"}));
    assert_eq!(first["by"], json!(fixture.engines.machine(1)));
    assert_eq!(first["subject"], json!({"person": "alice"}));
    let second = fixture.set_grant("alice", json!({"ask": "open"}));
    assert_eq!(second.get("chat"), None, "a level that is left out is the default");
    assert!(second["ts"].as_u64() > first["ts"].as_u64());
    assert_ne!(second["id"], first["id"]);
    let clear = fixture.set_grant("alice", json!({}));
    assert_eq!(clear.get("ask"), None);
    assert_eq!(fixture.grants(1)["grants"], json!([clear]));
}

#[test]
fn a_later_grant_wins_also_when_the_clock_went_back() {
    let mut fixture = ConsentFixture::of(&[("alice", "laptop"), ("bob", "desk"), ("bob", "phone")]);
    let first = fixture.set_grant("alice", json!({"ask": "open"}));
    fixture.engines.now.wall = fixture.engines.now.wall.minus(60_000);
    let second = fixture.set_grant("alice", json!({"chat": "blocked"}));
    assert_eq!(second["ts"].as_u64().unwrap(), first["ts"].as_u64().unwrap() + 1);
    fixture.engines.advance(1_000);
    assert_eq!(fixture.grants(2)["grants"][0]["chat"], "blocked");
}

#[test]
fn trust_has_an_end_of_thirty_days_or_another_within_ninety() {
    let mut fixture = ConsentFixture::new();
    let now = fixture.engines.now.wall;
    let grant = fixture.set_grant("alice", json!({"ask": "open", "trust": true}));
    assert_eq!(grant["trustedUntil"], json!(now.plus(TRUST_DEFAULT_MS)));
    let until = fixture.engines.now.wall.plus(TRUST_MAX_MS);
    fixture.set_grant("alice", json!({"ask": "open", "trustedUntil": until}));
    let now = fixture.engines.now.wall;
    for levels in [
        json!({"trust": true}),
        json!({"ask": "request", "trust": true}),
        json!({"ask": "open", "trustedUntil": now}),
        json!({"ask": "open", "trustedUntil": now.plus(TRUST_MAX_MS + 60_000)}),
        json!({"ask": "open", "trust": false, "trustedUntil": now.plus(60_000)}),
        json!({"discoverable": true}),
    ] {
        let told = format!("{levels}");
        assert_eq!(
            fixture.try_set_grant(1, "alice", levels).unwrap_err(),
            "invalid_request",
            "{told}"
        );
    }
}

#[test]
fn grant_about_oneself_sets_only_discoverable() {
    let mut fixture = ConsentFixture::new();
    assert_eq!(fixture.set_grant("bob", json!({"discoverable": false}))["discoverable"], false);
    for levels in [json!({"ask": "open"}), json!({"chat": "open"}), json!({"agentMail": "open"})] {
        assert_eq!(fixture.try_set_grant(1, "bob", levels).unwrap_err(), "invalid_request");
    }
    assert_eq!(fixture.try_set_grant(1, "zoe", json!({"ask": "no"})).unwrap_err(), "not_found");
}

#[test]
fn grants_are_listed_newest_first_and_by_subject() {
    let mut fixture = ConsentFixture::of(&THREE);
    let alice = fixture.set_grant("alice", json!({"ask": "no"}));
    let carol = fixture.set_grant("carol", json!({"chat": "blocked"}));
    assert_eq!(fixture.grants(1), json!({"grants": [carol, alice], "review": []}));
    let one = json!({"subject": {"person": "alice"}});
    let listed = fixture.engines.call(1, CONN, "grant.list", one).unwrap();
    assert_eq!(listed["grants"], json!([alice]));
    let none = json!({"subject": {"channel": "eng"}});
    assert_eq!(fixture.engines.call(1, CONN, "grant.list", none).unwrap_err(), "not_found");
}

#[test]
fn at_most_two_thousand_grants_are_stored() {
    let mut fixture = ConsentFixture::of(&THREE);
    fixture.set_grant("alice", json!({"ask": "no"}));
    let store = fixture.engines.kill(1);
    let store = super::super::fixture::write(store, |tx| {
        tx.execute(
            "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1999)
             INSERT INTO grants (subject, grant, ts, gid, by_device)
             SELECT 'person:p' || i, grant, ts, gid, by_device FROM grants, n",
            (),
        )
        .map(drop)
    });
    fixture.engines.start(1, store);
    fixture.engines.advance(3_000);
    fixture.engines.admin(1);
    assert_eq!(
        fixture.try_set_grant(1, "carol", json!({"ask": "no"})).unwrap_err(),
        "rate_limited"
    );
    assert!(
        fixture.try_set_grant(1, "alice", json!({"ask": "open"})).is_ok(),
        "one that is there changes"
    );
}

#[test]
fn each_preview_is_one_fixed_sentence_of_the_same_call() {
    let mut fixture = ConsentFixture::new();
    let mut preview = |params: Value| fixture.engines.call(1, CONN, "grant.set.preview", params);
    let alice = json!({"person": "alice"});

    for (levels, sentence) in [
        (
            json!({"chat": "muted", "agentMail": "blocked", "ask": "no"}),
            "For alice: chat muted; agent chat blocked; requests to your agents refused; trust off.",
        ),
        (
            json!({"ask": "open", "trust": true}),
            "For alice: chat open; agent chat open; requests to your agents are delivered to an agent that has all its tools; trust until 2027-02-14.",
        ),
        (
            json!({"chat": "blocked"}),
            "For alice: chat blocked; agent chat blocked; requests to your agents refused; trust off. \
             Your agents can no longer write to them, but posts in a shared channel still reach them.",
        ),
        (
            json!({"chat": "blocked", "agentMail": "open", "ask": "open", "trust": true}),
            "For alice: chat blocked; agent chat blocked; requests to your agents refused; trust off. \
             Your agents can no longer write to them, but posts in a shared channel still reach them.",
        ),
        (
            json!({}),
            "For alice: reset to the defaults: chat open; agent chat open; requests to your agents need your approval; trust off.",
        ),
    ] {
        let mut params = json!({"subject": alice});
        for (name, level) in levels.as_object().unwrap() {
            params[name] = level.clone();
        }
        assert_eq!(preview(params).unwrap()["sentence"], sentence);
    }

    for (found, sentence) in [
        (
            true,
            "People outside your organisation can find you by your exact email once you are in a key directory.",
        ),
        (
            false,
            "People outside your organisation cannot find you by your email once you are in a key directory.",
        ),
    ] {
        let params = json!({"subject": {"person": "bob"}, "discoverable": found});
        assert_eq!(preview(params).unwrap()["sentence"], sentence);
    }

    for params in [
        json!({"subject": alice, "trust": true}),
        json!({"subject": alice, "discoverable": true}),
        json!({"subject": {"person": "bob"}, "chat": "open"}),
    ] {
        assert_eq!(preview(params).unwrap_err(), "invalid_request");
    }
    assert_eq!(preview(json!({"subject": {"person": "zoe"}})).unwrap_err(), "not_found");
    assert_eq!(fixture.grants(1)["grants"], json!([]), "nothing was set");
}

#[test]
fn the_person_is_told_a_week_before_trust_ends_and_once() {
    let mut fixture = ConsentFixture::new();
    let grant = fixture.set_grant("alice", json!({"ask": "open", "trust": true}));
    let week = 7 * 86_400_000;
    fixture.engines.skip(TRUST_DEFAULT_MS - week - 180_000);
    fixture.engines.advance(60_000);

    let alerts = |fixture: &mut ConsentFixture| {
        let list = fixture.engines.call(1, CONN, "notice.list", json!({})).unwrap();
        let notices = list["notices"].as_array().unwrap().clone();
        notices.into_iter().filter(|notice| notice["category"] == "alert").collect::<Vec<_>>()
    };
    assert!(alerts(&mut fixture).is_empty());

    fixture.engines.advance(240_000);
    let told = alerts(&mut fixture);
    assert_eq!(told.len(), 1);
    assert_eq!(told[0]["id"], format!("a_trust{}", grant["id"].as_str().unwrap()));
    assert_eq!(told[0]["from"]["name"], "alice");
    assert_eq!(
        told[0]["line"],
        "Trust you gave this person ends on 2027-02-14; renew it or let it lapse."
    );

    fixture.engines.call(1, CONN, "notice.ack", json!({"ids": [told[0]["id"]]})).unwrap();
    fixture.engines.skip(week / 2);
    // This also holds after the notification itself was swept.
    let store = fixture.engines.kill(1);
    let store =
        super::super::fixture::write(store, |tx| tx.execute("DELETE FROM notices", ()).map(drop));
    fixture.engines.start(1, store);
    fixture.engines.advance(61_000);
    fixture.engines.admin(1);
    assert!(alerts(&mut fixture).is_empty());
}

#[test]
fn person_details_include_their_grant() {
    let mut fixture = ConsentFixture::of(&THREE);
    let grant = fixture.set_grant("alice", json!({"chat": "muted", "ask": "no"}));
    let mut shown = |person: &str| {
        let detail =
            fixture.engines.call(1, CONN, "people.get", json!({"person": person})).unwrap();
        detail.get("grant").cloned()
    };
    assert_eq!(shown("alice"), Some(grant));
    assert_eq!(shown("carol"), None);
}

#[test]
fn invalid_grant_level_error_names_the_parameter() {
    let mut fixture = ConsentFixture::new();
    let found = json!({"name": "ops", "persons": ["alice"]});
    fixture.engines.call(1, CONN, "channel.create", found).unwrap();
    let alice = json!({"person": "alice"});
    let bob = json!({"person": "bob"});
    let ops = json!({"channel": "ops"});
    for (subject, name, level, field) in [
        (&ops, "chat", json!("muted"), "chat"),
        (&ops, "discoverable", json!(true), "discoverable"),
        (&bob, "chat", json!("open"), "subject"),
        (&bob, "ask", json!("open"), "subject"),
        (&alice, "discoverable", json!(true), "discoverable"),
    ] {
        for method in ["grant.set", "grant.set.preview"] {
            let mut params = json!({"subject": subject});
            params[name] = level.clone();
            let id = fixture.engines.begin(1, CONN, method, params);
            fixture.engines.settle();
            let error = fixture.engines.error(1, &id);
            assert_eq!(error["data"]["code"], "invalid_request", "{error}");
            assert_eq!(error["data"]["field"], field, "{method} {subject} {name}");
        }
    }
    assert_eq!(fixture.grants(1)["grants"], json!([]));
}
