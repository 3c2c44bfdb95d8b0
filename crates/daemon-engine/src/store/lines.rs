//! `lines` and `copied_lines`: the chat messages, and the copies from linked devices. One counter numbers both in the
//! order in which this device stored them.
//! Spec: §6.8 "Transcript", "Order and read state"
//!
//! Each message's text is folded for search, then indexed in
//! `lines_found`, which only this module maintains.

mod deletion;
mod pages;
mod reading;
mod reindexing;
mod search;
mod times;
mod unread_counts;

use messaging_core::code::Code;
use messaging_core::file::StoredFile;
use messaging_core::ids::{Label, MachineId, PersonId, SessionName, Ulid};
use messaging_core::time::Ms;
use messaging_ipc::shapes::{CopySource, Direction, LineState};
use messaging_store::{Row, StoreError, StoreReader, StoreTx, params};

use super::columns::{ColumnReader, ColumnResult, to_db_integer};
use super::kv;
use super::rooms::RoomKey;
use crate::access::Permit;

pub(crate) use deletion::{
    ChatUsage, deleted_from, dms_with_deletions, erase, forget_left, forget_old, forget_room,
    oldest_time, usage,
};
pub(crate) use pages::{
    ChatPageStart, ChatSelection, changed_after, count_copies, for_each_change, has_copies,
    has_own_change, page, page_by_time, select, thread_of, without_empty_copies,
};
pub(crate) use reading::{ReadScope, advance_cursor, earliest_unread, mark_read};
pub(crate) use reindexing::reindex_next_batch;
pub(crate) use search::{ChatScanBudget, ChatSearchTerms, find};
pub(crate) use times::{newest, newest_time_before, set_time};
pub(crate) use unread_counts::{
    count_all_unread, count_unread, forget_unread_counts, save_unread_counts,
};

/// A chat message.
#[derive(Clone, Debug)]
pub(crate) struct ChatMessageRow {
    pub(crate) id: Ulid,
    /// The message's local sequence number.
    pub(crate) seq: u64,
    /// The sequence number of the message's latest change.
    pub(crate) change_seq: u64,
    pub(crate) room: RoomKey,
    pub(crate) person: PersonId,
    pub(crate) device: MachineId,
    pub(crate) label: Option<Label>,
    pub(crate) agent: Option<SessionName>,
    pub(crate) direction: Direction,
    pub(crate) text: String,
    pub(crate) files: Vec<StoredFile>,
    /// The first message of its thread.
    pub(crate) thread: Option<Ulid>,
    /// Whether the daemon itself wrote the message.
    pub(crate) notice: bool,
    pub(crate) truncated: bool,
    pub(crate) state: Option<LineState>,
    pub(crate) refused: Vec<PersonId>,
    pub(crate) at: Ms,
    /// When its retention began. For a copy, that is when it was written.
    pub(crate) filed_at: Ms,
    /// The change number with which it was marked as read. The room's read cursor may cover an original without one.
    pub(crate) read_seq: Option<u64>,
    pub(crate) copied_from: Option<CopySource>,
    /// Why a copied message was refused. An original's reason is in `line_copies`.
    pub(crate) code: Option<Code>,
    /// Whether it arrived after a later message was read or written. The store sets this.
    pub(crate) is_late: bool,
}

impl ChatMessageRow {
    pub(crate) fn table(&self) -> ChatTable {
        if self.copied_from.is_some() { ChatTable::Copies } else { ChatTable::Originals }
    }

    /// Returns the number of its latest change, including being read.
    pub(crate) fn position(&self) -> u64 {
        self.change_seq.max(self.read_seq.unwrap_or(0))
    }

    /// Whether the person has yet to read it, given its room's read cursor.
    pub(crate) fn is_unread(&self, cursor: u64) -> bool {
        self.direction == Direction::In
            && self.read_seq.is_none()
            && (self.copied_from.is_some() || self.seq > cursor)
    }
}

/// A table of chat messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ChatTable {
    /// The messages whose author's signature this device has verified.
    Originals,
    /// The messages that a linked device has reported.
    Copies,
}

impl ChatTable {
    pub(crate) const BOTH: &[Self] = &[Self::Originals, Self::Copies];

    /// Returns the tables that a caller sees.
    pub(crate) const fn shown(with_copies: bool) -> &'static [Self] {
        if with_copies { Self::BOTH } else { &[Self::Originals] }
    }

    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Originals => "lines",
            Self::Copies => "copied_lines",
        }
    }

    /// Returns the SQL condition for the visible rows. An original hides the copy with its id and author.
    pub(super) const fn visible(self) -> &'static str {
        match self {
            Self::Originals => "1",
            Self::Copies => {
                "NOT EXISTS (SELECT 1 FROM lines WHERE lines.id = copied_lines.id AND +lines.person = copied_lines.person)"
            }
        }
    }

    /// Returns the columns for [`read`].
    fn columns(self) -> String {
        match self {
            Self::Originals => format!("{COLUMNS}, NULL, NULL, NULL, late"),
            Self::Copies => format!("{COLUMNS}, source, source_label, code, late"),
        }
    }

    /// Returns the query for the visible rows that meet a condition, which may end with an order and a limit.
    fn select(self, condition: &str) -> String {
        format!(
            "SELECT {} FROM {} WHERE {} AND {condition}",
            self.columns(),
            self.name(),
            self.visible()
        )
    }
}

const COLUMNS: &str = "id, seq, change_seq, room_kind, room_id, person, device, label, agent, direction, text, thread,
    notice, truncated, state, refused, at, filed_at, files, read_seq";

fn read(row: &Row<'_>) -> ColumnResult<ChatMessageRow> {
    let mut columns = ColumnReader::of(row);
    Ok(ChatMessageRow {
        id: columns.parse_text()?,
        seq: columns.count()?,
        change_seq: columns.count()?,
        room: columns.room()?,
        person: columns.parse_text()?,
        device: columns.parse_text()?,
        label: columns.parse_text_or_none()?,
        agent: columns.parse_text_or_none()?,
        direction: columns.variant(parse_direction)?,
        text: columns.text()?,
        thread: columns.parse_text_or_none()?,
        notice: columns.flag()?,
        truncated: columns.flag()?,
        state: columns.variant_or_none(parse_state)?,
        refused: columns.json_or_none()?.unwrap_or_default(),
        at: columns.ms()?,
        filed_at: columns.ms()?,
        files: columns.json_or_none()?.unwrap_or_default(),
        read_seq: columns.row_id_or_none()?.map(i64::unsigned_abs),
        copied_from: match (columns.parse_text_or_none()?, columns.parse_text_or_none()?) {
            (Some(device), Some(label)) => Some(CopySource::new(device, label)),
            _ => None,
        },
        code: columns.text_or_none()?.as_deref().and_then(Code::parse),
        is_late: columns.flag()?,
    })
}

/// Allocates the next change sequence number. Numbers are never reused, even after deletions.
pub(crate) fn next_seq(tx: &mut StoreTx<'_>) -> Result<u64, StoreError> {
    let seq = kv::get_number(tx, kv::CHAT_SEQ)? + 1;
    kv::set(tx, kv::CHAT_SEQ, &seq.to_string())?;
    Ok(seq)
}

/// Inserts a chat message, and indexes it under the folded text `fold`.
pub(crate) fn insert(
    tx: &mut StoreTx<'_>,
    row: &Permit<'_, ChatMessageRow>,
    fold: &str,
) -> Result<(), StoreError> {
    let indexed_text = search::to_index_form(fold);
    let files = list_text(&row.files)?;
    let table = row.table().name();
    let source = row.copied_from.as_ref();
    let (copy_columns, copy_values) = match source {
        Some(_) => (", source, source_label, code", ", ?21, ?22, ?23"),
        None => ("", ""),
    };

    tx.execute(
        &format!(
            "INSERT INTO {table} ({COLUMNS}{copy_columns}, fold, bytes)
             VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11, ?12, ?13, ?14, ?15, ?16, ?17, ?18, ?19, ?20{copy_values}, ?24, ?25)"
        ),
        params![
            row.id.as_str(),
            to_db_integer(row.seq),
            to_db_integer(row.change_seq),
            row.room.kind(),
            row.room.id(),
            row.person.as_str(),
            row.device.as_str(),
            row.label.as_ref().map(Label::as_str),
            row.agent.as_ref().map(SessionName::as_str),
            direction_name(row.direction),
            row.text,
            row.thread.as_ref().map(Ulid::as_str),
            row.notice,
            row.truncated,
            row.state.map(state_name),
            list_text(&row.refused)?,
            row.at.as_i64(),
            row.filed_at.as_i64(),
            files,
            row.read_seq.map(to_db_integer),
            source.map(|source| source.device.as_str()),
            source.map(|source| source.label.as_str()),
            row.code.map(Code::as_str),
            indexed_text,
            to_db_integer((row.text.len() + files.as_ref().map_or(0, String::len)) as u64)
        ],
    )?;
    tx.execute(
        &format!("INSERT INTO {table}_found (rowid, fold) VALUES (?1, ?2)"),
        params![to_db_integer(row.seq), indexed_text],
    )?;
    unread_counts::forget_hidden_copies(tx, row)?;
    times::mark_if_late(tx, row)
}

/// Returns the chat message with this `id`.
pub(crate) fn get(view: &StoreReader<'_>, id: &Ulid) -> Result<Option<ChatMessageRow>, StoreError> {
    get_in(view, &[ChatTable::Originals], id)
}

/// Returns the message with this `id` from the first of the tables that has one.
pub(crate) fn get_in(
    view: &StoreReader<'_>,
    tables: &[ChatTable],
    id: &Ulid,
) -> Result<Option<ChatMessageRow>, StoreError> {
    Ok(with_id(view, tables, id)?.into_iter().next())
}

/// Returns the messages with this `id`. There are several only if their authors differ.
pub(crate) fn with_id(
    view: &StoreReader<'_>,
    tables: &[ChatTable],
    id: &Ulid,
) -> Result<Vec<ChatMessageRow>, StoreError> {
    let mut rows = Vec::new();
    for table in tables {
        rows.extend(view.rows(&table.select("id = ?1"), params![id.as_str()], read)?);
    }
    Ok(rows)
}

/// Stores a chat message's delivery state and its new change number.
pub(crate) fn set_state(tx: &mut StoreTx<'_>, row: &ChatMessageRow) -> Result<(), StoreError> {
    let table = row.table().name();
    let code = if row.copied_from.is_some() { "code = ?2," } else { "" };
    tx.execute(
        &format!(
            "UPDATE {table} SET {code} state = ?3, refused = ?4, change_seq = ?5 WHERE seq = ?1"
        ),
        params![
            to_db_integer(row.seq),
            row.code.map(Code::as_str),
            row.state.map(state_name),
            list_text(&row.refused)?,
            to_db_integer(row.change_seq)
        ],
    )?;
    Ok(())
}

/// Returns the channel notes that contain a person's id.
pub(crate) fn notices_mentioning(
    view: &StoreReader<'_>,
    person: &PersonId,
) -> Result<Vec<ChatMessageRow>, StoreError> {
    view.rows(
        &ChatTable::Originals.select(
            "notice AND seq IN (SELECT rowid FROM lines_found WHERE lines_found MATCH ?1) ORDER BY seq"
        ),
        params![format!("\"{person}\"")],
        read,
    )
}

/// Stores a chat message's new text and change number, and reindexes it under `fold`.
pub(crate) fn set_text(
    tx: &mut StoreTx<'_>,
    row: &ChatMessageRow,
    fold: &str,
) -> Result<(), StoreError> {
    let bytes = row.text.len() + list_text(&row.files)?.map_or(0, |files| files.len());
    tx.execute(
        "UPDATE lines SET text = ?2, bytes = ?3, change_seq = ?4 WHERE seq = ?1",
        params![
            to_db_integer(row.seq),
            row.text,
            to_db_integer(bytes as u64),
            to_db_integer(row.change_seq)
        ],
    )?;
    reindexing::replace_entry(tx, row, fold)
}

fn list_text(list: &[impl serde::Serialize]) -> Result<Option<String>, StoreError> {
    (!list.is_empty())
        .then(|| serde_json::to_string(list).map_err(|_| StoreError::Other))
        .transpose()
}

fn direction_name(direction: Direction) -> &'static str {
    match direction {
        Direction::In => "in",
        Direction::Out => "out",
    }
}

fn parse_direction(word: &str) -> Option<Direction> {
    [Direction::In, Direction::Out].into_iter().find(|direction| direction_name(*direction) == word)
}

/// Returns the stored name of a chat message's delivery state, which a copy's state shares.
pub(super) fn state_name(state: LineState) -> &'static str {
    match state {
        LineState::Sent => "sent",
        LineState::Held => "held",
        LineState::Delivered => "delivered",
        LineState::Refused => "refused",
    }
}

fn parse_state(word: &str) -> Option<LineState> {
    [LineState::Sent, LineState::Held, LineState::Delivered, LineState::Refused]
        .into_iter()
        .find(|state| state_name(*state) == word)
}
