//! `mail.*`: searches and exports all of the person's messages. These methods are specific to this
//! implementation.
//! Spec: §8.2

use messaging_ipc::methods::archive::{ExportMail, HeldPage, MailHits, SearchMail};

use super::{HandlerResponse, HandlerResult, IpcCallContext, invalid_field_error};
use crate::agents::archive;
use crate::engine::DaemonEngine;
use crate::store::archive::{ArchiveCursor, ArchiveFilter, ids_with_replies};
use crate::turn::ctx::{CallResult, TurnContext};

/// Finds mail that this device's agents received or sent.
pub(super) fn search(
    _: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: SearchMail,
) -> HandlerResult<MailHits> {
    let start_cursor = parse_cursor(params.cursor.as_ref().map(|cursor| cursor.as_str()))?;
    if params.query.as_str().trim().is_empty() {
        return Err(invalid_field_error("query", "expected at least one word"));
    }
    // A channel contains only chat messages, which `search` finds.
    let filter = archive::build_filter(cx.tx, params.with.as_ref(), params.since)?;
    let Some(filter) = filter.filter(|filter| filter.channel.is_none()) else {
        return Ok(HandlerResponse::Now(MailHits { hits: Vec::new(), cursor: None }));
    };
    let limit = params.limit.as_usize();
    let hits = archive::search(cx.tx, params.query.as_str(), &filter, start_cursor, limit)?;
    Ok(HandlerResponse::Now(hits))
}

/// Exports all mail and chat messages, page by page.
pub(super) fn export(
    _: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: ExportMail,
) -> HandlerResult<HeldPage> {
    let start_cursor = parse_cursor(params.cursor.as_ref().map(|cursor| cursor.as_str()))?;
    let Some(filter) = archive::build_filter(cx.tx, params.with.as_ref(), params.since)? else {
        return Ok(HandlerResponse::Now(HeldPage::default()));
    };
    let ids = params.questions.as_ref().map(|ids| ids_with_replies(cx.tx, ids)).transpose()?;
    let filter = ArchiveFilter { ids: ids.as_deref(), ..filter };
    let page = archive::page(cx.tx, &filter, start_cursor, params.limit.as_usize(), params.copies)?;
    Ok(HandlerResponse::Now(page))
}

fn parse_cursor(cursor: Option<&str>) -> CallResult<Option<ArchiveCursor>> {
    let invalid_cursor_error = || invalid_field_error("cursor", "invalid cursor for a mail search");
    cursor.map(|cursor| archive::decode_cursor(cursor).ok_or_else(invalid_cursor_error)).transpose()
}
