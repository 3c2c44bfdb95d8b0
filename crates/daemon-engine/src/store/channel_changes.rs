//! `channel_changes`: the changes of a channel's members that a device has not confirmed yet.
//! Spec: §6.8 "Delivery"

use messaging_core::conv::Conv;
use messaging_core::ids::{MachineId, Ulid};
use messaging_core::time::Ms;
use messaging_store::{Row, StoreError, Tx, View, params};

use super::columns::{Columns, Read};

/// One device's copy of a change.
pub(crate) struct ChangeRow {
    pub(crate) envelope: Ulid,
    pub(crate) device: MachineId,
    pub(crate) conv: Conv,
    /// When the change was first sent.
    pub(crate) made_at: Ms,
    /// When it was last sent.
    pub(crate) sent_at: Ms,
    /// When to resend it.
    pub(crate) due_at: Ms,
}

const COLUMNS: &str = "envelope_id, device, conv, made_at, sent_at, due_at";

fn read(row: &Row<'_>) -> Read<ChangeRow> {
    let mut c = Columns::of(row);
    Ok(ChangeRow {
        envelope: c.value()?,
        device: c.value()?,
        conv: c.json()?,
        made_at: c.ms()?,
        sent_at: c.ms()?,
        due_at: c.ms()?,
    })
}

/// Records a change.
pub(crate) fn insert(tx: &mut Tx<'_>, row: &ChangeRow) -> Result<(), StoreError> {
    let conv = serde_json::to_string(&row.conv).map_err(|_| StoreError::Other)?;
    tx.execute(
        &format!("INSERT INTO channel_changes ({COLUMNS}) VALUES (?1, ?2, ?3, ?4, ?5, ?6)"),
        params![
            row.envelope.as_str(),
            row.device.as_str(),
            conv,
            row.made_at.as_i64(),
            row.sent_at.as_i64(),
            row.due_at.as_i64()
        ],
    )
    .map(drop)
}

/// Returns the change that an envelope carries.
pub(crate) fn get(view: &View<'_>, envelope: &Ulid) -> Result<Option<ChangeRow>, StoreError> {
    let sql = format!("SELECT {COLUMNS} FROM channel_changes WHERE envelope_id = ?1");
    view.row(&sql, params![envelope.as_str()], read)
}

/// Sets when a change is resent.
pub(crate) fn set_due(tx: &mut Tx<'_>, envelope: &Ulid, at: Ms) -> Result<(), StoreError> {
    let sql = "UPDATE channel_changes SET due_at = ?2 WHERE envelope_id = ?1";
    tx.execute(sql, params![envelope.as_str(), at.as_i64()]).map(drop)
}

/// Returns the changes to resend, oldest first.
pub(crate) fn due(view: &View<'_>, now: Ms) -> Result<Vec<ChangeRow>, StoreError> {
    let sql =
        format!("SELECT {COLUMNS} FROM channel_changes WHERE due_at <= ?1 ORDER BY made_at, rowid");
    view.rows(&sql, params![now.as_i64()], read)
}

/// Stops tracking an envelope.
pub(crate) fn delete(tx: &mut Tx<'_>, envelope: &Ulid) -> Result<(), StoreError> {
    tx.execute("DELETE FROM channel_changes WHERE envelope_id = ?1", params![envelope.as_str()])
        .map(drop)
}

/// Forgets all changes. A snapshot's may have been undone since, so they must not be resent.
pub(crate) fn clear(tx: &mut Tx<'_>) -> Result<(), StoreError> {
    tx.execute("DELETE FROM channel_changes", ()).map(drop)
}
