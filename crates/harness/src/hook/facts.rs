//! Records what an event shows about its session.
//! Spec: §11 "Guarded turns"

use messaging_runtime::log::diagnostics::LogFailure as _;

use super::HookHandler;
use crate::form;
use crate::input::HookEventKind;
use crate::session_facts::{SessionFact, SessionFacts};
use crate::session_file::LoadedSessionFile;

impl HookHandler<'_> {
    pub(super) fn record_facts(&self, session_file: &LoadedSessionFile) {
        if !self.harness.enforces_guard() {
            return;
        }

        let facts = SessionFacts::of(self.place, &session_file.record);
        match &self.event.kind {
            HookEventKind::BeforeTool { .. } if !facts.has(SessionFact::CallCheckedInTurn) => {
                facts.set(SessionFact::HookRan, true);
                facts.set(SessionFact::CallChecked, true);
                facts.set(SessionFact::CallUnchecked, false);
                facts.set(SessionFact::CallCheckedInTurn, true);
            }
            HookEventKind::Tool { .. }
                if self.harness.row().hooks.checks_every_call && !self.event.has_failed =>
            {
                if !facts.has(SessionFact::CallChecked) {
                    facts.set(SessionFact::CallUnchecked, true);
                } else if self.was_denied() {
                    facts.set(SessionFact::DenialIgnored, true);
                }
            }
            HookEventKind::Stop { .. } | HookEventKind::Interrupt => {
                facts.set(SessionFact::CallCheckedInTurn, false)
            }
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

    /// Remembers that the guard has denied this call, in case it runs all the same.
    pub(super) fn record_denial(&self) -> Option<()> {
        self.guard_files()?
            .set_mark(&self.event.conversation, &self.denial_mark()?)
            .ok_or_log("write a mark")
    }

    fn was_denied(&self) -> bool {
        self.guard_files()
            .zip(self.denial_mark())
            .is_some_and(|(files, mark)| files.has_mark(&self.event.conversation, &mark))
    }

    fn denial_mark(&self) -> Option<String> {
        Some(format!("denied {:?} {}", self.event.turn, self.event.call_id.as_ref()?))
    }
}
