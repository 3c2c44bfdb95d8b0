//! Pages through a room or a thread, selects messages across rooms, and lists the changes after a sequence number.
//! Spec: §8.2 `conv.read`, "Resuming", §6.8

use messaging_core::ids::{MachineId, SessionName, Ulid};
use messaging_core::time::Ms;
use messaging_store::{StoreError, StoreReader, params};

use super::{ChatMessageRow, ChatTable, read};
use crate::store::columns::{ColumnReader, to_db_integer};
use crate::store::rooms::RoomKey;

/// A page's starting point and direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ChatPageStart {
    /// The latest messages before a sequence number.
    Before(u64),
    /// The earliest messages after a sequence number.
    After(u64),
}

/// [`ChatMessageRow::position`], written as in its indexes.
const POSITION: &str = "max(change_seq, coalesce(read_seq, 0))";

/// Returns the SQL condition for the room `?1`, `?2`, or for its thread `?3`.
fn room_condition(table: ChatTable, thread: Option<&Ulid>) -> String {
    match thread {
        None => "room_kind = ?1 AND room_id = ?2".to_owned(),
        // A thread's first message does not refer to itself. The plus signs keep SQLite from scanning the room.
        Some(_) => format!(
            "seq IN (SELECT seq FROM {} WHERE thread = ?3 OR id = ?3) AND +room_kind = ?1 AND \
             +room_id = ?2",
            table.name()
        ),
    }
}

/// Returns at most `limit` messages of a room or one of its threads in the order of arrival, nearest to the start first.
pub(crate) fn page(
    view: &StoreReader<'_>,
    tables: &[ChatTable],
    room: &RoomKey,
    thread: Option<&Ulid>,
    start: ChatPageStart,
    limit: u32,
) -> Result<Vec<ChatMessageRow>, StoreError> {
    let (comparison, seq, order) = match start {
        ChatPageStart::Before(seq) => ("<", seq, "DESC"),
        ChatPageStart::After(seq) => (">", seq, "ASC"),
    };

    let mut rows = Vec::new();
    for table in tables {
        let in_room = room_condition(*table, thread);
        rows.extend(view.rows(
            &table.select(&format!(
                "{in_room} AND seq {comparison} ?4 ORDER BY seq {order} LIMIT ?5"
            )),
            params![room.kind(), room.id(), thread.map(Ulid::as_str), to_db_integer(seq), limit],
            read,
        )?);
    }

    rows.sort_by_key(|row| row.seq.abs_diff(seq));
    rows.truncate(limit as usize);
    Ok(rows)
}

/// Like [`page`], in the order of their times. The start stands for the time of the first message
/// that has its number (`Before`) or a later one.
pub(crate) fn page_by_time(
    view: &StoreReader<'_>,
    tables: &[ChatTable],
    room: &RoomKey,
    thread: Option<&Ulid>,
    start: ChatPageStart,
    limit: u32,
) -> Result<Vec<ChatMessageRow>, StoreError> {
    let (comparison, previous, order) = match start {
        ChatPageStart::Before(seq) => ("<", seq.saturating_sub(1), "DESC"),
        ChatPageStart::After(seq) => (">=", seq, "ASC"),
    };
    let first = match start {
        ChatPageStart::Before(u64::MAX) => None,
        _ => page(view, tables, room, None, ChatPageStart::After(previous), 1)?.pop(),
    };
    let at = first.as_ref().map_or(i64::MAX, |row| row.at.as_i64());
    let id = first.as_ref().map_or("", |row| row.id.as_str());

    let mut rows = Vec::new();
    for table in tables {
        let in_room = room_condition(*table, thread);
        rows.extend(view.rows(
            &table.select(&format!(
                "{in_room} AND (at, id) {comparison} (?4, ?5) ORDER BY at {order}, id {order} \
                 LIMIT ?6"
            )),
            params![room.kind(), room.id(), thread.map(Ulid::as_str), at, id, limit],
            read,
        )?);
    }

    rows.sort_by_key(|row| (row.at, row.id));
    if matches!(start, ChatPageStart::Before(_)) {
        rows.reverse();
    }
    rows.truncate(limit as usize);
    Ok(rows)
}

/// Leaves out the table of copies if it is empty, which saves queries for every room.
pub(crate) fn without_empty_copies<'a>(
    view: &StoreReader<'_>,
    tables: &'a [ChatTable],
) -> Result<&'a [ChatTable], StoreError> {
    let first_copy = view.row("SELECT 1 FROM copied_lines LIMIT 1", (), |_| Ok(()))?;
    Ok(if first_copy.is_some() { tables } else { &[ChatTable::Originals] })
}

/// Whether a room, or any room, has copies.
pub(crate) fn has_copies(
    view: &StoreReader<'_>,
    room: Option<&RoomKey>,
) -> Result<bool, StoreError> {
    let condition = if room.is_some() { "room_kind = ?1 AND room_id = ?2" } else { "?2 IS NULL" };
    let sql = format!(
        "SELECT 1 FROM copied_lines WHERE {condition} AND {} LIMIT 1",
        ChatTable::Copies.visible()
    );
    Ok(view
        .row(&sql, params![room.map(RoomKey::kind), room.map(RoomKey::id)], |_| Ok(()))?
        .is_some())
}

/// Counts the copies in a room or one of its threads, without the daemons' own notes.
pub(crate) fn count_copies(
    view: &StoreReader<'_>,
    room: &RoomKey,
    thread: Option<&Ulid>,
) -> Result<u64, StoreError> {
    let table = ChatTable::Copies;
    let sql = format!(
        "SELECT count(*) FROM copied_lines WHERE {} AND {} AND notice = ?4",
        room_condition(table, thread),
        table.visible()
    );
    let count =
        view.row(&sql, params![room.kind(), room.id(), thread.map(Ulid::as_str), false], |row| {
            ColumnReader::of(row).count()
        })?;
    Ok(count.unwrap_or(0))
}

/// Returns the id of the first message in the thread of `line`, or `None` if the room has no
/// message in that thread.
pub(crate) fn thread_of(
    view: &StoreReader<'_>,
    tables: &[ChatTable],
    room: &RoomKey,
    line: &Ulid,
) -> Result<Option<Ulid>, StoreError> {
    if let Some(row) = super::with_id(view, tables, line)?.into_iter().find(|row| row.room == *room)
    {
        return Ok(row.thread.or(Some(row.id)));
    }

    // The thread's first message was deleted, or was written before this person joined.
    let reply = page(view, tables, room, Some(line), ChatPageStart::After(0), 1)?.pop();
    Ok(reply.and_then(|row| row.thread))
}

/// Messages of any room.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ChatSelection<'a> {
    /// Originals and copies whose id ends with this text.
    IdSuffix(&'a str),
    /// The person's own messages that some recipient has neither received nor refused.
    Undelivered,
    /// The messages of one agent of one device.
    ByAgent { device: &'a MachineId, agent: &'a SessionName, since: Ms },
}

/// Returns the newest `limit` selected messages of each table.
pub(crate) fn select(
    view: &StoreReader<'_>,
    selection: ChatSelection<'_>,
    limit: u32,
) -> Result<Vec<ChatMessageRow>, StoreError> {
    let newest = |table: ChatTable, condition: &str| {
        table.select(&format!("{condition} ORDER BY seq DESC LIMIT ?1"))
    };

    match selection {
        ChatSelection::IdSuffix(suffix) => {
            let mut rows = Vec::new();
            for table in ChatTable::BOTH {
                // The subquery reads only an index.
                let condition = format!(
                    "seq IN (SELECT seq FROM {} WHERE {})",
                    table.name(),
                    crate::store::columns::id_ends_with("?2")
                );
                rows.extend(view.rows(
                    &newest(*table, &condition),
                    params![limit, suffix],
                    read,
                )?);
            }
            Ok(rows)
        }
        ChatSelection::Undelivered => {
            let condition =
                "id IN (SELECT line_id FROM line_copies WHERE state IN ('sent', 'held'))
                AND state IN ('sent', 'held') AND agent IS NULL";
            view.rows(&newest(ChatTable::Originals, condition), params![limit], read)
        }
        ChatSelection::ByAgent { device, agent, since } => view.rows(
            &newest(ChatTable::Originals, "agent = ?2 AND device = ?3 AND at >= ?4"),
            params![limit, agent.as_str(), device.as_str(), since.as_i64()],
            read,
        ),
    }
}

/// Returns at most `limit` originals that changed after sequence number `since`, oldest change
/// first.
pub(crate) fn changed_after(
    view: &StoreReader<'_>,
    since: u64,
    limit: u32,
) -> Result<Vec<ChatMessageRow>, StoreError> {
    let sql = ChatTable::Originals.select("change_seq > ?1 ORDER BY change_seq LIMIT ?2");
    view.rows(&sql, params![to_db_integer(since), limit], read)
}

/// Visits the originals and copies that changed or were read after `position`, in that order, until `visit` returns false.
pub(crate) fn for_each_change(
    view: &StoreReader<'_>,
    mut position: u64,
    mut visit: impl FnMut(ChatMessageRow) -> Result<bool, StoreError>,
) -> Result<(), StoreError> {
    const BATCH: u32 = 32;

    loop {
        let mut rows = Vec::new();
        for table in ChatTable::BOTH {
            let sql = table.select(&format!("{POSITION} > ?1 ORDER BY {POSITION} LIMIT ?2"));
            rows.extend(view.rows(&sql, params![to_db_integer(position), BATCH], read)?);
        }
        if rows.is_empty() {
            return Ok(());
        }

        rows.sort_by_key(ChatMessageRow::position);
        for row in rows.into_iter().take(BATCH as usize) {
            position = row.position();
            if !visit(row)? {
                return Ok(());
            }
        }
    }
}

/// Whether the person has written or read a message since `position`, here or on a linked device.
pub(crate) fn has_own_change(view: &StoreReader<'_>, position: u64) -> Result<bool, StoreError> {
    let condition = format!("{POSITION} > ?1 AND (direction = 'out' OR read_seq IS NOT NULL)");
    let sql = format!(
        "SELECT 1 FROM lines WHERE {condition} UNION ALL SELECT 1 FROM copied_lines WHERE \
         {condition} LIMIT 1"
    );
    Ok(view.row(&sql, params![to_db_integer(position)], |_| Ok(()))?.is_some())
}
