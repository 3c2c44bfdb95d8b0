//! Tests mail to agents in a key directory.
//! Spec: §15.9, §15.10 "Presence"

use serde_json::{Value, json};

use super::{ALICE, BOB, CAROL, CONN, DaemonEngineFixture, THREE, get};
use crate::tests::fixture::TestSessionHandle;

/// Gives each person an agent `shop`, and returns Alice's agent `web`.
fn with_agents() -> (DaemonEngineFixture, TestSessionHandle) {
    let mut engines = DaemonEngineFixture::of_directory(&THREE);
    for at in [ALICE, BOB, CAROL] {
        engines.session(at, "shop", json!({}));
    }
    let web = engines.session(ALICE, "web", json!({}));
    engines.advance(3_000);
    (engines, web)
}

fn mail(engines: &DaemonEngineFixture, from: &TestSessionHandle, to: usize, agent: &str) -> Value {
    json!({"key": from.key, "to": format!("{}/{agent}", engines.person(to)), "parts": [{"text": "hi"}]})
}

#[test]
fn first_mail_to_a_colleague_waits_for_their_presence() {
    let (mut engines, web) = with_agents();
    // Another lookup has just sent a watch list, so the next one is late.
    let carol = engines.person(CAROL);
    get(&mut engines, ALICE, &carol).unwrap();

    engines.wait(ALICE, web.conn, "msg.send", mail(&engines, &web, BOB, "shop")).unwrap();

    // The second new agent is announced two seconds after the first.
    engines.session(BOB, "api", json!({}));
    engines.session(BOB, "docs", json!({}));
    engines.wait(ALICE, web.conn, "msg.send", mail(&engines, &web, BOB, "docs")).unwrap();
}

#[test]
fn wait_for_presence_ends_if_none_comes() {
    let (mut engines, web) = with_agents();
    let bob = engines.person(BOB);
    get(&mut engines, ALICE, &bob).unwrap();
    engines.kill(BOB);
    engines.advance(200_000);

    let began = engines.now.mono;
    let sent = engines.wait(ALICE, web.conn, "msg.send", mail(&engines, &web, BOB, "api"));
    assert_eq!(sent.unwrap_err(), "unknown_session");
    assert!(engines.now.mono.since(began) < 6_000);
}

#[test]
fn new_contacts_agents_are_known_at_once_and_the_missing_grant_is_named() {
    let (mut engines, web) = with_agents();
    engines
        .wait(ALICE, CONN, "contact.request", json!({"email": "carol@home.test", "text": "hi"}))
        .unwrap();
    engines.advance(3_000);

    let call = engines.begin(ALICE, web.conn, "msg.send", mail(&engines, &web, CAROL, "shop"));
    engines.advance(1);
    assert_eq!(engines.error(ALICE, &call)["data"]["kind"], "ask_not_granted");

    let requests = engines.call(CAROL, CONN, "request.list", json!({})).unwrap();
    let answer = json!({"id": requests["requests"][0]["id"], "answer": "accept"});
    engines.call(CAROL, CONN, "request.answer", answer).unwrap();
    engines.advance(3_000);
    engines.call(ALICE, web.conn, "msg.send", mail(&engines, &web, CAROL, "shop")).unwrap();
}

#[test]
fn mail_within_a_device_needs_no_directory() {
    let (mut engines, web) = with_agents();
    engines.take_offline(ALICE);
    engines.advance(3_600_000);

    let sent =
        engines.call(ALICE, web.conn, "msg.send", mail(&engines, &web, ALICE, "shop")).unwrap();
    assert_eq!(sent["results"][0]["stage"], "delivered");
}

#[test]
fn news_names_a_sender_only_by_a_plain_address() {
    let emails = ["alice@example.org", "bob@example.org", "b\u{43e}b@example.org"];
    let mut engines = DaemonEngineFixture::of_directory(&emails.map(|email| (email, "desk")));
    let shop = engines.session(ALICE, "shop", json!({}));
    for at in [BOB, CAROL] {
        let person = engines.person(at);
        get(&mut engines, ALICE, &person).unwrap();
        let grant = json!({"subject": {"person": person}, "ask": "open"});
        engines.wait(ALICE, CONN, "grant.set", grant).unwrap();

        let web = engines.announced_session(at, "web");
        engines.wait(at, web.conn, "msg.send", mail(&engines, &web, ALICE, "shop")).unwrap();
        engines.advance(3_000);
    }

    let news = engines.ask(&shop, "news.list", json!({})).unwrap();
    assert_eq!(news["entries"].as_array().unwrap().len(), 2);
    assert_eq!(news["emails"], json!({engines.person(BOB).as_str(): emails[BOB]}));
}
