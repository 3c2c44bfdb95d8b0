//! `item.read`.
//! Spec: §8.2 "item.read"

use messaging_core::code::Code;
use messaging_core::ids::SessionAddress;
use messaging_core::receipt::ReceiptStage;
use messaging_ipc::methods::inbox::{ItemRead, ReadItem};
use messaging_ipc::shapes::{InboxItem, InboxStage, StageAt};

use super::{HandlerResponse, HandlerResult, IpcCallContext, inbox};
use crate::access;
use crate::access::reading::ReadingItem;
use crate::agents::tasks::view;
use crate::clients::views;
use crate::engine::DaemonEngine;
use crate::people::chats::closing;
use crate::store::mail_copies;
use crate::store::{exchanges, held_sends, sent_text};
use crate::transport::{outbox, receipts};
use crate::turn::ctx::{CallError, TurnContext};

/// Reads one item. A received item is marked as read, and a sent one is returned with its delivery
/// stage.
pub(super) fn read(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: ReadItem,
) -> HandlerResult<ItemRead> {
    let session = call.session()?;
    if let Some(row) = inbox::load_session_item(cx.tx, session, &params.id)? {
        let permit = access::decide(&engine.rules(cx), cx, ReadingItem(&row))??;
        let message = inbox::message(cx.tx, &permit)?;
        if receipts::advance_item_stage(engine, cx, session, &row, ReceiptStage::Read)? {
            closing::on_item_read(engine, cx, &row)?;
        }

        return Ok(HandlerResponse::Now(ItemRead::Received {
            item: InboxItem { stage: InboxStage::Read, ..views::to_inbox_item(&permit) },
            message,
        }));
    }
    inbox::check_not_taken_away(cx.tx, session, &params.id)?;
    if let Some(held) = held_sends::record(cx.tx, &params.id)?
        .filter(|held| held.session == session.id && !held.is_draft())
        && let Some((stage, code, waiting)) = held.delivery()
    {
        let history = vec![StageAt { stage, code, at: held.at }];
        let sent = ItemRead::Sent {
            envelope_id: held.id,
            to: held.summary.to,
            stage,
            code,
            waiting,
            history,
            message: None,
        };
        return Ok(HandlerResponse::Now(sent));
    }
    let row =
        mail_copies::message(cx.tx, &params.id)?.filter(|row| row.session == Some(session.id));
    if let Some(row) = &row {
        engine.ipc.watch_request(call.conn(), row.id);
        if row.stage.is_final() {
            exchanges::set_outcome_read(cx.tx, &row.id)?;
        }
    }
    match row.as_ref().and_then(|row| Some((row, row.to_agent.as_ref()?))) {
        Some((row, agent)) => Ok(HandlerResponse::Now(ItemRead::Sent {
            envelope_id: row.id,
            to: SessionAddress::new(&row.to_person, agent, &row.to_label).to_string(),
            stage: row.stage,
            code: row.code,
            waiting: outbox::current_deferral(cx, &row.id)?,
            history: views::stage_history(row),
            message: match sent_text::get(cx.tx, &row.id)? {
                Some(message) => Some(view::to_a2a_object(&message)?),
                None => None,
            },
        })),
        None => Err(CallError::refused(
            Code::NotFound,
            "no such item in this session's inbox or outbox",
        )),
    }
}
