//! Rewrites the rows that refer to a replaced device, so that they refer to its successor.
//! Spec: §5 "The successor rule", §15.3; 5.33, §15.9

use messaging_core::ids::{Label, MachineId};
use messaging_store::{StoreError, StoreTx, params};

use crate::store::inbox::{self, InboxEvent};

/// Moves all references from `old` to `new`: sent mail, received and held mail, and tasks.
///
/// `label` is the new device's label, if known. Cost: one scan of the sent messages and one of the
/// tasks.
pub(crate) fn move_to_successor(
    tx: &mut StoreTx<'_>,
    old: &MachineId,
    new: &MachineId,
    label: Option<&Label>,
) -> Result<(), StoreError> {
    let old_device = old.as_str();
    let new_device = new.as_str();
    tx.execute(
        "UPDATE sent SET to_device = ?2 WHERE to_device = ?1",
        params![old_device, new_device],
    )?;
    inbox::apply_to_many(tx, InboxEvent::SenderReplaced { old, new })?;
    tx.execute(
        "UPDATE request_approvals SET device = ?2 WHERE device = ?1",
        [old_device, new_device],
    )?;
    tx.execute("UPDATE held SET device = ?2 WHERE device = ?1", params![old_device, new_device])?;
    tx.execute(
        "UPDATE tasks SET peer_device = ?2, peer_label = coalesce(?3, peer_label) WHERE \
         peer_device = ?1",
        params![old_device, new_device, label.map(Label::as_str)],
    )?;
    Ok(())
}
