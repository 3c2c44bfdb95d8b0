//! Finds what has come to a halt until the person looks: last words and stuck mail.
//! Spec: §11 "Activity and approvals"

use messaging_core::code::Code;
use messaging_core::ids::Ulid;
use messaging_core::time::Ms;
use messaging_ipc::shapes::{LastWords, StuckMail};
use messaging_store::{StoreError, StoreReader, StoreTx, params};

use super::columns::ColumnReader;
use super::sessions::SessionId;

/// How long mail may wait for the relay before it counts as stuck.
pub(crate) const STUCK_MS: u64 = 60_000;

/// Selects the tasks that have not ended.
pub(super) const OPEN: &str = "state NOT IN
  ('TASK_STATE_COMPLETED', 'TASK_STATE_FAILED', 'TASK_STATE_CANCELED', 'TASK_STATE_REJECTED')";

/// Stores or deletes how a session's last turn ended.
pub(crate) fn set_last_words(
    tx: &mut StoreTx<'_>,
    session: SessionId,
    words: Option<&LastWords>,
) -> Result<(), StoreError> {
    let text = words.map(|words| serde_json::json!(words).to_string());
    let sql = "UPDATE sessions SET last_words = ?2 WHERE id = ?1 AND last_words IS NOT ?2";
    tx.execute(sql, params![session.0, text]).map(drop)
}

/// Returns how a running session's last turn ended.
pub(crate) fn last_words(
    view: &StoreReader<'_>,
    session: SessionId,
) -> Result<Option<LastWords>, StoreError> {
    let sql = "SELECT last_words FROM sessions WHERE id = ?1 AND kept_at IS NULL";
    Ok(view.row(sql, params![session.0], |row| ColumnReader::of(row).json_or_none())?.flatten())
}

/// Whether a session has begun another person's task, and does not wait for that person's answer.
pub(crate) fn has_others_task(
    view: &StoreReader<'_>,
    session: SessionId,
) -> Result<bool, StoreError> {
    let sql = format!(
        "SELECT 1 FROM tasks WHERE session_id = ?1 AND role = 'executor' AND {OPEN} AND questions = 0
           AND EXISTS (SELECT 1 FROM inbox WHERE id = request_id AND consent IS NOT 'self'
             AND (stage <> 'delivered' OR pointed))"
    );
    Ok(view.row(&sql, params![session.0], |_| Ok(()))?.is_some())
}

/// Records that a request needs no further notification.
pub(crate) fn set_notified(tx: &mut StoreTx<'_>, id: &Ulid) -> Result<(), StoreError> {
    tx.execute("UPDATE inbox SET notified = 1 WHERE id = ?1", params![id.as_str()]).map(drop)
}

/// Sums up, by recipient, the messages and task updates that have waited long in the outbox.
pub(crate) fn stuck_mail(view: &StoreReader<'_>, now: Ms) -> Result<Vec<StuckMail>, StoreError> {
    view.rows(
        "SELECT to_person, count(*), min(created_at), max(code) FROM outbox
         WHERE created_at <= ?1 AND (id IN (SELECT id FROM sent) OR id IN (SELECT envelope_id FROM line_copies))
         GROUP BY to_person ORDER BY min(created_at) LIMIT 50",
        params![now.minus(STUCK_MS).as_i64()],
        |row| {
            let mut columns = ColumnReader::of(row);
            Ok(StuckMail::new(columns.parse_text()?, columns.count()?, columns.ms()?, columns.variant_or_none(Code::parse)?))
        },
    )
}
