//! Lists the permission prompts of the person's other devices, and sends the person's answers there.
//! Spec: §6.11

use std::collections::VecDeque;

use messaging_core::code::Code;
use messaging_core::ids::{MachineId, Ulid};
use messaging_core::limits::CLOCK_SKEW_MS;
use messaging_core::secrets;
use messaging_core::time::Mono;
use messaging_ipc::error::{ALREADY_ANSWERED, Refusal};
use messaging_ipc::methods::activity::{AnswerApproval, INPUT_BYTES, MOST_WAIT_SECONDS};
use messaging_ipc::scalars::Str;
use messaging_ipc::shapes::{Approval, Done};
use messaging_store::PendingEffects;

use super::other_own_device;
use super::signal::{self, ApproverMessage, RemotePromptAnswer, RemotePromptOutcome};
use crate::clients::approvals::{ENDED, NOTIFY_MS, notification};
use crate::clients::ipc::ReplyHandle;
use crate::config::NotifyConfig;
use crate::engine::DaemonEngine;
use crate::events::LogEvent;
use crate::realm::RealmDevice;
use crate::turn::calls::CallKey;
use crate::turn::ctx::{CallError, CallResult, TurnContext};
use crate::turn::input::DaemonEffect;

/// The maximum number of listed prompts of one device.
const PER_DEVICE: usize = 64;
/// The maximum size of a prompt's JSON: its input, and room for the other fields.
const PROMPT_BYTES: usize = INPUT_BYTES + 32_768;
/// How long a caller waits for the asking device to confirm an answer.
const CONFIRM_MS: u64 = 10_000;
const UNCONFIRMED: &str =
    "the agent's device has not confirmed the answer, which may still take effect";

const DELISTED: &str = "this device is no longer an approver of the agent's device";
const REMOVED: &str = "this device was removed, so it is no longer an approver";
const OFFLINE: &str = "the agent's device went offline; if the agent still waits, its prompt is listed again when that device is back";

/// The prompts that other devices have sent here, oldest first.
#[derive(Debug, Default)]
pub(crate) struct RemotePrompts {
    open: Vec<RemotePrompt>,
    /// The latest prompts that can no longer be answered here, each with the reason.
    ended: VecDeque<(Ulid, &'static str)>,
    /// Incremented on each change, so that watchers are notified.
    version: u64,
}

#[derive(Debug)]
struct RemotePrompt {
    view: Approval,
    device: MachineId,
    /// Whether its device was seen online. That may be learned after the prompt.
    was_online: bool,
    expires: Mono,
    notify_at: Option<Mono>,
    /// The caller whose answer is not confirmed yet, and until when it waits.
    caller: Option<(ReplyHandle, Mono)>,
}

impl RemotePrompt {
    fn refuse(&mut self, cx: &mut TurnContext<'_, '_>, code: Code, words: &'static str) {
        if let Some((reply, _)) = self.caller.take() {
            reply.refuse(cx, Refusal::new(code, words));
        }
    }
}

impl RemotePrompts {
    pub(crate) const fn version(&self) -> u64 {
        self.version
    }

    pub(crate) fn views(&self) -> impl Iterator<Item = &Approval> {
        self.open.iter().map(|prompt| &prompt.view)
    }

    pub(crate) fn ended_prompts(&self) -> impl Iterator<Item = (Ulid, &'static str)> {
        self.ended.iter().copied()
    }

    pub(crate) fn deadline(&self) -> Option<Mono> {
        let prompt_deadlines = |prompt: &RemotePrompt| {
            [
                Some(prompt.expires),
                prompt.notify_at,
                prompt.caller.as_ref().map(|(_, until)| *until),
            ]
        };
        self.open.iter().flat_map(prompt_deadlines).flatten().min()
    }

    /// Notifies the person once about each long wait.
    pub(crate) fn notify_due(
        &mut self,
        now: Mono,
        notify: &NotifyConfig,
        out: &mut PendingEffects<DaemonEffect>,
    ) {
        let due = self
            .open
            .iter_mut()
            .filter_map(|prompt| prompt.notify_at.take_if(|at| *at <= now).and(Some(&prompt.view)));
        for view in due {
            out.push(notification(view, notify));
        }
    }

    /// Drops a call that was answered `internal`.
    pub(crate) fn drop_failed_call(&mut self, call: &CallKey) {
        for prompt in &mut self.open {
            prompt.caller.take_if(|(reply, _)| reply.is_for_call(call));
        }
    }

    /// Ends a prompt with the outcome that its own device reports.
    pub(super) fn end_with_outcome(
        &mut self,
        cx: &mut TurnContext<'_, '_>,
        device: &MachineId,
        id: Ulid,
        outcome: RemotePromptOutcome,
    ) {
        let (code, reason) = match outcome {
            RemotePromptOutcome::Taken | RemotePromptOutcome::Over => {
                (Code::InvalidState, ALREADY_ANSWERED)
            }
            RemotePromptOutcome::NotListed => (Code::Forbidden, DELISTED),
            RemotePromptOutcome::OtherInput => {
                (Code::InvalidState, "the agent asks about other input than was shown here")
            }
        };
        for mut prompt in
            self.remove_matching(reason, |prompt| prompt.view.id == id && prompt.device == *device)
        {
            match &prompt.caller {
                Some((reply, _)) if outcome == RemotePromptOutcome::Taken => {
                    reply.send_result(cx, &Done::OK)
                }
                _ => prompt.refuse(cx, code, reason),
            }
        }
    }

    fn remove_matching(
        &mut self,
        reason: &'static str,
        is_over: impl Fn(&RemotePrompt) -> bool,
    ) -> Vec<RemotePrompt> {
        let removed_prompts: Vec<_> = self.open.extract_if(.., |prompt| is_over(prompt)).collect();
        self.ended.extend(removed_prompts.iter().map(|prompt| (prompt.view.id, reason)));
        self.ended.drain(..self.ended.len().saturating_sub(ENDED));
        self.version += removed_prompts.len() as u64;
        removed_prompts
    }
}

/// Lists a prompt of another device. A repeated id changes nothing, so the person answers the input that was shown.
pub(super) fn add_remote_prompt(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    sender: &RealmDevice,
    mut view: Approval,
) {
    let device = sender.machine;
    let remote_prompts = &mut engine.approvers.remote;
    let local_prompts = engine.approvals.listed().map(|prompt| &prompt.view);
    if local_prompts.chain(remote_prompts.views()).any(|known| known.id == view.id) {
        return;
    }
    let is_full =
        remote_prompts.open.iter().filter(|prompt| prompt.device == device).count() >= PER_DEVICE;
    if is_full || serde_json::json!(view).to_string().len() > PROMPT_BYTES {
        cx.log(LogEvent::ApproverRefused { device, code: Code::TooLarge });
        return;
    }
    // The asking device withdraws the prompt at its deadline. This expiry is a fallback, so it allows for a skewed clock.
    let lifetime_ms = view.exp.plus(CLOCK_SKEW_MS).since(cx.wall());
    let lifetime_ms = lifetime_ms.min(u64::from(MOST_WAIT_SECONDS) * 1_000 + CLOCK_SKEW_MS);
    remote_prompts.ended.retain(|(id, _)| *id != view.id);
    remote_prompts.version += 1;
    view.device = Some(device);
    view.label = Some(sender.label.clone());
    view.can_deny = true;
    view.can_always = false;
    remote_prompts.open.push(RemotePrompt {
        view,
        device,
        was_online: false,
        expires: cx.mono().plus(lifetime_ms),
        notify_at: Some(cx.mono().plus(NOTIFY_MS)),
        caller: None,
    });
}

/// Sends the person's answer to a prompt's device. `reply` is answered when that device reports the outcome.
///
/// Errors: `not_found`; `invalid_state`; `relay_unavailable`.
pub(crate) fn answer(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    reply: &ReplyHandle,
    params: AnswerApproval,
) -> CallResult<()> {
    let AnswerApproval { id, allow, reason, answers, .. } = params;
    let unknown_prompt_error =
        || CallError::refused(Code::NotFound, "no permission prompt has that id");
    let remote_prompts = &engine.approvers.remote;
    if let Some((_, reason)) = remote_prompts.ended_prompts().find(|(ended, _)| *ended == id) {
        return Err(CallError::refused(Code::InvalidState, reason));
    }
    let prompt = remote_prompts
        .open
        .iter()
        .find(|prompt| prompt.view.id == id)
        .ok_or_else(unknown_prompt_error)?;

    if allow && !prompt.view.can_allow {
        return Err(CallError::refused(
            Code::InvalidState,
            "the input has a credential or is too large, so it can be allowed only on the agent's device",
        ));
    }
    crate::clients::approvals::check_answers(&prompt.view, allow, answers.len())?;
    if prompt.caller.is_some() {
        return Err(CallError::refused(
            Code::InvalidState,
            "an answer to this prompt is being sent",
        ));
    }
    if !engine.link.accepts_mail() {
        return Err(CallError::refused(
            Code::RelayUnavailable,
            "this device is offline, so the answer was not sent",
        ));
    }

    let device =
        other_own_device(engine, &prompt.device).cloned().ok_or_else(unknown_prompt_error)?;
    let digest = signal::prompt_digest(&prompt.view).ok_or_else(unknown_prompt_error)?;
    let deadline = prompt.view.exp.min(cx.wall().plus(u64::from(MOST_WAIT_SECONDS) * 1_000));
    let redact_text = |text: &Str<1, 2_000>| Str::cut(&secrets::redact(text.as_str()));
    let reason = reason.as_ref().and_then(redact_text);
    let answers = answers.iter().filter_map(redact_text).collect();

    ApproverMessage::Answer(RemotePromptAnswer { id, digest, allow, reason, answers })
        .send(engine, cx, &device, deadline)?;
    for prompt in engine.approvers.remote.open.iter_mut().filter(|prompt| prompt.view.id == id) {
        prompt.caller = Some((reply.clone(), cx.mono().plus(CONFIRM_MS)));
    }
    Ok(())
}

/// Drops the prompts that can no longer be answered here, ends long waits, and notifies the person.
pub(super) fn run_due(engine: &mut DaemonEngine, cx: &mut TurnContext<'_, '_>) {
    let now = cx.mono();
    let realm = &engine.realm;

    // Without a link every device looks offline. One that really was sends its prompts again when it reconnects.
    let is_relay_connected = engine.link.accepts_mail();
    let is_device_gone = |prompt: &RemotePrompt| {
        realm.device(&prompt.device).is_none()
            || (is_relay_connected && prompt.was_online && !realm.is_online(&prompt.device))
    };
    let mut dropped_prompts =
        engine.approvers.remote.remove_matching(ALREADY_ANSWERED, |prompt| prompt.expires <= now);
    let is_removed = engine.own_device().is_none();
    dropped_prompts.extend(engine.approvers.remote.remove_matching(REMOVED, |_| is_removed));
    dropped_prompts.extend(engine.approvers.remote.remove_matching(OFFLINE, is_device_gone));
    for mut prompt in dropped_prompts {
        prompt.refuse(cx, Code::RelayUnavailable, UNCONFIRMED);
    }
    for prompt in &mut engine.approvers.remote.open {
        prompt.was_online = is_relay_connected && realm.is_online(&prompt.device);
        if prompt.caller.as_ref().is_some_and(|(_, until)| *until <= now) {
            prompt.refuse(cx, Code::RelayUnavailable, UNCONFIRMED);
        }
    }
}
