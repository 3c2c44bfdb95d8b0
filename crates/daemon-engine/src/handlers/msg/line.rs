//! Sends a session's chat message to a person or a channel. A message to the session's own person
//! may also suggest someone for them to contact.
//! Spec: §8.2 "msg.send", §6.8, §6.9

use messaging_core::code::Code;
use messaging_core::file::{FILES_PER_LINE, StoredFile};
use messaging_core::ids::{SessionName, Ulid};
use messaging_core::json::utf16_len;
use messaging_core::limits::CHAT_CHARS;
use messaging_core::peer_text::PeerText;
use messaging_core::stage::Stage;
use messaging_ipc::methods::msg::{Send, Sent};
use messaging_ipc::scalars::Room;
use messaging_ipc::shapes::{Content, SendResult, TaskOrMessage, Waiting};
use serde_json::json;

use super::super::idempotency::IdempotentCall;
use super::super::{HandlerResponse, HandlerResult, IpcCallContext, conv, invalid_field_error};
use crate::access::holding::Readers;
use crate::access::outgoing::check_chat_author;
use crate::clients::authorship::is_persons_command;
use crate::engine::DaemonEngine;
use crate::handlers::held::{self, CallToHold};
use crate::membership::key_directory;
use crate::people::chats::{self, ChatMessageDraft};
use crate::people::notices;
use crate::store::held_sends::HeldCall;
use crate::store::lines::ChatTable;
use crate::store::suggestions;
use crate::turn::ctx::{CallError, CallResult, TurnContext};

/// Sends one chat message.
pub(super) fn send(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    room: &Room,
    params: &Send,
) -> HandlerResult<Sent> {
    let session = call.session()?;
    let own_person = engine.active_member()?.me.person.clone();
    let is_room_allowed = match room {
        Room::Channel(name) => session.channels.contains(name),
        Room::Dm(person) => *person == own_person,
    };
    let is_agent_command = engine.supervisor.is_none()
        && call.released.is_none()
        && engine.ipc.is_agents_command(call.conn());
    if !is_room_allowed && is_agent_command && !is_persons_command(cx.tx, session)? {
        let error_message = "an agent can write only to other agents, its person, and the channels that it was given";
        return Err(CallError::refused(Code::Forbidden, error_message));
    }

    let (text, files) = extract_text_and_files(params)?;
    let contact = match &params.request {
        None => None,
        Some(options) if *room == Room::Dm(own_person.clone()) => Some(options.contact.as_str()),
        Some(_) => {
            return Err(invalid_field_error(
                "request",
                "applies only to a chat message to your own person",
            ));
        }
    };

    let direct_to = match room {
        Room::Dm(person) => Some(person),
        Room::Channel(_) => None,
    };
    check_chat_author(&engine.rules(cx), session, direct_to)?;
    key_directory::check_records_fresh(engine, cx, &chats::addressees(cx.tx, room)?)?;
    let room_key = chats::resolve_for_writing(&engine.realm, cx.tx, room)?;
    let thread =
        conv::resolve_thread(cx, &[ChatTable::Originals], &room_key, params.reply_to.as_ref())?;
    check_size(text)?;
    call.refuse_secrets(cx)?;

    let draft = ChatMessageDraft {
        room: &room_key,
        text,
        files: &files,
        thread,
        agent: Some(&session.name),
        asks: false,
    };
    let idempotency_params = json!({
        "room": room, "thread": thread, "text": draft.idempotency_content(),
        "contact": contact,
    });
    let idempotency_key = params.idempotency_key.as_ref();
    let idempotent_call = IdempotentCall::new(
        &session.key_hash,
        idempotency_key,
        "idempotencyKey",
        &idempotency_params,
    )?;
    if let Some(first) = idempotent_call.stored_result(cx)? {
        return Ok(HandlerResponse::Now(super::refresh_if_held(cx, first)?));
    }

    let readers = Readers::of_room(&room_key);
    if let Some(cause) = held::reason_to_hold(engine, cx, call, readers)? {
        let held_call = CallToHold {
            call: HeldCall::Send(Box::new(params.clone())),
            cause,
            readers,
            to: params.to.to_string(),
            answers: None,
            is_new_task: false,
            asks: false,
        };
        let id = held::hold(engine, cx, call, held_call)?.id;
        let waiting = Some(Waiting::FOR_PERSON);
        let result =
            Sent { results: vec![SendResult { waiting, ..build_send_result(params, id, thread) }] };
        idempotent_call.store_result(cx, &result)?;
        return Ok(HandlerResponse::Now(result));
    }

    held::forget_identical(cx, call, params)?;

    let is_new_suggestion = match contact {
        Some(email) => check_suggestion(cx, &session.name, email)?,
        None => false,
    };
    let id = call.released.map_or_else(|| cx.ulid(), |ids| ids.envelope);
    let row = chats::write(engine, cx, id, &draft)?;
    if is_new_suggestion && let Some(email) = contact {
        suggestions::insert(cx.tx, &row.id, &session.name, email, cx.now.wall)?;
        notices::record_request_notice(engine, cx, &row.id, &own_person, Some(&session.name))?;
    }

    let result = Sent { results: vec![build_send_result(params, row.id, row.thread)] };
    idempotent_call.store_result(cx, &result)?;
    Ok(HandlerResponse::Now(result))
}

/// Returns the text and files of a chat message, and rejects parameters that apply only to mail.
fn extract_text_and_files(params: &Send) -> CallResult<(&str, Vec<StoredFile>)> {
    if params.kind.unwrap_or(TaskOrMessage::Message) == TaskOrMessage::Task {
        return Err(invalid_field_error("kind", "a task can be sent only to an agent"));
    }
    for (name, given) in [
        ("contextId", params.context_id.is_some()),
        ("taskId", params.task_id.is_some()),
        ("messageId", params.message_id.is_some()),
        ("metadata", params.metadata.is_some()),
        ("extensions", params.extensions.is_some()),
        ("referenceTaskIds", params.reference_task_ids.is_some()),
        ("onBehalfOf", params.on_behalf_of.is_some()),
        ("wake", params.wake.is_some()),
    ] {
        if given {
            return Err(invalid_field_error(name, "applies only to mail to an agent"));
        }
    }
    let parse_parts = || {
        let (first, rest) = params
            .parts
            .split_first()
            .filter(|(first, rest)| first.members().len() == 1 && rest.len() <= FILES_PER_LINE)?;
        let Content::Text(text) = first.content()? else { return None };
        let files =
            rest.iter().map(|part| StoredFile::of_part(part.members())).collect::<Option<_>>()?;
        (!text.is_empty()).then_some((text, files))
    };
    parse_parts().ok_or_else(|| {
        invalid_field_error(
            "parts",
            "a chat message must be a single text part, and up to 8 stored files",
        )
    })
}

/// Errors: `too_large` if the text exceeds the chat message limit.
pub(in crate::handlers) fn check_size(text: &str) -> CallResult<()> {
    if utf16_len(text) > CHAT_CHARS {
        return Err(CallError::refused(
            Code::TooLarge,
            "a chat message is limited to 8000 UTF-16 units",
        ));
    }
    Ok(())
}

/// Returns whether the suggestion is new, rather than already pending.
///
/// Errors: `rate_limited` if too many suggestions are pending.
fn check_suggestion(
    cx: &TurnContext<'_, '_>,
    agent: &SessionName,
    email: &str,
) -> CallResult<bool> {
    if suggestions::is_open(cx.tx, agent, email)? {
        return Ok(false);
    }
    let (all, of_agent) = suggestions::total_and_agent_counts(cx.tx, agent)?;
    if all >= SUGGESTIONS || of_agent >= SUGGESTIONS_OF_AGENT {
        return Err(CallError::refused(
            Code::RateLimited,
            "too many suggestions are waiting for the person",
        ));
    }
    Ok(true)
}

fn build_send_result(params: &Send, id: Ulid, thread: Option<Ulid>) -> SendResult {
    SendResult {
        to: params.to.to_string(),
        envelope_id: id,
        message_id: id.to_string(),
        context_id: PeerText::new(thread.unwrap_or(id).to_string()),
        task_id: None,
        stage: Stage::Accepted,
        code: None,
        expect: None,
        waiting: None,
    }
}

/// The maximum number of pending suggestions.
const SUGGESTIONS: u64 = 100;
/// The maximum number of pending suggestions per agent.
const SUGGESTIONS_OF_AGENT: u64 = 10;
