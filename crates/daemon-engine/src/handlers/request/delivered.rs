//! Allows or denies a request that has already reached an inbox.
//! Spec: §6.9 "Enforcement"

use messaging_core::code::Code;
use messaging_core::consent::ConsentClass;
use messaging_core::ids::Ulid;
use messaging_core::stage::Stage;
use messaging_core::task::TaskState;
use messaging_ipc::methods::consent::Answer;
use messaging_ipc::shapes::{Approved, HoldCause};
use messaging_store::StoreError;

use crate::access::holding::DENIAL_MS;
use crate::access::reading::was_taken_up;
use crate::agents::tasks::endings;
use crate::agents::tasks::executor::{self, DAEMON, ExecutorReport};
use crate::agents::{held_messages, stages, withholding};
use crate::clients::subscriptions;
use crate::engine::DaemonEngine;
use crate::handlers::msg::automatic::{self, ReplyKind};
use crate::people::consent::answers::AnsweredRequest;
use crate::people::consent::approval::{AllowedRequest, PersonsAnswer};
use crate::people::notices;
use crate::store::inbox::{InboxRow, ItemEvent, ItemKind};
use crate::store::request_approvals::EndedApprovals;
use crate::store::sessions::SessionRow;
use crate::store::{held, inbox, request_approvals, send_grants, sent, sessions};
use crate::transport::outbox;
use crate::turn::ctx::{CallError, CallResult, TurnContext, split_refusal};

/// Refuses a yes that could have no effect.
pub(super) fn check_answer(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    request: &AnsweredRequest,
    answer: Answer,
    approved: Approved,
) -> CallResult<()> {
    let (AnsweredRequest::Asks { items, rows, .. }, Answer::Once | Answer::Always) =
        (request, answer)
    else {
        return Ok(());
    };
    let rules = engine.rules(cx);
    for item in items {
        if rules.is_blocked(&item.from_person)? {
            return Err(CallError::refused(
                Code::NotFound,
                "the sender of that request is blocked",
            ));
        }
        if rules.was_removed(&item.from_device) && items.len() + rows.len() == 1 {
            return Err(CallError::refused(
                Code::InvalidRequest,
                "the device that sent this was removed, so it can only be denied",
            ));
        }
        if approved != Approved::Act
            && item.consent == Some(ConsentClass::Guarded)
            && sessions::by_name(cx.tx, &item.session_name)?
                .is_some_and(|session| session.is_offer())
        {
            return Err(CallError::refused(
                Code::InvalidRequest,
                crate::access::offered::NEEDS_ACT,
            ));
        }
    }
    Ok(())
}

/// Lets an item wake its agent. Returns why that is not possible.
pub(super) fn allow(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    item: &InboxRow,
    choice: PersonsAnswer,
) -> Result<Option<Code>, StoreError> {
    if engine.rules(cx).was_removed(&item.from_device) {
        return Ok(Some(engine.realm.unknown_device_code()));
    }
    let Some(agent) = sessions::by_name(cx.tx, &item.session_name)? else {
        return Ok(Some(Code::UnknownSession));
    };

    let keeps_class = match item.consent {
        Some(ConsentClass::Own) => true,
        Some(ConsentClass::Trusted) if item.state.withheld == Some(HoldCause::Restored) => {
            engine.rules(cx).class_of(&item.from_person)? == ConsentClass::Trusted
        }
        _ => false,
    };
    inbox::apply(cx.tx, &item.id, ItemEvent::Reopened)?;
    if !keeps_class {
        approve(cx, item, &agent, choice)?;
    }

    if agent.id != item.session {
        withholding::release(engine, cx, item, &agent)?;
    }
    cx.mark_session_changed(item.session);
    subscriptions::emit_agent_event(&engine.ipc, cx, &item.session_name);
    Ok(None)
}

fn approve(
    cx: &mut TurnContext<'_, '_>,
    item: &InboxRow,
    agent: &SessionRow,
    choice: PersonsAnswer,
) -> Result<(), StoreError> {
    let from = item.from_agent.as_ref().ok_or(StoreError::Other)?;
    AllowedRequest {
        id: item.id,
        person: &item.from_person,
        device: item.from_device,
        from,
        to: &agent.name,
    }
    .record(cx)?;
    inbox::apply(cx.tx, &item.id, ItemEvent::TrustLost)?;
    inbox::apply(cx.tx, &item.id, ItemEvent::Approved(choice.approved))
}

/// Denies a request, with the other messages of its task: nothing more of it is read, and no answer leaves.
/// Returns how many of those messages had no answer yet.
pub(in crate::handlers) fn deny(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    request: &Ulid,
) -> Result<u64, StoreError> {
    request_approvals::end(cx.tx, EndedApprovals::Request(request))?;
    engine.consent.recheck_mail();
    // The judge is still reading it.
    if let Some(row) = held::by_id(cx.tx, request)? {
        return crate::people::consent::answers::answer_one(engine, cx, &row, PersonsAnswer::NO)
            .map(|_| 1);
    }

    let mut stopped = 0;
    for item in request_approvals::items(cx.tx, request)? {
        if !item.state.is_declined {
            stopped += u64::from(deny_item(engine, cx, &item, item.id == *request)?);
        }
    }
    Ok(stopped)
}

/// Tells an asker that they get no answer, if the person has discarded the only one.
pub(super) fn deny_if_left_unanswered(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    discarded: &Ulid,
) -> Result<(), StoreError> {
    let Some(question) = sent::get(cx.tx, discarded)?.and_then(|answer| answer.reply_to) else {
        return Ok(());
    };
    let has_answer =
        sent::answers_to(cx.tx, &question)?.iter().any(|answer| !answer.stage.is_final());

    match inbox::by_id(cx.tx, &question)? {
        Some(item) if !has_answer && item.task_id.is_none() && item.require_reply.is_some() => {
            tell_sender_of_failure(engine, cx, &item, endings::DECLINED, ReplyKind::Denial)
        }
        _ => Ok(()),
    }
}

/// Returns whether its sender was still waiting, and is therefore told.
fn deny_item(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    item: &InboxRow,
    is_named: bool,
) -> Result<bool, StoreError> {
    let session = sessions::get(cx.tx, item.session)?.ok_or(StoreError::Corrupt)?;
    let had_held_answer = held_messages::discard_answers(cx, &item.id)?;
    let is_open = match item.task_id {
        Some(_) => item.kind == ItemKind::Task && item.task_ended.is_none(),
        None => {
            (withdraw_answers(engine, cx, item)? || had_held_answer)
                && (is_named || item.require_reply.is_some())
        }
    };

    inbox::apply(cx.tx, &item.id, ItemEvent::ApprovalRevoked)?;
    notices::ack_mail_notice(cx, &item.id)?;
    if is_open || is_named {
        suspend_unseen_sending(cx, item)?;
    }
    if item.state.withheld.is_none() && (session.is_cli() || was_taken_up(cx.tx, item, &session)?) {
        inbox::apply(cx.tx, &item.id, ItemEvent::Declined)?;
        inbox::apply(cx.tx, &item.id, ItemEvent::Advanced(Stage::Read, cx.now.wall))?;
        cx.mark_session_changed(item.session);
        subscriptions::emit_agent_event(&engine.ipc, cx, &item.session_name);
    } else {
        withholding::exclude(engine, cx, item)?;
    }

    let is_its_task = |queued: &Ulid| item.kind == ItemKind::Task && item.task_id == Some(*queued);
    let has_stopped_result = endings::withdraw_results(engine, cx, &item.from_person, is_its_task)?;
    if is_open {
        tell_sender_of_failure(engine, cx, item, endings::DECLINED, ReplyKind::Denial)?;
    }
    Ok(is_open || has_stopped_result)
}

/// Keeps an agent that may have read a denied request from answering it unseen, in a new message.
fn suspend_unseen_sending(cx: &mut TurnContext<'_, '_>, item: &InboxRow) -> Result<(), StoreError> {
    if !inbox::may_be_known(cx.tx, &item.id)? {
        return Ok(());
    }
    let now = cx.wall();
    send_grants::suspend(cx.tx, &item.session_name, &item.from_person, now, now.plus(DENIAL_MS))
}

/// Stops the answers to an item that are still in the outbox. Returns whether its sender still lacks one.
fn withdraw_answers(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    item: &InboxRow,
) -> Result<bool, StoreError> {
    let mut has_left = false;
    let mut has_stopped_one = false;
    for answer in sent::answers_to(cx.tx, &item.id)? {
        if answer.stage == Stage::Accepted && !engine.outbox.is_in_flight(&answer.id) {
            outbox::withdraw(&mut engine.outbox, cx, &answer.id)?;
            stages::advance(engine, cx, &answer.id, Stage::Rejected, Some(Code::Forbidden))?;
            crate::store::news::forget_sent(cx.tx, &answer)?;
            has_stopped_one = true;
        } else {
            has_left |= answer.stage != Stage::Rejected;
        }
    }
    Ok(has_stopped_one || !has_left)
}

/// Fails a delivered request's task, or else replies to it, because its sender would wait for ever.
pub(in crate::handlers) fn tell_sender_of_failure(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    item: &InboxRow,
    notice: &str,
    kind: ReplyKind,
) -> Result<(), StoreError> {
    let text = serde_json::json!([{"text": notice}]);
    let task = item.task_id.map(|id| executor::load_task(cx, &id)).transpose()?.flatten();

    if let Some(task) = task {
        let state = Some((TaskState::Failed, Some(text)));
        let report = ExecutorReport { state, ..ExecutorReport::default() };
        return split_refusal(executor::apply_report(engine, cx, task, report, DAEMON)).map(drop);
    }
    let session = sessions::get(cx.tx, item.session)?.ok_or(StoreError::Corrupt)?;
    split_refusal(automatic::send_reply(engine, cx, &session, item, text, kind)).map(drop)
}
