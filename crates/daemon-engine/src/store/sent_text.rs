//! `sent_text`: the content of the messages that this device's agents sent. Each is kept for the
//! person to read, for as long as its delivery record exists.
//! Spec: §8.8
//!
//! This is a separate table because the delivery record changes with every stage, while a message
//! of half a mebibyte should be written only once.

use messaging_core::ids::Ulid;
use messaging_store::{StoreError, StoreReader, StoreTx, params};
use serde_json::Value;

use super::columns::ColumnReader;

/// Stores the A2A message (JSON text) that was sent as envelope `id`.
pub(crate) fn insert(tx: &mut StoreTx<'_>, id: &Ulid, message: &str) -> Result<(), StoreError> {
    tx.execute(
        "INSERT INTO sent_text (id, message) VALUES (?1, ?2)",
        params![id.as_str(), message],
    )?;
    Ok(())
}

/// Returns the message that was sent as envelope `id`, if it was stored.
pub(crate) fn get(view: &StoreReader<'_>, id: &Ulid) -> Result<Option<Value>, StoreError> {
    view.row("SELECT message FROM sent_text WHERE id = ?1", params![id.as_str()], |row| {
        ColumnReader::of(row).any_json()
    })
}

/// Deletes at most `most` messages whose delivery records were deleted.
pub(crate) fn delete_orphaned(tx: &mut StoreTx<'_>, most: u32) -> Result<usize, StoreError> {
    tx.execute(
        "DELETE FROM sent_text WHERE rowid IN (
           SELECT rowid FROM sent_text WHERE NOT EXISTS (SELECT 1 FROM sent WHERE sent.id = sent_text.id) LIMIT ?1)",
        params![most],
    )
}
