//! Tests the rate limits on outgoing chat messages, and on an agent's messages to a person.
//! Spec: §8.2 "Pacing", §6.9, §6.8, §8.3

use serde_json::{Value, json};

use super::{
    ALICE, BOB, CAROL, CONN, DaemonEngineFixture, arrives, engines, found, line, post_as_agent, say,
};

#[test]
fn chat_is_limited_to_fifty_a_minute_per_device_with_a_retry_time() {
    let mut engines = engines();
    found(&mut engines, ALICE, "ops", &["bob"]);
    for n in 1..50 {
        say(&mut engines, ALICE, "dm:bob", &format!("{n}")).unwrap();
    }
    let rows = engines.count(ALICE, "SELECT count(*) FROM lines");
    let params = json!({"conversation": "dm:bob", "text": "one more"});
    let call = engines.begin(ALICE, CONN, "person.send", params);
    engines.settle();
    let error = engines.error(ALICE, &call);
    assert_eq!(error["data"]["code"], "rate_limited");
    assert!((1..=1_200).contains(&error["data"]["retryAfterMs"].as_u64().unwrap()), "{error}");
    assert!(error["message"].as_str().unwrap().contains("try again in"), "{error}");
    assert_eq!(
        say(&mut engines, ALICE, "channel:ops", "x"),
        Err("rate_limited".into()),
        "any machine"
    );
    let invite = json!({"name": "ops", "persons": ["carol"]});
    assert_eq!(engines.call(ALICE, CONN, "channel.invite", invite), Err("rate_limited".into()));
    assert_eq!(engines.count(ALICE, "SELECT count(*) FROM lines"), rows, "nothing is stored");
    say(&mut engines, ALICE, "dm:carol", "another machine").unwrap();
    engines.advance(1_300);
    say(&mut engines, ALICE, "dm:bob", "later").unwrap();
}

#[test]
fn agent_chat_is_limited_to_thirty_an_hour_per_person_across_rooms() {
    let mut engines = engines();
    found(&mut engines, ALICE, "ops", &["bob", "carol"]);
    let [api, web] = engines.sessions([(ALICE, "api"), (ALICE, "web")]);
    for n in 0..30 {
        let (session, to) = [(&api, "bob"), (&web, "#ops")][n % 2];
        post_as_agent(&mut engines, session, to, "x").unwrap();
        engines.advance(3_000);
    }
    for to in ["bob", "#ops"] {
        assert_eq!(post_as_agent(&mut engines, &api, to, "x"), Err("rate_limited".into()), "{to}");
    }
    post_as_agent(&mut engines, &api, "carol", "x").unwrap();
    post_as_agent(&mut engines, &api, "alice", "one's own person is no other").unwrap();
    say(&mut engines, ALICE, "dm:bob", "the person is no agent").unwrap();
    engines.skip(3_600_000);
    engines.advance(60_000);
    post_as_agent(&mut engines, &api, "bob", "x").unwrap();
}

#[test]
fn agent_chat_with_no_recipient_device_is_rate_limited_too() {
    let mut engines = DaemonEngineFixture::connected(&[("alice", "laptop"), ("bob", "desk")]);
    let [api, web] = engines.sessions([(0, "api"), (0, "web")]);
    for n in 0..50 {
        post_as_agent(&mut engines, [&api, &web][n % 2], "alice", "x").unwrap();
    }
    let more = post_as_agent(&mut engines, &api, "alice", "x");
    assert_eq!(more, Err("rate_limited".into()));
    assert_eq!(engines.count(0, "SELECT count(*) FROM lines"), 50);
    post_as_agent(&mut engines, &api, "bob", "another machine").unwrap();
    engines.advance(1_300);
    post_as_agent(&mut engines, &web, "alice", "x").unwrap();
}

#[test]
fn receiver_also_refuses_agent_chat_over_the_rate_limit() {
    let mut engines = engines();

    let answers: Vec<String> = (0..31)
        .map(|n| {
            engines.advance(2_000);
            arrives(&mut engines, BOB, ALICE, Some("api"), line(n, "x"))
        })
        .collect();
    assert!(answers[..30].iter().all(|answer| answer == "delivered"), "{answers:?}");
    assert_eq!(answers[30], "rejected rate_limited");

    let phone = super::BOB_PHONE;
    assert_eq!(
        arrives(&mut engines, phone, ALICE, Some("b"), line(40, "x")),
        "rejected rate_limited",
        "of one person"
    );
    assert_eq!(
        arrives(&mut engines, BOB, ALICE, Some("api"), line(3, "x")),
        "delivered",
        "what is here is no more"
    );
    assert_eq!(arrives(&mut engines, CAROL, ALICE, Some("api"), line(41, "x")), "delivered");
    assert_eq!(
        arrives(&mut engines, BOB, ALICE, None, line(42, "x")),
        "delivered",
        "a person is no agent"
    );
    assert_eq!(
        arrives(&mut engines, super::ALICE_PAD, ALICE, Some("own"), line(43, "x")),
        "delivered"
    );

    let all: Value = engines.call(ALICE, CONN, "notice.list", json!({})).unwrap()["counts"].clone();
    assert_eq!(all["unread"], 33);
}
