//! `request.reply` and `request.draft`: send or hold the person's own answer to a request. No agent gets the request or the answer.
//! Spec: §11 "Answers"

use messaging_core::code::Code;
use messaging_core::ids::{MachineId, Ulid};
use messaging_core::peer_text::PeerText;
use messaging_core::receipt::{Receipt, ReceiptStage};
use messaging_core::stage::Stage;
use messaging_core::task::TaskState;
use messaging_ipc::methods::answer::{EarlierAnswer, QueuedAnswer, ReplyToRequest};
use messaging_ipc::methods::exchange::OpenExchange;
use messaging_ipc::methods::folders::HeldTeam;
use messaging_ipc::methods::held::{DraftBasis, SubmitDraft, SubmittedDraft};
use messaging_ipc::shapes::{HoldCause, TaskRole};
use messaging_store::{StoreError, StoreReader};
use serde_json::{Value, json};

use super::idempotency::IdempotentCall;
use super::msg::automatic::{self, ReplyKind};
use super::{HandlerResponse, HandlerResult, IpcCallContext, not_found};
use crate::access::Permit;
use crate::access::holding::Readers;
use crate::access::judge::judge_for_person;
use crate::agents::tasks::executor::{self, ExecutorReport, TaskReportAuthor};
use crate::agents::{exchanges, held_messages, withholding};
use crate::clients::causal_budget;
use crate::clients::subscriptions;
use crate::clients::views::message_text;
use crate::engine::DaemonEngine;
use crate::inbound;
use crate::membership::key_directory;
use crate::people::consent::answers;
use crate::people::notices;
use crate::store::held_sends::{HeldCall, HeldSend, HeldSendSummary};
use crate::store::inbox::{InboxRow, ItemEvent};
use crate::store::request_approvals::EndedApprovals;
use crate::store::sessions::SessionRow;
use crate::store::{held, held_sends, inbox, request_approvals, sent, sent_text, sessions, tasks};
use crate::transport::receipts;
use crate::turn::ctx::{CallError, CallResult, TurnContext};

const MAX_EARLIER: usize = 10;
/// How much of an earlier question or answer is returned.
const EARLIER_BYTES: usize = 8_000;

pub(super) fn reply(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: ReplyToRequest,
) -> HandlerResult<QueuedAnswer> {
    if engine.ipc.person_input_source(call.conn()).is_none() {
        return Err(CallError::refused(
            Code::Forbidden,
            "this answers in your name, so it must be typed in a terminal or a paired browser",
        ));
    }
    call.refuse_secrets(cx)?;

    let compared = json!({"answers": params.id, "text": params.text});
    let key = params.idempotency_key.as_ref();
    let idempotent_call = IdempotentCall::new("answer", key, "idempotencyKey", &compared)?;
    if let Some(first) = idempotent_call.stored_result(cx)? {
        return Ok(HandlerResponse::Now(first));
    }
    let queued = send_answer(engine, cx, &params.id, &params.text)?;
    idempotent_call.store_result(cx, &queued)?;
    Ok(HandlerResponse::Now(queued))
}

/// Holds a draft, unless it saw only committed files and a standing yes lets it leave.
pub(super) fn draft(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: SubmitDraft,
) -> HandlerResult<SubmittedDraft> {
    super::worker::refuse_under_host(engine)?;
    call.refuse_secrets(cx)?;
    let question = find_question(engine, cx, &params.id)?;
    let asker = Readers::Person(&question.peer.person);
    if params.basis == DraftBasis::Commits
        && engine.rules(cx).reason_to_hold(&question.session, asker)?.is_none()
    {
        send_answer(engine, cx, &params.id, &params.text)?;
        return Ok(HandlerResponse::Now(SubmittedDraft { held: None }));
    }

    let id = hold_draft(engine, cx, question, &params.text, params.basis)?;
    Ok(HandlerResponse::Now(SubmittedDraft { held: Some(id) }))
}

/// Stores a draft in place of its question's earlier one, and returns its id.
pub(super) fn hold_draft(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    question: OpenExchange,
    text: &str,
    basis: DraftBasis,
) -> CallResult<Ulid> {
    let asked = sessions::by_name(cx.tx, &question.session)?.ok_or(StoreError::Other)?;
    held_messages::discard_drafts(cx, &question.id)?;

    let call = HeldCall::Draft { text: text.to_owned(), basis };
    let recipient = notices::verified_name(&engine.realm, &question.peer.person);
    let summary = HeldSendSummary {
        team: HeldTeam { name: engine.teams.table.name.clone(), ..HeldTeam::default() },
        cause: HoldCause::Draft,
        to: recipient.clone(),
        recipient,
        person: Some(question.peer.person),
        recipient_agent: question.peer.agent,
        new_task: None,
        asks: false,
        conversation: None,
        is_headless: false,
        preview: call.preview(),
    };
    let id = cx.ulid();
    let answers = Some(question.id);
    let held = HeldSend {
        id,
        session: asked.id,
        agent: asked.name,
        answers,
        at: cx.wall(),
        summary,
        outcome: None,
    };
    held_sends::put(cx.tx, &held, Some(&call))?;
    subscriptions::emit_agent_event(&engine.ipc, cx, &held.agent);
    Ok(id)
}

/// Errors: `not_found` unless the person can answer this request.
pub(super) fn find_question(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    id: &Ulid,
) -> CallResult<OpenExchange> {
    exchanges::received(engine, cx)?
        .into_iter()
        .find(|exchange| exchange.id == *id && exchange.answerable)
        .ok_or_else(|| not_found("no question with that id waits for an answer"))
}

/// Sends a text that the caller knows to be the person's. After a failure, the request still waits for them.
pub(super) fn send_answer(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    id: &Ulid,
    text: &str,
) -> CallResult<QueuedAnswer> {
    if text.trim().is_empty() {
        return Err(CallError::refused(Code::InvalidRequest, "the answer is empty"));
    }
    let exchange = find_question(engine, cx, id)?;
    key_directory::check_records_fresh(engine, cx, [&exchange.peer.person])?;

    let (item, author) = take_for_person(engine, cx, id)?;
    let parts = json!([{"text": text}]);
    causal_budget::reset_for_session(cx, author.id)?;
    match item.task_id.map(|task| executor::load_task(cx, &task)).transpose()?.flatten() {
        Some(task) => {
            let report = ExecutorReport {
                state: Some((TaskState::Completed, Some(parts))),
                is_by_person: true,
                ..ExecutorReport::default()
            };
            executor::apply_report(
                engine,
                cx,
                task,
                report,
                TaskReportAuthor { agent: Some(&author.name), caller: None },
            )?;
        }
        None => automatic::send_reply(engine, cx, &author, &item, parts, ReplyKind::Person)?,
    }

    held_messages::discard_answers(cx, id)?;
    for event in
        [ItemEvent::Released, ItemEvent::Advanced(Stage::Read, cx.now.wall), ItemEvent::Reported]
    {
        inbox::apply(cx.tx, id, event)?;
    }
    receipts::send(engine, cx, &item.from_device, &Receipt::of(*id, ReceiptStage::Read))?;
    notices::ack_request_notice(cx, id)?;
    notices::ack_mail_notice(cx, id)?;
    crate::process::restore::mail::clear_alert_if_done(cx)?;
    cx.mark_session_changed(author.id);

    let result = QueuedAnswer {
        judged: item.task_id.is_none()
            && judge_for_person(&engine.rules(cx), &item.from_person)
                .is_some_and(|judge| judge.enforces),
    };
    Ok(result)
}

/// Puts a request where no agent can read it. Returns it with the session that answers: the person's mailbox, or an ended one.
pub(super) fn take_for_person(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    id: &Ulid,
) -> CallResult<(InboxRow, SessionRow)> {
    if let Some(row) = held::by_id(cx.tx, id)? {
        let (envelope, payload) = held::contents(cx.tx, &row)?.ok_or(StoreError::Corrupt)?;
        inbound::withhold_held_request(engine, cx, envelope, payload)?.map_err(|code| {
            CallError::refused(code, "your rules now refuse this request, or its address has ended")
        })?;
        answers::remove_held(engine, cx, &row, true)?;
    }

    let load = |cx: &TurnContext<'_, '_>| {
        let item = inbox::by_id(cx.tx, id)?.ok_or(StoreError::Other)?;
        let session = sessions::get(cx.tx, item.session)?.ok_or(StoreError::Corrupt)?;
        Ok::<_, StoreError>((item, session))
    };
    let (item, session) = load(cx)?;
    request_approvals::end(cx.tx, EndedApprovals::Request(id))?;
    inbox::apply(cx.tx, id, ItemEvent::ApprovalRevoked)?;
    match sessions::by_name(cx.tx, &item.session_name)?.filter(SessionRow::is_cli) {
        Some(mailbox) => {
            inbox::apply(cx.tx, id, ItemEvent::Released)?;
            inbox::apply(cx.tx, id, ItemEvent::Moved(mailbox.id))?;
            if session.id != mailbox.id {
                sessions::delete_if_unused(cx.tx, session.id)?;
            }
        }
        None => {
            withholding::withhold_quietly(engine, cx, &item, HoldCause::LostRight)?;
        }
    }
    Ok(load(cx)?)
}

/// Returns the questions and answers that a device's reply to `replied_to` continues, oldest first.
pub(super) fn earlier_answers(
    view: &StoreReader<'_>,
    asker: &MachineId,
    mut replied_to: Option<Ulid>,
) -> Result<Vec<EarlierAnswer>, StoreError> {
    let text_of = |message: Option<Value>| {
        let text = message_text(&message.unwrap_or_default());
        PeerText::new(&text[..text.floor_char_boundary(EARLIER_BYTES)])
    };

    let mut answers = Vec::new();
    while let Some(id) = replied_to
        && answers.len() < MAX_EARLIER
    {
        // A follow-up to a task names the task's request.
        let question = sent::get(view, &id)?.and_then(|answer| answer.reply_to).unwrap_or(id);
        let Some(item) = inbox::by_id(view, &question)?.filter(|item| item.from_device == *asker)
        else {
            break;
        };
        let task = item
            .task_id
            .map(|task| tasks::get(view, &task, TaskRole::Executor))
            .transpose()?
            .flatten();

        let earlier = EarlierAnswer {
            question: text_of(inbox::message(view, &Permit::for_person(&item))?),
            answer: text_of(
                sent_text::get(view, &id)?.or(task.map(|task| task.status["message"].clone())),
            ),
        };
        answers.insert(0, earlier);
        replied_to = item.reply_to;
    }
    Ok(answers)
}
