//! The operating system's random bytes.

use messaging_core::random::Random;

use crate::fatal;

/// Random bytes from the operating system.
///
/// If the system provides none, the process exits with status 70, because it cannot generate keys
/// or nonces.
#[derive(Clone, Copy, Debug, Default)]
pub struct SystemRandom;

impl Random for SystemRandom {
    fn fill(&mut self, bytes: &mut [u8]) {
        if getrandom::fill(bytes).is_err() {
            fatal::end("process.fatal", "randomness", "getrandom", "system randomness");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use messaging_core::random::bytes;

    #[test]
    fn two_entropy_readings_differ() {
        assert_ne!(bytes::<32>(&mut SystemRandom), bytes::<32>(&mut SystemRandom));
    }
}
