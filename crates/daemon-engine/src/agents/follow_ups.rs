//! Lets one approval cover ten follow-up questions within an hour, each in a guarded turn.
//! Spec: §11 "Guarded turns"
//!
//! A follow-up saves the person from approving every message of a short discussion. It is a text reply to the agent's
//! answer that comes from the same device and address as the approved question, and that asks for an answer or was
//! typed in a terminal. Follow-ups are offered only for an open window with hooks and an enforced guard, because each
//! one has to be guarded.
//!
//! For example, Ada asks Bob's agent "Why is the port 8080?", and Bob allows it with follow-ups at 14:00. Until 15:00,
//! her reply "And in production?" wakes the same conversation without asking Bob, and uses one of the ten. A "Thanks"
//! from her agent asks for nothing, so it uses one of eleven quiet replies, which wake nobody. A new question, a task
//! or a reply with an attachment is not covered.
//!
//! The follow-ups end early if Bob denies the request, blocks or mutes Ada, sets `--ask no`, clears the conversation or
//! restores a backup. They also end if Ada's device is removed or the guard ends a turn, and they do not apply while
//! the window is closed. A later reply counts as a new request, and so does a follow-up that the agent has not read
//! yet.
//!
//! `access::reply` decides whether a reply is covered, `store::request_approvals` stores the counts, and this module
//! uses them up. The other access rules and the judge still check each follow-up.

use messaging_core::ids::Ulid;
use messaging_ipc::exchange::{AllowedConversation, FOLLOW_UP_MS};
use messaging_ipc::shapes::Approved;
use messaging_store::{StoreError, StoreReader, StoreTx};

use super::{addresses, exchanges};
use crate::clients::views;
use crate::engine::DaemonEngine;
use crate::realm::EnvelopeRecipient;

use crate::store::inbox::{self, InboxRow, ItemEvent};
use crate::store::request_approvals::{ReplyRight, RequestApproval};
use crate::store::{request_approvals, sent, sessions};
use crate::turn::ctx::TurnContext;

/// Returns `are_allowed`, or `None` if follow-ups are not offered for this request. If they are allowed, it also resets
/// the agent's wake budget, so that the question and its follow-ups can wake the agent.
pub(crate) fn prepare(
    engine: &mut DaemonEngine,
    cx: &TurnContext<'_, '_>,
    request: &Ulid,
    are_allowed: bool,
) -> Result<Option<bool>, StoreError> {
    let waiting = exchanges::list(engine, cx)?
        .into_iter()
        .find(|exchange| exchange.id == *request && exchange.offers_follow_ups);
    let Some(exchange) = waiting else { return Ok(None) };

    if are_allowed
        && let Some(session) = sessions::by_name(cx.tx, &exchange.session)?
        && engine.waiters.budget_for_conversation(session.id, cx.mono())
    {
        engine.presence.mark_changed();
    }
    Ok(Some(are_allowed))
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

/// Uses up one follow-up or quiet reply of the approval, or one free reply. A follow-up is marked as approved, so that
/// it can wake the agent.
pub(crate) fn use_reply_right(
    tx: &mut StoreTx<'_>,
    item: &InboxRow,
    right: &ReplyRight,
) -> Result<(), StoreError> {
    let approval = match right.clone() {
        ReplyRight::Awaited | ReplyRight::Free => {
            if let Some(answered) = &item.reply_to {
                sent::add_unapproved_replies(tx, answered, 1)?;
            }
            return Ok(());
        }
        ReplyRight::Quiet(approval) => {
            RequestApproval { quiet_replies: approval.quiet_replies - 1, ..approval }
        }
        ReplyRight::FollowUp(approval) => {
            inbox::apply(tx, &item.id, ItemEvent::Approved(Approved::Answer))?;
            RequestApproval { follow_ups: approval.follow_ups - 1, ..approval }
        }
    };
    request_approvals::put(tx, &approval)?;
    inbox::apply(tx, &item.id, ItemEvent::JoinedApproval(&approval.request))
}

/// Lists the approvals that can still accept a follow-up: some are left, the hour is not over, the asker's device is
/// current, and the approved conversation is open.
pub(crate) fn list(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
) -> Result<Vec<AllowedConversation>, StoreError> {
    let mut conversations = Vec::new();
    for row in request_approvals::running(cx.tx, cx.wall())? {
        if row.follow_ups > 0
            && row.covers_replies(cx.wall())
            && let Some(device) = engine.realm.device(&row.device)
            && let Some(session) = sessions::by_name(cx.tx, &row.address)?
            && row.conversation == crate::store::conversations::open(cx.tx, &session)?
        {
            let peer = views::peer(&row.person, row.device, &device.label, Some(&row.agent));
            conversations.push(AllowedConversation::new(
                row.request,
                peer,
                session.name,
                row.follow_ups,
                row.at.plus(FOLLOW_UP_MS),
            ));
        }
    }
    Ok(conversations)
}
