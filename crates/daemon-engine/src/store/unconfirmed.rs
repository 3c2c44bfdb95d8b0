//! `unconfirmed`: what a device has not confirmed yet, and may have to be sent again.
//! Spec: §6.8 "Sending again"
//!
//! A row is `queued` in the outbox, then `relayed`. It becomes `missed` when its device is active
//! without confirming it, or `refused` for a reason that may pass. Only those two are sent again.

use messaging_core::ids::{MachineId, Ulid};
use messaging_core::time::Ms;
use messaging_store::{Row, StoreError, StoreReader, StoreTx, params};

use super::columns::{ColumnReader, ColumnResult, to_db_integer};

/// How a row is sent again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UnconfirmedKind {
    /// A chat message, which is rebuilt from `lines`.
    Chat,
    /// A change of a channel or of a message. The content is its payload.
    Change,
    /// What must never be renewed, such as agents' mail. The content is its envelope.
    Sealed,
}

impl UnconfirmedKind {
    const fn as_str(self) -> &'static str {
        match self {
            Self::Chat => "chat",
            Self::Change => "change",
            Self::Sealed => "sealed",
        }
    }

    fn parse(text: &str) -> Option<Self> {
        [Self::Chat, Self::Change, Self::Sealed].into_iter().find(|kind| kind.as_str() == text)
    }
}

/// One envelope to one device.
#[derive(Clone, Copy, Debug)]
pub(crate) struct UnconfirmedRow {
    pub(crate) envelope: Ulid,
    pub(crate) device: MachineId,
    pub(crate) kind: UnconfirmedKind,
    /// When the message was written.
    pub(crate) made_at: Ms,
    /// How often it has been sent again.
    pub(crate) tries: u64,
}

const COLUMNS: &str = "envelope_id, device, kind, made_at, tries";

/// When a row may be sent again: after ten seconds, doubled with each try up to a day.
const DUE_AT: &str = "tried_at + min(10000 << min(tries, 14), 86400000)";

/// The most resent envelopes that a device may leave unanswered.
const MAX_UNANSWERED: i64 = 20;

fn read(row: &Row<'_>) -> ColumnResult<UnconfirmedRow> {
    let mut columns = ColumnReader::of(row);
    Ok(UnconfirmedRow {
        envelope: columns.parse_text()?,
        device: columns.parse_text()?,
        kind: columns.variant(UnconfirmedKind::parse)?,
        made_at: columns.ms()?,
        tries: columns.count()?,
    })
}

/// Tracks an envelope that is in the outbox.
pub(crate) fn put(
    tx: &mut StoreTx<'_>,
    row: &UnconfirmedRow,
    content: Option<&str>,
) -> Result<(), StoreError> {
    tx.execute(
        &format!(
            "INSERT OR REPLACE INTO unconfirmed ({COLUMNS}, state, tried_at, content) VALUES (?1, \
             ?2, ?3, ?4, ?5, 'queued', ?4, ?6)"
        ),
        params![
            row.envelope.as_str(),
            row.device.as_str(),
            row.kind.as_str(),
            row.made_at.as_i64(),
            to_db_integer(row.tries),
            content
        ],
    )
    .map(drop)
}

/// Keeps a queued envelope as it is, if it carries mail, a task's update or a contact request.
pub(crate) fn keep_sealed(tx: &mut StoreTx<'_>, id: &Ulid) -> Result<(), StoreError> {
    let sql = format!(
        "INSERT OR IGNORE INTO unconfirmed ({COLUMNS}, state, tried_at, content)
         SELECT id, to_device, 'sealed', created_at, 0, 'queued', created_at, envelope FROM outbox
         WHERE id = ?1 AND (class = 'request' OR id IN (SELECT id FROM sent))"
    );
    tx.execute(&sql, params![id.as_str()]).map(drop)
}

pub(crate) fn get(view: &StoreReader<'_>, id: &Ulid) -> Result<Option<UnconfirmedRow>, StoreError> {
    view.row(
        &format!("SELECT {COLUMNS} FROM unconfirmed WHERE envelope_id = ?1"),
        params![id.as_str()],
        read,
    )
}

pub(crate) fn content(view: &StoreReader<'_>, id: &Ulid) -> Result<String, StoreError> {
    let sql = "SELECT content FROM unconfirmed WHERE envelope_id = ?1";
    view.row(sql, params![id.as_str()], |row| row.get(0))?.ok_or(StoreError::Corrupt)
}

/// Starts the wait for a receipt.
pub(crate) fn set_relayed(tx: &mut StoreTx<'_>, id: &Ulid, now: Ms) -> Result<(), StoreError> {
    let sql = "UPDATE unconfirmed SET state = 'relayed', tried_at = ?2 WHERE envelope_id = ?1";
    tx.execute(sql, params![id.as_str(), now.as_i64()]).map(drop)
}

/// Records that a try has failed, so that the next needs no sign of the device.
pub(crate) fn set_refused(tx: &mut StoreTx<'_>, id: &Ulid) -> Result<(), StoreError> {
    tx.execute(
        "UPDATE unconfirmed SET state = 'refused' WHERE envelope_id = ?1",
        params![id.as_str()],
    )
    .map(drop)
}

/// Marks what was relayed before a device was last active. Returns whether there was any.
pub(crate) fn mark_missed(
    tx: &mut StoreTx<'_>,
    device: &MachineId,
    active_at: Ms,
) -> Result<bool, StoreError> {
    let sql = "UPDATE unconfirmed SET state = 'missed'
               WHERE device = ?1 AND state = 'relayed' AND kind IN ('chat', 'change', 'sealed') AND tried_at < ?2";
    Ok(tx.execute(sql, params![device.as_str(), active_at.as_i64()])? > 0)
}

/// Handles what was relayed to a silent device before `expired_at`, and so is gone from the relay.
///
/// Changes are due again, so that the device learns of a removal as soon as it returns. Of the chat
/// messages only the oldest is, once all have expired: its receipt then brings the rest.
pub(crate) fn mark_expired(
    tx: &mut StoreTx<'_>,
    device: &MachineId,
    expired_at: Ms,
) -> Result<(), StoreError> {
    for sql in [
        "DELETE FROM unconfirmed WHERE device = ?1 AND state IN ('queued', 'relayed') AND kind = \
         'sealed' AND tried_at < ?2",
        "UPDATE unconfirmed SET state = 'missed' WHERE device = ?1 AND state = 'relayed' AND kind \
         = 'change' AND tried_at < ?2",
        "UPDATE unconfirmed SET state = 'missed' WHERE rowid = CASE
           WHEN (SELECT max(tried_at) FROM unconfirmed WHERE device = ?1 AND state = 'relayed' AND kind = 'chat') < ?2
            AND NOT EXISTS (SELECT 1 FROM unconfirmed WHERE device = ?1 AND state = 'queued' AND kind = 'chat')
           THEN (SELECT rowid FROM unconfirmed WHERE device = ?1 AND kind = 'chat' ORDER BY tries = 0, made_at LIMIT 1) END",
    ] {
        tx.execute(sql, params![device.as_str(), expired_at.as_i64()])?;
    }
    Ok(())
}

/// Returns the oldest row that may be sent to a device now. A refusal from before `rekeyed_at` need not wait.
pub(crate) fn next_due(
    view: &StoreReader<'_>,
    device: &MachineId,
    rekeyed_at: Ms,
    now: Ms,
) -> Result<Option<UnconfirmedRow>, StoreError> {
    let unanswered = "unconfirmed INDEXED BY unconfirmed_retried WHERE device = ?1 AND tries > 0 \
                      AND state <> 'refused'";
    // A lost receipt of a sealed envelope is never repeated, so those must not use up the limit for a week.
    let sql =
        format!("SELECT count(*) FROM {unanswered} AND (kind <> 'sealed' OR state <> 'missed')");
    let count: Option<i64> = view.row(&sql, [device.as_str()], |row| row.get(0))?;

    let rows = if count < Some(MAX_UNANSWERED) {
        "unconfirmed INDEXED BY unconfirmed_missed WHERE device = ?1"
    } else {
        unanswered
    };
    let sql = format!(
        "SELECT {COLUMNS} FROM {rows} AND state IN ('missed', 'refused')
           AND ({DUE_AT} <= ?3 OR (state = 'refused' AND tried_at <= ?2 AND ?2 < ?3)) ORDER BY made_at, rowid LIMIT 1"
    );
    view.row(&sql, params![device.as_str(), rekeyed_at.as_i64(), now.as_i64()], read)
}

/// Lists the sealed envelopes that may still wait at the relay, newest first.
pub(crate) fn sealed_at_relay(view: &StoreReader<'_>) -> Result<Vec<UnconfirmedRow>, StoreError> {
    let sql = format!(
        "SELECT {COLUMNS} FROM unconfirmed WHERE kind = 'sealed' AND state IN ('relayed', 'missed')
         ORDER BY made_at DESC, rowid DESC"
    );
    view.rows(&sql, (), read)
}

/// Lists the devices that have rows, without reading all of them.
pub(crate) fn devices(view: &StoreReader<'_>) -> Result<Vec<MachineId>, StoreError> {
    let sql = "WITH RECURSIVE found(id) AS (SELECT min(device) FROM unconfirmed
                 UNION ALL SELECT (SELECT min(device) FROM unconfirmed WHERE device > id) FROM found WHERE id IS NOT NULL)
               SELECT id FROM found WHERE id IS NOT NULL";
    view.rows(sql, (), |row| ColumnReader::of(row).parse_text())
}

pub(crate) fn delete(tx: &mut StoreTx<'_>, id: &Ulid) -> Result<(), StoreError> {
    tx.execute("DELETE FROM unconfirmed WHERE envelope_id = ?1", params![id.as_str()]).map(drop)
}

pub(crate) fn delete_for_device(
    tx: &mut StoreTx<'_>,
    device: &MachineId,
) -> Result<(), StoreError> {
    tx.execute("DELETE FROM unconfirmed WHERE device = ?1", params![device.as_str()]).map(drop)
}

/// Forgets everything. What a snapshot has may have been undone since, so it must not be sent again.
pub(crate) fn clear(tx: &mut StoreTx<'_>) -> Result<(), StoreError> {
    tx.execute(
        "DELETE FROM outbox WHERE id IN (SELECT envelope_id FROM unconfirmed WHERE tries > 0)",
        (),
    )?;
    tx.execute("DELETE FROM unconfirmed", ()).map(drop)
}

/// Migrates the channel changes that an earlier schema tracked, and marks the envelopes that have left the outbox.
pub(crate) fn adopt_older(tx: &mut StoreTx<'_>) -> Result<(), StoreError> {
    let sql = format!(
        "INSERT OR IGNORE INTO unconfirmed ({COLUMNS}, state, tried_at, content)
         SELECT envelope_id, device, 'change', made_at, 0, iif(rejected, 'refused', 'relayed'), sent_at, json_object('conv', json(conv))
         FROM channel_changes"
    );
    tx.execute(&sql, ())?;
    tx.execute(
        "DELETE FROM channel_changes WHERE envelope_id IN (SELECT envelope_id FROM unconfirmed)",
        (),
    )?;
    tx.execute(
        "UPDATE unconfirmed SET state = 'relayed' WHERE state = 'queued' AND envelope_id NOT IN \
         (SELECT id FROM outbox)",
        (),
    )
    .map(drop)
}
