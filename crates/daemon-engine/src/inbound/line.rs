//! Receives chat messages and channel changes: checks consent and the channel's rules, then stores
//! them.
//! Spec: §6.8 "Receiver rules", "Delivery", §5

use messaging_core::code::Code;
use messaging_core::consent::{Arrived, Decision};
use messaging_core::conv::{ChannelConv, ChannelOp};
use messaging_core::envelope::Envelope;
use messaging_core::file::{FILES_PER_LINE, StoredFile};
use messaging_core::ids::{PersonId, SessionName, Ulid};
use messaging_core::json::utf16_cut;
use messaging_core::limits::CHAT_CHARS;
use messaging_core::payload::MessagePayload;
use messaging_core::receipt::{Receipt, ReceiptStage};
use messaging_ipc::shapes::Direction;
use messaging_store::StoreError;

use super::deliver::StorePayloadResult;
use crate::access::permissions::decide_consent;
use crate::engine::DaemonEngine;
use crate::people::chats::{self, ChannelOpOutcome, MemberListHint, NewChatMessage};
use crate::realm::RealmDevice;
use crate::store::lines;
use crate::store::rooms::RoomKey;
use crate::transport::receipts;
use crate::turn::ctx::TurnContext;

/// Stores a direct chat message (`channel` is `None`), or applies a channel operation.
pub(super) fn receive(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    envelope: &Envelope,
    payload: &MessagePayload,
    channel: Option<(&ChannelConv, MemberListHint)>,
) -> Result<StorePayloadResult, StoreError> {
    let conv = channel.as_ref().map(|(conv, _)| *conv);
    let (Some((_, own)), Some(sender)) =
        (engine.own_device_and_person(), engine.realm.device(&envelope.from.device).cloned())
    else {
        return Ok(Err(engine.realm.unknown_device_code()));
    };
    let Ok(id) = Ulid::parse(payload.message.message_id.as_str()) else {
        return Ok(Err(Code::InvalidRequest));
    };

    let agent = envelope.from.agent.as_ref();
    let sender_person = &envelope.from.person;
    let is_channel_change = conv.is_some_and(|conv| conv.op != ChannelOp::Post);
    let arrival_kind =
        if is_channel_change { Arrived::Change } else { Arrived::Line { agent: agent.is_some() } };
    let silent = match decide_consent(engine, cx.tx, sender_person, &arrival_kind, cx.wall())? {
        Decision::Deliver { silent, .. } => silent,
        Decision::Refuse(code) => return Ok(Err(code)),
        // Only requests can be held for approval, not chat messages.
        Decision::Hold => return Ok(Err(Code::Refused)),
    };

    let existing_line = lines::get(cx.tx, &id)?;
    let id = match (&existing_line, conv) {
        (Some(line), Some(conv)) if is_channel_change => {
            if line.notice
                && line.person == *sender_person
                && line.room == RoomKey::Channel(conv.id)
            {
                return send_delivered_receipt(engine, cx, envelope);
            }
            // A different chat message already has this id. Use a new id, so that it cannot block
            // the channel change.
            cx.ulid()
        }
        _ => id,
    };
    let room = match &channel {
        None => RoomKey::Dm(sender_person.clone()),
        Some((conv, hint)) => {
            match chats::apply_remote_op(engine, cx, envelope, &sender, conv, hint, id)? {
                Ok(ChannelOpOutcome::Post(room)) => room,
                Ok(ChannelOpOutcome::Done) => return send_delivered_receipt(engine, cx, envelope),
                Err(code) => return Ok(Err(code)),
            }
        }
    };

    if existing_line.is_some() {
        // A duplicate changes nothing.
        return send_delivered_receipt(engine, cx, envelope);
    }
    if agent.is_some()
        && *sender_person != own
        && !engine.pace.take_agents(sender_person, cx.mono())
    {
        return Ok(Err(Code::RateLimited));
    }

    let line = build_chat_message(cx, &own, envelope, &sender, payload, (id, room, silent));
    chats::append_message(engine, cx, line)?;
    send_delivered_receipt(engine, cx, envelope)
}

fn build_chat_message(
    cx: &TurnContext<'_, '_>,
    own: &PersonId,
    envelope: &Envelope,
    sender: &RealmDevice,
    payload: &MessagePayload,
    (id, room, silent): (Ulid, RoomKey, bool),
) -> NewChatMessage {
    let text = payload.message.texts().collect::<Vec<_>>().join("\n");
    let truncated_text = utf16_cut(&text, CHAT_CHARS);
    let thread = payload.message.context_id.as_ref();
    let thread = thread.and_then(|thread| Ulid::parse(thread.as_str()).ok());
    let agent: Option<SessionName> = envelope.from.agent.clone();
    NewChatMessage {
        direction: direction(own, &envelope.from.person, &room, agent.is_some()),
        truncated: truncated_text.len() < text.len(),
        text: truncated_text.to_owned(),
        files: StoredFile::all_in(&serde_json::json!(payload.message.parts))
            .take(FILES_PER_LINE)
            .collect(),
        room,
        person: envelope.from.person.clone(),
        device: sender.machine,
        label: Some(sender.label.clone()),
        agent,
        // A thread's first message does not refer to itself.
        thread: thread.filter(|thread| *thread != id),
        id,
        notice: false,
        state: None,
        at: envelope.ts.min(cx.wall()),
        silent,
    }
}

/// Returns a chat message's direction. The person's own messages are outgoing on all their devices,
/// but an agent's message to its own person is incoming.
fn direction(own: &PersonId, from: &PersonId, room: &RoomKey, agent: bool) -> Direction {
    let to_oneself = matches!(room, RoomKey::Dm(person) if person == own);
    if from != own || (to_oneself && agent) { Direction::In } else { Direction::Out }
}

fn send_delivered_receipt(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    envelope: &Envelope,
) -> Result<StorePayloadResult, StoreError> {
    let receipt = Receipt::of(envelope.id, ReceiptStage::Delivered);
    receipts::send(engine, cx, &envelope.from.device, &receipt)?;
    Ok(Ok(()))
}
