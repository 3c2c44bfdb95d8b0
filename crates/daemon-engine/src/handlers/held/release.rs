//! Sends, edits or discards a held message for the person.
//! Spec: §11 "Held messages"

use messaging_core::code::Code;
use messaging_core::ids::{SessionName, Ulid};
use messaging_core::stage::Stage;
use messaging_core::task::TaskState;
use messaging_ipc::methods::consent::{
    Answer, AnswerPreview, AnswerRequest, Answered, RequestKind,
};
use messaging_ipc::methods::folders::{HeldTeam, TeamFolder};
use messaging_ipc::methods::held::{DraftBasis, HeldOutcome};
use messaging_ipc::methods::msg::Send;
use messaging_ipc::scalars::Target;
use messaging_ipc::shapes::TaskRole;
use messaging_store::StoreError;

use super::{ReservedIds, describe_readers};
use crate::access::holding::Readers;
use crate::agents::held_messages;
use crate::clients::sessions::mailbox;
use crate::clients::subscriptions;
use crate::engine::DaemonEngine;
use crate::handlers::request::delivered;
use crate::handlers::{IpcCallContext, answer, msg, task};
use crate::people::notices;
use crate::store::held_sends::{self, HeldCall, HeldSend};
use crate::store::inbox::{self, InboxRow, ItemEvent};
use crate::store::sessions::{self, SessionRow};
use crate::store::{channels, sent, tasks, team_folders};
use crate::turn::ctx::{CallError, CallResult, TurnContext};

pub(in crate::handlers) fn preview(
    engine: &DaemonEngine,
    held: HeldSend,
    answer: Answer,
) -> CallResult<AnswerPreview> {
    check_answer(answer, false)?;
    let verb = if answer == Answer::Once { "Send" } else { "Discard" };
    let recipient = &held.summary.recipient;
    let sentence = match (held.is_draft(), answer, held.answers) {
        (true, Answer::Once, _) => format!("Send this draft to {recipient}."),
        (true, ..) => format!("Discard this draft. The question from {recipient} keeps waiting."),
        (false, Answer::Decline, Some(_)) => {
            format!(
                "Discard the message from {} to {recipient}. A question or task that it leaves unanswered is denied.",
                held.agent
            )
        }
        (false, ..) => format!("{verb} the message from {} to {recipient}.", held.agent),
    };
    Ok(AnswerPreview {
        kind: if held.summary.new_task.is_some() {
            RequestKind::Task
        } else {
            RequestKind::Message
        },
        sentence,
        from: notices::notice_sender(&engine.realm, &engine.active_member()?.me.person),
        agent: Some(held.agent),
        to: None,
        count: 1,
    })
}

fn check_answer(answer: Answer, has_option: bool) -> CallResult<()> {
    if has_option || !matches!(answer, Answer::Once | Answer::Decline) {
        return Err(CallError::refused(
            Code::InvalidRequest,
            "this is your own agent's message: allow or deny it by its id, with no option",
        ));
    }
    Ok(())
}

/// Applies `request.answer` to a held message.
pub(in crate::handlers) fn answer(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    held: HeldSend,
    params: &AnswerRequest,
) -> CallResult<Answered> {
    check_answer(params.answer, params.all || params.act || params.redacted)?;
    let id = held.id;
    let author = held.session;
    let held_call = held_sends::call(cx.tx, &id)?;

    if params.answer == Answer::Once {
        check_caller(engine, call, &held_call)?;
        call.refuse_secrets(cx)?;
        release(engine, cx, call, held, params.text.as_deref())?;
    } else {
        let request = request_to_settle(&held, &held_call);
        subscriptions::emit_agent_event(&engine.ipc, cx, &held.agent);
        held_messages::finish(cx, held, HeldOutcome::Discarded, None)?;
        settle_request(engine, cx, request, Answer::Decline)?;
    }
    engine.approvals.close_confirmations(cx, author);
    Ok(Answered { answered: vec![id], undelivered: Default::default() })
}

fn check_caller(
    engine: &DaemonEngine,
    call: &IpcCallContext,
    held_call: &HeldCall,
) -> CallResult<()> {
    if matches!(held_call, HeldCall::Draft { basis: DraftBasis::PrivateWork, .. })
        && engine.ipc.person_input_source(call.conn()).is_none()
    {
        let words = "this draft saw your conversations or uncommitted changes, so it must be sent from a terminal or a paired browser";
        return Err(CallError::refused(Code::Forbidden, words));
    }
    Ok(())
}

/// Sends a message that the person has seen, or else only their own `text`. One that fails keeps waiting, so that
/// its text is not lost.
pub(in crate::handlers) fn release(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    mut held: HeldSend,
    text: Option<&str>,
) -> CallResult<()> {
    let mut held_call = held_sends::call(cx.tx, &held.id)?;
    check_channel_unchanged(engine, cx, &mut held, &held_call)?;
    let mut is_edited = false;
    if let Some(text) = text {
        let edited = held_call.with_only_text(text).ok_or_else(|| {
            CallError::refused(Code::InvalidRequest, "a worker's result cannot be edited")
        })?;
        is_edited = edited.readable_text() != held_call.readable_text();
        held_call = edited;
    }

    let request = request_to_settle(&held, &held_call);
    make_call(engine, cx, call, &held, &held_call)?;
    if let HeldTeam { outside: Some(path), adds_folder: true, .. } = held.summary.team.clone() {
        team_folders::add(cx.tx, TeamFolder { path, below: false })?;
        engine.presence.mark_changed();
    }
    subscriptions::emit_agent_event(&engine.ipc, cx, &held.agent);
    if is_edited {
        held_messages::finish(cx, held, HeldOutcome::Edited, Some(&held_call))?;
    } else {
        held_sends::delete(cx.tx, &held.id)?;
        notices::ack_request_notice(cx, &held.id)?;
    }
    Ok(settle_request(engine, cx, request, Answer::Once)?)
}

/// Refuses once if a channel has other members than the person was shown, and shows the new ones from then on.
fn check_channel_unchanged(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    held: &mut HeldSend,
    held_call: &HeldCall,
) -> CallResult<()> {
    if let HeldCall::Send(send) = held_call
        && let Target::Channel(name) = &send.to
        && let Some(channel) = channels::by_local_name(cx.tx, name)?
    {
        let readers = describe_readers(&engine.realm, cx.tx, Readers::Channel(&channel.record.id))?;
        if readers != held.summary.recipient {
            held.summary.recipient = readers;
            held_sends::put(cx.tx, held, Some(held_call))?;
            let words = "the channel's members have changed, so look at the message again";
            return Err(CallError::refused(Code::InvalidState, words));
        }
    }
    Ok(())
}

/// Returns the request whose wait depends on a held message. A draft and a report of progress leave it open.
fn request_to_settle(held: &HeldSend, held_call: &HeldCall) -> Option<Ulid> {
    match held_call {
        HeldCall::Send(_) | HeldCall::TaskUpdates(_) => held.answers,
        HeldCall::TaskUpdate(update)
            if update.state.is_some_and(|state| state != TaskState::Working) =>
        {
            held.answers
        }
        HeldCall::TaskUpdate(_) | HeldCall::Draft { .. } => None,
    }
}

/// Ends the wait of a request once the person has decided about the last of its held answers.
fn settle_request(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    request: Option<Ulid>,
    answer: Answer,
) -> Result<(), StoreError> {
    let Some(item) = request.map(|id| inbox::by_id(cx.tx, &id)).transpose()?.flatten() else {
        return Ok(());
    };
    if !held_sends::answers_to(cx.tx, &item.id)?.is_empty() {
        return Ok(());
    }

    let is_open = match item.task_id {
        Some(_) => item.task_ended.is_none(),
        None => item.require_reply.is_some() && sent::answers_to(cx.tx, &item.id)?.is_empty(),
    };
    if answer == Answer::Decline && is_open {
        delivered::deny(engine, cx, &item.id)?;
    } else if answer == Answer::Once && !is_open && item.state.withheld.is_some() {
        // It stays out of the new conversation, which has nothing left to answer.
        inbox::apply(cx.tx, &item.id, ItemEvent::Released)?;
        inbox::apply(cx.tx, &item.id, ItemEvent::Advanced(Stage::Read, cx.now.wall))?;
        notices::ack_request_notice(cx, &item.id)?;
    }
    Ok(())
}

/// Makes a held call as its agent, whose window or conversation may have changed meanwhile.
fn make_call(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    held: &HeldSend,
    held_call: &HeldCall,
) -> CallResult<()> {
    let as_agent = |session: Option<SessionRow>| IpcCallContext {
        reply: call.reply.clone(),
        session,
        access: call.access,
        credential: None,
        released: Some(ReservedIds { envelope: held.id, task: held.summary.new_task }),
    };
    let answered = held.answers.map(|id| inbox::by_id(cx.tx, &id)).transpose()?.flatten();

    match held_call {
        HeldCall::Send(send) => {
            let author = author_of(cx, held, send, answered.as_ref())?;
            // A session can reply only to what it has, so it gets the question for this one call.
            if let Some(item) = &answered {
                inbox::apply(cx.tx, &item.id, ItemEvent::Moved(author.id))?;
            }
            let result = msg::send(engine, cx, &as_agent(Some(author.clone())), (**send).clone());
            if let Some(item) = &answered {
                inbox::apply(cx.tx, &item.id, ItemEvent::Moved(item.session))?;
            }
            result?;
            hand_on_new_task(cx, held, &author)
        }
        HeldCall::TaskUpdate(update) => {
            let request = answered.ok_or(StoreError::Corrupt)?;
            if held_sends::answers_to(cx.tx, &request.id)?
                .first()
                .is_some_and(|first| first.id != held.id)
            {
                let words = "an earlier report of this task waits; allow or deny that first";
                return Err(CallError::refused(Code::InvalidState, words));
            }
            let executor = sessions::get(cx.tx, request.session)?;
            task::update(engine, cx, &as_agent(executor), (**update).clone()).map(drop)
        }
        HeldCall::TaskUpdates(updates) => {
            let executor = as_agent(sessions::get(cx.tx, held.session)?);
            updates.iter().try_for_each(|update| {
                task::update(engine, cx, &executor, update.clone()).map(drop)
            })
        }
        HeldCall::Draft { text, .. } => {
            answer::send_answer(engine, cx, &held.answers.ok_or(StoreError::Corrupt)?, text)
                .map(drop)
        }
    }
}

/// Returns the session that sends a held message: its author, unless the task or question that it continues has moved
/// to another window.
fn author_of(
    cx: &TurnContext<'_, '_>,
    held: &HeldSend,
    send: &Send,
    answered: Option<&InboxRow>,
) -> CallResult<SessionRow> {
    let task =
        send.task_id.map(|id| tasks::get(cx.tx, &id, TaskRole::Requester)).transpose()?.flatten();
    let answered = answered.filter(|item| item.state.withheld.is_none());
    let session =
        task.map(|task| task.session).or(answered.map(|item| item.session)).unwrap_or(held.session);
    sessions::get(cx.tx, session)?.ok_or_else(|| {
        CallError::refused(Code::UnknownSession, "the agent that wrote this has ended")
    })
}

/// Gives the task of an author that has ended to the window that has its address now, or else to the person.
fn hand_on_new_task(
    cx: &mut TurnContext<'_, '_>,
    held: &HeldSend,
    author: &SessionRow,
) -> CallResult<()> {
    let (Some(id), Some(_)) = (held.summary.new_task, author.closed_at) else {
        return Ok(());
    };
    let mut heir =
        if author.tree.is_worker { None } else { sessions::by_name(cx.tx, &author.name)? };
    if heir.is_none() {
        mailbox::reserve(cx)?;
        heir = sessions::by_name(cx.tx, &SessionName::parse(mailbox::NAME)?)?;
    }
    if let Some((task, heir)) = tasks::get(cx.tx, &id, TaskRole::Requester)?.zip(heir) {
        tasks::move_to_session(cx.tx, &task, heir.id)?;
    }
    Ok(())
}
