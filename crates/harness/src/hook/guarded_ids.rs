//! Keeps the ids of what ran under a guard, so that it stays guarded whenever it runs.
//! Spec: §11 "Guarded turns"
//!
//! | Outlives its turn | Known by |
//! |---|---|
//! | a Codex script | its turn's id |
//! | a slow command, or a question to the person | its own id or its call's, which the later prompt names |
//! | a slow command in Qwen Code | the turn at its end, which has no prompt |
//! | a subagent that got the sender's text | its own id |

use std::io;

use messaging_ipc::scalars::SessionKey;

use super::HookHandler;
use crate::guard::periods::GuardedPeriods;
use crate::guard::rules::{ASYNC_QUESTION_TOOLS, SHELL_TOOLS, is_in_word_list};
use crate::guard::state::ConversationGuard;
use crate::hook_state::HookState;
use crate::input::{HookEventKind, UNANNOUNCED_COMMAND};
use crate::tool_input::ToolInput;

/// What precedes an id in the prompts that the harnesses write themselves.
const ID_PREFIXES: [&str; 4] = ["(shellId: ", "<task-id>", "<tool-use-id>", r#"_async\",\""#];

impl HookHandler<'_> {
    /// Returns the turn's id, where a late call still carries it. Claude Code gives every call the latest prompt's id.
    pub(super) fn persistent_turn_id(&self) -> Option<&str> {
        let keeps_turn_id = self.harness.row().hooks.runs_scripts && !self.event.is_subagents;
        if keeps_turn_id { self.event.turn.as_deref() } else { None }
    }

    /// Whether the conversation or this event is guarded, or may be.
    pub(super) fn is_guarded(&self) -> bool {
        let guards = [self.load_guard(), self.recorded_guard(&self.event.conversation)];
        !matches!(guards, [Ok(None), Ok(None)])
    }

    /// Returns the guard that applies to the agent or subagent behind this event.
    pub(super) fn callers_guard(&self) -> io::Result<Option<ConversationGuard>> {
        let subagent = self.event.subagent.as_ref();
        let applies = |guard: &ConversationGuard| {
            subagent.is_none_or(|id| !guard.exempt_subagents.contains(id))
        };
        Ok(self.recorded_guard(&self.event.conversation)?.or(self.load_guard()?.filter(applies)))
    }

    /// Returns the guard of the turn, subagent or call that is behind this event.
    pub(super) fn recorded_guard(
        &self,
        conversation: &str,
    ) -> io::Result<Option<ConversationGuard>> {
        let Some(guard_files) = self.guard_files() else { return Ok(None) };
        let prompt_ids = match &self.event.kind {
            HookEventKind::Prompt(prompt) if !self.event.kind.is_human_prompt() => {
                ids_in_prompt(prompt)
            }
            _ => Vec::new(),
        };

        let event_id = self.event.subagent.as_deref().or(self.persistent_turn_id());
        let mut ids = event_id.into_iter().chain(prompt_ids);
        ids.find_map(|id| guard_files.guard_of_id(conversation, id).transpose()).transpose()
    }

    /// Records this event's ids, if the conversation is guarded.
    pub(super) fn record_guarded_ids(&self, conversation: &str) -> io::Result<()> {
        let Some(guard_files) = self.guard_files() else { return Ok(()) };
        let Some(guard) = guard_files.read_guard(conversation)? else { return Ok(()) };

        let event = &self.event;
        let ids = match (&event.kind, event.subagent.as_deref(), &event.call) {
            // A prompt may yet end the guard.
            (HookEventKind::Start { .. } | HookEventKind::Prompt(_), ..) => [None, None],
            (HookEventKind::Tool { .. }, Some(id), _) if self.may_have_read_text(id, &guard) => {
                [Some(id), None]
            }
            (HookEventKind::BeforeTool { .. }, None, Some(call))
                if is_in_word_list(&call.tool, SHELL_TOOLS)
                    || is_in_word_list(&call.tool, ASYNC_QUESTION_TOOLS) =>
            {
                [self.persistent_turn_id(), event.call_id.as_deref()]
            }
            _ => [self.persistent_turn_id(), None],
        };
        for id in ids.into_iter().flatten() {
            guard_files.record_id(conversation, id, &guard)?;
        }
        Ok(())
    }

    /// Records the commands that have just gone to the background, if the guarded turn has asked to run any.
    pub(super) fn record_guarded_background(
        &self,
        session: &SessionKey,
        shown: &HookState,
    ) -> io::Result<()> {
        let Some(guard_files) = self.guard_files() else { return Ok(()) };
        for id in self.event.background.iter().filter(|id| !shown.background.contains_key(*id)) {
            if let Some(guard) = GuardedPeriods::load(&guard_files, session)?.open_guard() {
                if id == UNANNOUNCED_COMMAND {
                    // All such commands share this id, and the newest is the likeliest to end.
                    guard_files.forget_id(&self.event.conversation, id)?;
                }
                guard_files.record_id(&self.event.conversation, id, guard)?;
            }
        }
        Ok(())
    }

    /// Whether a subagent's finished call may have returned the sender's text. Such a call began before the guard, or started it.
    fn may_have_read_text(&self, subagent: &str, guard: &ConversationGuard) -> bool {
        let Some(call) = &self.event.call else { return true };
        let is_exempt = guard.exempt_subagents.iter().any(|id| id == subagent);
        match self.our_tool_arguments() {
            Some(_) if is_exempt => self.is_reading_tool() && !self.event.has_failed,
            Some(_) => true,
            None => guard.began_by_reading && !ToolInput::of(&call.input).command().is_empty(),
        }
    }

    /// Whether the call is one of our tools that return other people's text unasked.
    pub(super) fn is_reading_tool(&self) -> bool {
        let names = ["messaging_inbox", "messaging_read", "messaging_tasks"];
        self.event.call.iter().any(|call| names.iter().any(|name| call.tool.ends_with(name)))
    }
}

fn ids_in_prompt(prompt: &str) -> Vec<&str> {
    let texts_after_prefix = ID_PREFIXES.iter().flat_map(|prefix| prompt.split(prefix).skip(1));
    texts_after_prefix.filter_map(|rest| rest.split(['<', ')', '\\']).next()).collect()
}
