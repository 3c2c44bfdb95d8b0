//! `edits`: the latest edit of each file by each agent.
//! Spec: §11 "Collisions"
//!
//! A row identifies its session by the hash of the session key, so an agent that takes over an
//! ended agent's name inherits no edits.

use messaging_core::time::Ms;
use messaging_ipc::methods::activity::MOST_EDITS;
use messaging_ipc::scalars::{Printable, Str};
use messaging_ipc::shapes::{Action, Change, Edit, EditedFile};
use messaging_store::{StoreError, StoreReader, StoreTx, params};
use rusqlite::Row;

use super::columns::{ColumnReader, to_db_integer};
use super::sessions::SessionId;

/// Selects the edits of running agents. Sessions come first in the join, so that no edit rows are
/// read for an agent that is running alone.
const RUNNING: &str = "SELECT edits.id, name, repository, worktree, path, head, at
    FROM sessions CROSS JOIN edits USING (key_hash) WHERE closed_at IS NULL AND kept_at IS NULL";

fn read(row: &Row<'_>) -> rusqlite::Result<Edit> {
    let mut columns = ColumnReader::of(row);
    Ok(Edit {
        id: columns.count()?,
        agent: columns.parse_text()?,
        file: EditedFile {
            repository: columns.variant(|text| Str::new(text).ok())?,
            worktree: columns.variant(|text| Str::new(text).ok())?,
            path: columns.variant(|text| Str::new(text).ok())?,
            head: columns.variant_or_none(|text| Printable::parse(text).ok())?,
        },
        at: columns.ms()?,
    })
}

/// Records a session's edits, and deletes its oldest ones above the limit.
pub(crate) fn record(
    tx: &mut StoreTx<'_>,
    key_hash: &str,
    files: &[EditedFile],
    now: Ms,
) -> Result<(), StoreError> {
    for EditedFile { repository, worktree, path, head } in files {
        let head = head.as_ref().map(Printable::as_str);
        tx.execute(
            "INSERT OR REPLACE INTO edits (key_hash, repository, worktree, path, head, at) VALUES \
             (?1, ?2, ?3, ?4, ?5, ?6)",
            params![
                key_hash,
                repository.as_str(),
                worktree.as_str(),
                path.as_str(),
                head,
                now.as_i64()
            ],
        )?;
    }
    let sql = format!(
        "DELETE FROM edits WHERE id IN (SELECT id FROM edits WHERE key_hash = ?1 ORDER BY id DESC \
         LIMIT -1 OFFSET {MOST_EDITS})"
    );
    tx.execute(&sql, params![key_hash]).map(drop)
}

pub(crate) fn delete(tx: &mut StoreTx<'_>, id: u64) -> Result<(), StoreError> {
    tx.execute("DELETE FROM edits WHERE id = ?1", params![to_db_integer(id)]).map(drop)
}

/// Deletes the edits of the sessions that have ended or were taken over.
pub(crate) fn delete_for_ended_sessions(tx: &mut StoreTx<'_>) -> Result<(), StoreError> {
    let sql = "DELETE FROM edits WHERE key_hash NOT IN (SELECT key_hash FROM sessions WHERE \
               closed_at IS NULL)";
    tx.execute(sql, ()).map(drop)
}

/// Lists other agents' edits that a change may collide with, newest first: edits of its file in any
/// worktree, or edits in its git command's worktree.
pub(crate) fn colliding_with(
    view: &StoreReader<'_>,
    session: SessionId,
    change: &Change,
) -> Result<Vec<Edit>, StoreError> {
    let (column, value) = match &change.action {
        Action::Edit { path } => ("path", path),
        Action::Git { .. } => ("worktree", &change.worktree),
    };
    let sql = format!(
        "{RUNNING} AND sessions.id <> ?1 AND repository = ?2 AND {column} = ?3 ORDER BY edits.id \
         DESC LIMIT {MOST_EDITS}"
    );
    view.rows(&sql, params![session.0, change.repository.as_str(), value.as_str()], read)
}

/// Lists the latest edits of one agent, or of all.
pub(crate) fn latest(view: &StoreReader<'_>, agent: Option<&str>) -> Result<Vec<Edit>, StoreError> {
    let sql = format!(
        "{RUNNING} AND name = coalesce(?1, name) ORDER BY edits.id DESC LIMIT {MOST_EDITS}"
    );
    view.rows(&sql, params![agent], read)
}

/// Lists the latest 200 edits of files that another running agent has edited too.
pub(crate) fn overlapping_edits(view: &StoreReader<'_>) -> Result<Vec<Edit>, StoreError> {
    let sql = format!(
        "{RUNNING} AND EXISTS (SELECT 1 FROM edits AS other CROSS JOIN sessions AS owner USING (key_hash)
           WHERE other.repository = edits.repository AND other.path = edits.path AND owner.id <> sessions.id
             AND owner.closed_at IS NULL AND owner.kept_at IS NULL)
         ORDER BY edits.id DESC LIMIT 200"
    );
    view.rows(&sql, (), read)
}
