//! The table `queue`: sealed envelopes that wait for their recipient.
//! Spec: §7 "Queue size and fairness", "Delivery"

use std::ops::ControlFlow;

use messaging_core::ids::{MachineId, Ulid};
use messaging_core::time::Ms;
use messaging_store::{StoreError, StoreReader, StoreTx, params};

use super::{IdColumn, RealmDeviceId, count, saturating_i64};

/// A position in the queue. Positions increase, and none is reused while a relay runs.
pub(crate) type QueuePosition = i64;

/// An envelope to queue.
pub(crate) struct NewQueueRow<'a> {
    pub(crate) pos: QueuePosition,
    pub(crate) sender: &'a MachineId,
    pub(crate) id: &'a Ulid,
    pub(crate) recipient: &'a RealmDeviceId,
    /// Its canonical text.
    pub(crate) env: &'a str,
    pub(crate) exp: Ms,
    pub(crate) at: Ms,
}

/// A queue row without its envelope.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct QueueEntry {
    pub(crate) pos: QueuePosition,
    pub(crate) sender: MachineId,
    pub(crate) bytes: u64,
}

/// An envelope that waits, with its text.
pub(crate) struct QueuedEnvelope<'a> {
    pub(crate) pos: QueuePosition,
    pub(crate) id: Ulid,
    pub(crate) exp: Ms,
    pub(crate) env: &'a str,
}

/// The totals of one sender's queued envelopes for one recipient.
pub(crate) struct SenderRows {
    pub(crate) sender: MachineId,
    pub(crate) rows: u64,
    pub(crate) bytes: u64,
    pub(crate) first_exp: Ms,
}

/// Returns the position after the last queued envelope.
pub(crate) fn next_position(view: &StoreReader<'_>) -> Result<QueuePosition, StoreError> {
    let last =
        view.row("SELECT MAX(pos) FROM queue", (), |row| row.get::<_, Option<QueuePosition>>(0))?;
    Ok(last.flatten().unwrap_or(0).saturating_add(1))
}

pub(crate) fn insert(tx: &mut StoreTx<'_>, row: &NewQueueRow<'_>) -> Result<(), StoreError> {
    tx.execute_deferred(
        "INSERT INTO queue(realm, sender, id, recipient, env, bytes, exp, at, pos)
         VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9)",
        params![
            row.recipient.realm.as_str(),
            row.sender.as_str(),
            row.id.as_str(),
            row.recipient.machine.as_str(),
            row.env,
            saturating_i64(row.env.len() as u64),
            row.exp.as_i64(),
            row.at.as_i64(),
            row.pos,
        ],
    )
}

/// Returns the recipients with envelopes queued from `sender`. Only a directory's database has an
/// index for this.
pub(crate) fn recipients(
    view: &StoreReader<'_>,
    sender: &RealmDeviceId,
) -> Result<Vec<MachineId>, StoreError> {
    view.rows(
        "SELECT DISTINCT recipient FROM queue WHERE realm = ?1 AND sender = ?2",
        params![sender.realm.as_str(), sender.machine.as_str()],
        |row| {
            let IdColumn(recipient) = row.get(0)?;
            Ok(recipient)
        },
    )
}

/// Deletes one row. Returns `false` if it was already gone.
pub(crate) fn delete(tx: &mut StoreTx<'_>, pos: QueuePosition) -> Result<bool, StoreError> {
    Ok(tx.execute(DELETE, [pos])? == 1)
}

/// Deletes a row that is known to exist.
pub(crate) fn delete_known(tx: &mut StoreTx<'_>, pos: QueuePosition) -> Result<(), StoreError> {
    tx.execute_deferred(DELETE, [pos])
}

const DELETE: &str = "DELETE FROM queue WHERE pos = ?1";

/// Whether a row exists at `pos`.
pub(crate) fn exists(view: &StoreReader<'_>, pos: QueuePosition) -> Result<bool, StoreError> {
    let found = view.row("SELECT 1 FROM queue WHERE pos = ?1", [pos], |_| Ok(()))?;
    Ok(found.is_some())
}

/// Whether the envelope at `pos` has this ID.
pub(crate) fn has_id_at(
    view: &StoreReader<'_>,
    pos: QueuePosition,
    id: &Ulid,
) -> Result<bool, StoreError> {
    let found = view.row(
        "SELECT 1 FROM queue WHERE pos = ?1 AND id = ?2",
        params![pos, id.as_str()],
        |_| Ok(()),
    )?;
    Ok(found.is_some())
}

/// Finds the envelope `id` from `sender` in the queue of `recipient`.
pub(crate) fn find(
    view: &StoreReader<'_>,
    recipient: &RealmDeviceId,
    sender: &MachineId,
    id: &Ulid,
) -> Result<Option<QueueEntry>, StoreError> {
    view.row(
        "SELECT pos, bytes FROM queue WHERE realm = ?1 AND recipient = ?2 AND sender = ?3 AND id \
         = ?4",
        params![recipient.realm.as_str(), recipient.machine.as_str(), sender.as_str(), id.as_str()],
        |row| Ok(QueueEntry { pos: row.get(0)?, sender: *sender, bytes: count(row, 1)? }),
    )
}

/// Calls `see` for up to `most` rows from `sender` to `recipient`, in queue order, starting after
/// the position `after`.
pub(crate) fn for_each_after(
    view: &StoreReader<'_>,
    recipient: &RealmDeviceId,
    sender: &MachineId,
    after: QueuePosition,
    most: usize,
    mut see: impl FnMut(QueuedEnvelope<'_>) -> ControlFlow<()>,
) -> Result<(), StoreError> {
    view.for_each_row(
        "SELECT pos, id, exp, env FROM queue
         WHERE realm = ?1 AND recipient = ?2 AND sender = ?3 AND pos > ?4 ORDER BY pos LIMIT ?5",
        params![
            recipient.realm.as_str(),
            recipient.machine.as_str(),
            sender.as_str(),
            after,
            saturating_i64(most as u64)
        ],
        |row| {
            let queued_envelope = QueuedEnvelope {
                pos: row.get(0)?,
                id: row.get::<_, IdColumn<_>>(1)?.0,
                exp: Ms::from_i64(row.get(2)?),
                env: row.get_ref(3)?.as_str()?,
            };
            Ok(see(queued_envelope).is_continue())
        },
    )
}

/// Hands the text at `pos` to `see`; `false` when the row is gone.
pub(crate) fn with_envelope_text(
    view: &StoreReader<'_>,
    pos: QueuePosition,
    see: impl FnOnce(&str),
) -> Result<bool, StoreError> {
    let found_row = view.row("SELECT env FROM queue WHERE pos = ?1", [pos], |row| {
        see(row.get_ref(0)?.as_str()?);
        Ok(())
    })?;
    Ok(found_row.is_some())
}

/// Returns the totals queued for `recipient`, by sender.
pub(crate) fn totals_by_sender(
    view: &StoreReader<'_>,
    recipient: &RealmDeviceId,
) -> Result<Vec<SenderRows>, StoreError> {
    view.rows(
        "SELECT sender, COUNT(*), CAST(SUM(bytes) AS BIGINT), MIN(exp) FROM queue
         WHERE realm = ?1 AND recipient = ?2 GROUP BY sender",
        params![recipient.realm.as_str(), recipient.machine.as_str()],
        |row| {
            Ok(SenderRows {
                sender: row.get::<_, IdColumn<_>>(0)?.0,
                rows: count(row, 1)?,
                bytes: count(row, 2)?,
                first_exp: Ms::from_i64(row.get(3)?),
            })
        },
    )
}

/// Rows and bytes of the whole queue. Cost: the whole table is read.
pub(crate) fn totals(view: &StoreReader<'_>) -> Result<(u64, u64), StoreError> {
    let totals = view.row(
        "SELECT COUNT(*), CAST(COALESCE(SUM(bytes), 0) AS BIGINT) FROM queue",
        (),
        |row| Ok((count(row, 0)?, count(row, 1)?)),
    )?;
    Ok(totals.unwrap_or_default())
}

/// Returns when the oldest queued envelope was accepted.
pub(crate) fn oldest_accepted_at(view: &StoreReader<'_>) -> Result<Option<Ms>, StoreError> {
    let oldest = view.row("SELECT at FROM queue ORDER BY pos LIMIT 1", (), |row| row.get(0))?;
    Ok(oldest.map(Ms::from_i64))
}

/// Returns up to `most` expired rows, with their recipients.
pub(crate) fn expired(
    view: &StoreReader<'_>,
    now: Ms,
    most: usize,
) -> Result<Vec<(RealmDeviceId, QueueEntry)>, StoreError> {
    view.rows(
        "SELECT realm, recipient, sender, pos, bytes FROM queue WHERE exp <= ?1 ORDER BY exp \
         LIMIT ?2",
        params![now.as_i64(), saturating_i64(most as u64)],
        |row| {
            let realm_device = RealmDeviceId {
                realm: row.get::<_, IdColumn<_>>(0)?.0,
                machine: row.get::<_, IdColumn<_>>(1)?.0,
            };
            let queue_entry = QueueEntry {
                sender: row.get::<_, IdColumn<_>>(2)?.0,
                pos: row.get(3)?,
                bytes: count(row, 4)?,
            };
            Ok((realm_device, queue_entry))
        },
    )
}

/// The expired rows of one recipient.
pub(crate) fn expired_for_recipient(
    view: &StoreReader<'_>,
    recipient: &RealmDeviceId,
    now: Ms,
) -> Result<Vec<QueueEntry>, StoreError> {
    view.rows(
        "SELECT sender, pos, bytes FROM queue WHERE realm = ?1 AND recipient = ?2 AND exp <= ?3",
        params![recipient.realm.as_str(), recipient.machine.as_str(), now.as_i64()],
        |row| {
            Ok(QueueEntry {
                sender: row.get::<_, IdColumn<_>>(0)?.0,
                pos: row.get(1)?,
                bytes: count(row, 2)?,
            })
        },
    )
}

/// Deletes all envelopes from `sender` to `recipient`. Returns the rows and bytes deleted.
pub(crate) fn delete_pair(
    tx: &mut StoreTx<'_>,
    recipient: &RealmDeviceId,
    sender: &MachineId,
) -> Result<(u64, u64), StoreError> {
    let pair = params![recipient.realm.as_str(), recipient.machine.as_str(), sender.as_str()];
    let sizes = tx.row(
        "SELECT COUNT(*), CAST(COALESCE(SUM(bytes), 0) AS BIGINT) FROM queue
         WHERE realm = ?1 AND recipient = ?2 AND sender = ?3",
        pair,
        |row| Ok((count(row, 0)?, count(row, 1)?)),
    )?;
    let (rows, bytes) = sizes.unwrap_or_default();
    if rows > 0 {
        tx.execute("DELETE FROM queue WHERE realm = ?1 AND recipient = ?2 AND sender = ?3", pair)?;
    }
    Ok((rows, bytes))
}
