//! Reads and corrects the times by which chats are shown.
//! Spec: §6.8 "Order and read state"

use messaging_core::time::Ms;
use messaging_store::{StoreError, StoreReader, StoreTx, params};

use super::{ChatMessageRow, ChatTable};
use crate::store::columns::{ColumnReader, to_db_integer};
use crate::store::rooms::RoomKey;

/// Returns the time of a room's newest message or copy before `limit`.
pub(crate) fn newest_time_before(
    view: &StoreReader<'_>,
    room: &RoomKey,
    limit: Ms,
) -> Result<Option<Ms>, StoreError> {
    let mut newest = None;
    for table in ChatTable::BOTH {
        let sql = format!(
            "SELECT max(at) FROM {} WHERE room_kind = ?1 AND room_id = ?2 AND at < ?3",
            table.name()
        );
        let found = view.row(&sql, params![room.kind(), room.id(), limit.as_i64()], |row| {
            ColumnReader::of(row).ms_or_none()
        })?;
        newest = newest.max(found.flatten());
    }
    Ok(newest)
}

/// Marks a new, unread message as late if it stands above one that the person had already read or written.
pub(super) fn mark_if_late(tx: &mut StoreTx<'_>, row: &ChatMessageRow) -> Result<(), StoreError> {
    if row.notice || !row.is_unread(0) {
        return Ok(());
    }

    // The limit keeps a long backlog from taking quadratic time.
    let has_later = |table: ChatTable, is_read: &str| {
        format!(
            "EXISTS (SELECT 1 FROM (SELECT seq, direction, read_seq, notice FROM {} WHERE room_kind = ?1 AND room_id = ?2
                                  AND (at, id) > (?3, ?4) ORDER BY at, id LIMIT 200)
                 WHERE NOT notice AND (direction = 'out' OR read_seq IS NOT NULL OR {is_read}))",
            table.name()
        )
    };
    let sql = format!(
        "UPDATE {} SET late = 1 WHERE seq = ?5 AND ({} OR {})",
        row.table().name(),
        has_later(
            ChatTable::Originals,
            "seq <= (SELECT up_to FROM read_cursors WHERE room = ?1 || ':' || ?2)"
        ),
        has_later(ChatTable::Copies, "FALSE"),
    );
    tx.execute(
        &sql,
        params![
            row.room.kind(),
            row.room.id(),
            row.at.as_i64(),
            row.id.as_str(),
            to_db_integer(row.seq)
        ],
    )
    .map(drop)
}

/// Corrects the time of a message that this device wrote with a wrong clock.
pub(crate) fn set_time(tx: &mut StoreTx<'_>, id: &str, at: Ms) -> Result<(), StoreError> {
    tx.execute("UPDATE lines SET at = ?2 WHERE id = ?1", params![id, at.as_i64()]).map(drop)
}

/// Returns the message that a room shows last, without the copies.
pub(crate) fn newest(
    view: &StoreReader<'_>,
    room: &RoomKey,
) -> Result<Option<ChatMessageRow>, StoreError> {
    let condition = "room_kind = ?1 AND room_id = ?2 ORDER BY at DESC, id DESC LIMIT 1";
    view.row(&ChatTable::Originals.select(condition), params![room.kind(), room.id()], super::read)
}
