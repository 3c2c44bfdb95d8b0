//! What a conversation with Alice's text sends without Bob waits only if she would get it.
//! Spec: §11 "Guarded turns"

use serde_json::json;

use super::{CONN, ConsentFixture};

#[test]
fn only_what_can_reach_the_guarded_person_waits() {
    let mut town = ConsentFixture::of(&[("alice", "laptop"), ("bob", "desk"), ("carol", "pc")]);
    for (name, member) in [("with", "alice"), ("without", "carol")] {
        town.bench
            .call(1, CONN, "channel.create", json!({"name": name, "persons": [member]}))
            .unwrap();
    }
    town.bench.advance(5_000);
    for turn in [json!({"guardedFor": {"person": "alice"}}), json!({})] {
        let hook = json!({"agent": "claude-code", "name": "web", "channels": ["with", "without"], "turn": turn});
        town.bench.ask(&town.bob, "session.register", hook).unwrap();
    }

    for (to, waits) in [
        ("alice", true),
        ("alice/api", true),
        ("#with", true),
        ("#without", false),
        ("carol", false),
    ] {
        let sent =
            town.bench.ask(&town.bob, "msg.send", json!({"to": to, "parts": [{"text": "SECRET"}]}));
        let listed = town.bench.call(1, CONN, "request.list", json!({"stopped": true})).unwrap();
        assert_eq!(sent.is_err(), waits, "{to}: {sent:?}");
        if waits {
            town.answer(listed["requests"][0]["id"].as_str().unwrap(), "decline").unwrap();
        }
    }

    town.bench.advance(5_000);
    let copies = "SELECT count(*) FROM lines WHERE text = 'SECRET'";
    assert_eq!([0, 2].map(|at| town.bench.count(at, copies)), [0, 2]);
    assert!(town.bench.texts(&town.alice).is_empty());
}
