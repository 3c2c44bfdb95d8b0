//! `workers`: the processes, task and result of each worker. Its name, scope and parent are stored
//! with its session.
//! Spec: §11 "Workers"

use messaging_core::ids::{MachineId, SessionName, Ulid};
use messaging_core::time::Ms;
use messaging_ipc::shapes::{Observed, WorkerResult};
use messaging_store::{Row, StoreError, StoreReader, StoreTx, params};
use serde_json::json;

use super::columns::{ColumnReader, ColumnResult, to_db_integer};
use super::sessions::SessionId;
use crate::turn::input::ProcessId;

/// A worker, without its output so far.
#[derive(Clone, Debug)]
pub(crate) struct WorkerRow {
    pub(crate) session: SessionId,
    /// The hash of the keeper's secret.
    pub(crate) keeper_hash: String,
    pub(crate) task: Ulid,
    pub(crate) parent: SessionName,
    pub(crate) depth: u64,
    pub(crate) steer_key: String,
    /// Whether its parent's stop hook waits for it.
    pub(crate) push: bool,
    pub(crate) harness: Option<String>,
    pub(crate) cwd: Option<String>,
    pub(crate) branch: Option<String>,
    /// The keeper's process, if the kernel reports it.
    pub(crate) keeper: Option<ProcessId>,
    pub(crate) started_at: Ms,
    /// The leader of the command's process group.
    pub(crate) command: Option<ProcessId>,
    pub(crate) conversation: Option<String>,
    /// Whether a stop was requested, or its rest has ended.
    pub(crate) stopping: bool,
    pub(crate) result: Option<WorkerResult>,
    /// For a command that its keeper did not start, whether it can be stopped.
    pub(crate) stoppable: Option<bool>,
}

const SELECT: &str =
    "SELECT session_id, keeper_hash, task, parent, depth, steer_key, push, harness, cwd, branch,
  keeper, started_at, command, conversation, stopping, result, stoppable FROM workers";

fn read(row: &Row<'_>) -> ColumnResult<WorkerRow> {
    let to_process_id =
        |pair: Option<(u32, u64)>| pair.map(|(pid, start)| ProcessId { pid, start });
    let mut columns = ColumnReader::of(row);
    Ok(WorkerRow {
        session: SessionId(columns.row_id()?),
        keeper_hash: columns.text()?,
        task: columns.parse_text()?,
        parent: columns.parse_text()?,
        depth: columns.count()?,
        steer_key: columns.text()?,
        push: columns.flag()?,
        harness: columns.text_or_none()?,
        cwd: columns.text_or_none()?,
        branch: columns.text_or_none()?,
        keeper: to_process_id(columns.json_or_none()?),
        started_at: columns.ms()?,
        command: to_process_id(columns.json_or_none()?),
        conversation: columns.text_or_none()?,
        stopping: columns.flag()?,
        result: columns.json_or_none()?,
        stoppable: columns.json_or_none()?,
    })
}

fn process_to_json(process: Option<ProcessId>) -> Option<String> {
    process.map(|process| json!([process.pid, process.start]).to_string())
}

/// Adds a worker that has not started yet.
pub(crate) fn insert(tx: &mut StoreTx<'_>, row: &WorkerRow) -> Result<(), StoreError> {
    tx.execute(
        "INSERT INTO workers (session_id, keeper_hash, task, parent, depth, steer_key, push, harness, cwd, branch,
           keeper, started_at, stoppable) VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11, ?12, ?13)",
        params![
            row.session.0,
            row.keeper_hash,
            row.task.as_str(),
            row.parent.as_str(),
            to_db_integer(row.depth),
            row.steer_key,
            row.push,
            row.harness,
            row.cwd,
            row.branch,
            process_to_json(row.keeper),
            row.started_at.as_i64(),
            row.stoppable.map(|stoppable| stoppable.to_string())
        ],
    )
    .map(drop)
}

/// Updates a worker's mutable fields. Storing a result clears the partial output.
pub(crate) fn update(tx: &mut StoreTx<'_>, row: &WorkerRow) -> Result<(), StoreError> {
    let result = row.result.as_ref().map(|result| json!(result).to_string());
    tx.execute(
        "UPDATE workers SET command = ?2, conversation = ?3, stopping = ?4, result = ?5, branch = ?6,
           tail = iif(?5 IS NULL, tail, '') WHERE session_id = ?1",
        params![
            row.session.0,
            process_to_json(row.command),
            row.conversation,
            row.stopping,
            result,
            row.branch
        ],
    )
    .map(drop)
}

/// Marks an ended worker as stopped, so that no keeper rests for it.
pub(crate) fn end_rest(tx: &mut StoreTx<'_>, session: SessionId) -> Result<(), StoreError> {
    let sql = "UPDATE workers SET stopping = 1 WHERE session_id = ?1 AND result IS NOT NULL";
    tx.execute(sql, params![session.0]).map(drop)
}

/// Adds the observed facts to a stored result.
pub(crate) fn set_observed(
    tx: &mut StoreTx<'_>,
    session: SessionId,
    observed: &Observed,
) -> Result<(), StoreError> {
    let sql = "UPDATE workers SET result = json_set(result, '$.observed', json(?2)) WHERE \
               session_id = ?1";
    tx.execute(sql, params![session.0, json!(observed).to_string()]).map(drop)
}

/// Returns the observed facts of a worker's result; empty if it has none.
pub(crate) fn observed_facts(
    view: &StoreReader<'_>,
    session: SessionId,
) -> Result<Observed, StoreError> {
    let sql = "SELECT json_extract(result, '$.observed') FROM workers WHERE session_id = ?1";
    let stored_facts =
        view.row(sql, params![session.0], |row| ColumnReader::of(row).json_or_none())?;
    Ok(stored_facts.flatten().unwrap_or_default())
}

/// Finds the worker of a session.
pub(crate) fn get(
    view: &StoreReader<'_>,
    session: SessionId,
) -> Result<Option<WorkerRow>, StoreError> {
    view.row(&format!("{SELECT} WHERE session_id = ?1"), params![session.0], read)
}

/// Finds the worker that executes a task.
pub(crate) fn by_task(
    view: &StoreReader<'_>,
    task: &Ulid,
) -> Result<Option<WorkerRow>, StoreError> {
    view.row(&format!("{SELECT} WHERE task = ?1"), params![task.as_str()], read)
}

/// Finds the worker of a keeper.
pub(crate) fn by_keeper(
    view: &StoreReader<'_>,
    hash: &str,
) -> Result<Option<WorkerRow>, StoreError> {
    view.row(&format!("{SELECT} WHERE keeper_hash = ?1"), params![hash], read)
}

/// Lists the running workers, oldest first.
pub(crate) fn running(view: &StoreReader<'_>) -> Result<Vec<WorkerRow>, StoreError> {
    view.rows(&format!("{SELECT} WHERE result IS NULL ORDER BY session_id"), (), read)
}

/// Lists the running workers and the latest 100 that have a branch, oldest first.
pub(crate) fn running_or_with_branch(view: &StoreReader<'_>) -> Result<Vec<WorkerRow>, StoreError> {
    let latest_with_branch_sql = "SELECT session_id FROM workers WHERE branch IS NOT NULL ORDER \
                                  BY session_id DESC LIMIT 100";
    view.rows(
        &format!(
            "{SELECT} WHERE result IS NULL OR session_id IN ({latest_with_branch_sql}) ORDER BY \
             session_id"
        ),
        (),
        read,
    )
}

/// Counts the workers that a session has started since a time.
pub(crate) fn count_started_since(
    view: &StoreReader<'_>,
    parent: &SessionName,
    since: Ms,
) -> Result<u64, StoreError> {
    let sql = "SELECT count(*) FROM workers WHERE parent = ?1 AND started_at > ?2";
    let count =
        view.row(sql, params![parent.as_str(), since.as_i64()], |row| row.get::<_, i64>(0))?;
    Ok(count.unwrap_or_default().unsigned_abs())
}

/// Whether a worker has received a message from its parent at or after `since`.
pub(crate) fn has_parent_message_since(
    view: &StoreReader<'_>,
    session: SessionId,
    since: Ms,
) -> Result<bool, StoreError> {
    let sql =
        "SELECT 1 FROM inbox WHERE session_id = ?1 AND relation = 'parent' AND arrived_at >= ?2";
    Ok(view.row(sql, params![session.0, since.as_i64()], |_| Ok(()))?.is_some())
}

/// Lists the sessions of all workers, or of those with a name, newest first.
pub(crate) fn sessions(
    view: &StoreReader<'_>,
    name: Option<&SessionName>,
) -> Result<Vec<SessionId>, StoreError> {
    view.rows(
        "SELECT id FROM workers JOIN sessions ON id = session_id WHERE ?1 IS NULL OR name = ?1 \
         ORDER BY id DESC",
        params![name.map(SessionName::as_str)],
        |row| ColumnReader::of(row).row_id().map(SessionId),
    )
}

/// Returns a running worker's output so far, and whether its start is missing.
pub(crate) fn output_tail(
    view: &StoreReader<'_>,
    session: SessionId,
) -> Result<(String, bool), StoreError> {
    let sql = "SELECT tail, cut FROM workers WHERE session_id = ?1";
    let tail_row = view.row(sql, params![session.0], |row| {
        let mut columns = ColumnReader::of(row);
        Ok((columns.text()?, columns.flag()?))
    })?;
    Ok(tail_row.unwrap_or_default())
}

/// Stores a running worker's output so far.
pub(crate) fn set_tail(
    tx: &mut StoreTx<'_>,
    session: SessionId,
    tail: &str,
    cut: bool,
) -> Result<(), StoreError> {
    let sql = "UPDATE workers SET tail = ?2, cut = ?3 WHERE session_id = ?1";
    tx.execute(sql, params![session.0, tail, cut]).map(drop)
}

/// Lists the parent's messages that a worker has not been handed.
pub(crate) fn unread_parent_messages(
    view: &StoreReader<'_>,
    session: SessionId,
) -> Result<Vec<Ulid>, StoreError> {
    view.rows(
        "SELECT id FROM inbox WHERE session_id = ?1 AND stage = 'delivered' AND relation = \
         'parent' ORDER BY seq",
        params![session.0],
        |row| ColumnReader::of(row).parse_text(),
    )
}

/// Whether a session has unseen mail from a descendant or from a terminal on the device `own`, or
/// has news about a worker's task.
pub(crate) fn has_news(
    view: &StoreReader<'_>,
    session: SessionId,
    own: Option<&MachineId>,
) -> Result<bool, StoreError> {
    let news_row = view.row(
        "SELECT 1 FROM inbox WHERE session_id = ?1 AND stage = 'delivered' AND NOT pointed
           AND (relation = 'child' OR from_device = ?2
             AND from_agent IN (SELECT name FROM sessions WHERE agent = 'cli' AND closed_at IS NULL))
         UNION ALL SELECT 1 FROM news JOIN workers ON task = news.id JOIN tasks ON tasks.id = task AND role = 'requester'
           WHERE news.session_id = ?1 AND news.kind = 'requested' AND NOT offered AND state <> 'TASK_STATE_WORKING'",
        params![session.0, own.map(MachineId::as_str)],
        |_| Ok(()),
    )?;
    Ok(news_row.is_some())
}
