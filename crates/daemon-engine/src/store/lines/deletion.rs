//! Deletes chat messages: in batches with their room, or by age.
//! Spec: §6.8 "Transcript", §8.5
//!
//! A message is removed from the search index before its row is deleted, because the index needs
//! the text to remove it. The message's notification is deleted too.

use messaging_core::time::Ms;
use messaging_ipc::methods::conv::DeletedMessages;
use messaging_store::{Row, StoreError, StoreReader, StoreTx, params};
use serde_json::json;

use super::{ChatMessageRow, ChatTable};
use crate::store::columns::{ColumnReader, ColumnResult, to_db_integer};
use crate::store::kv;
use crate::store::rooms::RoomKey;
use crate::store::tombstones::{self, Tombstone};

/// The number and the total size of some messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ChatUsage {
    pub(crate) messages: u64,
    pub(crate) bytes: u64,
}

/// Selects the rows whose numbers are in the JSON list `?1`.
const LISTED: &str = "seq IN (SELECT value FROM json_each(?1))";

fn read_seq(row: &Row<'_>) -> ColumnResult<u64> {
    ColumnReader::of(row).count()
}

/// Deletes messages with their index entries, delivery records and notifications.
fn forget(tx: &mut StoreTx<'_>, table: ChatTable, seqs: &[u64]) -> Result<usize, StoreError> {
    if seqs.is_empty() {
        return Ok(0);
    }
    kv::set(tx, kv::ERASED, "1")?;

    let name = table.name();
    let rows = format!("FROM {name} WHERE {LISTED}");
    let seqs = json!(seqs).to_string();
    let mut run = |sql: String| tx.execute(&sql, params![seqs]);

    run(format!(
        "INSERT INTO {name}_found ({name}_found, rowid, fold) SELECT 'delete', seq, fold {rows}"
    ))?;
    if table == ChatTable::Originals {
        run(format!(
            "DELETE FROM unconfirmed WHERE kind <> 'change'
               AND envelope_id IN (SELECT envelope_id FROM line_copies WHERE line_id IN (SELECT id {rows}))"
        ))?;
        run(format!("DELETE FROM line_copies WHERE line_id IN (SELECT id {rows})"))?;
        run(format!("DELETE FROM notices WHERE id IN (SELECT 'm_' || id {rows})"))?;
    }
    run(format!(
        "DELETE FROM unread_counts WHERE room IN (SELECT room_kind || ':' || room_id {rows})"
    ))?;
    run(format!("DELETE {rows}"))
}

/// Deletes a message and its copy for good.
pub(crate) fn erase(
    tx: &mut StoreTx<'_>,
    row: &ChatMessageRow,
    tombstone: Tombstone,
) -> Result<(), StoreError> {
    for table in ChatTable::BOTH {
        let sql = format!("SELECT seq FROM {} WHERE id = ?1 AND +person = ?2", table.name());
        let seqs = tx.rows(&sql, params![row.id.as_str(), row.person.as_str()], read_seq)?;
        forget(tx, *table, &seqs)?;
    }

    // An agent would otherwise be shown the note that takes the message's id.
    tx.execute(
        "DELETE FROM news WHERE id = ?1 AND kind = 'line' AND offered = 0",
        params![row.id.as_str()],
    )?;
    tombstones::put(tx, &row.id, &row.person, tombstone)
}

/// Like [`forget`], but leaves tombstones, and adds the messages to their rooms' counts of deleted ones.
fn count_and_forget(
    tx: &mut StoreTx<'_>,
    table: ChatTable,
    seqs: &[u64],
    now: Ms,
) -> Result<usize, StoreError> {
    let cursor = match table {
        ChatTable::Originals => {
            "coalesce((SELECT up_to FROM read_cursors WHERE room = room_kind || ':' || room_id), 0)"
        }
        ChatTable::Copies => "0",
    };
    let sql = format!(
        "INSERT INTO chat_deletions (room, count, unread)
         SELECT room_kind || ':' || room_id, count(*), sum(direction = 'in' AND read_seq IS NULL AND seq > {cursor})
         FROM {} WHERE {LISTED} AND NOT notice AND {} GROUP BY 1
         ON CONFLICT (room) DO UPDATE SET count = count + excluded.count, unread = unread + excluded.unread",
        table.name(),
        table.visible()
    );

    tx.execute(&sql, params![json!(seqs).to_string()])?;

    let sql = format!(
        "INSERT INTO tombstones (id, person, kind, until) SELECT id, person, 'deleted', ?2 FROM {} WHERE {LISTED} AND {}
         ON CONFLICT DO UPDATE SET kind = 'deleted', until = iif(kind = 'deleted', max(until, ?2), NULL)",
        table.name(),
        table.visible()
    );
    tx.execute(&sql, params![json!(seqs).to_string(), now.plus(tombstones::LIFETIME_MS).as_i64()])?;
    forget(tx, table, seqs)
}

/// Returns how many of a room's messages their age or a limit has deleted.
pub(crate) fn deleted_from(
    view: &StoreReader<'_>,
    room: &RoomKey,
) -> Result<Option<DeletedMessages>, StoreError> {
    view.row(
        "SELECT count, unread FROM chat_deletions WHERE room = ?1",
        params![room.to_string()],
        |row| {
            let mut columns = ColumnReader::of(row);
            let deleted = DeletedMessages { count: columns.count()?, unread: columns.count()? };
            Ok(deleted)
        },
    )
}

/// Lists the direct conversations from which messages were deleted.
pub(crate) fn dms_with_deletions(view: &StoreReader<'_>) -> Result<Vec<RoomKey>, StoreError> {
    view.rows("SELECT room FROM chat_deletions WHERE room LIKE 'dm:%'", (), |row| {
        ColumnReader::of(row).parse_text()
    })
}

/// Deletes at most `limit` of a room's messages and copies, oldest first.
pub(crate) fn forget_room(
    tx: &mut StoreTx<'_>,
    room: &RoomKey,
    limit: usize,
) -> Result<usize, StoreError> {
    let mut deleted_count = 0;
    for table in ChatTable::BOTH {
        let sql = format!(
            "SELECT seq FROM {} WHERE room_kind = ?1 AND room_id = ?2 ORDER BY seq LIMIT ?3",
            table.name()
        );
        let rest = to_db_integer((limit - deleted_count) as u64);
        let seqs = tx.rows(&sql, params![room.kind(), room.id(), rest], read_seq)?;
        deleted_count += forget(tx, *table, &seqs)?;
    }

    tx.execute("DELETE FROM chat_deletions WHERE room = ?1", params![room.to_string()])?;
    Ok(deleted_count)
}

/// Deletes at most `limit` messages of channels that this person has left.
pub(crate) fn forget_left(tx: &mut StoreTx<'_>, limit: usize) -> Result<usize, StoreError> {
    let mut deleted_count = 0;
    while deleted_count < limit {
        let left_channel = tx.row(
            "SELECT id FROM channels_left WHERE id NOT IN (SELECT id FROM channels)
               AND (EXISTS (SELECT 1 FROM lines WHERE room_kind = 'channel' AND room_id = channels_left.id)
                 OR EXISTS (SELECT 1 FROM copied_lines WHERE room_kind = 'channel' AND room_id = channels_left.id)) LIMIT 1",
            (),
            |row| ColumnReader::of(row).parse_text(),
        )?;
        let Some(id) = left_channel else { break };
        deleted_count += forget_room(tx, &RoomKey::Channel(id), limit - deleted_count)?;
    }
    Ok(deleted_count)
}

/// Returns when the retention of the oldest message or copy began.
pub(crate) fn oldest_time(view: &StoreReader<'_>) -> Result<Option<Ms>, StoreError> {
    let sql = "SELECT min(at) FROM (SELECT min(filed_at) AS at FROM lines UNION ALL SELECT \
               min(filed_at) FROM copied_lines)";
    Ok(view.row(sql, (), |row| ColumnReader::of(row).ms_or_none())?.flatten())
}

/// Deletes at most `limit` messages and copies whose retention began at or before `before`.
pub(crate) fn forget_old(
    tx: &mut StoreTx<'_>,
    before: Ms,
    limit: usize,
    now: Ms,
) -> Result<usize, StoreError> {
    let mut deleted_count = 0;
    // Copies go first, or one would reappear when its original is deleted.
    for table in [ChatTable::Copies, ChatTable::Originals] {
        let sql = format!(
            "SELECT seq FROM {} WHERE filed_at <= ?1 ORDER BY filed_at LIMIT ?2",
            table.name()
        );
        let rest = to_db_integer((limit - deleted_count) as u64);
        let seqs = tx.rows(&sql, params![before.as_i64(), rest], read_seq)?;
        deleted_count += count_and_forget(tx, table, &seqs, now)?;
    }
    Ok(deleted_count)
}

/// Returns the SQL source of the messages of the sender `?1`: an original's author, or a copy's linked device.
const fn rows_of_sender(table: ChatTable) -> &'static str {
    match table {
        ChatTable::Originals => "lines WHERE person = ?1",
        ChatTable::Copies => "copied_lines WHERE source = ?1",
    }
}

/// Measures one sender's messages. Cost: linear in their number.
pub(crate) fn usage(
    view: &StoreReader<'_>,
    table: ChatTable,
    sender: &str,
) -> Result<ChatUsage, StoreError> {
    let sql = format!("SELECT count(*), coalesce(sum(bytes), 0) FROM {}", rows_of_sender(table));
    let usage = view.row(&sql, params![sender], |row| {
        let mut columns = ColumnReader::of(row);
        Ok(ChatUsage { messages: columns.count()?, bytes: columns.count()? })
    })?;
    Ok(usage.unwrap_or_default())
}
