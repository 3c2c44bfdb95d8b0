//! Holds agents' permission prompts until they are answered, withdrawn or time out, in memory only.
//! Spec: §11 "Activity and approvals"
//!
//! Only [`PermissionPrompts::answer`] can allow a prompt. A prompt that ends in any other way gets the
//! decision `none`.

use std::collections::{BTreeMap, VecDeque};

use messaging_core::ids::Ulid;
use messaging_core::time::{Mono, Ms};
use messaging_ipc::error::Refusal;
use messaging_ipc::methods::activity::{Decision, Dialog, Digest};
use messaging_ipc::methods::held::CONFIRM_TOOL;
use messaging_ipc::scalars::Str;
use messaging_ipc::shapes::{Activity, ActivityState, Approval, Sample};
use messaging_store::PendingEffects;

use super::activity::ToolCall;
use crate::clients::ipc::ReplyHandle;
use crate::config::NotifyConfig;
use crate::store::allowed_calls::AllowedCall;
use crate::store::sessions::SessionId;
use crate::turn::calls::CallKey;
use crate::turn::ctx::TurnContext;
use crate::turn::input::{ConnId, DaemonEffect, NotificationKind, UserNotification};

/// The maximum number of open prompts per agent.
pub(crate) const PER_AGENT: usize = 16;
/// How long a prompt waits before the person is notified, in ms.
pub(crate) const NOTIFY_MS: u64 = 6_000;
/// How many ended prompts are remembered, for late answers.
pub(crate) const ENDED: usize = 256;

/// The permission prompts of all agents.
#[derive(Debug, Default)]
pub(crate) struct PermissionPrompts {
    /// Oldest first.
    open: Vec<PendingPrompt>,
    ended: VecDeque<Ulid>,
    workers: BTreeMap<SessionId, WorkerPromptHistory>,
    /// Incremented on each change, so that watchers are notified.
    version: u64,
}

/// A pending permission prompt.
#[derive(Debug)]
pub(crate) struct PendingPrompt {
    pub(crate) session: SessionId,
    pub(crate) view: Approval,
    pub(crate) call: ToolCall,
    pub(crate) dialog: Dialog,
    pub(crate) is_workers: bool,
    /// What the answer `always` would allow.
    pub(crate) repeatable: Option<AllowedCall>,
    /// The waiting hook and its deadline. `None` if the prompt is only listed, and cannot be
    /// answered through the daemon.
    pub(crate) waiter: Option<(ReplyHandle, Mono)>,
    pub(crate) notify_at: Option<Mono>,
}

/// The prompts of one worker that were not allowed.
#[derive(Debug, Default)]
pub(crate) struct WorkerPromptHistory {
    pub(crate) denied: Sample,
    pub(crate) unanswered: Sample,
    /// When a prompt last timed out unanswered.
    pub(crate) timed_out_at: Option<Ms>,
}

/// Returns a call's tool, and the start of its command or path.
pub(crate) fn describe_tool_call(view: &Approval) -> String {
    format!("{} {}", view.tool.as_untrusted(), view.detail.as_untrusted())
}

/// Builds the notification about a prompt that has waited for [`NOTIFY_MS`].
pub(crate) fn notification(view: &Approval, notify: &NotifyConfig) -> DaemonEffect {
    DaemonEffect::Notify(UserNotification {
        kind: NotificationKind::Request,
        id: view.id.to_string(),
        from: None,
        title: format!("Your agent {} is waiting for your approval", view.asker()),
        text: notify.preview.then(|| describe_tool_call(view).into()),
        at: view.since,
    })
}

/// Builds what a hook is told of the person's answer.
pub(crate) fn build_decision(
    allow: bool,
    reason: Option<Str<1, 2_000>>,
    answers: &[Str<1, 2_000>],
) -> Decision {
    if !allow {
        return Decision::Deny { reason: reason.map(Str::into_string) };
    }
    Decision::Allow { answers: answers.iter().map(|answer| answer.as_str().to_owned()).collect() }
}

/// Checks that an allow has one answer for each of a prompt's questions.
pub(crate) fn check_answers(view: &Approval, allow: bool, answers: usize) -> Result<(), Refusal> {
    match view.questions().len() {
        questions if allow && questions != answers => Err(Refusal::field(
            "answers",
            format!("this prompt has {questions} questions to answer"),
        )),
        _ => Ok(()),
    }
}

impl PendingPrompt {
    /// Answers the waiting hook. After that, the prompt can be listed but not answered through the
    /// daemon.
    fn answer_hook(&mut self, cx: &mut TurnContext<'_, '_>, decision: &Decision) {
        if let Some((reply, _)) = self.waiter.take() {
            reply.send_result(cx, decision);
        }
        self.view.can_allow = false;
        self.view.can_always = false;
        self.view.can_deny = false;
        self.view.in_terminal = true;
    }

    /// Whether it is Claude Code's dialog about a held message, which is listed and notified in its place.
    fn is_confirmation(&self) -> bool {
        self.call.tool.as_untrusted().ends_with(CONFIRM_TOOL)
    }

    fn is_waited_for_by(&self, is_its: impl Fn(&ReplyHandle) -> bool) -> bool {
        self.waiter.as_ref().is_some_and(|(reply, _)| is_its(reply))
    }
}

impl PermissionPrompts {
    pub(crate) const fn version(&self) -> u64 {
        self.version
    }

    pub(crate) fn open(&self) -> &[PendingPrompt] {
        &self.open
    }

    /// Lists the prompts that the person is shown.
    pub(crate) fn listed(&self) -> impl Iterator<Item = &PendingPrompt> {
        self.open.iter().filter(|prompt| !prompt.is_confirmation())
    }

    pub(crate) const fn ended_prompt_ids(&self) -> &VecDeque<Ulid> {
        &self.ended
    }

    pub(crate) fn history(&self, worker: SessionId) -> Option<&WorkerPromptHistory> {
        self.workers.get(&worker)
    }

    /// Returns a session's activity while its oldest prompt waits.
    pub(crate) fn activity(&self, session: SessionId) -> Option<Activity> {
        let prompt = self.open.iter().find(|prompt| prompt.session == session)?;
        Some(prompt.call.activity(ActivityState::Approval, prompt.view.since))
    }

    /// Adds a prompt. If no hook waits for it and the agent shows no dialog for it, it has already
    /// been refused, and is only recorded in its worker's history.
    pub(crate) fn add(&mut self, mut prompt: PendingPrompt) {
        if prompt.is_confirmation() {
            prompt.notify_at = None;
        }
        if prompt.waiter.is_some() || prompt.dialog != Dialog::Never {
            self.open.push(prompt);
            self.version += 1;
        } else if prompt.is_workers {
            self.workers
                .entry(prompt.session)
                .or_default()
                .unanswered
                .push(&describe_tool_call(&prompt.view));
        }
    }

    /// Gives a prompt's hook the person's decision.
    pub(crate) fn answer(&mut self, cx: &mut TurnContext<'_, '_>, id: Ulid, decision: &Decision) {
        for mut prompt in self.remove_matching(|prompt| prompt.view.id == id) {
            prompt.answer_hook(cx, decision);
            if prompt.is_workers && !matches!(decision, Decision::Allow { .. }) {
                self.workers
                    .entry(prompt.session)
                    .or_default()
                    .denied
                    .push(&describe_tool_call(&prompt.view));
            }
        }
    }

    /// Has a session's hooks close Claude Code's dialogs about held messages, because the person has decided elsewhere.
    pub(crate) fn close_confirmations(&mut self, cx: &mut TurnContext<'_, '_>, session: SessionId) {
        let is_confirmation =
            |prompt: &PendingPrompt| prompt.session == session && prompt.is_confirmation();
        for mut prompt in self.remove_matching(is_confirmation) {
            prompt.answer_hook(cx, &Decision::Allow { answers: Vec::new() });
        }
    }

    /// Withdraws the prompt of a tool that has ended. Returns whether there was one.
    pub(crate) fn on_tool_ended(
        &mut self,
        cx: &mut TurnContext<'_, '_>,
        session: SessionId,
        digest: &Digest,
    ) -> bool {
        let matches_tool_call = |prompt: &&PendingPrompt| {
            prompt.session == session
                && prompt.call.digest.as_ref().map_or(prompt.waiter.is_none(), |own| own == digest)
        };
        let id = self.open.iter().find(matches_tool_call).map(|prompt| prompt.view.id);
        self.withdraw(cx, |prompt| Some(prompt.view.id) == id);
        id.is_some()
    }

    /// Ends prompts without an answer.
    pub(crate) fn withdraw(
        &mut self,
        cx: &mut TurnContext<'_, '_>,
        is_over: impl Fn(&PendingPrompt) -> bool,
    ) {
        for mut prompt in self.remove_matching(is_over) {
            prompt.answer_hook(cx, &Decision::None);
        }
    }

    /// Withdraws the prompts of an agent that has ended, and returns their history.
    pub(crate) fn on_agent_ended(
        &mut self,
        cx: &mut TurnContext<'_, '_>,
        session: SessionId,
    ) -> WorkerPromptHistory {
        self.withdraw(cx, |prompt| prompt.session == session);
        self.workers.remove(&session).unwrap_or_default()
    }

    /// Releases the hooks that waited only because the person was away.
    pub(crate) fn on_person_returned(&mut self, cx: &mut TurnContext<'_, '_>) {
        self.stop_waiting(cx, |prompt| !prompt.is_workers && prompt.dialog != Dialog::Meanwhile);
    }

    /// Ends the waits that have timed out.
    pub(crate) fn run_due(&mut self, cx: &mut TurnContext<'_, '_>) {
        let now = cx.mono();
        self.stop_waiting(cx, |prompt| {
            prompt.waiter.as_ref().is_some_and(|(_, until)| *until <= now)
        });
    }

    /// Notifies the person once about each long wait. Called after the batch, so that a failed write loses no notification.
    pub(crate) fn notify_due(
        &mut self,
        now: Mono,
        notify: &NotifyConfig,
        out: &mut PendingEffects<DaemonEffect>,
    ) {
        for prompt in &mut self.open {
            if prompt.notify_at.take_if(|at| *at <= now).is_some() {
                out.push(notification(&prompt.view, notify));
            }
        }
    }

    /// Stops waiting for the matching prompts. Prompts shown in a terminal stay listed.
    fn stop_waiting(
        &mut self,
        cx: &mut TurnContext<'_, '_>,
        is_late: impl Fn(&PendingPrompt) -> bool,
    ) {
        for prompt in
            self.open.iter_mut().filter(|prompt| prompt.waiter.is_some() && is_late(prompt))
        {
            prompt.answer_hook(cx, &Decision::None);
            self.version += 1;
            if prompt.is_workers {
                let history = self.workers.entry(prompt.session).or_default();
                history.unanswered.push(&describe_tool_call(&prompt.view));
                history.timed_out_at = Some(cx.wall());
            }
        }
        self.remove_matching(|prompt| prompt.waiter.is_none() && prompt.dialog == Dialog::Never);
    }

    /// Drops the prompts whose hook has disconnected, and returns their sessions.
    pub(crate) fn on_connection_closed(&mut self, conn: ConnId) -> Vec<SessionId> {
        let dropped_prompts =
            self.remove_matching(|prompt| prompt.is_waited_for_by(|reply| reply.conn == conn));
        dropped_prompts.iter().map(|prompt| prompt.session).collect()
    }

    /// Drops the prompt of a call that was already answered with an `internal` error.
    pub(crate) fn drop_failed_call(&mut self, call: &CallKey) {
        self.remove_matching(|prompt| prompt.is_waited_for_by(|reply| reply.is_for_call(call)));
    }

    pub(crate) fn deadline(&self) -> Option<Mono> {
        let times = self
            .open
            .iter()
            .flat_map(|prompt| [prompt.notify_at, prompt.waiter.as_ref().map(|(_, until)| *until)]);
        times.flatten().min()
    }

    fn remove_matching(&mut self, is_over: impl Fn(&PendingPrompt) -> bool) -> Vec<PendingPrompt> {
        let removed_prompts: Vec<_> = self.open.extract_if(.., |prompt| is_over(prompt)).collect();
        self.ended.extend(removed_prompts.iter().map(|prompt| prompt.view.id));
        self.ended.drain(..self.ended.len().saturating_sub(ENDED));
        self.version += removed_prompts.len() as u64;
        removed_prompts
    }
}
