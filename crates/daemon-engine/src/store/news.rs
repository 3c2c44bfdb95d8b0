//! `news`: the entries that a session has not been shown, and the offers: entries that were handed
//! to its hooks but are not yet confirmed to have reached the model.
//! Spec: §11 "After-tool delivery"
//!
//! An inbox item has a row only while it is offered. Before that, its stage marks it as news.

use messaging_core::ids::{PersonId, Ulid};
use messaging_core::stage::Stage;
use messaging_store::{Row, StoreError, StoreReader, StoreTx, params};

use super::columns::{ColumnReader, ColumnResult, to_db_integer};
use super::sessions::SessionId;

/// The kind of object that a row's id refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NewsRowKind {
    /// An inbox item.
    Item,
    /// A task that the session requested.
    Requested,
    /// A task that the session runs.
    Executed,
    /// A sent envelope or chat message that was refused or expired.
    Undelivered,
    /// A held message that the person edited or discarded, or that expired.
    Reviewed,
    /// A chat message in a channel.
    Line,
    /// A message or a task whose files the session waits for. It is news once they have arrived or failed to.
    Files,
}

impl NewsRowKind {
    const fn as_str(self) -> &'static str {
        match self {
            Self::Item => "item",
            Self::Requested => "requested",
            Self::Executed => "executed",
            Self::Undelivered => "undelivered",
            Self::Reviewed => "reviewed",
            Self::Line => "line",
            Self::Files => "files",
        }
    }

    fn parse(text: &str) -> Option<Self> {
        let all_kinds = [
            Self::Item,
            Self::Requested,
            Self::Executed,
            Self::Undelivered,
            Self::Reviewed,
            Self::Line,
            Self::Files,
        ];
        all_kinds.into_iter().find(|kind| kind.as_str() == text)
    }
}

/// A news entry.
#[derive(Clone, Debug)]
pub(crate) struct NewsRow {
    /// Increases with every insert. 0 in a row that is not stored yet.
    pub(crate) seq: u64,
    pub(crate) kind: NewsRowKind,
    pub(crate) id: Ulid,
    /// For an offered item: its previous stage, and the stage of the pending receipt. `None` if the
    /// agent was only told that the item exists.
    pub(crate) stages: Option<(Stage, Stage)>,
    /// For an offered entry: its author, if guarded.
    pub(crate) guarded_from: Option<PersonId>,
}

impl NewsRow {
    pub(crate) const fn new(kind: NewsRowKind, id: Ulid) -> Self {
        Self { seq: 0, kind, id, stages: None, guarded_from: None }
    }
}

fn read(row: &Row<'_>) -> ColumnResult<NewsRow> {
    let mut columns = ColumnReader::of(row);
    Ok(NewsRow {
        seq: columns.count()?,
        kind: columns.variant(NewsRowKind::parse)?,
        id: columns.parse_text()?,
        stages: columns.variant_or_none(Stage::parse)?.zip(columns.variant_or_none(Stage::parse)?),
        guarded_from: columns.parse_text_or_none()?,
    })
}

/// Adds a pending entry, replacing an older one for the same object. Keeps only the newest [`KEPT`]
/// entries of each kind, since a session without hooks never consumes them.
pub(crate) fn add(
    tx: &mut StoreTx<'_>,
    session: SessionId,
    kind: NewsRowKind,
    id: Ulid,
) -> Result<(), StoreError> {
    tx.execute(
        "DELETE FROM news WHERE session_id = ?1 AND offered = 0 AND kind = ?2 AND (id = ?3 OR seq <= (
           SELECT seq FROM news WHERE session_id = ?1 AND offered = 0 AND kind = ?2
           ORDER BY seq DESC LIMIT 1 OFFSET ?4))",
        params![session.0, kind.as_str(), id.as_str(), KEPT - 1],
    )?;
    insert(tx, session, &NewsRow::new(kind, id), false)
}

/// Adds an entry that was offered to the harness.
pub(crate) fn add_offered(
    tx: &mut StoreTx<'_>,
    session: SessionId,
    row: &NewsRow,
) -> Result<(), StoreError> {
    insert(tx, session, row, true)
}

fn insert(
    tx: &mut StoreTx<'_>,
    session: SessionId,
    row: &NewsRow,
    offered: bool,
) -> Result<(), StoreError> {
    tx.execute(
        "INSERT INTO news (session_id, kind, id, offered, was, stage, guarded_from)
         VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)",
        params![
            session.0,
            row.kind.as_str(),
            row.id.as_str(),
            offered,
            row.stages.map(|(was, _)| was.as_str()),
            row.stages.map(|(_, stage)| stage.as_str()),
            row.guarded_from.as_ref().map(PersonId::as_str)
        ],
    )?;
    Ok(())
}

/// Returns the pending entries, oldest first.
pub(crate) fn pending_entries(
    view: &StoreReader<'_>,
    session: SessionId,
) -> Result<Vec<NewsRow>, StoreError> {
    of_session(view, session, false)
}

/// Returns the offered entries, oldest first.
pub(crate) fn offered_entries(
    view: &StoreReader<'_>,
    session: SessionId,
) -> Result<Vec<NewsRow>, StoreError> {
    of_session(view, session, true)
}

fn of_session(
    view: &StoreReader<'_>,
    session: SessionId,
    offered: bool,
) -> Result<Vec<NewsRow>, StoreError> {
    view.rows(
        "SELECT seq, kind, id, was, stage, guarded_from FROM news
         WHERE session_id = ?1 AND offered = ?2 ORDER BY seq",
        params![session.0, offered],
        read,
    )
}

/// Lists the sessions that have a pending entry of the kind `Files`.
pub(crate) fn sessions_awaiting_files(
    view: &StoreReader<'_>,
) -> Result<Vec<SessionId>, StoreError> {
    let sql = "SELECT DISTINCT session_id FROM news WHERE kind = 'files' AND offered = 0";
    view.rows(sql, (), |row| row.get(0).map(SessionId))
}

/// Returns the highest `seq` in the table. Later rows get a higher one.
pub(crate) fn max_seq(view: &StoreReader<'_>) -> Result<u64, StoreError> {
    let sql = "SELECT coalesce(max(seq), 0) FROM news";
    Ok(view.row(sql, (), |row| ColumnReader::of(row).count())?.unwrap_or_default())
}

/// Deletes one entry.
pub(crate) fn delete(tx: &mut StoreTx<'_>, seq: u64) -> Result<(), StoreError> {
    tx.execute("DELETE FROM news WHERE seq = ?1", params![to_db_integer(seq)]).map(drop)
}

/// Deletes the pending entries for one object.
pub(crate) fn delete_pending_for(
    tx: &mut StoreTx<'_>,
    session: SessionId,
    id: &Ulid,
) -> Result<(), StoreError> {
    let sql = "DELETE FROM news WHERE session_id = ?1 AND offered = 0 AND id = ?2";
    tx.execute(sql, params![session.0, id.as_str()]).map(drop)
}

/// Deletes all entries of a session.
pub(crate) fn clear(tx: &mut StoreTx<'_>, session: SessionId) -> Result<(), StoreError> {
    tx.execute("DELETE FROM news WHERE session_id = ?1", params![session.0]).map(drop)
}

/// The maximum number of pending entries of one kind per session.
const KEPT: u32 = 200;

/// Deletes the news about a sent message and its task, because the call's result already reports
/// it.
pub(crate) fn forget_sent(
    tx: &mut StoreTx<'_>,
    row: &super::sent::SentRow,
) -> Result<(), StoreError> {
    let Some(session) = row.session else { return Ok(()) };
    super::exchanges::set_outcome_read(tx, &row.id)?;
    for id in [&row.id].into_iter().chain(&row.task_id) {
        delete_pending_for(tx, session, id)?;
    }
    Ok(())
}
