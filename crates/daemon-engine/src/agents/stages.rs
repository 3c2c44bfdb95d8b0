//! Tracks the delivery stages of sent mail. Stages only move forward, each with its time.
//! Spec: §8.4

use messaging_core::code::Code;
use messaging_core::envelope::SealedType;
use messaging_core::ids::{MachineId, Ulid};
use messaging_core::limits::CLOCK_SKEW_MS;
use messaging_core::receipt::{Receipt, ReceiptStage};
use messaging_core::stage::{Stage, Track};
use messaging_store::StoreError;

use crate::agents::news;
use crate::agents::tasks::requester;
use crate::clients::subscriptions;
use crate::engine::DaemonEngine;
use crate::people::chats::closing;
use crate::people::consent::{cards, sync};
use crate::people::{chats, notices};
use crate::resending;
use crate::store::sent::{self, SentRow, StageChange};
use crate::store::{mail_copies, renewals};
use crate::transport::outbox;
use crate::turn::ctx::TurnContext;

/// Advances a sent message to a stage, unless it has already reached that stage or its delivery has
/// ended.
///
/// If the envelope carries a chat message, the stage is recorded on that chat message. Untracked
/// envelopes (receipts, presence) are ignored.
pub(crate) fn advance(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    id: &Ulid,
    stage: Stage,
    code: Option<Code>,
) -> Result<(), StoreError> {
    let Some(mut row) = sent::get(cx.tx, id)? else {
        return chats::advance_copy_stage(engine, cx, id, stage, code);
    };
    if !row.stage.advances_to(stage, Track::Mail) {
        return Ok(());
    }
    let message_before = match &row.first_copy {
        Some(first) => mail_copies::message(cx.tx, first)?,
        None => None,
    };

    let at = cx.wall();
    row.stage = stage;
    row.code = code;
    row.history.push(StageChange { stage, code, at });
    // No agent reads a task update, so `Delivered` is its last stage.
    let is_message = row.r#type == SealedType::Message;
    let is_settled = stage.is_final()
        || matches!(stage, Stage::Read | Stage::Replied)
        || (stage == Stage::Delivered && !is_message);
    sent::set_stage(cx.tx, &row, is_settled.then_some(at))?;
    // A request that waits for approval is still renewed, so that a lost denial is repeated.
    if !matches!(stage, Stage::Relayed | Stage::Held) {
        renewals::delete(cx.tx, id)?;
    }

    let Some(before) = message_before else { return report_stage(engine, cx, &row) };
    let message = mail_copies::message(cx.tx, &before.id)?.ok_or(StoreError::Other)?;
    if closing::is_decided(&message) && !closing::is_decided(&before) {
        closing::close_open_copies(engine, cx, &message)?;
    }
    if message.stage == before.stage { Ok(()) } else { report_stage(engine, cx, &message) }
}

/// Tells the sender, its subscribers and its task of a message's new stage.
fn report_stage(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    row: &SentRow,
) -> Result<(), StoreError> {
    let stage = row.stage;
    // Do not report an undelivered cancel here: `cancel_failed` below ends the task, and that is
    // reported instead.
    if stage.is_final() && row.r#type != SealedType::TaskCancel {
        news::record_undelivered(cx, row)?;
    }
    if row.r#type == SealedType::TaskCancel && stage.is_final() {
        return requester::cancel_failed(engine, cx, row);
    }
    if row.r#type != SealedType::Message {
        return Ok(());
    }
    subscriptions::emit_delivery_event(&engine.ipc, cx, row)?;
    requester::record_delivery_stage(engine, cx, row)
}

/// Expires mail that was not delivered, or not approved, in time.
///
/// After a reconnect it first gives the relay time to deliver queued receipts.
pub(crate) fn expire(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    if !engine.link.is_caught_up() {
        return Ok(());
    }
    for id in sent::overdue(cx.tx, cx.wall().minus(CLOCK_SKEW_MS), AT_ONCE)? {
        advance(engine, cx, &id, Stage::Expired, None)?;
    }
    chats::expire(engine, cx)
}

/// Rejects the mail that a removed device has not confirmed, allowed or answered, so that its sender stops waiting.
pub(crate) fn on_device_removed(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    device: &MachineId,
) -> Result<(), StoreError> {
    // A device that has only replaced its keys keeps its requests.
    if engine.realm.successor(device).is_some() || engine.is_this_device(device) {
        return Ok(());
    }

    let code = engine.realm.unknown_device_code();
    for id in sent::waiting_on(cx.tx, device, cx.wall())? {
        advance(engine, cx, &id, Stage::Rejected, Some(code))?;
    }
    Ok(())
}

/// Applies a receipt that `from` signed, and ignores one for mail that was not sent to that device.
///
/// Spec: §5 "Counterpart binding". Returns whether the receipt matched.
pub(crate) fn apply_receipt(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    from: &MachineId,
    receipt: &Receipt,
) -> Result<bool, StoreError> {
    resending::on_receipt(engine, cx, from, receipt)?;
    match sent::get(cx.tx, &receipt.reference)? {
        Some(row) if row.to_device == *from => {
            outbox::mark_relayed(engine, cx, &row.id)?;
            if row.stage == Stage::Held && receipt.stage == ReceiptStage::Delivered {
                sent::set_approved(cx.tx, &row.id)?;
                renewals::delete(cx.tx, &row.id)?;
            }
            if row.stage.advances_to(Stage::Rejected, Track::Mail) {
                notices::alert_peer_lacks_key(engine, cx, from, receipt.code)?;
            }
        }
        Some(_) => return Ok(false),
        None => {
            let is_chat_receipt = chats::apply_receipt(engine, cx, from, receipt)?;
            if is_chat_receipt {
                outbox::mark_relayed(engine, cx, &receipt.reference)?;
                cards::on_message_rejected(engine, cx, from, receipt.code)?;
            } else {
                sync::on_envelope_rejected(engine, cx, from, receipt.code)?;
            }
            return Ok(is_chat_receipt);
        }
    }
    let stage = match receipt.stage {
        ReceiptStage::Delivered => Stage::Delivered,
        ReceiptStage::Held => Stage::Held,
        ReceiptStage::HandedToAgent => Stage::HandedToAgent,
        ReceiptStage::Read => Stage::Read,
        ReceiptStage::Rejected => Stage::Rejected,
    };
    advance(engine, cx, &receipt.reference, stage, receipt.code)?;
    cards::on_message_rejected(engine, cx, from, receipt.code)?;
    Ok(true)
}

/// Marks the original message as replied, if the reply comes from the device that it was sent to.
///
/// A follow-up that refers to its task's request does not count as a reply. Spec: §8.4
pub(crate) fn mark_replied(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    from: &MachineId,
    reply_to: &Ulid,
    task_id: Option<&Ulid>,
) -> Result<(), StoreError> {
    match sent::get(cx.tx, reply_to)? {
        Some(row) if row.to_device == *from => {
            outbox::mark_relayed(engine, cx, reply_to)?;
            if task_id.is_some() && row.task_id.as_ref() == task_id {
                return Ok(());
            }
            advance(engine, cx, reply_to, Stage::Replied, None)
        }
        _ => Ok(()),
    }
}

/// The most rows that expire in one turn.
const AT_ONCE: usize = 500;
