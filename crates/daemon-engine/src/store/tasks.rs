//! `tasks`: the records of work between agents, each side's own.
//! Spec: §6.3, §6.2, §8.8
//!
//! A row is read without its contents, which may be large; what each side keeps in `touched_at` is its own: see
//! [`TaskRow::touched_at`].

use messaging_core::code::Code;
use messaging_core::ids::{Label, MachineId, PersonId, SessionAddress, SessionName, Ulid};
use messaging_core::stage::Stage;
use messaging_core::task::TaskState;
use messaging_core::time::Ms;
use messaging_ipc::shapes::TaskRole;
use messaging_store::{Row, StoreError, Tx, View, params};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::columns::{Columns, Read, stored};
use super::sessions::SessionId;

/// A task as one side has it, without its contents.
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
    /// The envelope of the request.
    pub(crate) request_id: Ulid,
    /// The start of the request's text, as its author wrote it.
    pub(crate) title: String,
    pub(crate) state: TaskState,
    /// The A2A status as it came, or as it was sent.
    pub(crate) status: Value,
    /// How far the request got; the requester's side only.
    pub(crate) delivery: Option<Delivery>,
    /// The summary of the delegation chain, as JSON.
    pub(crate) chain: Option<Value>,
    /// What the contents weigh, bytes of JSON.
    pub(crate) bytes: u64,
    pub(crate) created_at: Ms,
    /// When it last changed: later with every change, so that lists and updates keep their order.
    pub(crate) updated_at: Ms,
    /// The executor's side: when anybody last did something about the task. The requester's: when the executor last
    /// sent the status that stands here.
    pub(crate) touched_at: Ms,
    /// The requester's side ended it without the executor's word.
    pub(crate) ended_here: bool,
    /// The status that the executor reported after that.
    pub(crate) late: Option<Value>,
}

/// How far a request got.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Delivery {
    pub(crate) stage: Stage,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) code: Option<Code>,
    pub(crate) at: Ms,
}

/// What a task holds.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Contents {
    /// The request's A2A message.
    pub(crate) request: Value,
    /// The requester's further messages, in order.
    pub(crate) follow_ups: Vec<Value>,
    /// The pieces of its artifacts.
    pub(crate) artifacts: Vec<Piece>,
}

/// An artifact, or a piece of one, as its executor sent it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Piece {
    /// When it was sent.
    pub(crate) ts: Ms,
    /// Whether its parts follow those before.
    pub(crate) append: bool,
    /// The A2A artifact.
    pub(crate) artifact: Value,
}

/// Which tasks a list is of.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Filter<'a> {
    /// None for every session.
    pub(crate) session: Option<SessionId>,
    pub(crate) role: Option<TaskRole>,
    pub(crate) states: Option<&'a [TaskState]>,
    pub(crate) context_id: Option<&'a str>,
    pub(crate) peer: Option<&'a SessionAddress>,
    pub(crate) updated_after: Option<Ms>,
}

/// Where a page of a list ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Cursor {
    /// When the last task of the page was updated.
    #[serde(rename = "u")]
    pub(crate) updated_at: Ms,
    /// The last task of the page.
    pub(crate) id: Ulid,
    /// The part that the session has in it: it may have both.
    #[serde(rename = "r")]
    pub(crate) role: TaskRole,
}

/// The stored word of a role.
pub(crate) const fn role_word(role: TaskRole) -> &'static str {
    match role {
        TaskRole::Requester => "requester",
        TaskRole::Executor => "executor",
    }
}

fn role_of(text: &str) -> Option<TaskRole> {
    [TaskRole::Requester, TaskRole::Executor].into_iter().find(|role| role_word(*role) == text)
}

const COLUMNS: &str = "id, role, session_id, session_name, peer_person, peer_device, peer_label, peer_agent, context_id,
  request_id, title, state, status, delivery, chain, bytes, created_at, updated_at, touched_at,
  ended_here, late";

fn read(row: &Row<'_>) -> Read<TaskRow> {
    let mut c = Columns::of(row);
    Ok(TaskRow {
        id: c.value()?,
        role: c.word(role_of)?,
        session: SessionId(c.row_id()?),
        session_name: c.value()?,
        peer_person: c.value()?,
        peer_device: c.value()?,
        peer_label: c.value()?,
        peer_agent: c.value()?,
        context_id: c.text()?,
        request_id: c.value()?,
        title: c.text()?,
        state: c.word(TaskState::parse)?,
        status: c.any_json()?,
        delivery: c.json_or_none()?,
        chain: c.json_or_none()?,
        bytes: c.count()?,
        created_at: c.ms()?,
        updated_at: c.ms()?,
        touched_at: c.ms()?,
        ended_here: c.flag()?,
        late: c.json_or_none()?,
    })
}

/// Adds a task with what it holds, and the signed chain that a delegation goes on with (the executor's side only).
pub(crate) fn insert(
    tx: &mut Tx<'_>,
    row: &TaskRow,
    contents: &Contents,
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
            role_word(row.role),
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
            stored(row.bytes),
            row.created_at.as_i64(),
            row.updated_at.as_i64(),
            row.touched_at.as_i64()
        ],
    )?;
    Ok(())
}

/// One side's record of a task.
pub(crate) fn get(
    view: &View<'_>,
    id: &Ulid,
    role: TaskRole,
) -> Result<Option<TaskRow>, StoreError> {
    view.row(
        &format!("SELECT {COLUMNS} FROM tasks WHERE id = ?1 AND role = ?2"),
        params![id.as_str(), role_word(role)],
        read,
    )
}

/// What a task holds.
pub(crate) fn contents(view: &View<'_>, row: &TaskRow) -> Result<Contents, StoreError> {
    let found = view.row(
        "SELECT request, history, artifacts FROM tasks WHERE id = ?1 AND role = ?2",
        params![row.id.as_str(), role_word(row.role)],
        |row| {
            let mut c = Columns::of(row);
            Ok(Contents { request: c.any_json()?, follow_ups: c.json()?, artifacts: c.json()? })
        },
    )?;
    found.ok_or(StoreError::Corrupt)
}

/// The signed chain under which this machine executes a task, root first.
pub(crate) fn grants(view: &View<'_>, row: &TaskRow) -> Result<Option<Value>, StoreError> {
    let found = view.row(
        "SELECT grants FROM tasks WHERE id = ?1 AND role = ?2",
        params![row.id.as_str(), role_word(row.role)],
        |row| Columns::of(row).json_or_none(),
    )?;
    Ok(found.flatten())
}

/// Writes everything that changes about a task but what it holds.
pub(crate) fn update(tx: &mut Tx<'_>, row: &TaskRow) -> Result<(), StoreError> {
    tx.execute(
        "UPDATE tasks SET state = ?3, status = ?4, delivery = ?5, bytes = ?6, updated_at = ?7, touched_at = ?8,
           ended_here = ?9, late = ?10 WHERE id = ?1 AND role = ?2",
        params![
            row.id.as_str(),
            role_word(row.role),
            row.state.as_str(),
            row.status.to_string(),
            row.delivery.map(|delivery| json_text(&delivery)).transpose()?,
            stored(row.bytes),
            row.updated_at.as_i64(),
            row.touched_at.as_i64(),
            row.ended_here,
            row.late.as_ref().map(Value::to_string)
        ],
    )?;
    Ok(())
}

/// Writes the summary of a request's chain, after it was signed again.
pub(crate) fn set_chain(tx: &mut Tx<'_>, id: &Ulid, chain: &Value) -> Result<(), StoreError> {
    let sql = "UPDATE tasks SET chain = ?2 WHERE id = ?1 AND role = 'requester'";
    tx.execute(sql, params![id.as_str(), chain.to_string()]).map(drop)
}

/// Writes the pieces of a task's artifacts.
pub(crate) fn set_artifacts(
    tx: &mut Tx<'_>,
    row: &TaskRow,
    pieces: &[Piece],
) -> Result<(), StoreError> {
    tx.execute(
        "UPDATE tasks SET artifacts = ?3 WHERE id = ?1 AND role = ?2",
        params![row.id.as_str(), role_word(row.role), json_text(pieces)?],
    )?;
    Ok(())
}

/// Writes the requester's further messages.
pub(crate) fn set_follow_ups(
    tx: &mut Tx<'_>,
    row: &TaskRow,
    messages: &[Value],
) -> Result<(), StoreError> {
    tx.execute(
        "UPDATE tasks SET history = ?3 WHERE id = ?1 AND role = ?2",
        params![row.id.as_str(), role_word(row.role), json_text(messages)?],
    )?;
    Ok(())
}

/// The tasks that this machine executes, that wait for somebody, and that nobody has touched since `before`.
pub(crate) fn abandoned(view: &View<'_>, before: Ms) -> Result<Vec<TaskRow>, StoreError> {
    view.rows(
        &format!(
            "SELECT {COLUMNS} FROM tasks WHERE state IN (?1, ?2) AND role = 'executor' AND touched_at <= ?3
             ORDER BY touched_at"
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

/// The tasks of a role that have not ended.
pub(crate) fn open(view: &View<'_>, role: TaskRole) -> Result<Vec<TaskRow>, StoreError> {
    let sql =
        format!("SELECT {COLUMNS} FROM tasks WHERE {OPEN} AND role = ?1 ORDER BY created_at, id");
    view.rows(&sql, params![role_word(role)], read)
}

/// The open tasks whose executing session has ended.
pub(crate) fn without_session(view: &View<'_>) -> Result<Vec<TaskRow>, StoreError> {
    let sql = format!(
        "SELECT {COLUMNS} FROM tasks WHERE {OPEN} AND role = 'executor'
           AND NOT EXISTS (SELECT 1 FROM sessions WHERE sessions.id = session_id AND closed_at IS NULL)"
    );
    view.rows(&sql, (), read)
}

/// The tasks whose request expired before an agent of this device was shown it.
pub(crate) fn untaken(view: &View<'_>, now: Ms) -> Result<Vec<TaskRow>, StoreError> {
    let sql = format!(
        "SELECT {COLUMNS} FROM tasks WHERE state = 'TASK_STATE_SUBMITTED' AND role = 'executor' AND artifacts = '[]'
           AND EXISTS (SELECT 1 FROM inbox WHERE inbox.id = request_id AND stage = 'delivered' AND exp <= ?1)"
    );
    view.rows(&sql, params![now.as_i64()], read)
}

/// A task by its id or its request's; the requester's record when this device has both.
pub(crate) fn find(view: &View<'_>, id: &Ulid) -> Result<Option<TaskRow>, StoreError> {
    let sql = format!(
        "SELECT {COLUMNS} FROM tasks WHERE id IN (?1, (SELECT task_id FROM inbox WHERE id = ?1),
           (SELECT task_id FROM sent WHERE id = ?1)) ORDER BY role DESC LIMIT 1"
    );
    view.row(&sql, params![id.as_str()], read)
}

/// The requests that sessions of these names have made and that have not ended, the one with the latest news first.
pub(crate) fn awaited(
    view: &View<'_>,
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
        |row| Columns::of(row).value(),
    )
}

/// What a filter selects; the states stand as one text, each between commas.
const FILTER: &str = "(?2 IS NULL OR role = ?2) AND (?3 IS NULL OR instr(?3, ',' || state || ',') > 0)
  AND (?4 IS NULL OR context_id = ?4)
  AND (?5 IS NULL OR peer_person || '/' || peer_agent || '@' || peer_label = ?5) AND updated_at >= ?6";

/// Selects the filter's sessions. Over all of them, a task between two sessions of this device counts once.
fn sessions(filter: &Filter<'_>) -> &'static str {
    match filter.session {
        Some(_) => "session_id = ?1",
        None => {
            "?1 IS NULL AND (?2 IS NOT NULL OR role = 'requester'
               OR NOT EXISTS (SELECT 1 FROM tasks AS own WHERE own.id = tasks.id AND own.role = 'requester'))"
        }
    }
}

/// A page of tasks after a place, most recently updated first.
pub(crate) fn page(
    view: &View<'_>,
    filter: &Filter<'_>,
    after: Option<&Cursor>,
    limit: usize,
) -> Result<Vec<TaskRow>, StoreError> {
    view.rows(
        &format!(
            "SELECT {COLUMNS} FROM tasks WHERE {} AND {FILTER}
               AND (?7 IS NULL OR (updated_at, id, role) < (?7, ?8, ?9))
             ORDER BY updated_at DESC, id DESC, role DESC LIMIT ?10",
            sessions(filter)
        ),
        params![
            filter.session.map(|session| session.0),
            filter.role.map(role_word),
            state_list(filter.states),
            filter.context_id,
            filter.peer.map(SessionAddress::as_str),
            filter.updated_after.map_or(0, Ms::as_i64),
            after.map(|place| place.updated_at.as_i64()),
            after.map(|place| place.id.as_str()),
            after.map(|place| role_word(place.role)),
            i64::try_from(limit).unwrap_or(i64::MAX)
        ],
        read,
    )
}

/// How many tasks a filter selects.
pub(crate) fn count(view: &View<'_>, filter: &Filter<'_>) -> Result<u64, StoreError> {
    let row = view.row(
        &format!("SELECT count(*) FROM tasks WHERE {} AND {FILTER}", sessions(filter)),
        params![
            filter.session.map(|session| session.0),
            filter.role.map(role_word),
            state_list(filter.states),
            filter.context_id,
            filter.peer.map(SessionAddress::as_str),
            filter.updated_after.map_or(0, Ms::as_i64)
        ],
        |row| Columns::of(row).count(),
    )?;
    Ok(row.unwrap_or_default())
}

fn state_list(states: Option<&[TaskState]>) -> Option<String> {
    let words: Vec<&str> = states?.iter().map(|state| state.as_str()).collect();
    Some(format!(",{},", words.join(",")))
}

fn json_text(value: &(impl Serialize + ?Sized)) -> Result<String, StoreError> {
    serde_json::to_string(value).map_err(|_| StoreError::Other)
}
