//! Post-quantum keys in a key directory. A *marked* keys statement says that one exists, and its *companion* carries it.
//! Spec: §15.4
//!
//! Statements and the map reject unknown members, so the key cannot be part of them.

use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{KeysSeq, KeysStatement, signed};
use crate::code::{Code, Failure};
use crate::ids::{Hash, Sig};
use crate::keys::{PublicKey, SigningKey};
use crate::xwing::{MEMBER, XWingKey};
use crate::{b64, json};

/// The signature's purpose. [`Domain`](crate::domain::Domain) has only the specification's purposes.
const SIGNATURE_PREFIX: &str = "messaging/1/device-xwing\n";
const MLKEM_BYTES: usize = 1_184;
const MARK: u64 = 1 << 24;

impl KeysSeq {
    /// Whether a statement with this number demands X-Wing.
    #[must_use]
    pub const fn is_marked(self) -> bool {
        self.0 > 0 && self.0.is_multiple_of(MARK)
    }

    /// Returns the next number with or without the mark.
    #[must_use]
    pub fn next(self, marked: bool) -> Self {
        let next = Self(self.0.saturating_add(1));
        if marked {
            Self(next.0.checked_next_multiple_of(MARK).unwrap_or(u64::MAX))
        } else {
            Self(next.0.saturating_add(next.is_marked().into()))
        }
    }
}

/// The ML-KEM half of a device's X-Wing key, signed by the device. Its statement's `enc` is the other half.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct XWingCompanion {
    /// The hash of the keys statement.
    keys: Hash,
    /// The ML-KEM-768 key: 1,184 bytes in base64url.
    mlkem: String,
    sig: Sig,
}

impl XWingCompanion {
    /// Parses a companion, without verifying it.
    ///
    /// Errors: `invalid_request`, including for an unknown field.
    pub fn read(raw: &Value) -> Result<Self, Failure> {
        json::decode(raw).map_err(|_| Failure::invalid(MEMBER))
    }

    /// Signs the companion of a statement.
    ///
    /// Errors: `invalid_request` unless the statement's `enc` is the X25519 half of `key`.
    pub fn sign(
        statement: &KeysStatement,
        key: &XWingKey,
        device: &SigningKey,
    ) -> Result<Self, Failure> {
        let bytes = b64::decode(&key.encode()).map_err(|_| Failure::invalid(MEMBER))?;
        let mlkem =
            bytes.strip_suffix(&statement.enc.to_bytes()).ok_or(Failure::invalid(MEMBER))?;

        let mut companion = Self {
            keys: statement.hash()?,
            mlkem: b64::encode(mlkem),
            sig: Sig::from_bytes(&[0; 64]),
        };
        companion.sig = device.sign_bytes(&companion.signed_bytes()?);
        Ok(companion)
    }

    /// Returns the hash of the statement that it claims to belong to.
    #[must_use]
    pub const fn statement_hash(&self) -> &Hash {
        &self.keys
    }

    /// Returns the X-Wing key of a verified statement.
    ///
    /// Cost: one signature check. Errors: `binding_invalid` for an unmarked or another statement, or a wrong signature;
    /// `invalid_request` for a malformed key.
    pub fn verify(&self, statement: &KeysStatement) -> Result<XWingKey, Failure> {
        let mlkem: [u8; MLKEM_BYTES] =
            b64::decode_array(&self.mlkem).map_err(|_| Failure::invalid(MEMBER))?;
        let signed_bytes = self.signed_bytes()?;
        let is_signed = || {
            PublicKey::of(&statement.device)
                .is_some_and(|key| key.verify_bytes(&signed_bytes, &self.sig))
        };
        if !statement.seq.is_marked() || self.keys != statement.hash()? || !is_signed() {
            return Err(Failure::new(Code::BindingInvalid, MEMBER));
        }

        XWingKey::parse(&b64::encode(&[mlkem.as_slice(), &statement.enc.to_bytes()].concat()))
    }

    fn signed_bytes(&self) -> Result<Vec<u8>, Failure> {
        Ok([SIGNATURE_PREFIX.as_bytes(), signed::signed_payload(self)?.as_bytes()].concat())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn next_number_is_higher_and_has_the_mark_only_on_request() {
        for seq in [0, 1, MARK - 1, MARK, MARK + 1, 3 * MARK - 1].map(KeysSeq) {
            for marked in [false, true] {
                assert!(
                    seq.next(marked) > seq && seq.next(marked).is_marked() == marked,
                    "{seq:?}"
                );
            }
        }
    }
}
