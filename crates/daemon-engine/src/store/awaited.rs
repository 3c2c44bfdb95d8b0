//! The columns that track which answers an agent asked for. Those wake it, even from a guarded sender.
//! Spec: §8.6
//!
//! `sent.wakes` counts the wakes that a message still earns: one for an automatic notice, and one
//! for the real answer. `tasks.questions` counts the executor's questions since the last answer.

use messaging_core::ids::{MachineId, SessionName, Ulid};
use messaging_store::{StoreError, StoreReader, StoreTx, params};

use super::sessions::SessionId;

/// Records that the answer to a sent message wakes its sender.
pub(crate) fn expect_reply(tx: &mut StoreTx<'_>, sent: &Ulid) -> Result<(), StoreError> {
    tx.execute("UPDATE sent SET wakes = 2 WHERE id = ?1", params![sent.as_str()]).map(drop)
}

/// Records the harness's id of the conversation that wrote a message.
pub(crate) fn set_asker(
    tx: &mut StoreTx<'_>,
    sent: &Ulid,
    conversation: &str,
) -> Result<(), StoreError> {
    let sql = "UPDATE sent SET conversation = ?2 WHERE id = ?1";
    tx.execute(sql, params![sent.as_str(), conversation]).map(drop)
}

/// Returns that id, if the conversation had reported one.
pub(crate) fn asker(view: &StoreReader<'_>, sent: &Ulid) -> Result<Option<String>, StoreError> {
    let sql = "SELECT conversation FROM sent WHERE id = ?1";
    Ok(view.row(sql, params![sent.as_str()], |row| row.get(0))?.flatten())
}

/// Whether a sent message still earns a wake.
pub(crate) fn expects_reply(view: &StoreReader<'_>, sent: &Ulid) -> Result<bool, StoreError> {
    let sql = "SELECT 1 FROM sent WHERE id = ?1 AND wakes > 0";
    Ok(view.row(sql, params![sent.as_str()], |_| Ok(()))?.is_some())
}

/// Uses up the wake that a session's message to `from` earned. Returns whether there was one.
/// The person's mailbox may get the answer in place of any agent.
pub(crate) fn take_reply(
    tx: &mut StoreTx<'_>,
    agent: &SessionName,
    from: &MachineId,
    sent: &Ulid,
    is_automatic: bool,
) -> Result<bool, StoreError> {
    let sql = "UPDATE sent SET wakes = ?4 WHERE id = ?1 AND (session_name = ?2 OR ?2 = 'cli') AND to_device = ?3 AND wakes > ?4";
    Ok(tx.execute(sql, params![sent.as_str(), agent.as_str(), from.as_str(), is_automatic])? > 0)
}

/// Counts a question about a task of this session.
pub(crate) fn add_question(
    tx: &mut StoreTx<'_>,
    session: SessionId,
    task: &Ulid,
) -> Result<(), StoreError> {
    let sql = "UPDATE tasks SET questions = questions + 1 WHERE id = ?1 AND session_id = ?2";
    tx.execute(sql, params![task.as_str(), session.0]).map(drop)
}

/// Lets the requester's next follow-up wake the executor of a task that its person approved.
pub(crate) fn expect_retry(
    tx: &mut StoreTx<'_>,
    session: SessionId,
    task: &Ulid,
) -> Result<(), StoreError> {
    let sql = "UPDATE tasks SET questions = 1 WHERE id = ?1 AND session_id = ?2
                 AND EXISTS (SELECT 1 FROM inbox WHERE id = request_id AND approved)";
    tx.execute(sql, params![task.as_str(), session.0]).map(drop)
}

/// Whether a task has had a second question while its first is unanswered.
pub(crate) fn has_repeated_question(
    view: &StoreReader<'_>,
    session: SessionId,
    task: &Ulid,
) -> Result<bool, StoreError> {
    let sql = "SELECT 1 FROM tasks WHERE id = ?1 AND session_id = ?2 AND questions > 1";
    Ok(view.row(sql, params![task.as_str(), session.0], |_| Ok(()))?.is_some())
}

/// Whether the requester has yet to answer a task's question.
pub(crate) fn has_open_question(view: &StoreReader<'_>, task: &Ulid) -> Result<bool, StoreError> {
    let sql = "SELECT 1 FROM tasks WHERE id = ?1 AND role = 'requester' AND questions > 0";
    Ok(view.row(sql, params![task.as_str()], |_| Ok(()))?.is_some())
}

/// Whether this device has asked the requester of a task a question that has no answer yet.
pub(crate) fn has_asked_requester(view: &StoreReader<'_>, task: &Ulid) -> Result<bool, StoreError> {
    let sql = "SELECT 1 FROM tasks WHERE id = ?1 AND role = 'executor' AND questions > 0";
    Ok(view.row(sql, params![task.as_str()], |_| Ok(()))?.is_some())
}

/// Records that a task's question was answered. Returns whether there was one.
pub(crate) fn take_question(
    tx: &mut StoreTx<'_>,
    session: SessionId,
    task: &Ulid,
) -> Result<bool, StoreError> {
    let sql = "UPDATE tasks SET questions = 0 WHERE id = ?1 AND session_id = ?2 AND questions > 0";
    Ok(tx.execute(sql, params![task.as_str(), session.0])? > 0)
}
