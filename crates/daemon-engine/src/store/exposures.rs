//! The sessions whose conversations may hold private text that a guarded turn obtained.
//! Spec: §11 "Guarded turns"

use messaging_core::ids::{PersonId, SessionName, Ulid};
use messaging_core::time::Ms;
use messaging_store::{StoreError, StoreReader, StoreTx, params};
use serde::{Deserialize, Serialize};

use super::columns::ColumnReader;
use super::guard_rule::ItemApproval::ToAnswer;
use super::kv;
use super::sessions::{self, SessionId};
use crate::store::inbox::{self, InboxEvent};

/// A session's latest exposure.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct ExposureRow {
    pub(crate) id: Ulid,
    /// When the daemon learnt of it.
    pub(crate) at: Ms,
}

pub(crate) fn get(
    view: &StoreReader<'_>,
    session: SessionId,
) -> Result<Option<ExposureRow>, StoreError> {
    let text = kv::get(view, &key(session))?;
    text.map(|text| serde_json::from_str(&text).or(Err(StoreError::Corrupt))).transpose()
}

/// Returns the exposure of the agent that has a name now.
pub(crate) fn of_agent(
    view: &StoreReader<'_>,
    name: &SessionName,
) -> Result<Option<ExposureRow>, StoreError> {
    sessions::by_name(view, name)?.map_or(Ok(None), |session| get(view, session.id))
}

pub(crate) fn set(
    tx: &mut StoreTx<'_>,
    session: SessionId,
    row: ExposureRow,
) -> Result<(), StoreError> {
    kv::set(tx, &key(session), &serde_json::to_string(&row).or(Err(StoreError::Other))?)
}

pub(crate) fn delete(tx: &mut StoreTx<'_>, session: SessionId) -> Result<(), StoreError> {
    kv::take(tx, &key(session)).map(drop)
}

/// Makes a session's guarded requests need the person's approval again, and drops its stopped calls.
pub(crate) fn revoke_approvals(tx: &mut StoreTx<'_>, session: SessionId) -> Result<(), StoreError> {
    tx.execute("DELETE FROM stopped_calls WHERE session_id = ?1", params![session.0])?;
    inbox::apply_to_many(tx, InboxEvent::Exposed(session))
}

/// Lists the senders whose requests a session is allowed to answer under the guard.
pub(crate) fn approved_senders(
    view: &StoreReader<'_>,
    session: SessionId,
    now: Ms,
) -> Result<Vec<PersonId>, StoreError> {
    let sql = "SELECT DISTINCT from_person FROM inbox WHERE session_id = ?1 AND approved = ?3 AND exp > ?2";
    view.rows(sql, params![session.0, now.as_i64(), ToAnswer as u8], |row| {
        ColumnReader::of(row).parse_text()
    })
}

fn key(session: SessionId) -> String {
    format!("{}{}", kv::EXPOSURE, session.0)
}
