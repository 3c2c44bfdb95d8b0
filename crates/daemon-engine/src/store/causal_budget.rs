//! `ancestry` and `acts`: the message chain of each agent message, and when each session last had
//! human input.
//! Spec: §8.3 "Loop guard"
//!
//! The rows are local bookkeeping. They are never sent, and no sent data depends on them.

use messaging_core::ids::{MachineId, SessionName, Ulid};
use messaging_core::time::Ms;
use messaging_store::{StoreError, StoreReader, StoreTx, params};

use super::columns::{ColumnReader, ColumnResult, to_db_integer};
use super::sessions::SessionId;

/// A sent or received message's chain root and time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MessageChainRecord {
    /// The first message of the chain, as far as this device knows.
    pub(crate) root: Ulid,
    pub(crate) at: Ms,
}

/// A message to record in its chain.
pub(crate) struct NewMessageChainRecord<'a> {
    /// The envelope id.
    pub(crate) id: &'a Ulid,
    pub(crate) root: &'a Ulid,
    /// The context id, if a daemon generated it. `None` for a name chosen by a client, which many
    /// conversations may share.
    pub(crate) context: Option<&'a str>,
    /// Whether an agent on this device sent the message.
    pub(crate) counts: bool,
    pub(crate) at: Ms,
}

/// A session's run: the time since its last human input, and the chain of the messages that it has
/// sent on its own initiative in that time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct UnattendedRun {
    /// When a person last acted.
    pub(crate) since: Ms,
    /// The chain's root, once the session has sent a message.
    pub(crate) root: Option<Ulid>,
}

/// Records a message. An existing row, as for mail between two local sessions, is left unchanged.
pub(crate) fn insert(
    tx: &mut StoreTx<'_>,
    new: &NewMessageChainRecord<'_>,
) -> Result<(), StoreError> {
    tx.execute(
        "INSERT INTO ancestry (id, root, context, counts, at) VALUES (?1, ?2, ?3, ?4, ?5) ON \
         CONFLICT DO NOTHING",
        params![new.id.as_str(), new.root.as_str(), new.context, new.counts, new.at.as_i64()],
    )?;
    Ok(())
}

fn read(row: &messaging_store::Row<'_>) -> ColumnResult<MessageChainRecord> {
    let mut columns = ColumnReader::of(row);
    Ok(MessageChainRecord { root: columns.parse_text()?, at: columns.ms()? })
}

/// Returns a message's trace.
pub(crate) fn get(
    view: &StoreReader<'_>,
    id: &Ulid,
) -> Result<Option<MessageChainRecord>, StoreError> {
    view.row("SELECT root, at FROM ancestry WHERE id = ?1", params![id.as_str()], read)
}

/// Returns the trace of a context's newest message.
pub(crate) fn latest_in_context(
    view: &StoreReader<'_>,
    context: &str,
) -> Result<Option<MessageChainRecord>, StoreError> {
    view.row(
        "SELECT root, at FROM ancestry WHERE context = ?1 ORDER BY at DESC, id DESC LIMIT 1",
        params![context],
        read,
    )
}

/// Counts the messages that this device's agents sent in the chain of `root`. Counting stops at
/// `most`.
pub(crate) fn count(view: &StoreReader<'_>, root: &Ulid, most: u64) -> Result<u64, StoreError> {
    let row = view.row(
        "SELECT count(*) FROM (SELECT 1 FROM ancestry WHERE root = ?1 AND counts LIMIT ?2)",
        params![root.as_str(), to_db_integer(most)],
        |row| ColumnReader::of(row).count(),
    )?;
    Ok(row.unwrap_or_default())
}

/// Returns the trace of the newest item that arrived after `since` and was shown to the session.
pub(crate) fn last_shown(
    view: &StoreReader<'_>,
    session: SessionId,
    since: Ms,
) -> Result<Option<MessageChainRecord>, StoreError> {
    view.row(
        "SELECT a.root, a.at FROM inbox AS i JOIN ancestry AS a ON a.id = i.id
         WHERE i.session_id = ?1 AND i.stage <> 'delivered' AND i.arrived_at > ?2 ORDER BY i.seq DESC LIMIT 1",
        params![session.0, since.as_i64()],
        read,
    )
}

/// Returns the device and agent that sent an inbox item.
pub(crate) fn author(
    view: &StoreReader<'_>,
    id: &Ulid,
) -> Result<Option<(MachineId, Option<SessionName>)>, StoreError> {
    view.row(
        "SELECT from_device, from_agent FROM inbox WHERE id = ?1",
        params![id.as_str()],
        |row| {
            let mut columns = ColumnReader::of(row);
            Ok((columns.parse_text()?, columns.parse_text_or_none()?))
        },
    )
}

/// Returns a session's current run.
pub(crate) fn run(view: &StoreReader<'_>, session: SessionId) -> Result<UnattendedRun, StoreError> {
    let stored_run = view.row(
        "SELECT since, root FROM acts WHERE session_id = ?1",
        params![session.0],
        |row| {
            let mut columns = ColumnReader::of(row);
            Ok(UnattendedRun { since: columns.ms()?, root: columns.parse_text_or_none()? })
        },
    )?;
    Ok(stored_run.unwrap_or_default())
}

/// Stores a session's current run.
pub(crate) fn set_run(
    tx: &mut StoreTx<'_>,
    session: SessionId,
    run: &UnattendedRun,
) -> Result<(), StoreError> {
    tx.execute(
        "INSERT INTO acts (session_id, since, root) VALUES (?1, ?2, ?3)
         ON CONFLICT (session_id) DO UPDATE SET since = excluded.since, root = excluded.root",
        params![session.0, run.since.as_i64(), run.root.as_ref().map(Ulid::as_str)],
    )?;
    Ok(())
}

/// Deletes the records of messages older than `before`, with `most` as the limit on their number.
/// Also deletes the runs of deleted sessions.
pub(crate) fn delete_older_than(
    tx: &mut StoreTx<'_>,
    before: Ms,
    most: u32,
) -> Result<usize, StoreError> {
    let deleted_messages = tx.execute(
        "DELETE FROM ancestry WHERE id IN (SELECT id FROM ancestry WHERE at <= ?1 LIMIT ?2)",
        params![before.as_i64(), most],
    )?;
    let deleted_sessions = tx.execute(
        "DELETE FROM acts WHERE NOT EXISTS (SELECT 1 FROM sessions WHERE id = acts.session_id)",
        (),
    )?;
    Ok(deleted_messages + deleted_sessions)
}
