//! Sends a chat message: seals its copies, then stores the message, copies and envelopes together.
//! Spec: §6.8 "Wire"

use std::collections::BTreeSet;

use messaging_core::channel::ChannelRecord;
use messaging_core::code::{Code, Failure};
use messaging_core::conv::{ChannelConv, ChannelOp, Conv};
use messaging_core::envelope::SealedType;
use messaging_core::file::{self, StoredFile};
use messaging_core::ids::{PersonId, SessionName, Ulid};
use messaging_core::jcs;
use messaging_core::limits::TTL_MS;
use messaging_core::time::Ms;
use messaging_ipc::error::{Reason, Refusal};
use messaging_ipc::shapes::{Direction, LineState};
use messaging_store::{StoreError, StoreReader};
use serde_json::{Map, Value, json};

use super::{MemberListHint, NewChatMessage, append_local, delivery, order};
use crate::access::outgoing::{OutgoingContent, Sealing};
use crate::access::{self, Permit};
use crate::engine::DaemonEngine;
use crate::people::chats::local_names::unambiguous_channel;
use crate::realm::EnvelopeRecipient;
use crate::store::channels;
use crate::store::copies::{self, ChatCopyRow, ChatCopyState};
use crate::store::lines::ChatMessageRow;
use crate::store::rooms::RoomKey;
use crate::transport::outbound::{self, SealedOutboxEnvelope, UnsealedEnvelope};
use crate::transport::outbox;
use crate::turn::ctx::{CallResult, TurnContext};

/// An outgoing chat message from the person or one of their agents.
pub(crate) struct ChatMessageDraft<'a> {
    pub(crate) room: &'a RoomKey,
    pub(crate) text: &'a str,
    pub(crate) files: &'a [StoredFile],
    /// The first message of its thread.
    pub(crate) thread: Option<Ulid>,
    /// The authoring session, or `None` if the person is the author.
    pub(crate) agent: Option<&'a SessionName>,
    /// Whether the message is a contact request.
    pub(crate) asks: bool,
}

impl ChatMessageDraft<'_> {
    pub(super) fn payload(&self, id: &Ulid, at: Ms, conv: Option<Value>) -> Value {
        let mut payload = payload((id, at), self.text, self.thread.as_ref(), conv);
        payload["message"]["parts"] = file::with_chat_note(self.parts());
        // A contact request allows no further member.
        if self.asks
            && let Some(members) = payload.as_object_mut()
        {
            members.remove("at");
        }
        payload
    }

    fn parts(&self) -> Value {
        let files = self.files.iter().map(|file| Value::from(file.to_part()));
        [json!({"text": self.text})].into_iter().chain(files).collect()
    }

    /// Returns the content that a retry must match: the text alone, or the parts if there are
    /// files.
    pub(crate) fn idempotency_content(&self) -> Value {
        if self.files.is_empty() { self.text.into() } else { file::by_content(self.parts()) }
    }
}

/// Stores a chat message, and sends it to every device in the room.
///
/// Errors: `no_identity`, `not_member`; `not_found` for a deleted channel; `rate_limited` for the
/// agents' rate limit, a device's rate limit or a full outbox; `invalid_state` if every recipient's
/// key is revoked, and `directory_unavailable` if each is withheld. Nothing is written then.
pub(crate) fn write(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    id: Ulid,
    draft: &ChatMessageDraft<'_>,
) -> CallResult<ChatMessageRow> {
    let active_member = engine.active_member()?;
    let own_person = active_member.me.person.clone();
    let device = active_member.me.machine;
    let label = active_member.me.label.clone();

    let (mut targets, conv) = match draft.room {
        RoomKey::Dm(person) => {
            let conversation_metadata =
                draft.asks.then(|| jcs::to_value(&Conv::Request {})).transpose()?;
            (recipient_devices(engine, [person]), conversation_metadata)
        }
        RoomKey::Channel(channel) => {
            let channel_row = channels::get(cx.tx, channel)?
                .ok_or(Failure::new(Code::NotFound, "the channel is gone"))?;
            unambiguous_channel(engine, cx, &channel_row.local)?;
            let conv = channel_post_metadata(cx.tx, &channel_row.record)?;
            (recipient_devices(engine, &channel_row.record.persons), Some(conv))
        }
    };
    // A channel's other members send their posts to a device that is not confirmed, so only `me` is kept from it.
    if matches!(draft.room, RoomKey::Dm(_)) {
        targets.retain(|to| to.person != own_person || engine.realm.is_confirmed(&to.device));
    }
    let other_persons: BTreeSet<PersonId> = targets
        .iter()
        .map(|to| &to.person)
        .filter(|person| **person != own_person)
        .cloned()
        .collect();
    if !other_persons.is_empty() && targets.iter().all(|to| engine.realm.is_key_revoked(&to.device))
    {
        return Err(Reason::KeyRevoked.refusal(Code::InvalidState).into());
    }

    if !targets.is_empty() && targets.iter().all(|to| engine.realm.lacks_companion(&to.person)) {
        return Err(messaging_directory_client::MISSING_COMPANION.into());
    }
    if draft.agent.is_some() {
        let wait = engine.pace.agent_wait_ms(&other_persons, cx.mono());
        if wait > 0 {
            return Err(Refusal::rate_limited(wait).into());
        }
    }
    check_pace(engine, cx, &targets)?;
    // An agent's message is rate limited even if it goes to no other device.
    let is_local_only = draft.agent.is_some() && targets.is_empty();
    if is_local_only {
        let wait = engine.pace.device_wait_ms([&device], cx.mono());
        if wait > 0 {
            return Err(Refusal::rate_limited(wait).into());
        }
        engine.pace.count(device, cx.mono());
    }

    let at = order::after_newest(cx.tx, draft.room, cx.wall())?;
    let payload = draft.payload(&id, at, conv);
    let copies = seal(engine, cx, Some(draft.room), draft.agent, &payload, targets)?;
    if draft.agent.is_some() {
        for person in &other_persons {
            engine.pace.count_agents(person, cx.mono());
        }
    }

    let to_oneself = matches!(draft.room, RoomKey::Dm(person) if *person == own_person);
    let row = append_local(
        engine,
        cx,
        NewChatMessage {
            id,
            room: draft.room.clone(),
            person: own_person,
            device,
            label: Some(label),
            agent: draft.agent.cloned(),
            // An agent's message to its own person is unread for them.
            direction: if to_oneself && draft.agent.is_some() {
                Direction::In
            } else {
                Direction::Out
            },
            text: draft.text.to_owned(),
            files: draft.files.to_vec(),
            thread: draft.thread,
            notice: false,
            truncated: false,
            state: (!other_persons.is_empty()).then_some(LineState::Sent),
            at,
        },
    )?;
    // A contact request is never renewed.
    if !draft.asks {
        super::resend::track_message(cx.tx, &copies, at)?;
    }
    send(engine, cx, &id, copies)?;
    Ok(row)
}

/// Returns these persons' current devices, except this one.
pub(crate) fn recipient_devices<'p>(
    engine: &DaemonEngine,
    persons: impl IntoIterator<Item = &'p PersonId>,
) -> Vec<EnvelopeRecipient> {
    let own_device_id = engine.home.machine;
    persons
        .into_iter()
        .flat_map(|person| engine.realm.devices_of(person))
        .filter(|member| Some(member.machine) != own_device_id)
        .map(|member| EnvelopeRecipient::of(member, None))
        .collect()
}

/// Checks that one more envelope may be sent to each of these devices now.
///
/// Errors: `rate_limited`, with the retry delay.
pub(super) fn check_pace(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    targets: &[EnvelopeRecipient],
) -> CallResult<()> {
    if targets.is_empty() {
        return Ok(());
    }
    let wait_ms = engine.pace.device_wait_ms(targets.iter().map(|to| &to.device), cx.mono());
    if wait_ms > 0 {
        return Err(Refusal::rate_limited(wait_ms).into());
    }
    outbox::check_open(&engine.link, cx.tx)
}

/// Builds the metadata of a message in a channel.
pub(super) fn channel_post_metadata(
    view: &StoreReader<'_>,
    record: &ChannelRecord,
) -> CallResult<Value> {
    let conv = ChannelConv { id: record.id, name: record.name.clone(), op: ChannelOp::Post };
    Ok(MemberListHint::of(view, &conv.op, record, false)?.add_to(&Conv::Channel(conv))?)
}

/// Builds the payload for one device.
pub(super) fn payload(
    (id, at): (&Ulid, Ms),
    text: &str,
    thread: Option<&Ulid>,
    conv: Option<Value>,
) -> Value {
    let mut message = Map::new();
    message.insert("messageId".into(), id.as_str().into());
    message.insert("role".into(), "ROLE_USER".into());
    message.insert("parts".into(), json!([{ "text": text }]));
    if let Some(thread) = thread {
        message.insert("contextId".into(), thread.as_str().into());
    }
    let mut payload = Map::new();
    payload.insert("kind".into(), "message".into());
    payload.insert("message".into(), Value::Object(message));
    payload.insert("at".into(), at.0.into());
    if let Some(conv) = conv {
        payload.insert("conv".into(), conv);
    }
    Value::Object(payload)
}

/// A sealed envelope for one device, or the error from sealing it.
pub(super) struct SealedChatCopy {
    pub(super) to: EnvelopeRecipient,
    pub(super) sealed: Result<SealedOutboxEnvelope, Code>,
}

/// Seals a payload for each device, and writes nothing. A device with an unusable key fails only its own copy.
///
/// `room` is that of a chat message, and `None` for a change of a channel.
pub(super) fn seal(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    room: Option<&RoomKey>,
    agent: Option<&SessionName>,
    payload: &Value,
    targets: Vec<EnvelopeRecipient>,
) -> CallResult<Vec<SealedChatCopy>> {
    let mut copies = Vec::new();
    for to in targets {
        let envelope = UnsealedEnvelope {
            kind: SealedType::Message,
            from_agent: agent,
            to: &to,
            reply_to: None,
            payload,
            at: cx.wall(),
        };
        let permit = match room {
            Some(room) => access::decide(
                &engine.rules(cx),
                cx,
                Sealing { content: OutgoingContent::Chat { room, agent }, envelope },
            )??,
            None => Permit::for_protocol(cx, envelope),
        };
        let sealed = outbound::seal_envelope(engine, cx, &permit).map_err(|failure| failure.code);
        copies.push(SealedChatCopy { sealed, to });
    }
    Ok(copies)
}

/// Queues the copies of a chat message or channel change, and records them for delivery tracking.
pub(super) fn send(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    line: &Ulid,
    copies: Vec<SealedChatCopy>,
) -> Result<(), StoreError> {
    let mut failed_persons = BTreeSet::new();
    for SealedChatCopy { to, sealed } in copies {
        let (envelope, state, code, exp) = match &sealed {
            Ok(sealed) => (sealed.id, ChatCopyState::Sent, None, sealed.exp),
            Err(code) => {
                failed_persons.insert(to.person.clone());
                (cx.ulid(), ChatCopyState::Rejected, Some(*code), cx.wall().plus(TTL_MS))
            }
        };
        let row = ChatCopyRow {
            envelope,
            line: *line,
            person: to.person.clone(),
            device: to.device,
            state,
            code,
            exp,
        };
        copies::insert(cx.tx, &row)?;
        queue(engine, cx, &to, sealed)?;
    }
    for person in failed_persons {
        delivery::reevaluate_message(engine, cx, line, &person)?;
    }
    Ok(())
}

/// Queues copies without tracking their delivery.
pub(super) fn send_unrecorded(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    copies: Vec<SealedChatCopy>,
) -> Result<(), StoreError> {
    for SealedChatCopy { to, sealed } in copies {
        queue(engine, cx, &to, sealed)?;
    }
    Ok(())
}

fn queue(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    to: &EnvelopeRecipient,
    sealed: Result<SealedOutboxEnvelope, Code>,
) -> Result<(), StoreError> {
    engine.pace.count(to.device, cx.mono());
    match sealed {
        Ok(sealed) => outbound::queue(engine, cx, &sealed),
        Err(_) => Ok(()),
    }
}
