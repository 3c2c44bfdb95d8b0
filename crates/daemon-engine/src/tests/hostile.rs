//! Tests that arbitrary frames from a relay do not break a daemon, which still works with an honest
//! relay afterwards.
//! Spec: §7, §12

use messaging_core::random::{self, Random as _};
use messaging_core::testing::SeededRandom;
use messaging_wire::text;
use serde_json::{Map, Value, json};

use super::fixture::{DaemonEngineFixture, TestSessionHandle};
use super::forge::{mail, receipt};

/// Returns plausible relay frames, to be mutated.
fn frames(engines: &mut DaemonEngineFixture) -> Vec<Value> {
    let env = engines.forge(0, 1, mail("web", "x"));
    let about = env["id"].as_str().unwrap().to_owned();
    let answer = engines.forge(0, 1, receipt(&about, "read"));
    let presence = engines.relay.presence_by(0).pop().unwrap();
    let entries: Vec<Value> = engines
        .relay
        .roster
        .entries()
        .iter()
        .map(|entry| serde_json::from_str(entry.canonical().as_str()).unwrap())
        .collect();
    let head = json!({"seq": 1, "hash": engines.relay.roster.head().unwrap().hash});
    let machine = engines.machine(0);
    vec![
        json!({"t": "deliver", "env": env}),
        json!({"t": "deliver", "env": answer}),
        json!({"t": "deliver", "env": presence}),
        json!({"t": "roster", "entries": entries}),
        json!({"t": "roster", "req": "r1", "entries": [], "more": true}),
        json!({"t": "roster.ok", "req": "r1", "head": head}),
        json!({"t": "welcome", "head": head, "online": [machine]}),
        json!({"t": "ack", "id": about, "stage": "relayed"}),
        json!({"t": "nack", "id": about, "code": "roster_conflict", "retryAfterMs": 5}),
        json!({"t": "error", "code": "internal"}),
        json!({"t": "peer", "machine": machine, "online": true}),
        json!({"t": "pong"}),
    ]
}

/// Mutates one randomly chosen field or array item.
fn bend(value: &mut Value, rng: &mut SeededRandom) {
    let pick =
        |rng: &mut SeededRandom, n: usize| usize::try_from(random::below(rng, n as u64)).unwrap();
    match value {
        Value::Object(members) if !members.is_empty() && pick(rng, 5) > 0 => {
            let at = pick(rng, members.len());
            let name = members.keys().nth(at).unwrap().clone();
            match pick(rng, 8) {
                0 => drop(members.remove(&name)),
                1 => drop(members.insert(format!("{name}x"), json!(1))),
                _ => bend(members.get_mut(&name).unwrap(), rng),
            }
        }
        Value::Array(items) if !items.is_empty() && pick(rng, 5) > 0 => {
            let at = pick(rng, items.len());
            match pick(rng, 6) {
                0 => drop(items.remove(at)),
                1 => items.push(items[at].clone()),
                _ => bend(&mut items[at], rng),
            }
        }
        other => {
            let odd = [
                Value::Null,
                json!(true),
                json!(0),
                json!(-1),
                json!(9_007_199_254_740_991_u64),
                json!(1.5),
                json!(""),
                json!("A".repeat(43)),
                json!("😀\u{202e}\u{0}"),
                json!([]),
                json!([[[[[[1]]]]]]),
                Value::Object(Map::new()),
                json!({"team": true}),
            ];
            *other = odd[pick(rng, odd.len())].clone();
        }
    }
}

fn is_well(engines: &mut DaemonEngineFixture, alice: &TestSessionHandle, bob: &TestSessionHandle) {
    engines.advance(120_000);
    assert!(engines.engine(1).link.is_ready());
    let before = engines.texts(bob).len();
    engines.send(alice, "bob/web", "still here");
    engines.advance(120_000);
    assert_eq!(engines.texts(bob).len(), before + 1);
}

#[test]
fn mutated_frames_do_not_break_the_daemon() {
    let mut rng = SeededRandom::new(11);
    let (mut engines, alice, bob) = DaemonEngineFixture::alice_and_bob();
    let head = engines.engine(1).realm.head();
    for round in 0..1_000 {
        let frames = frames(&mut engines);
        let at = usize::try_from(random::below(&mut rng, frames.len() as u64)).unwrap();
        let mut frame = frames[at].clone();
        for _ in 0..=random::below(&mut rng, 3) {
            bend(&mut frame, &mut rng);
        }
        if engines.daemons[1].link.is_none() {
            engines.advance(31_000);
        }
        engines.frame(1, &frame.to_string());
        if round % 100 == 0 {
            engines.advance(1_000);
        }
    }
    assert_eq!(engines.engine(1).realm.head(), head, "nobody's roster moved");
    assert!(engines.engine(1).realm.divergence().is_empty());
    is_well(&mut engines, &alice, &bob);
}

#[test]
fn random_bytes_do_not_break_the_daemon() {
    let mut rng = SeededRandom::new(12);
    let (mut engines, alice, bob) = DaemonEngineFixture::alice_and_bob();
    for _ in 0..300 {
        let mut bytes = vec![0; 40];
        rng.fill(&mut bytes);
        if engines.daemons[1].link.is_none() {
            engines.advance(31_000);
        }
        engines.frame(1, &String::from_utf8_lossy(&bytes));
    }
    is_well(&mut engines, &alice, &bob);
}

#[test]
fn mutated_signed_envelopes_do_not_break_the_daemon() {
    let mut rng = SeededRandom::new(13);
    let (mut engines, alice, bob) = DaemonEngineFixture::alice_and_bob();
    for round in 0..500 {
        let mut env = engines.forge(0, 1, mail("web", "x"));
        bend(&mut env, &mut rng);
        // A value that does not canonicalize cannot be signed.
        if env.is_object() && messaging_core::jcs::canonical(&env).is_ok() {
            env = engines.sign(0, env);
        }
        if engines.daemons[1].link.is_none() {
            engines.advance(31_000);
        }
        engines.frame(1, &text::deliver(&env.to_string()));
        if round % 20 == 0 {
            engines.advance(5_000);
        }
    }
    // A member that claims a newer head pauses sending until it leaves the team. Nothing else may
    // do so.
    if !engines.engine(1).realm.sends_paused() {
        is_well(&mut engines, &alice, &bob);
    }
}

#[test]
fn mutated_payloads_with_valid_encryption_do_not_break_the_daemon() {
    let mut rng = SeededRandom::new(14);
    let (mut engines, alice, bob) = DaemonEngineFixture::alice_and_bob();
    for round in 0..300 {
        let forged = mail("web", "x");
        let mut payload = forged.payload.clone();
        bend(&mut payload, &mut rng);
        let env = engines.forge(0, 1, forged);
        let env = engines.reseal(0, 1, env, &payload);
        engines.deliver(1, &env);
        if round % 20 == 0 {
            engines.advance(21_000);
        }
        assert!(engines.engine(1).link.is_ready());
    }
    engines.advance(600_000);
    is_well(&mut engines, &alice, &bob);
}
