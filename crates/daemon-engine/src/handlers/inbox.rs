//! `inbox.*`.
//! Spec: §8.2 "inbox.list"

use messaging_core::code::Code;
use messaging_core::ids::Ulid;
use messaging_core::receipt::ReceiptStage;
use messaging_ipc::error::Reason;
use messaging_ipc::methods::inbox::{
    Ack, AckStage, Acked, GetItem, InboxEntry, InboxPage, ListItems,
};
use messaging_ipc::shapes::A2aObject;
use messaging_store::{StoreError, StoreReader};
use serde_json::Value;

use super::{HandlerResponse, HandlerResult, IpcCallContext};
use crate::access::reading::ReadingItem;
use crate::access::{self, Permit};
use crate::clients::views;
use crate::engine::DaemonEngine;
use crate::people::chats::closing;
use crate::store::inbox::{self, InboxRow, ItemEvent};
use crate::store::sessions::SessionRow;
use crate::transport::receipts;
use crate::turn::ctx::{CallError, CallResult, TurnContext};

/// Returns one page of the inbox, newest first.
pub(super) fn list(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: ListItems,
) -> HandlerResult<InboxPage> {
    let session = call.session()?.id;
    let limit = params.limit.as_usize();
    let before_cursor = params.before.as_ref().map(|cursor| (cursor.at, &cursor.id));
    // One extra row shows whether there is another page.
    let mut rows = match &params.id_suffix {
        Some(suffix) => {
            inbox::with_id_suffix(cx.tx, session, &suffix.as_str().to_ascii_uppercase(), limit + 1)?
        }
        None if params.by_writing => {
            inbox::page_by_writing(cx.tx, session, params.unread_only, before_cursor, limit + 1)?
        }
        None => inbox::page(cx.tx, session, params.unread_only, before_cursor, limit + 1)?,
    };
    let has_more = rows.len() > limit;
    rows.truncate(limit);

    // A model reads the previews that its shell prints. Its server only polls here, and acknowledges what it shows.
    if engine.ipc.is_agents_command(call.conn()) {
        for row in &rows {
            record_fetch(engine, cx, &row.id)?;
        }
    }
    Ok(HandlerResponse::Now(InboxPage {
        items: views::readable_items(engine, cx, &rows)?,
        unread: inbox::count_unread(cx.tx, session)?,
        more: has_more,
    }))
}

/// Returns an item without changing its stage or sending a receipt.
pub(super) fn get(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: GetItem,
) -> HandlerResult<InboxEntry> {
    let row =
        load_session_item(cx.tx, call.session()?, &params.id)?.ok_or_else(unknown_item_error)?;
    let row = access::decide(&engine.rules(cx), cx, ReadingItem(&row))??;
    let message = if params.message { Some(message(cx.tx, &row)?) } else { None };
    let item = views::to_inbox_item(&row);
    if params.message {
        record_fetch(engine, cx, &params.id)?;
    }
    let files_arriving = engine.kept_files.is_arriving(&params.id, cx.wall());
    Ok(HandlerResponse::Now(InboxEntry { item, message, files_arriving }))
}

/// Makes it too late to withdraw an item. On a full disk that is noted in memory, so that it can still be read.
pub(super) fn record_fetch(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    id: &Ulid,
) -> Result<(), StoreError> {
    if engine.store_health.is_failing() {
        engine.store_health.unrecorded_fetches.insert(*id);
        return Ok(());
    }
    inbox::apply(cx.tx, id, ItemEvent::Fetched)
}

/// Advances items to a stage. If any id is unknown, nothing changes. Items that have already
/// reached the stage are skipped.
pub(super) fn ack(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: Ack,
) -> HandlerResult<Acked> {
    let session = call.session()?;
    let mut rows = Vec::new();
    for id in &params.ids {
        let row = load_session_item(cx.tx, session, id)?.ok_or_else(unknown_item_error)?;
        access::decide(&engine.rules(cx), cx, ReadingItem(&row))??;
        rows.push(row);
    }
    let stage = match params.stage {
        AckStage::HandedToAgent => ReceiptStage::HandedToAgent,
        AckStage::Read => ReceiptStage::Read,
    };
    let mut acked_items = Vec::new();
    for row in rows {
        // Reload the row, so that an id listed twice advances only once.
        let row = load_session_item(cx.tx, session, &row.id)?.unwrap_or(row);
        if receipts::advance_item_stage(engine, cx, session, &row, stage)? {
            acked_items.push(row.id);
            if stage == ReceiptStage::Read {
                closing::on_item_read(engine, cx, &row)?;
            }
        }
    }
    Ok(HandlerResponse::Now(Acked { acked: acked_items }))
}

/// Loads an item if it is in this session's inbox.
pub(super) fn load_session_item(
    view: &StoreReader<'_>,
    session: &SessionRow,
    id: &Ulid,
) -> Result<Option<InboxRow>, StoreError> {
    Ok(inbox::by_id(view, id)?.filter(|row| row.session == session.id))
}

/// Loads an item's A2A message, with its provenance.
pub(super) fn message(
    view: &StoreReader<'_>,
    row: &Permit<'_, &InboxRow>,
) -> CallResult<A2aObject> {
    match inbox::message(view, row)? {
        Some(Value::Object(members)) => Ok(A2aObject::new(members)),
        _ => Err(StoreError::Corrupt.into()),
    }
}

fn unknown_item_error() -> CallError {
    CallError::refused(Code::NotFound, "no such item in this session's inbox")
}

/// Tells an agent why a message that it may know of is no longer in its inbox.
pub(super) fn check_not_taken_away(
    view: &StoreReader<'_>,
    session: &SessionRow,
    id: &Ulid,
) -> CallResult<()> {
    match inbox::by_id(view, id)?
        .filter(|item| item.session != session.id && item.session_name == session.name)
    {
        Some(item) if item.state.is_declined => {
            Err(CallError::with_reason(Code::NotFound, Reason::RequestEnded))
        }
        Some(item) if item.state.withheld.is_some() => {
            Err(CallError::with_reason(Code::NotFound, Reason::RequestWithheld))
        }
        _ => Ok(()),
    }
}
