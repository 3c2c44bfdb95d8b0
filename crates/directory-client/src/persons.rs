//! Persons as they are stored, and how fresh each of them is.
//! Spec: §15.7, §15.9 "Freshness"

use messaging_core::code::Failure;
use messaging_core::directory::{
    DeviceLog, KeysStatement, LogEntry, LogRules, PersonState, VerifiedPerson,
};
use messaging_core::ids::HostedPerson;
use messaging_core::json;
use messaging_core::limits::{DIR_FRESH_FIRST_MS, DIR_FRESH_MS, ROSTER_FRAME_BYTES};
use messaging_core::time::{Mono, Ms};
use messaging_wire::directory::text;
use serde_json::Value;

use crate::PersonRow;
use crate::stamp::Stamp;

/// How new what is held of a person has to be.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Freshness {
    /// For whoever was written to before, and for what waits to be sent: 24 hours.
    Usual,
    /// For a first message to them: ten minutes.
    First,
    /// As the directory has them now: for a device of theirs that is not known here.
    Latest,
}

impl Freshness {
    /// The bound, ms. The latest view stays that for no time at all.
    pub(crate) const fn within(self) -> u64 {
        match self {
            Self::Usual => DIR_FRESH_MS,
            Self::First => DIR_FRESH_FIRST_MS,
            Self::Latest => 0,
        }
    }
}

/// What is known of a person beside their verified state, which the view holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Known {
    /// The size of the tree head at which they were verified last.
    pub(crate) size: u64,
    /// When that was the latest one.
    pub(crate) at: Stamp,
    pub(crate) erased: bool,
    /// The directory said at this time that they changed: what is held is no more than what they were.
    pub(crate) changed: Option<Mono>,
    /// When something was last to be sent to them, or came; 0 for somebody who was only looked up.
    pub(crate) dealt: Ms,
}

/// The row of a person who was verified.
pub(crate) fn row(person: &HostedPerson, state: &PersonState, known: &Known) -> PersonRow {
    let (log, keys) = match state {
        PersonState::Live(held) => {
            let entries: Vec<&str> =
                held.log.entries().iter().map(|it| it.entry.canonical().as_str()).collect();
            let keys: Vec<&KeysStatement> = held.keys.values().collect();
            (format!("[{}]", entries.join(",")), text::json(&keys))
        }
        PersonState::Erased => ("[]".to_owned(), "[]".to_owned()),
    };
    let size = known.size;
    let verified_at = known.at.wall;
    PersonRow { person: person.clone(), log, keys, size, verified_at, tombstone: known.erased }
}

/// What a row says, verified again by the keys at hand.
///
/// Cost: one or two signature checks an entry. Errors: those of the log and of the statements.
pub(crate) fn replay(row: &PersonRow, rules: &LogRules<'_>) -> Result<PersonState, Failure> {
    if row.tombstone {
        return Ok(PersonState::Erased);
    }
    let mut held = VerifiedPerson::unknown(rules.realm.realm, row.person.clone());
    let mut log: DeviceLog = held.log;
    for raw in array(&row.log)? {
        log.append_entry(LogEntry::read(&raw)?, rules, None)?;
    }
    for raw in array(&row.keys)? {
        let statement = KeysStatement::read(&raw)?;
        statement.verify(&log)?;
        held.keys.insert(statement.device, statement);
    }
    held.log = log;
    Ok(PersonState::Live(Box::new(held)))
}

fn array(text: &str) -> Result<Vec<Value>, Failure> {
    // What was served in pieces may be longer than one frame.
    match json::parse(text.as_bytes(), 2 * ROSTER_FRAME_BYTES)? {
        Value::Array(items) => Ok(items),
        _ => Err(Failure::invalid("dir_persons")),
    }
}
