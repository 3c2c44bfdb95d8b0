//! Sends this device's permission prompts to its approver devices, and checks their answers.
//! Spec: §6.11

use std::collections::BTreeMap;

use messaging_core::code::Code;
use messaging_core::ids::{MachineId, Ulid};
use messaging_core::secrets;
use messaging_core::time::Ms;
use messaging_ipc::shapes::Approval;
use messaging_store::StoreError;
use serde_json::{Value, json};

use super::signal::{self, ApproverMessage, RemotePromptAnswer, RemotePromptOutcome};
use super::{is_approver, is_supported, load_approvers, other_own_device};
use crate::clients::approvals::{self, PendingPrompt, PermissionPrompts};
use crate::engine::DaemonEngine;
use crate::events::LogEvent;
use crate::identity::PrivateKeyScanner;
use crate::realm::RealmDevice;
use crate::turn::ctx::{TurnContext, split_refusal};

/// The maximum depth of an input that is sent. An envelope's JSON has at most 32 levels, and the signal takes some.
const INPUT_DEPTH: usize = 24;

/// Which prompt was sent to which device.
#[derive(Debug, Default)]
pub(super) struct ForwardedPrompts(BTreeMap<(Ulid, MachineId), ForwardedPromptState>);

#[derive(Debug)]
struct ForwardedPromptState {
    deadline: Ms,
    /// Whether the device was offline since. It may have restarted, and so lost the prompt.
    is_stale: bool,
}

fn waiting_prompts(approvals: &PermissionPrompts) -> impl Iterator<Item = &PendingPrompt> {
    approvals.listed().filter(|prompt| prompt.waiter.is_some())
}

/// Returns a prompt as other devices see it. An input with a credential is withheld, so they can only deny it.
fn remote_view(view: &Approval, own_keys: &PrivateKeyScanner) -> Approval {
    let tool_call_json =
        json!({"data": [view.tool, view.folder, view.real_paths, view.task_title, view.input]});
    let has_credential = own_keys.json_contains_key(&tool_call_json)
        || secrets::scan(&tool_call_json, &[]) != Ok(None);
    if !has_credential && json_depth(&view.input) <= INPUT_DEPTH {
        return view.clone();
    }
    Approval {
        tool: secrets::redact(view.tool.as_untrusted()).into(),
        folder: secrets::redact(view.folder.as_untrusted()).into(),
        input: Value::Null,
        can_allow: false,
        real_paths: Vec::new(),
        task_title: None,
        can_always: false,
        ..view.clone()
    }
}

fn json_depth(value: &Value) -> usize {
    match value {
        Value::Array(items) => 1 + items.iter().map(json_depth).max().unwrap_or(0),
        Value::Object(members) => 1 + members.values().map(json_depth).max().unwrap_or(0),
        _ => 0,
    }
}

/// Withdraws the prompts that a device can no longer answer, and sends each connected approver those that it lacks.
pub(super) fn sync_prompts_to_approvers(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    let prompts: Vec<Ulid> =
        waiting_prompts(&engine.approvals).map(|prompt| prompt.view.id).collect();
    if prompts.is_empty() && engine.approvers.forwarded.0.is_empty() {
        return Ok(());
    }
    let approvers = load_approvers(engine, cx.tx)?;
    for ((id, device), delivery) in std::mem::take(&mut engine.approvers.forwarded.0) {
        let is_listed = approvers.iter().any(|approver| approver.machine == device);
        if is_listed && prompts.contains(&id) {
            let is_stale = delivery.is_stale || !engine.realm.is_online(&device);
            engine
                .approvers
                .forwarded
                .0
                .insert((id, device), ForwardedPromptState { is_stale, ..delivery });
        } else if let Some(device) = other_own_device(engine, &device).cloned() {
            let outcome =
                if is_listed { RemotePromptOutcome::Over } else { RemotePromptOutcome::NotListed };
            send_signal(
                engine,
                cx,
                &device,
                &ApproverMessage::Outcome { id, outcome },
                delivery.deadline,
            )?;
        }
    }
    for approver in approvers {
        let is_missing = |prompt: &&PendingPrompt| {
            let delivery = engine.approvers.forwarded.0.get(&(prompt.view.id, approver.machine));
            delivery.is_none_or(|delivery| delivery.is_stale)
        };
        let unsent_prompts: Vec<&PendingPrompt> =
            waiting_prompts(&engine.approvals).filter(is_missing).collect();
        if unsent_prompts.is_empty()
            || !engine.realm.is_online(&approver.machine)
            || !is_supported(cx.tx, &approver)?
        {
            continue;
        }
        for prompt in unsent_prompts
            .iter()
            .map(|prompt| remote_view(&prompt.view, &engine.home.own_keys))
            .collect::<Vec<_>>()
        {
            let deadline = prompt.exp;
            let delivery = ForwardedPromptState { deadline, is_stale: false };
            engine.approvers.forwarded.0.insert((prompt.id, approver.machine), delivery);
            send_signal(
                engine,
                cx,
                &approver,
                &ApproverMessage::Prompt { prompt: Box::new(prompt) },
                deadline,
            )?;
        }
    }
    Ok(())
}

/// Gives an approver's answer to the waiting hook, if it counts, and sends the outcome back.
pub(super) fn on_approver_answer(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    sender: &RealmDevice,
    answer: RemotePromptAnswer,
) -> Result<(), StoreError> {
    let RemotePromptAnswer { id, digest, allow, reason, answers } = answer;
    let device = sender.machine;
    // This input is handled before timers run, so a prompt may be past its deadline and still listed.
    let is_in_time = |prompt: &PendingPrompt| {
        prompt.waiter.as_ref().is_some_and(|(_, until)| *until > cx.mono())
    };
    let prompt = waiting_prompts(&engine.approvals)
        .find(|prompt| prompt.view.id == id && is_in_time(prompt));

    let validation_result = match prompt
        .map(|prompt| (prompt.session, remote_view(&prompt.view, &engine.home.own_keys)))
    {
        _ if !is_approver(&engine.rules(cx), &device)? => {
            Err((RemotePromptOutcome::NotListed, Code::Forbidden))
        }
        None => Err((RemotePromptOutcome::Over, Code::Expired)),
        Some((_, shown))
            if signal::prompt_digest(&shown) != Some(digest)
                || (allow && !shown.can_allow)
                || approvals::check_answers(&shown, allow, answers.len()).is_err() =>
        {
            Err((RemotePromptOutcome::OtherInput, Code::InvalidRequest))
        }
        Some((session, _)) => Ok(session),
    };

    let outcome = match validation_result {
        Ok(session) => {
            engine.approvals.answer(cx, id, &approvals::build_decision(allow, reason, &answers));
            engine.activities.restart_state_timer(session, cx.wall());
            engine.approvers.forwarded.0.remove(&(id, device));
            cx.log(LogEvent::ApproverAnswered {
                device,
                decision: if allow { "allow" } else { "deny" },
            });
            RemotePromptOutcome::Taken
        }
        Err((outcome, code)) => {
            cx.log(LogEvent::ApproverRefused { device, code });
            outcome
        }
    };
    send_signal(engine, cx, sender, &ApproverMessage::Outcome { id, outcome }, cx.wall())
}

/// Sends a signal if the device can be written to. The prompt can still be answered here otherwise.
fn send_signal(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    device: &RealmDevice,
    signal: &ApproverMessage,
    deadline: Ms,
) -> Result<(), StoreError> {
    split_refusal(signal.send(engine, cx, device, deadline)).map(drop)
}
