//! Compares the precomputed Ed25519 check with `verify_strict`.
//!
//! Random bytes are never a signature, so the input chooses the secrets and the check signs with them.

use std::sync::LazyLock;

use curve25519_dalek::constants::EIGHT_TORSION;
use curve25519_dalek::{EdwardsPoint, Scalar};
use messaging_core::ids::{MachineId, Sig};
use messaging_core::keys::{BaseTable, PrecomputedKey, PublicKey};
use sha2::{Digest as _, Sha512};

/// The input is a secret key, a nonce, four option bytes, and the message.
///
/// The options add a small-order point to the key and to R, and damage the signature.
pub(super) fn precomputed(input: &[u8]) -> bool {
    static BASE: LazyLock<BaseTable> = LazyLock::new(BaseTable::default);
    let Some((secret, rest)) = input.split_first_chunk() else { return false };
    let Some((nonce, rest)) = rest.split_first_chunk() else { return false };
    let [key_torsion, r_torsion, damage, at, message @ ..] = rest else { return false };
    let point = |scalar, torsion: u8| {
        (EdwardsPoint::mul_base(scalar) + EIGHT_TORSION[usize::from(torsion % 8)]).compress().0
    };
    let a = Scalar::from_bytes_mod_order(*secret);
    let r = Scalar::from_bytes_mod_order(*nonce);
    let key = point(&a, *key_torsion);
    let big_r = point(&r, *r_torsion);
    let hash = Sha512::new().chain_update(big_r).chain_update(key).chain_update(message);
    let s = r + Scalar::from_bytes_mod_order_wide(&hash.finalize().into()) * a;

    let mut sig = [big_r, s.to_bytes()];
    match damage % 8 {
        1 => sig[0][usize::from(at / 8)] ^= 1 << (at % 8),
        2 => sig[1][usize::from(at / 8)] ^= 1 << (at % 8),
        3 => sig[0] = *nonce,
        4 => sig[1] = *nonce,
        5 => add_group_order(&mut sig[1]),
        _ => {}
    }
    let sig = Sig::from_bytes(sig.as_flattened().try_into().unwrap());
    let Some(key) = PublicKey::of(&MachineId::from_bytes(&key)) else { return false };
    let (head, tail) = message.split_at(usize::from(*at).min(message.len()));
    let valid = PrecomputedKey::new(&key, &BASE).verify_pieces(&[head, tail], &sig);
    assert_eq!(valid, key.verify_bytes(message, &sig));
    valid
}

/// Makes a scalar non-canonical without changing its value.
fn add_group_order(scalar: &mut [u8; 32]) {
    let mut carry = 1;
    for (byte, order) in scalar.iter_mut().zip((-Scalar::ONE).to_bytes()) {
        [*byte, carry] = (u16::from(*byte) + u16::from(order) + u16::from(carry)).to_le_bytes();
    }
}
