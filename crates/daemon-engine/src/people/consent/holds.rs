//! Stores requests with their decrypted payload until the person answers or they expire.
//! Spec: §6.9 "Holds"

use messaging_core::code::Code;
use messaging_core::delegation::DelegationSummary;
use messaging_core::envelope::Envelope;
use messaging_core::ids::{MachineId, SessionName, Ulid};
use messaging_core::jcs;
use messaging_core::limits::{HELD_PER_SENDER, HELD_TOTAL};
use messaging_core::payload::MessagePayload;
use messaging_core::receipt::{Receipt, ReceiptStage};
use messaging_core::stage::Stage;
use messaging_core::time::Ms;
use messaging_ipc::shapes::DelegationSummary as ChainView;
use messaging_store::StoreError;
use serde::Deserialize;
use serde_json::Value;

use super::lifetime::MailLifetime;
use crate::agents::stages;
use crate::agents::tasks::executor;
use crate::engine::DaemonEngine;
use crate::events::LogEvent;
use crate::people::notices;
use crate::store::held::{self, HeldRequestRow, HeldRequestSummary};
use crate::store::inbox::ItemKind;
use crate::store::sessions::{self, SessionId};
use crate::transport::receipts;
use crate::turn::ctx::TurnContext;

/// A request that needs the person's approval.
pub(crate) struct RequestToApprove<'a> {
    /// Whether it replies to a message of its agent, and asks for no answer.
    pub(crate) is_reply: bool,
    pub(crate) envelope: &'a Envelope,
    /// The envelope as it arrived.
    pub(crate) wire: &'a Value,
    /// The decrypted payload.
    pub(crate) payload: &'a Value,
    /// The payload, parsed.
    pub(crate) message: &'a MessagePayload,
    /// The sending agent.
    pub(crate) from: &'a SessionName,
    /// The receiving agent.
    pub(crate) to: &'a SessionName,
    pub(crate) kind: ItemKind,
    pub(crate) session: Option<SessionId>,
}

/// Holds a request for approval, and sends its sender a receipt. No agent sees the request.
///
/// Refuses with `rate_limited`, writing nothing, past the limit for one sender or for all.
pub(crate) fn hold_for_approval(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    asked: &RequestToApprove<'_>,
) -> Result<Result<(), Code>, StoreError> {
    hold_row_for_approval(engine, cx, &build_held_row(asked, cx.wall()), asked.wire, asked.payload)
}

/// Like [`hold_for_approval`], for a request whose row is already built.
pub(crate) fn hold_row_for_approval(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    row: &HeldRequestRow,
    envelope: &Value,
    payload: &Value,
) -> Result<Result<(), Code>, StoreError> {
    let (of_person, in_all) = held::sender_and_total_counts(cx.tx, &row.person)?;
    if of_person >= HELD_PER_SENDER as u64 || in_all >= HELD_TOTAL as u64 {
        return Ok(Err(Code::RateLimited));
    }
    held::insert(cx.tx, row, envelope, payload)?;
    mark_agent_changed(cx, row)?;
    // Outgoing mail stays `accepted`, because `held` says that the recipient has it.
    if row.shown.as_ref().is_none_or(|shown| shown.outgoing_to.is_none()) {
        receipts::send(engine, cx, &row.device, &Receipt::of(row.id, ReceiptStage::Held))?;
    }
    notices::record_request_notice(
        engine,
        cx,
        &row.id,
        &row.person,
        row.shown.as_ref().map(|shown| &shown.from),
    )?;
    cx.log(LogEvent::InboundHeld { device: row.device });
    Ok(Ok(()))
}

/// Lets the addressed agent's window learn that a request has come or gone.
pub(super) fn mark_agent_changed(
    cx: &mut TurnContext<'_, '_>,
    row: &HeldRequestRow,
) -> Result<(), StoreError> {
    if let Some(shown) = &row.shown
        && let Some(session) = sessions::by_name(cx.tx, &shown.to)?
    {
        cx.mark_session_changed(session.id);
    }
    Ok(())
}

/// Builds the row of a request that arrived at `at`.
pub(crate) fn build_held_row(asked: &RequestToApprove<'_>, at: Ms) -> HeldRequestRow {
    let envelope = asked.envelope;
    HeldRequestRow {
        device: envelope.from.device,
        id: envelope.id,
        session: asked.session,
        person: envelope.from.person.clone(),
        kind: asked.kind,
        task: asked.message.message.task_id,
        shown: Some(summarize(asked)),
        at,
        exp: MailLifetime::of(envelope, asked.from, asked.to, asked.payload).expires_at,
        judged_in: None,
    }
}

fn summarize(asked: &RequestToApprove<'_>) -> HeldRequestSummary {
    let message = &asked.message.message;
    let chain = asked.message.delegation.as_deref().and_then(DelegationSummary::of);
    HeldRequestSummary {
        from: asked.from.clone(),
        to: asked.to.clone(),
        context: message.context().as_str().to_owned(),
        preview: crate::clients::views::preview(&asked.payload["message"]),
        flags: crate::clients::views::warnings(asked.payload),
        is_reply: asked.is_reply,
        has_attachments: crate::clients::views::count_attachments(message) > 0,
        approved: false,
        acts: false,
        reason: None,
        outgoing_to: None,
        cause: None,
        redactions: Vec::new(),
        chain: chain
            .and_then(|chain| jcs::to_value(&chain).ok())
            .and_then(|chain| ChainView::deserialize(chain).ok()),
    }
}

/// Cancels a task that waits for approval or for the judge, with its follow-ups, and confirms that
/// to the requester. Returns whether there was such a task.
pub(crate) fn cancel(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    device: &MachineId,
    task: &Ulid,
) -> Result<bool, StoreError> {
    let rows = held::of_task(cx.tx, device, task)?;
    for row in &rows {
        held::delete(cx.tx, row)?;
        if row.kind == ItemKind::Task
            && let Some(shown) = row.shown.as_ref()
        {
            executor::report_canceled_unstarted(
                engine,
                cx,
                device,
                (task, &row.id, &shown.context),
            )?;
        }
    }
    Ok(!rows.is_empty())
}

/// Deletes the requests that expired unanswered. Each sender expires its own record by its own
/// clock.
pub(crate) fn expire(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    let now = cx.wall();
    for (device, id) in held::expire(cx.tx, now)? {
        if engine.is_this_device(&device) {
            stages::advance(engine, cx, &id, Stage::Expired, None)?;
        }
    }
    Ok(())
}
