//! A person's head: their committed map value, without their log.
//! Spec: §15.7, §15.9 "First bind"

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::super::map::{MapLeaf, MapProof, MapValue};
use super::{At, inconsistent_error, proves_person_value};
use crate::code::Failure;
use crate::ids::HostedPerson;
use crate::json;

/// A person's value at a tree head, with its proof.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct PersonHead {
    /// The person.
    pub person: HostedPerson,
    /// The proof.
    pub map_proof: MapProof,
    /// The committed value.
    #[serde(flatten)]
    pub committed: CommittedPerson,
}

/// A person's status in the map.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(untagged)]
pub enum CommittedPerson {
    /// The person exists and has a value.
    Live {
        /// The value.
        value: MapValue,
    },
    /// They were erased.
    Erased {
        /// Always true; this field marks the variant in JSON.
        tombstone: bool,
    },
    /// The map never contained the person.
    Absent {},
}

impl PersonHead {
    /// Parses a head.
    ///
    /// Errors: `invalid_request`, including for a head with both a value and a tombstone.
    pub fn read(raw: &Value) -> Result<Self, Failure> {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase", deny_unknown_fields)]
        struct Members {
            person: HostedPerson,
            map_proof: MapProof,
            value: Option<MapValue>,
            tombstone: Option<bool>,
        }
        let Members { person, map_proof, value, tombstone } =
            json::decode(raw).map_err(|_| Failure::invalid("personHead"))?;
        let committed = match (value, tombstone) {
            (Some(value), None) => CommittedPerson::Live { value },
            (None, Some(true)) => CommittedPerson::Erased { tombstone: true },
            (None, None) => CommittedPerson::Absent {},
            _ => return Err(Failure::invalid("personHead.tombstone")),
        };
        Ok(Self { person, map_proof, committed })
    }
}

/// Verifies a person's head against an adopted tree head. Cost: 257 hashes.
///
/// Errors: `directory_inconsistent`.
pub fn verify_person_head(head: &PersonHead, at: At<'_>) -> Result<(), Failure> {
    at.sth.verify_last(at.head)?;
    let leaf = match &head.committed {
        CommittedPerson::Live { value } => MapLeaf::of(value)?,
        CommittedPerson::Erased { .. } => MapLeaf::erased(),
        CommittedPerson::Absent {} => MapLeaf::Absent,
    };
    if proves_person_value(at, &head.person, leaf, &head.map_proof) {
        Ok(())
    } else {
        Err(inconsistent_error("personHead.mapProof"))
    }
}
