//! `task.*`.
//! Spec: §6.2, §6.3, §8.2 "task.update"

use messaging_core::b64;
use messaging_core::code::Code;
use messaging_core::delegation::PROVENANCE;
use messaging_core::file::with_note;
use messaging_core::ids::{SessionAddress, Ulid};
use messaging_core::task::TaskState;
use messaging_ipc::error::Reason;
use messaging_ipc::methods::held::HeldOutcome;
use messaging_ipc::methods::task::{
    ArtifactParam, Cancel, CancelAny, Cancelled, Get, GetAny, ListAll, ListTasks, OneTask,
    TaskPage, Update,
};
use messaging_ipc::scalars::Str;
use messaging_ipc::shapes::TaskRole;
use messaging_store::StoreError;
use serde_json::{Map, Value, json};

use super::held::{self, CallToHold};
use super::{HandlerResponse, HandlerResult, IpcCallContext, invalid_field_error};
use crate::access::holding::Readers;
use crate::access::offered::is_allowed_to_act;
use crate::access::saved_conversations;
use crate::agents::tasks::executor::{self, ExecutorReport, ReportedArtifact, TaskReportAuthor};
use crate::agents::tasks::{endings, requester, view};
use crate::agents::{held_messages, windows};
use crate::engine::DaemonEngine;
use crate::people::notices;
use crate::realm::EnvelopeRecipient;
use crate::store::held_sends::{self, HeldCall, HeldSend};
use crate::store::inbox::InboxEvent;
use crate::store::sessions::{SessionId, SessionRow};
use crate::store::tasks::{self, TaskListCursor, TaskListFilter, TaskRow};
use crate::store::{awaited, exchanges, inbox, workers};
use crate::turn::ctx::{CallError, CallResult, TurnContext};
use messaging_ipc::shapes::HoldCause;

/// Returns one of a session's tasks. If the session has both roles, returns the executor's record
/// unless the call selects the other.
pub(super) fn get(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: Get,
) -> HandlerResult<OneTask> {
    let session = call.session()?.id;
    let both_roles = [TaskRole::Executor, TaskRole::Requester];
    for role in both_roles.into_iter().filter(|role| params.role.is_none_or(|asked| asked == *role))
    {
        let row = tasks::get(cx.tx, &params.task_id, role)?;
        if let Some(row) = row.filter(|row| row.session == session) {
            saved_conversations::record_shown_task_or_post(
                cx.tx,
                |person, device| engine.is_persons_device(person, device),
                call.session()?,
                &row.id,
            )?;
            if role == TaskRole::Requester {
                exchanges::set_outcome_read(cx.tx, &row.request_id)?;
            }
            return Ok(HandlerResponse::Now(OneTask {
                task: view::build_record(cx.tx, &row)?,
                held: None,
            }));
        }
    }
    if held_request(cx, session, &params.task_id)?.is_some() {
        return Err(CallError::with_reason(Code::NotFound, Reason::HeldForPerson));
    }
    Err(unknown_task_error())
}

/// Returns the request of a session's task, if it has yet to leave because the person has not seen it.
fn held_request(
    cx: &TurnContext<'_, '_>,
    session: SessionId,
    task: &Ulid,
) -> Result<Option<HeldSend>, StoreError> {
    let waiting = held_sends::waiting(cx.tx)?;
    Ok(waiting
        .into_iter()
        .find(|held| held.session == session && held.summary.new_task == Some(*task)))
}

/// Returns a page of a session's tasks, most recently updated first.
pub(super) fn list(
    _: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: ListTasks,
) -> HandlerResult<TaskPage> {
    let filter = TaskListFilter {
        session: Some(call.session()?.id),
        role: params.role,
        states: params.state.as_deref(),
        context_id: params.context_id.as_ref().map(|id| id.as_str()),
        peer: params.peer.as_ref(),
        updated_after: params.updated_after,
    };
    load_task_page(cx, &filter, params.cursor.as_ref().map(Str::as_str), params.limit.as_usize())
}

/// Returns a page of all sessions' tasks, for the person.
pub(super) fn list_all(
    _: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: ListAll,
) -> HandlerResult<TaskPage> {
    let filter = TaskListFilter {
        session: None,
        role: params.role,
        states: params.state.as_deref(),
        context_id: None,
        peer: params.peer.as_ref(),
        updated_after: None,
    };
    load_task_page(cx, &filter, params.cursor.as_ref().map(Str::as_str), params.limit.as_usize())
}

/// Returns one task of any session, for the person.
pub(super) fn get_any(
    _: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: GetAny,
) -> HandlerResult<OneTask> {
    let row = find_any_task(cx, &params.task_id)?;
    exchanges::set_outcome_read(cx.tx, &row.request_id)?;
    Ok(HandlerResponse::Now(OneTask { task: view::build_record(cx.tx, &row)?, held: None }))
}

/// Cancels any session's task for the person: as its requester if possible, otherwise as its
/// executor. Spec: §6.2
pub(super) fn cancel_any(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: CancelAny,
) -> HandlerResult<Cancelled> {
    let row = find_any_task(cx, &params.task_id)?;
    call.refuse_secrets(cx)?;
    let reason = params.reason.as_ref().map(Str::as_str);
    let (row, sent) = match row.role {
        TaskRole::Requester => requester::cancel(engine, cx, None, row, reason)?,
        TaskRole::Executor => {
            let is_open = !row.state.is_terminal();
            executor::cancel(engine, cx, row, reason.or(Some(endings::BY_PERSON)))?;
            (find_any_task(cx, &params.task_id)?, is_open)
        }
    };
    Ok(HandlerResponse::Now(Cancelled { task: view::build_record(cx.tx, &row)?, sent }))
}

fn find_any_task(cx: &TurnContext<'_, '_>, id: &Ulid) -> CallResult<TaskRow> {
    tasks::find(cx.tx, id)?
        .ok_or_else(|| CallError::refused(Code::NotFound, "this device has no such task"))
}

fn load_task_page(
    cx: &TurnContext<'_, '_>,
    filter: &TaskListFilter<'_>,
    after: Option<&str>,
    limit: usize,
) -> HandlerResult<TaskPage> {
    let after_cursor = after.map(decode_cursor).transpose()?;
    // One extra row shows whether there is another page.
    let mut rows = tasks::page(cx.tx, filter, after_cursor.as_ref(), limit + 1)?;
    let has_more = rows.len() > limit;
    rows.truncate(limit);
    let next_cursor = match rows.last() {
        Some(last) if has_more => Some(encode_cursor(last)?),
        _ => None,
    };
    Ok(HandlerResponse::Now(TaskPage {
        tasks: rows.iter().map(view::build_list_item).collect::<Result<_, _>>()?,
        total: tasks::count(cx.tx, filter)?,
        next_cursor,
    }))
}

/// Applies the executor's report on a task.
pub(super) fn update(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: Update,
) -> HandlerResult<OneTask> {
    let session = call.session()?;
    let row = load_executor_task(cx, session, &params.task_id)?;
    let is_own_task = || workers::by_task(cx.tx, &row.id).map(|worker| worker.is_some());
    if params.state.is_some_and(|state| state.is_terminal()) && is_own_task()? {
        let error_message = "a worker's task ends when the worker exits; print the result and exit";
        return Err(CallError::refused(Code::InvalidState, error_message));
    }
    executor::check_transition(&row, params.state, params.artifact.is_some())?;
    call.refuse_secrets(cx)?;
    if let Some(id) = hold_report_if_needed(engine, cx, call, &row, &params)? {
        return Ok(HandlerResponse::Now(OneTask {
            task: view::build_record(cx.tx, &row)?,
            held: Some(id),
        }));
    }

    let result = params
        .message
        .as_ref()
        .map(|parts| json!(parts))
        .or_else(|| params.artifact.as_ref().map(|artifact| json!(artifact.parts)));
    let state =
        params.state.map(|state| (state, params.message.map(|parts| with_note(json!(parts)))));
    let artifact = params.artifact.map(|artifact| ReportedArtifact {
        value: self::build_artifact(cx, artifact),
        append: params.append,
        last_chunk: params.last_chunk,
    });
    let mut metadata = params.metadata.map(|metadata| metadata.into_members());
    // Only a receiving daemon writes this member, so the person is not shown it.
    if let Some(members) = &mut metadata {
        members.remove(PROVENANCE);
    }
    let report = ExecutorReport { state, artifact, metadata, ..ExecutorReport::default() };
    let author = TaskReportAuthor { agent: Some(&session.name), caller: Some(session.id) };
    let row = executor::apply_report(engine, cx, row, report, author)?;
    if let Some(parts) = result
        && params.state != Some(TaskState::Working)
        && call.released.is_none()
    {
        windows::show_answer(engine, cx.tx, &row.request_id, parts)?;
    }
    if matches!(params.state, Some(TaskState::InputRequired | TaskState::AuthRequired)) {
        inbox::apply_to_many(
            cx.tx,
            InboxEvent::InputRequested { session: session.id, task: &row.id },
        )?;
        awaited::add_question(cx.tx, session.id, &row.id)?;
    } else if params.state == Some(TaskState::Working) {
        awaited::take_question(cx.tx, session.id, &row.id)?;
        engine.activities.record_progress_report(session.id, row.id);
    }
    Ok(HandlerResponse::Now(OneTask { task: view::build_record(cx.tx, &row)?, held: None }))
}

/// Holds a report that the person has to see, and returns its id. A bare state passes, unless an earlier report waits.
fn hold_report_if_needed(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    task: &TaskRow,
    params: &Update,
) -> CallResult<Option<Ulid>> {
    if call.released.is_some() {
        return Ok(None);
    }
    let has_content =
        params.message.is_some() || params.artifact.is_some() || params.metadata.is_some();
    let requester = peer_of(task);
    let readers = Readers::Session(&requester, None);
    let to = SessionAddress::new(&task.peer_person, &task.peer_agent, &task.peer_label).to_string();
    let report = |call, cause| CallToHold {
        call,
        cause,
        readers,
        to: to.clone(),
        answers: Some(task.request_id),
        is_new_task: false,
        asks: false,
    };
    if call.session()?.is_offer() {
        let result = extend_held_result(cx, task, params)?;
        let held =
            result.map(|result| held::hold(engine, cx, call, report(result, HoldCause::Unseen)));
        return Ok(held.transpose()?.map(|held| held.id));
    }

    let mut cause =
        if has_content { held::reason_to_hold(engine, cx, call, readers)? } else { None };

    // The requester has to get the reports in their order.
    for earlier in held_sends::answers_to(cx.tx, &task.request_id)?.into_iter().rev() {
        let HeldCall::TaskUpdate(mut report) = held_sends::call(cx.tx, &earlier.id)? else {
            continue;
        };
        if (Update { key: params.key.clone(), ..(*report).clone() }) == *params {
            return Ok(Some(earlier.id));
        }
        if report.state.is_some_and(TaskState::is_terminal) {
            return Err(CallError::refused(
                Code::InvalidState,
                "the task's last report already waits for your person",
            ));
        }
        if !has_content {
            report.state = params.state;
            held_sends::put(cx.tx, &earlier, Some(&HeldCall::TaskUpdate(report)))?;
            return Ok(Some(earlier.id));
        }
        cause = cause.or(Some(earlier.summary.cause));
        break;
    }

    let Some(cause) = cause else { return Ok(None) };
    let update = HeldCall::TaskUpdate(Box::new(params.clone()));
    Ok(Some(held::hold(engine, cx, call, report(update, cause))?.id))
}

/// Adds an offer's report to the result that waits, if the person has allowed the task by itself. The earlier result is
/// deleted, so that a yes for it cannot send more than was shown.
fn extend_held_result(
    cx: &mut TurnContext<'_, '_>,
    task: &TaskRow,
    params: &Update,
) -> CallResult<Option<HeldCall>> {
    // Before the worker starts and while it runs, the server sends only words of its own.
    let is_result = params.artifact.is_some() || params.state.is_some_and(TaskState::is_terminal);
    if !is_result || task.state == TaskState::Submitted || !is_allowed_to_act(cx.tx, task)? {
        return Ok(None);
    }

    let mut updates = Vec::new();
    for earlier in held_sends::answers_to(cx.tx, &task.request_id)? {
        if let HeldCall::TaskUpdates(reports) = held_sends::call(cx.tx, &earlier.id)? {
            updates = reports;
            held_sends::delete(cx.tx, &earlier.id)?;
            notices::ack_request_notice(cx, &earlier.id)?;
        }
    }
    // A server that has restarted sends its artifacts again.
    let id_of =
        |update: &Update| update.artifact.as_ref().map(|artifact| artifact.artifact_id.clone());
    updates.retain(|earlier| earlier.artifact.is_some() && id_of(earlier) != id_of(params));
    updates.push(params.clone());
    Ok(Some(HeldCall::TaskUpdates(updates)))
}

/// Cancels a task as its requester. As always, the record changes when the executor's status
/// arrives.
pub(super) fn cancel(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: Cancel,
) -> HandlerResult<Cancelled> {
    let session = call.session()?;
    if let Some(request) = held_request(cx, session.id, &params.task_id)? {
        held_messages::finish(cx, request, HeldOutcome::Discarded, None)?;
        return Err(CallError::refused(
            Code::NotFound,
            "the task had not left this device, and is now withdrawn",
        ));
    }
    let row = requester::load_requested_task(cx, session, &params.task_id)?;
    call.refuse_secrets(cx)?;
    let reason = params.reason.as_ref().map(|reason| reason.as_str());
    // A cancel must not wait, but its reason is the agent's text.
    if reason.is_some()
        && held::reason_to_hold(engine, cx, call, Readers::Session(&peer_of(&row), None))?.is_some()
    {
        return Err(CallError::refused(
            Code::InvalidRequest,
            "text for this recipient needs your person's approval, so cancel without a reason",
        ));
    }
    let (row, sent) = requester::cancel(engine, cx, Some(session.id), row, reason)?;
    Ok(HandlerResponse::Now(Cancelled { task: view::build_record(cx.tx, &row)?, sent }))
}

fn peer_of(task: &TaskRow) -> EnvelopeRecipient {
    EnvelopeRecipient {
        person: task.peer_person.clone(),
        device: task.peer_device,
        label: task.peer_label.clone(),
        agent: Some(task.peer_agent.clone()),
    }
}

/// Loads the record of a task that `session` executes.
///
/// Errors: `not_found` for an unknown task, `invalid_state` for another session's task.
fn load_executor_task(
    cx: &TurnContext<'_, '_>,
    session: &SessionRow,
    task: &Ulid,
) -> CallResult<TaskRow> {
    let row = executor::load_task(cx, task)?;
    if let Some(row) = &row {
        super::inbox::check_not_taken_away(cx.tx, session, &row.request_id)?;
    }

    match row {
        Some(row) if row.session == session.id => Ok(row),
        None if requester::load_task(cx, task)?.is_none() => Err(unknown_task_error()),
        _ => {
            let error_message = "only the session that is running the task can do that";
            Err(CallError::refused(Code::InvalidState, error_message))
        }
    }
}

/// Builds the A2A artifact from a call's parameters.
fn build_artifact(cx: &mut TurnContext<'_, '_>, params: ArtifactParam) -> Value {
    let id = match &params.artifact_id {
        Some(id) => id.as_str().to_owned(),
        None => cx.ulid().to_string(),
    };
    let mut artifact = Map::new();
    artifact.insert("artifactId".into(), id.into());
    if let Some(name) = &params.name {
        artifact.insert("name".into(), name.as_str().into());
    }
    if let Some(description) = &params.description {
        artifact.insert("description".into(), description.as_str().into());
    }
    artifact.insert("parts".into(), with_note(json!(params.parts)));
    if let Some(metadata) = params.metadata {
        artifact.insert("metadata".into(), Value::Object(metadata.into_members()));
    }
    if let Some(extensions) = &params.extensions {
        artifact.insert("extensions".into(), json!(extensions));
    }
    Value::Object(artifact)
}

fn encode_cursor(last: &TaskRow) -> Result<String, StoreError> {
    let cursor = TaskListCursor { updated_at: last.updated_at, id: last.id, role: last.role };
    let text = serde_json::to_vec(&cursor).map_err(|_| StoreError::Other)?;
    Ok(b64::encode(&text))
}

fn decode_cursor(cursor: &str) -> CallResult<TaskListCursor> {
    let bytes = b64::decode(cursor).ok();
    bytes
        .and_then(|bytes| serde_json::from_slice(&bytes).ok())
        .ok_or_else(|| invalid_field_error("cursor", "invalid cursor for a task list"))
}

fn unknown_task_error() -> CallError {
    CallError::refused(Code::NotFound, "this session has no such task")
}
