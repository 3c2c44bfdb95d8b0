//! Applies the executor's updates, and ends a task whose request never arrived.
//! Spec: §6.2, §8.2 "Failed delivery of a task request", §5

use messaging_core::code::{Code, Failure};
use messaging_core::envelope::SealedType;
use messaging_core::ids::Ulid;
use messaging_core::payload::Payload;
use messaging_core::stage::Stage;
use messaging_core::task::TaskState;
use messaging_core::time::Ms;
use messaging_ipc::event::TaskChange;
use messaging_ipc::shapes::{A2aObject, TaskRole, TaskStatus};
use messaging_store::StoreError;
use serde_json::{Map, Value, json};

use super::{MOST_ARTIFACTS, REQUESTER_BYTES, artifacts, executor, view};
use crate::access::Permit;
use crate::agents::stages;
use crate::clients::subscriptions;
use crate::engine::DaemonEngine;
use crate::people::notices;
use crate::realm::EnvelopeRecipient;
use crate::store::sent::SentRow;
use crate::store::sessions::{SessionId, SessionRow};
use crate::store::tasks::{self, ArtifactChunk, TaskContents, TaskRequestDelivery, TaskRow};
use crate::store::{held, judging};
use crate::transport::outbound::{self, UnsealedEnvelope};
use crate::transport::outbox;
use crate::transport::receipts::is_undecrypted;
use crate::turn::ctx::{CallResult, TurnContext, split_refusal};

/// Loads the record of a task that a session on this device requested.
pub(crate) fn load_task(
    cx: &TurnContext<'_, '_>,
    task: &Ulid,
) -> Result<Option<TaskRow>, StoreError> {
    tasks::get(cx.tx, task, TaskRole::Requester)
}

/// Records a new task that a local session requests.
pub(crate) fn record_new_task(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    row: &TaskRow,
    contents: &TaskContents,
) -> Result<(), StoreError> {
    tasks::insert(cx.tx, row, contents, None)?;
    subscriptions::emit_task_event(engine, cx, row, None, Some(row.session))
}

/// Builds the status of a request that was not sent or not delivered. The text is specified in
/// §8.2.
pub(crate) fn build_undelivered_status(
    cx: &mut TurnContext<'_, '_>,
    row: &TaskRow,
    code: Option<Code>,
    at: Ms,
) -> (TaskState, Value) {
    let (state, text) = undelivered_status(code);
    (state, super::daemon_reported_status(cx, row, state, &text, at))
}

fn undelivered_status(code: Option<Code>) -> (TaskState, String) {
    match code {
        Some(code) => (TaskState::Rejected, format!("delivery rejected: {}", code.as_str())),
        None => (TaskState::Failed, EXPIRED.to_owned()),
    }
}

/// Records the request's delivery stage. A request that never arrives ends the task.
pub(crate) fn record_delivery_stage(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    sent: &SentRow,
) -> Result<(), StoreError> {
    let Some(task) = &sent.task_id else { return Ok(()) };
    let Some(mut row) = load_task(cx, task)?.filter(|row| row.request_id == sent.id) else {
        return Ok(());
    };
    let at = cx.wall();
    let had_arrived = has_arrived(&row);
    row.delivery = Some(TaskRequestDelivery { stage: sent.stage, code: sent.code, at });
    // An earlier cancel overtook this request and found no task, so send the cancel again.
    if row.ended_here && row.state == TaskState::Canceled && has_arrived(&row) && !had_arrived {
        split_refusal(send_cancel(engine, cx, &row, None))?.ok();
    }
    if row.state != TaskState::Submitted || !sent.stage.is_final() {
        return tasks::update(cx.tx, &row);
    }
    let code = if sent.stage == Stage::Rejected { sent.code } else { None };
    let (state, text) = undelivered_status(code);
    end_locally(engine, cx, row, state, &text)
}

/// Whether the executor's device has confirmed the request.
fn has_arrived(row: &TaskRow) -> bool {
    row.delivery.is_some_and(|delivery| {
        !delivery.stage.is_final() && !matches!(delivery.stage, Stage::Accepted | Stage::Relayed)
    })
}

/// Ends a task whose cancel request was refused or expired, because the executor's status will then
/// never arrive. Spec: §6.3
pub(crate) fn cancel_failed(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    sent: &SentRow,
) -> Result<(), StoreError> {
    let Some(task) = &sent.task_id else { return Ok(()) };
    let Some(row) = load_task(cx, task)?.filter(|row| !row.state.is_terminal()) else {
        return Ok(());
    };
    // The cancel may have overtaken the request, which has arrived since.
    if sent.code == Some(Code::NotFound) && has_arrived(&row) {
        split_refusal(send_cancel(engine, cx, &row, None))?.ok();
    }
    let reason = if is_undecrypted(sent.code) {
        "that device cannot decrypt it until `messaging doctor` passes there"
    } else if sent.code == Some(Code::NotFound) {
        "not_found (that device does not have this task)"
    } else {
        sent.code.unwrap_or(Code::Expired).as_str()
    };
    let mut text = format!("the cancel was not confirmed: {reason}");
    let is_pending = sent.stage == Stage::Expired || is_undecrypted(sent.code);
    if is_pending {
        text = format!("{text}. {}", TaskStatus::CANCEL_PENDING);
    }

    let changed_at = super::next_change_time(&row, cx.wall());
    let mut status =
        super::daemon_reported_status(cx, &row, TaskState::Canceled, &text, changed_at);
    status["message"]["metadata"][TaskStatus::CANCEL_PENDING_KEY] = is_pending.into();
    end_with_status(engine, cx, row, TaskState::Canceled, status)
}

/// Ends a task locally, without an update from the executor. A status that arrives afterwards is
/// stored separately, as the late status. Spec: §6.3
pub(super) fn end_locally(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    row: TaskRow,
    state: TaskState,
    text: &str,
) -> Result<(), StoreError> {
    let changed_at = super::next_change_time(&row, cx.wall());
    let status = super::daemon_reported_status(cx, &row, state, text, changed_at);
    end_with_status(engine, cx, row, state, status)
}

fn end_with_status(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    mut row: TaskRow,
    state: TaskState,
    status: Value,
) -> Result<(), StoreError> {
    row.updated_at = super::next_change_time(&row, cx.wall());
    set_status(&mut row, state, status);
    row.ended_here = true;
    tasks::update(cx.tx, &row)?;
    let change = TaskChange::Status { status: view::to_task_status(&row.status)?, metadata: None };
    subscriptions::emit_task_event(engine, cx, &row, Some(change), None)
}

/// The result of applying an executor's update.
type TaskUpdateResult = Result<(), Code>;

/// Applies a status that the executor sent at `ts`. An outdated one changes nothing.
///
/// Errors: `too_large` past the limits of a record; a final status is then applied without its
/// text.
pub(crate) fn apply_status(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    mut row: TaskRow,
    status: Value,
    metadata: Option<Map<String, Value>>,
    ts: Ms,
) -> Result<TaskUpdateResult, StoreError> {
    let Some(state) = state_of(&status) else { return Ok(Err(Code::InvalidRequest)) };
    let is_older = ts < row.touched_at && !state.is_terminal();
    if is_older || !executor_state(&row).may_become(state) {
        // The executor resent the final state. Record its new timestamp, so that the artifacts
        // dated before it are accepted: they are resends of ones that expired in transit.
        if state.is_terminal() && state == executor_state(&row) && ts > row.touched_at {
            row.touched_at = ts;
            tasks::update(cx.tx, &row)?;
        }
        return Ok(Ok(()));
    }
    if has_ended_here(&row) {
        if state.is_terminal() && view::to_task_status(&row.status)?.is_cancel_pending(row.role) {
            let canceled_status = super::daemon_reported_status(
                cx,
                &row,
                TaskState::Canceled,
                CANCEL_SETTLED,
                cx.now.wall,
            );
            set_status(&mut row, TaskState::Canceled, canceled_status);
        }
        let fits_size_limit =
            row.bytes.saturating_add(super::json_length(&status)) <= REQUESTER_BYTES;
        row.late =
            Some(if fits_size_limit { status } else { super::build_status(state, None, ts) });
        row.updated_at = super::next_change_time(&row, cx.wall());
        row.touched_at = ts;
        tasks::update(cx.tx, &row)?;
        return subscriptions::emit_task_event(engine, cx, &row, None, None).map(Ok);
    }

    let row_copy = row.clone();
    set_status(&mut row, state, status);
    if row.bytes > REQUESTER_BYTES {
        if !state.is_terminal() {
            return Ok(Err(Code::TooLarge));
        }
        row = row_copy;
        set_status(&mut row, state, super::build_status(state, None, ts));
    }

    row.updated_at = super::next_change_time(&row, cx.wall());
    row.touched_at = ts;
    tasks::update(cx.tx, &row)?;

    let metadata = metadata.map(A2aObject::new);
    let change = TaskChange::Status { status: view::to_task_status(&row.status)?, metadata };
    subscriptions::emit_task_event(engine, cx, &row, Some(change), None)?;
    Ok(Ok(()))
}

/// Applies an artifact, or a piece, that the executor sent at `ts`. One sent after the task ended
/// changes nothing.
///
/// Errors: `too_large` past the limits of a record.
pub(crate) fn apply_artifact(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    mut row: TaskRow,
    artifact: Value,
    [append, last_chunk]: [bool; 2],
    ts: Ms,
) -> Result<TaskUpdateResult, StoreError> {
    if executor_state(&row).is_terminal() && ts > row.touched_at {
        return Ok(Ok(()));
    }
    let mut chunks = tasks::contents(cx.tx, &row)?.artifacts;
    let old_size = artifacts::json_size(&chunks);
    let event =
        TaskChange::Artifact { artifact: view::to_a2a_object(&artifact)?, append, last_chunk };
    artifacts::insert_chunk(&mut chunks, ArtifactChunk { ts, append, artifact });
    row.bytes = row.bytes.saturating_sub(old_size).saturating_add(artifacts::json_size(&chunks));
    if row.bytes > REQUESTER_BYTES || artifacts::count(&chunks) > MOST_ARTIFACTS {
        return Ok(Err(Code::TooLarge));
    }
    if has_ended_here(&row) && row.late.is_none() {
        row.late = Some(super::build_status(TaskState::Working, None, ts));
    }
    row.updated_at = super::next_change_time(&row, cx.wall());
    tasks::set_artifacts(cx.tx, &row, &chunks)?;
    tasks::update(cx.tx, &row)?;
    subscriptions::emit_task_event(engine, cx, &row, Some(event), None)?;
    Ok(Ok(()))
}

/// Applies the update of a local executor at once.
pub(crate) fn apply_local_update(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    executor: &TaskRow,
    kind: SealedType,
    payload: &Value,
    ts: Ms,
) -> Result<(), StoreError> {
    let row = load_task(cx, &executor.id)?.filter(|row| row.request_id == executor.request_id);
    let (Some(row), Ok(read)) = (row, Payload::read(kind, payload)) else { return Ok(()) };
    // Local updates cannot be reordered, so this one is the newest even if the clock went back.
    let ts = ts.max(row.touched_at.plus(1));
    // The executor's side has checked the size.
    match read {
        Payload::TaskStatus(update) => {
            let status_json = payload.get("status").cloned().unwrap_or_default();
            apply_status(engine, cx, row, status_json, update.metadata, ts).map(drop)
        }
        Payload::TaskArtifact(update) => {
            let artifact_json = payload.get("artifact").cloned().unwrap_or_default();
            let ts = artifacts::next_timestamp(&tasks::contents(cx.tx, &row)?.artifacts, ts);
            apply_artifact(engine, cx, row, artifact_json, [update.append, update.last_chunk], ts)
                .map(drop)
        }
        Payload::Message(_) | Payload::Receipt(_) | Payload::TaskCancel(_) => Ok(()),
    }
}

/// Asks the executor to cancel a task. The local record ends when the executor's status arrives.
/// Returns the record, and whether the executor was asked.
///
/// `caller` is `None` if the person cancels. If the executor's device was removed, the task ends
/// only locally. Errors: those of sealing.
pub(crate) fn cancel(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    caller: Option<SessionId>,
    mut row: TaskRow,
    reason: Option<&str>,
) -> CallResult<(TaskRow, bool)> {
    if row.state.is_terminal() {
        return Ok((row, false));
    }
    if cancel_before_release(engine, cx, &row)? {
        return Ok((load_task(cx, &row.id)?.unwrap_or(row), false));
    }
    if engine.is_this_device(&row.peer_device) {
        subscriptions::emit_task_event(engine, cx, &row, None, caller)?;
        if let Some(executor) = executor::load_task(cx, &row.id)? {
            executor::cancel(engine, cx, executor, reason)?;
        }
        let row = load_task(cx, &row.id)?.unwrap_or(row);
        return Ok((row, true));
    }
    if engine.realm.device(&row.peer_device).is_none() {
        let changed_at = super::next_change_time(&row, cx.wall());
        set_status(
            &mut row,
            TaskState::Canceled,
            super::build_status(TaskState::Canceled, None, changed_at),
        );
        row.updated_at = changed_at;
        tasks::update(cx.tx, &row)?;
        let change =
            TaskChange::Status { status: view::to_task_status(&row.status)?, metadata: None };
        subscriptions::emit_task_event(engine, cx, &row, Some(change), caller)?;
        return Ok((row, false));
    }
    send_cancel(engine, cx, &row, reason)?;
    crate::store::outbox::send_retraction_first(cx.tx, &row.peer_device, &row.request_id)?;
    subscriptions::emit_task_event(engine, cx, &row, None, caller)?;
    Ok((row, true))
}

/// Ends a task that has not left this device. Returns whether it was one.
fn cancel_before_release(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    task: &TaskRow,
) -> Result<bool, StoreError> {
    let Some(own) = engine.home.machine else { return Ok(false) };
    let held_rows = held::of_task(cx.tx, &own, &task.id)?;
    let may_be_held = engine.config.judge.as_ref().is_some_and(|judge| judge.holds_outgoing)
        && judging::all(cx.tx)?.iter().any(|case| case.waits && case.id == task.request_id);
    // Otherwise the task would start while its cancel still waits in the outbox.
    let is_unsent = engine.outbox.never_sent.contains(&task.request_id);
    if !is_unsent && !may_be_held && held_rows.iter().all(|row| row.id != task.request_id) {
        return Ok(false);
    }

    end_locally(engine, cx, task.clone(), TaskState::Canceled, "canceled before it was sent")?;
    outbox::withdraw(&mut engine.outbox, cx, &task.request_id)?;
    for row in &held_rows {
        held::delete(cx.tx, row)?;
        notices::ack_request_notice(cx, &row.id)?;
    }
    for id in held_rows.iter().map(|row| &row.id).chain([&task.request_id]) {
        stages::advance(engine, cx, id, Stage::Rejected, Some(Code::InvalidState))?;
    }
    Ok(true)
}

/// Cancels the tasks that a browser gave, because it is no longer paired. A task whose cancel
/// cannot be sent ends on this side, so that the unpairing never fails.
pub(crate) fn cancel_browser_tasks(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    tasks: &[Ulid],
) -> Result<(), StoreError> {
    const REASON: &str = "the browser that gave the task was unpaired";
    for task in tasks {
        let Some(row) = load_task(cx, task)? else { continue };
        if let Err(refusal) = split_refusal(cancel(engine, cx, None, row.clone(), Some(REASON)))? {
            let text = format!("the cancel was not sent: {}", refusal.as_code().as_str());
            end_locally(engine, cx, row, TaskState::Canceled, &text)?;
        }
    }
    Ok(())
}

/// Repeats a lost cancel, unless the executor has ended the task.
pub(super) fn resend_cancel(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    row: &TaskRow,
) -> CallResult<()> {
    if executor_state(row).is_terminal() { Ok(()) } else { send_cancel(engine, cx, row, None) }
}

fn send_cancel(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    row: &TaskRow,
    reason: Option<&str>,
) -> CallResult<()> {
    let mut payload = json!({"taskId": row.id.as_str()});
    if let Some(reason) = reason {
        payload["reason"] = reason.into();
    }
    let recipient = EnvelopeRecipient {
        person: row.peer_person.clone(),
        device: row.peer_device,
        label: row.peer_label.clone(),
        agent: None,
    };
    let unsealed = UnsealedEnvelope {
        kind: SealedType::TaskCancel,
        from_agent: Some(&row.session_name),
        to: &recipient,
        reply_to: Some(row.request_id),
        payload: &payload,
        at: cx.wall(),
    };
    let sealed = outbound::seal_envelope(engine, cx, &Permit::for_protocol(cx, unsealed))?;
    Ok(outbound::queue_task_update(engine, cx, &recipient, SealedType::TaskCancel, row, sealed)?)
}

/// Returns the executor's last known state, against which its next update is checked.
fn executor_state(row: &TaskRow) -> TaskState {
    if has_ended_here(row) {
        row.late.as_ref().and_then(state_of).unwrap_or(TaskState::Submitted)
    } else {
        row.state
    }
}

/// Whether this side ended the task. Older versions marked an expired request only by its text.
fn has_ended_here(row: &TaskRow) -> bool {
    let has_expired = row.delivery.is_some_and(|delivery| delivery.stage == Stage::Expired);
    row.ended_here || (row.state == TaskState::Failed && has_expired && status_text(row) == EXPIRED)
}

fn status_text(row: &TaskRow) -> &str {
    row.status.pointer("/message/parts/0/text").and_then(Value::as_str).unwrap_or_default()
}

fn state_of(status: &Value) -> Option<TaskState> {
    TaskState::parse(status.get("state")?.as_str()?)
}

fn set_status(row: &mut TaskRow, state: TaskState, status: Value) {
    let old_size = super::json_length(&row.status);
    let new_size = super::json_length(&status);
    row.bytes = row.bytes.saturating_sub(old_size).saturating_add(new_size);
    row.state = state;
    row.status = status;
}

/// Loads the record of a task that `session` requested.
///
/// Errors: `not_found` for an unknown task, `invalid_state` for another session's task.
pub(crate) fn load_requested_task(
    cx: &TurnContext<'_, '_>,
    session: &SessionRow,
    task: &Ulid,
) -> CallResult<TaskRow> {
    match load_task(cx, task)? {
        Some(row) if row.session == session.id => Ok(row),
        None if executor::load_task(cx, task)?.is_none() => {
            Err(Failure::new(Code::NotFound, "no such task").into())
        }
        _ => {
            let error_message = "only the session that requested the task can do that";
            Err(Failure::new(Code::InvalidState, error_message).into())
        }
    }
}

/// The status text of a request that expired undelivered. Specified in §8.2.
const EXPIRED: &str = "delivery failed: expired";
/// The status text of a task whose cancel was pending, once the executor has ended it.
const CANCEL_SETTLED: &str = "the cancel was delayed; the late result shows how the task ended";
