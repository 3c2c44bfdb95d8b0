//! `channel_disputes`: where other members' lists differ from this device's. `former_members`: the channels that a person
//! was in when they left the team.
//! Spec: §6.8 "Repair"

use messaging_core::channel::ChannelRecord;
use messaging_core::ids::{ChannelName, PersonId, Ulid};
use messaging_store::{StoreError, StoreReader, StoreTx, params};
use serde_json::json;

use super::columns::ColumnReader;

/// Records how a member's latest list differs from `record`, and whom that member knows to be `removed`.
pub(crate) fn record_list(
    tx: &mut StoreTx<'_>,
    record: &ChannelRecord,
    reporter: &PersonId,
    list: &[PersonId],
    removed: &[PersonId],
) -> Result<(), StoreError> {
    let channel = record.id.as_str();
    tx.execute(
        "DELETE FROM channel_disputes WHERE channel = ?1 AND reporter = ?2",
        params![channel, reporter.as_str()],
    )?;

    for person in list.iter().chain(&record.persons) {
        if list.contains(person) != record.has(person) {
            tx.execute(
                "INSERT INTO channel_disputes (channel, reporter, person, listed, removed) VALUES \
                 (?1, ?2, ?3, ?4, ?5)",
                params![
                    channel,
                    reporter.as_str(),
                    person.as_str(),
                    list.contains(person),
                    removed.contains(person)
                ],
            )?;
        }
    }
    Ok(())
}

/// Returns the people about whom some member's list differs.
pub(crate) fn disputed(
    view: &StoreReader<'_>,
    channel: &Ulid,
) -> Result<Vec<PersonId>, StoreError> {
    let sql = "SELECT DISTINCT person FROM channel_disputes WHERE channel = ?1 ORDER BY person";
    view.rows(sql, params![channel.as_str()], |row| ColumnReader::of(row).parse_text())
}

/// Returns the disputed people whom this device or another member knows to have been removed.
pub(crate) fn disputed_removals(
    view: &StoreReader<'_>,
    channel: &Ulid,
) -> Result<Vec<PersonId>, StoreError> {
    let sql = "SELECT DISTINCT person FROM channel_disputes WHERE channel = ?1
                 AND (removed OR person IN (SELECT person FROM channel_removals WHERE channel = ?1)) ORDER BY person";
    view.rows(sql, params![channel.as_str()], |row| ColumnReader::of(row).parse_text())
}

/// Forgets the differences that a changed record no longer has, and those that a former member reported.
pub(super) fn forget_settled(
    tx: &mut StoreTx<'_>,
    record: &ChannelRecord,
) -> Result<(), StoreError> {
    let sql = "WITH members AS (SELECT value FROM json_each(?2))
        DELETE FROM channel_disputes WHERE channel = ?1 AND (listed = (person IN members) OR reporter NOT IN members)";
    tx.execute(sql, params![record.id.as_str(), json!(record.persons).to_string()]).map(drop)
}

/// Forgets the differences about a person, until a member's next message shows them again.
pub(crate) fn forget_dispute(
    tx: &mut StoreTx<'_>,
    channel: &Ulid,
    person: &PersonId,
) -> Result<(), StoreError> {
    let sql = "DELETE FROM channel_disputes WHERE channel = ?1 AND person = ?2";
    tx.execute(sql, params![channel.as_str(), person.as_str()]).map(drop)
}

pub(super) fn forget_channel(tx: &mut StoreTx<'_>, channel: &Ulid) -> Result<(), StoreError> {
    tx.execute("DELETE FROM channel_disputes WHERE channel = ?1", params![channel.as_str()])?;
    tx.execute("DELETE FROM channel_removals WHERE channel = ?1", params![channel.as_str()])?;
    tx.execute("DELETE FROM former_members WHERE channel = ?1", params![channel.as_str()]).map(drop)
}

/// Records that a person was in a channel when they left the team.
pub(crate) fn record_former(
    tx: &mut StoreTx<'_>,
    person: &PersonId,
    channel: &Ulid,
) -> Result<(), StoreError> {
    let sql = "INSERT OR IGNORE INTO former_members (person, channel) VALUES (?1, ?2)";
    tx.execute(sql, params![person.as_str(), channel.as_str()]).map(drop)
}

/// Forgets a person's former channels, and returns their local names.
pub(crate) fn take_former(
    tx: &mut StoreTx<'_>,
    person: &PersonId,
) -> Result<Vec<ChannelName>, StoreError> {
    let sql = "SELECT local_name FROM former_members JOIN channels ON id = channel WHERE person = \
               ?1 ORDER BY local_name";
    let names = tx.rows(sql, params![person.as_str()], |row| ColumnReader::of(row).parse_text())?;
    tx.execute("DELETE FROM former_members WHERE person = ?1", params![person.as_str()])?;
    Ok(names)
}
