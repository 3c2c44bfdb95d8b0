//! `renewals`: the mail for a person that is sealed again whenever its envelope expires unconfirmed.
//! Spec: §8.4 "Mail between people"
//!
//! A row gets its payload only when the envelope leaves the outbox, because the judge may redact it until then.

use messaging_core::ids::Ulid;
use messaging_core::time::Ms;
use messaging_store::{StoreError, StoreReader, StoreTx, params};
use serde_json::Value;

use super::columns::ColumnReader;

/// For how long mail between people is renewed, and then waits for its answer.
pub(crate) const LIFETIME_MS: u64 = 90 * 86_400_000;

/// Marks a sent message for renewal.
pub(crate) fn add(tx: &mut StoreTx<'_>, id: &Ulid) -> Result<(), StoreError> {
    tx.execute("INSERT INTO renewals (id) VALUES (?1)", [id.as_str()])?;
    let sql = "UPDATE sent SET exp = ts + ?2 WHERE id = ?1";
    tx.execute(sql, params![id.as_str(), Ms(LIFETIME_MS).as_i64()]).map(drop)
}

/// Whether a message is marked, and does not wait for the judge's verdict.
pub(crate) fn may_renew(view: &StoreReader<'_>, id: &Ulid) -> Result<bool, StoreError> {
    let sql = "SELECT 1 FROM renewals WHERE id = ?1
                 AND NOT EXISTS (SELECT 1 FROM judging WHERE judging.id = ?1 AND waits)";
    Ok(view.row(sql, [id.as_str()], |_| Ok(()))?.is_some())
}

/// Keeps a message's payload for a renewal at `due`.
pub(crate) fn schedule(
    tx: &mut StoreTx<'_>,
    id: &Ulid,
    payload: &Value,
    due: Ms,
) -> Result<(), StoreError> {
    tx.execute(
        "UPDATE renewals SET payload = ?2, due = ?3,
           until = coalesce(until, (SELECT ts + ?4 FROM sent WHERE id = ?1)) WHERE id = ?1",
        params![id.as_str(), payload.to_string(), due.as_i64(), Ms(LIFETIME_MS).as_i64()],
    )?;
    // Correcting a wrong clock's dates has reset the expiry to the envelope's.
    let sql = "UPDATE sent SET exp = (SELECT until FROM renewals WHERE id = ?1) WHERE id = ?1";
    tx.execute(sql, [id.as_str()]).map(drop)
}

/// Lists the messages whose renewal is due, in the order of writing.
pub(crate) fn due(view: &StoreReader<'_>, now: Ms, limit: u32) -> Result<Vec<Ulid>, StoreError> {
    let sql = "SELECT id FROM renewals INDEXED BY renewals_due
               WHERE due <= ?1 AND id NOT IN (SELECT id FROM outbox) ORDER BY rowid LIMIT ?2";
    view.rows(sql, params![now.as_i64(), limit], |row| ColumnReader::of(row).parse_text())
}

pub(crate) fn payload(view: &StoreReader<'_>, id: &Ulid) -> Result<Value, StoreError> {
    let sql = "SELECT payload FROM renewals WHERE id = ?1";
    view.row(sql, [id.as_str()], |row| ColumnReader::of(row).any_json())?.ok_or(StoreError::Corrupt)
}

pub(crate) fn delete(tx: &mut StoreTx<'_>, id: &Ulid) -> Result<(), StoreError> {
    tx.execute("DELETE FROM renewals WHERE id = ?1", [id.as_str()]).map(drop)
}

/// Ends all renewals, because what a snapshot has may have been withdrawn since. Each message
/// that was never confirmed then expires with its last envelope.
pub(crate) fn clear(tx: &mut StoreTx<'_>) -> Result<(), StoreError> {
    for sql in [
        "DELETE FROM outbox WHERE id IN (SELECT id FROM renewals WHERE due IS NOT NULL)",
        "UPDATE sent SET exp = due, stage = 'relayed' FROM renewals
         WHERE renewals.id = sent.id AND due IS NOT NULL AND stage IN ('accepted', 'relayed')",
        "DELETE FROM renewals",
    ] {
        tx.execute(sql, ())?;
    }
    Ok(())
}
