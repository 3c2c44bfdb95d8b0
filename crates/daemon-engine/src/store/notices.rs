//! `notices`: the person's notifications, seen and unseen. A row never copies a message's text.
//! Spec: §8.2 "Notices"

use messaging_core::ids::{PersonId, Ulid};
use messaging_core::time::Ms;
use messaging_ipc::shapes::{NoticeCategory, NoticeDevice};
use messaging_store::{Row, StoreError, StoreReader, StoreTx, params};
use serde_json::Value;

use super::columns::{ColumnReader, ColumnResult};
use super::rooms::{NoticeOrigin, RoomKey};

/// A notification.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NoticeRow {
    /// The id, derived from the notification's source.
    pub(crate) id: String,
    pub(crate) category: NoticeCategory,
    pub(crate) place: Option<NoticeOrigin>,
    /// The sender.
    pub(crate) person: Option<PersonId>,
    /// The message that the notification is about.
    pub(crate) line: Option<Ulid>,
    /// The device that the notification is about, as it was at the time.
    pub(crate) device: Option<NoticeDevice>,
    /// A fixed text.
    pub(crate) text: Option<String>,
    pub(crate) at: Ms,
}

const COLUMNS: &str = "id, category, room, person, line_id, device, text, at";

fn read(row: &Row<'_>) -> ColumnResult<NoticeRow> {
    let mut columns = ColumnReader::of(row);
    Ok(NoticeRow {
        id: columns.text()?,
        category: columns.variant(parse_category)?,
        place: columns.parse_text_or_none()?,
        person: columns.parse_text_or_none()?,
        line: columns.parse_text_or_none()?,
        device: columns.json_or_none()?,
        text: columns.text_or_none()?,
        at: columns.ms()?,
    })
}

/// Inserts a notification unless its id exists. Returns whether it is new.
pub(crate) fn insert(tx: &mut StoreTx<'_>, row: &NoticeRow) -> Result<bool, StoreError> {
    let device = match &row.device {
        Some(device) => Some(serde_json::to_string(device).map_err(|_| StoreError::Other)?),
        None => None,
    };
    let inserted_rows = tx.execute(
        "INSERT INTO notices (id, category, room, person, line_id, device, text, at)
         VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8) ON CONFLICT (id) DO NOTHING",
        params![
            row.id,
            category_name(row.category),
            row.place.as_ref().map(NoticeOrigin::to_string),
            row.person.as_ref().map(PersonId::as_str),
            row.line.as_ref().map(Ulid::as_str),
            device,
            row.text,
            row.at.as_i64()
        ],
    )?;
    Ok(inserted_rows > 0)
}

/// Returns a notification's sequence number, whether or not it was seen.
pub(crate) fn seq_of(view: &StoreReader<'_>, id: &str) -> Result<Option<i64>, StoreError> {
    view.row("SELECT seq FROM notices WHERE id = ?1", params![id], |row| row.get(0))
}

/// Returns the unseen notifications after `seq`, oldest first.
pub(crate) fn unseen_after(
    view: &StoreReader<'_>,
    seq: i64,
    limit: u32,
) -> Result<Vec<NoticeRow>, StoreError> {
    view.rows(
        &format!(
            "SELECT {COLUMNS} FROM notices WHERE acked_at IS NULL AND seq > ?1 ORDER BY seq LIMIT \
             ?2"
        ),
        params![seq, limit],
        read,
    )
}

/// Returns the unseen notifications, newest first.
pub(crate) fn newest_unseen(
    view: &StoreReader<'_>,
    limit: u32,
) -> Result<Vec<NoticeRow>, StoreError> {
    view.rows(
        &format!("SELECT {COLUMNS} FROM notices WHERE acked_at IS NULL ORDER BY seq DESC LIMIT ?1"),
        params![limit],
        read,
    )
}

/// Marks a notification as seen. Returns whether it was unseen.
pub(crate) fn ack(tx: &mut StoreTx<'_>, id: &str, at: Ms) -> Result<bool, StoreError> {
    let updated_rows = tx.execute(
        "UPDATE notices SET acked_at = ?2 WHERE id = ?1 AND acked_at IS NULL",
        params![id, at.as_i64()],
    )?;
    Ok(updated_rows > 0)
}

/// Deletes a notification if it was seen, so that it can be raised again.
pub(crate) fn forget_seen(tx: &mut StoreTx<'_>, id: &str) -> Result<(), StoreError> {
    tx.execute("DELETE FROM notices WHERE id = ?1 AND acked_at IS NOT NULL", params![id]).map(drop)
}

/// Like [`forget_seen`], if it was seen before `time`.
pub(crate) fn forget_seen_before(
    tx: &mut StoreTx<'_>,
    id: &str,
    time: Ms,
) -> Result<(), StoreError> {
    let sql = "DELETE FROM notices WHERE id = ?1 AND acked_at < ?2";
    tx.execute(sql, params![id, time.as_i64()]).map(drop)
}

/// Deletes a notification, so that its id can be used again.
pub(crate) fn delete(tx: &mut StoreTx<'_>, id: &str) -> Result<(), StoreError> {
    tx.execute("DELETE FROM notices WHERE id = ?1", params![id])?;
    Ok(())
}

/// Deletes the notifications of a deleted room.
pub(crate) fn forget_room(tx: &mut StoreTx<'_>, room: &RoomKey) -> Result<(), StoreError> {
    tx.execute("DELETE FROM notices WHERE room = ?1", params![room.to_string()])?;
    Ok(())
}

/// Counts the requests that await the person: unexpired held requests and message requests, and
/// suggestions.
pub(crate) fn count_pending_requests(view: &StoreReader<'_>, now: Ms) -> Result<u64, StoreError> {
    let count = view.row(
        "SELECT (SELECT count(*) FROM held WHERE exp > ?1 AND judged_in IS NULL)
           + (SELECT count(*) FROM contact_requests WHERE exp > ?1) + (SELECT count(*) FROM suggestions)",
        params![now.as_i64()],
        |row| ColumnReader::of(row).count(),
    )?;
    Ok(count.unwrap_or_default())
}

/// Counts the unread mail in the person's mailboxes, the person's tasks that wait for input, and
/// the unacknowledged alerts.
pub(crate) fn count_mail_questions_alerts(view: &StoreReader<'_>) -> Result<[u64; 3], StoreError> {
    let counts = view.row(
        "WITH own AS (SELECT id FROM sessions WHERE agent = 'cli' AND closed_at IS NULL) SELECT
           (SELECT count(*) FROM inbox WHERE session_id IN own AND stage IN ('delivered', 'handed_to_agent')),
           (SELECT count(*) FROM tasks WHERE session_id IN own AND role = 'requester'
              AND state IN ('TASK_STATE_INPUT_REQUIRED', 'TASK_STATE_AUTH_REQUIRED')),
           (SELECT count(*) FROM notices WHERE category = 'alert' AND acked_at IS NULL)",
        (),
        |row| {
            let mut columns = ColumnReader::of(row);
            Ok([columns.count()?, columns.count()?, columns.count()?])
        },
    )?;
    Ok(counts.unwrap_or_default())
}

fn category_name(category: NoticeCategory) -> &'static str {
    match category {
        NoticeCategory::Message => "message",
        NoticeCategory::Request => "request",
        NoticeCategory::Alert => "alert",
    }
}

fn parse_category(word: &str) -> Option<NoticeCategory> {
    serde_json::from_value(Value::from(word)).ok()
}

/// Returns the number of the newest notification.
pub(crate) fn last_seq(view: &StoreReader<'_>) -> Result<i64, StoreError> {
    Ok(view.row("SELECT coalesce(max(seq), 0) FROM notices", (), |row| row.get(0))?.unwrap_or(0))
}
