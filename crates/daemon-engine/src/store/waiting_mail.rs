//! Finds the items whose rights can still change: those that wait for an agent, and those that are withheld from it.
//! Spec: §6.9 "Enforcement"

use messaging_core::ids::{MachineId, SessionName};
use messaging_core::time::Ms;
use messaging_store::{StoreError, StoreReader, params};

use super::exchanges::UNANSWERED;
use super::inbox::{self, COLUMNS, InboxRow};
use super::stalled::OPEN;
use crate::store::columns::ColumnReader;
use crate::store::sent::SentRow;
use crate::store::sessions::SessionId;

/// Selects the ids of the tasks that wait for the person.
pub(super) const WITHHELD_TASKS: &str = "SELECT task_id FROM inbox INDEXED BY inbox_withheld
  WHERE withheld IS NOT NULL AND kind = 'task'";

/// Lists the unread items of agents and offers, except those that `own` device's person and agents wrote there.
pub(crate) fn unread(
    view: &StoreReader<'_>,
    own: Option<&MachineId>,
) -> Result<Vec<InboxRow>, StoreError> {
    let sql = format!(
        "SELECT {COLUMNS} FROM inbox INDEXED BY inbox_session
         WHERE session_id IN (SELECT id FROM sessions
             WHERE closed_at IS NULL AND share IS NULL AND agent <> 'cli')
           AND stage IN ('delivered', 'handed_to_agent')
           AND (consent IS NOT 'self' OR from_device IS NOT ?1) ORDER BY seq"
    );
    view.rows(&sql, [own.map(MachineId::as_str)], inbox::read)
}

/// Lists a session's unread items, open questions and open tasks. A worker's own task is left out.
pub(crate) fn unfinished(
    view: &StoreReader<'_>,
    session: SessionId,
    now: Ms,
) -> Result<Vec<InboxRow>, StoreError> {
    let sql = format!(
        "SELECT {COLUMNS} FROM inbox WHERE seq IN (
           SELECT seq FROM inbox INDEXED BY inbox_session
             WHERE session_id = ?1 AND stage IN ('delivered', 'handed_to_agent')
           UNION SELECT seq FROM inbox INDEXED BY inbox_asks
             WHERE session_id = ?1 AND exp > ?2 AND {UNANSWERED}
           UNION SELECT seq FROM inbox WHERE id IN (
             SELECT request_id FROM tasks WHERE session_id = ?1 AND role = 'executor' AND {OPEN}))
         AND NOT (kind = 'task' AND task_id IN (SELECT task FROM workers)) ORDER BY seq"
    );
    view.rows(&sql, [session.0, now.as_i64()], inbox::read)
}

/// Lists the withheld items of one agent or of all, oldest first.
pub(crate) fn withheld(
    view: &StoreReader<'_>,
    agent: Option<&SessionName>,
) -> Result<Vec<InboxRow>, StoreError> {
    let sql = format!(
        "SELECT {COLUMNS} FROM inbox INDEXED BY inbox_withheld
         WHERE withheld IS NOT NULL AND (?1 IS NULL OR session_name = ?1) ORDER BY seq"
    );
    view.rows(&sql, [agent.map(SessionName::as_str)], inbox::read)
}

/// Counts the stored replies to a message that arrived before the item `seq`.
pub(crate) fn count_earlier_replies(
    view: &StoreReader<'_>,
    message: &SentRow,
    seq: i64,
) -> Result<u64, StoreError> {
    let sql = "SELECT count(*) FROM inbox INDEXED BY inbox_reply
               WHERE reply_to = ?1 AND from_device = ?2 AND seq < ?3";
    let count =
        view.row(sql, params![message.id.as_str(), message.to_device.as_str(), seq], |row| {
            ColumnReader::of(row).count()
        })?;
    Ok(count.unwrap_or_default())
}

/// Returns when the next trust ends.
pub(crate) fn next_lapse(view: &StoreReader<'_>, now: Ms) -> Result<Option<Ms>, StoreError> {
    let sql = "SELECT min(until) FROM (SELECT grant ->> 'trustedUntil' AS until FROM grants WHERE json_valid(grant))
               WHERE until > ?1";
    Ok(view.row(sql, [now.as_i64()], |row| ColumnReader::of(row).ms_or_none())?.flatten())
}
