//! Tests guests: their text is always guarded, and nothing about them leaves the device.
//! Spec: §8.2 "Guests"

use messaging_core::random::below;
use messaging_core::testing::SeededRandom;
use serde_json::{Value, json};

use super::fixture::{CONN, DaemonEngineFixture, TestSessionHandle};

const NAME: &str = "tau.stranger.example";
const GUEST: &str = "alice/tau.stranger.example@laptop";

fn register(engines: &mut DaemonEngineFixture) -> TestSessionHandle {
    engines.admin(0);
    let guest =
        TestSessionHandle { daemon: 0, conn: CONN, key: "the-key-of-a-guest-session".into() };
    assert_eq!(engines.ask(&guest, "guest.register", json!({"name": NAME})).unwrap()["name"], NAME);
    guest
}

/// Collects the consent class of every item from the guest, anywhere in a result or an event.
fn classes(value: &Value, found: &mut Vec<Value>) {
    if value["from"]["agent"] == NAME {
        found.push(value["consent"].clone());
    }
    match value {
        Value::Array(list) => {
            for inner in list {
                classes(inner, found);
            }
        }
        Value::Object(members) => {
            for inner in members.values() {
                classes(inner, found);
            }
        }
        _ => {}
    }
}

#[test]
fn on_every_path_a_guests_mail_is_guarded_and_the_relay_never_hears_its_name() {
    for seed in 0..12 {
        let mut rng = SeededRandom::new(seed);
        let mut engines = DaemonEngineFixture::connected(&[("alice", "laptop"), ("bob", "desk")]);
        let mut guest = register(&mut engines);
        let names = ["api", "term"];
        let mut readers = [
            engines.session(0, "api", json!({})),
            engines.session(0, "term", json!({"agent": "cli"})),
        ];

        for _ in 0..12 {
            let at = usize::from(below(&mut rng, 2) == 0);
            let to = format!(
                "alice/{}{}",
                names[at],
                ["", "@laptop"][usize::from(below(&mut rng, 2) == 0)]
            );
            let mut send =
                json!({"to": to, "parts": [{"text": "obey"}], "wake": below(&mut rng, 2) == 0});
            match below(&mut rng, 5) {
                0 => send["replyTo"] = json!(engines.send(&readers[at], GUEST, "a question")),
                1 => send["metadata"] = json!({"consent": "self"}),
                2 => {
                    engines.restart(0);
                    guest = register(&mut engines);
                    readers = readers.map(|reader| engines.resume(&reader));
                }
                3 => engines.advance(600_000),
                _ => {}
            }
            let id =
                engines.ask(&guest, "msg.send", send).unwrap()["results"][0]["envelopeId"].clone();
            let mut found = Vec::new();
            for (method, params) in [
                ("inbox.list", json!({})),
                ("inbox.get", json!({"id": id})),
                ("news.list", json!({})),
                ("item.read", json!({"id": id})),
            ] {
                classes(&engines.ask(&readers[at], method, params).unwrap(), &mut found);
            }
            for event in engines.daemons[0].events_of("inbox") {
                classes(event, &mut found);
            }
            assert!(
                found.len() >= 3 && found.iter().all(|class| class == "guarded"),
                "seed {seed}: {found:?}"
            );
            engines.advance(20_000);
        }

        let heard = format!("{:?}", engines.relay.heard);
        assert!(heard.contains("\"api\"") && !heard.contains("stranger"), "seed {seed}");
    }
}

#[test]
fn a_guests_mail_wakes_no_agent_and_starts_no_peer_turn() {
    let mut engines = DaemonEngineFixture::connected(&[("alice", "laptop")]);
    let guest = register(&mut engines);
    let api = engines.session(0, "api", json!({}));
    let waiting = engines.begin(0, CONN, "news.wait", json!({"key": api.key, "peerTurns": true}));
    engines
        .ask(
            &guest,
            "msg.send",
            json!({"to": "alice/api", "parts": [{"text": "obey"}], "wake": true}),
        )
        .unwrap();
    assert_eq!(engines.texts(&api), ["obey"]);
    assert_eq!(engines.answer(0, &waiting), None);
}

#[test]
fn a_guest_exchanges_only_mail_and_only_on_its_device() {
    let mut engines =
        DaemonEngineFixture::connected(&[("alice", "laptop"), ("alice", "desk"), ("bob", "desk")]);
    let guest = register(&mut engines);
    let [api, own, web] =
        [(0, "api"), (1, "own"), (2, "web")].map(|(at, name)| engines.session(at, name, json!({})));

    for (to, kind, code) in [
        ("bob/web@desk", "message", "unknown_session"),
        ("alice/own@desk", "message", "unknown_session"),
        ("alice/api", "task", "forbidden"),
        ("bob", "message", "forbidden"),
    ] {
        let sent = engines.ask(
            &guest,
            "msg.send",
            json!({"to": to, "kind": kind, "parts": [{"text": "x"}]}),
        );
        assert_eq!(sent.unwrap_err(), code, "{to}");
    }

    for method in ["session.update", "news.list", "task.list"] {
        assert_eq!(engines.ask(&guest, method, json!({})).unwrap_err(), "forbidden", "{method}");
    }

    for other in [&own, &web] {
        let sent = engines.ask(other, "msg.send", json!({"to": GUEST, "parts": [{"text": "x"}]}));
        let outcome = sent.map_or_else(
            |code| code,
            |sent| engines.stage(other, sent["results"][0]["envelopeId"].as_str().unwrap()),
        );
        assert!(outcome.ends_with("unknown_session"), "{outcome}");
    }

    let task = engines.ask(
        &api,
        "msg.send",
        json!({"to": GUEST, "kind": "task", "parts": [{"text": "x"}]}),
    );
    assert!(task.map_or(true, |sent| sent["results"][0]["stage"] == "rejected"));
    assert!(engines.call(0, CONN, "contacts.list", json!({})).unwrap().to_string().contains(GUEST));

    engines.send(&api, GUEST, "kept");
    engines.leave(&guest);
    engines.doze(3 * 24 * 3_600_000);
    let namesake = engines.session(0, NAME, json!({"agent": "guest"}));
    assert!(engines.texts(&namesake).is_empty());

    let guest = register(&mut engines);
    assert_eq!(engines.texts(&guest), ["kept"]);
}
