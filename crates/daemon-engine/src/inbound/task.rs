//! Receives task requests and updates, each only from the device that may send it.
//! Spec: §5 "Counterpart binding", §6.1, §6.2, §6.7

use messaging_core::code::Code;
use messaging_core::delegation::{Hop, verify_chain};
use messaging_core::envelope::Envelope;
use messaging_core::ids::{SessionAddress, Ulid};
use messaging_core::jcs;
use messaging_core::payload::{TaskArtifactUpdate, TaskCancel, TaskStatusUpdate};
use messaging_core::receipt::{Receipt, ReceiptStage};
use messaging_core::task::TaskState;
use messaging_ipc::shapes::TaskRole;
use messaging_store::StoreError;
use serde_json::Value;

use super::deliver::{IncomingMail, StorePayloadResult, admit, hold_or_refuse, store_in_inbox};
use super::judged;
use crate::access::Permit;
use crate::access::incoming::{ArrivalBasis, ArrivalDenial};
use crate::agents::tasks::{self, executor, follow_ups, requester};
use crate::engine::DaemonEngine;
use crate::people::consent::holds;
use crate::realm::RealmDevice;
use crate::store::inbox::AdmittedMail;
use crate::store::tasks::{TaskContents, TaskRow};
use crate::store::{inbox, sessions};
use crate::transport::receipts;
use crate::turn::ctx::{TurnContext, split_refusal};

/// Handles an incoming task request.
pub(super) fn on_task_request(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    incoming: &IncomingMail<'_>,
    id: &Ulid,
) -> Result<StorePayloadResult, StoreError> {
    if executor::load_task(cx, id)?.is_some() {
        return Ok(Err(Code::InvalidRequest));
    }
    match admit(engine, cx, incoming, ArrivalBasis::New)? {
        Ok(admitted) => create_task(engine, cx, incoming, admitted, id),
        Err(ArrivalDenial::Refused(code)) => Ok(Err(code)),
        // Reject an invalid chain now, so that the person is not asked to approve a request that must fail.
        Err(denial) => {
            match verified_chain(engine, cx, incoming, &incoming.sender(&engine.realm)?, id) {
                Ok(_) => hold_or_refuse(engine, cx, incoming, denial),
                Err(code) => Ok(Err(code)),
            }
        }
    }
}

/// Creates the task of an admitted request, after verifying its chain.
pub(super) fn create_task(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    incoming: &IncomingMail<'_>,
    admitted: Permit<'_, AdmittedMail>,
    id: &Ulid,
) -> Result<StorePayloadResult, StoreError> {
    let sender = incoming.sender(&engine.realm)?;
    let chain = match verified_chain(engine, cx, incoming, &sender, id) {
        Ok(chain) => chain,
        Err(code) => return Ok(Err(code)),
    };
    let (row, contents) = build_task_record(cx, incoming, &admitted, &sender, *id, &chain);
    let grants = incoming.raw.get("delegation").cloned().unwrap_or_default();
    // The item comes first, so that a subscriber to the task can read it.
    store_in_inbox(engine, cx, incoming, admitted, Some(chain))?;
    executor::record_new_task(engine, cx, &row, &contents, &grants)?;
    Ok(Ok(()))
}

/// Verifies every grant in a request's delegation chain, and returns the chain's summary.
fn verified_chain(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    incoming: &IncomingMail<'_>,
    sender: &RealmDevice,
    id: &Ulid,
) -> Result<Value, Code> {
    let chain = incoming.raw.get("delegation").ok_or(Code::InvalidRequest)?;
    let view = engine.realm.view().ok_or(engine.realm.unknown_device_code())?;
    let own_device = engine.active_member().map_err(|refusal| refusal.as_code())?.me;
    let sender_address = SessionAddress::new(&sender.person, incoming.from, &sender.label);
    let recipient_address = SessionAddress::new(&own_device.person, incoming.to, &own_device.label);
    let hop =
        Hop { device: &sender.machine, from: &sender_address, to: &recipient_address, task: id };
    let summary = verify_chain(chain, &*view, &hop, cx.wall()).map_err(|failure| failure.code)?;
    jcs::to_value(&summary).map_err(|failure| failure.code)
}

fn build_task_record(
    cx: &TurnContext<'_, '_>,
    incoming: &IncomingMail<'_>,
    admitted: &AdmittedMail,
    sender: &RealmDevice,
    id: Ulid,
    chain: &Value,
) -> (TaskRow, TaskContents) {
    let message = &incoming.payload.message;
    let at = cx.wall();
    let status = tasks::submitted_status(at);
    let contents = TaskContents {
        request: admitted.message.clone(),
        follow_ups: Vec::new(),
        artifacts: Vec::new(),
    };

    let row = TaskRow {
        id,
        role: TaskRole::Executor,
        session: admitted.session.id,
        session_name: admitted.session.name.clone(),
        peer_person: sender.person.clone(),
        peer_device: sender.machine,
        peer_label: sender.label.clone(),
        peer_agent: incoming.from.clone(),
        context_id: message.context().as_str().to_owned(),
        request_id: incoming.envelope.id,
        title: tasks::title(message.texts()),
        state: TaskState::Submitted,
        bytes: tasks::record_size(&contents, &status),
        status,
        delivery: None,
        chain: Some(chain.clone()),
        created_at: at,
        updated_at: at,
        touched_at: at,
        ended_here: false,
        late: None,
    };
    (row, contents)
}

/// Handles a task follow-up, which is accepted only from the device that requested the task.
pub(super) fn on_follow_up(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    incoming: &IncomingMail<'_>,
    id: &Ulid,
) -> Result<StorePayloadResult, StoreError> {
    let device = &incoming.envelope.from.device;
    // A follow-up waits behind a request that the judge reads or has held.
    if executor::load_task(cx, id)?.is_none_or(|row| row.peer_device != *device)
        && judged::request_of(cx.tx, device, id)?.is_none_or(|row| {
            row.judged_in.is_none() && row.shown.is_none_or(|shown| shown.reason.is_none())
        })
    {
        return Ok(Err(Code::NotFound));
    }
    match admit(engine, cx, incoming, ArrivalBasis::New)? {
        Ok(admitted) => store_follow_up(engine, cx, incoming, admitted, id),
        Err(denial) => hold_or_refuse(engine, cx, incoming, denial),
    }
}

/// Stores an admitted follow-up with its task.
pub(super) fn store_follow_up(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    incoming: &IncomingMail<'_>,
    mut admitted: Permit<'_, AdmittedMail>,
    id: &Ulid,
) -> Result<StorePayloadResult, StoreError> {
    let task_row = executor::load_task(cx, id)?;
    let Some(row) = task_row.filter(|row| row.peer_device == incoming.envelope.from.device) else {
        return Ok(Err(Code::NotFound));
    };
    if inbox::by_id(cx.tx, &row.request_id)?.is_some_and(|request| request.state.withheld.is_some())
    {
        admitted.withhold_in(sessions::get(cx.tx, row.session)?.ok_or(StoreError::Corrupt)?);
    }
    let accepted_follow_up =
        match split_refusal(follow_ups::check_incoming(cx, row, incoming.to, &admitted.message))? {
            Ok(taken) => taken,
            Err(refusal) => return Ok(Err(refusal.as_code())),
        };
    store_in_inbox(engine, cx, incoming, admitted, None)?;
    follow_ups::record_incoming(engine, cx, accepted_follow_up)?;
    Ok(Ok(()))
}

/// Applies a status update from the executor.
pub(super) fn on_status_update(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    envelope: &Envelope,
    update: &TaskStatusUpdate,
    raw: &Value,
) -> Result<StorePayloadResult, StoreError> {
    let row = match task_for_update(cx, envelope, &update.task_id)? {
        Ok(row) => row,
        Err(code) => return Ok(Err(code)),
    };
    let status = raw.get("status").cloned().unwrap_or_default();
    let metadata = update.metadata.clone();
    match requester::apply_status(engine, cx, row, status, metadata, envelope.ts)? {
        Ok(()) => send_delivered_receipt(engine, cx, envelope).map(Ok),
        Err(code) => Ok(Err(code)),
    }
}

/// Applies an artifact, or a piece of one, from the executor.
pub(super) fn on_artifact_update(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    envelope: &Envelope,
    update: &TaskArtifactUpdate,
    raw: &Value,
) -> Result<StorePayloadResult, StoreError> {
    let row = match task_for_update(cx, envelope, &update.task_id)? {
        Ok(row) => row,
        Err(code) => return Ok(Err(code)),
    };
    let artifact = raw.get("artifact").cloned().unwrap_or_default();
    let chunk_flags = [update.append, update.last_chunk];
    match requester::apply_artifact(engine, cx, row, artifact, chunk_flags, envelope.ts)? {
        Ok(()) => send_delivered_receipt(engine, cx, envelope).map(Ok),
        Err(code) => Ok(Err(code)),
    }
}

/// Returns the task record for an update. The update must come from the executor's device and reply
/// to the request.
fn task_for_update(
    cx: &TurnContext<'_, '_>,
    envelope: &Envelope,
    task: &Ulid,
) -> Result<Result<TaskRow, Code>, StoreError> {
    let task_row = requester::load_task(cx, task)?;
    let Some(row) = task_row.filter(|row| row.peer_device == envelope.from.device) else {
        return Ok(Err(Code::NotFound));
    };
    let reply_to_id = envelope.sealed().and_then(|sealed| sealed.reply_to);
    if reply_to_id != Some(row.request_id) {
        return Ok(Err(Code::InvalidRequest));
    }
    Ok(Ok(row))
}

/// Handles a cancel from the requester.
pub(super) fn on_cancel(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    envelope: &Envelope,
    cancel: &TaskCancel,
) -> Result<StorePayloadResult, StoreError> {
    let device = &envelope.from.device;
    let task_row = executor::load_task(cx, &cancel.task_id)?;
    let Some(row) = task_row.filter(|row| row.peer_device == *device) else {
        if holds::cancel(engine, cx, device, &cancel.task_id)? {
            return send_delivered_receipt(engine, cx, envelope).map(Ok);
        }
        return Ok(Err(Code::NotFound));
    };
    let reason = cancel.reason.as_ref().map(|reason| reason.as_str());
    executor::cancel(engine, cx, row, reason)?;
    send_delivered_receipt(engine, cx, envelope).map(Ok)
}

/// Sends the sender a `Delivered` receipt.
fn send_delivered_receipt(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    envelope: &Envelope,
) -> Result<(), StoreError> {
    let receipt = Receipt::of(envelope.id, ReceiptStage::Delivered);
    receipts::send(engine, cx, &envelope.from.device, &receipt)
}
