//! Tests mail that the relay rate-limits, and calls while the relay is down or unresponsive.
//! Spec: §15.10, §11

use messaging_core::code::Code;
use serde_json::{Value, json};

use super::{ALICE, BOB, CAROL, CONN, DaemonEngineFixture, THREE, get, last, write};

fn waiting(bench: &mut DaemonEngineFixture, line: &Value) -> Value {
    bench.call(ALICE, CONN, "outbox.status", json!({"id": line["id"]})).unwrap()["waiting"].clone()
}

#[test]
fn paced_mail_says_why_it_waits_delays_nobody_else_and_goes_when_its_target_writes() {
    let mut bench = DaemonEngineFixture::of_directory(&THREE);
    let open = json!({"subject": {"person": bench.person(ALICE)}, "chat": "open"});
    // Do not set a grant here: it would send a card, which the relay counts as an answer.
    for _ in 0..20 {
        write(&mut bench, ALICE, CAROL, "hello?").unwrap();
    }
    let lines = ["21", "22"].map(|text| write(&mut bench, ALICE, CAROL, text).unwrap());
    for line in &lines {
        assert_eq!(waiting(&mut bench, line)["code"], "rate_limited");
    }
    write(&mut bench, ALICE, BOB, "lunch?").unwrap();
    assert_eq!(last(&mut bench, ALICE, BOB).1, "delivered");

    bench.wait(CAROL, CONN, "grant.set", open).unwrap();
    write(&mut bench, CAROL, ALICE, "sorry, here").unwrap();
    assert_eq!(waiting(&mut bench, &lines[0]), Value::Null);
    assert_eq!(last(&mut bench, ALICE, CAROL), ("22".to_owned(), json!("delivered")));
}

#[test]
fn without_the_relay_no_call_waits_and_mail_to_a_known_person_is_queued() {
    let mut bench = DaemonEngineFixture::of_directory(&THREE);
    let [bob, carol] = [BOB, CAROL].map(|at| bench.person(at));
    get(&mut bench, ALICE, &bob).unwrap();
    bench.take_offline(ALICE);
    // Bob's cached record is now too old for a first message.
    bench.advance(3_600_000);
    let line = json!({"conversation": format!("dm:{bob}"), "text": "later"});
    bench.call(ALICE, CONN, "person.send", line).unwrap();
    for (method, params) in [
        ("people.get", json!({"person": carol})),
        ("people.search", json!({"query": "dave"})),
        ("contact.request", json!({"email": "carol@home.test", "text": "hi"})),
    ] {
        let id = bench.begin(ALICE, CONN, method, params);
        bench.advance(1);
        let error = bench.error(ALICE, &id).to_string();
        assert!(error.contains("the relay is unreachable"), "{method}: {error}");
    }
    bench.relay.up = true;
    bench.advance(120_000);
    assert_eq!(last(&mut bench, BOB, ALICE).0, "later");
}

#[test]
fn a_call_is_answered_before_its_client_gives_up_when_the_directory_does_not_serve() {
    let mut bench = DaemonEngineFixture::of_directory(&THREE);
    let bob = bench.person(BOB);
    bench.directory.as_mut().unwrap().refuses.extend([("dir.lookup", Code::Internal); 100]);
    let began = bench.now.mono;
    assert_eq!(get(&mut bench, ALICE, &bob).unwrap_err(), "directory_unavailable");
    assert!(bench.now.mono.since(began) < 15_000);
}

#[test]
fn a_lapsed_sign_in_and_a_failing_relay_are_named_until_they_end() {
    for delay in ["sign_in_lapsed", "relay_failing"] {
        let mut bench = DaemonEngineFixture::of_directory(&THREE);
        write(&mut bench, ALICE, BOB, "first").unwrap();
        let set_fault = |bench: &mut DaemonEngineFixture, is_on: bool| {
            let directory = bench.directory.as_mut().unwrap();
            match delay {
                "relay_failing" => {
                    directory.refuses.resize(100 * usize::from(is_on), ("send", Code::Internal))
                }
                _ => directory.engine.machine_mut().limit_sign_in_age(is_on.then_some(0)),
            }
            bench.cut(ALICE);
            bench.advance(10_000);
        };
        let status = |bench: &mut DaemonEngineFixture| {
            bench.call(ALICE, CONN, "daemon.status", json!({})).unwrap()
        };

        set_fault(&mut bench, true);
        let line = write(&mut bench, ALICE, BOB, "second").unwrap();
        assert!(waiting(&mut bench, &line).is_object(), "{delay}");
        assert_eq!(status(&mut bench)["delay"], delay);

        set_fault(&mut bench, false);
        assert_eq!(status(&mut bench)["delay"], Value::Null);
        assert_eq!(last(&mut bench, BOB, ALICE).0, "second");
    }
}
