//! Lets one approval cover a conversation: ten follow-ups within an hour, each in a guarded turn.
//! Spec: §11 "Guarded turns"
//!
//! The access rules and the judge still admit each follow-up.

use messaging_core::consent::ConsentClass;
use messaging_core::ids::Ulid;
use messaging_ipc::exchange::{AllowedConversation, FOLLOW_UP_MS, FOLLOW_UPS};
use messaging_ipc::shapes::Approved;
use messaging_store::{StoreError, StoreReader};

use super::{addresses, exchanges};
use crate::clients::views;
use crate::engine::DaemonEngine;
use crate::realm::EnvelopeRecipient;
use crate::store::follow_ups::{self, AllowedConversationRow};
use crate::store::inbox::{self, InboxRow, ItemEvent};
use crate::store::{sent, sessions};
use crate::turn::ctx::TurnContext;

/// Records whether the approval of a waiting request covers follow-ups. Returns whether the request can have any.
pub(crate) fn allow(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    request: &Ulid,
    are_allowed: bool,
) -> Result<bool, StoreError> {
    let waiting = exchanges::list(engine, cx)?
        .into_iter()
        .find(|exchange| exchange.id == *request && exchange.offers_follow_ups);
    let Some(exchange) = waiting else { return Ok(false) };
    let session = sessions::by_name(cx.tx, &exchange.session)?;
    let Some((session, agent)) = session.zip(exchange.peer.agent) else { return Ok(false) };

    if are_allowed && engine.waiters.budget_for_conversation(session.id, cx.mono()) {
        engine.presence.mark_changed();
    }
    let row = AllowedConversationRow {
        request: *request,
        session: session.id,
        person: exchange.peer.person,
        device: exchange.peer.device,
        agent,
        remaining: if are_allowed { FOLLOW_UPS } else { 0 },
        at: cx.wall(),
    };
    follow_ups::put(cx.tx, &row).map(|()| true)
}

/// Returns the earlier message of another person, if `item` replies to the agent's answer to it, from the same device and address.
pub(crate) fn earlier_message(
    view: &StoreReader<'_>,
    item: &InboxRow,
) -> Result<Option<Ulid>, StoreError> {
    let (Some(answer), None, Some(ConsentClass::Guarded | ConsentClass::Trusted)) =
        (item.reply_to, item.task_id, item.consent)
    else {
        return Ok(None);
    };
    let answer = sent::get(view, &answer)?.filter(|answer| {
        answer.to_device == item.from_device && answer.to_agent == item.from_agent
    });
    Ok(answer.and_then(|answer| answer.reply_to))
}

/// Whether a terminal's message to `to` replies to the answer of another person's agent. Its recipient then treats it as a question.
pub(crate) fn replies_to_answer(
    engine: &DaemonEngine,
    view: &StoreReader<'_>,
    to: &EnvelopeRecipient,
    reply_to: Option<Ulid>,
) -> Result<bool, StoreError> {
    let Some(answer) = reply_to.map(|id| inbox::by_id(view, &id)).transpose()?.flatten() else {
        return Ok(false);
    };
    Ok(answer.reply_to.is_some()
        && answer.require_reply.is_none()
        && answer.from_agent == to.agent
        && answer.from_device == to.device
        && engine.own_device().is_some_and(|own| own.person != to.person)
        && !addresses::find_recipient_session(engine, view, to)?
            .is_some_and(|known| known.is_terminal()))
}

/// Adds a stored reply to the conversation of the `earlier` message, and approves it if it is a follow-up that is still covered.
pub(crate) fn on_reply_stored(
    cx: &mut TurnContext<'_, '_>,
    item: &InboxRow,
    earlier: &Ulid,
    is_awaited: bool,
) -> Result<(), StoreError> {
    let covers = |row: &AllowedConversationRow| {
        row.is_live(cx.wall())
            && row.session == item.session
            && row.device == item.from_device
            && item.from_agent.as_ref() == Some(&row.agent)
    };
    let Some(mut conversation) = follow_ups::of_item(cx.tx, earlier)?.filter(covers) else {
        return Ok(());
    };
    inbox::apply(cx.tx, &item.id, ItemEvent::JoinedApproval(&conversation.request))?;

    // An answer to the agent's own question wakes it anyway. Nobody has looked at a new attachment.
    if is_awaited || item.require_reply.is_none() || !item.wake_hint || item.attachments > 0 {
        return Ok(());
    }
    conversation.remaining -= 1;
    follow_ups::put(cx.tx, &conversation)?;
    inbox::apply(cx.tx, &item.id, ItemEvent::Approved(Approved::Answer))
}

/// Lists the conversations that are allowed now.
pub(crate) fn list(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
) -> Result<Vec<AllowedConversation>, StoreError> {
    let mut conversations = Vec::new();
    for row in follow_ups::all(cx.tx)? {
        if row.is_live(cx.wall())
            && let Some(device) = engine.realm.device(&row.device)
            && let Some(session) = sessions::get(cx.tx, row.session)?
        {
            let peer = views::peer(&row.person, row.device, &device.label, Some(&row.agent));
            conversations.push(AllowedConversation::new(
                row.request,
                peer,
                session.name,
                row.remaining,
                row.at.plus(FOLLOW_UP_MS),
            ));
        }
    }
    Ok(conversations)
}
