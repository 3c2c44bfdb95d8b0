//! Tests mail that the relay rate-limits, and calls while the relay is down or unresponsive.
//! Spec: §15.10, §11

use messaging_core::code::Code;
use serde_json::{Value, json};

use super::{ALICE, BOB, CAROL, CONN, DaemonEngineFixture, THREE, get, last, write};

fn waiting(engines: &mut DaemonEngineFixture, line: &Value) -> Value {
    engines.call(ALICE, CONN, "outbox.status", json!({"id": line["id"]})).unwrap()["waiting"]
        .clone()
}

#[test]
fn paced_mail_says_why_it_waits_delays_nobody_else_and_goes_when_its_target_writes() {
    let mut engines = DaemonEngineFixture::of_directory(&THREE);
    let open = json!({"subject": {"person": engines.person(ALICE)}, "chat": "open"});
    // Do not set a grant here: it would send a card, which the relay counts as an answer.
    for _ in 0..20 {
        write(&mut engines, ALICE, CAROL, "hello?").unwrap();
    }
    let lines = ["21", "22"].map(|text| write(&mut engines, ALICE, CAROL, text).unwrap());
    for line in &lines {
        assert_eq!(waiting(&mut engines, line)["code"], "rate_limited");
    }
    write(&mut engines, ALICE, BOB, "lunch?").unwrap();
    assert_eq!(last(&mut engines, ALICE, BOB).1, "delivered");

    engines.wait(CAROL, CONN, "grant.set", open).unwrap();
    write(&mut engines, CAROL, ALICE, "sorry, here").unwrap();
    assert_eq!(waiting(&mut engines, &lines[0]), Value::Null);
    assert_eq!(last(&mut engines, ALICE, CAROL), ("22".to_owned(), json!("delivered")));
}

#[test]
fn without_the_relay_no_call_waits_and_mail_to_a_known_person_is_queued() {
    let mut engines = DaemonEngineFixture::of_directory(&THREE);
    let [bob, carol] = [BOB, CAROL].map(|at| engines.person(at));
    get(&mut engines, ALICE, &bob).unwrap();
    engines.take_offline(ALICE);
    // Bob's cached record is now too old for a first message.
    engines.advance(3_600_000);
    let line = json!({"conversation": format!("dm:{bob}"), "text": "later"});
    engines.call(ALICE, CONN, "person.send", line).unwrap();
    for (method, params) in [
        ("people.get", json!({"person": carol})),
        ("people.search", json!({"query": "dave"})),
        ("contact.request", json!({"email": "carol@home.test", "text": "hi"})),
    ] {
        let id = engines.begin(ALICE, CONN, method, params);
        engines.advance(1);
        let error = engines.error(ALICE, &id).to_string();
        assert!(error.contains("the relay is unreachable"), "{method}: {error}");
    }
    engines.relay.up = true;
    engines.advance(120_000);
    assert_eq!(last(&mut engines, BOB, ALICE).0, "later");
}

#[test]
fn a_call_is_answered_before_its_client_gives_up_when_the_directory_does_not_serve() {
    let mut engines = DaemonEngineFixture::of_directory(&THREE);
    let bob = engines.person(BOB);
    engines.directory.as_mut().unwrap().refuses.extend([("dir.lookup", Code::Internal); 100]);
    let began = engines.now.mono;
    assert_eq!(get(&mut engines, ALICE, &bob).unwrap_err(), "directory_unavailable");
    assert!(engines.now.mono.since(began) < 15_000);
}

#[test]
fn a_lapsed_sign_in_and_a_failing_relay_are_named_until_they_end() {
    for delay in ["sign_in_lapsed", "relay_failing"] {
        let mut engines = DaemonEngineFixture::of_directory(&THREE);
        write(&mut engines, ALICE, BOB, "first").unwrap();
        let set_fault = |engines: &mut DaemonEngineFixture, is_on: bool| {
            let directory = engines.directory.as_mut().unwrap();
            match delay {
                "relay_failing" => {
                    directory.refuses.resize(100 * usize::from(is_on), ("send", Code::Internal))
                }
                _ => directory.engine.machine_mut().limit_sign_in_age(
                    is_on.then_some(messaging_relay_engine::SignInLimit::default()),
                ),
            }
            engines.cut(ALICE);
            engines.advance(10_000);
        };
        let status = |engines: &mut DaemonEngineFixture| {
            engines.call(ALICE, CONN, "daemon.status", json!({})).unwrap()
        };

        set_fault(&mut engines, true);
        let line = write(&mut engines, ALICE, BOB, "second").unwrap();
        assert!(waiting(&mut engines, &line).is_object(), "{delay}");
        assert_eq!(status(&mut engines)["delay"], delay);

        set_fault(&mut engines, false);
        assert_eq!(status(&mut engines)["delay"], Value::Null);
        assert_eq!(last(&mut engines, BOB, ALICE).0, "second");
    }
}
