//! The database's room keys, and the person's read position in each room (`read_cursors`).
//! Spec: §6.8 "Order and read state", §8.8
//!
//! A channel is keyed by its id, so that no row depends on its local name.

use std::fmt;
use std::str::FromStr;

use messaging_core::code::Failure;
use messaging_core::ids::{PersonId, SessionName, Ulid};
use messaging_core::time::Ms;
use messaging_store::{StoreError, StoreReader, StoreTx, params};

use super::columns::{ColumnReader, to_db_integer};
use super::lines::ChatTable;

/// A direct conversation or a channel.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RoomKey {
    /// A direct conversation with a person.
    Dm(PersonId),
    /// A channel, by its id.
    Channel(Ulid),
}

impl RoomKey {
    /// Returns the room's kind: `dm` or `channel`.
    pub(crate) fn kind(&self) -> &'static str {
        match self {
            Self::Dm(_) => "dm",
            Self::Channel(_) => "channel",
        }
    }

    /// Returns the person's or the channel's id.
    pub(crate) fn id(&self) -> &str {
        match self {
            Self::Dm(person) => person.as_str(),
            Self::Channel(id) => id.as_str(),
        }
    }
}

impl fmt::Display for RoomKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.kind(), self.id())
    }
}

impl FromStr for RoomKey {
    type Err = Failure;

    fn from_str(text: &str) -> Result<Self, Failure> {
        match text.split_once(':') {
            Some(("dm", person)) => PersonId::parse(person).map(Self::Dm),
            Some(("channel", id)) => Ulid::parse(id).map(Self::Channel),
            _ => Err(Failure::invalid("room")),
        }
    }
}

/// The conversation that a notification comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum NoticeOrigin {
    /// A room.
    Room(RoomKey),
    /// A conversation with a person's agent.
    Agent(PersonId, SessionName),
}

impl fmt::Display for NoticeOrigin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Room(room) => room.fmt(f),
            Self::Agent(person, agent) => write!(f, "agent:{person}/{agent}"),
        }
    }
}

impl FromStr for NoticeOrigin {
    type Err = Failure;

    fn from_str(text: &str) -> Result<Self, Failure> {
        let Some(address) = text.strip_prefix("agent:") else {
            return text.parse().map(Self::Room);
        };
        let (person, agent) = address.split_once('/').ok_or(Failure::invalid("room"))?;
        Ok(Self::Agent(PersonId::parse(person)?, SessionName::parse(agent)?))
    }
}

/// Returns the person's read cursor in a room, initially 0.
pub(crate) fn read_up_to(view: &StoreReader<'_>, room: &RoomKey) -> Result<u64, StoreError> {
    let cursor = view.row(
        "SELECT up_to FROM read_cursors WHERE room = ?1",
        params![room.to_string()],
        |row| ColumnReader::of(row).count(),
    )?;
    Ok(cursor.unwrap_or_default())
}

/// Moves a room's cursor forward; it never goes back.
pub(crate) fn mark_read(
    tx: &mut StoreTx<'_>,
    room: &RoomKey,
    up_to: u64,
) -> Result<(), StoreError> {
    tx.execute(
        "INSERT INTO read_cursors (room, up_to) VALUES (?1, ?2)
         ON CONFLICT (room) DO UPDATE SET up_to = excluded.up_to WHERE excluded.up_to > up_to",
        params![room.to_string(), to_db_integer(up_to)],
    )?;
    forget_unread_count(tx, room)
}

/// Deletes the read cursor of a deleted room.
pub(crate) fn forget_cursor(tx: &mut StoreTx<'_>, room: &RoomKey) -> Result<(), StoreError> {
    tx.execute("DELETE FROM read_cursors WHERE room = ?1", params![room.to_string()])?;
    forget_unread_count(tx, room)
}

/// Drops a room's saved count of unread messages, so that they are counted again.
pub(super) fn forget_unread_count(tx: &mut StoreTx<'_>, room: &RoomKey) -> Result<(), StoreError> {
    tx.execute("DELETE FROM unread_counts WHERE room = ?1", params![room.to_string()]).map(drop)
}

/// Returns the persons who have a direct conversation here. Cost: one lookup per person, regardless
/// of the number of messages.
pub(crate) fn dm_persons(
    view: &StoreReader<'_>,
    table: ChatTable,
) -> Result<Vec<PersonId>, StoreError> {
    view.rows(
        &format!(
            "WITH RECURSIVE rooms (found) AS (
           SELECT min(room_id) FROM {name} WHERE room_kind = 'dm'
           UNION ALL
           SELECT (SELECT min(room_id) FROM {name} WHERE room_kind = 'dm' AND room_id > rooms.found)
           FROM rooms WHERE rooms.found IS NOT NULL)
         SELECT found FROM rooms WHERE found IS NOT NULL",
            name = table.name()
        ),
        (),
        |row| ColumnReader::of(row).parse_text(),
    )
}

/// Returns a room's highest sequence number, and the time of its newest message.
pub(crate) fn last_seq_and_time(
    view: &StoreReader<'_>,
    tables: &[ChatTable],
    room: &RoomKey,
) -> Result<Option<(u64, Ms)>, StoreError> {
    let mut last: Option<(u64, Ms)> = None;
    for table in tables {
        // Copies arrive in no order of time.
        let at = match table {
            ChatTable::Originals => "at",
            ChatTable::Copies => {
                "(SELECT max(at) FROM copied_lines WHERE room_kind = ?1 AND room_id = ?2)"
            }
        };
        let sql = format!(
            "SELECT seq, {at} FROM {} WHERE room_kind = ?1 AND room_id = ?2 ORDER BY seq DESC LIMIT 1",
            table.name()
        );
        let found = view.row(&sql, params![room.kind(), room.id()], |row| {
            let mut columns = ColumnReader::of(row);
            Ok((columns.count()?, columns.ms()?))
        })?;
        last = last
            .into_iter()
            .chain(found)
            .reduce(|first, second| (first.0.max(second.0), first.1.max(second.1)));
    }
    Ok(last)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notice_origin_round_trips() {
        for text in ["dm:bob", "channel:01HF7YAT00AAAAAAAAAAAAAAAA", "agent:bob/api-2"] {
            assert_eq!(text.parse::<NoticeOrigin>().unwrap().to_string(), text);
        }
        for bad in ["", "bob", "dm:", "channel:eng", "agent:bob", "agent:bob/"] {
            assert!(bad.parse::<NoticeOrigin>().is_err(), "{bad}");
        }
    }
}
