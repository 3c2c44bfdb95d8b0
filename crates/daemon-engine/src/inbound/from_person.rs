//! Receives what another person wrote by hand. It may be renewed, and its copy on this device may be closed.
//! Spec: §3 "Resolution", §8.4 "Mail between people"

use messaging_core::code::Code;
use messaging_core::envelope::Envelope;
use messaging_core::ids::{PersonId, SessionName, Ulid};
use messaging_core::receipt::{Receipt, ReceiptStage};
use messaging_core::stage::Stage;
use messaging_store::StoreError;
use serde_json::Value;

use super::deliver::{IncomingMail, StorePayloadResult};
use super::withhold_held_request;
use crate::clients::sessions::mailbox;
use crate::clients::subscriptions;
use crate::engine::DaemonEngine;
use crate::people::consent::answers;
use crate::people::consent::lifetime::{is_from_person, is_renewed};
use crate::people::{handoffs, notices};
use crate::store::held::HeldRequestRow;
use crate::store::inbox::{self, ItemEvent};
use crate::store::{arrived_mail, awaited, held, mail_copies, sessions, tombstones};
use crate::transport::receipts;
use crate::turn::ctx::{TurnContext, split_refusal};

/// Repeats the last receipt if an envelope renews mail that has already arrived, and returns whether it does.
pub(super) fn confirm_renewal(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    envelope: &Envelope,
) -> Result<bool, StoreError> {
    let id = envelope.id;
    let Some(arrived) = arrived_mail::get(cx.tx, &id, &envelope.from.person)? else {
        return Ok(false);
    };

    let item = inbox::by_id(cx.tx, &id)?;
    let receipt = match (arrived.refusal, held::by_id(cx.tx, &id)?) {
        (Some(code), _) => Receipt::rejected(id, code),
        // The judge's verdict will send one.
        (_, Some(request)) if request.judged_in.is_some() => return Ok(true),
        (_, Some(_)) => Receipt::of(id, ReceiptStage::Held),
        _ if item.is_some_and(|item| item.stage == Stage::Read) => {
            Receipt::of(id, ReceiptStage::Read)
        }
        _ => Receipt::of(id, ReceiptStage::Delivered),
    };
    receipts::send(engine, cx, &envelope.from.device, &receipt).map(|()| true)
}

/// Returns the person's mailbox, if that gets mail in place of a session that does not exist.
///
/// A colleague's question thus reaches a device on which no command was ever typed, and their answer outlives the agent that asked.
/// So does any answer to a worker, whose question may have been held until after its end.
pub(super) fn mailbox_for_missing_session(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    mail: &IncomingMail<'_>,
) -> Result<Option<SessionName>, StoreError> {
    let sender = &mail.envelope.from;
    if engine.supervisor.is_some()
        || (engine.rules(cx).is_own(&sender.person) && !handoffs::is_handoff(&mail.raw["message"]))
        || engine.rules(cx).is_blocked(&sender.person)?
        || sessions::by_name(cx.tx, mail.to)?.is_some()
    {
        return Ok(None);
    }

    let question = match mail.reply_to() {
        Some(id) => mail_copies::sent_to(cx.tx, &id, &sender.device)?,
        None => None,
    };
    let is_awaited_answer = match question {
        Some(question) => {
            let asker = question.session.map(|id| sessions::get(cx.tx, id)).transpose()?.flatten();
            (is_from_person(mail.from, mail.raw) || asker.is_some_and(|asker| asker.tree.is_worker))
                && awaited::expects_reply(cx.tx, &question.id)?
        }
        None => false,
    };
    if mail.to.as_str() != mailbox::NAME && !is_awaited_answer {
        return Ok(None);
    }

    if split_refusal(mailbox::reserve(cx))?.is_ok_and(|is_new| is_new) {
        engine.presence.mark_changed();
    }
    Ok(SessionName::parse(mailbox::NAME).ok())
}

/// Remembers that mail has arrived, if its sender may renew it.
pub(super) fn record_arrival(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    mail: &IncomingMail<'_>,
) -> Result<(), StoreError> {
    let sender = &mail.envelope.from.person;
    if is_renewed(mail.from, mail.raw, engine.rules(cx).is_own(sender)) {
        arrived_mail::add(cx.tx, &mail.envelope.id, sender, cx.now.wall)?;
    }
    Ok(())
}

/// Applies the signal that the person has dealt with the message `id` on another device.
pub(super) fn on_closing_signal(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    envelope: &Envelope,
    id: &Ulid,
    payload: &Value,
) -> Result<StorePayloadResult, StoreError> {
    let rules = engine.rules(cx);
    let from = &envelope.from;
    if !rules.is_own(&from.person) && !rules.is_blocked(&from.person)? {
        return close_copy(engine, cx, &from.person, id);
    }
    if !rules.is_own_device(&from.device) {
        return Ok(Err(Code::Refused));
    }

    // The person's own device knows only the id that all copies share.
    let Some(Ok(sender)) = payload["conv"]["from"].as_str().map(PersonId::parse) else {
        return Ok(Err(Code::Refused));
    };
    match mail_copies::find_open_copy(cx.tx, &sender, id)? {
        Some(copy) => close_copy(engine, cx, &sender, &copy),
        None => tombstones::put_unknown(cx.tx, id, &sender, cx.now.wall).map(Ok),
    }
}

/// Whether the person had dealt with a message on another device before this copy came.
pub(super) fn was_closed_elsewhere(
    cx: &TurnContext<'_, '_>,
    mail: &IncomingMail<'_>,
) -> Result<bool, StoreError> {
    let may_be_copy = mail.to.as_str() == mailbox::NAME && mail.reply_to().is_none();
    match Ulid::parse(mail.payload.message.message_id.as_str()) {
        Ok(id) if may_be_copy => {
            Ok(tombstones::get(cx.tx, &id, &mail.envelope.from.person)?.is_some())
        }
        _ => Ok(false),
    }
}

/// Marks this device's copy of a message as read and answered.
fn close_copy(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    sender: &PersonId,
    id: &Ulid,
) -> Result<StorePayloadResult, StoreError> {
    if let Some(request) = held::by_id(cx.tx, id)?.filter(|request| request.person == *sender) {
        if !is_for_mailbox(&request) {
            return Ok(Err(Code::InvalidRequest));
        }
        let (wire, payload) = held::contents(cx.tx, &request)?.ok_or(StoreError::Corrupt)?;
        if let Err(code) = withhold_held_request(engine, cx, wire, payload)? {
            return Ok(Err(code));
        }
        answers::remove_held(engine, cx, &request, false)?;
    }

    let Some(item) = inbox::by_id(cx.tx, id)?.filter(|item| item.from_person == *sender) else {
        // The copy may still be on its way.
        return tombstones::put_unknown(cx.tx, id, sender, cx.now.wall).map(Ok);
    };
    let mailbox = sessions::by_name(cx.tx, &item.session_name)?;
    let Some(mailbox) = mailbox.filter(|session| session.is_cli() && item.task_id.is_none()) else {
        return Ok(Err(Code::InvalidRequest));
    };
    if item.state.is_declined {
        return Ok(Ok(()));
    }

    for event in [
        ItemEvent::Released,
        ItemEvent::Moved(mailbox.id),
        ItemEvent::Advanced(Stage::Read, cx.now.wall),
        ItemEvent::Reported,
    ] {
        inbox::apply(cx.tx, id, event)?;
    }
    if item.session != mailbox.id {
        sessions::delete_if_unused(cx.tx, item.session)?;
    }
    notices::ack_request_notice(cx, id)?;
    notices::ack_mail_notice(cx, id)?;
    cx.mark_session_changed(mailbox.id);
    subscriptions::emit_agent_event(&engine.ipc, cx, &mailbox.name);
    Ok(Ok(()))
}

fn is_for_mailbox(request: &HeldRequestRow) -> bool {
    request.task.is_none()
        && request.judged_in.is_none()
        && request.shown.as_ref().is_some_and(|shown| shown.to.as_str() == mailbox::NAME)
}
