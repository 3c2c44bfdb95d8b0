//! A person's value in the map: their log head and keys, or a tombstone if they were erased.
//! Spec: §15.5, §2

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::super::{LogHead, signed};
use super::hash::{self, MapKey, NodeHash};
use crate::bounded::List;
use crate::code::Failure;
use crate::ids::Hash;
use crate::limits::DEVICES_PER_PERSON;

/// The data that the map value of a non-erased person commits to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct MapValue {
    /// The head of their device log.
    pub log: LogHead,
    /// The hashes of their current devices' keys statements, in the order of the devices' ids.
    pub keys: List<Hash, 0, DEVICES_PER_PERSON>,
}

impl MapValue {
    /// Creates a value.
    ///
    /// Errors: `invalid_request` for more than [`DEVICES_PER_PERSON`] keys.
    pub fn new(log: LogHead, keys: Vec<Hash>) -> Result<Self, Failure> {
        Ok(Self { log, keys: List::new(keys)? })
    }

    /// Returns the hash that is stored in the map.
    ///
    /// Errors: `invalid_request` for a number past 2^53 − 1.
    pub fn digest(&self) -> Result<NodeHash, Failure> {
        Ok(signed::canonical_text(self)?.digest())
    }
}

/// Returns the map value of an erased person. Persons are never removed from the map.
#[must_use]
pub fn tombstone() -> NodeHash {
    Sha256::digest(b"messaging/1/tombstone").into()
}

/// The claim that a proof verifies: a person's value in the map, or their absence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MapLeaf {
    /// The map contains this value.
    Holds(NodeHash),
    /// The directory never contained the person.
    Absent,
}

impl MapLeaf {
    /// The tombstone of an erased person.
    #[must_use]
    pub fn erased() -> Self {
        Self::Holds(tombstone())
    }

    /// Returns the hash at the person's position in the tree.
    pub(super) fn hash(self, key: &MapKey) -> NodeHash {
        match self {
            Self::Holds(value) => hash::leaf_hash(key, &value),
            Self::Absent => *hash::empty_subtree(0),
        }
    }

    /// Returns the leaf for the value of a person who has not been erased.
    ///
    /// Errors: as [`MapValue::digest`].
    pub fn of(value: &MapValue) -> Result<Self, Failure> {
        value.digest().map(Self::Holds)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::directory::LogSeq;

    #[test]
    fn map_values_match_the_test_vectors() {
        assert_eq!(
            Hash::from_bytes(&tombstone()).as_str(),
            "1MwoBsw0vsYqN_P_pdXlkH8xAH86E_HgmU8oJm4Ggpw"
        );
        let x: NodeHash = Sha256::digest(b"x").into();
        let log = LogHead { seq: LogSeq(0), hash: Hash::from_bytes(&x) };
        let value = MapValue::new(log, Vec::new()).unwrap().digest().unwrap();
        assert_eq!(
            Hash::from_bytes(&value).as_str(),
            "bHVrxS2w_XlhoXjKXmQxn9eLXZiD8ed-qVz1DKJ8NC4"
        );
        assert!(MapValue::new(log, alloc::vec![Hash::from_bytes(&x); 11]).is_err());
    }
}
