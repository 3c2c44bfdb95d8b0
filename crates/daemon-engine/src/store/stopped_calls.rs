//! `stopped_calls`: the calls that a guard stopped where the harness cannot ask, and the person's answers.
//! Spec: §11 "Guarded turns"

use messaging_core::ids::{Hash, Ulid};
use messaging_core::time::Ms;
use messaging_ipc::latest::Approval;
use messaging_ipc::results::activity::Decision;
use messaging_store::{StoreError, StoreReader, StoreTx, params};
use serde_json::json;

use super::columns::ColumnReader;
use super::guard::actionable_condition_sql;
use super::sessions::SessionId;

/// One call, without its input.
pub(crate) struct StoppedCall {
    pub(crate) id: Ulid,
    pub(crate) session: SessionId,
    /// The guarded sender's item that the call serves.
    pub(crate) request: Ulid,
    /// Covers the sender, the tool, its input and its folder.
    pub(crate) hash: Hash,
    /// `None` until the person has answered.
    pub(crate) decision: Option<Decision>,
}

/// Lists the unexpired calls whose request is still open at the same running agent, oldest first.
pub(crate) fn list_open(
    view: &StoreReader<'_>,
    session: Option<SessionId>,
    now: Ms,
) -> Result<Vec<StoppedCall>, StoreError> {
    let sql = format!(
        "SELECT id, session_id, request, hash, decision FROM stopped_calls AS call
         WHERE exp > ?1 AND (?2 IS NULL OR session_id = ?2)
           AND EXISTS (SELECT 1 FROM sessions WHERE id = call.session_id AND kept_at IS NULL)
           AND EXISTS (SELECT 1 FROM inbox WHERE id = call.request AND session_id = call.session_id AND {})
         ORDER BY rowid",
        actionable_condition_sql()
    );
    view.rows(&sql, params![now.as_i64(), session.map(|session| session.0)], |row| {
        let mut columns = ColumnReader::of(row);
        Ok(StoppedCall {
            id: columns.parse_text()?,
            session: SessionId(columns.row_id()?),
            request: columns.parse_text()?,
            hash: columns.parse_text()?,
            decision: columns.json_or_none()?,
        })
    })
}

/// Returns a call as the person is shown it.
pub(crate) fn approval(view: &StoreReader<'_>, id: &Ulid) -> Result<Approval, StoreError> {
    let sql = "SELECT approval FROM stopped_calls WHERE id = ?1";
    view.row(sql, [id.as_str()], |row| ColumnReader::of(row).json())?.ok_or(StoreError::Corrupt)
}

/// Adds a call that waits for the person.
pub(crate) fn insert(
    tx: &mut StoreTx<'_>,
    session: SessionId,
    hash: &Hash,
    approval: &Approval,
) -> Result<(), StoreError> {
    tx.execute(
        "INSERT INTO stopped_calls (id, session_id, request, hash, exp, approval) VALUES (?1, ?2, \
         ?3, ?4, ?5, ?6)",
        params![
            approval.id.as_str(),
            session.0,
            approval.request.as_ref().map(Ulid::as_str),
            hash.as_str(),
            approval.exp.as_i64(),
            json!(approval).to_string()
        ],
    )
    .map(drop)
}

/// Records the person's answer, which holds until `exp`.
pub(crate) fn set_decision(
    tx: &mut StoreTx<'_>,
    id: &Ulid,
    decision: &Decision,
    exp: Ms,
) -> Result<(), StoreError> {
    let sql = "UPDATE stopped_calls SET decision = ?2, exp = ?3 WHERE id = ?1";
    tx.execute(sql, params![id.as_str(), json!(decision).to_string(), exp.as_i64()]).map(drop)
}

/// Deletes the call with this id, or all calls for the request with this id.
pub(crate) fn delete(tx: &mut StoreTx<'_>, id: &Ulid) -> Result<(), StoreError> {
    tx.execute("DELETE FROM stopped_calls WHERE ?1 IN (id, request)", [id.as_str()]).map(drop)
}
