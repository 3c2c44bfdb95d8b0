//! The table `dir_pairs`: who wrote to whom, and when last.
//! Spec: §15.10 "Pacing"

use std::collections::BTreeSet;

use messaging_core::ids::HostedPerson;
use messaging_core::time::Ms;
use messaging_store::{StoreError, StoreReader, StoreTx, params};

use super::{IdColumn, saturating_i64};

/// When one person last sent envelopes to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CorrespondenceRow {
    /// The last envelope.
    pub(crate) last_at: Ms,
    /// The last envelope that was not a receipt: something that the person or one of their agents
    /// wrote.
    pub(crate) line_at: Option<Ms>,
    /// The last message request.
    pub(crate) request_at: Option<Ms>,
}

pub(crate) fn get(
    view: &StoreReader<'_>,
    sender: &HostedPerson,
    target: &HostedPerson,
) -> Result<Option<CorrespondenceRow>, StoreError> {
    view.row(
        "SELECT last_at, line_at, request_at FROM dir_pairs WHERE sender = ?1 AND target = ?2",
        [sender.as_str(), target.as_str()],
        |row| {
            let read_time = |index: usize| {
                Ok::<_, rusqlite::Error>(row.get::<_, Option<i64>>(index)?.map(Ms::from_i64))
            };
            Ok(CorrespondenceRow {
                last_at: Ms::from_i64(row.get(0)?),
                line_at: read_time(1)?,
                request_at: read_time(2)?,
            })
        },
    )
}

/// Returns the persons who wrote to `person` after `since`, and to whom `person` did too.
pub(crate) fn mutual_correspondents(
    view: &StoreReader<'_>,
    person: &HostedPerson,
    since: Ms,
) -> Result<BTreeSet<HostedPerson>, StoreError> {
    let correspondents = view.rows(
        "SELECT target FROM dir_pairs AS ours WHERE sender = ?1 AND line_at > ?2
         AND (SELECT line_at FROM dir_pairs WHERE sender = ours.target AND target = ?1) > ?2",
        params![person.as_str(), since.as_i64()],
        |row| Ok(row.get::<_, IdColumn<_>>(0)?.0),
    )?;
    Ok(correspondents.into_iter().collect())
}

pub(crate) fn put(
    tx: &mut StoreTx<'_>,
    sender: &HostedPerson,
    target: &HostedPerson,
    pair: &CorrespondenceRow,
) -> Result<(), StoreError> {
    tx.execute(
        "INSERT INTO dir_pairs(sender, target, last_at, line_at, request_at) VALUES (?1, ?2, ?3, ?4, ?5)
         ON CONFLICT(sender, target) DO UPDATE SET
         last_at = excluded.last_at, line_at = excluded.line_at, request_at = excluded.request_at",
        params![
            sender.as_str(),
            target.as_str(),
            pair.last_at.as_i64(),
            pair.line_at.map(Ms::as_i64),
            pair.request_at.map(Ms::as_i64)
        ],
    )?;
    Ok(())
}

/// Deletes up to `most` pairs that have been inactive since `before`. Returns how many were
/// deleted.
pub(crate) fn purge(tx: &mut StoreTx<'_>, before: Ms, most: usize) -> Result<usize, StoreError> {
    let expired_row =
        tx.row("SELECT 1 FROM dir_pairs WHERE last_at <= ?1 LIMIT 1", [before.as_i64()], |_| {
            Ok(())
        })?;
    if expired_row.is_none() {
        return Ok(0);
    }
    tx.execute(
        "DELETE FROM dir_pairs WHERE (sender, target) IN
            (SELECT sender, target FROM dir_pairs WHERE last_at <= ?1 ORDER BY last_at LIMIT ?2)",
        params![before.as_i64(), saturating_i64(most as u64)],
    )
}
