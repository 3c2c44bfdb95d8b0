//! Asks the person about a call that the guard stopped, where the harness cannot ask.
//! Spec: §11 "Guarded turns"
//!
//! No hook waits. The answer wakes the agent, which repeats the call, and its hook then finds the answer here.

use messaging_core::code::Code;
use messaging_ipc::latest::{self, Approval, GuardedSender};
use messaging_ipc::results::activity::Decision;
use messaging_store::StoreError;
use serde_json::json;

use crate::clients::approvals::{PER_AGENT, describe_tool_call};
use crate::clients::subscriptions;
use crate::engine::DaemonEngine;
use crate::store::allowed_calls::hash_call;
use crate::store::guard;
use crate::store::inbox::{self, InboxRow, ItemEvent};
use crate::store::sessions::SessionId;
use crate::store::stopped_calls::{self, StoppedCall};
use crate::turn::ctx::{CallError, CallResult, TurnContext};
use crate::turn::input::{DaemonEffect, NotificationKind, UserNotification};

/// How long the person's answer holds.
const ANSWER_MS: u64 = 3_600_000;

/// Lists the calls of one agent, or of all, whose sender is not blocked.
pub(crate) fn list_unblocked_calls(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    session: Option<SessionId>,
) -> Result<Vec<StoppedCall>, StoreError> {
    let mut calls = Vec::new();
    for call in stopped_calls::list_open(cx.tx, session, cx.wall())? {
        if let Some(request) = inbox::by_id(cx.tx, &call.request)?
            && !engine.rules(cx).is_blocked(&request.from_person)?
        {
            calls.push(call);
        }
    }
    Ok(calls)
}

/// Returns the person's answer to the identical call, and uses up an allow. Otherwise lists the sender's
/// request again, and the call too if it can be answered.
pub(crate) fn take_decision(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    session: SessionId,
    sender: &GuardedSender,
    mut approval: Approval,
) -> Result<latest::Decision, StoreError> {
    let mut no_decision = latest::Decision::from(Decision::None);
    let Some(hash) = hash_call(&json!(sender).to_string(), &approval) else {
        return Ok(no_decision);
    };
    let calls = list_unblocked_calls(engine, cx, Some(session))?;
    if let Some(known) = calls.iter().find(|call| call.hash == hash) {
        if known.decision == Some(Decision::Allow) {
            stopped_calls::delete(cx.tx, &known.id)?;
        }
        no_decision.pending = Some(known.id);
        return Ok(known.decision.clone().map_or(no_decision, Into::into));
    }

    let request = guard::latest_shown(cx.tx, session, sender, cx.wall())?;
    let Some(request) = request else { return Ok(no_decision) };
    if engine.rules(cx).is_blocked(&sender.person)? {
        return Ok(no_decision);
    }
    list_request_again(cx, &request, &approval)?;
    subscriptions::emit_agent_event(&engine.ipc, cx, &request.session_name);

    if approval.can_deny && calls.len() < PER_AGENT {
        approval.request = Some(request.id);
        approval.exp = approval.exp.min(request.exp);
        stopped_calls::insert(cx.tx, session, &hash, &approval)?;
        no_decision.pending = Some(approval.id);
    }
    Ok(no_decision)
}

/// Records the person's answer, and makes the request wake its agent.
///
/// Errors: `invalid_state` if it has an answer, or is allowed although its input cannot be shown.
pub(crate) fn record_answer(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &StoppedCall,
    decision: &Decision,
) -> CallResult<()> {
    let approval = stopped_calls::approval(cx.tx, &call.id)?;
    if call.decision.is_some() {
        return Err(CallError::refused(Code::InvalidState, messaging_ipc::error::ALREADY_ANSWERED));
    }
    if *decision == Decision::Allow && !approval.can_allow {
        let error_message = "the input is too long to show, so it can only be denied";
        return Err(CallError::refused(Code::InvalidState, error_message));
    }

    let now = cx.wall();
    stopped_calls::set_decision(cx.tx, &call.id, decision, now.plus(ANSWER_MS))?;
    inbox::apply(cx.tx, &call.request, ItemEvent::CallAnswered(now))?;

    // Only agents can form a loop, so the person's answer resets the wake budget.
    if engine.waiters.reset_wake_budget(call.session, cx.mono()) {
        engine.presence.mark_changed();
    }
    cx.mark_session_changed(call.session);
    subscriptions::emit_agent_event(&engine.ipc, cx, &approval.agent);
    Ok(())
}

/// Lets the person answer the whole request instead, and notifies them of its first stopped call.
fn list_request_again(
    cx: &mut TurnContext<'_, '_>,
    request: &InboxRow,
    approval: &Approval,
) -> Result<(), StoreError> {
    if guard::denied_call(cx.tx, &request.id)?.is_none() {
        cx.emit(DaemonEffect::Notify(UserNotification {
            kind: NotificationKind::Request,
            id: format!("g_{}", request.id),
            from: None,
            title: format!("{} needs your approval to do more than answer", approval.agent),
            text: None,
            at: cx.wall(),
        }));
    }
    inbox::apply(
        cx.tx,
        &request.id,
        ItemEvent::CallStopped(describe_tool_call(approval).trim_end()),
    )
}
