//! `channel_removals`: the people who have left a channel or were removed, and have not been added again.
//! Spec: §6.8 "Repair"

use messaging_core::channel::ChannelRecord;
use messaging_core::ids::{PersonId, Ulid};
use messaging_core::time::Ms;
use messaging_store::{StoreError, StoreReader, StoreTx, params};
use serde_json::json;

use super::columns::ColumnReader;

/// One person's removal.
pub(crate) struct ChannelRemovalRow {
    pub(crate) person: PersonId,
    pub(crate) at: Ms,
    /// The remaining members at that time, to whom the removal was sent too.
    pub(crate) told: Vec<PersonId>,
}

/// Records whom `record` lacks compared with the stored one, and forgets the removals that it undoes.
pub(super) fn record_change(
    tx: &mut StoreTx<'_>,
    record: &ChannelRecord,
    at: Ms,
) -> Result<(), StoreError> {
    let members = json!(record.persons).to_string();
    tx.execute(
        "INSERT OR REPLACE INTO channel_removals (channel, person, at, told)
         SELECT ?1, value, ?3, ?2 FROM json_each((SELECT persons FROM channels WHERE id = ?1))",
        params![record.id.as_str(), members, at.as_i64()],
    )?;
    let sql = "DELETE FROM channel_removals WHERE channel = ?1 AND person IN (SELECT value FROM json_each(?2))";
    tx.execute(sql, params![record.id.as_str(), members]).map(drop)
}

/// Lists a channel's removals, newest first.
pub(crate) fn list(
    view: &StoreReader<'_>,
    channel: &Ulid,
) -> Result<Vec<ChannelRemovalRow>, StoreError> {
    let sql =
        "SELECT person, at, told FROM channel_removals WHERE channel = ?1 ORDER BY at DESC, person";
    view.rows(sql, params![channel.as_str()], |row| {
        let mut columns = ColumnReader::of(row);
        Ok(ChannelRemovalRow {
            person: columns.parse_text()?,
            at: columns.ms()?,
            told: columns.json()?,
        })
    })
}
