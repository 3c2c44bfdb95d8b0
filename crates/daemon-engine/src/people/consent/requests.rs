//! Sends and receives contact requests between organisations.
//! Spec: §6.9 "Message requests"
//!
//! Any grant about the sender answers a request: one that allows chat accepts it, and a block
//! declines it. So the person's devices agree without exchanging anything about the request.

use messaging_core::a2a::Message;
use messaging_core::code::Code;
use messaging_core::consent::{
    Arrived, ChatLevel, Decision, EffectiveChat, Levels, Subject, VerifiedGrant,
};
use messaging_core::envelope::Envelope;
use messaging_core::ids::{PersonId, Ulid};
use messaging_core::json;
use messaging_core::limits::{HELD_TOTAL, REQUESTS_PER_DAY, TTL_MS};
use messaging_core::payload::MessagePayload;
use messaging_core::receipt::{Receipt, ReceiptStage};
use messaging_core::time::Ms;
use messaging_ipc::error::Refusal;
use messaging_ipc::shapes::Direction;
use messaging_store::{StoreError, StoreReader};
use serde_json::Value;

use super::grants;
use crate::access::permissions::relation_and_policy;
use crate::engine::DaemonEngine;
use crate::events::LogEvent;
use crate::people::chats::{self, ChatMessageDraft, NewChatMessage};
use crate::people::notices;
use crate::store::contacts::{self, ContactRow};
use crate::store::lines;
use crate::store::rooms::RoomKey;
use crate::transport::receipts;
use crate::turn::ctx::{CallError, CallResult, TurnContext};

/// The consent decision on a contact request.
pub(crate) enum ContactRequestDecision {
    /// The request waits for approval, and its sender gets a receipt.
    Held,
    /// The sender may already write, so the request is treated as an ordinary chat message.
    Line,
    /// The request is refused. Nothing was written.
    Refused(Code),
}

/// Applies consent to a message request, and holds a stranger's request for approval. No agent sees
/// it.
pub(crate) fn receive(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    envelope: &Envelope,
    wire: &Value,
    payload: &Value,
) -> Result<ContactRequestDecision, StoreError> {
    if engine.realm.directory().is_none() {
        // Everybody in a team may write to each other already.
        return Ok(ContactRequestDecision::Refused(Code::InvalidRequest));
    }
    let person = &envelope.from.person;
    let now = cx.wall();
    match engine.rules(cx).consent(person, &Arrived::Request)? {
        Decision::Deliver { .. } => return Ok(ContactRequestDecision::Line),
        Decision::Refuse(code) => return Ok(ContactRequestDecision::Refused(code)),
        Decision::Hold => {}
    }
    let has_pending_request = contacts::of_person(cx.tx, person, now)?.is_some();
    if has_pending_request || contacts::count(cx.tx, now)? >= HELD_TOTAL as u64 {
        return Ok(ContactRequestDecision::Refused(Code::RateLimited));
    }
    let row = ContactRow {
        device: envelope.from.device,
        id: envelope.id,
        person: person.clone(),
        at: now,
        exp: envelope.exp,
    };
    contacts::insert(cx.tx, &row, wire, payload)?;
    receipts::send(engine, cx, &row.device, &Receipt::of(row.id, ReceiptStage::Held))?;
    notices::record_request_notice(engine, cx, &row.id, person, None)?;
    cx.log(LogEvent::InboundHeld { device: row.device });
    Ok(ContactRequestDecision::Held)
}

/// Accepts or declines a person's pending contact request according to a grant, which was made here
/// or on another device.
pub(crate) fn apply_grant(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    grant: &VerifiedGrant,
) -> Result<(), StoreError> {
    engine.consent.recheck_mail();
    let Subject::Person(person) = &grant.subject else { return Ok(()) };

    let should_accept = match grant.chat {
        Some(ChatLevel::Open) => true,
        Some(ChatLevel::Blocked) => {
            crate::agents::tasks::endings::on_person_blocked(engine, cx, person)?;
            false
        }
        Some(ChatLevel::Muted) | None => return Ok(()),
    };
    match contacts::of_person(cx.tx, person, cx.wall())? {
        Some(row) if should_accept => accept(engine, cx, &row),
        Some(row) => decline(engine, cx, &row),
        None => Ok(()),
    }
}

/// Stores the request's text as the sender's first chat message. A damaged request is declined.
fn accept(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    row: &ContactRow,
) -> Result<(), StoreError> {
    let Some((at, said)) = request_text(cx.tx, row)? else { return decline(engine, cx, row) };
    close_request(cx, row)?;
    if let Ok(id) = Ulid::parse(said.message_id.as_str())
        && lines::get(cx.tx, &id)?.is_none()
    {
        let line = NewChatMessage {
            files: Vec::new(),
            id,
            room: RoomKey::Dm(row.person.clone()),
            person: row.person.clone(),
            device: row.device,
            label: engine.realm.label_of(&row.device),
            agent: None,
            direction: Direction::In,
            text: said.texts().collect(),
            thread: None,
            notice: false,
            truncated: false,
            state: None,
            at: at.min(cx.wall()),
        };
        let Ok(permit) = line.permit(engine, cx)? else { return decline(engine, cx, row) };
        chats::append_message(engine, cx, permit)?;
    }
    let receipt = Receipt::of(row.id, ReceiptStage::Delivered);
    receipts::send(engine, cx, &row.device, &receipt)
}

/// Declines a request, and notifies the sender unless they have left.
pub(super) fn decline(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    row: &ContactRow,
) -> Result<(), StoreError> {
    close_request(cx, row)?;
    receipts::send(engine, cx, &row.device, &Receipt::rejected(row.id, Code::Declined))
}

fn close_request(cx: &mut TurnContext<'_, '_>, row: &ContactRow) -> Result<(), StoreError> {
    contacts::delete(cx.tx, row)?;
    notices::ack_request_notice(cx, &row.id)
}

/// Returns a request's text and time; `None` if it is damaged.
fn request_text(
    view: &StoreReader<'_>,
    row: &ContactRow,
) -> Result<Option<(Ms, Message)>, StoreError> {
    let Some((envelope, payload)) = contacts::contents(view, row)? else { return Ok(None) };
    let said: Option<MessagePayload> = json::decode(&payload).ok();
    let sent_at = envelope.get("ts").and_then(Value::as_u64).map(Ms);
    Ok(sent_at.zip(said.map(|said| said.message)))
}

/// Returns a request's text; `None` if it is damaged.
pub(super) fn load_request_text(
    view: &StoreReader<'_>,
    row: &ContactRow,
) -> Result<Option<String>, StoreError> {
    Ok(request_text(view, row)?.map(|(_, said)| said.texts().collect()))
}

/// Sends a contact request to each of a person's devices, and grants them chat so that their answer
/// is accepted.
///
/// Errors: `invalid_state` for a blocked person; `rate_limited` while the last request is
/// unanswered, past the daily limit, or past the chat rate limit. Nothing is written then.
pub(crate) fn send(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    person: &PersonId,
    text: &str,
) -> CallResult<Ulid> {
    let own_person = engine.active_member()?.me.person.clone();
    let now = cx.wall();
    if relation_and_policy(&engine.realm, cx.tx, &own_person, person, now)?.1.chat
        == EffectiveChat::Blocked
    {
        return Err(CallError::refused(
            Code::InvalidState,
            "you have blocked this person; unblock them first",
        ));
    }
    check_pace(cx, person)?;
    let subject = Subject::Person(person.clone());
    let current_levels = grants::current_levels(cx, &subject)?;
    let grant = match current_levels.chat {
        Some(_) => None,
        None => {
            let levels = Levels { chat: Some(ChatLevel::Open), ..current_levels };
            Some(grants::sign_replacement_grant(engine, cx, &subject, levels)?)
        }
    };
    let room = RoomKey::Dm(person.clone());
    let draft =
        ChatMessageDraft { files: &[], room: &room, text, thread: None, agent: None, asks: true };
    let id = cx.ulid();
    let line = chats::write(engine, cx, id, &draft)?.id;
    contacts::record_request(cx.tx, person, &line, now)?;
    match grant {
        // This also accepts a request from that person.
        Some(grant) if contacts::of_person(cx.tx, person, now)?.is_some() => {
            grants::store_and_announce(engine, cx, &grant)?;
        }
        // Send no card, because the receiver would drop a stranger's card. Spec: §6.9
        Some(grant) => grants::store_and_sync(engine, cx, &grant)?,
        None => {}
    }
    Ok(line)
}

/// Enforces one open request per person and the daily limit. A time recorded while the clock was
/// ahead does not count.
fn check_pace(cx: &TurnContext<'_, '_>, person: &PersonId) -> CallResult<()> {
    let now = cx.wall();
    if let Some(last) = contacts::unanswered_request_time(cx.tx, person)?
        && last <= now
        && now.since(last) < TTL_MS
    {
        return Err(Refusal::rate_limited(last.plus(TTL_MS).since(now)).into());
    }
    let start_of_day = Ms(now.0 - now.0 % DAY_MS);
    if contacts::count_requested_since(cx.tx, person, start_of_day, now)? >= REQUESTS_PER_DAY {
        return Err(Refusal::rate_limited(start_of_day.plus(DAY_MS).since(now)).into());
    }
    Ok(())
}

const DAY_MS: u64 = 86_400_000;
