//! `tombstones`: the id and author of each message that must never be stored again.
//! Spec: §6.8 "Withdrawing and deleting"

use messaging_core::ids::{PersonId, Ulid};
use messaging_core::time::Ms;
use messaging_store::{StoreError, StoreReader, StoreTx, params};

use super::columns::ColumnReader;

/// How long a tombstone lasts that no command made. Senders give up after 90 days.
pub(super) const LIFETIME_MS: u64 = 100 * 86_400_000;
/// The most withdrawn ids of one person whose message never arrived.
const MAX_UNKNOWN: u32 = 1_000;

/// Why a message is gone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tombstone {
    /// The person or a limit deleted it.
    Deleted,
    /// Its author withdrew it, so a note may stand in its place.
    Withdrawn,
}

pub(crate) fn get(
    view: &StoreReader<'_>,
    id: &Ulid,
    author: &PersonId,
) -> Result<Option<Tombstone>, StoreError> {
    let sql = "SELECT kind = 'deleted' FROM tombstones WHERE id = ?1 AND person = ?2";
    view.row(sql, params![id.as_str(), author.as_str()], |row| {
        Ok(if ColumnReader::of(row).flag()? { Tombstone::Deleted } else { Tombstone::Withdrawn })
    })
}

/// Keeps a message out for good.
pub(crate) fn put(
    tx: &mut StoreTx<'_>,
    id: &Ulid,
    author: &PersonId,
    tombstone: Tombstone,
) -> Result<(), StoreError> {
    let sql = "INSERT OR REPLACE INTO tombstones (id, person, kind) VALUES (?1, ?2, iif(?3, \
               'deleted', 'withdrawn'))";
    tx.execute(sql, params![id.as_str(), author.as_str(), tombstone == Tombstone::Deleted])
        .map(drop)
}

/// Keeps out a withdrawn message that has not arrived, and forgets its author's oldest beyond the limit.
pub(crate) fn put_unknown(
    tx: &mut StoreTx<'_>,
    id: &Ulid,
    author: &PersonId,
    now: Ms,
) -> Result<(), StoreError> {
    tx.execute(
        "INSERT OR IGNORE INTO tombstones (id, person, kind, until) VALUES (?1, ?2, 'unknown', ?3)",
        params![id.as_str(), author.as_str(), now.plus(LIFETIME_MS).as_i64()],
    )?;
    tx.execute(
        "DELETE FROM tombstones WHERE person = ?1 AND id IN (
           SELECT id FROM tombstones WHERE person = ?1 AND kind = 'unknown' ORDER BY until DESC LIMIT -1 OFFSET ?2)",
        params![author.as_str(), MAX_UNKNOWN],
    )
    .map(drop)
}

/// Lets the messages return that only a limit has deleted.
pub(crate) fn forget_those_of_limits(tx: &mut StoreTx<'_>) -> Result<(), StoreError> {
    tx.execute("DELETE FROM tombstones WHERE until IS NOT NULL AND kind = 'deleted'", ()).map(drop)
}
