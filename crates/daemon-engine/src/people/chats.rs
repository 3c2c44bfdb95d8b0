//! Stores and numbers the person's chat messages, and notifies subscribers.
//! Spec: §6.8 "Transcript", "Order and read state"
//!
//! `post` writes a message and its copies, `delivery` tracks the copies, `channels` changes
//! channels, and `view` builds results. Incoming messages arrive through `inbound`.

mod changes;
mod channels;
pub(crate) mod closing;
pub(crate) mod deletion;
mod delivery;
mod fold;
pub(crate) mod local_names;
mod naming;
pub(crate) mod order;
mod page;
mod post;
mod rate_limit;
mod repair;
pub(crate) mod resend;
pub(crate) mod retention;
mod view;
pub(crate) mod withdrawal;

use messaging_core::code::Code;
use messaging_core::file::StoredFile;
use messaging_core::ids::{Label, MachineId, PersonId, SessionName, Ulid};
use messaging_core::jcs;
use messaging_core::time::Ms;
use messaging_ipc::event::{ConvChange, Event};
use messaging_ipc::shapes::{Direction, LineState};
use messaging_store::{StoreError, StoreReader};
use serde_json::{Value, json};

use crate::access::chats::StoringChatMessage;
use crate::access::{self, AccessResult, Permit};
use crate::agents::news;
use crate::clients::ipc::IpcConnections;
use crate::clients::subscriptions;
use crate::engine::DaemonEngine;
use crate::people::notices;
use crate::store::lines::{self, ChatMessageRow, ChatTable};
use crate::store::rooms::RoomKey;
use crate::store::tombstones;
use crate::turn::ctx::TurnContext;

pub(crate) use channels::{
    apply_remote_op, create, invite, leave, purge_deleted_messages, remove, remove_departed_person,
    send_channels_to_device,
};
pub(crate) use delivery::{
    advance_copy_stage, apply_receipt, expire, on_copy_deferred, on_device_removed,
    set_delivery_reason,
};
pub(crate) use fold::{fold_message, fold_query, reindex_next_batch};
pub(crate) use naming::name;
pub(crate) use page::{read_page, truncate_to_fit};
pub(crate) use post::{ChatMessageDraft, recipient_devices, write};
pub(crate) use rate_limit::ChatRateLimits;
pub(crate) use repair::{MemberListHint, repair};
pub(crate) use view::{
    ChannelNameCache, add_details, addressees, conversation, conversations, resolve_for_reading,
    resolve_for_writing, to_chat_line,
};

/// A chat message that has no sequence number yet.
pub(crate) struct NewChatMessage {
    pub(crate) id: Ulid,
    pub(crate) room: RoomKey,
    pub(crate) person: PersonId,
    pub(crate) device: MachineId,
    pub(crate) label: Option<Label>,
    pub(crate) agent: Option<SessionName>,
    pub(crate) direction: Direction,
    pub(crate) text: String,
    pub(crate) files: Vec<StoredFile>,
    pub(crate) thread: Option<Ulid>,
    /// Whether the daemon itself wrote the message.
    pub(crate) notice: bool,
    pub(crate) truncated: bool,
    pub(crate) state: Option<LineState>,
    pub(crate) at: Ms,
}

impl NewChatMessage {
    /// Asks whether the message may be stored.
    pub(crate) fn permit<'turn>(
        self,
        engine: &DaemonEngine,
        cx: &TurnContext<'turn, '_>,
    ) -> AccessResult<Permit<'turn, ChatMessageRow>, Code> {
        let row = ChatMessageRow {
            id: self.id,
            room: self.room,
            person: self.person,
            device: self.device,
            label: self.label,
            agent: self.agent,
            direction: self.direction,
            text: self.text,
            files: self.files,
            thread: self.thread,
            notice: self.notice,
            truncated: self.truncated,
            state: self.state,
            at: self.at,
            filed_at: cx.wall(),
            seq: 0,
            change_seq: 0,
            read_seq: None,
            refused: Vec::new(),
            copied_from: None,
            is_late: false,
            code: None,
        };
        access::decide(
            &engine.rules(cx),
            cx,
            StoringChatMessage { row, is_backlog: engine.link.catch_up.is_some() },
        )
    }
}

/// Returns the id under which an author's message is stored here.
///
/// If somebody else has used its id, it gets a derived one, so that no member can suppress another's
/// message and a second try still counts as a duplicate.
pub(crate) fn local_id(
    view: &StoreReader<'_>,
    mut id: Ulid,
    author: &PersonId,
    room: &RoomKey,
) -> Result<Ulid, StoreError> {
    let is_authors = |id: &Ulid| -> Result<bool, StoreError> {
        Ok(lines::get(view, id)?.is_some_and(|row| row.person == *author && row.room == *room)
            || tombstones::get(view, id, author)?.is_some())
    };

    while !is_authors(&id)? {
        let derived = derive_id(&json!([id, author, room.to_string()]))?;
        // The other message may have been deleted since.
        if lines::get(view, &id)?.is_none() && !is_authors(&derived)? {
            break;
        }
        id = derived;
    }
    Ok(id)
}

/// Returns an id that every device computes alike from the same facts.
fn derive_id(facts: &Value) -> Result<Ulid, StoreError> {
    let hash = jcs::canonical(facts).or(Err(StoreError::Other))?.hash();
    Ok(Ulid::from_parts(Ms(0), *hash.to_bytes().first_chunk().ok_or(StoreError::Other)?))
}

/// Appends a message or a note that was written on this device, which no rule refuses.
fn append_local(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    new: NewChatMessage,
) -> Result<ChatMessageRow, StoreError> {
    let permit = new.permit(engine, cx)?.or(Err(StoreError::Other))?;
    append_message(engine, cx, permit)
}

/// Appends a chat message to its conversation, and notifies subscribers.
pub(crate) fn append_message(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    mut row: Permit<'_, ChatMessageRow>,
) -> Result<ChatMessageRow, StoreError> {
    // A linked device's copy may have come first, and have been read.
    let copies = lines::with_id(cx.tx, &[ChatTable::Copies], &row.id)?;
    let is_read = copies.iter().any(|copy| {
        copy.person == row.person
            && copy.room == row.room
            && copy.text == row.text
            && copy.read_seq.is_some()
    });
    row.set_seq(lines::next_seq(cx.tx)?, is_read);
    lines::insert(cx.tx, &row, &fold_message(&row))?;
    if row.seq.is_multiple_of(BOUND_EVERY) {
        retention::measure(engine, cx, &row.person)?;
    }
    emit_message_change(&engine.ipc, cx, &row)?;

    // A muted sender's message is stored without a notification. Spec: §6.9
    if !row.notice && !engine.rules(cx).is_muted(&row.person)? {
        news::on_chat_message_stored(engine, cx, &row)?;
        if row.direction == Direction::In && !is_read {
            notices::record_chat_notice(engine, cx, &row.id, row.room.clone(), &row.person)?;
        }
    }
    Ok(row.clone())
}

/// Sends a chat message's latest change to the subscribers.
fn emit_message_change(
    ipc: &IpcConnections,
    cx: &mut TurnContext<'_, '_>,
    row: &ChatMessageRow,
) -> Result<(), StoreError> {
    if let Some(event) = build_change_event(&mut ChannelNameCache::default(), cx, row)? {
        subscriptions::emit_conversation_event(ipc, cx, &event);
    }
    Ok(())
}

/// Builds the event for a chat message's latest change. Returns `None` if its channel was deleted.
pub(crate) fn build_change_event(
    names: &mut ChannelNameCache,
    cx: &TurnContext<'_, '_>,
    row: &ChatMessageRow,
) -> Result<Option<Event>, StoreError> {
    let Some(conversation) = names.resolve_room(cx.tx, &row.room)? else { return Ok(None) };
    let change = if row.notice {
        ConvChange::Channel
    } else if row.change_seq == row.seq {
        ConvChange::Line
    } else {
        ConvChange::State
    };
    Ok(Some(Event::Conv {
        conversation,
        id: Some(row.id),
        person: row.person.clone(),
        seq: row.change_seq,
        change,
        deleted: None,
    }))
}

/// A person's messages are measured once per this many messages, because counting scans all of a
/// person's messages. It is prime, because receipts and read marks take numbers in between.
const BOUND_EVERY: u64 = 61;
