//! When encryption keys are rotated, and how long replaced keys are kept for decryption.
//! Spec: §4 "Encryption-key rotation"

use sha2::{Digest as _, Sha256};

use crate::ids::MachineId;
use crate::limits::{CLOCK_SKEW_MS, TTL_MS};
use crate::time::Ms;

/// How long a replaced key is kept, in ms. By then, every envelope that a peer encrypted to it
/// before seeing the new key has expired.
pub const WINDOW_MS: u64 = TTL_MS + 2 * CLOCK_SKEW_MS;

/// Returns when a key published at `published` is due for rotation, given a period of `days`.
///
/// Each device adds its own fixed offset of up to six hours, so that devices that started together
/// do not all rotate at once.
#[must_use]
pub fn due(machine: &MachineId, published: Ms, days: u16) -> Ms {
    published.plus(u64::from(days) * DAY_MS).plus(offset_ms(machine))
}

fn offset_ms(machine: &MachineId) -> u64 {
    let mut hash = Sha256::new();
    hash.update(b"rotate");
    hash.update(machine.to_bytes());
    let digest: [u8; 32] = hash.finalize().into();
    let [a, b, c, d, ..] = digest;
    u64::from(u32::from_be_bytes([a, b, c, d]) % OFFSETS_S) * 1_000
}

const DAY_MS: u64 = 86_400_000;
const OFFSETS_S: u32 = 21_600;

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;

    #[test]
    fn key_rotation_is_due_after_its_period_plus_up_to_six_hours_of_jitter() {
        let due_of = |seed: u8| due(&MachineId::from_bytes(&[seed; 32]), Ms(1_000), 7).0 - 1_000;
        let offsets: Vec<u64> = (0..100).map(|seed| due_of(seed) - 7 * DAY_MS).collect();
        assert!(offsets.iter().all(|offset| *offset < 6 * 3_600_000 && offset % 1_000 == 0));
        let mut distinct = offsets.clone();
        distinct.sort_unstable();
        distinct.dedup();
        assert!(distinct.len() > 90, "machines differ");
        assert_eq!(due_of(3), due_of(3), "and each is true to itself");
    }

    #[test]
    fn key_retention_window_covers_envelope_lifetime_and_both_clock_skews() {
        assert_eq!(WINDOW_MS, 7 * DAY_MS + 2 * 300_000);
    }
}
