//! `person.*`: sends the person's chat messages, and records whether they have a window open.
//! Spec: §8.2 "Chats", §6.8

mod to_agent;

use messaging_core::ids::SessionName;
use messaging_ipc::methods::conv::{LineSent, PersonSend};
use messaging_ipc::methods::daemon::Attached;
use messaging_ipc::scalars::Room;
use messaging_ipc::shapes::{Done, Part};
use messaging_store::StoreError;
use serde_json::json;

use self::to_agent::AgentsNote;
use super::idempotency::IdempotentCall;
use super::msg::check_size;
use super::{HandlerResponse, HandlerResult, IpcCallContext, conv, invalid_field_error};
use crate::access::holding::Readers;
use crate::clients::authorship::require_person;
use crate::clients::causal_budget;
use crate::clients::sessions::mailbox;
use crate::engine::DaemonEngine;
use crate::membership::key_directory;
use crate::people::chats::{self, ChatMessageDraft};
use crate::store::lines::ChatTable;
use crate::turn::ctx::TurnContext;

/// Sends a chat message written by the person.
pub(super) fn send(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: PersonSend,
) -> HandlerResult<LineSent> {
    key_directory::check_records_fresh(
        engine,
        cx,
        &chats::addressees(cx.tx, &params.conversation)?,
    )?;
    let room_key = chats::resolve_for_writing(&engine.realm, cx.tx, &params.conversation)?;
    // A chat message in the person's own name is never held. A script can send it from a mailbox instead.
    let author = SessionName::parse(mailbox::NAME).or(Err(StoreError::Other))?;
    if engine.rules(cx).reason_to_hold(&author, Readers::of_room(&room_key))?.is_some() {
        require_person(engine, call.conn())?;
    }
    let thread = conv::resolve_thread(cx, ChatTable::BOTH, &room_key, params.thread.as_ref())?;
    let text = params.text.as_str();
    check_size(text)?;
    call.refuse_secrets(cx)?;
    let files = params.files.as_ref().map_or(&[][..], |files| files);
    if !files
        .iter()
        .all(|file| messaging_core::json::decode::<Part>(&file.to_part().into()).is_ok())
    {
        return Err(invalid_field_error(
            "files",
            "a plain file name, and a media type of 1 to 127 characters",
        ));
    }
    let draft = ChatMessageDraft { room: &room_key, text, files, thread, agent: None, asks: false };
    let idempotency_params = json!({ "room": params.conversation, "thread": thread, "text": draft.idempotency_content() });
    let idempotent_call =
        IdempotentCall::new("person", params.client_id.as_ref(), "clientId", &idempotency_params)?;
    if let Some(first) = idempotent_call.stored_result(cx)? {
        return Ok(HandlerResponse::Now(first));
    }
    let answered = AgentsNote::answered_by(engine, cx, &draft, params.thread)?;
    let not_answered = to_agent::message_above(engine, cx, &draft)?;
    let id = cx.ulid();
    let row = chats::write(engine, cx, id, &draft)?;
    let own_dm_room = engine.own_device_and_person().map(|(_, person)| Room::Dm(person));
    if own_dm_room.as_ref() == Some(&params.conversation) {
        causal_budget::reset_for_all_agents(cx)?;
    }
    let passed_to = match answered {
        Some(note) => note.send_reply(engine, cx, call, &row)?,
        None => None,
    };

    let not_woken = to_agent::addressed_in_channel(engine, cx, &draft, params.thread)?;
    let conversation = params.conversation.clone();
    let result = LineSent {
        id: row.id,
        conversation,
        seq: row.seq,
        at: row.at,
        not_woken,
        passed_to,
        not_answered,
    };
    idempotent_call.store_result(cx, &result)?;
    Ok(HandlerResponse::Now(result))
}

/// Records whether the person has a visible window. Has no effect without a supervising host.
pub(super) fn attached(
    engine: &mut DaemonEngine,
    _: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: Attached,
) -> HandlerResult<Done> {
    if engine.has_host() {
        engine.presence.set_person_attached(params.attached);
    }
    Ok(HandlerResponse::Now(Done::OK))
}
