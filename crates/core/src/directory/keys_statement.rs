//! A keys statement: the encryption key of a hosted device, signed by the device.
//! Spec: §15.4, §15.3
//!
//! Statements are stored outside the device log, so that key rotations do not grow the log. The
//! directory's map commits to them.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{DeviceLog, signed};
use crate::code::{Code, Failure};
use crate::domain::Domain;
use crate::ids::{EncKey, Hash, HostedPerson, MachineId, Sig};
use crate::json;
use crate::keys::SigningKey;
use crate::limits::KEYS_STATEMENT_BYTES;
use crate::time::Ms;
use crate::version::Version;

/// A keys statement's sequence number, which increases with each statement from a device.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(transparent)]
pub struct KeysSeq(pub u64);

/// A device's signed statement of its encryption key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct KeysStatement {
    /// The protocol version.
    pub v: Version,
    /// The realm.
    pub realm: Hash,
    /// The device's owner.
    pub person: HostedPerson,
    /// The device.
    pub device: MachineId,
    /// The public key to encrypt to.
    pub enc: EncKey,
    /// The sequence number.
    pub seq: KeysSeq,
    /// The signing time.
    pub ts: Ms,
    /// The device's signature over the other fields.
    pub sig: Sig,
}

impl KeysStatement {
    /// Parses a statement and checks its structure and size.
    ///
    /// Errors: `invalid_request`, including for an unknown field; `too_large` over
    /// [`KEYS_STATEMENT_BYTES`].
    pub fn read(raw: &Value) -> Result<Self, Failure> {
        let statement: Self = json::decode(raw).map_err(|_| Failure::invalid("statement"))?;
        if signed::canonical_text(&statement)?.len() > KEYS_STATEMENT_BYTES {
            return Err(Failure::new(Code::TooLarge, "statement"));
        }
        Ok(statement)
    }

    /// Verifies the statement against its person's log: checks the realm, the person, the signature
    /// and that the device is current.
    ///
    /// The caller must compare the sequence number with any stored statement. Cost: one signature
    /// check. Errors: `binding_invalid`.
    pub fn verify(&self, log: &DeviceLog) -> Result<(), Failure> {
        if log.current(&self.device).is_none() {
            return Err(Failure::new(Code::BindingInvalid, "statement.device"));
        }
        self.verify_own(log.realm(), log.person())
    }

    /// Verifies only the realm, the person and the signature. The caller must already know that the
    /// device is a current device of the person.
    ///
    /// Cost: one signature check. Errors: `binding_invalid`.
    pub fn verify_own(&self, realm: &Hash, person: &HostedPerson) -> Result<(), Failure> {
        let invalid_error = |at| Err(Failure::new(Code::BindingInvalid, at));
        if self.realm != *realm {
            return invalid_error("statement.realm");
        }
        if self.person != *person {
            return invalid_error("statement.person");
        }
        if signed::is_signed(&self.device, Domain::DeviceKeys, self, &self.sig) {
            Ok(())
        } else {
            invalid_error("statement.sig")
        }
    }

    /// Verifies the statement as the directory does: its sequence number must also exceed that of
    /// `held`, the device's stored statement.
    ///
    /// Errors: as [`verify`](Self::verify), then `invalid_request`.
    pub fn verify_newer(&self, log: &DeviceLog, held: Option<&Self>) -> Result<(), Failure> {
        self.verify(log)?;
        if held.is_some_and(|held| self.seq <= held.seq) {
            return Err(Failure::invalid("statement.seq"));
        }
        Ok(())
    }

    /// The hash that the map commits to, signature included.
    ///
    /// Errors: none for a statement that this crate parsed or signed.
    pub fn hash(&self) -> Result<Hash, Failure> {
        Ok(signed::canonical_text(self)?.hash())
    }
}

/// The contents of a new statement.
#[derive(Clone, Debug)]
pub struct StatementDraft<'a> {
    /// The realm.
    pub realm: Hash,
    /// The device's owner.
    pub person: &'a HostedPerson,
    /// The public key to encrypt to.
    pub enc: EncKey,
    /// A sequence number higher than that of every earlier statement.
    pub seq: KeysSeq,
    /// The current time.
    pub ts: Ms,
}

impl StatementDraft<'_> {
    /// Signs the statement with the device's key.
    ///
    /// Errors: `invalid_request` for a time or number past 2^53 − 1.
    pub fn sign(&self, key: &SigningKey) -> Result<KeysStatement, Failure> {
        let mut statement = KeysStatement {
            v: Version,
            realm: self.realm,
            person: self.person.clone(),
            device: *key.machine(),
            enc: self.enc,
            seq: self.seq,
            ts: self.ts,
            sig: Sig::from_bytes(&[0; 64]),
        };
        statement.sig = key.sign(Domain::DeviceKeys, &signed::signed_payload(&statement)?);
        Ok(statement)
    }
}
