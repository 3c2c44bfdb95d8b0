//! `tasks`: the requester's and the executor's records of tasks between agents.
//! Spec: §6.3, §6.2, §8.8
//!
//! A row is read without its contents, which may be large. `touched_at` has a different meaning on
//! each side: see [`TaskRow::touched_at`].

use messaging_core::code::Code;
use messaging_core::ids::{Label, MachineId, PersonId, SessionAddress, SessionName, Ulid};
use messaging_core::stage::Stage;
use messaging_core::task::TaskState;
use messaging_core::time::Ms;
use messaging_ipc::shapes::TaskRole;
use messaging_store::{Row, StoreError, StoreReader, StoreTx, params};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::columns::{ColumnReader, ColumnResult, to_db_integer};
use super::sessions::SessionId;
use super::waiting_mail::WITHHELD_TASKS;
use crate::store::inbox::{self, InboxEvent};

/// One side's record of a task, without its contents.
#[derive(Clone, Debug)]
pub(crate) struct TaskRow {
    pub(crate) id: Ulid,
    pub(crate) role: TaskRole,
    /// This side's session.
    pub(crate) session: SessionId,
    pub(crate) session_name: SessionName,
    pub(crate) peer_person: PersonId,
    pub(crate) peer_device: MachineId,
    pub(crate) peer_label: Label,
    pub(crate) peer_agent: SessionName,
    pub(crate) context_id: String,
    /// The request's envelope id.
    pub(crate) request_id: Ulid,
    /// The start of the request's text, as its author wrote it.
    pub(crate) title: String,
    pub(crate) state: TaskState,
    /// The A2A status, as received or as sent.
    pub(crate) status: Value,
    /// The request's delivery state. Set only on the requester's side.
    pub(crate) delivery: Option<TaskRequestDelivery>,
    /// The summary of the delegation chain, as JSON.
    pub(crate) chain: Option<Value>,
    /// The size of the contents, in bytes of JSON.
    pub(crate) bytes: u64,
    pub(crate) created_at: Ms,
    /// When the task last changed. Increases with every change, so that lists and updates keep
    /// their order.
    pub(crate) updated_at: Ms,
    /// On the executor's side, the time of the last activity on the task. On the requester's side,
    /// when the executor last sent the stored status.
    pub(crate) touched_at: Ms,
    /// Whether the requester's side ended the task without a status from the executor.
    pub(crate) ended_here: bool,
    /// The status that the executor reported after the task was ended here.
    pub(crate) late: Option<Value>,
}

/// A request's delivery state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TaskRequestDelivery {
    pub(crate) stage: Stage,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) code: Option<Code>,
    pub(crate) at: Ms,
}

/// A task's messages and artifacts.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct TaskContents {
    /// The request's A2A message.
    pub(crate) request: Value,
    /// The requester's follow-ups, in order.
    pub(crate) follow_ups: Vec<Value>,
    /// The pieces of its artifacts.
    pub(crate) artifacts: Vec<ArtifactChunk>,
}

/// An artifact, or a piece of one, as its executor sent it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct ArtifactChunk {
    /// When it was sent.
    pub(crate) ts: Ms,
    /// Whether the parts are appended to the earlier ones.
    pub(crate) append: bool,
    /// The A2A artifact.
    pub(crate) artifact: Value,
}

/// A filter for task lists.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TaskListFilter<'a> {
    /// The session to list, or `None` for all sessions.
    pub(crate) session: Option<SessionId>,
    pub(crate) role: Option<TaskRole>,
    pub(crate) states: Option<&'a [TaskState]>,
    pub(crate) context_id: Option<&'a str>,
    pub(crate) peer: Option<&'a SessionAddress>,
    pub(crate) updated_after: Option<Ms>,
}

/// The position at which a page ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TaskListCursor {
    /// When the last task of the page was updated.
    #[serde(rename = "u")]
    pub(crate) updated_at: Ms,
    /// The last task of the page.
    pub(crate) id: Ulid,
    /// The session's role in that task, since a session may have both.
    #[serde(rename = "r")]
    pub(crate) role: TaskRole,
}

/// Returns the stored name of a role.
pub(crate) const fn role_name(role: TaskRole) -> &'static str {
    match role {
        TaskRole::Requester => "requester",
        TaskRole::Executor => "executor",
    }
}

fn parse_role(text: &str) -> Option<TaskRole> {
    [TaskRole::Requester, TaskRole::Executor].into_iter().find(|role| role_name(*role) == text)
}

const COLUMNS: &str = "id, role, session_id, session_name, peer_person, peer_device, peer_label, peer_agent, context_id,
  request_id, title, state, status, delivery, chain, bytes, created_at, updated_at, touched_at,
  ended_here, late";

fn read(row: &Row<'_>) -> ColumnResult<TaskRow> {
    let mut columns = ColumnReader::of(row);
    Ok(TaskRow {
        id: columns.parse_text()?,
        role: columns.variant(parse_role)?,
        session: SessionId(columns.row_id()?),
        session_name: columns.parse_text()?,
        peer_person: columns.parse_text()?,
        peer_device: columns.parse_text()?,
        peer_label: columns.parse_text()?,
        peer_agent: columns.parse_text()?,
        context_id: columns.text()?,
        request_id: columns.parse_text()?,
        title: columns.text()?,
        state: columns.variant(TaskState::parse)?,
        status: columns.any_json()?,
        delivery: columns.json_or_none()?,
        chain: columns.json_or_none()?,
        bytes: columns.count()?,
        created_at: columns.ms()?,
        updated_at: columns.ms()?,
        touched_at: columns.ms()?,
        ended_here: columns.flag()?,
        late: columns.json_or_none()?,
    })
}

/// Inserts a task with its contents. On the executor's side, also stores the signed delegation
/// chain, which is extended if the task is delegated further.
pub(crate) fn insert(
    tx: &mut StoreTx<'_>,
    row: &TaskRow,
    contents: &TaskContents,
    grants: Option<&Value>,
) -> Result<(), StoreError> {
    tx.execute(
        "INSERT INTO tasks (id, role, session_id, session_name, peer_person, peer_device, peer_label, peer_agent,
           context_id, request_id, title, state, status, request, history, artifacts, delivery, chain, grants, bytes,
           created_at, updated_at, touched_at)
         VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11, ?12, ?13, ?14, ?15, ?16, ?17, ?18, ?19, ?20, ?21, ?22,
           ?23)",
        params![
            row.id.as_str(),
            role_name(row.role),
            row.session.0,
            row.session_name.as_str(),
            row.peer_person.as_str(),
            row.peer_device.as_str(),
            row.peer_label.as_str(),
            row.peer_agent.as_str(),
            row.context_id,
            row.request_id.as_str(),
            row.title,
            row.state.as_str(),
            row.status.to_string(),
            contents.request.to_string(),
            json_text(&contents.follow_ups)?,
            json_text(&contents.artifacts)?,
            row.delivery.map(|delivery| json_text(&delivery)).transpose()?,
            row.chain.as_ref().map(Value::to_string),
            grants.map(Value::to_string),
            to_db_integer(row.bytes),
            row.created_at.as_i64(),
            row.updated_at.as_i64(),
            row.touched_at.as_i64()
        ],
    )?;
    Ok(())
}

/// Returns one side's record of a task.
pub(crate) fn get(
    view: &StoreReader<'_>,
    id: &Ulid,
    role: TaskRole,
) -> Result<Option<TaskRow>, StoreError> {
    view.row(
        &format!("SELECT {COLUMNS} FROM tasks WHERE id = ?1 AND role = ?2"),
        params![id.as_str(), role_name(role)],
        read,
    )
}

/// Returns a task's contents.
pub(crate) fn contents(view: &StoreReader<'_>, row: &TaskRow) -> Result<TaskContents, StoreError> {
    let stored_contents = view.row(
        "SELECT request, history, artifacts FROM tasks WHERE id = ?1 AND role = ?2",
        params![row.id.as_str(), role_name(row.role)],
        |row| {
            let mut columns = ColumnReader::of(row);
            Ok(TaskContents {
                request: columns.any_json()?,
                follow_ups: columns.json()?,
                artifacts: columns.json()?,
            })
        },
    )?;
    stored_contents.ok_or(StoreError::Corrupt)
}

/// Returns the signed chain under which this device executes a task, root first.
pub(crate) fn grants(view: &StoreReader<'_>, row: &TaskRow) -> Result<Option<Value>, StoreError> {
    let stored_grants = view.row(
        "SELECT grants FROM tasks WHERE id = ?1 AND role = ?2",
        params![row.id.as_str(), role_name(row.role)],
        |row| ColumnReader::of(row).json_or_none(),
    )?;
    Ok(stored_grants.flatten())
}

/// Updates a task's mutable fields, except its contents.
pub(crate) fn update(tx: &mut StoreTx<'_>, row: &TaskRow) -> Result<(), StoreError> {
    tx.execute(
        "UPDATE tasks SET state = ?3, status = ?4, delivery = ?5, bytes = ?6, updated_at = ?7, touched_at = ?8,
           ended_here = ?9, late = ?10 WHERE id = ?1 AND role = ?2",
        params![
            row.id.as_str(),
            role_name(row.role),
            row.state.as_str(),
            row.status.to_string(),
            row.delivery.map(|delivery| json_text(&delivery)).transpose()?,
            to_db_integer(row.bytes),
            row.updated_at.as_i64(),
            row.touched_at.as_i64(),
            row.ended_here,
            row.late.as_ref().map(Value::to_string)
        ],
    )?;
    Ok(())
}

/// Sets the time of a task's last change.
pub(crate) fn set_updated_at(tx: &mut StoreTx<'_>, id: &Ulid, at: Ms) -> Result<(), StoreError> {
    tx.execute("UPDATE tasks SET updated_at = ?2 WHERE id = ?1", params![id.as_str(), at.as_i64()])
        .map(drop)
}

/// Stores the summary of a request's delegation chain, after the chain was signed again.
pub(crate) fn set_chain(tx: &mut StoreTx<'_>, id: &Ulid, chain: &Value) -> Result<(), StoreError> {
    let sql = "UPDATE tasks SET chain = ?2 WHERE id = ?1 AND role = 'requester'";
    tx.execute(sql, params![id.as_str(), chain.to_string()]).map(drop)
}

/// Writes the pieces of a task's artifacts.
pub(crate) fn set_artifacts(
    tx: &mut StoreTx<'_>,
    row: &TaskRow,
    pieces: &[ArtifactChunk],
) -> Result<(), StoreError> {
    tx.execute(
        "UPDATE tasks SET artifacts = ?3 WHERE id = ?1 AND role = ?2",
        params![row.id.as_str(), role_name(row.role), json_text(pieces)?],
    )?;
    Ok(())
}

/// Writes the requester's follow-ups.
pub(crate) fn set_follow_ups(
    tx: &mut StoreTx<'_>,
    row: &TaskRow,
    messages: &[Value],
) -> Result<(), StoreError> {
    tx.execute(
        "UPDATE tasks SET history = ?3 WHERE id = ?1 AND role = ?2",
        params![row.id.as_str(), role_name(row.role), json_text(messages)?],
    )?;
    Ok(())
}

/// Holds for a task whose answer waits for the person. Failing the task would delete that report.
const HAS_HELD_REPORT: &str =
    "EXISTS (SELECT 1 FROM held_sends WHERE answers = tasks.request_id AND outcome IS NULL)";

/// Returns the tasks executed here that wait for input or authorization, and have had no activity
/// since `before`.
pub(crate) fn abandoned(view: &StoreReader<'_>, before: Ms) -> Result<Vec<TaskRow>, StoreError> {
    view.rows(
        &format!(
            "SELECT {COLUMNS} FROM tasks WHERE state IN (?1, ?2) AND role = 'executor' AND touched_at <= ?3
               AND NOT {HAS_HELD_REPORT} ORDER BY touched_at"
        ),
        params![
            TaskState::InputRequired.as_str(),
            TaskState::AuthRequired.as_str(),
            before.as_i64()
        ],
        read,
    )
}

const OPEN: &str =
    "state IN ('TASK_STATE_SUBMITTED', 'TASK_STATE_WORKING', 'TASK_STATE_INPUT_REQUIRED',
  'TASK_STATE_AUTH_REQUIRED')";

/// Returns the open tasks of a role.
pub(crate) fn open(view: &StoreReader<'_>, role: TaskRole) -> Result<Vec<TaskRow>, StoreError> {
    let sql =
        format!("SELECT {COLUMNS} FROM tasks WHERE {OPEN} AND role = ?1 ORDER BY created_at, id");
    view.rows(&sql, params![role_name(role)], read)
}

/// Returns the open tasks whose local executor has ended, or for which it has had no window since `kept_until`.
pub(crate) fn without_session(
    view: &StoreReader<'_>,
    kept_until: Ms,
) -> Result<Vec<TaskRow>, StoreError> {
    let sql = format!(
        "SELECT {COLUMNS} FROM tasks WHERE {OPEN} AND role = 'executor'
           AND id NOT IN ({WITHHELD_TASKS}) AND NOT {HAS_HELD_REPORT}
           AND NOT EXISTS (SELECT 1 FROM sessions WHERE sessions.id = session_id AND closed_at IS NULL
             AND (kept_at IS NULL OR max(kept_at, tasks.created_at) > ?1))"
    );
    view.rows(&sql, params![kept_until.as_i64()], read)
}

/// Returns the tasks whose request expired before a local agent was shown it.
pub(crate) fn expired_unseen(view: &StoreReader<'_>, now: Ms) -> Result<Vec<TaskRow>, StoreError> {
    let sql = format!(
        "SELECT {COLUMNS} FROM tasks WHERE state = 'TASK_STATE_SUBMITTED' AND role = 'executor' AND artifacts = '[]'
           AND EXISTS (SELECT 1 FROM inbox WHERE inbox.id = request_id AND stage = 'delivered' AND exp <= ?1)"
    );
    view.rows(&sql, params![now.as_i64()], read)
}

/// Finds a task by its id or its request's id. Prefers the requester's record if this device has
/// both.
pub(crate) fn find(view: &StoreReader<'_>, id: &Ulid) -> Result<Option<TaskRow>, StoreError> {
    let sql = format!(
        "SELECT {COLUMNS} FROM tasks WHERE id IN (?1, (SELECT task_id FROM inbox WHERE id = ?1),
           (SELECT task_id FROM sent WHERE id = ?1)) ORDER BY role DESC LIMIT 1"
    );
    view.row(&sql, params![id.as_str()], read)
}

/// Returns the request ids of the open tasks that the named sessions requested, most recently
/// updated first.
pub(crate) fn awaited_request_ids(
    view: &StoreReader<'_>,
    names: &[SessionName],
    limit: usize,
) -> Result<Vec<Ulid>, StoreError> {
    let names: Vec<&str> = names.iter().map(SessionName::as_str).collect();
    view.rows(
        "SELECT request_id FROM tasks WHERE role = 'requester' AND instr(?1, ',' || session_name || ',') > 0
           AND state IN ('TASK_STATE_SUBMITTED', 'TASK_STATE_WORKING', 'TASK_STATE_INPUT_REQUIRED',
             'TASK_STATE_AUTH_REQUIRED')
         ORDER BY updated_at DESC, id DESC LIMIT ?2",
        params![format!(",{},", names.join(",")), i64::try_from(limit).unwrap_or(i64::MAX)],
        |row| ColumnReader::of(row).parse_text(),
    )
}

/// The SQL condition for a filter. The states are passed as one string, each enclosed in commas.
const FILTER: &str = "(?2 IS NULL OR role = ?2) AND (?3 IS NULL OR instr(?3, ',' || state || ',') > 0)
  AND (?4 IS NULL OR context_id = ?4)
  AND (?5 IS NULL OR peer_person || '/' || peer_agent || '@' || peer_label = ?5) AND updated_at >= ?6";

/// Returns the SQL condition that selects the filter's sessions. When all sessions are selected, a
/// task between two sessions of this device counts once.
fn session_filter_sql(filter: &TaskListFilter<'_>) -> &'static str {
    match filter.session {
        // A new task waits for the rest of its sender's backlog, which may cancel it.
        Some(_) => {
            "session_id = ?1 AND NOT (role = 'executor' AND state = 'TASK_STATE_SUBMITTED'
               AND peer_device IN (SELECT device FROM backlogs))"
        }
        None => {
            "?1 IS NULL AND (?2 IS NOT NULL OR role = 'requester'
               OR NOT EXISTS (SELECT 1 FROM tasks AS own WHERE own.id = tasks.id AND own.role = 'requester'))"
        }
    }
}

/// Returns a page of tasks after a cursor, most recently updated first.
pub(crate) fn page(
    view: &StoreReader<'_>,
    filter: &TaskListFilter<'_>,
    after: Option<&TaskListCursor>,
    limit: usize,
) -> Result<Vec<TaskRow>, StoreError> {
    view.rows(
        &format!(
            "SELECT {COLUMNS} FROM tasks WHERE {} AND {FILTER}
               AND (?7 IS NULL OR (updated_at, id, role) < (?7, ?8, ?9))
             ORDER BY updated_at DESC, id DESC, role DESC LIMIT ?10",
            session_filter_sql(filter)
        ),
        params![
            filter.session.map(|session| session.0),
            filter.role.map(role_name),
            state_list(filter.states),
            filter.context_id,
            filter.peer.map(SessionAddress::as_str),
            filter.updated_after.map_or(0, Ms::as_i64),
            after.map(|place| place.updated_at.as_i64()),
            after.map(|place| place.id.as_str()),
            after.map(|place| role_name(place.role)),
            i64::try_from(limit).unwrap_or(i64::MAX)
        ],
        read,
    )
}

/// Counts the tasks that match a filter.
pub(crate) fn count(
    view: &StoreReader<'_>,
    filter: &TaskListFilter<'_>,
) -> Result<u64, StoreError> {
    let row = view.row(
        &format!("SELECT count(*) FROM tasks WHERE {} AND {FILTER}", session_filter_sql(filter)),
        params![
            filter.session.map(|session| session.0),
            filter.role.map(role_name),
            state_list(filter.states),
            filter.context_id,
            filter.peer.map(SessionAddress::as_str),
            filter.updated_after.map_or(0, Ms::as_i64)
        ],
        |row| ColumnReader::of(row).count(),
    )?;
    Ok(row.unwrap_or_default())
}

fn state_list(states: Option<&[TaskState]>) -> Option<String> {
    let state_names: Vec<&str> = states?.iter().map(|state| state.as_str()).collect();
    Some(format!(",{},", state_names.join(",")))
}

fn json_text(value: &(impl Serialize + ?Sized)) -> Result<String, StoreError> {
    serde_json::to_string(value).map_err(|_| StoreError::Other)
}

/// Gives a task's record to another session, with its items and without its news.
pub(crate) fn move_to_session(
    tx: &mut StoreTx<'_>,
    task: &TaskRow,
    session: SessionId,
) -> Result<(), StoreError> {
    tx.execute(
        "DELETE FROM news WHERE session_id = ?2 AND id = ?1",
        params![task.id.as_str(), task.session.0],
    )?;
    tx.execute(
        "UPDATE tasks SET session_id = ?3 WHERE id = ?1 AND role = ?2",
        params![task.id.as_str(), role_name(task.role), session.0],
    )?;
    inbox::apply_to_many(
        tx,
        InboxEvent::TaskMoved { task: &task.id, from: task.session, to: session },
    )
}

/// Removes a follow-up from an executor's record.
pub(crate) fn remove_follow_up(
    tx: &mut StoreTx<'_>,
    task: &TaskRow,
    message_id: &str,
) -> Result<(), StoreError> {
    let sql =
        "UPDATE tasks SET history = (SELECT json_group_array(json(value)) FROM json_each(history)
                                           WHERE value ->> 'messageId' IS NOT ?2)
               WHERE id = ?1 AND role = 'executor'";
    tx.execute(sql, params![task.id.as_str(), message_id]).map(drop)
}
