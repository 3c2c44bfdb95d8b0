//! The audited directory's identity and signing keys.
//! Spec: §15.6 "Rotation", §15.8, §7

use messaging_core::code::{Code, Failure};
use messaging_core::directory::{KeyRotation, TreeHead, directory_realm_id};
use messaging_core::ids::{Hash, MachineId, RelayUrl};
use serde::{Deserialize, Serialize};

/// The realm settings that a client or an auditor pins. Everything else is verified by signatures.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditedRealmPin {
    /// The relay's connect URL.
    pub url: RelayUrl,
    /// The account service, exactly as its tokens name it as their issuer.
    pub issuer: String,
    /// The first key that signed the realm's tree heads.
    pub key: MachineId,
}

impl AuditedRealmPin {
    /// The realm's id.
    ///
    /// Errors: none for a URL that was parsed successfully.
    pub fn realm(&self) -> Result<Hash, Failure> {
        directory_realm_id(self.url.as_str(), &self.issuer, &self.key)
    }
}

/// The keys that signed the realm's tree heads, each with the tree size from which it applies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TreeHeadSigners {
    realm: Hash,
    first: MachineId,
    rotations: Vec<KeyRotation>,
}

impl TreeHeadSigners {
    /// Builds the key chain from the pinned key and these rotations, oldest first.
    ///
    /// Cost: two signature checks per rotation. Errors: `directory_inconsistent` for an invalid
    /// chain.
    pub fn new(pin: &AuditedRealmPin, rotations: &[KeyRotation]) -> Result<Self, Failure> {
        let mut signers = Self { realm: pin.realm()?, first: pin.key, rotations: Vec::new() };
        for rotation in rotations {
            signers.rotate(rotation)?;
        }
        Ok(signers)
    }

    /// Applies the next rotation.
    ///
    /// Errors: `directory_inconsistent` unless both keys signed the rotation, it starts from the
    /// latest key, and its size is above the previous rotation's.
    pub fn rotate(&mut self, rotation: &KeyRotation) -> Result<(), Failure> {
        let last_rotation_size = self.rotations.last().map_or(0, |last| last.from_size);
        let invalid_field = if rotation.realm != self.realm {
            "rotation.realm"
        } else if rotation.old != *self.current_key() {
            "rotation.old"
        } else if rotation.from_size <= last_rotation_size {
            "rotation.fromSize"
        } else if !rotation.is_signed() {
            "rotation.sig"
        } else {
            self.rotations.push(rotation.clone());
            return Ok(());
        };
        Err(Failure::new(Code::DirectoryInconsistent, invalid_field))
    }

    /// The realm.
    #[must_use]
    pub fn realm(&self) -> &Hash {
        &self.realm
    }

    /// Returns the rotations so far.
    #[must_use]
    pub fn rotations(&self) -> &[KeyRotation] {
        &self.rotations
    }

    /// The key that signs now.
    #[must_use]
    pub fn current_key(&self) -> &MachineId {
        self.rotations.last().map_or(&self.first, |last| &last.new)
    }

    /// Whether a tree head is the directory's: of its realm, signed by the key that was in force at its size.
    ///
    /// Cost: one signature check.
    #[must_use]
    pub fn has_signed(&self, sth: &TreeHead) -> bool {
        let size = sth.size.get();
        let active_rotation = self.rotations.iter().rfind(|rotation| rotation.from_size <= size);
        let key = active_rotation.map_or(&self.first, |rotation| &rotation.new);
        sth.realm == self.realm && sth.is_signed_by(key)
    }
}
