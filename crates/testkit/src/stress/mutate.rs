//! Mutates frames with a few changes to the JSON value or to its text.

use messaging_core::json::parse;
use serde_json::{Map, Value, json};

use crate::rng::SimRng;

/// Applies one to three mutations to a frame.
pub(super) fn mutate(frame: &str, rng: &mut SimRng) -> Vec<u8> {
    let mut text = frame.to_owned();
    if rng.chance(70)
        && let Ok(mut value) = parse(frame.as_bytes(), frame.len())
    {
        for _ in 0..=rng.below(3) {
            mutate_value(&mut value, rng);
        }
        text = value.to_string();
    }
    let mut bytes = text.into_bytes();
    if rng.chance(40) {
        for _ in 0..=rng.below(3) {
            mutate_text(&mut bytes, rng);
        }
    }
    bytes
}

fn mutate_value(value: &mut Value, rng: &mut SimRng) {
    match value {
        Value::Object(members) if !members.is_empty() && rng.chance(80) => {
            let at = rng.index(members.len()).unwrap_or(0);
            let Some(name) = members.keys().nth(at).cloned() else { return };
            match rng.below(8) {
                0 => drop(members.remove(&name)),
                1 => drop(members.insert(format!("{name}x"), json!(1))),
                _ => {
                    if let Some(value) = members.get_mut(&name) {
                        mutate_value(value, rng);
                    }
                }
            }
        }
        Value::Array(items) if !items.is_empty() && rng.chance(80) => {
            let at = rng.index(items.len()).unwrap_or(0);
            match rng.below(6) {
                0 => drop(items.remove(at)),
                1 => items.extend(items.get(at).cloned()),
                _ => {
                    if let Some(value) = items.get_mut(at) {
                        mutate_value(value, rng);
                    }
                }
            }
        }
        other => *other = edge_case_value(rng),
    }
}

/// Returns a random edge-case value.
fn edge_case_value(rng: &mut SimRng) -> Value {
    match rng.below(16) {
        0 => Value::Null,
        1 => json!(true),
        2 => json!(0),
        3 => json!(-1),
        4 => json!(9_007_199_254_740_991_u64),
        5 => json!(9_007_199_254_740_992_u64),
        6 => json!(1.5),
        7 => json!(""),
        8 => json!("A".repeat(43)),
        9 => json!("😀\u{202e}\u{0}"),
        10 => json!("x".repeat(usize::try_from(rng.below(5_000)).unwrap_or(0))),
        11 => json!([]),
        12 => (0..rng.below(40)).fold(json!(1), |inner, _| json!([inner])),
        13 => Value::Object(Map::new()),
        14 => json!({"team": true}),
        _ => (0..rng.below(300)).map(|n| (format!("m{n}"), json!(n))).collect::<Map<_, _>>().into(),
    }
}

fn mutate_text(bytes: &mut Vec<u8>, rng: &mut SimRng) {
    const MARKS: [&[u8]; 12] = [
        b"{",
        b"}",
        b"[",
        b"]",
        b"\"",
        b",",
        b":",
        b"\\u0000",
        b"\\ud800",
        b"1e999",
        b"\xff",
        b"\xe2\x82",
    ];
    let Some(at) = rng.index(bytes.len()) else { return };
    match rng.below(5) {
        0 => bytes.truncate(at),
        1 => {
            let end = (at + 1 + rng.index(20).unwrap_or(0)).min(bytes.len());
            drop(bytes.drain(at..end));
        }
        2 => {
            let end = (at + 1 + rng.index(60).unwrap_or(0)).min(bytes.len());
            let again = bytes.get(at..end).unwrap_or_default().to_vec();
            bytes.splice(at..at, again);
        }
        3 => {
            let mark = rng.pick(&MARKS).copied().unwrap_or_default();
            bytes.splice(at..at, mark.iter().copied());
        }
        _ => {
            let bit = 1 << rng.below(8);
            if let Some(byte) = bytes.get_mut(at) {
                *byte ^= bit;
            }
        }
    }
}
