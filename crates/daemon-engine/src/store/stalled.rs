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

/// Selects the queued envelopes, each with its message. A chat message has an envelope for each device,
/// and those for its author's own devices count only if it has no other recipient.
const UNSENT: &str = "SELECT coalesce(line_id, (SELECT first_copy FROM sent WHERE sent.id = outbox.id), outbox.id) AS message,
    to_person, created_at, outbox.code
  FROM outbox LEFT JOIN line_copies ON envelope_id = outbox.id
  WHERE outbox.id IN (SELECT id FROM sent) OR (line_id IS NOT NULL AND NOT EXISTS
    (SELECT 1 FROM lines WHERE lines.id = line_id AND lines.person = to_person AND lines.state IS NOT NULL))";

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

/// Sums up, by recipient, the messages and task updates that have waited long in the outbox.
pub(crate) fn stuck_mail(view: &StoreReader<'_>, now: Ms) -> Result<Vec<StuckMail>, StoreError> {
    let sql = format!(
        "SELECT to_person, count(DISTINCT message), min(created_at), max(code) FROM ({UNSENT})
         WHERE created_at <= ?1 GROUP BY to_person ORDER BY min(created_at) LIMIT 50"
    );
    view.rows(&sql, params![now.minus(STUCK_MS).as_i64()], |row| {
        let mut columns = ColumnReader::of(row);
        Ok(StuckMail::new(
            columns.parse_text()?,
            columns.count()?,
            columns.ms()?,
            columns.variant_or_none(Code::parse)?,
        ))
    })
}

/// Counts the messages and task updates that the relay has yet to accept.
pub(crate) fn count_unsent(view: &StoreReader<'_>) -> Result<u64, StoreError> {
    let sql = format!("SELECT count(DISTINCT message) FROM ({UNSENT})");
    Ok(view.row(&sql, params![], |row| ColumnReader::of(row).count())?.unwrap_or_default())
}

/// Whether a chat message has an envelope in the outbox that was queued no later than `queued_by`.
pub(crate) fn is_chat_message_queued(
    view: &StoreReader<'_>,
    id: &Ulid,
    queued_by: Ms,
) -> Result<bool, StoreError> {
    let sql = "SELECT 1 FROM line_copies JOIN outbox ON outbox.id = envelope_id WHERE line_id = ?1 AND created_at <= ?2 LIMIT 1";
    Ok(view.row(sql, params![id.as_str(), queued_by.as_i64()], |_| Ok(()))?.is_some())
}
