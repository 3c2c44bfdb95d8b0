//! `search` and `conv.find`: find the person's chat messages by their words, id, state or author.
//! Spec: §8.2 `search`, §6.8

use std::cmp::Reverse;

use messaging_ipc::methods::conv::{FindLines, Hits, Search};
use messaging_store::StoreError;

use super::conv::shown_tables;
use super::{HandlerResponse, HandlerResult, IpcCallContext, invalid_field_error};
use crate::engine::DaemonEngine;
use crate::people::chats::{self, ChannelNameCache};
use crate::people::kept_files::KeptFileState;
use crate::store::lines::{self, ChatMessageRow, ChatScanBudget, ChatSelection};
use crate::store::sessions;
use crate::turn::ctx::TurnContext;

/// Finds the chat messages that contain every word of a query, newest first.
pub(super) fn search(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: Search,
) -> HandlerResult<Hits> {
    let tables = shown_tables(engine, call, params.copies)?;
    let room = match &params.conversation {
        Some(room) => Some(chats::resolve_for_reading(&engine.realm, cx.tx, room)?),
        None => None,
    };
    let Some(terms) = chats::fold_query(params.query.as_str()) else {
        return Ok(HandlerResponse::Now(Hits::default()));
    };

    let limit = params.limit.as_usize();
    let mut rows = Vec::new();
    let mut is_incomplete = false;
    for table in tables {
        let (found, has_unscanned) =
            lines::find(cx.tx, *table, &terms, room.as_ref(), limit + 1, ChatScanBudget::ONE_CALL)?;
        rows.extend(found);
        is_incomplete |= has_unscanned;
    }
    rows.sort_by_key(|row| Reverse(row.seq));

    let mut hits = to_hits(&engine.kept_files, cx, rows, limit)?;
    hits.more |= is_incomplete;
    hits.omits_copies = !params.copies && lines::has_copies(cx.tx, room.as_ref())?;
    Ok(HandlerResponse::Now(hits))
}

/// Returns the newest 100 selected chat messages.
pub(super) fn find(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: FindLines,
) -> HandlerResult<Hits> {
    const LIMIT: u32 = 100;

    let selection = match (&params.id_suffix, &params.agent, params.undelivered) {
        (Some(suffix), None, false) => ChatSelection::IdSuffix(suffix.as_str()),
        (None, None, true) => ChatSelection::Undelivered,
        (None, Some(agent), false) => {
            let first_session = sessions::at_address(cx.tx, agent)?.into_iter().min();
            let (Some(session), Some(device)) = (first_session, &engine.home.machine) else {
                return Ok(HandlerResponse::Now(Hits::default()));
            };
            ChatSelection::ByAgent {
                device,
                agent,
                since: sessions::name_held_since(cx.tx, session)?,
            }
        }
        _ => {
            return Err(invalid_field_error(
                "idSuffix",
                "give exactly one of idSuffix, agent and undelivered",
            ));
        }
    };

    let mut hits = to_hits(
        &engine.kept_files,
        cx,
        lines::select(cx.tx, selection, LIMIT + 1)?,
        LIMIT as usize,
    )?;
    for line in hits.hits.iter_mut().filter(|line| line.copied_from.is_none()) {
        chats::set_delivery_reason(cx, line)?;
    }
    Ok(HandlerResponse::Now(hits))
}

fn to_hits(
    kept_files: &KeptFileState,
    cx: &TurnContext<'_, '_>,
    mut rows: Vec<ChatMessageRow>,
    limit: usize,
) -> Result<Hits, StoreError> {
    if rows.iter().any(|row| row.copied_from.is_some()) {
        rows.sort_by_key(|row| Reverse((row.at, row.id)));
    }

    let mut channel_names = ChannelNameCache::default();
    let mut lines = Vec::new();
    for row in rows {
        if let Some(conversation) = channel_names.resolve_room(cx.tx, &row.room)? {
            let expiring_files = kept_files.expiring_files(&row, cx.wall());
            let mut line = chats::to_chat_line(row, conversation);
            line.expiring_files = expiring_files;
            lines.push(line);
        }
    }

    let mut hits = Hits::default();
    (hits.hits, hits.more) = chats::truncate_to_fit(lines.into_iter(), limit);
    Ok(hits)
}
