//! Which directory is audited, and which keys speak for it.
//! Spec: §15.6 "Rotation", §15.8, §7

use messaging_core::code::{Code, Failure};
use messaging_core::directory::{KeyRotation, TreeHead, directory_realm_id};
use messaging_core::ids::{Hash, MachineId, RelayUrl};
use serde::{Deserialize, Serialize};

/// What a home pins of its realm, and an auditor too. Everything else follows from signatures.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pin {
    /// The relay's connect URL.
    pub url: RelayUrl,
    /// The issuer, as its tokens write it.
    pub issuer: String,
    /// The first key that signed the realm's tree heads.
    pub key: MachineId,
}

impl Pin {
    /// The realm's id.
    ///
    /// Errors: none for a URL that was read as one.
    pub fn realm(&self) -> Result<Hash, Failure> {
        directory_realm_id(self.url.as_str(), &self.issuer, &self.key)
    }
}

/// The keys that signed the realm's tree heads, each from a size on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Signers {
    realm: Hash,
    first: MachineId,
    rotations: Vec<KeyRotation>,
}

impl Signers {
    /// The pinned key, and those that these statements lead to, oldest first.
    ///
    /// Cost: two signature checks a statement. Errors: `directory_inconsistent` for a chain that does not hold.
    pub fn new(pin: &Pin, rotations: &[KeyRotation]) -> Result<Self, Failure> {
        let mut signers = Self { realm: pin.realm()?, first: pin.key, rotations: Vec::new() };
        rotations.iter().try_for_each(|rotation| signers.rotate(rotation))?;
        Ok(signers)
    }

    /// Takes the next statement.
    ///
    /// Errors: `directory_inconsistent` unless both keys signed it, it starts at the latest key, and lies above the last.
    pub fn rotate(&mut self, rotation: &KeyRotation) -> Result<(), Failure> {
        let above = self.rotations.last().map_or(0, |last| last.from_size);
        let fault = if rotation.realm != self.realm {
            "rotation.realm"
        } else if rotation.old != *self.latest() {
            "rotation.old"
        } else if rotation.from_size <= above {
            "rotation.fromSize"
        } else if !rotation.is_signed() {
            "rotation.sig"
        } else {
            self.rotations.push(rotation.clone());
            return Ok(());
        };
        Err(Failure::new(Code::DirectoryInconsistent, fault))
    }

    /// The realm.
    #[must_use]
    pub fn realm(&self) -> &Hash {
        &self.realm
    }

    /// The statements so far.
    #[must_use]
    pub fn rotations(&self) -> &[KeyRotation] {
        &self.rotations
    }

    /// The key that signs now.
    #[must_use]
    pub fn latest(&self) -> &MachineId {
        self.rotations.last().map_or(&self.first, |last| &last.new)
    }

    /// Whether a tree head is the directory's: of its realm, signed by the key that was in force at its size.
    ///
    /// Cost: one signature check.
    #[must_use]
    pub fn signed(&self, sth: &TreeHead) -> bool {
        let size = sth.size.get();
        let rotated = self.rotations.iter().rfind(|rotation| rotation.from_size <= size);
        let key = rotated.map_or(&self.first, |rotation| &rotation.new);
        sth.realm == self.realm && sth.is_signed_by(key)
    }
}
