//! `news`: what a session has not been told, and what it was offered without proof yet.
//! Spec: §11 "After-tool delivery"
//!
//! An inbox item has a row only while it is offered: before that, its stage says that it is news.

use messaging_core::ids::{PersonId, Ulid};
use messaging_core::stage::Stage;
use messaging_store::{Row, StoreError, Tx, View, params};

use super::columns::{Columns, Read, stored};
use super::sessions::SessionId;

/// What a row's id names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// An inbox item.
    Item,
    /// A task that the session asked for.
    Requested,
    /// A task that the session runs.
    Executed,
    /// A sent envelope or chat message that was refused or expired.
    Undelivered,
    /// A chat message in a channel.
    Line,
}

impl Kind {
    const fn as_str(self) -> &'static str {
        match self {
            Self::Item => "item",
            Self::Requested => "requested",
            Self::Executed => "executed",
            Self::Undelivered => "undelivered",
            Self::Line => "line",
        }
    }

    fn parse(text: &str) -> Option<Self> {
        let all = [Self::Item, Self::Requested, Self::Executed, Self::Undelivered, Self::Line];
        all.into_iter().find(|kind| kind.as_str() == text)
    }
}

/// One entry.
#[derive(Clone, Debug)]
pub(crate) struct NewsRow {
    /// Rises with every insert; 0 in a row that is not stored yet.
    pub(crate) seq: u64,
    pub(crate) kind: Kind,
    pub(crate) id: Ulid,
    /// Of an offered item: its stage before, and the stage that its sender is still to be told.
    /// None when only a pointer was offered.
    pub(crate) stages: Option<(Stage, Stage)>,
    /// Of an offered entry: its author, if guarded.
    pub(crate) guarded_from: Option<PersonId>,
}

impl NewsRow {
    pub(crate) const fn new(kind: Kind, id: Ulid) -> Self {
        Self { seq: 0, kind, id, stages: None, guarded_from: None }
    }
}

fn read(row: &Row<'_>) -> Read<NewsRow> {
    let mut c = Columns::of(row);
    Ok(NewsRow {
        seq: c.count()?,
        kind: c.word(Kind::parse)?,
        id: c.value()?,
        stages: c.word_or_none(Stage::parse)?.zip(c.word_or_none(Stage::parse)?),
        guarded_from: c.value_or_none()?,
    })
}

/// Adds an entry that waits to be told, in place of an older one about the same thing. Keeps the
/// newest [`KEPT`] of its kind, since a session without hooks never takes them.
pub(crate) fn add(
    tx: &mut Tx<'_>,
    session: SessionId,
    kind: Kind,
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
pub(crate) fn offer(tx: &mut Tx<'_>, session: SessionId, row: &NewsRow) -> Result<(), StoreError> {
    insert(tx, session, row, true)
}

fn insert(
    tx: &mut Tx<'_>,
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

/// The entries that wait to be told, oldest first.
pub(crate) fn waiting(view: &View<'_>, session: SessionId) -> Result<Vec<NewsRow>, StoreError> {
    of_session(view, session, false)
}

/// The entries that were offered, oldest first.
pub(crate) fn offered(view: &View<'_>, session: SessionId) -> Result<Vec<NewsRow>, StoreError> {
    of_session(view, session, true)
}

fn of_session(
    view: &View<'_>,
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

/// The highest `seq` in the table. Later rows get a higher one.
pub(crate) fn mark(view: &View<'_>) -> Result<u64, StoreError> {
    let sql = "SELECT coalesce(max(seq), 0) FROM news";
    Ok(view.row(sql, (), |row| Columns::of(row).count())?.unwrap_or_default())
}

/// Deletes one entry.
pub(crate) fn delete(tx: &mut Tx<'_>, seq: u64) -> Result<(), StoreError> {
    tx.execute("DELETE FROM news WHERE seq = ?1", params![stored(seq)]).map(drop)
}

/// Deletes the waiting entries about one thing.
pub(crate) fn forget(tx: &mut Tx<'_>, session: SessionId, id: &Ulid) -> Result<(), StoreError> {
    let sql = "DELETE FROM news WHERE session_id = ?1 AND offered = 0 AND id = ?2";
    tx.execute(sql, params![session.0, id.as_str()]).map(drop)
}

/// Deletes all entries of a session.
pub(crate) fn clear(tx: &mut Tx<'_>, session: SessionId) -> Result<(), StoreError> {
    tx.execute("DELETE FROM news WHERE session_id = ?1", params![session.0]).map(drop)
}

/// Waiting entries of one kind that a session keeps.
const KEPT: u32 = 200;

/// Forgets the news about a sent message and its task, because the call's result tells it.
pub(crate) fn forget_sent(tx: &mut Tx<'_>, row: &super::sent::SentRow) -> Result<(), StoreError> {
    let Some(session) = row.session else { return Ok(()) };
    [&row.id].into_iter().chain(&row.task_id).try_for_each(|id| forget(tx, session, id).map(drop))
}
