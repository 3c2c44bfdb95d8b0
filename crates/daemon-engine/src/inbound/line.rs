//! Receives chat messages and channel changes: checks consent and the channel's rules, then stores
//! them.
//! Spec: §6.8 "Receiver rules", "Delivery", §5

use messaging_core::code::Code;
use messaging_core::consent::{Arrived, Decision};
use messaging_core::conv::{ChannelConv, ChannelOp};
use messaging_core::envelope::Envelope;
use messaging_core::file::{FILES_PER_LINE, StoredFile};
use messaging_core::ids::{SessionName, Ulid};
use messaging_core::json::utf16_cut;
use messaging_core::limits::CHAT_CHARS;
use messaging_core::payload::MessagePayload;
use messaging_core::receipt::{Receipt, ReceiptStage};
use messaging_core::time::Ms;
use messaging_ipc::shapes::Direction;
use messaging_store::StoreError;
use serde_json::Value;

use super::deliver::StorePayloadResult;
use crate::engine::DaemonEngine;
use crate::people::chats::{self, MemberListHint, NewChatMessage, order};
use crate::realm::RealmDevice;
use crate::store::rooms::RoomKey;
use crate::store::{channels, lines, tombstones};
use crate::transport::receipts;
use crate::turn::ctx::TurnContext;

/// Stores a direct chat message (`conv` is `None`), or applies a channel operation.
pub(super) fn receive(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    envelope: &Envelope,
    payload: &MessagePayload,
    raw: &Value,
    conv: Option<&ChannelConv>,
) -> Result<StorePayloadResult, StoreError> {
    let channel = conv.map(|conv| (conv, MemberListHint::read(raw)));
    let stated_at = order::stated_time(raw, envelope.ts);
    let (Some(_), Some(sender)) =
        (engine.own_device(), engine.realm.device(&envelope.from.device).cloned())
    else {
        return Ok(Err(engine.realm.unknown_device_code()));
    };
    let Ok(id) = Ulid::parse(payload.message.message_id.as_str()) else {
        return Ok(Err(Code::InvalidRequest));
    };

    let room = match &channel {
        None => RoomKey::Dm(sender.person.clone()),
        Some((conv, _)) if conv.op == ChannelOp::Post => RoomKey::Channel(conv.id),
        Some((conv, hint)) => {
            return receive_change(engine, cx, envelope, &sender, conv, hint, (id, stated_at));
        }
    };

    let at = stated_at.map_or_else(|| order::estimate_time(cx.tx, &room, envelope.ts), Ok)?;
    let id = chats::local_id(cx.tx, id, &sender.person, &room)?;
    if tombstones::get(cx.tx, &id, &sender.person)?.is_some() {
        return send_delivered_receipt(engine, cx, envelope);
    }

    let is_own = engine.rules(cx).is_own_device(&sender.machine);
    let permit = match build_chat_message(is_own, envelope, &sender, payload, (id, room, at))
        .permit(engine, cx)?
    {
        Ok(permit) => permit,
        Err(code) => return Ok(Err(code)),
    };
    if let Some((conv, hint)) = &channel {
        let Some(held) =
            channels::get(cx.tx, &conv.id)?.filter(|held| held.record.name == conv.name)
        else {
            return Ok(Err(Code::NotFound));
        };
        hint.compare(cx.tx, &held.record, &sender.person, envelope.ts)?;
    }

    // A duplicate changes nothing.
    if lines::get(cx.tx, &id)?.is_none() {
        if chats::retention::is_full(engine, cx, &sender)? {
            return Ok(Err(Code::RateLimited));
        }
        if permit.agent.is_some()
            && !is_own
            && !engine.pace.take_agents(&sender.person, engine.link.catch_up.is_some(), cx.mono())
        {
            return Ok(Err(Code::RateLimited));
        }
        chats::append_message(engine, cx, permit)?;
    }
    send_delivered_receipt(engine, cx, envelope)
}

fn receive_change(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    envelope: &Envelope,
    sender: &RealmDevice,
    conv: &ChannelConv,
    hint: &MemberListHint,
    (id, stated_at): (Ulid, Option<Ms>),
) -> Result<StorePayloadResult, StoreError> {
    if let Decision::Refuse(code) = engine.rules(cx).consent(&sender.person, &Arrived::Change)? {
        return Ok(Err(code));
    }

    if tombstones::get(cx.tx, &id, &sender.person)?.is_some() {
        return send_delivered_receipt(engine, cx, envelope);
    }

    let id = match lines::get(cx.tx, &id)? {
        None => id,
        Some(line)
            if line.notice
                && line.person == sender.person
                && line.room == RoomKey::Channel(conv.id) =>
        {
            return send_delivered_receipt(engine, cx, envelope);
        }
        // A different chat message already has this id, and must not block the change.
        Some(_) => cx.ulid(),
    };
    match chats::apply_remote_op(engine, cx, envelope, sender, conv, hint, (id, stated_at))? {
        Ok(()) => send_delivered_receipt(engine, cx, envelope),
        Err(code) => Ok(Err(code)),
    }
}

fn build_chat_message(
    is_own: bool,
    envelope: &Envelope,
    sender: &RealmDevice,
    payload: &MessagePayload,
    (id, room, at): (Ulid, RoomKey, Ms),
) -> NewChatMessage {
    let text = payload.message.texts().collect::<Vec<_>>().join("\n");
    let truncated_text = utf16_cut(&text, CHAT_CHARS);
    let thread = payload.message.context_id.as_ref();
    let thread = thread.and_then(|thread| Ulid::parse(thread.as_str()).ok());
    let agent: Option<SessionName> = envelope.from.agent.clone();
    NewChatMessage {
        direction: direction(is_own, &room, agent.is_some()),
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
        at,
    }
}

/// Returns a chat message's direction. The person's own messages are outgoing on all their devices,
/// but an agent's message to its own person is incoming.
fn direction(is_own: bool, room: &RoomKey, is_agents: bool) -> Direction {
    let is_to_own_person = is_agents && matches!(room, RoomKey::Dm(_));
    if is_own && !is_to_own_person { Direction::Out } else { Direction::In }
}

pub(super) fn send_delivered_receipt(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    envelope: &Envelope,
) -> Result<StorePayloadResult, StoreError> {
    let receipt = Receipt::of(envelope.id, ReceiptStage::Delivered);
    receipts::send(engine, cx, &envelope.from.device, &receipt)?;
    Ok(Ok(()))
}
