//! Presents the copies of a message, one for each of a person's devices, as one message.
//! Spec: §3 "Resolution"
//!
//! Each copy is an envelope with its own row in `sent`, so receipts and replies work as for any
//! mail. Clients know only the id of the first copy, and see the state of the copy that has come
//! furthest. For example, a question counts as read once Bob has read it on either computer.

use messaging_core::ids::{MachineId, PersonId, Ulid};
use messaging_core::time::Ms;
use messaging_store::{StoreError, StoreReader, StoreTx, params};

use super::columns::ColumnReader;
use super::sent::{self, COLUMNS, SentRow};

/// Orders copies, furthest first. An answer or a denial decides for all, and a failure only if every copy has failed.
const FURTHEST_FIRST: &str = "CASE
    WHEN stage = 'replied' THEN 0 WHEN code = 'declined' THEN 1 WHEN stage = 'read' THEN 2
    WHEN stage = 'handed_to_agent' THEN 3 WHEN stage = 'held' THEN 4 WHEN stage = 'delivered' THEN 5
    WHEN code = 'forbidden' THEN 6 WHEN stage = 'relayed' THEN 7 WHEN stage = 'accepted' THEN 8
    WHEN stage = 'expired' THEN 9 ELSE 10 END, rowid";

/// Selects one row of `sent` for each message.
pub(super) const IS_FIRST: &str = "(first_copy IS NULL OR first_copy = id)";

/// Selects the row of `sent` that has each message's state.
pub(super) fn is_furthest_sql() -> String {
    format!(
        "(sent.first_copy IS NULL OR sent.id = (SELECT id FROM sent AS copy
           WHERE copy.first_copy = sent.first_copy ORDER BY {FURTHEST_FIRST} LIMIT 1))"
    )
}

/// Returns the copies of the message with this id, furthest first. Other mail has one.
pub(crate) fn list(view: &StoreReader<'_>, id: &Ulid) -> Result<Vec<SentRow>, StoreError> {
    let sql = format!(
        "SELECT {COLUMNS} FROM sent WHERE id = ?1 OR first_copy = ?1 ORDER BY {FURTHEST_FIRST}"
    );
    view.rows(&sql, [id.as_str()], sent::read)
}

/// Returns a sent message as clients see it.
pub(crate) fn message(view: &StoreReader<'_>, id: &Ulid) -> Result<Option<SentRow>, StoreError> {
    Ok(list(view, id)?.into_iter().next().map(|furthest| SentRow { id: *id, ..furthest }))
}

/// Returns the copy that was sent to a device. `id` is the message's, or that copy's own.
pub(crate) fn sent_to(
    view: &StoreReader<'_>,
    id: &Ulid,
    device: &MachineId,
) -> Result<Option<SentRow>, StoreError> {
    Ok(list(view, id)?.into_iter().find(|copy| copy.to_device == *device))
}

/// Records that an envelope is a copy of the message `first`.
pub(crate) fn add(tx: &mut StoreTx<'_>, copy: &Ulid, first: &Ulid) -> Result<(), StoreError> {
    let sql = "UPDATE sent SET first_copy = ?2 WHERE id IN (?1, ?2)";
    tx.execute(sql, [copy.as_str(), first.as_str()]).map(drop)
}

/// Stops waiting for a copy's answer.
pub(crate) fn close(tx: &mut StoreTx<'_>, copy: &Ulid, now: Ms) -> Result<(), StoreError> {
    let sql = "UPDATE sent SET wakes = 0, settled_at = ?2 WHERE id = ?1";
    tx.execute(sql, params![copy.as_str(), now.as_i64()]).map(drop)
}

/// Whether a message asks for an answer.
pub(crate) fn asks(view: &StoreReader<'_>, id: &Ulid) -> Result<bool, StoreError> {
    Ok(view.row("SELECT 1 FROM sent WHERE id = ?1 AND asks", [id.as_str()], |_| Ok(()))?.is_some())
}

/// Returns the envelope id of this device's copy of a person's message, if that is held or unread.
pub(crate) fn find_open_copy(
    view: &StoreReader<'_>,
    sender: &PersonId,
    message_id: &Ulid,
) -> Result<Option<Ulid>, StoreError> {
    let sql = "SELECT id FROM held WHERE person = ?1 AND payload ->> '$.message.messageId' = ?2
        UNION ALL SELECT id FROM inbox INDEXED BY inbox_unread
          WHERE stage <> 'read' AND from_person = ?1 AND message_id = ?2";
    view.row(sql, [sender.as_str(), message_id.as_str()], |row| ColumnReader::of(row).parse_text())
}
