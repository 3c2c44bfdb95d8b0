//! Applies a guard to one tool call: lets it run, denies it, or asks the person.
//! Spec: §11 "Guarded turns"

use std::io;

use messaging_core::peer_text::one_line;
use messaging_ipc::params::activity::Digest;
use messaging_ipc::results::activity::Decision;
use messaging_runtime::files;
use messaging_runtime::log::diagnostics::LogFailure as _;
use serde_json::Value;

use super::HookHandler;
use crate::guard::periods::GuardedPeriods;
use crate::guard::rules::{self, ASYNC_QUESTION_TOOLS, GuardRefusalReason, is_in_word_list};
use crate::guard::state::{ConversationGuard, GuardFiles};
use crate::guard::{text, unjudged};
use crate::session_file::LoadedSessionFile;
use crate::tool_input::ToolInput;

/// A guarded conversation.
struct GuardedConversation<'a> {
    id: &'a str,
    guard: &'a ConversationGuard,
    files: &'a GuardFiles,
    session_file: Option<&'a LoadedSessionFile>,
}

impl HookHandler<'_> {
    /// Returns the output that decides the call, or `None` to leave it to the harness.
    pub(super) fn enforce_guard(&self, session_file: Option<&LoadedSessionFile>) -> Option<Value> {
        // Right and wrong guesses must look alike. Gemini CLI skips our question for a wrong one, and Claude Code the whole
        // hook. So nobody is asked, and the call stays unjudged.
        if self.is_guess_about_private_file() {
            return self.deny(text::PRIVATE_EDIT);
        }

        let output = self.decide_about_call(session_file);
        if session_file.is_some() || output.is_some() {
            self.mark_call_judged();
        }
        output
    }

    fn is_guess_about_private_file(&self) -> bool {
        let Some(call) = &self.event.call else { return false };
        let Ok(Some(guard)) = self.callers_guard() else { return false };
        unjudged::confirms_guess(call, self.event.cwd.as_deref(), guard.worktree.as_deref())
    }

    fn decide_about_call(&self, session_file: Option<&LoadedSessionFile>) -> Option<Value> {
        let guard_files = self.guard_files()?;
        let event_conversation = &self.event.conversation;
        let recorded_conversation = session_file.map_or_else(
            || Ok(event_conversation.clone()),
            |file| self.record_session(file, event_conversation),
        );
        // Only our tools depend on that record: without it they would start no guard.
        if recorded_conversation.is_err()
            && !self.is_guarded()
            && self.our_tool_arguments().is_none()
        {
            return None;
        }

        let output =
            recorded_conversation.and_then(|id| self.judge_caller(&guard_files, &id, session_file));
        // The cause is dropped, so that a guarded model learns nothing about the guard's files.
        output.unwrap_or_else(|_| self.deny(text::FAILED))
    }

    fn judge_caller(
        &self,
        files: &GuardFiles,
        conversation: &str,
        session_file: Option<&LoadedSessionFile>,
    ) -> io::Result<Option<Value>> {
        self.update_guard_without_prompt(|| session_file.cloned())?;
        let active_guard = files.read_guard(conversation)?;
        let recorded_guard = self.recorded_guard(conversation)?;
        let sender = active_guard.as_ref().map(|guard| &guard.sender);
        if recorded_guard.as_ref().is_some_and(|guard| Some(&guard.sender) != sender) {
            return Ok(self.deny(text::OUTLIVED));
        }
        if session_file.is_some_and(|file| self.needs_current_server(file, active_guard.is_some()))
        {
            return Ok(self.deny(text::OUTDATED_SERVER));
        }
        let Some(guard) = &active_guard else {
            // After a failure, commands go on counting as guarded.
            let _ = session_file.map(|file| GuardedPeriods::load(files, &file.record.key)?.close());
            return Ok(None);
        };

        if let (Some(subagent), None) = (&self.event.subagent, recorded_guard) {
            if self.our_tool_arguments().is_some() {
                return Ok(self.deny(text::SUBAGENT));
            }
            if guard.exempt_subagents.contains(subagent) {
                return Ok(None);
            }
        }
        if self.needs_new_approval(files, guard, session_file)? {
            return Ok(self.deny(text::NEEDS_NEW_APPROVAL));
        }
        self.record_guarded_ids(conversation)?;
        self.judge_call(&GuardedConversation { id: conversation, guard, files, session_file })
    }

    fn judge_call(&self, conversation: &GuardedConversation<'_>) -> io::Result<Option<Value>> {
        let GuardedConversation { id, guard, files, .. } = *conversation;
        let call = self.event.call.as_ref().ok_or(io::ErrorKind::InvalidInput)?;
        let cwd = self.event.cwd.as_deref();
        let worktree = guard.worktree.as_deref();
        let Err(reason) =
            rules::check_tool_call(call, self.harness.row().hooks.shell_folder, cwd, worktree)
        else {
            if is_in_word_list(&call.tool, ASYNC_QUESTION_TOOLS) {
                // The person's next prompt is then the answer.
                files.set_mark(id, &call.tool)?;
            }
            return Ok(None);
        };

        let digest = call.digest().ok_or(io::ErrorKind::InvalidInput)?;
        let hint_mark = self.hint_mark(&digest);
        let asked_mark = format!("asked {}", digest.as_str());
        let is_repeated = files.has_mark(id, &hint_mark) || files.has_mark(id, &asked_mark);
        let real_cwd = cwd.map(files::destination);
        let allowed_commands_text = text::describe_allowed_commands(
            worktree.filter(|root| Some(*root) != real_cwd.as_deref()),
        );

        let advice = match reason {
            GuardRefusalReason::StartsTurn => text::STARTS_TURN.to_owned(),
            GuardRefusalReason::Files => text::FILES.to_owned(),
            GuardRefusalReason::SavedConversations => {
                "It cannot search saved conversations.".to_owned()
            }
            GuardRefusalReason::Search => allowed_commands_text,
            GuardRefusalReason::UnlistedRead if !is_repeated => {
                files.set_mark(id, &hint_mark)?;
                format!("{allowed_commands_text} {}", text::REPEAT_TO_ASK)
            }
            GuardRefusalReason::UnlistedRead | GuardRefusalReason::NeedsApproval => {
                if let Some(file) = conversation.session_file
                    && !ToolInput::of(&call.input).command().is_empty()
                {
                    GuardedPeriods::load(files, &file.record.key)?.open(guard)?;
                }
                return self.ask_about_call(conversation, &asked_mark);
            }
        };
        Ok(self.deny_guarded_call(guard, &advice))
    }

    /// Asks in the harness's window, or else through the daemon. `mark` lets a later turn repeat the call without a hint.
    fn ask_about_call(
        &self,
        &GuardedConversation { id, guard, files, session_file }: &GuardedConversation<'_>,
        mark: &str,
    ) -> io::Result<Option<Value>> {
        let hooks = &self.harness.row().hooks;
        let sender = guard.sender_name();
        // The call would run if the harness missed the question.
        if let Some(ask) = hooks.ask
            && self.event.takes_json
            && !self.harness.runs_persons_script()
            && session_file.is_some_and(|file| !self.has_no_window(file))
        {
            let question = format!("This call is for {sender}, who is guarded. Allow it once?");
            return Ok(Some(ask(&one_line(&question, 300))));
        }

        let answer = session_file.and_then(|file| self.report_stopped_call(file, guard));
        let advice = match answer.map(|answer| (answer.released, answer.pending)) {
            Some((Decision::Allow, _)) => {
                files.take_mark(id, mark);
                return Ok(hooks.skip_prompt.map(|output| output()));
            }
            Some((Decision::Deny { reason }, _)) => text::denial_notice(reason.as_deref()),
            Some((Decision::None, Some(approval))) => {
                files.set_mark(id, mark)?;
                text::pending_approval_notice(approval)
            }
            _ => text::CANNOT_ASK.to_owned(),
        };
        Ok(self.deny_guarded_call(guard, &advice))
    }

    /// Returns a hint, once, if the harness is about to ask the person about a git command that the guard finds free.
    /// Answering the prompt ourselves would override the person's own rules.
    pub(super) fn hint_instead_of_prompt(&self) -> Option<String> {
        let hooks = &self.harness.row().hooks;
        let advice = hooks.git_advice?;
        let guard = self.load_guard().ok_or_log("read the guard")??;
        let call = self.event.call.as_ref()?;
        if self.event.is_subagents || !ToolInput::of(&call.input).command().contains("git ") {
            return None;
        }
        rules::check_tool_call(
            call,
            hooks.shell_folder,
            self.event.cwd.as_deref(),
            guard.worktree.as_deref(),
        )
        .ok()?;

        let guard_files = self.guard_files()?;
        let hint_mark = self.hint_mark(&call.digest()?);
        if guard_files.has_mark(&self.event.conversation, &hint_mark) {
            return None;
        }
        guard_files.set_mark(&self.event.conversation, &hint_mark).ok_or_log("write a mark")?;
        Some(format!(
            "This form needs approval, so it did not run. {advice} {}",
            text::REPEAT_TO_ASK
        ))
    }

    /// Names the mark of a call for which this turn has had a hint.
    fn hint_mark(&self, digest: &Digest) -> String {
        format!("hinted {} {}", self.event.turn.as_deref().unwrap_or_default(), digest.as_str())
    }

    fn deny_guarded_call(&self, guard: &ConversationGuard, advice: &str) -> Option<Value> {
        self.deny(&format!(
            "This turn is guarded, because it serves {}. {advice}",
            guard.sender_name()
        ))
    }

    fn deny(&self, reason: &str) -> Option<Value> {
        Some((self.harness.row().hooks.deny)(reason))
    }
}
