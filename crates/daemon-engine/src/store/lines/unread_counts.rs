//! Counts unread chat messages. `unread_counts` saves a large count, so that only later messages need counting.
//! Spec: §6.8 "Order and read state"
//!
//! Reading, deleting or hiding a message drops its room's saved count.

use messaging_store::{StoreError, StoreReader, StoreTx, params};

use super::reading::unread_rows_after;
use super::{ChatMessageRow, ChatTable};
use crate::store::columns::{ColumnReader, to_db_integer};
use crate::store::read_lock::with_read_lock;
use crate::store::rooms::{self, RoomKey};
use crate::store::{channels, kv};

/// The number of unread messages from which a count is worth saving.
const SAVE_FROM: u64 = 50;

/// Counts a room's unread messages.
pub(crate) fn count_unread(
    view: &StoreReader<'_>,
    tables: &[ChatTable],
    room: &RoomKey,
) -> Result<u64, StoreError> {
    let mut total = 0;
    for table in tables {
        let (saved, later) = count_saved_and_later(view, *table, room)?;
        total += saved + later;
    }
    Ok(total)
}

/// Counts the unread originals of all rooms.
pub(crate) fn count_all_unread(view: &StoreReader<'_>) -> Result<u64, StoreError> {
    let table = ChatTable::Originals;
    let rooms = list_rooms(view, table)?;
    with_read_lock(view, || rooms.iter().map(|room| count_unread(view, &[table], room)).sum())
}

/// Drops every saved count. A start must do so, because an older version does not keep them true.
pub(crate) fn forget_unread_counts(tx: &mut StoreTx<'_>) -> Result<(), StoreError> {
    if tx.row("SELECT 1 FROM unread_counts LIMIT 1", (), |_| Ok(()))?.is_some() {
        tx.execute("DELETE FROM unread_counts", ())?;
    }
    Ok(())
}

/// Saves the count of each room that has many unread messages after its saved one.
pub(crate) fn save_unread_counts(tx: &mut StoreTx<'_>) -> Result<(), StoreError> {
    let up_to = to_db_integer(kv::get_number(tx, kv::CHAT_SEQ)?);
    for table in ChatTable::BOTH {
        for room in list_rooms(tx, *table)? {
            let (saved, later) = count_saved_and_later(tx, *table, &room)?;
            if later >= SAVE_FROM {
                tx.execute(
                    "INSERT OR REPLACE INTO unread_counts (room, source, up_to, count) VALUES \
                     (?1, ?2, ?3, ?4)",
                    params![room.to_string(), table.name(), up_to, to_db_integer(saved + later)],
                )?;
            }
        }
    }
    Ok(())
}

/// Drops the count of the copies that a new original hides.
pub(super) fn forget_hidden_copies(
    tx: &mut StoreTx<'_>,
    row: &ChatMessageRow,
) -> Result<(), StoreError> {
    if row.table() == ChatTable::Originals {
        let sql = "SELECT room_kind, room_id FROM copied_lines WHERE id = ?1";
        for room in tx.rows(sql, [row.id.as_str()], |copy| ColumnReader::of(copy).room())? {
            rooms::forget_unread_count(tx, &room)?;
        }
    }
    Ok(())
}

fn count_saved_and_later(
    view: &StoreReader<'_>,
    table: ChatTable,
    room: &RoomKey,
) -> Result<(u64, u64), StoreError> {
    let sql = format!(
        "SELECT coalesce(saved.count, 0), (SELECT count(*) FROM {})
         FROM (SELECT 1) LEFT JOIN unread_counts AS saved ON saved.room = ?1 || ':' || ?2 AND saved.source = ?3",
        unread_rows_after(table, "coalesce(saved.up_to, 0)")
    );
    let counts = view.row(&sql, params![room.kind(), room.id(), table.name()], |row| {
        let mut columns = ColumnReader::of(row);
        Ok((columns.count()?, columns.count()?))
    })?;
    Ok(counts.unwrap_or_default())
}

fn list_rooms(view: &StoreReader<'_>, table: ChatTable) -> Result<Vec<RoomKey>, StoreError> {
    let direct = rooms::dm_persons(view, table)?.into_iter().map(RoomKey::Dm);
    Ok(direct.chain(channels::ids(view)?.into_iter().map(RoomKey::Channel)).collect())
}
