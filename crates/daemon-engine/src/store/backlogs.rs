//! `backlogs`: the devices that have more for this one at the relay. The rest may withdraw or cancel what has come.
//! Spec: §6.8 "Catching up"
//!
//! It is stored, so that neither a lost connection nor a restart lets that mail through early.

use messaging_core::ids::{MachineId, Ulid};
use messaging_store::{StoreError, StoreReader, StoreTx};

use crate::store::columns::ColumnReader;

/// Records a backlog, and the last item that was stored before it.
pub(crate) fn begin(tx: &mut StoreTx<'_>, device: &MachineId) -> Result<(), StoreError> {
    let sql = "INSERT OR IGNORE INTO backlogs (device, after) SELECT ?1, coalesce(max(seq), 0) FROM inbox";
    tx.execute(sql, [device.as_str()]).map(drop)
}

pub(crate) fn devices(view: &StoreReader<'_>) -> Result<Vec<MachineId>, StoreError> {
    view.rows("SELECT device FROM backlogs ORDER BY device", (), |row| {
        ColumnReader::of(row).parse_text()
    })
}

/// Selects the items that wait for their sender's backlog. The person's own mailboxes never do.
pub(super) const DELAYED: &str = "(from_device IN (SELECT device FROM backlogs)
  AND stage = 'delivered' AND NOT pointed AND coalesce(share_runs, 0) = 0
  AND NOT EXISTS (SELECT 1 FROM sessions WHERE sessions.id = inbox.session_id AND agent = 'cli'))";

pub(crate) fn delays(view: &StoreReader<'_>, item: &Ulid) -> Result<bool, StoreError> {
    let sql = format!("SELECT 1 FROM inbox WHERE id = ?1 AND NOT fetched AND {DELAYED}");
    Ok(view.row(&sql, [item.as_str()], |_| Ok(()))?.is_some())
}

/// Ends a backlog, and returns the items that have arrived and waited since it began.
pub(crate) fn end(tx: &mut StoreTx<'_>, device: &MachineId) -> Result<Vec<Ulid>, StoreError> {
    let sql = format!(
        "SELECT id FROM inbox WHERE seq > (SELECT after FROM backlogs WHERE device = ?1)
           AND +from_device = ?1 AND {DELAYED} ORDER BY seq"
    );
    let items = tx.rows(&sql, [device.as_str()], |row| ColumnReader::of(row).parse_text())?;
    tx.execute("DELETE FROM backlogs WHERE device = ?1", [device.as_str()])?;
    Ok(items)
}
