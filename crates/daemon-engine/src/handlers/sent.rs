//! `sent.list`: lists a session's messages to agents, or only the unanswered ones. Specific to this
//! implementation.
//! Spec: §8.4, §15.10

use messaging_core::code::Code;
use messaging_core::ids::SessionAddress;
use messaging_core::peer_text::PeerText;
use messaging_core::stage::Stage;
use messaging_ipc::methods::held::HeldOutcome;
use messaging_ipc::methods::inbox::{ListSent, OneSent, OutboxState, SentItem, SentPage};
use messaging_ipc::shapes::Waiting;
use messaging_store::StoreError;

use super::{HandlerResponse, HandlerResult, IpcCallContext};
use crate::agents::exchanges;
use crate::clients::views;
use crate::engine::DaemonEngine;
use crate::store::mail_copies;
use crate::store::outbox::OutboxFilter;
use crate::store::sent::{self, SentRow};
use crate::store::{held, held_sends, sent_text, withdrawals};
use crate::transport::outbox;
use crate::turn::ctx::TurnContext;

/// Returns one page of sent messages, newest first.
pub(super) fn list(
    _: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: ListSent,
) -> HandlerResult<SentPage> {
    let session = call.session()?.id;
    let limit = params.limit.as_usize();
    let before_cursor = params.before.as_ref().map(|cursor| (cursor.at, &cursor.id));
    // One extra row shows whether there is another page.
    let mut rows = match &params.id_suffix {
        Some(suffix) => {
            sent::with_id_suffix(cx.tx, session, &suffix.as_str().to_ascii_uppercase(), limit + 1)?
        }
        None => sent::page(cx.tx, session, params.unanswered, before_cursor, limit + 1)?,
    };
    let has_more = rows.len() > limit;
    rows.truncate(limit);
    let mut items = Vec::with_capacity(rows.len());
    for row in rows {
        items.extend(to_sent_item(cx, row)?);
    }
    Ok(HandlerResponse::Now(SentPage { items, more: has_more }))
}

/// `outbox.status`: returns whether a mail or chat message still awaits the relay's
/// acknowledgement, whether the relay deferred it, and whether its recipient approved it.
pub(super) fn outbox_status(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: OneSent,
) -> HandlerResult<OutboxState> {
    let pending = outbox::is_pending(&engine.link, cx, &params.id)?;
    let deferral = outbox::current_deferral(cx, &params.id)?;
    let mut state = OutboxState {
        pending,
        waiting: deferral,
        delay: None,
        approved: sent::was_approved(cx.tx, &params.id)?,
        held_for: None,
        refused_here: false,
        answer_is_late: false,
        denied: false,
        withdrawn: false,
        discarded: false,
    };
    if let Some(row) = mail_copies::message(cx.tx, &params.id)? {
        // The recipient's refusal also confirms that the relay had the message.
        state.refused_here = row.code == Some(Code::Refused)
            && row
                .history
                .iter()
                .all(|step| matches!(step.stage, Stage::Accepted | Stage::Rejected));
        state.withdrawn =
            row.code == Some(Code::Forbidden) && !withdrawals::list(cx.tx, &row.id)?.is_empty();
        state.answer_is_late = exchanges::announced_delay(cx.tx, &row)?.is_some();
        state.denied = exchanges::was_denied(cx.tx, &row)?;
        if held::by_id(cx.tx, &params.id)?.is_some_and(|held| held.judged_in.is_none()) {
            state.held_for = row
                .to_agent
                .map(|agent| SessionAddress::new(&row.to_person, &agent, &row.to_label));
        }
    }
    if let Some(held) = held_sends::record(cx.tx, &params.id)? {
        state.discarded = held.outcome == Some(HeldOutcome::Discarded);
        if held.outcome.is_none() {
            state.waiting = Some(Waiting::FOR_PERSON);
            state.held_for = SessionAddress::parse(&held.summary.to).ok();
        }
    }
    state.delay = engine.outbox.delays.most_serious_cause(cx.tx, OutboxFilter::Of(&params.id))?;
    if pending && state.delay.is_none() {
        state.delay = engine
            .outbox
            .delays
            .most_serious_cause(cx.tx, OutboxFilter::All)?
            .filter(|delay| delay.stops_all());
    }
    Ok(HandlerResponse::Now(state))
}

/// Converts a sent row to a list item. Returns `None` unless it was sent to an agent.
fn to_sent_item(cx: &TurnContext<'_, '_>, row: SentRow) -> Result<Option<SentItem>, StoreError> {
    let Some(agent) = &row.to_agent else { return Ok(None) };
    let preview = sent_text::get(cx.tx, &row.id)?.map(|message| views::preview(&message));
    Ok(Some(SentItem {
        id: row.id,
        to: SessionAddress::new(&row.to_person, agent, &row.to_label),
        message_id: row.message_id,
        context_id: PeerText::new(row.context_id),
        task_id: row.task_id,
        reply_to: row.reply_to,
        preview: preview.map(PeerText::new),
        stage: row.stage,
        code: row.code,
        waiting: outbox::current_deferral(cx, &row.id)?,
        stage_at: row.history.last().map_or(row.ts, |step| step.at),
        at: row.ts,
        exp: row.exp,
    }))
}
