//! Delivers an approved request as an item or a task, after checking the policy again.
//! Spec: §6.9 "Holds"

use messaging_core::code::Code;
use messaging_core::consent::ConsentClass;
use messaging_core::envelope::Checked;
use messaging_core::json;
use messaging_core::payload::{MessageKind, MessagePayload};
use messaging_ipc::shapes::{Approved, HoldCause};
use messaging_store::StoreError;
use serde_json::Value;

use super::deliver::{IncomingMail, StorePayloadResult, admit, store_in_inbox};
use super::{judged, task};
use crate::access::incoming::{ArrivalBasis, ArrivalDenial};
use crate::agents::tasks::executor;
use crate::clients::sessions::shares::add_ended_beside;
use crate::engine::DaemonEngine;
use crate::store::inbox::{self, ItemEvent};
use crate::turn::ctx::TurnContext;

/// A held request that is being released, with its consent class.
pub(crate) struct ApprovedRequest {
    pub(crate) envelope: Value,
    /// The decrypted payload.
    pub(crate) payload: Value,
    /// The payload, parsed.
    pub(crate) message: MessagePayload,
    pub(crate) class: ConsentClass,
    /// How the person approved the request, if they did. It then wakes its agent.
    pub(crate) approved: Option<Approved>,
    /// Whether the judge has already reviewed the request.
    pub(crate) was_judged: bool,
}

/// Delivers a request that the person approved or the judge passed, or forwards an approved one to
/// the judge. The `delivered` receipt tells the sender of the approval.
///
/// The policy or an expired delegation chain can still reject the request. Nothing is written in
/// that case.
pub(crate) fn release_held_request(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    released: ApprovedRequest,
) -> Result<StorePayloadResult, StoreError> {
    let ApprovedRequest { envelope, payload, message, class, approved, was_judged } = released;
    let checked_envelope = Checked::read(envelope).map_err(|_| StoreError::Corrupt)?;
    let envelope = checked_envelope.envelope();
    let incoming = as_incoming(&checked_envelope, &payload, &message)?;

    let task = match (message.kind, message.message.task_id) {
        (MessageKind::Task, Some(id)) => Some(id),
        _ => None,
    };
    if let Some(id) = &task
        && executor::load_task(cx, id)?.is_some()
    {
        return Ok(Err(Code::InvalidRequest));
    }
    let admitted_mail =
        match admit(engine, cx, &incoming, ArrivalBasis::Released { class, was_judged })? {
            Ok(permit) => permit,
            Err(ArrivalDenial::NeedsJudge(session, class)) => {
                return judged::hold_for_verdict(engine, cx, &incoming, &session, class, approved);
            }
            Err(denial) => return super::deliver::hold_or_refuse(engine, cx, &incoming, denial),
        };

    let store_result = match (task, &message.message.task_id) {
        (Some(id), _) => task::create_task(engine, cx, &incoming, admitted_mail, &id),
        (None, Some(id)) => task::store_follow_up(engine, cx, &incoming, admitted_mail, id),
        (None, None) => store_in_inbox(engine, cx, &incoming, admitted_mail, None).map(Ok),
    }?;
    if store_result.is_ok()
        && let Some(approved) = approved
    {
        // The judge may have taken so long that another conversation has the address.
        engine.consent.recheck_mail();
        inbox::apply(cx.tx, &envelope.id, ItemEvent::Approved(approved))?;
    }
    Ok(store_result)
}

/// Stores a held question or task as a withheld one, so that the person can answer it.
pub(crate) fn withhold_held_request(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    envelope: Value,
    payload: Value,
) -> Result<StorePayloadResult, StoreError> {
    let checked = Checked::read(envelope).or(Err(StoreError::Corrupt))?;
    let message: MessagePayload = json::decode(&payload).or(Err(StoreError::Corrupt))?;
    let incoming = as_incoming(&checked, &payload, &message)?;
    let mut admitted = match admit(engine, cx, &incoming, ArrivalBasis::Answered)? {
        Ok(permit) => permit,
        Err(ArrivalDenial::Refused(code)) => return Ok(Err(code)),
        Err(_) => return Ok(Err(Code::Refused)),
    };

    admitted.withhold_in(add_ended_beside(cx, &admitted.session)?);
    let result = match &message.message.task_id {
        Some(id) if executor::load_task(cx, id)?.is_some() => Err(Code::InvalidRequest),
        Some(id) => task::create_task(engine, cx, &incoming, admitted, id)?,
        None => Ok(store_in_inbox(engine, cx, &incoming, admitted, None)?),
    };
    if result.is_ok() {
        inbox::apply(
            cx.tx,
            &incoming.envelope.id,
            ItemEvent::Withheld(HoldCause::LostRight, incoming.envelope.exp),
        )?;
    }
    Ok(result)
}

fn as_incoming<'a>(
    checked: &'a Checked,
    raw: &'a Value,
    payload: &'a MessagePayload,
) -> Result<IncomingMail<'a>, StoreError> {
    let envelope = checked.envelope();
    let to = envelope.to().and_then(|to| to.agent.as_ref());
    let (from, to) = envelope.from.agent.as_ref().zip(to).ok_or(StoreError::Corrupt)?;
    Ok(IncomingMail { envelope, wire: checked.raw(), raw, payload, from, to })
}
