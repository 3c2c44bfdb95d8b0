//! The wire format of a person view.
//! Spec: §15.7

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::super::device_log::{LogEntry, LogSeq};
use super::super::keys_statement::KeysStatement;
use super::super::map::{MapProof, MapValue};
use super::super::tree_head::EpochProof;
use crate::bounded::List;
use crate::code::Failure;
use crate::ids::HostedPerson;
use crate::jcs;
use crate::json;
use crate::limits::DEVICES_PER_PERSON;

/// Proof of the epoch in which an entry was first committed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct EpochWitness {
    /// The entry's number.
    pub seq: LogSeq,
    /// The epoch.
    pub epoch: EpochProof,
    /// The person's value in that epoch.
    pub value: MapValue,
    /// The proof that the epoch's map contains the value.
    pub map_proof: MapProof,
}

/// The directory's view of a person at a tree head.
///
/// Parsing checks only structure and sizes, including those of entries and statements.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PersonView {
    /// The person.
    pub person: HostedPerson,
    /// The entries after those the client knows.
    pub log: Vec<LogEntry>,
    /// The latest statement of each current device that has one.
    pub keys: Vec<KeysStatement>,
    /// The person's map proof at the tree head's last epoch.
    pub map_proof: MapProof,
    /// One witness for each entry of `log` that carries a token.
    pub epochs: Vec<EpochWitness>,
    /// Whether they were erased.
    pub tombstone: bool,
}

/// The wire form of a view. Entries are parsed separately.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Members {
    person: HostedPerson,
    log: Vec<Value>,
    keys: List<KeysStatement, 0, DEVICES_PER_PERSON>,
    map_proof: MapProof,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    epochs: Option<Vec<EpochWitness>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    tombstone: Option<bool>,
}

impl PersonView {
    /// Parses a view.
    ///
    /// Errors: `invalid_request`, including for a tombstone that is false or comes with a log,
    /// statements or witnesses; `too_large` for an oversized entry.
    pub fn read(raw: &Value) -> Result<Self, Failure> {
        let view_fields: Members = json::decode(raw).map_err(|_| Failure::invalid("view"))?;
        if view_fields.tombstone == Some(false) {
            return Err(Failure::invalid("view.tombstone"));
        }
        let tombstone = view_fields.tombstone.is_some();
        let is_empty_view = view_fields.log.is_empty()
            && view_fields.keys.is_empty()
            && view_fields.epochs.is_none();
        if tombstone && !is_empty_view {
            return Err(Failure::invalid("view.tombstone"));
        }
        let log: Result<Vec<LogEntry>, Failure> =
            view_fields.log.iter().map(LogEntry::read).collect();
        Ok(Self {
            person: view_fields.person,
            log: log?,
            keys: view_fields.keys.into_vec(),
            map_proof: view_fields.map_proof,
            epochs: view_fields.epochs.unwrap_or_default(),
            tombstone,
        })
    }

    /// Returns the view's wire form.
    ///
    /// Errors: `invalid_request` for more statements than a person has devices.
    pub fn to_value(&self) -> Result<Value, Failure> {
        let log: Result<Vec<Value>, Failure> = self.log.iter().map(LogEntry::to_value).collect();
        jcs::to_value(&Members {
            person: self.person.clone(),
            log: log?,
            keys: List::new(self.keys.clone())?,
            map_proof: self.map_proof.clone(),
            epochs: (!self.epochs.is_empty()).then(|| self.epochs.clone()),
            tombstone: self.tombstone.then_some(true),
        })
    }
}
