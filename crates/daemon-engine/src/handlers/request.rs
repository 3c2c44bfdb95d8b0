//! `request.*`.
//! Spec: §6.9 "Holds", §8.2 "Consent"

pub(super) mod delivered;
pub(super) mod outgoing;

use messaging_core::code::Code;
use messaging_core::ids::Ulid;
use messaging_core::json;
use messaging_ipc::latest;
use messaging_ipc::params::consent::{Answer, AnswerRequest, GetRequest};
use messaging_ipc::results::request::{AnswerPreview, RequestText};
use messaging_ipc::shapes::{Approved, TypedIn};
use messaging_store::{StoreError, StoreReader};

use super::answer::earlier_answers;
use super::{HandlerResponse, HandlerResult, IpcCallContext, exposure};
use crate::access::Permit;
use crate::agents::guard::as_request;
use crate::agents::unapproved;
use crate::clients::views::{readable_content, readable_with_chain, to_inbox_item};
use crate::engine::DaemonEngine;
use crate::events::LogEvent;
use crate::people::consent::answers::AnsweredRequest;
use crate::people::consent::approval::PersonsAnswer;
use crate::people::consent::{answers, views};
use crate::store::inbox::InboxRow;
use crate::store::{
    contacts, conversations, guard, held, held_sends, inbox, sessions, suggestions,
};
use crate::turn::ctx::{CallError, CallResult, TurnContext};
use crate::{inbound, judging};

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
        match views::held_request(&engine.rules(cx), row) {
            Some(request) => requests.push(request),
            None => cx.log(LogEvent::HeldDamaged { device }),
        }
    }
    let own = engine.active_member()?.me;
    requests
        .extend(held_sends::all(cx.tx)?.into_iter().map(|held| outgoing::as_request(own, held)));
    for item in unapproved::withheld(cx, None)? {
        requests.extend(as_request(cx.tx, item)?);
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
    for request in &mut requests {
        exposure::add_warning(cx.tx, request)?;
    }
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

/// Returns the full text of a message or task that awaits approval or an answer.
pub(super) fn get(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    GetRequest { id }: GetRequest,
) -> HandlerResult<latest::RequestText> {
    let with_text = |text: String| latest::RequestText::from(RequestText { text: text.into() });
    if let Some(held) = held_sends::get(cx.tx, &id)? {
        return Ok(HandlerResponse::Now(with_text(outgoing::text(cx.tx, &held)?)));
    }

    let mut result;
    let agent;
    if let Some(row) =
        held::by_id(cx.tx, &id)?.filter(|row| row.exp > cx.wall() && row.judged_in.is_none())
        && let Some((envelope, payload)) = held::contents(cx.tx, &row)?
    {
        let reply_to = envelope["replyTo"].as_str().and_then(|id| Ulid::parse(id).ok());
        result = with_text(readable_content(&payload));
        result.earlier = earlier_answers(cx.tx, &row.device, reply_to)?;
        agent = row.shown.map(|shown| shown.to);
    } else if let Some(item) = inbox::by_id(cx.tx, &id)?
        && (item.awaits_person(cx.wall())
            || guard::actionable_by_id(cx.tx, &id, cx.wall())?.is_some()
            || crate::agents::exchanges::received(engine, cx)?
                .iter()
                .any(|exchange| exchange.id == id))
    {
        let permit = Permit::for_person(&item);
        let message = inbox::message(cx.tx, &permit)?.ok_or(StoreError::Corrupt)?;
        result = with_text(readable_with_chain(&message, to_inbox_item(&permit).chain));
        result.earlier = earlier_answers(cx.tx, &item.from_device, item.reply_to)?;
        agent = Some(item.session_name);
    } else {
        return Err(super::not_found("no message or task with that id waits for approval"));
    }

    if let Some(session) = agent.map(|name| sessions::by_name(cx.tx, &name)).transpose()?.flatten()
    {
        result.conversation =
            conversations::current(cx.tx, session.id)?.as_reported().map(str::to_owned);
    }
    Ok(HandlerResponse::Now(result))
}

/// Applies the person's answer.
pub(super) fn answer(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: latest::AnswerRequest,
) -> HandlerResult<latest::Answered> {
    if let Some(held) = held_sends::get(cx.tx, &params.id)? {
        return outgoing::answer(engine, cx, call, &held, &params).map(HandlerResponse::Now);
    }

    let latest::AnswerRequest { id, answer, all, act, fresh, redacted, .. } = params;
    if fresh.is_some() {
        super::share::require_person(engine, call)?;
        let is_text = |item: &InboxRow| item.task_id.is_none() && item.attachments == 0;
        let waiting = [unapproved::list(engine, cx)?, unapproved::withheld(cx, None)?].concat();
        if !waiting.iter().any(|item| item.id == id && is_text(item)) {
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
    delivered::check_answer(engine, cx, &request, answer, approval_kind)?;
    let reaches_window = matches!(answer, Answer::Once | Answer::Always) && fresh.is_none();
    if reaches_window && engine.ipc.person_input_source(call.conn()) != Some(TypedIn::Terminal) {
        exposure::refuse_if_exposed(cx.tx, &request)?;
    }

    if redacted {
        judging::redact_request(cx.tx, &id)?;
    }

    let follow_ups = params
        .follow_ups
        .map(|are_allowed| crate::agents::follow_ups::prepare(engine, cx, &id, are_allowed))
        .transpose()?
        .flatten();
    let choice = PersonsAnswer { answer, approved: approval_kind, follow_ups, fresh };
    let mut result = answers::apply_answer(engine, cx, &request, choice)?;
    if let AnsweredRequest::Asks { items, rows, .. } = &request {
        for row in rows {
            if row.is_restored_send() && !choice.is_yes() {
                delivered::deny_if_left_unanswered(engine, cx, &row.id)?;
            }
        }
        for item in items {
            result.answered.push(item.id);
            if !choice.is_yes() {
                delivered::deny(engine, cx, &item.id)?;
            } else if let Some(code) = delivered::allow(engine, cx, item, choice)? {
                result.undelivered.insert(item.id, code);
            }
        }
    }
    engine.consent.recheck_mail();
    crate::process::restore::mail::clear_alert_if_done(cx)?;
    Ok(HandlerResponse::Now(result))
}

/// Refuses a fresh answer to anything but text that waits for approval.
fn check_held_question(view: &StoreReader<'_>, id: &Ulid) -> CallResult<()> {
    let row = held::by_id(view, id)?.ok_or_else(|| {
        CallError::refused(
            Code::InvalidRequest,
            "only a text message that its agent has not received can get a fresh answer",
        )
    })?;
    let (_, payload) = held::contents(view, &row)?.ok_or(StoreError::Corrupt)?;

    if json::decode(&payload).is_ok_and(|payload| inbound::is_text_message(&payload)) {
        Ok(())
    } else {
        Err(CallError::refused(
            Code::InvalidRequest,
            "a task or a message with attachments cannot get a fresh answer",
        ))
    }
}

/// Describes the effect of an answer in one sentence, without applying it.
pub(super) fn answer_preview(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: AnswerRequest,
) -> HandlerResult<AnswerPreview> {
    if let Some(held) = held_sends::get(cx.tx, &params.id)? {
        return outgoing::preview(engine, held, params.answer).map(HandlerResponse::Now);
    }

    let AnswerRequest { id, answer, all } = params;
    let answer_target =
        answers::find_answered_request(cx.tx, &id, answer, all, Approved::Answer, cx.wall())?;
    super::offer::check_answer(engine, cx, &answer_target, answer, Approved::Answer)?;
    delivered::check_answer(engine, cx, &answer_target, answer, Approved::Answer)?;
    answers::check_answer_to_own(engine, &answer_target, answer, false)?;
    Ok(HandlerResponse::Now(views::answer_preview(engine, cx.tx, &id, answer_target, answer)?))
}
