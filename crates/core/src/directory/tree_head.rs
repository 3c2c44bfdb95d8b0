//! The epoch log: its leaves, its signed tree heads, and the proofs that relate them.
//! Spec: §15.6, §2

mod adopt;
mod rotation;
#[cfg(test)]
mod tests;
mod witness;

use alloc::vec::Vec;
use core::num::NonZeroU64;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::map::NodeHash;
use super::merkle_log::{leaf_hash, root_through, verify_inclusion};
use super::signed;
use crate::bounded::List;
use crate::code::{Code, Failure};
use crate::domain::Domain;
use crate::ids::{Hash, MachineId, Sig};
use crate::jcs::Canonical;
use crate::json;
use crate::keys::SigningKey;
use crate::realm::Anchor;
use crate::time::Ms;
use crate::version::Version;

pub use adopt::{Adopted, adopt_tree_head};
pub use rotation::KeyRotation;
pub use witness::WitnessLine;

/// The maximum number of hashes in a path. A log has fewer than 2^64 leaves.
const PATH_HASHES: usize = 64;

/// The wire form of an inclusion path or a consistency proof.
pub type Path = List<Hash, 0, PATH_HASHES>;

/// A leaf of the epoch log, which records the map's root at one epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct EpochLeaf {
    /// The epoch number, starting at 0.
    pub epoch: u64,
    /// The epoch's creation time.
    pub ts: Ms,
    /// The map's root at this epoch.
    pub map_root: Hash,
    /// The map's root at the previous epoch, or the empty map's root for the first epoch.
    pub prev_map_root: Hash,
}

impl EpochLeaf {
    /// The data of the leaf.
    ///
    /// Errors: `invalid_request` for a number past 2^53 − 1.
    pub fn data(&self) -> Result<Canonical, Failure> {
        signed::canonical_text(self)
    }

    /// The hash of the leaf.
    ///
    /// Errors: as [`data`](Self::data).
    pub fn hash(&self) -> Result<NodeHash, Failure> {
        Ok(leaf_hash(self.data()?.as_bytes()))
    }
}

/// A leaf with its inclusion proof for a tree head.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct EpochProof {
    /// The leaf's index.
    pub index: u64,
    /// The leaf.
    pub leaf: EpochLeaf,
    /// The audit path, the leaf's sibling first.
    pub inclusion: Path,
}

impl EpochProof {
    /// Reads a proof.
    ///
    /// Errors: `invalid_request`.
    pub fn read(raw: &Value) -> Result<Self, Failure> {
        json::decode(raw).map_err(|_| Failure::invalid("epochProof"))
    }

    /// Verifies that the leaf is in a tree head's log, at the index equal to its epoch number.
    ///
    /// Cost: one hash per path element. Errors: `directory_inconsistent`.
    pub fn verify(&self, sth: &TreeHead) -> Result<(), Failure> {
        let inconsistent_error = |at| Failure::new(Code::DirectoryInconsistent, at);
        if self.leaf.epoch != self.index {
            return Err(inconsistent_error("epochProof.leaf.epoch"));
        }
        let leaf = self.leaf.hash()?;
        let path = raw_path(&self.inclusion);
        if verify_inclusion(self.index, sth.size.get(), &leaf, &path, &sth.root.to_bytes()) {
            Ok(())
        } else {
            Err(inconsistent_error("epochProof.inclusion"))
        }
    }

    /// Verifies the proof as [`verify`](Self::verify) does, and returns the root that the log had
    /// when this epoch was its last.
    ///
    /// Every tree head of that size must have this root. Otherwise the directory has two logs, and
    /// the two heads plus this proof are public evidence of that. Cost: two hashes per path
    /// element. Errors: `directory_inconsistent`.
    pub fn root_then(&self, sth: &TreeHead) -> Result<Hash, Failure> {
        self.verify(sth)?;
        let path = raw_path(&self.inclusion);
        root_through(self.index, sth.size.get(), &self.leaf.hash()?, &path)
            .map(|root| Hash::from_bytes(&root))
            .ok_or(Failure::new(Code::DirectoryInconsistent, "epochProof.inclusion"))
    }
}

/// Converts a path to raw hashes.
pub(super) fn raw_path(path: &Path) -> Vec<NodeHash> {
    path.iter().map(Hash::to_bytes).collect()
}

/// A signed tree head: the directory's commitment to all its epochs so far.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct TreeHead {
    /// The protocol version.
    pub v: Version,
    /// The realm.
    pub realm: Hash,
    /// The number of epochs covered.
    pub size: NonZeroU64,
    /// The Merkle root of those epochs.
    pub root: Hash,
    /// The signing time, which equals the time of the last leaf.
    pub ts: Ms,
    /// The epoch key's signature over the other fields.
    pub sig: Sig,
}

impl TreeHead {
    /// Reads a tree head.
    ///
    /// Errors: `invalid_request`.
    pub fn read(raw: &Value) -> Result<Self, Failure> {
        json::decode(raw).map_err(|_| Failure::invalid("sth"))
    }

    /// Signs the head of a log. The key is the realm's epoch key.
    ///
    /// Errors: `invalid_request` for a number past 2^53 − 1.
    pub fn sign(
        realm: &Hash,
        size: NonZeroU64,
        root: &Hash,
        ts: Ms,
        key: &SigningKey,
    ) -> Result<Self, Failure> {
        let sig = Sig::from_bytes(&[0; 64]);
        let mut sth = Self { v: Version, realm: *realm, size, root: *root, ts, sig };
        sth.sig = key.sign(Domain::Epoch, &signed::signed_payload(&sth)?);
        Ok(sth)
    }

    /// Whether `key` signed this head. Any error yields false. Cost: one signature check.
    #[must_use]
    pub fn is_signed_by(&self, key: &MachineId) -> bool {
        signed::is_signed(key, Domain::Epoch, self, &self.sig)
    }

    /// The number of its last epoch.
    #[must_use]
    pub fn last_epoch(&self) -> u64 {
        self.size.get().saturating_sub(1)
    }

    /// Returns the anchor for this head: the reference to it that a sender puts in envelopes after
    /// adopting it.
    #[must_use]
    pub fn anchor(&self) -> Anchor {
        Anchor::Epoch { size: self.size.get(), root: self.root }
    }

    /// Verifies that a proof is for this head's last epoch, and that their times match.
    ///
    /// Errors: `directory_inconsistent`. Spec: §15.7 step 1
    pub fn verify_last(&self, head: &EpochProof) -> Result<(), Failure> {
        let inconsistent_error = |at| Failure::new(Code::DirectoryInconsistent, at);
        if head.index != self.last_epoch() {
            return Err(inconsistent_error("head.index"));
        }
        head.verify(self)?;
        if head.leaf.ts == self.ts { Ok(()) } else { Err(inconsistent_error("head.leaf.ts")) }
    }
}
