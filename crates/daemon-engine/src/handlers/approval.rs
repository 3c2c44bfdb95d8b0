//! `approval.*`.
//! Spec: §11 "Activity and approvals"

use messaging_core::code::Code;
use messaging_ipc::methods::activity::{
    AnswerApproval, Approvals, AskApproval, Decision, Dialog, INPUT_BYTES, MOST_WAIT_SECONDS,
    SetAway,
};
use messaging_ipc::params::Nothing;
use messaging_ipc::shapes::{Approval, Done};
use messaging_store::{StoreError, StoreReader};
use serde_json::Value;

use super::activity::find_agent_by_key;
use super::worker::refuse_under_host;
use super::{HandlerResponse, HandlerResult, IpcCallContext};
use crate::clients::activity::ToolCall;
use crate::clients::approvals::{self, NOTIFY_MS, PER_AGENT, PendingPrompt};
use crate::clients::authorship::require_person;
use crate::engine::DaemonEngine;
use crate::people::approvers::answering;
use crate::store::allowed_calls::{self, AllowedCall};
use crate::store::sessions::SessionId;
use crate::store::{kv, workers};
use crate::turn::ctx::{CallError, TurnContext};
use crate::turn::input::DaemonEffect;

/// The maximum total size of the prompts in one list, in bytes, so that the list fits an IPC line.
const LISTED_BYTES: usize = 2 << 20;

/// Registers a permission prompt, and responds when the person answers or the wait times out.
pub(super) fn ask(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: AskApproval,
) -> HandlerResult<Decision> {
    let agent = find_agent_by_key(engine, cx.tx, &params.key)?;
    if engine.approvals.open().iter().filter(|prompt| prompt.session == agent.id).count()
        >= PER_AGENT
    {
        return Ok(HandlerResponse::Now(Decision::None));
    }
    let is_workers = agent.tree.is_worker;
    let dialog = if is_workers { Dialog::Never } else { params.dialog };
    let wait_seconds = match dialog {
        _ if params.report_only
            || (is_workers && !worker_may_wait(&engine.approvals, cx.tx, agent.id)?) =>
        {
            0
        }
        _ if !is_workers && dialog != Dialog::Meanwhile && !is_away(cx.tx)? => 0,
        Dialog::Never => engine.config.approval_wait_seconds,
        _ => MOST_WAIT_SECONDS.into(),
    };
    let hook_time_left_ms = params.deadline.0.saturating_sub(cx.wall().0);
    let wait_ms = (wait_seconds * 1_000).min(hook_time_left_ms);
    let should_wait = wait_ms > 0;
    let input = Some(params.input)
        .filter(|input| !input.is_null() && input.to_string().len() <= INPUT_BYTES);
    // Other agents see the detail as activity, and the person's other devices as a summary.
    let detail = params.detail.as_deref().unwrap_or_default();
    let detail =
        if engine.home.own_keys.contains_key(detail.as_bytes()) { "[redacted]" } else { detail };
    let tool_call = ToolCall::new(&params.tool, detail, params.digest);
    let mut view = messaging_ipc::shapes::Approval {
        id: cx.ulid(),
        agent: agent.name,
        device: engine.home.machine,
        label: None,
        tool: tool_call.tool.clone(),
        detail: tool_call.detail.clone(),
        folder: params.folder.as_str().into(),
        since: cx.wall(),
        exp: cx.wall().plus(wait_ms),
        can_allow: should_wait && input.is_some(),
        can_deny: should_wait,
        in_terminal: !should_wait || dialog == Dialog::Meanwhile,
        unsandboxed: params.unsandboxed,
        input: input.unwrap_or(Value::Null),
        real_paths: params.real_paths.iter().map(|path| path.as_str().into()).collect(),
        task_title: if is_workers { agent.title.map(Into::into) } else { None },
        can_always: false,
    };

    let repeatable = match workers::get(cx.tx, agent.id)? {
        Some(worker) if !params.report_only => AllowedCall::of(&worker, &view),
        _ => None,
    };
    if let Some(repeated) = &repeatable
        && allowed_calls::all(cx.tx)?.contains(repeated)
    {
        return Ok(HandlerResponse::Now(Decision::Allow { answers: Vec::new() }));
    }
    view.can_always = view.can_allow && repeatable.is_some();

    engine.approvals.add(PendingPrompt {
        session: agent.id,
        view,
        call: tool_call,
        dialog,
        is_workers,
        repeatable,
        waiter: should_wait.then(|| (call.reply.clone(), cx.mono().plus(wait_ms))),
        notify_at: Some(cx.mono().plus(NOTIFY_MS)),
    });
    Ok(if should_wait { HandlerResponse::Later } else { HandlerResponse::Now(Decision::None) })
}

/// Whether a worker's permission prompts may wait for an answer. After one times out they may not,
/// until the worker is next steered.
fn worker_may_wait(
    approvals: &approvals::PermissionPrompts,
    view: &StoreReader<'_>,
    worker: SessionId,
) -> Result<bool, StoreError> {
    let timed_out_at = approvals.history(worker).and_then(|history| history.timed_out_at);
    timed_out_at.map_or(Ok(true), |at| workers::has_parent_message_since(view, worker, at))
}

fn is_away(view: &StoreReader<'_>) -> Result<bool, StoreError> {
    Ok(kv::get(view, kv::AWAY)?.is_some())
}

/// Lists the pending prompts.
pub(super) fn list(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    _: Nothing,
) -> HandlerResult<Approvals> {
    let mut response = Approvals::default();
    let mut bytes = 0;
    let fits_response = |view: &Approval| {
        bytes += serde_json::json!(view).to_string().len();
        bytes <= LISTED_BYTES
    };

    let remote_prompts = &engine.approvers.remote;
    let local_prompts = engine.approvals.listed().map(|prompt| &prompt.view);
    response.approvals =
        local_prompts.chain(remote_prompts.views()).cloned().take_while(fits_response).collect();
    response.ended = engine
        .approvals
        .ended_prompt_ids()
        .iter()
        .copied()
        .chain(remote_prompts.ended_prompts().map(|(id, _)| id))
        .collect();
    response.reasons =
        remote_prompts.ended_prompts().map(|(id, reason)| (id, reason.to_owned())).collect();
    response.away = is_away(cx.tx)?;
    Ok(HandlerResponse::Now(response))
}

/// Passes the person's answer to the hook that waits.
pub(super) fn answer(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: AnswerApproval,
) -> HandlerResult<Done> {
    refuse_under_host(engine)?;
    let AnswerApproval { id, allow, .. } = params;
    if allow {
        require_person(engine, call.conn())?;
    }
    if params.always && !engine.approvals.ended_prompt_ids().contains(&id) {
        return allow_always(engine, cx, call, &params);
    }

    let refuse = |words| Err(CallError::refused(Code::InvalidState, words));
    let session = match engine.approvals.open().iter().find(|prompt| prompt.view.id == id) {
        None if engine.approvals.ended_prompt_ids().contains(&id) => {
            return refuse(messaging_ipc::error::ALREADY_ANSWERED);
        }
        None => {
            return answering::answer(engine, cx, &call.reply, params)
                .map(|()| HandlerResponse::Later);
        }
        Some(prompt) if !prompt.view.can_deny => {
            return refuse("only the agent's own terminal can answer this prompt");
        }
        Some(prompt) if allow && !prompt.view.can_allow => {
            return refuse(
                "the input is too long to show, or was not reported, so it can only be denied",
            );
        }
        Some(prompt) => {
            approvals::check_answers(&prompt.view, allow, params.answers.len())?;
            prompt.session
        }
    };
    engine.approvals.answer(
        cx,
        id,
        &approvals::build_decision(allow, params.reason, &params.answers),
    );
    engine.activities.restart_state_timer(session, cx.wall());
    Ok(HandlerResponse::Now(Done::OK))
}

/// Allows a worker's call, the identical ones that wait, and all later ones.
fn allow_always(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: &AnswerApproval,
) -> HandlerResult<Done> {
    if engine.ipc.person_input_source(call.conn()).is_none() {
        return Err(CallError::refused(
            Code::Forbidden,
            "always needs a terminal or the phone page",
        ));
    }
    let open_prompts = engine.approvals.open();
    let prompt =
        open_prompts.iter().find(|prompt| prompt.view.id == params.id && prompt.view.can_always);
    let prompt = if params.allow && params.answers.is_empty() { prompt } else { None };
    let Some(PendingPrompt { session, repeatable: Some(allowed), .. }) = prompt else {
        return Err(CallError::refused(
            Code::InvalidRequest,
            "always can only allow a tool call of a worker on this device",
        ));
    };
    allowed_calls::add(cx.tx, allowed.clone())?;
    engine.activities.restart_state_timer(*session, cx.wall());

    let identical_prompts =
        open_prompts.iter().filter(|prompt| prompt.repeatable.as_ref() == Some(allowed));
    for id in identical_prompts.map(|prompt| prompt.view.id).collect::<Vec<_>>() {
        engine.approvals.answer(cx, id, &Decision::Allow { answers: Vec::new() });
    }
    Ok(HandlerResponse::Now(Done::OK))
}

/// Stores whether the person is away.
pub(super) fn away(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: SetAway,
) -> HandlerResult<Done> {
    refuse_under_host(engine)?;
    if params.away {
        kv::set(cx.tx, kv::AWAY, "true")?;
    } else {
        kv::delete(cx.tx, kv::AWAY)?;
        engine.approvals.on_person_returned(cx);
    }
    cx.emit(DaemonEffect::StayAwake(params.away));
    Ok(HandlerResponse::Now(Done::OK))
}
