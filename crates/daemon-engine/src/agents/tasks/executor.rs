//! Records the executor's reports, and sends them to the requester.
//! Spec: §6.2, §6.3

pub(crate) mod resend;

use messaging_core::code::{Code, Failure};
use messaging_core::envelope::SealedType;
use messaging_core::ids::{MachineId, SessionName, Ulid};
use messaging_core::jcs;
use messaging_core::limits::PLAINTEXT_BYTES;
use messaging_core::task::TaskState;
use messaging_core::time::Ms;
use messaging_ipc::event::TaskChange;
use messaging_ipc::shapes::{A2aObject, REPLY_EXTENSION, TaskRole};
use messaging_store::StoreError;
use serde_json::{Map, Value, json};

use super::{EXECUTOR_BYTES, MOST_ARTIFACTS, artifacts, view};
use crate::access::outgoing::{OutgoingContent, Sealing};
use crate::access::{self, Permit};
use crate::agents::tasks::requester;
use crate::agents::workers;
use crate::clients::subscriptions;
use crate::engine::DaemonEngine;
use crate::realm::EnvelopeRecipient;
use crate::store::reminders::AnswerDelayReason;
use crate::store::sessions::SessionId;
use crate::store::tasks::{self, ArtifactChunk, TaskContents, TaskRow};
use crate::store::workers as worker_rows;
use crate::transport::outbound::{self, SealedOutboxEnvelope, UnsealedEnvelope};
use crate::turn::ctx::{CallResult, TurnContext, split_refusal};

/// An executor's report: a state, an artifact or a piece of one, or both.
#[derive(Clone, Debug, Default)]
pub(crate) struct ExecutorReport {
    /// The new state, and the parts of its message.
    pub(crate) state: Option<(TaskState, Option<Value>)>,
    pub(crate) artifact: Option<ReportedArtifact>,
    /// Free-form metadata. It is attached to the status if there is one, otherwise to the artifact.
    pub(crate) metadata: Option<Map<String, Value>>,
    /// The delay that the message announces.
    pub(crate) delay: Option<AnswerDelayReason>,
    /// Whether the person wrote the message, in place of the agent.
    pub(crate) is_by_person: bool,
}

/// A result, or a piece of one.
#[derive(Clone, Debug)]
pub(crate) struct ReportedArtifact {
    /// The A2A artifact.
    pub(crate) value: Value,
    /// Whether the parts are appended to the earlier ones.
    pub(crate) append: bool,
    /// Whether the executor marks this as the last piece.
    pub(crate) last_chunk: Option<bool>,
}

/// The author of a report.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TaskReportAuthor<'a> {
    /// The executing session, or `None` if the daemon reports on its behalf.
    pub(crate) agent: Option<&'a SessionName>,
    /// The calling session.
    pub(crate) caller: Option<SessionId>,
}

/// The daemon itself.
pub(crate) const DAEMON: TaskReportAuthor<'static> = TaskReportAuthor { agent: None, caller: None };

/// Records a new task for this device to execute.
pub(crate) fn record_new_task(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    row: &TaskRow,
    contents: &TaskContents,
    grants: &Value,
) -> Result<(), StoreError> {
    tasks::insert(cx.tx, row, contents, Some(grants))?;
    subscriptions::emit_task_event(engine, cx, row, None, None)
}

/// Checks that the task may enter the new state and still accepts artifacts.
///
/// Errors: `invalid_state`.
pub(crate) fn check_transition(
    row: &TaskRow,
    next: Option<TaskState>,
    has_artifact: bool,
) -> Result<(), Failure> {
    if has_artifact && !row.state.takes_artifact(next) {
        let error_message =
            "artifacts can be added only before the task ends, or with its completion";
        return Err(Failure::new(Code::InvalidState, error_message));
    }
    if next.is_some_and(|next| !row.state.may_become(next)) {
        return Err(Failure::new(Code::InvalidState, "the task's state does not allow that"));
    }
    Ok(())
}

/// A pending change: the new record, and the updates for the requester's device.
struct PendingTaskChange {
    kind: SealedType,
    payload: Value,
    event: TaskChange,
}

/// Stores a report and sends it to the requester, the artifact before the state.
///
/// Errors: `invalid_state` for a forbidden transition or a late artifact; `too_large` past the
/// limits of a record or message. Nothing is written then. A requester that has left the realm gets
/// no update.
pub(crate) fn apply_report(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    mut row: TaskRow,
    report: ExecutorReport,
    by: TaskReportAuthor<'_>,
) -> CallResult<TaskRow> {
    let next_state = report.state.as_ref().map(|(state, _)| *state);
    check_transition(&row, next_state, report.artifact.is_some())?;
    let was_submitted = row.state == TaskState::Submitted;

    let mut changed_at = super::next_change_time(&row, cx.wall());
    let resent_updates =
        resend::reseal_artifacts_before_state(engine, cx, &row, next_state, &mut changed_at)?;

    let mut metadata = report.metadata;
    let mut changes = Vec::new();
    let mut pieces = None;
    if let Some(artifact) = report.artifact {
        let artifact_metadata = if next_state.is_none() { metadata.take() } else { None };
        pieces = Some(add_artifact_chunk(cx, &mut row, &artifact, changed_at)?);
        changes.push(artifact_change(&row, artifact, artifact_metadata)?);
    }
    if let Some((state, parts)) = report.state {
        let mut message = parts.map(|parts| super::status_message(cx.ulid(), &row, parts));
        if let Some((message, delay)) = message.as_mut().zip(report.delay) {
            message["metadata"] = json!({REPLY_EXTENSION: {"delay": delay.as_str()}});
        }
        if report.is_by_person
            && let Some(message) = &mut message
        {
            message["metadata"] = json!({REPLY_EXTENSION: {"byPerson": true}});
        }
        let status = super::build_status(state, message, changed_at);
        set_status(&mut row, state, status);
        changes.push(status_change(&row, metadata)?);
    }
    if row.bytes > EXECUTOR_BYTES {
        return Err(Failure::new(Code::TooLarge, "the task has reached its size limit").into());
    }

    row.updated_at = changed_at;
    row.touched_at = changed_at;
    let sealed_updates = seal_updates(engine, cx, &row, &changes, by, changed_at)?;
    tasks::update(cx.tx, &row)?;
    if let Some(pieces) = pieces {
        tasks::set_artifacts(cx.tx, &row, &pieces)?;
    }

    if was_submitted {
        crate::agents::offers::alert_if_allowed_task_failed(engine, cx, &row)?;
    }

    resend::queue_resent_updates(engine, cx, &row, resent_updates)?;
    for (change, sealed_updates) in changes.into_iter().zip(sealed_updates) {
        subscriptions::emit_task_event(engine, cx, &row, Some(change.event), by.caller)?;
        match sealed_updates {
            TaskUpdateRoute::Sealed(sealed_updates) => {
                outbound::queue_task_update(
                    engine,
                    cx,
                    &requester_recipient(&row),
                    change.kind,
                    &row,
                    *sealed_updates,
                )?;
            }
            TaskUpdateRoute::Here => requester::apply_local_update(
                engine,
                cx,
                &row,
                change.kind,
                &change.payload,
                changed_at,
            )?,
            TaskUpdateRoute::Nobody => {}
        }
    }
    Ok(row)
}

/// Cancels a task at the requester's request. Does nothing if the task has ended.
pub(crate) fn cancel(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    row: TaskRow,
    reason: Option<&str>,
) -> Result<(), StoreError> {
    if row.state.is_terminal() {
        return Ok(());
    }
    let parts = reason.filter(|text| !text.is_empty()).map(|text| json!([{"text": text}]));
    end(engine, cx, row, TaskState::Canceled, parts)
}

/// Reports CANCELED for a task that was still waiting for approval, and so has no record here.
pub(crate) fn report_canceled_unstarted(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    requester: &MachineId,
    (task, request, context): (&Ulid, &Ulid, &str),
) -> Result<(), StoreError> {
    let Some(recipient) =
        engine.realm.device(requester).map(|member| EnvelopeRecipient::of(member, None))
    else {
        return Ok(());
    };
    let at = cx.wall();
    let status = super::build_status(TaskState::Canceled, None, at);
    let payload = json!({"taskId": task.as_str(), "contextId": context, "status": status});
    let unsealed = UnsealedEnvelope {
        kind: SealedType::TaskStatus,
        from_agent: None,
        to: &recipient,
        reply_to: Some(*request),
        payload: &payload,
        at,
    };
    split_refusal(outbound::seal_and_queue(engine, cx, &Permit::for_protocol(cx, unsealed)))?.ok();
    Ok(())
}

/// Ends a task on the daemon's initiative. The status text is omitted if the record is full, so the
/// size limit cannot cause a failure. If the task belongs to a running worker, the worker is
/// stopped instead, and the task ends when its processes have exited.
pub(crate) fn end(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    row: TaskRow,
    state: TaskState,
    parts: Option<Value>,
) -> Result<(), StoreError> {
    if worker_rows::by_task(cx.tx, &row.id)?.is_some_and(|worker| worker.result.is_none()) {
        return workers::stop(&mut engine.workers, cx, row.session);
    }
    let row_copy = row.clone();
    let report_with_message =
        ExecutorReport { state: Some((state, parts)), ..ExecutorReport::default() };
    if split_refusal(apply_report(engine, cx, row, report_with_message, DAEMON))?.is_err() {
        let state_only_report =
            ExecutorReport { state: Some((state, None)), ..ExecutorReport::default() };
        split_refusal(apply_report(engine, cx, row_copy, state_only_report, DAEMON))?.ok();
    }
    Ok(())
}

/// Restarts the inactivity timeout of a waiting task.
pub(crate) fn reset_inactivity_timeout(
    cx: &mut TurnContext<'_, '_>,
    row: &mut TaskRow,
) -> Result<(), StoreError> {
    row.updated_at = super::next_change_time(row, cx.wall());
    row.touched_at = row.updated_at;
    tasks::update(cx.tx, row)
}

fn add_artifact_chunk(
    cx: &TurnContext<'_, '_>,
    row: &mut TaskRow,
    artifact: &ReportedArtifact,
    at: Ms,
) -> CallResult<Vec<ArtifactChunk>> {
    let mut chunks = tasks::contents(cx.tx, row)?.artifacts;
    let old_size = artifacts::json_size(&chunks);
    let ts = artifacts::next_timestamp(&chunks, at);
    let chunk = ArtifactChunk { ts, append: artifact.append, artifact: artifact.value.clone() };
    artifacts::insert_chunk(&mut chunks, chunk);
    if artifacts::count(&chunks) > MOST_ARTIFACTS {
        return Err(Failure::new(Code::TooLarge, "a task can have at most 64 artifacts").into());
    }
    row.bytes = row.bytes.saturating_sub(old_size).saturating_add(artifacts::json_size(&chunks));
    Ok(chunks)
}

fn set_status(row: &mut TaskRow, state: TaskState, status: Value) {
    let old_size = super::json_length(&row.status);
    let new_size = super::json_length(&status);
    row.bytes = row.bytes.saturating_sub(old_size).saturating_add(new_size);
    row.state = state;
    row.status = status;
}

fn artifact_change(
    row: &TaskRow,
    artifact: ReportedArtifact,
    metadata: Option<Map<String, Value>>,
) -> Result<PendingTaskChange, StoreError> {
    let ReportedArtifact { value, append, last_chunk } = artifact;
    let mut payload = Map::new();
    payload.insert("taskId".into(), row.id.as_str().into());
    payload.insert("contextId".into(), row.context_id.as_str().into());
    payload.insert("artifact".into(), value.clone());
    if append {
        payload.insert("append".into(), true.into());
    }
    if let Some(last_chunk) = last_chunk {
        payload.insert("lastChunk".into(), last_chunk.into());
    }
    if let Some(metadata) = metadata {
        payload.insert("metadata".into(), Value::Object(metadata));
    }
    let event = TaskChange::Artifact {
        artifact: view::to_a2a_object(&value)?,
        append,
        last_chunk: last_chunk.unwrap_or_default(),
    };
    Ok(PendingTaskChange { kind: SealedType::TaskArtifact, payload: Value::Object(payload), event })
}

fn status_change(
    row: &TaskRow,
    metadata: Option<Map<String, Value>>,
) -> Result<PendingTaskChange, StoreError> {
    let mut payload = Map::new();
    payload.insert("taskId".into(), row.id.as_str().into());
    payload.insert("contextId".into(), row.context_id.as_str().into());
    payload.insert("status".into(), row.status.clone());
    if let Some(metadata) = &metadata {
        payload.insert("metadata".into(), Value::Object(metadata.clone()));
    }
    let event = TaskChange::Status {
        status: view::to_task_status(&row.status)?,
        metadata: metadata.map(A2aObject::new),
    };
    Ok(PendingTaskChange { kind: SealedType::TaskStatus, payload: Value::Object(payload), event })
}

/// How a change reaches the requester.
enum TaskUpdateRoute {
    Sealed(Box<SealedOutboxEnvelope>),
    /// The requester is a session on this device.
    Here,
    /// The requester's device is no longer a member.
    Nobody,
}

/// Seals all updates before any is written.
fn seal_updates(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    row: &TaskRow,
    changes: &[PendingTaskChange],
    by: TaskReportAuthor<'_>,
    at: Ms,
) -> CallResult<Vec<TaskUpdateRoute>> {
    let recipient = requester_recipient(row);
    let is_requester_local = engine.is_this_device(&row.peer_device);
    let is_requester_removed = engine.realm.device(&row.peer_device).is_none();
    let mut update_routes = Vec::new();
    for change in changes {
        if jcs::canonical(&change.payload)?.len() > PLAINTEXT_BYTES {
            return Err(
                Failure::new(Code::TooLarge, "the update exceeds the message size limit").into()
            );
        }
        update_routes.push(if is_requester_local {
            TaskUpdateRoute::Here
        } else if is_requester_removed {
            TaskUpdateRoute::Nobody
        } else {
            let unsealed = UnsealedEnvelope {
                kind: change.kind,
                from_agent: by.agent,
                to: &recipient,
                reply_to: Some(row.request_id),
                payload: &change.payload,
                at,
            };
            let permit = if by.agent.is_some() || change.kind == SealedType::TaskArtifact {
                access::decide(
                    &engine.rules(cx),
                    cx,
                    Sealing { content: OutgoingContent::TaskResult, envelope: unsealed },
                )??
            } else {
                Permit::for_protocol(cx, unsealed)
            };
            TaskUpdateRoute::Sealed(Box::new(outbound::seal_envelope(engine, cx, &permit)?))
        });
    }
    Ok(update_routes)
}

/// Returns the requester's device as the recipient. Task updates are not addressed to a session.
fn requester_recipient(row: &TaskRow) -> EnvelopeRecipient {
    EnvelopeRecipient {
        person: row.peer_person.clone(),
        device: row.peer_device,
        label: row.peer_label.clone(),
        agent: None,
    }
}

/// Loads the record of a task that this device executes.
pub(crate) fn load_task(
    cx: &TurnContext<'_, '_>,
    task: &Ulid,
) -> Result<Option<TaskRow>, StoreError> {
    tasks::get(cx.tx, task, TaskRole::Executor)
}
