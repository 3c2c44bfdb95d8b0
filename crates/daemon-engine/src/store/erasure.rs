//! Finds a message of any kind by its id, and removes mail and tasks from every table that has their text.
//! Spec: §6.8 "Withdrawing and deleting"

use messaging_core::ids::Ulid;
use messaging_core::peer_text::PeerText;
use messaging_ipc::methods::deletion::{FoundKind, FoundMessage};
use messaging_store::{StoreError, StoreReader, StoreTx, params};

use super::columns::ColumnReader;
use super::mail_copies::IS_FIRST;
use super::{kv, sent};

const MAX_FOUND: usize = 10;

/// Lists the messages and tasks whose id ends with `suffix`. Cost: one scan of each table's ids.
pub(crate) fn find(view: &StoreReader<'_>, suffix: &str) -> Result<Vec<FoundMessage>, StoreError> {
    let sent_text =
        "(SELECT message ->> '$.parts[0].text' FROM sent_text WHERE sent_text.id = sent.id)";
    let mut found: Vec<FoundMessage> = Vec::new();
    for (kind, table, text, condition) in [
        (FoundKind::Withdrawn, "withdrawals", "NULL", "TRUE"),
        (FoundKind::Chat, "lines", "text", "TRUE"),
        (FoundKind::Chat, "copied_lines", "text", "TRUE"),
        (FoundKind::Mail, "inbox", "preview", "task_id IS NULL"),
        (FoundKind::Mail, "sent", sent_text, &format!("task_id IS NULL AND {IS_FIRST}")),
        (FoundKind::Task, "inbox", "preview", "task_id IS NOT NULL"),
        (FoundKind::Task, "sent", sent_text, "task_id IS NOT NULL AND type = 'message'"),
        (FoundKind::Task, "tasks", "title", "TRUE"),
    ] {
        let sql = format!(
            "SELECT DISTINCT id, coalesce(substr({text}, 1, 80), '') FROM {table}
             WHERE id IN (SELECT id FROM {table} WHERE {}) AND {condition} LIMIT {MAX_FOUND}",
            super::columns::id_ends_with("?1")
        );
        let mut rows = view.rows(&sql, params![suffix], |row| {
            let mut columns = ColumnReader::of(row);
            Ok(FoundMessage::new(columns.parse_text()?, kind, PeerText::new(columns.text()?)))
        })?;
        rows.retain(|row| found.iter().all(|earlier| earlier.id != row.id));
        found.extend(rows);
    }

    found.truncate(MAX_FOUND);
    Ok(found)
}

fn erase(tx: &mut StoreTx<'_>, id: &Ulid, statements: &[&str]) -> Result<(), StoreError> {
    for sql in statements {
        tx.execute(sql, params![id.as_str()])?;
    }
    kv::set(tx, kv::ERASED, "1")
}

/// Removes a message that is in an inbox, or waits for the person or the judge.
pub(crate) fn erase_received(tx: &mut StoreTx<'_>, id: &Ulid) -> Result<(), StoreError> {
    erase(
        tx,
        id,
        &[
            "DELETE FROM judging WHERE id = ?1 AND id NOT IN (SELECT id FROM outbox)",
            "DELETE FROM inbox_found WHERE rowid = (SELECT seq FROM inbox WHERE id = ?1)",
            "DELETE FROM inbox WHERE id = ?1",
            "DELETE FROM kept_mail WHERE source = 'inbox' AND id = ?1",
            "DELETE FROM held WHERE id = ?1",
            "DELETE FROM contact_requests WHERE id = ?1",
            "DELETE FROM notices WHERE id IN ('m_' || ?1, 'r_' || ?1)",
        ],
    )
}

/// Removes the text of sent mail, and keeps its delivery record. Its envelope must have left the outbox.
pub(crate) fn erase_sent_text(tx: &mut StoreTx<'_>, id: &Ulid) -> Result<(), StoreError> {
    erase(
        tx,
        id,
        &[
            "DELETE FROM sent_text_found WHERE rowid = (SELECT rowid FROM sent_text WHERE id = ?1)",
            "DELETE FROM sent_text WHERE id = ?1",
        ],
    )?;
    erase_pending_send(tx, id)
}

/// Removes the copies of mail that wait to be sent, or to be sent again.
pub(crate) fn erase_pending_send(tx: &mut StoreTx<'_>, id: &Ulid) -> Result<(), StoreError> {
    erase(
        tx,
        id,
        &[
            "DELETE FROM renewals WHERE id = ?1",
            "DELETE FROM judging WHERE id = ?1",
            "DELETE FROM held WHERE id = ?1",
            "DELETE FROM notices WHERE id = 'r_' || ?1",
        ],
    )
}

/// Like [`erase_sent_text`], with the delivery record.
pub(crate) fn erase_sent(tx: &mut StoreTx<'_>, id: &Ulid) -> Result<(), StoreError> {
    erase_sent_text(tx, id)?;
    sent::delete(tx, id)?;
    erase(tx, id, &["DELETE FROM kept_mail WHERE source = 'sent' AND id = ?1"])
}

/// Removes the record of an ended task, without its messages.
pub(crate) fn erase_task(tx: &mut StoreTx<'_>, id: &Ulid) -> Result<(), StoreError> {
    erase(
        tx,
        id,
        &[
            "DELETE FROM tasks WHERE id = ?1
           AND state IN ('TASK_STATE_COMPLETED', 'TASK_STATE_FAILED', 'TASK_STATE_CANCELED', 'TASK_STATE_REJECTED')",
            "DELETE FROM notices WHERE id = 't_' || ?1 OR id BETWEEN 'q_' || ?1 AND 'q_' || ?1 || \
             '~'",
            "DELETE FROM kept_mail WHERE source = 'tasks' AND id = ?1",
        ],
    )
}

/// Lists a task's request and follow-ups.
pub(crate) fn messages_of_task(
    view: &StoreReader<'_>,
    task: &Ulid,
) -> Result<Vec<Ulid>, StoreError> {
    let sql = "SELECT id FROM inbox WHERE task_id = ?1 UNION SELECT id FROM sent WHERE task_id = \
               ?1 AND type = 'message'";
    view.rows(sql, params![task.as_str()], |row| ColumnReader::of(row).parse_text())
}

/// Whether a worker's record, which leads to its branch and its log, depends on a task. After `retention.taskDays` it may go.
pub(crate) fn has_worker(view: &StoreReader<'_>, task: &Ulid) -> Result<bool, StoreError> {
    let sql = "SELECT 1 FROM workers WHERE task = ?1
                 AND NOT EXISTS (SELECT 1 FROM kept_mail WHERE source = 'tasks' AND id = ?1)";
    Ok(view.row(sql, params![task.as_str()], |_| Ok(()))?.is_some())
}
