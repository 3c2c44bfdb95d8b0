//! The permissions of `grant set --send open`, and the denials that suspend a standing yes. Both are in `kv`, and
//! never leave this device.
//! Spec: §11 "Held messages"

use messaging_core::consent::Subject;
use messaging_core::ids::{PersonId, SessionName};
use messaging_core::time::Ms;
use messaging_store::{StoreError, StoreReader, StoreTx};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::columns::ColumnReader;
use super::grants::subject_key;
use super::kv;

/// The prefix of a [`SendGrantRow`]. `kv::SNAPSHOT_EDITS` has it too.
const SEND_GRANT: &str = "grant.send.";
/// The prefix of the time until which a denial counts.
const DENIAL: &str = "denial.";

/// Lets this device's agents write to a person or a channel unseen.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct SendGrantRow {
    pub(crate) subject: Subject,
    /// When a person of that name had last left the team. Another departure ends the grant.
    pub(crate) left_at: Option<Ms>,
    /// Whether it comes from a restored backup, and so no longer counts.
    #[serde(default)]
    pub(crate) restored: bool,
}

pub(crate) fn get(
    view: &StoreReader<'_>,
    subject: &Subject,
) -> Result<Option<SendGrantRow>, StoreError> {
    let sql = "SELECT value FROM kv WHERE key = ?1";
    view.row(sql, [grant_key(subject)], |row| ColumnReader::of(row).json())
}

pub(crate) fn all(view: &StoreReader<'_>) -> Result<Vec<SendGrantRow>, StoreError> {
    let sql = "SELECT value FROM kv WHERE key GLOB ?1 || '*' ORDER BY key";
    view.rows(sql, [SEND_GRANT], |row| ColumnReader::of(row).json())
}

pub(crate) fn put(tx: &mut StoreTx<'_>, grant: &SendGrantRow) -> Result<(), StoreError> {
    kv::set(tx, &grant_key(&grant.subject), &json!(grant).to_string())
}

pub(crate) fn delete(tx: &mut StoreTx<'_>, subject: &Subject) -> Result<(), StoreError> {
    kv::delete(tx, &grant_key(subject))
}

/// Suspends an agent's standing yes for one person, and forgets the suspensions that are over.
pub(crate) fn suspend(
    tx: &mut StoreTx<'_>,
    agent: &SessionName,
    person: &PersonId,
    now: Ms,
    until: Ms,
) -> Result<(), StoreError> {
    let sql = "DELETE FROM kv WHERE key GLOB ?1 || '*' AND CAST(value AS INTEGER) <= ?2";
    tx.execute(sql, messaging_store::params![DENIAL, now.as_i64()])?;
    kv::set(tx, &denial_key(agent, person), &until.0.to_string())
}

pub(crate) fn is_suspended(
    view: &StoreReader<'_>,
    agent: &SessionName,
    person: &PersonId,
    now: Ms,
) -> Result<bool, StoreError> {
    Ok(now.0 < kv::get_number(view, &denial_key(agent, person))?)
}

fn grant_key(subject: &Subject) -> String {
    format!("{SEND_GRANT}{}", subject_key(subject))
}

fn denial_key(agent: &SessionName, person: &PersonId) -> String {
    format!("{DENIAL}{person}/{agent}")
}
