//! A precomputed key for verifying many signatures. It gives the same results as [`PublicKey`] in
//! under two thirds of the time.
//! Spec: §3
//!
//! Each signature is verified individually with the cofactorless equation. Batch verification is
//! not used, because its results can differ.

use core::fmt;

use curve25519_dalek::Scalar;
use curve25519_dalek::constants::ED25519_BASEPOINT_POINT;
use sha2::{Digest as _, Sha512};

use super::PublicKey;
use super::multiples::{Multiples, sum};
use crate::ids::Sig;

/// Multiples of the curve's base point, which all [`PrecomputedKey`]s share: 160 KiB.
pub struct BaseTable(Multiples<8>);

impl Default for BaseTable {
    fn default() -> Self {
        Self(Multiples::of(ED25519_BASEPOINT_POINT))
    }
}

/// A usable key with its precomputed multiples. It takes 20 KiB, and building it costs as much as
/// 1.5 verifications.
#[derive(Clone)]
pub struct PrecomputedKey<'a> {
    bytes: [u8; 32],
    negated: Multiples<5>,
    base: &'a BaseTable,
}

impl<'a> PrecomputedKey<'a> {
    /// Precomputes the multiples of `key`.
    #[must_use]
    pub fn new(key: &PublicKey, base: &'a BaseTable) -> Self {
        Self { bytes: key.0.to_bytes(), negated: Multiples::of(-key.0.to_edwards()), base }
    }

    /// Like [`PublicKey::verify_bytes`], for the concatenation of `pieces`.
    #[must_use]
    pub fn verify_pieces(&self, pieces: &[&[u8]], sig: &Sig) -> bool {
        let sig = ed25519_dalek::Signature::from_bytes(&sig.to_bytes());
        let Some(signature_scalar) = Scalar::from_canonical_bytes(*sig.s_bytes()).into_option()
        else {
            return false;
        };
        let mut hash = Sha512::new().chain_update(sig.r_bytes()).chain_update(self.bytes);
        for piece in pieces {
            hash.update(piece);
        }
        let challenge_scalar = Scalar::from_bytes_mod_order_wide(&hash.finalize().into());
        let expected_r = sum(&[
            self.base.0.multiply(&signature_scalar),
            self.negated.multiply(&challenge_scalar),
        ]);
        // If the bytes match this point's encoding, the signature's R is this point, so its order
        // can be checked without decoding R.
        expected_r.compress().as_bytes() == sig.r_bytes() && !expected_r.is_small_order()
    }
}

impl fmt::Debug for PrecomputedKey<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PrecomputedKey({})", crate::ids::MachineId::from_bytes(&self.bytes))
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;
    use std::sync::LazyLock;

    use curve25519_dalek::EdwardsPoint;
    use curve25519_dalek::constants::EIGHT_TORSION;
    use ed25519_dalek::Verifier as _;
    use proptest::prelude::*;

    use super::*;
    use crate::ids::MachineId;
    use crate::keys::SigningKey;

    static BASE: LazyLock<BaseTable> = LazyLock::new(BaseTable::default);

    /// Verifies a signature, and asserts that the result matches the library's strict verification.
    #[track_caller]
    fn verdict(key: &PublicKey, text: &[u8], sig: &[u8; 64]) -> bool {
        let sig = Sig::from_bytes(sig);
        let (head, tail) = text.split_at(text.len() / 3);
        let ours = PrecomputedKey::new(key, &BASE).verify_pieces(&[head, &[], tail], &sig);
        assert_eq!(ours, key.verify_bytes(text, &sig));
        ours
    }

    /// Crafts a signature as a malicious key owner could: with any torsion in the key, and any
    /// bytes for R.
    fn crafted(torsion: EdwardsPoint, nonce: u8, r: [u8; 32], text: u8) -> (PublicKey, [u8; 64]) {
        let secret = Scalar::from_bytes_mod_order([0x5a; 32]);
        let key = (EdwardsPoint::mul_base(&secret) + torsion).compress().0;
        let hash = Sha512::digest([&r[..], &key, &[text]].concat());
        let s = Scalar::from(nonce) + Scalar::from_bytes_mod_order_wide(&hash.into()) * secret;
        let key = PublicKey::of(&MachineId::from_bytes(&key)).unwrap();
        (key, [r, s.to_bytes()].concat().try_into().unwrap())
    }

    #[test]
    fn signature_check_does_not_ignore_torsion_in_r() {
        let mut taken = 0;
        for (in_key, text) in EIGHT_TORSION.into_iter().cycle().zip(0..64) {
            for in_r in EIGHT_TORSION {
                let r = EdwardsPoint::mul_base(&Scalar::from(9_u8)) + in_r;
                let (key, sig) = crafted(in_key, 9, r.compress().0, text);
                taken += usize::from(verdict(&key, &[text], &sig));
            }
        }
        assert!((32..128).contains(&taken), "{taken} of 512: those whose torsions cancel");
    }

    #[test]
    fn an_r_of_small_order_is_refused_though_the_equation_holds() {
        for r in EIGHT_TORSION {
            let mut holds = false;
            for text in 0..64 {
                let (key, sig) = crafted(EIGHT_TORSION[1], 0, r.compress().0, text);
                assert!(!verdict(&key, &[text], &sig));
                holds |= key.0.verify(&[text], &sig.into()).is_ok();
            }
            assert!(holds);
        }
    }

    #[test]
    fn an_r_in_another_encoding_is_refused() {
        let mut past_p = [0xff; 32];
        let mut negative_zero = [0; 32];
        past_p[0] = 0xee;
        past_p[31] = 0x7f;
        negative_zero[0] = 1;
        negative_zero[31] = 0x80;
        for r in [past_p, negative_zero] {
            let (key, sig) = crafted(EIGHT_TORSION[0], 0, r, 0);
            assert!(!verdict(&key, &[0], &sig));
        }
    }

    proptest! {
        #[test]
        fn valid_signature_verifies_and_altered_ones_do_not(seed: [u8; 32], text: Vec<u8>, bit in 0_usize..512) {
            let signer = SigningKey::from_seed(&seed);
            let key = PublicKey::of(signer.machine()).unwrap();
            let sig = signer.sign_bytes(&text).to_bytes();
            prop_assert!(verdict(&key, &text, &sig));
            prop_assert!(!verdict(&key, &[&text[..], &[0]].concat(), &sig));

            let mut flipped = sig;
            flipped[bit / 8] ^= 1 << (bit % 8);
            prop_assert!(!verdict(&key, &text, &flipped));

            // S + L, computed as S + (L − 1) + 1: a non-canonical encoding of the same scalar.
            let mut unreduced = sig;
            let mut carry = 1;
            for (byte, more) in unreduced[32..].iter_mut().zip((-Scalar::ONE).to_bytes()) {
                [*byte, carry] = (u16::from(*byte) + u16::from(more) + u16::from(carry)).to_le_bytes();
            }
            prop_assert!(!verdict(&key, &text, &unreduced));
        }
    }
}
