//! Keys: domain-separated signatures, key agreement, and a device's identity.
//! Spec: §2 "Signatures", §3

mod multiples;
mod precomputed;

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use ed25519_dalek::Signer as _;
use serde_json::Value;
use x25519_dalek::{PublicKey as X25519Public, StaticSecret};
use zeroize::{Zeroize as _, Zeroizing};

use crate::code::Failure;
use crate::domain::Domain;
use crate::ids::{EncKey, MachineId, Sig};
use crate::jcs::{self, Canonical};

pub use precomputed::{BaseTable, PrecomputedKey};

/// A private signing key. Its `Debug` shows the public half only.
#[derive(Clone)]
pub struct SigningKey {
    key: ed25519_dalek::SigningKey,
    machine: MachineId,
}

impl SigningKey {
    /// Derives the key from a 32-byte seed.
    #[must_use]
    pub fn from_seed(seed: &[u8; 32]) -> Self {
        let key = ed25519_dalek::SigningKey::from_bytes(seed);
        let machine = MachineId::from_bytes(key.verifying_key().as_bytes());
        Self { key, machine }
    }

    /// Returns the seed. It must only be written to the identity file or an invite ticket.
    #[must_use]
    pub fn seed(&self) -> Zeroizing<[u8; 32]> {
        Zeroizing::new(self.key.to_bytes())
    }

    /// Returns the public key as a device id.
    #[must_use]
    pub fn machine(&self) -> &MachineId {
        &self.machine
    }

    /// Signs canonical text for a purpose.
    #[must_use]
    pub fn sign(&self, domain: Domain, text: &Canonical) -> Sig {
        Sig::from_bytes(&self.key.sign(&signed_text(domain, text)).to_bytes())
    }

    /// Signs raw bytes. Only needed for external formats (compact JWS).
    pub(crate) fn sign_bytes(&self, bytes: &[u8]) -> Sig {
        Sig::from_bytes(&self.key.sign(bytes).to_bytes())
    }

    /// Signs a value that holds no signature yet.
    ///
    /// Errors: `invalid_request` for a value that does not canonicalize.
    pub fn sign_value(&self, domain: Domain, value: &Value) -> Result<Sig, Failure> {
        Ok(self.sign(domain, &jcs::canonical(value)?))
    }
}

impl fmt::Debug for SigningKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SigningKey({})", self.machine)
    }
}

/// A *usable* Ed25519 public key: canonical, on the curve, not of small order. Spec: §3
///
/// It is stored decoded, since decoding costs a tenth of a verification.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct PublicKey(ed25519_dalek::VerifyingKey);

impl PublicKey {
    /// Decodes an id as a public key. Returns `None` if the key is not usable.
    #[must_use]
    pub fn of(id: &MachineId) -> Option<Self> {
        let bytes = id.to_bytes();
        if !is_canonical(&bytes) {
            return None;
        }
        let key = ed25519_dalek::VerifyingKey::from_bytes(&bytes).ok()?;
        // Under a key of small order one signature verifies for every message.
        (!key.is_weak()).then_some(Self(key))
    }

    /// The id of this key.
    #[must_use]
    pub fn id(&self) -> MachineId {
        MachineId::from_bytes(self.0.as_bytes())
    }

    /// Whether `sig` is this key's signature of `text` in `domain`. Any error yields false.
    ///
    /// Cost: one strict Ed25519 verification (S < L, canonical A, no small-order A or R, no cofactor).
    #[must_use]
    pub fn verify(&self, domain: Domain, text: &Canonical, sig: &Sig) -> bool {
        self.verify_bytes(&signed_text(domain, text), sig)
    }

    /// Whether `sig` is this key's signature of raw bytes. Only needed for external formats
    /// (compact JWS).
    #[must_use]
    pub fn verify_bytes(&self, bytes: &[u8], sig: &Sig) -> bool {
        #[cfg(test)]
        crate::work::update_counters(|work| work.signatures += 1);
        let sig = ed25519_dalek::Signature::from_bytes(&sig.to_bytes());
        self.0.verify_strict(bytes, &sig).is_ok()
    }

    /// Whether the `sig` field of `value` is a valid signature of the other fields in `domain`.
    #[must_use]
    pub fn verify_value(&self, domain: Domain, value: &Value) -> bool {
        let sig = value.get("sig").and_then(Value::as_str).and_then(|text| Sig::parse(text).ok());
        match (sig, jcs::canonical_without(value, "sig")) {
            (Some(sig), Ok(text)) => self.verify(domain, &text, &sig),
            _ => false,
        }
    }
}

impl fmt::Debug for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PublicKey({})", self.id())
    }
}

/// Returns a key's fingerprint for people to compare: twelve hex digits in three groups.
///
/// Spec: §2, §15.3
#[must_use]
pub fn fingerprint(key: &MachineId) -> String {
    let jwk = serde_json::json!({"crv": "Ed25519", "kty": "OKP", "x": key});
    // Canonicalization cannot fail, because the object contains only strings.
    let digest = jcs::canonical(&jwk).map(|text| text.digest()).unwrap_or_default();
    let [a, b, c, d, e, f, ..] = digest;
    format!("{a:02x}{b:02x}-{c:02x}{d:02x}-{e:02x}{f:02x}")
}

/// The text a signature covers: the prefix of its purpose, then the canonical text.
#[must_use]
pub fn signed_text(domain: Domain, text: &Canonical) -> Vec<u8> {
    let prefix = domain.prefix().as_bytes();
    let mut out = Vec::with_capacity(prefix.len().saturating_add(text.len()));
    out.extend_from_slice(prefix);
    out.extend_from_slice(text.as_bytes());
    out
}

/// Whether y < 2^255 − 19, ignoring the sign bit.
fn is_canonical(bytes: &[u8; 32]) -> bool {
    const P: [u8; 32] = {
        let mut field_prime = [0xff; 32];
        field_prime[0] = 0xed;
        field_prime[31] = 0x7f;
        field_prime
    };
    let mut y_coordinate = *bytes;
    if let Some(top) = y_coordinate.last_mut() {
        *top &= 0x7f;
    }
    y_coordinate.iter().rev().lt(P.iter().rev())
}

/// A private X25519 key, erased when dropped.
#[derive(Clone)]
pub struct EncSecret {
    secret: StaticSecret,
    public: EncKey,
}

impl EncSecret {
    /// Creates the key from 32 private bytes.
    #[must_use]
    pub fn from_bytes(bytes: [u8; 32]) -> Self {
        let secret = StaticSecret::from(bytes);
        let public = EncKey::from_bytes(X25519Public::from(&secret).as_bytes());
        Self { secret, public }
    }

    /// Returns the private bytes. They must only be written to the identity file.
    #[must_use]
    pub fn to_bytes(&self) -> Zeroizing<[u8; 32]> {
        Zeroizing::new(self.secret.to_bytes())
    }

    /// The public half.
    #[must_use]
    pub fn public(&self) -> &EncKey {
        &self.public
    }

    /// Computes the shared secret with `other`. Returns `None` if `other` is a low-order point, for
    /// which the secret is always zero.
    #[must_use]
    pub fn agree(&self, other: &EncKey) -> Option<Zeroizing<[u8; 32]>> {
        let shared_secret = self.secret.diffie_hellman(&X25519Public::from(other.to_bytes()));
        shared_secret.was_contributory().then(|| Zeroizing::new(shared_secret.to_bytes()))
    }
}

impl fmt::Debug for EncSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "EncSecret({})", self.public)
    }
}

/// A device's private keys: one for signing and one for decryption.
#[derive(Clone, Debug)]
pub struct Identity {
    /// The signing key. Its public key is the device id.
    pub signing: SigningKey,
    /// The current encryption key.
    pub enc: EncSecret,
}

impl Identity {
    /// Creates an identity from two 32-byte private keys.
    #[must_use]
    pub fn from_secrets(mut signing: [u8; 32], mut enc: [u8; 32]) -> Self {
        let identity =
            Self { signing: SigningKey::from_seed(&signing), enc: EncSecret::from_bytes(enc) };
        signing.zeroize();
        enc.zeroize();
        identity
    }

    /// Loads an identity from two private keys and their stored public keys.
    ///
    /// Errors: `invalid_request` if a public key does not match its private key.
    pub fn import(
        machine: &MachineId,
        enc: &EncKey,
        signing_key: [u8; 32],
        enc_key: [u8; 32],
    ) -> Result<Self, Failure> {
        let identity = Self::from_secrets(signing_key, enc_key);
        if identity.machine() != machine {
            return Err(Failure::invalid("machine"));
        }
        if identity.enc.public() != enc {
            return Err(Failure::invalid("enc"));
        }
        Ok(identity)
    }

    /// A fresh identity.
    #[must_use]
    pub fn generate(rng: &mut (impl crate::random::Random + ?Sized)) -> Self {
        Self::from_secrets(crate::random::bytes(rng), crate::random::bytes(rng))
    }

    /// Returns the device id.
    #[must_use]
    pub fn machine(&self) -> &MachineId {
        self.signing.machine()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn point(hex: &str) -> MachineId {
        let bytes = data_encoding::HEXLOWER.decode(hex.as_bytes()).unwrap();
        MachineId::from_bytes(&bytes.try_into().unwrap())
    }

    #[test]
    fn keys_match_the_test_vectors() {
        let a = SigningKey::from_seed(&[1; 32]);
        assert_eq!(a.machine().as_str(), "iojj3XQJ8ZX9UtstPLpdcspnCb8dlBIb83SIAbQPb1w");
        assert_eq!(fingerprint(a.machine()), "5030-d178-e665");
        let enc = EncSecret::from_bytes([0x11; 32]);
        assert_eq!(enc.public().as_str(), "e06Qm75__kTEZaIgA31gjuNYl9Me-XLwf3SJLLD3PxM");
    }

    #[test]
    fn small_order_and_non_canonical_keys_are_not_usable() {
        let low = [
            "0000000000000000000000000000000000000000000000000000000000000000",
            "0100000000000000000000000000000000000000000000000000000000000000",
            "26e8958fc2b227b045c3f489f2ef98f0d5dfac05d3c63339b13802886d53fc05",
            "c7176a703d4dd84fba3c0b760d10670f2a2053fa2c39ccc64ec7fd7792ac037a",
            "ecffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff7f",
            "edffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff7f",
            "eeffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff7f",
        ];
        for hex in low {
            let id = point(hex);
            assert_eq!(PublicKey::of(&id), None, "{hex}");
            let mut flipped = id.to_bytes();
            flipped[31] |= 0x80;
            assert_eq!(
                PublicKey::of(&MachineId::from_bytes(&flipped)),
                None,
                "{hex} with the sign bit"
            );
        }
        for low_byte in 0xed..=0xff {
            for top in [0x7f, 0xff] {
                let mut bytes = [0xff; 32];
                bytes[0] = low_byte;
                bytes[31] = top;
                assert_eq!(PublicKey::of(&MachineId::from_bytes(&bytes)), None);
            }
        }
    }

    #[test]
    fn a_signature_holds_for_one_key_one_purpose_and_one_text() {
        let key = SigningKey::from_seed(&[3; 32]);
        let public = PublicKey::of(key.machine()).unwrap();
        let mut value = json!({"a": 1, "unknown": {"x": [2.5]}});
        let sig = key.sign_value(Domain::Roster, &value).unwrap();
        value["sig"] = json!(sig);
        assert!(public.verify_value(Domain::Roster, &value));
        for domain in Domain::ALL {
            assert_eq!(public.verify_value(*domain, &value), *domain == Domain::Roster);
        }
        value["unknown"]["x"] = json!([2.25]);
        assert!(!public.verify_value(Domain::Roster, &value));
        assert!(!public.verify_value(Domain::Roster, &json!("no object")));
    }

    #[test]
    fn agreement_refuses_low_order_points() {
        let secret = EncSecret::from_bytes([9; 32]);
        assert!(secret.agree(&EncKey::from_bytes(&[0; 32])).is_none());
        let other = EncSecret::from_bytes([8; 32]);
        assert_eq!(secret.agree(other.public()).unwrap(), other.agree(secret.public()).unwrap());
    }

    #[test]
    fn an_import_refuses_a_public_half_of_another_key() {
        let own = Identity::from_secrets([1; 32], [0x11; 32]);
        let other = Identity::from_secrets([2; 32], [0x12; 32]);
        let import = |machine: &Identity, enc: &Identity| {
            Identity::import(machine.machine(), enc.enc.public(), [1; 32], [0x11; 32])
        };
        assert_eq!(import(&own, &own).unwrap().machine(), own.machine());
        assert_eq!(import(&other, &own).unwrap_err(), Failure::invalid("machine"));
        assert_eq!(import(&own, &other).unwrap_err(), Failure::invalid("enc"));
    }

    #[test]
    fn secrets_print_their_public_half_only() {
        let identity = Identity::from_secrets([1; 32], [0x11; 32]);
        let text = format!("{identity:?}");
        assert!(text.contains("iojj3XQJ8ZX9") && text.contains("e06Qm75"), "{text}");
        for key in [[1; 32], [0x11; 32]] {
            assert!(crate::testing::shows_key(&format!("{key:?}"), &key));
            assert!(!crate::testing::shows_key(&text, &key), "{text}");
        }
    }
}
