//! `held_sends`: what an agent wanted to send, kept as its call until the person has seen it.
//! Spec: §11 "Held messages"
//!
//! A message that leaves as it was written is deleted here. Any other keeps its row for a week, with an outcome, so
//! that its agent can learn what happened.

use messaging_core::code::Code;
use messaging_core::ids::{PersonId, SessionName, Ulid};
use messaging_core::stage::Stage;
use messaging_core::time::Ms;
use messaging_ipc::methods::folders::HeldTeam;
use messaging_ipc::methods::held::{DraftBasis, HeldOutcome};
use messaging_ipc::methods::msg::Send;
use messaging_ipc::methods::task::Update;
use messaging_ipc::shapes::{HoldCause, Waiting};
use messaging_store::{Row, StoreError, StoreReader, StoreTx, params};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::columns::{ColumnReader, ColumnResult};
use super::sessions::SessionId;
use super::stalled::OPEN;

/// A held call, without its parameters.
pub(crate) struct HeldSend {
    /// Also the id of the envelope or chat message, once it is sent.
    pub(crate) id: Ulid,
    pub(crate) session: SessionId,
    pub(crate) agent: SessionName,
    /// The message or the task's request that it answers.
    pub(crate) answers: Option<Ulid>,
    /// When it was held, or got its outcome.
    pub(crate) at: Ms,
    pub(crate) summary: HeldSendSummary,
    /// `None` while it waits.
    pub(crate) outcome: Option<HeldOutcome>,
}

impl HeldSend {
    /// Returns its stage, code and cause of waiting, or `None` if it has left.
    pub(crate) fn delivery(&self) -> Option<(Stage, Option<Code>, Option<Waiting>)> {
        match self.outcome {
            None => Some((Stage::Accepted, None, Some(Waiting::FOR_PERSON))),
            Some(HeldOutcome::Discarded) => Some((Stage::Rejected, Some(Code::Declined), None)),
            Some(HeldOutcome::Expired) => Some((Stage::Expired, None, None)),
            Some(HeldOutcome::Edited) => None,
        }
    }

    pub(crate) fn is_draft(&self) -> bool {
        self.summary.cause == HoldCause::Draft
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct HeldSendSummary {
    pub(crate) cause: HoldCause,
    /// The recipient, as the person is shown it.
    pub(crate) recipient: String,
    /// The recipient, as the agent is told it: a full address, a person or a channel.
    pub(crate) to: String,
    /// `None` for a channel.
    pub(crate) person: Option<PersonId>,
    pub(crate) recipient_agent: Option<SessionName>,
    /// The id of the task that it requests.
    pub(crate) new_task: Option<Ulid>,
    /// Whether its agent waits for an answer.
    pub(crate) asks: bool,
    /// The harness's id of the conversation that wrote it.
    pub(crate) conversation: Option<String>,
    pub(crate) is_headless: bool,
    pub(crate) preview: String,
    #[serde(default, skip_serializing_if = "HeldTeam::is_empty")]
    pub(crate) team: HeldTeam,
}

/// The call's parameters, with the hash of the session's key in place of the key.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum HeldCall {
    Send(Box<Send>),
    TaskUpdate(Box<Update>),
    /// The reports with which an offer sends a worker's result, in order. The last one ends the task.
    TaskUpdates(Vec<Update>),
    /// A drafted answer, which is sent as the person's.
    Draft {
        text: String,
        basis: DraftBasis,
    },
}

const COLUMNS: &str = "id, session_id, agent, answers, at, summary, outcome";

/// Selects the rows that wait. A report is obsolete once its task has ended, and a draft once its question has.
fn waiting_sql() -> String {
    format!(
        "outcome IS NULL AND CASE
           WHEN call LIKE '{{\"taskUpdate%' THEN answers IN (SELECT request_id FROM tasks WHERE role = 'executor' AND {OPEN})
           WHEN call LIKE '{{\"draft\"%' THEN EXISTS (SELECT 1 FROM held WHERE held.id = answers)
             OR EXISTS (SELECT 1 FROM inbox WHERE inbox.id = answers AND NOT reported)
           ELSE TRUE END"
    )
}

fn read(row: &Row<'_>) -> ColumnResult<HeldSend> {
    let mut columns = ColumnReader::of(row);
    Ok(HeldSend {
        id: columns.parse_text()?,
        session: SessionId(columns.row_id()?),
        agent: columns.parse_text()?,
        answers: columns.parse_text_or_none()?,
        at: columns.ms()?,
        summary: columns.json()?,
        outcome: columns.json_or_none()?,
    })
}

/// Lists those that wait, oldest first.
pub(crate) fn waiting(view: &StoreReader<'_>) -> Result<Vec<HeldSend>, StoreError> {
    view.rows(
        &format!("SELECT {COLUMNS} FROM held_sends WHERE {} ORDER BY rowid", waiting_sql()),
        (),
        read,
    )
}

/// Returns one that waits.
pub(crate) fn get(view: &StoreReader<'_>, id: &Ulid) -> Result<Option<HeldSend>, StoreError> {
    let sql = format!("SELECT {COLUMNS} FROM held_sends WHERE id = ?1 AND {}", waiting_sql());
    view.row(&sql, [id.as_str()], read)
}

/// Returns one that waits or has an outcome.
pub(crate) fn record(view: &StoreReader<'_>, id: &Ulid) -> Result<Option<HeldSend>, StoreError> {
    view.row(&format!("SELECT {COLUMNS} FROM held_sends WHERE id = ?1"), [id.as_str()], read)
}

/// Lists those that wait and answer a message or a task's request, oldest first.
pub(crate) fn answers_to(
    view: &StoreReader<'_>,
    request: &Ulid,
) -> Result<Vec<HeldSend>, StoreError> {
    let sql = format!(
        "SELECT {COLUMNS} FROM held_sends WHERE answers = ?1 AND {} ORDER BY rowid",
        waiting_sql()
    );
    view.rows(&sql, [request.as_str()], read)
}

/// Whether an answer to a request has waited for too long.
pub(crate) fn has_expired_answer(
    view: &StoreReader<'_>,
    request: &Ulid,
) -> Result<bool, StoreError> {
    let sql = "SELECT 1 FROM held_sends WHERE answers = ?1 AND outcome = ?2";
    let expired = json!(HeldOutcome::Expired).to_string();
    Ok(view.row(sql, [request.as_str(), &expired], |_| Ok(()))?.is_some())
}

/// Returns the one that waits with exactly this call.
pub(crate) fn with_call(
    view: &StoreReader<'_>,
    call: &HeldCall,
) -> Result<Option<HeldSend>, StoreError> {
    let sql = format!("SELECT {COLUMNS} FROM held_sends WHERE call = ?1 AND {}", waiting_sql());
    view.row(&sql, [json!(call).to_string()], read)
}

/// Returns the call of one that waits or was edited.
pub(crate) fn call(view: &StoreReader<'_>, id: &Ulid) -> Result<HeldCall, StoreError> {
    let sql = "SELECT call FROM held_sends WHERE id = ?1";
    view.row(sql, [id.as_str()], |row| ColumnReader::of(row).json())?.ok_or(StoreError::Other)
}

/// Stores a held call, or replaces it in its place. Without `call`, the text is erased.
pub(crate) fn put(
    tx: &mut StoreTx<'_>,
    held: &HeldSend,
    call: Option<&HeldCall>,
) -> Result<(), StoreError> {
    let sql = format!(
        "INSERT INTO held_sends ({COLUMNS}, call) VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)
         ON CONFLICT (id) DO UPDATE SET at = ?5, summary = ?6, outcome = ?7, call = ?8"
    );
    tx.execute(
        &sql,
        params![
            held.id.as_str(),
            held.session.0,
            held.agent.as_str(),
            held.answers.as_ref().map(Ulid::as_str),
            held.at.as_i64(),
            json!(held.summary).to_string(),
            held.outcome.map(|outcome| json!(outcome).to_string()),
            json!(call).to_string()
        ],
    )
    .map(drop)
}

pub(crate) fn delete(tx: &mut StoreTx<'_>, id: &Ulid) -> Result<(), StoreError> {
    tx.execute("DELETE FROM held_sends WHERE id = ?1", [id.as_str()]).map(drop)
}

/// Deletes the obsolete rows, and those whose outcome is older than `before`. Returns their ids.
pub(crate) fn delete_finished(tx: &mut StoreTx<'_>, before: Ms) -> Result<Vec<Ulid>, StoreError> {
    let sql = format!(
        "SELECT id FROM held_sends WHERE NOT ({}) AND (outcome IS NULL OR at <= ?1)",
        waiting_sql()
    );
    let ids = tx.rows(&sql, [before.as_i64()], |row| ColumnReader::of(row).parse_text())?;
    for id in &ids {
        delete(tx, id)?;
    }
    Ok(ids)
}

/// Starts every waiting call's week again, and returns how many there are.
pub(crate) fn renew_all(tx: &mut StoreTx<'_>, now: Ms) -> Result<usize, StoreError> {
    tx.execute("UPDATE held_sends SET at = ?1 WHERE outcome IS NULL", [now.as_i64()])
}
