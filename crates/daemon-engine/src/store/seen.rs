//! `seen`: the envelopes already processed, so that none is processed twice.
//! Spec: §5 step 8

use messaging_core::ids::{MachineId, Ulid};
use messaging_core::time::Ms;
use messaging_store::{StoreError, StoreReader, StoreTx, params};

/// Whether the envelope was already processed.
pub(crate) fn has(
    view: &StoreReader<'_>,
    device: &MachineId,
    id: &Ulid,
) -> Result<bool, StoreError> {
    let row = view.row(
        "SELECT 1 FROM seen WHERE device = ?1 AND id = ?2",
        params![device.as_str(), id.as_str()],
        |_| Ok(()),
    )?;
    Ok(row.is_some())
}

/// Whether an envelope with this date was already processed. A renewal has the id of one that had expired by then.
pub(crate) fn covers(
    view: &StoreReader<'_>,
    device: &MachineId,
    id: &Ulid,
    sent_at: Ms,
) -> Result<bool, StoreError> {
    let sql = "SELECT 1 FROM seen WHERE device = ?1 AND id = ?2 AND until >= ?3";
    let row = view.row(sql, params![device.as_str(), id.as_str(), sent_at.as_i64()], |_| Ok(()))?;
    Ok(row.is_some())
}

/// Marks the envelope as processed until `until`.
pub(crate) fn mark(
    tx: &mut StoreTx<'_>,
    device: &MachineId,
    id: &Ulid,
    until: Ms,
) -> Result<(), StoreError> {
    tx.execute(
        "INSERT INTO seen (device, id, until) VALUES (?1, ?2, ?3)
         ON CONFLICT (device, id) DO UPDATE SET until = max(until, ?3)",
        params![device.as_str(), id.as_str(), until.as_i64()],
    )?;
    Ok(())
}

/// Deletes a batch of marks for expired envelopes, which can no longer be replayed. Returns whether
/// there may be more.
pub(crate) fn delete_expired(tx: &mut StoreTx<'_>, now: Ms) -> Result<bool, StoreError> {
    let rows = tx.execute(
        "DELETE FROM seen WHERE (device, id) IN (SELECT device, id FROM seen WHERE until <= ?1 \
         LIMIT ?2)",
        params![now.as_i64(), AT_ONCE],
    )?;
    Ok(rows >= AT_ONCE as usize)
}

/// The number of marks deleted per turn.
const AT_ONCE: u32 = 2_000;
