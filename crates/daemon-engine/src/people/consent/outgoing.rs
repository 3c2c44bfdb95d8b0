//! Keeps outgoing mail that the judge held, or that a snapshot had not sent, until the person answers. It waits among the requests and
//! not in the outbox, so that no later setting sends it.
//! Spec: §11 "Pre-filter and judge"

use messaging_core::code::Code;
use messaging_core::envelope::Checked;
use messaging_core::ids::{SessionAddress, Ulid};
use messaging_core::json;
use messaging_core::payload::{MessageKind, MessagePayload};
use messaging_ipc::shapes::HoldCause;
use messaging_store::StoreError;
use serde_json::Value;

use super::holds::{self, RequestToApprove};
use crate::access::outgoing::check_sent;
use crate::engine::DaemonEngine;
use crate::store::held::HeldRequestSummary;
use crate::store::inbox::ItemKind;
use crate::store::sent;
use crate::transport::{outbound, outbox};
use crate::turn::ctx::{CallError, CallResult, TurnContext};

/// Why outgoing mail waits.
pub(crate) enum OutgoingHold {
    /// The judge gave this reason.
    Judge(String),
    Restored,
}

/// Moves a message from the outbox to the requests. Returns `false` if too many wait, or it cannot be opened.
pub(crate) fn hold(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    id: &Ulid,
    why: OutgoingHold,
) -> Result<bool, StoreError> {
    let queued = outbox::open_queued(cx.tx, id)?.zip(sent::get(cx.tx, id)?);
    let Some(((checked, payload), sent)) = queued else { return Ok(false) };
    let message: MessagePayload = json::decode(&payload).map_err(|_| StoreError::Corrupt)?;
    let (from, to) = sent.session_name.zip(sent.to_agent).ok_or(StoreError::Corrupt)?;

    let request = RequestToApprove {
        envelope: checked.envelope(),
        wire: checked.raw(),
        payload: &payload,
        message: &message,
        from: &from,
        to: &to,
        kind: if message.kind == MessageKind::Task { ItemKind::Task } else { ItemKind::Message },
        session: None,
        is_reply: false,
    };
    let (reason, cause) = match why {
        OutgoingHold::Judge(reason) => (Some(reason), None),
        OutgoingHold::Restored => (None, Some(HoldCause::Restored)),
    };
    let mut row = holds::build_held_row(&request, cx.wall());
    row.shown = row.shown.map(|shown| HeldRequestSummary {
        reason,
        cause,
        outgoing_to: Some(SessionAddress::new(&sent.to_person, &to, &sent.to_label)),
        ..shown
    });

    if cause.is_some() {
        // No limit applies, because nothing may be lost. One alert covers them all.
        crate::store::held::insert(cx.tx, &row, checked.raw(), &payload)?;
    } else if holds::hold_row_for_approval(engine, cx, &row, checked.raw(), &payload)?.is_err() {
        return Ok(false);
    }
    outbox::withdraw(&mut engine.outbox, cx, id).map(|()| true)
}

/// Seals an approved message for its recipient's current key, and queues it.
///
/// Errors: `no_recipients` if that device was removed; `forbidden` if a rule now excludes it.
pub(super) fn release(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    envelope: Value,
    payload: &Value,
) -> CallResult<()> {
    let checked = Checked::read(envelope).map_err(|_| StoreError::Corrupt)?;
    let envelope = checked.envelope();
    let to = envelope.to().ok_or(StoreError::Corrupt)?;
    if engine.realm.device(&to.device).is_none() {
        return Err(CallError::refused(Code::NoRecipients, "the recipient's device was removed"));
    }
    if let Some(sent) = sent::get(cx.tx, &envelope.id)? {
        check_sent(&engine.rules(cx), &sent)?;
    }

    let sealed = outbox::seal_again(engine, cx, envelope, payload, (envelope.ts, envelope.exp))?;
    Ok(outbound::queue(engine, cx, &sealed)?)
}
