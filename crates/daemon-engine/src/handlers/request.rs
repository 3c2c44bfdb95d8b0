//! `request.*`.
//! Spec: §6.9 "Holds", §8.2 "Consent"

pub(super) mod delivered;

use messaging_core::code::Code;
use messaging_core::file::StoredFile;
use messaging_core::ids::Ulid;
use messaging_ipc::methods::consent::{
    Answer, AnswerPreview, AnswerRequest, Answered, GetRequest, ListRequests, RequestText,
    Requests, RevokeApproval, RevokedApprovals,
};
use messaging_ipc::methods::offer::OfferTask;
use messaging_ipc::shapes::{Approved, Part};
use messaging_store::StoreError;
use serde::Deserialize as _;

use super::answer::earlier_answers;
use super::{HandlerResponse, HandlerResult, IpcCallContext};
use crate::access::Permit;
use crate::agents::{held_messages, unapproved};
use crate::clients::authorship::require_person;
use crate::clients::views::{
    message_text, readable_content, readable_with_chain, received_message, to_inbox_item,
};
use crate::engine::DaemonEngine;
use crate::events::LogEvent;
use crate::judging;
use crate::people::chats::closing::CopiedMessage;
use crate::people::consent::answers::AnsweredRequest;
use crate::people::consent::approval::PersonsAnswer;
use crate::people::consent::{answers, views};
use crate::people::handoffs;
use crate::store::held_sends::HeldCall;
use crate::store::{
    contacts, conversations, guarded_mail, held, held_sends, inbox, request_approvals, sessions,
    suggestions,
};
use crate::turn::ctx::{CallError, TurnContext};

/// Lists what awaits the person's answer: held messages and tasks (in the order of writing), then contact
/// requests, then suggestions.
pub(super) fn list(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: ListRequests,
) -> HandlerResult<Requests> {
    let mut requests = Vec::new();
    for row in held::open(cx.tx, None, cx.wall())? {
        let device = row.device;
        match views::held_request(&engine.rules(cx), row) {
            Some(request) => requests.push(request),
            None => cx.log(LogEvent::HeldDamaged { device }),
        }
    }
    for item in unapproved::withheld(cx, None)? {
        requests.extend(views::delivered_request(item));
    }
    if params.delivered {
        for item in guarded_mail::latest_actionable(cx.tx, cx.wall())?.into_iter().rev() {
            if !engine.rules(cx).is_blocked(&item.from_person)? {
                requests.extend(views::delivered_request(item));
            }
        }
    }
    if params.stopped {
        for item in unapproved::list(engine, cx)? {
            if requests.iter().all(|request| request.id() != item.id) {
                requests.extend(views::delivered_request(item));
            }
        }
    }
    // An id has the time of writing, and a renewed message keeps its id.
    requests.sort_by_key(|request| request.id().time());
    let own = engine.active_member()?.me;
    for held in held_sends::waiting(cx.tx)? {
        // A draft is listed in place of its question.
        requests.retain(|request| !held.is_draft() || Some(request.id()) != held.answers);
        requests.push(held_messages::as_request(own, held));
    }
    for row in contacts::open(cx.tx, cx.wall())? {
        let device = row.device;
        match views::contact_request_view(&engine.realm, cx.tx, row)? {
            Some(request) => requests.push(request),
            None => cx.log(LogEvent::HeldDamaged { device }),
        }
    }
    requests.extend(suggestions::all(cx.tx)?.into_iter().map(views::suggestion));
    Ok(HandlerResponse::Now(Requests { requests }))
}

/// Returns the full text of a message or task that awaits approval or an answer.
pub(super) fn get(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    GetRequest { id }: GetRequest,
) -> HandlerResult<RequestText> {
    let with_text = |text: String| RequestText {
        text: text.into(),
        earlier: Vec::new(),
        conversation: None,
        editable: None,
        question: None,
        files: Vec::new(),
        handoff: false,
        task: None,
    };
    if let Some(held) = held_sends::get(cx.tx, &id)? {
        let held_call = held_sends::call(cx.tx, &id)?;
        let mut result = with_text(held_call.readable_text());
        result.editable = Some(held_call.editable_text().into());
        result.files = held_call.files();
        result.handoff = matches!(&held_call, HeldCall::Send(send) if handoffs::is_sending(send));
        let question = held.answers.map(|request| received_message(cx.tx, &request)).transpose()?;
        if held_call.is_whole_result()
            && let Some(request) = held.answers
            && let Some(item) = inbox::by_id(cx.tx, &request)?
        {
            result.task = item.task_id.map(|task| OfferTask::new(task, item.from_device));
        }
        result.question = question.flatten().map(|message| message_text(&message).into());
        return Ok(HandlerResponse::Now(result));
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
            || guarded_mail::actionable_by_id(cx.tx, &id, cx.wall())?.is_some()
            || handoffs::is_received(cx.tx, &id)?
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

    if let Some(message) = received_message(cx.tx, &id)?.filter(handoffs::is_handoff) {
        let parts = Vec::<Part>::deserialize(&message["parts"]).unwrap_or_default();
        let is_file = |part: &Part| StoredFile::of_part(part.members()).is_some();
        result.files = parts.into_iter().filter(is_file).collect();
        result.editable = Some(message_text(&message).into());
        result.handoff = true;
    }
    if let Some(session) = agent.map(|name| sessions::by_name(cx.tx, &name)).transpose()?.flatten()
    {
        result.conversation =
            conversations::current(cx.tx, session.id)?.as_reported().map(str::to_owned);
    }
    Ok(HandlerResponse::Now(result))
}

/// Applies the person's answer. A script may only refuse.
pub(super) fn answer(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: AnswerRequest,
) -> HandlerResult<Answered> {
    if !matches!(params.answer, Answer::Decline | Answer::Block) {
        require_person(engine, call.conn())?;
    }
    apply_answer(engine, cx, call, params)
}

/// Applies an answer that is known to be the person's, or that only refuses.
pub(super) fn apply_answer(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: AnswerRequest,
) -> HandlerResult<Answered> {
    if let Some(held) = held_sends::get(cx.tx, &params.id)? {
        return super::held::answer(engine, cx, call, held, &params).map(HandlerResponse::Now);
    }

    let AnswerRequest { id, answer, all, act, redacted, .. } = params;
    if params.text.is_some() {
        return Err(super::invalid_field_error(
            "text",
            "only your own agent's held message can be edited",
        ));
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

    if redacted {
        judging::redact_request(cx.tx, &id)?;
    }

    let choice = PersonsAnswer { answer, approved: approval_kind };
    let mut denied_copies = Vec::new();
    // A delivered question is denied by a reply, which closes its copies as an answer does.
    if let AnsweredRequest::Asks { rows, .. } = &request
        && !choice.is_yes()
    {
        for row in rows {
            denied_copies.extend(CopiedMessage::of_request(cx.tx, row));
        }
    }
    let mut result = answers::apply_answer(engine, cx, &request, choice)?;
    for message in denied_copies {
        message.close_elsewhere(engine, cx)?;
    }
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
    // The person has decided about the question itself.
    if choice.is_yes() {
        for id in &result.answered {
            held_messages::discard_drafts(cx, id)?;
        }
    }
    engine.consent.recheck_mail();
    crate::process::restore::mail::clear_alert_if_done(cx)?;
    Ok(HandlerResponse::Now(result))
}

/// Describes the effect of an answer in one sentence, without applying it.
pub(super) fn answer_preview(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: AnswerRequest,
) -> HandlerResult<AnswerPreview> {
    if params.act || params.redacted || params.text.is_some() {
        let message = "an answer with `act`, `redacted` or `text` has no preview";
        return Err(CallError::refused(Code::InvalidRequest, message));
    }
    if let Some(held) = held_sends::get(cx.tx, &params.id)? {
        return super::held::preview(engine, held, params.answer).map(HandlerResponse::Now);
    }

    let AnswerRequest { id, answer, all, .. } = params;
    let answer_target =
        answers::find_answered_request(cx.tx, &id, answer, all, Approved::Answer, cx.wall())?;
    super::offer::check_answer(engine, cx, &answer_target, answer, Approved::Answer)?;
    delivered::check_answer(engine, cx, &answer_target, answer, Approved::Answer)?;
    answers::check_answer_to_own(engine, &answer_target, answer, false)?;
    Ok(HandlerResponse::Now(views::answer_preview(engine, cx.tx, &id, answer_target, answer)?))
}

/// Takes back the approvals whose request or task has this id, and denies those requests.
pub(super) fn revoke(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: RevokeApproval,
) -> HandlerResult<RevokedApprovals> {
    let mut result = RevokedApprovals::default();
    for approval in request_approvals::find(cx.tx, &params.id.as_str().to_ascii_uppercase())? {
        result.stopped += delivered::deny(engine, cx, &approval.request)?;
        result.ended.push(approval.request);
    }
    Ok(HandlerResponse::Now(result))
}
