//! The executor's side of a task: it alone says how the work stands.
//! Spec: §6.2, §6.3

use std::collections::BTreeSet;

use messaging_core::code::{Code, Failure};
use messaging_core::envelope::SealedType;
use messaging_core::ids::{MachineId, SessionName, Ulid};
use messaging_core::jcs;
use messaging_core::limits::{PLAINTEXT_BYTES, TTL_MS};
use messaging_core::task::TaskState;
use messaging_core::time::Ms;
use messaging_ipc::event::TaskChange;
use messaging_ipc::shapes::{A2aObject, TaskRole};
use messaging_store::StoreError;
use serde_json::{Map, Value, json};

use super::{EXECUTOR_BYTES, MOST_ARTIFACTS, artifacts, view};
use crate::agents::tasks::requester;
use crate::clients::subscriptions;
use crate::engine::DaemonEngine;
use crate::people::consent;
use crate::realm::Recipient;
use crate::store::sent;
use crate::store::sessions::SessionId;
use crate::store::tasks::{self, Contents, Piece, TaskRow};
use crate::transport::outbound::{self, Sealed, Unsealed};
use crate::turn::ctx::{CallResult, Ctx, split_refusal};

/// What an executor reports: a state, a result or a piece of one, or both.
#[derive(Clone, Debug, Default)]
pub(crate) struct Report {
    /// The new state with what is said about it: the parts of a message.
    pub(crate) state: Option<(TaskState, Option<Value>)>,
    pub(crate) artifact: Option<Artifact>,
    /// Free members, of the status when there is one, else of the artifact.
    pub(crate) metadata: Option<Map<String, Value>>,
}

/// A result, or a piece of one.
#[derive(Clone, Debug)]
pub(crate) struct Artifact {
    /// The A2A artifact.
    pub(crate) value: Value,
    /// Whether its parts follow those before.
    pub(crate) append: bool,
    /// Whether nothing follows, as far as the executor says.
    pub(crate) last_chunk: Option<bool>,
}

/// Who reports.
#[derive(Clone, Copy, Debug)]
pub(crate) struct By<'a> {
    /// The session that works; none when the daemon speaks for it.
    pub(crate) agent: Option<&'a SessionName>,
    /// The session whose call this is.
    pub(crate) caller: Option<SessionId>,
}

/// The daemon itself.
pub(crate) const DAEMON: By<'static> = By { agent: None, caller: None };

/// Records a task that this machine was asked to do.
pub(crate) fn begin(
    engine: &DaemonEngine,
    cx: &mut Ctx<'_, '_>,
    row: &TaskRow,
    contents: &Contents,
    grants: &Value,
) -> Result<(), StoreError> {
    tasks::insert(cx.tx, row, contents, Some(grants))?;
    subscriptions::task(engine, cx, row, None, None)
}

/// Whether a task's state may become another, and takes a result now.
///
/// Errors: `invalid_state`.
pub(crate) fn check(
    row: &TaskRow,
    next: Option<TaskState>,
    has_artifact: bool,
) -> Result<(), Failure> {
    if has_artifact && !row.state.takes_artifact(next) {
        let words = "a task takes artifacts until it ends, and with its completion";
        return Err(Failure::new(Code::InvalidState, words));
    }
    if next.is_some_and(|next| !row.state.may_become(next)) {
        return Err(Failure::new(Code::InvalidState, "the task's state does not allow that"));
    }
    Ok(())
}

/// One change on its way: what the record becomes, and what the requester's machine is told.
struct Change {
    kind: SealedType,
    payload: Value,
    event: TaskChange,
}

/// Writes a report and tells the requester, a result before the state that it comes with.
///
/// Errors: `invalid_state` when the state may not follow, or takes no result; `too_large` past the bounds of a record or a
/// message. Nothing is written then. A requester that is no member any more is not told.
pub(crate) fn report(
    engine: &mut DaemonEngine,
    cx: &mut Ctx<'_, '_>,
    mut row: TaskRow,
    report: Report,
    by: By<'_>,
) -> CallResult<TaskRow> {
    let next = report.state.as_ref().map(|(state, _)| *state);
    check(&row, next, report.artifact.is_some())?;
    let at = super::next_change(&row, cx.wall());
    let mut metadata = report.metadata;
    let mut changes = Vec::new();
    let mut pieces = None;
    if let Some(artifact) = report.artifact {
        let free = if next.is_none() { metadata.take() } else { None };
        pieces = Some(add(cx, &mut row, &artifact, at)?);
        changes.push(artifact_change(&row, artifact, free)?);
    }
    if let Some((state, parts)) = report.state {
        let message = parts.map(|parts| super::status_message(cx.ulid(), &row, parts));
        let status = super::status(state, message, at);
        set_status(&mut row, state, status);
        changes.push(status_change(&row, metadata)?);
    }
    if row.bytes > EXECUTOR_BYTES {
        return Err(Failure::new(Code::TooLarge, "the task's record is full").into());
    }
    row.updated_at = at;
    row.touched_at = at;
    let sealed = seal(engine, cx, &row, &changes, by, at)?;
    tasks::update(cx.tx, &row)?;
    if let Some(pieces) = pieces {
        tasks::set_artifacts(cx.tx, &row, &pieces)?;
    }
    for (change, sealed) in changes.into_iter().zip(sealed) {
        subscriptions::task(engine, cx, &row, Some(change.event), by.caller)?;
        match sealed {
            Told::Sealed(sealed) => {
                outbound::post_about(engine, cx, &target(&row), change.kind, &row, sealed)?;
            }
            Told::Here => requester::told_here(engine, cx, &row, change.kind, &change.payload, at)?,
            Told::Nobody => {}
        }
    }
    Ok(row)
}

/// The requester wants no more of a task. One that has ended stays as it is.
pub(crate) fn cancel(
    engine: &mut DaemonEngine,
    cx: &mut Ctx<'_, '_>,
    row: TaskRow,
    reason: Option<&str>,
) -> Result<(), StoreError> {
    if row.state.is_terminal() {
        return Ok(());
    }
    let parts = reason.filter(|text| !text.is_empty()).map(|text| json!([{"text": text}]));
    end(engine, cx, row, TaskState::Canceled, parts)
}

/// Tells the requester of a task that it was cancelled while its person had not been heard: there is no record of it here.
pub(crate) fn never_began(
    engine: &mut DaemonEngine,
    cx: &mut Ctx<'_, '_>,
    requester: &MachineId,
    (task, request, context): (&Ulid, &Ulid, &str),
) -> Result<(), StoreError> {
    let Some(to) = engine.realm.device(requester).map(|member| Recipient::of(member, None)) else {
        return Ok(());
    };
    let at = cx.wall();
    let status = super::status(TaskState::Canceled, None, at);
    let payload = json!({"taskId": task.as_str(), "contextId": context, "status": status});
    let letter = Unsealed {
        kind: SealedType::TaskStatus,
        from_agent: None,
        to: &to,
        reply_to: Some(*request),
        payload: &payload,
        at,
    };
    split_refusal(outbound::post(engine, cx, &letter))?.ok();
    Ok(())
}

/// Says once more, from the beginning, how those tasks stand of which an update has just expired: a requester that was away
/// for longer than envelopes live still learns the end.
///
/// Updates expire one by one, as they were sent, and each time everything is said: once is enough for all of them.
pub(crate) fn repeat(engine: &mut DaemonEngine, cx: &mut Ctx<'_, '_>) -> Result<(), StoreError> {
    for task in sent::unheard(cx.tx, cx.wall())? {
        let Some(row) = of(cx, &task)? else { continue };
        // Only what was said again is dated later than the record. What has lived for long may itself be expiring.
        let since = row.updated_at.max(cx.wall().minus(TTL_MS / 2));
        if !sent::has_update_since(cx.tx, &task, since)? {
            split_refusal(say_again(engine, cx, &row))?.ok();
        }
    }
    Ok(())
}

/// Sends a task's results and state again. A person who is blocked gets the state alone. Spec: §6.2
pub(super) fn say_again(
    engine: &mut DaemonEngine,
    cx: &mut Ctx<'_, '_>,
    row: &TaskRow,
) -> CallResult<()> {
    let mut known = BTreeSet::new();
    let mut changes = Vec::new();
    let mut row = row.clone();
    let pieces = if consent::is_blocked(engine, cx, &row.peer_person)? {
        row.status = super::status(row.state, None, row.updated_at);
        Vec::new()
    } else {
        tasks::contents(cx.tx, &row)?.artifacts
    };
    let row = &row;
    for piece in pieces {
        let id = piece.artifact.get("artifactId").cloned().unwrap_or_default().to_string();
        // The first piece replaces whatever had arrived.
        let append = !known.insert(id);
        let artifact = Artifact { value: piece.artifact, append, last_chunk: None };
        changes.push(artifact_change(row, artifact, None)?);
    }
    if row.state != TaskState::Submitted {
        changes.push(status_change(row, None)?);
    }
    let mut at = super::next_change(row, cx.wall());
    let mut letters = Vec::new();
    for change in changes {
        for sealed in seal(engine, cx, row, std::slice::from_ref(&change), DAEMON, at)? {
            letters.push((change.kind, sealed));
        }
        at = at.plus(1);
    }
    // Whoever knows of the end takes only results that are dated before it: it goes first then, and bears the latest date.
    if row.state.is_terminal() && sent::is_status_alive(cx.tx, &row.id, row.touched_at)? {
        letters.rotate_right(1);
    }
    for (kind, told) in letters {
        if let Told::Sealed(sealed) = told {
            outbound::post_about(engine, cx, &target(row), kind, row, sealed)?;
        }
    }
    Ok(())
}

/// The daemon ends a task. Its own words always fit; a record that is full says less.
pub(super) fn end(
    engine: &mut DaemonEngine,
    cx: &mut Ctx<'_, '_>,
    row: TaskRow,
    state: TaskState,
    parts: Option<Value>,
) -> Result<(), StoreError> {
    let full = row.clone();
    let said = Report { state: Some((state, parts)), ..Report::default() };
    if split_refusal(report(engine, cx, row, said, DAEMON))?.is_err() {
        let bare = Report { state: Some((state, None)), ..Report::default() };
        split_refusal(report(engine, cx, full, bare, DAEMON))?.ok();
    }
    Ok(())
}

/// Somebody did something about a task that waits: its day begins again.
pub(crate) fn touch(cx: &mut Ctx<'_, '_>, row: &mut TaskRow) -> Result<(), StoreError> {
    row.updated_at = super::next_change(row, cx.wall());
    row.touched_at = row.updated_at;
    tasks::update(cx.tx, row)
}

fn add(cx: &Ctx<'_, '_>, row: &mut TaskRow, artifact: &Artifact, at: Ms) -> CallResult<Vec<Piece>> {
    let mut pieces = tasks::contents(cx.tx, row)?.artifacts;
    let before = artifacts::weight(&pieces);
    let ts = artifacts::next(&pieces, at);
    let piece = Piece { ts, append: artifact.append, artifact: artifact.value.clone() };
    artifacts::put(&mut pieces, piece);
    if artifacts::count(&pieces) > MOST_ARTIFACTS {
        return Err(Failure::new(Code::TooLarge, "a task holds at most 64 artifacts").into());
    }
    row.bytes = row.bytes.saturating_sub(before).saturating_add(artifacts::weight(&pieces));
    Ok(pieces)
}

fn set_status(row: &mut TaskRow, state: TaskState, status: Value) {
    let (before, after) = (super::length(&row.status), super::length(&status));
    row.bytes = row.bytes.saturating_sub(before).saturating_add(after);
    row.state = state;
    row.status = status;
}

fn artifact_change(
    row: &TaskRow,
    artifact: Artifact,
    metadata: Option<Map<String, Value>>,
) -> Result<Change, StoreError> {
    let Artifact { value, append, last_chunk } = artifact;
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
        artifact: view::object(&value)?,
        append,
        last_chunk: last_chunk.unwrap_or_default(),
    };
    Ok(Change { kind: SealedType::TaskArtifact, payload: Value::Object(payload), event })
}

fn status_change(
    row: &TaskRow,
    metadata: Option<Map<String, Value>>,
) -> Result<Change, StoreError> {
    let mut payload = Map::new();
    payload.insert("taskId".into(), row.id.as_str().into());
    payload.insert("contextId".into(), row.context_id.as_str().into());
    payload.insert("status".into(), row.status.clone());
    if let Some(metadata) = &metadata {
        payload.insert("metadata".into(), Value::Object(metadata.clone()));
    }
    let event = TaskChange::Status {
        status: view::status(&row.status)?,
        metadata: metadata.map(A2aObject::new),
    };
    Ok(Change { kind: SealedType::TaskStatus, payload: Value::Object(payload), event })
}

/// How a change reaches the requester.
enum Told {
    Sealed(Sealed),
    /// The requester is a session of this machine.
    Here,
    /// The requester's machine is gone.
    Nobody,
}

/// Seals what is to be said, all of it before any of it is written.
fn seal(
    engine: &DaemonEngine,
    cx: &mut Ctx<'_, '_>,
    row: &TaskRow,
    changes: &[Change],
    by: By<'_>,
    at: Ms,
) -> CallResult<Vec<Told>> {
    let to = target(row);
    let here = engine.is_me(&row.peer_device);
    let gone = engine.realm.device(&row.peer_device).is_none();
    let mut told = Vec::new();
    for change in changes {
        if jcs::canonical(&change.payload)?.len() > PLAINTEXT_BYTES {
            return Err(Failure::new(Code::TooLarge, "the update is larger than a message").into());
        }
        told.push(if here {
            Told::Here
        } else if gone {
            Told::Nobody
        } else {
            let letter = Unsealed {
                kind: change.kind,
                from_agent: by.agent,
                to: &to,
                reply_to: Some(row.request_id),
                payload: &change.payload,
                at,
            };
            Told::Sealed(outbound::seal_letter(engine, cx, &letter)?)
        });
    }
    Ok(told)
}

/// The requester's machine. Task updates name no session.
fn target(row: &TaskRow) -> Recipient {
    Recipient {
        person: row.peer_person.clone(),
        device: row.peer_device,
        label: row.peer_label.clone(),
        agent: None,
    }
}

/// The record of a task that this machine executes.
pub(crate) fn of(cx: &Ctx<'_, '_>, task: &Ulid) -> Result<Option<TaskRow>, StoreError> {
    tasks::get(cx.tx, task, TaskRole::Executor)
}
