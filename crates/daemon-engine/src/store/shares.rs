//! A share's policy in `sessions`, and its questions in `inbox`. The unread ones are its queue.
//! Spec: §11 "Shares"

use std::collections::BTreeMap;

use messaging_core::ids::{PersonId, Ulid};
use messaging_core::time::Ms;
use messaging_store::{StoreError, StoreReader, StoreTx, params};
use serde::{Deserialize, Serialize};

use super::backlogs::DELAYED;
use super::columns::ColumnReader;
use super::inbox::{self, COLUMNS, InboxRow};
use super::sessions::SessionId;

/// Who may ask a share, and what answers them.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SharePolicy {
    /// The id of its entry in `shares.json`.
    pub(crate) settings: Ulid,
    pub(crate) askers: ShareAskers,
}

/// The people who may ask without approval.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ShareAskers {
    /// Each name, with when it had last left the team at the time of listing. Another departure ends the entry.
    pub(crate) people: BTreeMap<PersonId, Option<Ms>>,
    pub(crate) team: bool,
    pub(crate) per_day: u64,
}

pub(crate) fn policy(
    view: &StoreReader<'_>,
    session: SessionId,
) -> Result<Option<SharePolicy>, StoreError> {
    let sql = "SELECT share FROM sessions WHERE id = ?1 AND share ->> 'askers' IS NOT NULL";
    Ok(view.row(sql, params![session.0], |row| ColumnReader::of(row).json_or_none())?.flatten())
}

/// Whether any share that is on lists a person by name.
pub(crate) fn lists_by_name(view: &StoreReader<'_>, person: &PersonId) -> Result<bool, StoreError> {
    let sql = "SELECT 1 FROM sessions, json_each(share, '$.askers.people') WHERE closed_at IS NULL AND json_each.key = ?1";
    Ok(view.row(sql, [person.as_str()], |_| Ok(()))?.is_some())
}

pub(crate) fn set_policy(
    tx: &mut StoreTx<'_>,
    session: SessionId,
    policy: &SharePolicy,
) -> Result<(), StoreError> {
    let text = serde_json::json!(policy).to_string();
    tx.execute("UPDATE sessions SET share = ?2 WHERE id = ?1", params![session.0, text]).map(drop)
}

/// Removes the policies of the fresh answers that a version before 0.8.0 ran like shares. Returns their unanswered questions.
pub(crate) fn take_fresh_questions(tx: &mut StoreTx<'_>) -> Result<Vec<InboxRow>, StoreError> {
    let is_fresh = "share IS NOT NULL AND share ->> 'askers' IS NULL";
    let sql = format!(
        "SELECT {COLUMNS} FROM inbox WHERE session_id IN (SELECT id FROM sessions WHERE {is_fresh})
           AND stage IN ('delivered', 'handed_to_agent')"
    );
    let questions = tx.rows(&sql, (), inbox::read)?;
    tx.execute(&format!("UPDATE sessions SET share = NULL WHERE {is_fresh}"), ())?;
    Ok(questions)
}

/// Marks the shares as running.
pub(crate) fn mark_live(tx: &mut StoreTx<'_>) -> Result<(), StoreError> {
    let sql = "UPDATE sessions SET kept_at = NULL, dormant = 0
               WHERE share IS NOT NULL AND closed_at IS NULL AND kept_at IS NOT NULL";
    tx.execute(sql, ()).map(drop)
}

/// Lists every share's unanswered questions, oldest first.
pub(crate) fn unanswered(view: &StoreReader<'_>) -> Result<Vec<InboxRow>, StoreError> {
    let sql = format!(
        "SELECT {COLUMNS} FROM inbox INDEXED BY inbox_session
         WHERE session_id IN (SELECT id FROM sessions WHERE share ->> 'askers' IS NOT NULL)
           AND stage IN ('delivered', 'handed_to_agent') AND NOT {DELAYED} ORDER BY seq"
    );
    view.rows(&sql, (), inbox::read)
}

/// Returns how often a question's run was started, or `None` if the question is not in the queue yet.
pub(crate) fn run_count(
    view: &StoreReader<'_>,
    question: &InboxRow,
) -> Result<Option<u32>, StoreError> {
    let sql = "SELECT share_runs FROM inbox WHERE seq = ?1";
    Ok(view.row(sql, params![question.seq], |row| row.get(0))?.flatten())
}

/// Returns when the `nth` latest of the asker's accepted questions to the same share arrived, if that was after `since`.
pub(crate) fn nth_latest_arrival(
    view: &StoreReader<'_>,
    question: &InboxRow,
    nth: u64,
    since: Ms,
) -> Result<Option<Ms>, StoreError> {
    view.row(
        "SELECT arrived_at FROM inbox WHERE session_id = ?1 AND from_person = ?2 AND arrived_at > ?3
           AND share_runs IS NOT NULL ORDER BY arrived_at DESC LIMIT 1 OFFSET ?4 - 1",
        params![
            question.session.0,
            question.from_person.as_str(),
            since.as_i64(),
            i64::try_from(nth).unwrap_or(i64::MAX)
        ],
        |row| ColumnReader::of(row).ms(),
    )
}

/// Whether a share or the person sent this message, in place of an agent.
pub(crate) fn is_answer(view: &StoreReader<'_>, id: &Ulid) -> Result<bool, StoreError> {
    let sql = "SELECT 1 FROM sent JOIN sessions ON sessions.id = session_id
               WHERE sent.id = ?1 AND (share IS NOT NULL OR (sessions.agent = ?2 AND NOT automatic))";
    Ok(view
        .row(sql, [id.as_str(), messaging_ipc::methods::share::CLIENT_KIND], |_| Ok(()))?
        .is_some())
}
