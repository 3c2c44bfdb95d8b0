//! Turns the person's message to a finished worker into its next run.
//! Spec: §11 "Workers"
//!
//! The daemon creates the run's session and task, and gives the resting keeper only the text.

use messaging_core::a2a::{self, Message};
use messaging_core::code::Code;
use messaging_core::ids::{Address, SessionAddress, SessionName, Ulid};
use messaging_core::peer_text::PeerText;
use messaging_core::stage::Stage;
use messaging_ipc::methods::msg::{Send, Sent};
use messaging_ipc::methods::worker::{Rested, Spawn};
use messaging_ipc::scalars::{Printable, Str};
use messaging_ipc::shapes::{Content, Observed, SendResult, WorkerResult};
use messaging_store::StoreError;
use serde_json::{Value, json};

use super::spawn;
use crate::agents::tasks::{self, executor};
use crate::agents::workers::idle_keepers::IdleKeeper;
use crate::agents::workers::view;
use crate::clients::sessions::mailbox;
use crate::engine::DaemonEngine;
use crate::handlers::idempotency::IdempotentCall;
use crate::handlers::msg::automatic;
use crate::handlers::{IpcCallContext, invalid_field_error, unknown_session_error};
use crate::people::browsers;
use crate::store::sessions::{self, SessionRow};
use crate::store::workers::{self, WorkerRow};
use crate::store::{inbox, sent, tasks as task_rows};
use crate::turn::ctx::{CallError, CallResult, TurnContext, split_refusal};

/// The start of the context id of a run for an approver device. The id of its message follows.
const FOR_MAIL: &str = "continues:";

/// Continues the worker that a message is for, if the person wrote it and a keeper rests.
///
/// Errors: the refusals of `worker.spawn`, and `invalid_request` for anything but text.
pub(in crate::handlers) fn continue_for_message(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    to: &Address,
    params: &Send,
) -> CallResult<Option<Sent>> {
    let sender = call.session()?;
    let own_device = engine.active_member()?.me;
    let is_local_recipient = to.person == own_device.person
        && to.label.as_ref().is_none_or(|label| *label == own_device.label);
    let is_person = sender.is_cli() && !engine.ipc.is_in_agents_shell(call.conn());
    if !is_local_recipient
        || !is_person
        || params.task_id.is_some()
        || params.on_behalf_of.is_some()
    {
        return Ok(None);
    }
    let address = SessionAddress::new(&own_device.person, &to.session, &own_device.label);
    let text = join_if_all_text(params.parts.iter().map(|part| match part.content() {
        Some(Content::Text(text)) => Some(text),
        _ => None,
    }));

    // A client that restarts the worker itself uses the message's key too.
    let idempotency_key = params.idempotency_key.as_ref();
    let idempotency_scope = spawn::idempotency_key_scope(sender);
    let earlier_task_id =
        IdempotentCall::new(&idempotency_scope, idempotency_key, "idempotencyKey", &Value::Null)?
            .stored_result::<Ulid>(cx)?;
    if let Some(task) = earlier_task_id
        && executor::load_task(cx, &task)?.is_some_and(|record| record.session_name == to.session)
        && Some(prompt_of(cx, &task)?) == text
    {
        return Ok(Some(build_send_result(cx, &task, &address)?));
    }

    let Some(idle_keeper) = find_idle_keeper(engine, cx, &to.session)? else { return Ok(None) };
    if earlier_task_id.is_some() {
        return Err(invalid_field_error("idempotencyKey", "this key was used for another message"));
    }
    let task = run(engine, cx, idle_keeper, sender.clone(), text, idempotency_key.cloned(), None)?;
    if let Some(browser) = engine.ipc.browser_token_hash(call.conn()) {
        browsers::add_task(cx, &browser, task)?;
    }
    Ok(Some(build_send_result(cx, &task, &address)?))
}

/// Continues a worker on mail that the person typed on an approver device. Returns whether it did.
pub(crate) fn continue_for_approver(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    name: &SessionName,
    mail: &Ulid,
    message: &Message,
) -> CallResult<bool> {
    let Some(idle_keeper) = find_idle_keeper(engine, cx, name)? else { return Ok(false) };
    let is_text = message.parts.iter().all(|part| matches!(part.content, a2a::Content::Text(_)));
    let text = if is_text { join_if_all_text(message.texts().map(Some)) } else { None };

    mailbox::reserve(cx)?;
    let parent = sessions::by_name(cx.tx, &SessionName::parse(mailbox::NAME)?)?;
    let parent = parent.filter(SessionRow::is_cli).ok_or_else(unknown_session_error)?;
    run(engine, cx, idle_keeper, parent, text, None, Some(&format!("{FOR_MAIL}{mail}")))?;
    Ok(true)
}

/// Replies with a run's result, if an approver device's mail started it and has no reply yet.
pub(crate) fn answer_approver(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    worker: &SessionRow,
    task: &Ulid,
    result: &WorkerResult,
    observed: &Observed,
) -> Result<(), StoreError> {
    let context_id = executor::load_task(cx, task)?.map(|task| task.context_id).unwrap_or_default();
    let mail_id = context_id.strip_prefix(FOR_MAIL).and_then(|id| Ulid::parse(id).ok());
    let item = mail_id.map(|id| inbox::by_id(cx.tx, &id)).transpose()?.flatten();
    let Some(item) = item.filter(|item| item.stage != Stage::Replied) else { return Ok(()) };

    let result_summary = format!("The worker {}.\n{}", result.summary(), observed.describe(10));
    let texts =
        [result_summary.as_str(), result.output.as_untrusted(), result.stderr.as_untrusted()];
    let parts = texts.iter().filter(|text| !text.is_empty()).map(|text| json!({"text": text}));
    split_refusal(automatic::reply(engine, cx, worker, &item, parts.collect(), true)).map(drop)
}

/// Returns what a keeper needs to start a run.
pub(super) fn build_run_instructions(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    row: WorkerRow,
) -> Result<Rested, StoreError> {
    let instructions = Rested {
        prompt: Some(PeerText::new(prompt_of(cx, &row.task)?)),
        worker: Some(view(engine, cx.tx, row)?),
    };
    Ok(instructions)
}

/// Finds the keeper that rests under a name that no agent has now.
fn find_idle_keeper(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    name: &SessionName,
) -> Result<Option<IdleKeeper>, StoreError> {
    let Some(idle_keeper) = engine.workers.rests.find_by_name(name) else { return Ok(None) };
    Ok(sessions::by_name(cx.tx, name)?.is_none().then(|| idle_keeper.clone()))
}

/// Creates the run, tells its keeper, and returns its task. After a refusal the keeper rests on.
fn run(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    resting: IdleKeeper,
    parent: SessionRow,
    text: Option<String>,
    key: Option<Printable<1, 128>>,
    context: Option<&str>,
) -> CallResult<Ulid> {
    let text = text.filter(|text| !text.trim().is_empty() && !text.contains('\0'));
    let text =
        text.ok_or_else(|| invalid_field_error("parts", "a finished worker accepts only text"))?;
    let prompt = Str::new(text).map_err(|_| {
        CallError::refused(
            Code::TooLarge,
            "a finished worker accepts at most 100,000 bytes of text",
        )
    })?;

    let last = workers::get(cx.tx, resting.session)?.ok_or_else(unknown_session_error)?;
    let last_run = view(engine, cx.tx, last)?;
    let next_spawn = Spawn {
        prompt: Some(prompt),
        scope: Some(last_run.scope),
        branch: last_run.branch.and_then(|branch| Str::new(branch).ok()),
        idempotency_key: key,
        ..resting.next
    };
    let task = spawn::create(engine, cx, &resting.reply, parent, next_spawn, context)?.worker.task;

    engine.workers.rests.remove(resting.session);
    if resting.is_waiting {
        let row = workers::by_task(cx.tx, &task)?.ok_or(StoreError::Corrupt)?;
        let run_instructions = build_run_instructions(engine, cx, row)?;
        resting.reply.send_result(cx, &run_instructions);
    }
    Ok(task)
}

/// Joins a message's parts, if all are text.
fn join_if_all_text<'a>(parts: impl Iterator<Item = Option<&'a str>>) -> Option<String> {
    Some(parts.collect::<Option<Vec<_>>>()?.join("\n"))
}

fn prompt_of(cx: &TurnContext<'_, '_>, task: &Ulid) -> Result<String, StoreError> {
    let row = executor::load_task(cx, task)?.ok_or(StoreError::Corrupt)?;
    Ok(tasks::view::to_a2a_object(&task_rows::contents(cx.tx, &row)?.request)?.text())
}

/// Describes a run's request as the outcome of `msg.send`.
fn build_send_result(
    cx: &TurnContext<'_, '_>,
    task: &Ulid,
    to: &SessionAddress,
) -> Result<Sent, StoreError> {
    let request = executor::load_task(cx, task)?.ok_or(StoreError::Corrupt)?.request_id;
    let row = sent::get(cx.tx, &request)?.ok_or(StoreError::Corrupt)?;
    let result = SendResult {
        to: to.to_string(),
        envelope_id: row.id,
        message_id: row.message_id,
        context_id: PeerText::new(row.context_id),
        task_id: row.task_id,
        stage: row.stage,
        code: row.code,
        expect: None,
        waiting: None,
    };
    Ok(Sent { results: vec![result] })
}
