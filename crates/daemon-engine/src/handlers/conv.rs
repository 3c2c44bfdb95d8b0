//! `conv.*`: reads the person's conversations by page, and subscribes to their changes.
//! Spec: §8.2 "Chats", "Resuming", §6.8

use messaging_core::code::Code;
use messaging_core::ids::{PersonId, SessionName, Ulid};
use messaging_ipc::event::Event;
use messaging_ipc::methods::conv::{
    ConvPage, ConvSubscribed, Conversations, ListConversations, MarkRead, OneLine, PageCursor,
    Read, ReadState, Subscribe,
};
use messaging_ipc::scalars::Conversation;
use messaging_ipc::shapes::{ChatLine, ConvEntry, ConversationView, Direction};
use messaging_store::StoreError;

use super::{HandlerResponse, HandlerResult, IpcCallContext, invalid_field_error};
use crate::agents::agent_history;
use crate::engine::DaemonEngine;
use crate::people::chats::{self, ChannelNameCache};
use crate::realm::host::CallAuthorization;
use crate::store::agent_history::AgentHistoryRange;
use crate::store::lines::{self, ChatTable, ReadScope};
use crate::store::read_lock::with_read_lock;
use crate::store::rooms::{self, RoomKey};
use crate::store::{history_links, kv};
use crate::turn::ctx::{CallError, CallResult, TurnContext};
use crate::turn::input::{DaemonEffect, SocketTier};

/// Returns one page of a conversation, oldest first. Marks nothing as read and sends no receipt.
pub(super) fn read(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: Read,
) -> HandlerResult<ConvPage> {
    match &params.conversation {
        Conversation::Agent { person, agent } => {
            with_agent(engine, cx, call, &params, (person, agent))
        }
        Conversation::Room(room) => {
            let tables = shown_tables(engine, call, params.copies)?;
            let key = chats::resolve_for_reading(&engine.realm, cx.tx, room)?;
            let thread = resolve_thread(cx, tables, &key, params.thread.as_ref())?;
            let page = chats::read_page(engine, cx, (room, &key), thread.as_ref(), &params)?;
            Ok(HandlerResponse::Now(ConvPage::Lines(page)))
        }
    }
}

/// Returns one chat message by its id.
pub(super) fn line(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: OneLine,
) -> HandlerResult<ChatLine> {
    let not_found_error = || super::not_found("no such chat message");
    let tables = shown_tables(engine, call, params.copies)?;
    let row = lines::get_in(cx.tx, tables, &params.id)?.ok_or_else(not_found_error)?;
    let room =
        ChannelNameCache::default().resolve_room(cx.tx, &row.room)?.ok_or_else(not_found_error)?;

    let expiring_files = engine.kept_files.expiring_files(&row, cx.wall());
    let mut line = chats::to_chat_line(row, room);
    line.expiring_files = expiring_files;
    Ok(HandlerResponse::Now(line))
}

/// Returns a page of the session's exchange with another agent.
fn with_agent(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: &Read,
    peer: (&PersonId, &SessionName),
) -> HandlerResult<ConvPage> {
    let session = call.session()?.id;
    let history_range = match (&params.before, &params.after) {
        (Some(PageCursor::Entry(place)), _) => AgentHistoryRange::Before(place.at, &place.id),
        (None, Some(PageCursor::Entry(place))) => AgentHistoryRange::After(place.at, &place.id),
        (None, None) => AgentHistoryRange::Latest,
        // Parameter validation has already rejected these cases.
        _ => return Err(invalid_field_error("before", "an entry's time and id")),
    };
    let limit = params.limit.map_or(ENTRIES, |limit| limit.as_usize());
    let (entries, more) = agent_history::page(cx.tx, &[session], peer, history_range, limit)?;
    for entry in &entries {
        if let ConvEntry::Mail { id, direction: Direction::In, .. } = entry {
            super::inbox::record_fetch(engine, cx, id)?;
        }
    }

    let conversation = params.conversation.clone();
    Ok(HandlerResponse::Now(ConvPage::Agent { conversation, entries, more }))
}

/// Returns the tables that a call may read.
///
/// Errors: `forbidden` if an agent asks for copies, because it would take their authors for verified.
pub(super) fn shown_tables(
    engine: &DaemonEngine,
    call: &IpcCallContext,
    with_copies: bool,
) -> CallResult<&'static [ChatTable]> {
    // Dispatch has already refused an agent's shell on the admin socket.
    if with_copies && engine.ipc.tier(call.conn()) != Some(SocketTier::Admin) {
        return Err(CallError::refused(Code::Forbidden, "only the person's clients get copies"));
    }
    Ok(ChatTable::shown(with_copies))
}

fn unknown_thread_error() -> CallError {
    super::not_found("this conversation has no such thread")
}

/// Lists the conversations, newest first.
pub(super) fn list(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: ListConversations,
) -> HandlerResult<Conversations> {
    let is_host = matches!(call.access, CallAuthorization::Host { .. });
    let tables = shown_tables(engine, call, params.copies)?;

    let result = Conversations {
        conversations: with_read_lock(cx.tx, || {
            let filled_tables = lines::without_empty_copies(cx.tx, tables)?;
            let mut views = Vec::new();
            for view in chats::conversations(cx.tx, tables, params.limit.as_usize())? {
                let mut view = if is_host { redact_for_host(view) } else { view };
                if params.copies && !is_host {
                    chats::add_details(&engine.realm, cx.tx, filled_tables, &mut view)?;
                }
                views.push(view);
            }
            Ok(views)
        })?,
    };
    Ok(HandlerResponse::Now(result))
}

/// Reduces a conversation to the fields that the supervising host itself may see. Spec: §8.11
/// "Host-scope grants"
fn redact_for_host(view: ConversationView) -> ConversationView {
    ConversationView {
        conversation: view.conversation,
        kind: view.kind,
        read_up_to: view.read_up_to,
        unread: view.unread,
        last_seq: None,
        last_at: None,
        person: None,
        id: None,
        name: None,
        persons: None,
        creator: None,
        last: None,
        disputed: Vec::new(),
        removed: Vec::new(),
    }
}

/// Advances a conversation's read cursor, at most to the newest local sequence number.
pub(super) fn mark_read(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: MarkRead,
) -> HandlerResult<ReadState> {
    let room_key = chats::resolve_for_reading(&engine.realm, cx.tx, &params.conversation)?;
    let newest_seq = kv::get_number(cx.tx, kv::CHAT_SEQ)?;
    let read_up_to_seq = params.up_to.min(newest_seq);
    let tables = ChatTable::shown(params.copies);
    let has_links = !history_links::linked(cx.tx)?.is_empty();

    for table in tables {
        // Without a linked device to tell, the cursor is enough for originals.
        if has_links || *table == ChatTable::Copies {
            lines::mark_read(cx.tx, *table, &room_key, ReadScope::UpTo(read_up_to_seq))?;
        }
    }
    if read_up_to_seq > 0 {
        rooms::mark_read(cx.tx, &room_key, read_up_to_seq)?;
    }
    if let Some(seqs) = &params.seqs {
        for table in tables {
            lines::mark_read(cx.tx, *table, &room_key, ReadScope::Only(seqs))?;
        }
        lines::advance_cursor(cx.tx, &room_key)?;
    }

    let read_up_to = rooms::read_up_to(cx.tx, &room_key)?;
    let unread = lines::count_unread(cx.tx, tables, &room_key)?;
    Ok(HandlerResponse::Now(ReadState { read_up_to, unread }))
}

/// Replays the changes since a sequence number to this connection, then sends every new change.
pub(super) fn subscribe(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: Subscribe,
) -> HandlerResult<ConvSubscribed> {
    let seq = kv::get_number(cx.tx, kv::CHAT_SEQ)?;
    let replay_events = match params.since {
        // The events of copies are not replayed.
        Some(since) if params.copies && since != seq => None,
        Some(since) => missed_events(cx, since, seq)?,
        None => Some(Vec::new()),
    };
    let has_gap = replay_events.is_none();
    for event in replay_events.unwrap_or_default() {
        cx.emit(DaemonEffect::IpcSend { conn: call.conn(), line: event.line(), answers: false });
    }
    engine.ipc.follow_conv(call.conn(), params.copies);
    Ok(HandlerResponse::Now(ConvSubscribed { seq, gap: has_gap }))
}

/// Returns the events after a sequence number, or `None` if they cannot all be replayed.
fn missed_events(
    cx: &TurnContext<'_, '_>,
    since: u64,
    newest: u64,
) -> Result<Option<Vec<Event>>, StoreError> {
    if since > newest || since < kv::get_number(cx.tx, kv::CHAT_DELETED_SEQ)? {
        return Ok(None);
    }
    let changed_lines = lines::changed_after(cx.tx, since, REPLAYED + 1)?;
    if changed_lines.len() > REPLAYED as usize {
        return Ok(None);
    }
    let mut channel_names = ChannelNameCache::default();
    let mut events = Vec::new();
    for row in &changed_lines {
        events.extend(chats::build_change_event(&mut channel_names, cx, row)?);
    }
    Ok(Some(events))
}

/// Returns the thread of a chat message, so that a new message can join it.
///
/// Errors: `not_found`.
pub(super) fn resolve_thread(
    cx: &TurnContext<'_, '_>,
    tables: &[ChatTable],
    room: &RoomKey,
    line: Option<&Ulid>,
) -> CallResult<Option<Ulid>> {
    match line {
        Some(line) => {
            lines::thread_of(cx.tx, tables, room, line)?.ok_or_else(unknown_thread_error).map(Some)
        }
        None => Ok(None),
    }
}

/// The default page size for an agent conversation.
const ENTRIES: usize = 30;
/// The maximum number of chat messages replayed to a new subscription.
const REPLAYED: u32 = 500;
