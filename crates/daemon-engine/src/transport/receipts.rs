//! Sends receipts for incoming mail: delivered, handed to an agent, read or refused.
//! Spec: §6.4, §8.4

use messaging_core::code::Code;
use messaging_core::envelope::SealedType;
use messaging_core::ids::{MachineId, Ulid};
use messaging_core::jcs;
use messaging_core::receipt::{Receipt, ReceiptStage};
use messaging_core::stage::{Stage, Track};
use messaging_core::time::Ms;
use messaging_store::StoreError;

use crate::access::Permit;
use crate::access::saved_conversations;
use crate::agents::news::pending_delivery;
use crate::agents::stages;
use crate::engine::DaemonEngine;
use crate::realm::EnvelopeRecipient;
use crate::store::arrived_mail;
use crate::store::inbox::{self, InboxRow, ItemEvent};
use crate::store::sessions::SessionRow;
use crate::transport::outbound::{self, UnsealedEnvelope};
use crate::transport::outbox;
use crate::turn::ctx::{TurnContext, split_refusal};

/// Advances an inbox item to `handed_to_agent` or `read`, and sends its sender a receipt. Does
/// nothing if the item has already reached that stage.
///
/// In a session with hooks, the receipt waits for the hooks' confirmation. Returns whether the
/// stage advanced.
pub(crate) fn advance_item_stage(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    session: &SessionRow,
    item: &InboxRow,
    stage: ReceiptStage,
) -> Result<bool, StoreError> {
    saved_conversations::record_shown_item(cx.tx, engine.home.machine.as_ref(), session, item)?;
    let next_stage = Stage::from(stage);
    if !item.stage.advances_to(next_stage, Track::Mail) {
        return Ok(false);
    }
    inbox::apply(cx.tx, &item.id, ItemEvent::Advanced(next_stage, cx.now.wall))?;
    if session.is_cli() && next_stage == Stage::Read {
        crate::people::notices::ack_mail_notice(cx, &item.id)?;
    }
    if session.hooks {
        pending_delivery::record_offered_item(cx, item, Some(next_stage))?;
    } else {
        send(engine, cx, &item.from_device, &Receipt::of(item.id, stage))?;
    }
    Ok(true)
}

/// Sends a refusal receipt, unless the outbox is full. Otherwise a member who has caused sending to
/// pause could fill the disk with receipts.
pub(crate) fn reject(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    to: &MachineId,
    id: Ulid,
    code: Code,
) -> Result<(), StoreError> {
    if !engine.is_this_device(to) && split_refusal(outbox::check_room(cx.tx))?.is_err() {
        return Ok(());
    }
    send(engine, cx, to, &Receipt::rejected(id, code))
}

/// Queues a receipt, or applies a local one at once. A removed device gets none.
pub(crate) fn send(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    to: &MachineId,
    receipt: &Receipt,
) -> Result<(), StoreError> {
    if engine.home.machine.as_ref() == Some(to) {
        stages::apply_receipt(engine, cx, to, receipt)?;
        return Ok(());
    }
    let Some(member) = engine.realm.device(to) else { return Ok(()) };
    if let Some(code) = receipt.code {
        arrived_mail::set_refusal(cx.tx, &receipt.reference, &member.person, code)?;
    }

    let target = EnvelopeRecipient::of(member, None);
    let Ok(payload) = jcs::to_value(receipt) else { return Ok(()) };
    let unsealed = UnsealedEnvelope {
        kind: SealedType::Receipt,
        from_agent: None,
        to: &target,
        reply_to: None,
        payload: &payload,
        at: cx.wall(),
    };
    // Ignore a refusal, such as for an unusable key or a removed device: it only leaves the sender
    // without a receipt.
    split_refusal(outbound::seal_and_queue(engine, cx, &Permit::for_protocol(cx, unsealed)))
        .map(drop)
}

/// Whether a rejection says that the recipient lacks the envelope's key. Spec: §4 "Encryption-key rotation"
pub(crate) const fn is_undecrypted(code: Option<Code>) -> bool {
    matches!(code, Some(Code::BadSignature | Code::RosterConflict))
}

/// Returns when to resend what the recipient could not decrypt, from the times of the first and the
/// last try. The wait doubles, up to a day.
pub(crate) fn resend_at(first: Ms, last: Ms) -> Ms {
    last.plus(last.since(first).min(86_400_000))
}
