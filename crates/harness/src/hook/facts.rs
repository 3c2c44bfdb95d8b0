//! Records what an event shows about its session and its conversation.
//! Spec: §11 "Requests in the window", "Answers"

use super::HookHandler;
use crate::form;
use crate::input::HookEventKind;
use crate::session_facts::{FactFiles, SessionFact, SessionFacts};
use crate::session_file::LoadedSessionFile;

/// Marks a conversation that a hook has seen.
const KNOWN_MARK: &str = "known";
const FORK_MARK: &str = "fork";

impl HookHandler<'_> {
    pub(super) fn record_facts(&self, session_file: &LoadedSessionFile) {
        let facts = SessionFacts::of(self.place, &session_file.record);
        match &self.event.kind {
            HookEventKind::Prompt(prompt)
                if prompt.contains(crate::note::WINDOW_PROMPT)
                    && !self.event.kind.is_line_prompt() =>
            {
                facts.set(SessionFact::LineStartedTurn, true);
            }
            HookEventKind::Start { .. } | HookEventKind::Prompt(_) => {
                facts.set(SessionFact::HookRan, true);
                facts.set(
                    SessionFact::HooksWrapped,
                    self.harness.has_form() && form::is_hook_wrapped(),
                );
            }
            _ => {}
        }
    }

    /// Records whether the conversation is a fork. This needs no session, because the start hook may run before the server.
    pub(super) fn record_origin(&self) {
        let event = &self.event;
        let is_start = matches!(event.kind, HookEventKind::Start { .. });
        let is_new_turn = is_start || matches!(event.kind, HookEventKind::Prompt(_));
        // A person who does not use messaging gets no folder.
        if is_new_turn
            && event.names_conversation
            && event.peer.is_none()
            && self.harness.has_hook_before_tool()
            && self.place.folder().exists()
            && let Some(files) = FactFiles::of(self.place)
        {
            if is_start && !event.starts_empty && !files.has_mark(&event.conversation, KNOWN_MARK) {
                files.set_mark(&event.conversation, FORK_MARK);
            }
            files.set_mark(&event.conversation, KNOWN_MARK);
        }
    }

    /// Whether the conversation began with a history that no hook has seen under its id.
    pub(super) fn is_fork(&self) -> bool {
        FactFiles::of(self.place)
            .is_some_and(|files| files.has_mark(&self.event.conversation, FORK_MARK))
    }
}
