//! Seeded randomness and mutated JSON, for tests and simulations. No shipped program uses them.

use alloc::vec::Vec;

use data_encoding::HEXLOWER;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use crate::random::Random;

/// Whether a text has a piece of a key: in base64, in hex, or as a derived `Debug` prints bytes.
#[must_use]
pub fn shows_key(text: &str, key: &[u8]) -> bool {
    key.chunks_exact(9).any(|piece| {
        let forms =
            [crate::b64::encode(piece), HEXLOWER.encode(piece), alloc::format!("{piece:?}")];
        forms.iter().any(|form| text.contains(form.trim_matches(['[', ']'])))
    })
}

/// Returns the values that differ from `valid` in one place: a member is missing, or a value has another type or an extreme size.
///
/// Each is still valid JSON, so it gets past syntax checking and exercises the validation that
/// follows.
#[must_use]
pub fn mutations(valid: &Value) -> Vec<Value> {
    let mut all = Vec::from([
        json!(null),
        json!(-1),
        json!(9_007_199_254_740_991_u64),
        json!(0.5),
        json!(""),
        json!("é".repeat(300)),
        json!([]),
        json!({}),
    ]);
    match valid {
        Value::Object(members) => {
            for (name, member) in members {
                let mut others = members.clone();
                others.remove(name);
                all.push(Value::Object(others.clone()));
                for mutation in mutations(member) {
                    others.insert(name.clone(), mutation);
                    all.push(Value::Object(others.clone()));
                }
            }
        }
        Value::Array(items) => {
            for (at, item) in items.iter().enumerate() {
                for mutation in mutations(item) {
                    let mut changed = items.clone();
                    changed.splice(at..=at, [mutation]);
                    all.push(Value::Array(changed));
                }
            }
        }
        _ => {}
    }
    all
}

/// Random bytes that depend on the seed alone: SHA-256 in counter mode.
#[derive(Clone, Debug)]
pub struct SeededRandom {
    seed: u64,
    block: u64,
    buffer: [u8; 32],
    used: usize,
}

impl SeededRandom {
    /// Creates a source from `seed`.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self { seed, block: 0, buffer: [0; 32], used: 32 }
    }

    /// Derives an independent source, for another party.
    #[must_use]
    pub fn fork(&mut self) -> Self {
        Self::new(u64::from_le_bytes(crate::random::bytes(self)))
    }
}

impl Random for SeededRandom {
    fn fill(&mut self, bytes: &mut [u8]) {
        for byte in bytes {
            if self.used >= self.buffer.len() {
                let mut hash = Sha256::new();
                hash.update(self.seed.to_le_bytes());
                hash.update(self.block.to_le_bytes());
                self.buffer = hash.finalize().into();
                self.block = self.block.wrapping_add(1);
                self.used = 0;
            }
            *byte = self.buffer.get(self.used).copied().unwrap_or(0);
            self.used = self.used.saturating_add(1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::random;

    #[test]
    fn the_same_seed_gives_the_same_bytes() {
        let mut a = SeededRandom::new(7);
        let mut b = SeededRandom::new(7);
        assert_eq!(random::bytes::<100>(&mut a), random::bytes::<100>(&mut b));
        let mut c = SeededRandom::new(8);
        assert_ne!(random::bytes::<16>(&mut a), random::bytes::<16>(&mut c));
        assert_ne!(a.fork().fork().seed, a.fork().seed);
    }
}
