//! `channels`: the channels that this device's person is in, and the ids of those they left
//! (`channels_left`). One from which they were removed stays without members, so that they can read its messages.
//! Spec: §6.8

use std::collections::BTreeSet;

use messaging_core::channel::{ChannelRecord, FORGET_MS};
use messaging_core::ids::{ChannelName, PersonId, Ulid};
use messaging_core::time::Ms;
use messaging_store::{Row, StoreError, StoreReader, StoreTx, params};

use super::columns::{ColumnReader, ColumnResult};

/// A channel and its local name.
#[derive(Clone, Debug)]
pub(crate) struct ChannelRow {
    pub(crate) record: ChannelRecord,
    pub(crate) local: ChannelName,
    pub(crate) created_at: Ms,
}

impl ChannelRow {
    /// Whether the person was removed, and can only read its earlier messages.
    pub(crate) fn is_closed(&self) -> bool {
        self.record.persons.is_empty()
    }
}

const COLUMNS: &str = "id, name, creator, persons, local_name, created_at";

fn read(row: &Row<'_>) -> ColumnResult<ChannelRow> {
    let mut columns = ColumnReader::of(row);
    let record = ChannelRecord {
        id: columns.parse_text()?,
        name: columns.parse_text()?,
        creator: columns.parse_text()?,
        persons: columns.json()?,
    };
    Ok(ChannelRow { record, local: columns.parse_text()?, created_at: columns.ms()? })
}

/// Adds a channel, which this person may have left before. A closed one keeps its local name.
pub(crate) fn insert(tx: &mut StoreTx<'_>, row: &ChannelRow) -> Result<(), StoreError> {
    tx.execute("DELETE FROM channels_left WHERE id = ?1", params![row.record.id.as_str()])?;
    tx.execute(
        "INSERT INTO channels (id, name, creator, persons, local_name, created_at) VALUES (?1, \
         ?2, ?3, ?4, ?5, ?6) ON CONFLICT (id) DO UPDATE SET name = ?2, creator = ?3, persons = ?4",
        params![
            row.record.id.as_str(),
            row.record.name.as_str(),
            row.record.creator.as_str(),
            persons_to_json(&row.record.persons)?,
            row.local.as_str(),
            row.created_at.as_i64()
        ],
    )?;
    Ok(())
}

/// Stores a channel's member list. The posts of those who have left are no longer news for an agent.
pub(crate) fn set_persons(
    tx: &mut StoreTx<'_>,
    record: &ChannelRecord,
    changed_at: Ms,
) -> Result<(), StoreError> {
    super::channel_removals::record_change(tx, record, changed_at)?;
    tx.execute(
        "UPDATE channels SET persons = ?2 WHERE id = ?1",
        params![record.id.as_str(), persons_to_json(&record.persons)?],
    )?;
    tx.execute(
        "DELETE FROM news WHERE kind = 'line' AND EXISTS (SELECT 1 FROM lines WHERE lines.id = news.id
           AND room_id = ?1 AND person NOT IN (SELECT value FROM json_each(?2)))",
        params![record.id.as_str(), persons_to_json(&record.persons)?],
    )?;
    super::channel_members::forget_settled(tx, record)
}

/// Empties a channel's member list, after this person was removed. Its posts are no longer news for an agent.
pub(crate) fn close(tx: &mut StoreTx<'_>, id: &Ulid) -> Result<(), StoreError> {
    tx.execute("UPDATE channels SET persons = '[]' WHERE id = ?1", params![id.as_str()])?;
    tx.execute(
        "DELETE FROM news WHERE kind = 'line' AND EXISTS (SELECT 1 FROM lines WHERE lines.id = news.id AND room_id = ?1)",
        params![id.as_str()],
    )?;
    super::channel_members::forget_channel(tx, id)
}

/// Deletes a channel.
pub(crate) fn delete(tx: &mut StoreTx<'_>, id: &Ulid) -> Result<(), StoreError> {
    retire_name(tx, id)?;
    tx.execute("DELETE FROM channels WHERE id = ?1", params![id.as_str()])?;
    super::channel_members::forget_channel(tx, id)
}

/// Stores the local name that the person chose.
pub(crate) fn set_chosen_name(
    tx: &mut StoreTx<'_>,
    id: &Ulid,
    name: &ChannelName,
) -> Result<(), StoreError> {
    retire_name(tx, id)?;
    tx.execute(
        "UPDATE channels SET local_name = ?2, chosen = 1 WHERE id = ?1",
        params![id.as_str(), name.as_str()],
    )
    .map(drop)
}

/// Remembers that a channel had its name, among the last 10,000 such names.
fn retire_name(tx: &mut StoreTx<'_>, id: &Ulid) -> Result<(), StoreError> {
    tx.execute(
        "INSERT OR REPLACE INTO former_channel_names SELECT local_name, id FROM channels WHERE id \
         = ?1",
        params![id.as_str()],
    )?;
    tx.execute(
        "DELETE FROM former_channel_names WHERE rowid <= (SELECT max(rowid) FROM \
         former_channel_names) - 10000",
        (),
    )
    .map(drop)
}

/// Returns the names that channels other than `id` once had here. A script or an agent may still use them.
pub(crate) fn former_names(
    view: &StoreReader<'_>,
    id: &Ulid,
) -> Result<Vec<ChannelName>, StoreError> {
    view.rows(
        "SELECT name FROM former_channel_names WHERE channel <> ?1",
        params![id.as_str()],
        |row| ColumnReader::of(row).parse_text(),
    )
}

/// Returns another channel with the same original name, if the person has named neither.
pub(crate) fn unchosen_namesake(
    view: &StoreReader<'_>,
    record: &ChannelRecord,
) -> Result<Option<ChannelRow>, StoreError> {
    let sql = format!(
        "SELECT {COLUMNS} FROM channels WHERE name = ?2 AND id <> ?1 AND NOT chosen AND persons <> '[]'
           AND NOT (SELECT chosen OR persons = '[]' FROM channels WHERE id = ?1) LIMIT 1"
    );
    view.row(&sql, params![record.id.as_str(), record.name.as_str()], read)
}

/// Returns the channel with this id, if the person is in it.
pub(crate) fn get(view: &StoreReader<'_>, id: &Ulid) -> Result<Option<ChannelRow>, StoreError> {
    Ok(get_even_closed(view, id)?.filter(|channel| !channel.is_closed()))
}

pub(crate) fn get_even_closed(
    view: &StoreReader<'_>,
    id: &Ulid,
) -> Result<Option<ChannelRow>, StoreError> {
    view.row(&format!("SELECT {COLUMNS} FROM channels WHERE id = ?1"), params![id.as_str()], read)
}

/// Returns the channel with this local name.
pub(crate) fn by_local_name(
    view: &StoreReader<'_>,
    name: &ChannelName,
) -> Result<Option<ChannelRow>, StoreError> {
    view.row(
        &format!("SELECT {COLUMNS} FROM channels WHERE local_name = ?1"),
        params![name.as_str()],
        read,
    )
}

/// Returns all channels, ordered by local name.
pub(crate) fn all(view: &StoreReader<'_>) -> Result<Vec<ChannelRow>, StoreError> {
    view.rows(&format!("SELECT {COLUMNS} FROM channels ORDER BY local_name"), (), read)
}

/// Returns the local names of all channels.
pub(crate) fn local_names(view: &StoreReader<'_>) -> Result<BTreeSet<ChannelName>, StoreError> {
    let names =
        view.rows("SELECT local_name FROM channels", (), |row| ColumnReader::of(row).parse_text())?;
    Ok(names.into_iter().collect())
}

/// Returns a channel's local name.
pub(crate) fn local_name(
    view: &StoreReader<'_>,
    id: &Ulid,
) -> Result<Option<ChannelName>, StoreError> {
    view.row("SELECT local_name FROM channels WHERE id = ?1", params![id.as_str()], |row| {
        ColumnReader::of(row).parse_text()
    })
}

/// Returns the ids of all channels.
pub(crate) fn ids(view: &StoreReader<'_>) -> Result<BTreeSet<Ulid>, StoreError> {
    let ids = view.rows("SELECT id FROM channels", (), |row| ColumnReader::of(row).parse_text())?;
    Ok(ids.into_iter().collect())
}

/// Counts the channels.
pub(crate) fn count(view: &StoreReader<'_>) -> Result<usize, StoreError> {
    let count = view.row("SELECT count(*) FROM channels", (), |row| row.get::<_, i64>(0))?;
    Ok(count.and_then(|count| usize::try_from(count).ok()).unwrap_or_default())
}

/// Records that this person has left a channel. It keeps earlier invitations out until `until`, and copies for good.
pub(crate) fn record_departure(
    tx: &mut StoreTx<'_>,
    id: &Ulid,
    at: Ms,
    until: Ms,
) -> Result<(), StoreError> {
    tx.execute(
        "INSERT INTO channels_left (id, until, at) VALUES (?1, ?2, ?3)
         ON CONFLICT (id) DO UPDATE SET until = max(until, excluded.until), at = ?3",
        params![id.as_str(), until.as_i64(), at.as_i64()],
    )?;
    Ok(())
}

/// Returns when this person last left a channel, or was removed from it.
pub(crate) fn departure_time(view: &StoreReader<'_>, id: &Ulid) -> Result<Option<Ms>, StoreError> {
    let sql = "SELECT coalesce(at, max(until - ?2, 0)) FROM channels_left WHERE id = ?1";
    view.row(sql, params![id.as_str(), Ms(FORGET_MS).as_i64()], |row| ColumnReader::of(row).ms())
}

/// Whether this person recently left a channel or was removed from it.
pub(crate) fn was_left(view: &StoreReader<'_>, id: &Ulid, now: Ms) -> Result<bool, StoreError> {
    let departure_row = view.row(
        "SELECT 1 FROM channels_left WHERE id = ?1 AND until > ?2",
        params![id.as_str(), now.as_i64()],
        |_| Ok(()),
    )?;
    Ok(departure_row.is_some())
}

fn persons_to_json(persons: &[PersonId]) -> Result<String, StoreError> {
    serde_json::to_string(persons).map_err(|_| StoreError::Other)
}
