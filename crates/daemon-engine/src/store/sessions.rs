//! `sessions`: this device's agent sessions, both live and *kept*. A kept session has no connected
//! client, but is still addressable.
//! Spec: §8.2 "Sessions", §8.8

use messaging_core::ids::{ChannelName, ClientKind, SessionName};
use messaging_core::presence::{Activity, Tier};
use messaging_core::time::Ms;
use messaging_ipc::shapes::WorkerScope;
use messaging_store::{Row, StoreError, StoreReader, StoreTx, params};
use serde_json::Value;

use super::columns::{ColumnReader, ColumnResult};
use super::stalled::OPEN;
use crate::store::inbox::{self, InboxEvent};
use crate::store::session_kind::SessionKind;

/// A session's permanent row id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SessionId(pub(crate) i64);

/// A session's owner under a supervising host, and the expiry of its registration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SessionLease {
    /// The host's id for the agent.
    pub(crate) agt: String,
    /// When the session's last ticket expires.
    pub(crate) until: Ms,
}

/// A session's position in a tree of workers. [`update`] does not change it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct WorkerTreePosition {
    /// The session that started this worker or, for a harness that runs under a worker, that
    /// worker's session.
    pub(crate) parent: Option<SessionId>,
    /// `None` outside a tree, and for its root.
    pub(crate) scope: Option<WorkerScope>,
    /// Whether the session is a worker, which lives exactly as long as its keeper, with or without
    /// a connection.
    pub(crate) is_worker: bool,
}

/// A session.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct SessionRow {
    pub(crate) id: SessionId,
    /// SHA-256 of the key, base64url.
    pub(crate) key_hash: String,
    pub(crate) name: SessionName,
    pub(crate) agent: ClientKind,
    pub(crate) tier: Tier,
    pub(crate) state: Activity,
    pub(crate) repo: Option<String>,
    pub(crate) branch: Option<String>,
    pub(crate) doing: Option<String>,
    pub(crate) features: Vec<String>,
    /// The OpenCode service through which the session can be woken, as JSON. Never published.
    pub(crate) host: Option<Value>,
    /// The session's owner, under a supervising host.
    pub(crate) lease: Option<SessionLease>,
    /// When `state` began.
    pub(crate) since: Ms,
    /// When the session's last connection closed. `None` while it is live.
    pub(crate) kept_at: Option<Ms>,
    /// When the session ended. `None` while it still owns its name.
    pub(crate) closed_at: Option<Ms>,
    /// The session's working folder. Never published.
    pub(crate) folder: Option<String>,
    /// The requested name, without a suffix. `None` in a row of schema 1.
    pub(crate) wished: Option<SessionName>,
    /// The channels whose chat messages appear in the session's news.
    pub(crate) channels: Vec<ChannelName>,
    /// Whether hooks deliver the session's news, and confirm what its model received.
    pub(crate) hooks: bool,
    pub(crate) tree: WorkerTreePosition,
    /// One line about its work. Never published, and not changed by [`update`].
    pub(crate) title: Option<String>,
    /// Whether the session represents an outside party. A guest is never published and needs no
    /// connection. [`update`] does not change this.
    pub(crate) is_guest: bool,
    /// Whether the session has been kept for over a day. It then wakes nothing, and gets only mail to its own address.
    pub(crate) is_dormant: bool,
    /// The person's description of the address, which is always published. Only [`set_about`] changes it.
    pub(crate) about: Option<String>,
}

impl SessionRow {
    pub(crate) fn kind(&self) -> SessionKind {
        SessionKind::of(self.agent.as_str(), self.tree.is_worker, self.is_guest)
    }

    /// Whether the session is a person's terminal, which accepts no tasks and is never marked as
    /// kept.
    pub(crate) fn is_cli(&self) -> bool {
        self.kind() == SessionKind::Terminal
    }

    /// Whether the session is an offer's.
    pub(crate) fn is_offer(&self) -> bool {
        self.kind() == SessionKind::Offer
    }

    /// Whether a new conversation answers each message to the session.
    pub(crate) fn is_share(&self) -> bool {
        self.kind() == SessionKind::Share
    }

    /// Whether the session's tickets have expired.
    pub(crate) fn has_lapsed(&self, now: Ms) -> bool {
        self.lease.as_ref().is_some_and(|lease| lease.until <= now)
    }
}

const COLUMNS: &str = "id, key_hash, name, agent, tier, state, repo, branch, doing, features, host, agt, ticket_exp,
  since, kept_at, closed_at, folder, wished, channels, hooks, parent_id, scope, is_worker, title, is_guest,
    dormant AND kept_at IS NOT NULL, about";

fn read(row: &Row<'_>) -> ColumnResult<SessionRow> {
    let mut columns = ColumnReader::of(row);
    Ok(SessionRow {
        id: SessionId(columns.row_id()?),
        key_hash: columns.text()?,
        name: columns.parse_text()?,
        agent: columns.parse_text()?,
        tier: columns.variant(parse_tier)?,
        state: columns.variant(parse_activity)?,
        repo: columns.text_or_none()?,
        branch: columns.text_or_none()?,
        doing: columns.text_or_none()?,
        features: columns.json()?,
        host: columns.json_or_none()?,
        lease: match (columns.text_or_none()?, columns.ms_or_none()?) {
            (Some(agt), Some(until)) => Some(SessionLease { agt, until }),
            _ => None,
        },
        since: columns.ms()?,
        kept_at: columns.ms_or_none()?,
        closed_at: columns.ms_or_none()?,
        folder: columns.text_or_none()?,
        wished: columns.parse_text_or_none()?,
        channels: columns.json_or_none()?.unwrap_or_default(),
        hooks: columns.flag()?,
        tree: WorkerTreePosition {
            parent: columns.row_id_or_none()?.map(SessionId),
            scope: columns.variant_or_none(WorkerScope::parse)?,
            is_worker: columns.flag()?,
        },
        title: columns.text_or_none()?,
        is_guest: columns.flag()?,
        is_dormant: columns.flag()?,
        about: columns.text_or_none()?,
    })
}

/// Returns the session with this `id`.
pub(crate) fn get(view: &StoreReader<'_>, id: SessionId) -> Result<Option<SessionRow>, StoreError> {
    view.row(&format!("SELECT {COLUMNS} FROM sessions WHERE id = ?1"), params![id.0], read)
}

/// Returns the live or kept session with this name.
pub(crate) fn by_name(
    view: &StoreReader<'_>,
    name: &SessionName,
) -> Result<Option<SessionRow>, StoreError> {
    view.row(
        &format!("SELECT {COLUMNS} FROM sessions WHERE name = ?1 AND closed_at IS NULL"),
        params![name.as_str()],
        read,
    )
}

/// Returns the session that has this name, or that last had it.
pub(crate) fn latest_named(
    view: &StoreReader<'_>,
    name: &SessionName,
) -> Result<Option<SessionRow>, StoreError> {
    let sql = format!(
        "SELECT {COLUMNS} FROM sessions WHERE name = ?1 ORDER BY closed_at DESC NULLS FIRST LIMIT \
         1"
    );
    view.row(&sql, params![name.as_str()], read)
}

/// Returns the session with this name, or else the last window that had it, and every window of that name in the same folder.
pub(crate) fn at_address(
    view: &StoreReader<'_>,
    name: &SessionName,
) -> Result<Vec<SessionId>, StoreError> {
    let is_window = SessionKind::sql(SessionKind::shares_history);
    let sql = format!(
        "WITH named AS (
          SELECT id, folder, closed_at, {is_window} AS is_window
          FROM sessions WHERE name = ?1),
        latest AS (SELECT * FROM named ORDER BY closed_at IS NULL DESC, closed_at DESC, id DESC LIMIT 1)
        SELECT named.id FROM named, latest
        WHERE named.closed_at IS NULL OR (named.is_window AND latest.is_window AND named.folder IS latest.folder)"
    );
    view.rows(&sql, params![name.as_str()], |row| ColumnReader::of(row).row_id().map(SessionId))
}

/// Returns the open sessions in presence order: live ones, then kept ones, each newest first.
pub(crate) fn open(view: &StoreReader<'_>) -> Result<Vec<SessionRow>, StoreError> {
    view.rows(
        &format!(
            "SELECT {COLUMNS} FROM sessions WHERE closed_at IS NULL ORDER BY kept_at IS NOT NULL, \
             id DESC"
        ),
        (),
        read,
    )
}

/// Lists every session, also those that have ended.
pub(crate) fn all(view: &StoreReader<'_>) -> Result<Vec<SessionRow>, StoreError> {
    view.rows(&format!("SELECT {COLUMNS} FROM sessions ORDER BY id"), (), read)
}

/// Lists the open sessions, without the ended ones that have no unread mail and no open task.
pub(crate) fn unfinished(view: &StoreReader<'_>) -> Result<Vec<SessionRow>, StoreError> {
    let sql = format!(
        "SELECT {COLUMNS} FROM sessions WHERE closed_at IS NULL AND (kept_at IS NULL OR agent = 'cli'
           OR id IN (SELECT session_id FROM inbox WHERE stage IN ('delivered', 'handed_to_agent'))
           OR id IN (SELECT session_id FROM tasks WHERE {OPEN}))"
    );
    view.rows(&sql, (), read)
}

/// Lists the kept sessions that requested this name in this folder, by name.
pub(crate) fn kept_in_folder(
    view: &StoreReader<'_>,
    folder: &str,
    wished: &SessionName,
) -> Result<Vec<SessionRow>, StoreError> {
    view.rows(
        &format!(
            "SELECT {COLUMNS} FROM sessions WHERE closed_at IS NULL AND kept_at IS NOT NULL
               AND folder = ?1 AND ?2 IN (wished, name) ORDER BY length(name), name"
        ),
        params![folder, wished.as_str()],
        read,
    )
}

/// Lists the kept sessions without unread mail, open tasks or requests that wait for approval, oldest first.
pub(crate) fn finished(view: &StoreReader<'_>) -> Result<Vec<SessionRow>, StoreError> {
    let sql = format!(
        "SELECT {COLUMNS} FROM sessions AS s WHERE closed_at IS NULL AND kept_at IS NOT NULL
           AND NOT EXISTS (SELECT 1 FROM inbox WHERE session_id = s.id AND stage IN ('delivered', 'handed_to_agent'))
           AND NOT EXISTS (SELECT 1 FROM held WHERE session_id = s.id)
           AND NOT EXISTS (SELECT 1 FROM inbox WHERE withheld IS NOT NULL AND session_name = s.name)
           AND NOT EXISTS (SELECT 1 FROM tasks WHERE session_id = s.id AND state NOT IN
             ('TASK_STATE_COMPLETED', 'TASK_STATE_FAILED', 'TASK_STATE_CANCELED', 'TASK_STATE_REJECTED'))
         ORDER BY kept_at, id"
    );
    view.rows(&sql, (), read)
}

/// Returns the live and kept sessions that were given a channel.
pub(crate) fn in_channel(
    view: &StoreReader<'_>,
    channel: &ChannelName,
) -> Result<Vec<SessionRow>, StoreError> {
    view.rows(
        &format!(
            "SELECT {COLUMNS} FROM sessions WHERE closed_at IS NULL AND NOT dormant AND channels IS NOT NULL
               AND ?1 IN (SELECT value FROM json_each(channels))"
        ),
        params![channel.as_str()],
        read,
    )
}

/// Marks all windows as kept from `now`, because no
/// connection holds a key at startup.
pub(crate) fn mark_live_as_kept(tx: &mut StoreTx<'_>, now: Ms) -> Result<usize, StoreError> {
    let is_kept = SessionKind::sql(SessionKind::is_kept);
    tx.execute(
        &format!(
            "UPDATE sessions SET kept_at = ?1, state = 'idle', since = ?1
         WHERE closed_at IS NULL AND kept_at IS NULL AND {is_kept}"
        ),
        params![now.as_i64()],
    )
}

/// Returns a key's session, even if it has ended.
pub(crate) fn by_key(
    view: &StoreReader<'_>,
    key_hash: &str,
) -> Result<Option<SessionRow>, StoreError> {
    view.row(
        &format!("SELECT {COLUMNS} FROM sessions WHERE key_hash = ?1"),
        params![key_hash],
        read,
    )
}

/// Counts the live and kept guests if `guests` is set, otherwise the other live and kept sessions.
pub(crate) fn count_open(view: &StoreReader<'_>, guests: bool) -> Result<u64, StoreError> {
    let row = view.row(
        "SELECT count(*) FROM sessions WHERE closed_at IS NULL AND is_guest = ?1",
        [guests],
        |row| ColumnReader::of(row).count(),
    )?;
    Ok(row.unwrap_or_default())
}

/// Inserts a session, ignoring the row's own id.
pub(crate) fn insert(tx: &mut StoreTx<'_>, row: &SessionRow) -> Result<SessionId, StoreError> {
    tx.execute(
        "INSERT INTO sessions (key_hash, name, agent, tier, state, repo, branch, doing, features, host, agt, ticket_exp,
           since, kept_at, closed_at, folder, wished, channels, hooks, parent_id, scope, is_worker, title, is_guest, held_since)
         VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11, ?12, ?13, ?14, ?15, ?16, ?17, ?18, ?19, ?20,
           ?21, ?22, ?23, ?24, ?13)",
        params![
            row.key_hash,
            row.name.as_str(),
            row.agent.as_str(),
            tier_name(row.tier),
            activity_name(row.state),
            row.repo,
            row.branch,
            row.doing,
            Value::from(row.features.clone()).to_string(),
            row.host.as_ref().map(Value::to_string),
            row.lease.as_ref().map(|lease| &*lease.agt),
            row.lease.as_ref().map(|lease| lease.until.as_i64()),
            row.since.as_i64(),
            row.kept_at.map(Ms::as_i64),
            row.closed_at.map(Ms::as_i64),
            row.folder,
            row.wished.as_ref().map(SessionName::as_str),
            channels_to_json(row),
            row.hooks,
            row.tree.parent.map(|parent| parent.0),
            row.tree.scope.map(WorkerScope::as_str),
            row.tree.is_worker,
            row.title,
            row.is_guest
        ],
    )?;
    Ok(SessionId(tx.last_insert_rowid()))
}

/// Updates a session, except for its key, tree position, title and guest flag.
pub(crate) fn update(tx: &mut StoreTx<'_>, row: &SessionRow) -> Result<(), StoreError> {
    tx.execute(
        "UPDATE sessions SET name = ?2, agent = ?3, tier = ?4, state = ?5, repo = ?6, branch = ?7, doing = ?8,
           features = ?9, host = ?10, agt = ?11, ticket_exp = ?12, since = ?13, kept_at = ?14, closed_at = ?15,
           folder = ?16, wished = ?17, channels = ?18, hooks = ?19, dormant = ?20
         WHERE id = ?1",
        params![
            row.id.0,
            row.name.as_str(),
            row.agent.as_str(),
            tier_name(row.tier),
            activity_name(row.state),
            row.repo,
            row.branch,
            row.doing,
            Value::from(row.features.clone()).to_string(),
            row.host.as_ref().map(Value::to_string),
            row.lease.as_ref().map(|lease| &*lease.agt),
            row.lease.as_ref().map(|lease| lease.until.as_i64()),
            row.since.as_i64(),
            row.kept_at.map(Ms::as_i64),
            row.closed_at.map(Ms::as_i64),
            row.folder,
            row.wished.as_ref().map(SessionName::as_str),
            channels_to_json(row),
            row.hooks,
            row.is_dormant
        ],
    )?;
    Ok(())
}

/// Replaces a session's key, which [`update`] leaves unchanged.
pub(crate) fn set_key(
    tx: &mut StoreTx<'_>,
    id: SessionId,
    key_hash: &str,
) -> Result<(), StoreError> {
    tx.execute("UPDATE sessions SET key_hash = ?2 WHERE id = ?1", params![id.0, key_hash])?;
    Ok(())
}

/// Transfers a session's unfinished work to its successor: unread items, open tasks, unsettled
/// sends, workers and news. Also transfers its requested tasks that ended after `since`, because
/// their results may not have been seen.
pub(crate) fn transfer_work(
    tx: &mut StoreTx<'_>,
    from: SessionId,
    to: SessionId,
    since: Ms,
) -> Result<(), StoreError> {
    tx.execute("UPDATE sessions SET parent_id = ?2 WHERE parent_id = ?1", params![from.0, to.0])?;
    // The items move before the tasks, because they are found by the tasks' old session.
    inbox::apply_to_many(tx, InboxEvent::TakenOver { from, to, since })?;
    tx.execute(
        "UPDATE tasks SET session_id = ?2 WHERE session_id = ?1 AND (state NOT IN
           ('TASK_STATE_COMPLETED', 'TASK_STATE_FAILED', 'TASK_STATE_CANCELED', 'TASK_STATE_REJECTED')
           OR role = 'requester' AND updated_at > ?3)",
        params![from.0, to.0, since.as_i64()],
    )?;
    tx.execute(
        "UPDATE sent SET session_id = ?2 WHERE session_id = ?1 AND (settled_at IS NULL
           OR id IN (SELECT id FROM news WHERE session_id = ?1))",
        params![from.0, to.0],
    )?;
    // The successor never began the tasks that ended in the meantime, so it is not notified of
    // their end.
    tx.execute(
        "UPDATE news SET session_id = ?2 WHERE session_id = ?1 AND kind <> 'executed'",
        params![from.0, to.0],
    )?;
    Ok(())
}

/// Deletes an ended session that owns no rows, so that a client cannot fill the database by
/// registering repeatedly.
pub(crate) fn delete_if_unused(tx: &mut StoreTx<'_>, id: SessionId) -> Result<(), StoreError> {
    tx.execute(
        &format!("DELETE FROM sessions WHERE id = ?1 AND closed_at IS NOT NULL AND NOT {HAS_MAIL}"),
        params![id.0],
    )?;
    Ok(())
}

/// Whether a session has received or sent anything.
pub(crate) fn has_mail(view: &StoreReader<'_>, id: SessionId) -> Result<bool, StoreError> {
    Ok(view.row(&format!("SELECT 1 WHERE {HAS_MAIL}"), params![id.0], |_| Ok(()))?.is_some())
}

/// Whether the session `?1` owns a message or a task.
const HAS_MAIL: &str = "(EXISTS (SELECT 1 FROM inbox WHERE session_id = ?1)
  OR EXISTS (SELECT 1 FROM sent WHERE session_id = ?1)
  OR EXISTS (SELECT 1 FROM held_sends WHERE session_id = ?1)
  OR EXISTS (SELECT 1 FROM tasks WHERE session_id = ?1))";

/// Returns a session's parent.
pub(crate) fn parent(
    view: &StoreReader<'_>,
    id: SessionId,
) -> Result<Option<SessionId>, StoreError> {
    let sql = "SELECT parent_id FROM sessions WHERE id = ?1";
    let parent_id = view.row(sql, params![id.0], |row| ColumnReader::of(row).row_id_or_none())?;
    Ok(parent_id.flatten().map(SessionId))
}

/// Returns since when the same agent has held a session's name.
pub(crate) fn name_held_since(view: &StoreReader<'_>, id: SessionId) -> Result<Ms, StoreError> {
    let sql = "SELECT held_since FROM sessions WHERE id = ?1";
    view.row(sql, params![id.0], |row| ColumnReader::of(row).ms())?.ok_or(StoreError::Other)
}

/// Records since when the same agent has held a session's name.
pub(crate) fn set_held_since(
    tx: &mut StoreTx<'_>,
    id: SessionId,
    at: Ms,
) -> Result<(), StoreError> {
    let sql = "UPDATE sessions SET held_since = ?2 WHERE id = ?1";
    tx.execute(sql, params![id.0, at.as_i64()]).map(drop)
}

/// Sets or removes the description of a session's address.
pub(crate) fn set_about(
    tx: &mut StoreTx<'_>,
    id: SessionId,
    about: Option<&str>,
) -> Result<(), StoreError> {
    tx.execute("UPDATE sessions SET about = ?2 WHERE id = ?1", params![id.0, about]).map(drop)
}

/// Changes a session's scope.
pub(crate) fn set_scope(
    tx: &mut StoreTx<'_>,
    id: SessionId,
    scope: WorkerScope,
) -> Result<(), StoreError> {
    tx.execute("UPDATE sessions SET scope = ?2 WHERE id = ?1", params![id.0, scope.as_str()])
        .map(drop)
}

/// Deletes a session that was added in this turn.
pub(crate) fn delete(tx: &mut StoreTx<'_>, id: SessionId) -> Result<(), StoreError> {
    tx.execute("DELETE FROM sessions WHERE id = ?1", params![id.0]).map(drop)
}

fn channels_to_json(row: &SessionRow) -> Option<String> {
    let names: Value = row.channels.iter().map(ChannelName::as_str).collect();
    (!row.channels.is_empty()).then(|| names.to_string())
}

/// Returns the stored name of a tier.
pub(crate) const fn tier_name(tier: Tier) -> &'static str {
    match tier {
        Tier::Push => "push",
        Tier::Pull => "pull",
    }
}

/// Returns the stored name of an activity.
pub(crate) const fn activity_name(state: Activity) -> &'static str {
    match state {
        Activity::Idle => "idle",
        Activity::Busy => "busy",
    }
}

fn parse_tier(text: &str) -> Option<Tier> {
    [Tier::Push, Tier::Pull].into_iter().find(|tier| tier_name(*tier) == text)
}

fn parse_activity(text: &str) -> Option<Activity> {
    [Activity::Idle, Activity::Busy].into_iter().find(|state| activity_name(*state) == text)
}
