//! Queries a session's exchanges with other agents, across `inbox`, `sent` and `tasks`.
//! Spec: §8.2 "conv.read", "Your agents"

use std::cmp::Reverse;
use std::collections::BTreeMap;

use messaging_core::ids::{PersonId, SessionName, Ulid};
use messaging_core::time::Ms;
use messaging_ipc::shapes::TaskRole;
use messaging_store::{StoreError, StoreReader, params};

use super::columns::ColumnReader;
use super::sessions::SessionId;

/// The table that stores a conversation entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AgentHistorySource {
    /// An item of the inbox.
    Inbox,
    /// A message that was sent.
    Sent,
    /// A task, of either role.
    Task(TaskRole),
}

/// A conversation entry's source and position.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AgentHistoryRow {
    pub(crate) source: AgentHistorySource,
    /// The envelope id. For a task, its request's envelope id.
    pub(crate) id: Ulid,
    /// The task id.
    pub(crate) task: Option<Ulid>,
    pub(crate) at: Ms,
}

/// The page of a conversation to read.
#[derive(Clone, Copy, Debug)]
pub(crate) enum AgentHistoryRange<'a> {
    /// The newest entries.
    Latest,
    /// The newest entries before a position.
    Before(Ms, &'a Ulid),
    /// The oldest entries after a position.
    After(Ms, &'a Ulid),
}

/// An agent that a session has exchanged messages with.
#[derive(Clone, Debug)]
pub(crate) struct AgentPeerRow {
    pub(crate) person: PersonId,
    pub(crate) agent: SessionName,
    pub(crate) unread: u64,
    pub(crate) last_at: Ms,
}

/// The three queries for a conversation's entries. A task request appears only as its task. The
/// expressions match those of the indexes.
const ENTRIES: [&str; 3] = [
    "SELECT 'inbox' AS source, id, NULL AS task, arrived_at AS at FROM inbox
       WHERE session_id = ?1 AND from_person || '/' || from_agent = ?2 || '/' || ?3 AND kind = 'message'",
    "SELECT 'sent' AS source, id, NULL AS task, ts AS at FROM sent
       WHERE session_id = ?1 AND to_person || '/' || to_agent = ?2 || '/' || ?3 AND type = 'message'
         AND (first_copy IS NULL OR first_copy = id) AND NOT EXISTS (SELECT 1 FROM tasks WHERE tasks.id = sent.task_id AND role = 'requester' AND request_id = sent.id)",
    "SELECT role AS source, request_id AS id, id AS task, created_at AS at FROM tasks
       WHERE session_id = ?1 AND peer_person = ?2 AND peer_agent = ?3",
];

/// Selects, for each peer of a session, the newest inbox item, the newest sent message, the unread
/// items and the tasks.
///
/// The recursion jumps from one peer to the next in the index, so the time does not grow with the history. `~` sorts after
/// every name.
const DEALINGS: &str = "
  WITH RECURSIVE
    got(row) AS (
      SELECT 0 UNION ALL
      SELECT (SELECT rowid FROM inbox WHERE session_id = ?1 AND from_person || '/' || from_agent <
                coalesce((SELECT from_person || '/' || from_agent FROM inbox WHERE rowid = got.row), '~')
              ORDER BY from_person || '/' || from_agent DESC, arrived_at DESC LIMIT 1)
        FROM got WHERE row IS NOT NULL),
    gave(row) AS (
      SELECT 0 UNION ALL
      SELECT (SELECT rowid FROM sent WHERE session_id = ?1 AND type = 'message' AND to_person || '/' || to_agent <
                coalesce((SELECT to_person || '/' || to_agent FROM sent WHERE rowid = gave.row), '~')
              ORDER BY to_person || '/' || to_agent DESC, ts DESC LIMIT 1)
        FROM gave WHERE row IS NOT NULL)
  SELECT from_person AS person, from_agent AS agent, arrived_at AS at, 0 AS unread FROM inbox WHERE rowid IN got
  UNION ALL
  SELECT from_person, from_agent, arrived_at, 1 FROM inbox INDEXED BY inbox_session
    WHERE session_id = ?1 AND stage IN ('delivered', 'handed_to_agent') AND from_agent IS NOT NULL
  UNION ALL
  SELECT to_person, to_agent, ts, 0 FROM sent WHERE rowid IN gave
  UNION ALL
  SELECT peer_person, peer_agent, updated_at, 0 FROM tasks WHERE session_id = ?1";

/// Returns a page of a session's conversation with one agent on any device, in paging order.
pub(crate) fn entries(
    view: &StoreReader<'_>,
    session: SessionId,
    (person, agent): (&PersonId, &SessionName),
    part: AgentHistoryRange<'_>,
    limit: usize,
) -> Result<Vec<AgentHistoryRow>, StoreError> {
    let (filter, order, at, id) = match part {
        AgentHistoryRange::Latest => ("?4 IS NULL AND ?5 IS NULL", "DESC", None, None),
        AgentHistoryRange::Before(at, id) => ("(at, id) < (?4, ?5)", "DESC", Some(at), Some(id)),
        AgentHistoryRange::After(at, id) => ("(at, id) > (?4, ?5)", "ASC", Some(at), Some(id)),
    };
    let paging_clause = format!("ORDER BY at {order}, id {order} LIMIT ?6");
    // Limit each source to one page first, or SQLite would sort the whole conversation.
    let subqueries = ENTRIES.map(|source| {
        format!("SELECT * FROM (SELECT * FROM ({source}) WHERE {filter} {paging_clause})")
    });
    view.rows(
        &format!("{} {paging_clause}", subqueries.join(" UNION ALL ")),
        params![
            session.0,
            person.as_str(),
            agent.as_str(),
            at.map(Ms::as_i64),
            id.map(Ulid::as_str),
            i64::try_from(limit).unwrap_or(i64::MAX)
        ],
        |row| {
            let mut columns = ColumnReader::of(row);
            Ok(AgentHistoryRow {
                source: columns.variant(parse_source)?,
                id: columns.parse_text()?,
                task: columns.parse_text_or_none()?,
                at: columns.ms()?,
            })
        },
    )
}

/// Returns the peers of some sessions, newest first.
pub(crate) fn peers(
    view: &StoreReader<'_>,
    sessions: &[SessionId],
) -> Result<Vec<AgentPeerRow>, StoreError> {
    let sql = format!(
        "SELECT person, agent, sum(unread), max(at) FROM ({DEALINGS}) GROUP BY person, agent"
    );
    let mut peers = BTreeMap::<(PersonId, SessionName), (u64, Ms)>::new();
    for session in sessions {
        view.for_each_row(&sql, params![session.0], |row| {
            let mut columns = ColumnReader::of(row);
            let (unread, last_at) =
                peers.entry((columns.parse_text()?, columns.parse_text()?)).or_default();
            *unread += columns.count()?;
            *last_at = columns.ms()?.max(*last_at);
            Ok(true)
        })?;
    }

    let to_row =
        |((person, agent), (unread, last_at))| AgentPeerRow { person, agent, unread, last_at };
    let mut rows: Vec<_> = peers.into_iter().map(to_row).collect();
    rows.sort_by_key(|peer| Reverse(peer.last_at));
    Ok(rows)
}

fn parse_source(word: &str) -> Option<AgentHistorySource> {
    match word {
        "inbox" => Some(AgentHistorySource::Inbox),
        "sent" => Some(AgentHistorySource::Sent),
        "requester" => Some(AgentHistorySource::Task(TaskRole::Requester)),
        "executor" => Some(AgentHistorySource::Task(TaskRole::Executor)),
        _ => None,
    }
}
