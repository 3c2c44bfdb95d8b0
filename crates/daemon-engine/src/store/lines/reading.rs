//! Records which chat messages the person has read.
//! Spec: §6.8 "Order and read state"
//!
//! A room's cursor covers its originals up to a sequence number. Copies, and originals beyond the cursor, are marked one
//! by one. Each mark takes a change number, so that it reaches the linked devices.

use messaging_store::{StoreError, StoreReader, StoreTx, params};
use serde_json::json;

use super::{ChatMessageRow, ChatTable, read};
use crate::store::columns::{ColumnReader, to_db_integer};
use crate::store::kv;
use crate::store::rooms::{self, RoomKey};

/// The messages to mark.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ReadScope<'a> {
    UpTo(u64),
    Only(&'a [u64]),
}

/// Returns the SQL source of the unread messages of the room `?1`, `?2`.
fn unread_rows(table: ChatTable) -> String {
    unread_rows_after(table, "0")
}

/// Like [`unread_rows`], after the sequence number that an SQL expression gives.
pub(super) fn unread_rows_after(table: ChatTable, after: &str) -> String {
    let name = table.name();
    let cursor = match table {
        ChatTable::Originals => {
            "coalesce((SELECT up_to FROM read_cursors WHERE room = ?1 || ':' || ?2), 0)"
        }
        ChatTable::Copies => "0",
    };
    format!(
        "{name} INDEXED BY {name}_unmarked WHERE room_kind = ?1 AND room_id = ?2
         AND direction = 'in' AND read_seq IS NULL AND seq > max({cursor}, {after}) AND {}",
        table.visible()
    )
}

/// Returns the unread message that a table stored first.
fn first_unread(
    view: &StoreReader<'_>,
    table: ChatTable,
    room: &RoomKey,
) -> Result<Option<ChatMessageRow>, StoreError> {
    let sql =
        format!("SELECT {} FROM {} ORDER BY seq LIMIT 1", table.columns(), unread_rows(table));
    view.row(&sql, params![room.kind(), room.id()], read)
}

/// Returns the unread message that stands first in the order of time.
pub(crate) fn earliest_unread(
    view: &StoreReader<'_>,
    table: ChatTable,
    room: &RoomKey,
) -> Result<Option<ChatMessageRow>, StoreError> {
    let sql =
        format!("SELECT {} FROM {} ORDER BY +at, id LIMIT 1", table.columns(), unread_rows(table));
    view.row(&sql, params![room.kind(), room.id()], read)
}

/// Marks a room's unread messages in `scope`. Call [`advance_cursor`] afterwards.
pub(crate) fn mark_read(
    tx: &mut StoreTx<'_>,
    table: ChatTable,
    room: &RoomKey,
    scope: ReadScope<'_>,
) -> Result<(), StoreError> {
    let (condition, value) = match scope {
        ReadScope::UpTo(seq) => ("seq <= CAST(?3 AS INTEGER)", json!(to_db_integer(seq))),
        ReadScope::Only(seqs) => ("seq IN (SELECT value FROM json_each(?3))", json!(seqs)),
    };
    let sql = format!(
        "UPDATE {} SET read_seq = ?4 + number
         FROM (SELECT seq AS marked, row_number() OVER (ORDER BY seq) AS number FROM {} AND {condition}) WHERE seq = marked",
        table.name(),
        unread_rows(table)
    );

    let counter = kv::get_number(tx, kv::CHAT_SEQ)?;
    let marked = tx.execute(
        &sql,
        params![room.kind(), room.id(), value.to_string(), to_db_integer(counter)],
    )?;
    if marked > 0 {
        rooms::forget_unread_count(tx, room)?;
        kv::set(tx, kv::CHAT_SEQ, &(counter + marked as u64).to_string())?;
    }
    Ok(())
}

/// Moves a room's cursor past the marked originals that follow it, because a client that follows only the specification knows only the cursor.
pub(crate) fn advance_cursor(tx: &mut StoreTx<'_>, room: &RoomKey) -> Result<(), StoreError> {
    let end = first_unread(tx, ChatTable::Originals, room)?.map_or(u64::MAX, |row| row.seq);
    let last_read = tx.row(
        "SELECT seq FROM lines WHERE room_kind = ?1 AND room_id = ?2 AND seq < ?3 ORDER BY seq \
         DESC LIMIT 1",
        params![room.kind(), room.id(), to_db_integer(end)],
        |row| ColumnReader::of(row).count(),
    )?;
    last_read.map_or(Ok(()), |seq| rooms::mark_read(tx, room, seq))
}
