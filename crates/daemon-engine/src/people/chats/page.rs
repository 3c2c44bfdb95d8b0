//! Builds one page of a chat for `conv.read`.
//! Spec: §8.2 "Chats", §6.8 "Linked devices"

use messaging_core::ids::Ulid;
use messaging_core::limits::TTL_MS;
use messaging_core::time::Ms;
use messaging_ipc::line::LINE_BYTES;
use messaging_ipc::methods::conv::{ChatPage, PageCursor, Read};
use messaging_ipc::scalars::Room;
use messaging_ipc::shapes::{ChatLine, Direction, LineState};
use messaging_store::{StoreError, StoreReader};

use super::view::to_excerpt;
use super::{set_delivery_reason, to_chat_line};
use crate::engine::DaemonEngine;
use crate::people::{history, notices};
use crate::store::lines::{self, ChatMessageRow, ChatPageStart, ChatTable};
use crate::store::rooms::{self, RoomKey};
use crate::store::{kv, stalled};
use crate::turn::ctx::TurnContext;

/// How long a connected relay may take to accept a message before that counts as queued.
const RELAY_ANSWER_MS: u64 = 1_000;

/// The default page size.
const LINES: usize = 50;
/// The maximum size of the chat messages in one response, in bytes.
const PAGE_BYTES: usize = LINE_BYTES - 65_536;

/// Returns a page of a room, or of the thread with this first message.
pub(crate) fn read_page(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    (room, key): (&Room, &RoomKey),
    thread: Option<&Ulid>,
    params: &Read,
) -> Result<ChatPage, StoreError> {
    let limit = params.limit.map_or(LINES, |limit| limit.as_usize());
    // One extra row shows whether there is another page.
    let row_limit = u32::try_from(limit).unwrap_or(u32::MAX).saturating_add(1);
    // A client that polls with `after` must get every new message, however old its time.
    let by_time = params.by_time
        || (params.copies && params.after.is_none() && lines::has_copies(cx.tx, Some(key))?);
    let tables = ChatTable::shown(params.copies);
    let load = |start| {
        if by_time {
            lines::page_by_time(cx.tx, tables, key, thread, start, row_limit)
        } else {
            lines::page(cx.tx, tables, key, thread, start, row_limit)
        }
    };

    let mut start = match (&params.before, &params.after) {
        (_, Some(PageCursor::Line(seq))) => ChatPageStart::After(*seq),
        (Some(PageCursor::Line(seq)), _) => ChatPageStart::Before(*seq),
        _ => ChatPageStart::Before(u64::MAX),
    };
    let mut rows = match start {
        // A page by time starts at a message, which `after` then excludes.
        ChatPageStart::After(seq) if by_time => {
            let from = ChatPageStart::After(seq.saturating_sub(1));
            let rows = lines::page_by_time(cx.tx, tables, key, thread, from, row_limit + 1)?;
            rows.into_iter().filter(|row| row.seq != seq).collect()
        }
        _ => load(start)?,
    };
    let first_unread = if params.from_unread { first_unread(cx.tx, key)? } else { None };
    let skipped = first_unread.filter(|seq| rows.iter().take(limit).all(|row| row.seq != *seq));
    if let Some(seq) = skipped {
        start = ChatPageStart::After(seq.saturating_sub(1));
        rows = load(start)?;
    }

    let cursor = params.copies.then(|| rooms::read_up_to(cx.tx, key)).transpose()?;

    let shown: Result<Vec<_>, _> =
        rows.into_iter().map(|row| describe_row(engine, cx, room, cursor, row)).collect();
    let (mut lines, more) = truncate_to_fit(shown?.into_iter(), limit);
    if matches!(start, ChatPageStart::Before(_)) {
        lines.reverse();
    }

    let mut page = ChatPage::new(room.clone(), lines, more);
    page.newer = skipped.is_some();
    if !params.copies {
        page.omitted_copies =
            Some(lines::count_copies(cx.tx, key, thread)?).filter(|count| *count > 0);
        return Ok(page);
    }

    if cx.wall().since(Ms(kv::get_number(cx.tx, kv::RETURNED_AT)?)) < TTL_MS {
        page.offline_since = Some(Ms(kv::get_number(cx.tx, kv::OFFLINE_SINCE)?));
    }
    page.deleted = lines::deleted_from(cx.tx, key)?;
    if let (RoomKey::Dm(person), Some(own)) = (key, engine.own_device())
        && *person != own.person
    {
        page.unlinked = history::undecided_labels(engine, cx.tx)?;
    }
    Ok(page)
}

/// Returns the sequence number of a room's first unread message or copy.
fn first_unread(view: &StoreReader<'_>, room: &RoomKey) -> Result<Option<u64>, StoreError> {
    let original = lines::earliest_unread(view, ChatTable::Originals, room)?;
    let copy = lines::earliest_unread(view, ChatTable::Copies, room)?;
    Ok(original.into_iter().chain(copy).min_by_key(|row| (row.at, row.id)).map(|row| row.seq))
}

/// Converts a row. With the room's read `cursor`, adds the members that only the person's clients get.
fn describe_row(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    room: &Room,
    cursor: Option<u64>,
    row: ChatMessageRow,
) -> Result<ChatLine, StoreError> {
    let key = row.room.clone();
    let is_unread = cursor.is_some_and(|cursor| row.is_unread(cursor));
    let is_late = row.is_late;
    let expiring_files = engine.kept_files.expiring_files(&row, cx.wall());
    let mut line = to_chat_line(row, room.clone());
    line.late = is_late;
    line.expiring_files = expiring_files;
    if line.copied_from.is_none() {
        set_delivery_reason(cx, &mut line)?;
    }
    if cursor.is_none() {
        return Ok(line);
    }

    let channel = match room {
        Room::Channel(name) => Some(name),
        Room::Dm(_) => None,
    };
    line.unread = is_unread;
    let grace_ms = if engine.link.accepts_mail() { RELAY_ANSWER_MS } else { 0 };
    line.queued = line.state == Some(LineState::Sent)
        && stalled::is_chat_message_queued(cx.tx, &line.id, cx.wall().minus(grace_ms))?;
    for file in &line.files {
        line.upload_failed |= notices::has_upload_failed(cx.tx, file.id)?;
    }
    line.mentions_you = line.direction == Direction::In
        && notices::mentions_person(engine, channel, line.text.as_untrusted());
    if let Some(thread) = line.thread {
        // A sender chooses the thread's id, which may be that of a message in another room.
        let first = lines::with_id(cx.tx, ChatTable::BOTH, &thread)?
            .into_iter()
            .find(|row| row.room == key);
        line.quote = first.map(|row| Box::new(to_excerpt(row, room.clone())));
    }
    Ok(line)
}

/// Returns the first `limit` messages, or fewer if they do not fit one response, and whether any
/// were omitted.
pub(crate) fn truncate_to_fit(
    lines: impl Iterator<Item = ChatLine>,
    limit: usize,
) -> (Vec<ChatLine>, bool) {
    let mut bytes_left = PAGE_BYTES;
    let mut page_lines = Vec::new();
    for line in lines {
        let bytes = messaging_ipc::line::print(&line).len();
        if page_lines.len() == limit || (bytes > bytes_left && !page_lines.is_empty()) {
            return (page_lines, true);
        }
        bytes_left = bytes_left.saturating_sub(bytes);
        page_lines.push(line);
    }
    (page_lines, false)
}
