//! `request.*`.
//! Spec: §6.9 "Holds", §8.2 "Consent"

use messaging_core::code::Code;
use messaging_core::ids::Ulid;
use messaging_core::json;
use messaging_core::task::TaskState;
use messaging_ipc::latest;
use messaging_ipc::params::consent::{Answer, AnswerRequest, GetRequest};
use messaging_ipc::results::request::{AnswerPreview, RequestText};
use messaging_ipc::shapes::{Approved, TypedIn};
use messaging_store::{StoreError, StoreReader};

use super::msg::automatic;
use super::{HandlerResponse, HandlerResult, IpcCallContext, exposure};
use crate::access::Permit;
use crate::agents::guard::as_request;
use crate::agents::tasks::executor::{self, DAEMON, ExecutorReport};
use crate::agents::unapproved;
use crate::clients::views::{readable_content, readable_with_chain, to_inbox_item};
use crate::engine::DaemonEngine;
use crate::events::LogEvent;
use crate::people::consent::{answers, views};
use crate::store::inbox::InboxRow;
use crate::store::{contacts, follow_ups, guard, held, inbox, sessions, suggestions};
use crate::turn::ctx::{CallError, CallResult, TurnContext, split_refusal};
use crate::{inbound, judging};

/// What the sender of a delivered request is told when the person denies it.
pub(super) const DECLINED: &str = "[automatic] The agent's person declined the work.";

/// Lists what awaits the person's answer: held messages and tasks (oldest first), then contact
/// requests, then suggestions.
pub(super) fn list(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: latest::ListRequests,
) -> HandlerResult<latest::Requests> {
    let mut requests = Vec::new();
    for row in held::open(cx.tx, None, cx.wall())? {
        let device = row.device;
        match views::held_request(&engine.realm, row) {
            Some(request) => requests.push(request),
            None => cx.log(LogEvent::HeldDamaged { device }),
        }
    }
    if params.stopped || params.delivered {
        for item in guard::latest_actionable(cx.tx, !params.delivered, cx.wall())?.into_iter().rev()
        {
            if !engine.rules(cx).is_blocked(&item.from_person)? {
                requests.extend(as_request(cx.tx, item)?);
            }
        }
    }
    if params.stopped {
        for item in unapproved::list(engine, cx)? {
            if requests.iter().all(|request| request.id() != item.id) {
                requests.extend(as_request(cx.tx, item)?);
            }
        }
    }
    requests.iter_mut().try_for_each(|request| exposure::add_warning(cx.tx, request))?;
    for row in contacts::open(cx.tx, cx.wall())? {
        let device = row.device;
        match views::contact_request_view(&engine.realm, cx.tx, row)? {
            Some(request) => requests.push(request),
            None => cx.log(LogEvent::HeldDamaged { device }),
        }
    }
    requests.extend(suggestions::all(cx.tx)?.into_iter().map(views::suggestion));
    Ok(HandlerResponse::Now(requests.into()))
}

/// Returns the full text of a message or task that awaits approval.
pub(super) fn get(
    _: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: GetRequest,
) -> HandlerResult<RequestText> {
    let row = held::by_id(cx.tx, &params.id)?
        .filter(|row| row.exp > cx.wall() && row.judged_in.is_none());
    let contents = row.map(|row| held::contents(cx.tx, &row)).transpose()?.flatten();
    let text = match (contents, guard::actionable_by_id(cx.tx, &params.id, cx.wall())?) {
        (Some((_, payload)), _) => readable_content(&payload),
        (None, Some(item)) => {
            let item = Permit::for_person(&item);
            readable_with_chain(
                &inbox::message(cx.tx, &item)?.ok_or(StoreError::Corrupt)?,
                to_inbox_item(&item).chain,
            )
        }
        (None, None) => {
            return Err(super::not_found("no message or task with that id waits for approval"));
        }
    };
    Ok(HandlerResponse::Now(RequestText { text: text.into() }))
}

/// Applies the person's answer.
pub(super) fn answer(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: latest::AnswerRequest,
) -> HandlerResult<latest::Answered> {
    let latest::AnswerRequest { id, answer, all, act, fresh, redacted, .. } = params;
    if fresh.is_some() {
        super::share::require_person(engine, call)?;
        let is_text = |item: &InboxRow| item.task_id.is_none() && item.attachments == 0;
        if !unapproved::list(engine, cx)?.iter().any(|item| item.id == id && is_text(item)) {
            check_held_question(cx.tx, &id)?;
        }
        engine.shares.is_due = true;
    }
    if act && engine.ipc.person_input_source(call.conn()).is_none() {
        let error_message = "this gives the agent your instruction, so it must be typed in a terminal or a paired browser";
        return Err(CallError::refused(Code::Forbidden, error_message));
    }

    let approval_kind = if act { Approved::Act } else { Approved::Answer };
    let request =
        answers::find_answered_request(cx.tx, &id, answer, all, approval_kind, cx.wall())?;
    super::offer::check_answer(engine, cx, &request, answer, approval_kind)?;
    let reaches_window = matches!(answer, Answer::Once | Answer::Always) && fresh.is_none();
    if reaches_window && engine.ipc.person_input_source(call.conn()) != Some(TypedIn::Terminal) {
        exposure::refuse_if_exposed(cx.tx, &request)?;
    }

    if redacted {
        judging::redact_request(cx.tx, &id)?;
    }

    let has_follow_ups = match params.follow_ups {
        Some(are_allowed) => crate::agents::follow_ups::allow(engine, cx, &id, are_allowed)?,
        None => false,
    };
    let answer_result = answers::apply_answer(engine, cx, &id, answer, all, approval_kind, fresh);
    // A refusal undoes no writes.
    if has_follow_ups && !answer_result.as_ref().is_ok_and(|result| result.undelivered.is_empty()) {
        follow_ups::end(cx.tx, |row| row.request == id)?;
    }
    let answer_result = answer_result?;

    if matches!(answer, Answer::Decline | Answer::Block) {
        for id in &answer_result.answered {
            if let Some(denied) = follow_ups::of_item(cx.tx, id)? {
                follow_ups::end(cx.tx, |row| row.request == denied.request)?;
            }
            if let Some(item) = inbox::by_id(cx.tx, id)? {
                tell_sender_of_failure(engine, cx, &item, DECLINED)?;
            }
        }
    }
    Ok(HandlerResponse::Now(answer_result))
}

/// Refuses a fresh answer to anything but text that waits for approval.
pub(super) fn check_held_question(view: &StoreReader<'_>, id: &Ulid) -> CallResult<()> {
    let row = held::by_id(view, id)?.ok_or_else(|| {
        CallError::refused(
            Code::InvalidRequest,
            "only a text message that its agent has not received can get a fresh answer",
        )
    })?;
    let (_, payload) = held::contents(view, &row)?.ok_or(StoreError::Corrupt)?;

    match json::decode(&payload).is_ok_and(|payload| inbound::is_text_message(&payload)) {
        true => Ok(()),
        false => Err(CallError::refused(
            Code::InvalidRequest,
            "a task or a message with attachments cannot get a fresh answer",
        )),
    }
}

/// Fails a delivered request's task, or else replies to it, because its sender would wait for ever.
pub(super) fn tell_sender_of_failure(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    item: &InboxRow,
    notice: &str,
) -> Result<(), StoreError> {
    let text = serde_json::json!([{"text": notice}]);
    let task = item.task_id.map(|id| executor::load_task(cx, &id)).transpose()?.flatten();

    if let Some(task) = task {
        let state = Some((TaskState::Failed, Some(text)));
        let report = ExecutorReport { state, ..ExecutorReport::default() };
        return split_refusal(executor::apply_report(engine, cx, task, report, DAEMON)).map(drop);
    }
    let session = sessions::get(cx.tx, item.session)?.ok_or(StoreError::Corrupt)?;
    split_refusal(automatic::reply(engine, cx, &session, item, text, true)).map(drop)
}

/// Describes the effect of an answer in one sentence, without applying it.
pub(super) fn answer_preview(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: AnswerRequest,
) -> HandlerResult<AnswerPreview> {
    let AnswerRequest { id, answer, all } = params;
    let answer_target =
        answers::find_answered_request(cx.tx, &id, answer, all, Approved::Answer, cx.wall())?;
    super::offer::check_answer(engine, cx, &answer_target, answer, Approved::Answer)?;
    if let answers::AnsweredRequest::Asks { person, .. } = &answer_target {
        answers::check_answer_to_own(engine, person, answer, false)?;
    }
    Ok(HandlerResponse::Now(views::answer_preview(engine, &id, answer_target, answer)?))
}
