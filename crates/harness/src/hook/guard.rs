//! Starts and ends a conversation's guard, and applies it to each tool call.
//! Spec: §11 "Guarded turns"

use std::io;

use messaging_core::peer_text::one_line;
use messaging_ipc::latest::GuardedMail;
use messaging_ipc::results::news::NewsEntry;
use serde_json::Value;

use super::HookHandler;
use crate::guard::rules::{self, GuardRefusalReason};
use crate::guard::schedule::{GuardChange, NewsDeliveryPoint, NewsSchedule};
use crate::guard::state::{ConversationGuard, GuardFiles, HookedSession};
use crate::hook_state::HookState;
use crate::input::HookEventKind;
use crate::session_file::LoadedSessionFile;

/// What the model is told if the hook fails during a guard.
pub(super) const FAILED: &str = "Messaging could not check this call in a guarded turn, so it did not run. Your person's next prompt ends the guard.";

/// What the guard decided about some news.
#[derive(Default)]
pub(super) struct AdmittedNews {
    /// The rules of the turn for the model, if it is guarded.
    pub(super) notice: Option<String>,
    /// Whether an entry's text may reach the model only through a tool.
    pub(super) needs_pointers: bool,
}

impl HookHandler<'_> {
    /// Returns the guards' folder, unless the harness cannot stop a tool, or confines this turn itself.
    fn guard_files(&self) -> Option<GuardFiles> {
        (self.harness.enforces_guard() && self.event.peer.is_none())
            .then(|| GuardFiles::of(self.place))
            .flatten()
    }

    pub(super) fn is_before_tool(&self) -> bool {
        matches!(self.event.moment, HookEventKind::BeforeTool { .. } | HookEventKind::SubagentStart)
    }

    /// Errors: the conversation is guarded, and the file is damaged.
    pub(super) fn load_guard(&self) -> io::Result<Option<ConversationGuard>> {
        self.guard_files().map_or(Ok(None), |files| files.guard(&self.event.conversation))
    }

    /// Tells the session's tools which conversation to guard, and returns it. A subagent may have another id.
    pub(super) fn record_session(
        &self,
        seat: &LoadedSessionFile,
        conversation: &str,
    ) -> io::Result<String> {
        let Some(files) = self.guard_files() else { return Ok(conversation.to_owned()) };
        if let Ok(Some(known)) = files.session(&seat.record.key)
            && (known.conversation == conversation || self.event.is_subagents)
        {
            return Ok(known.conversation);
        }

        let session = HookedSession {
            conversation: conversation.to_owned(),
            folder: seat.record.cwd.clone().or_else(|| self.event.cwd.clone()),
            has_window: !self.has_no_window(seat),
        };
        files.record_session(&seat.record.key, &session).map(|()| session.conversation)
    }

    /// Returns the output that stops the call, or asks the person about it.
    pub(super) fn enforce_guard(&self, seat: Option<&LoadedSessionFile>) -> Option<Value> {
        let hooks = &self.harness.row().hooks;
        let files = self.guard_files()?;
        let own = &self.event.conversation;
        let recorded = seat.map_or_else(|| Ok(own.clone()), |seat| self.record_session(seat, own));
        let guard = match (files.guard(recorded.as_ref().unwrap_or(own)), &recorded) {
            (Ok(None), Ok(_)) => return None,
            // Our tools would release a guarded sender's text without starting a guard.
            (Ok(None), Err(_)) => return self.our_tool_arguments().map(|_| (hooks.deny)(FAILED)),
            (Ok(Some(guard)), Ok(_)) => guard,
            _ => return Some((hooks.deny)(FAILED)),
        };
        if self.event.subagent.as_ref().is_some_and(|id| guard.exempt_subagents.contains(id)) {
            return None;
        }

        let Some(call) = &self.event.call else { return Some((hooks.deny)(FAILED)) };
        let sender = &guard.sender;
        let advice = match rules::judge(
            call,
            hooks.shell_folder,
            self.event.cwd.as_deref(),
            guard.worktree.as_deref(),
        )
        .err()?
        {
            GuardRefusalReason::Search => {
                "Find files with `git ls-files` or `git grep`, without cd or unquoted globs, and then read them by name."
            }
            GuardRefusalReason::StartsTurn => {
                "Subagents, background commands, schedules and goals are not available."
            }
            GuardRefusalReason::NeedsApproval => {
                let can_ask =
                    seat.is_some_and(|seat| hooks.asks_without_window || !self.has_no_window(seat));
                if can_ask && let Some(ask) = hooks.ask {
                    return Some(ask(&one_line(
                        &format!("This call is for {sender}, who is guarded. Allow it once?"),
                        300,
                    )));
                }
                seat.and_then(|seat| self.report_denial(seat, sender));
                "This call needs your person's approval, and did not run. They can give it with `messaging allow --act`. Say so in \
                 your answer, and leave a task open, as input_required. Reading the files that git tracks needs no approval."
            }
        };
        Some((hooks.deny)(&format!("This turn is guarded, because it serves {sender}. {advice}")))
    }

    pub(super) fn end_guard(&self, conversation: &str) {
        // After a failure the guard stays, and the next prompt tries again.
        let _ = self.guard_files().map(|files| files.end(conversation));
    }

    /// Whether news has been waiting for this turn to end.
    pub(super) fn has_deferred_news(&self, entries: &[NewsEntry], guarded: &[GuardedMail]) -> bool {
        let guard = self.load_guard().unwrap_or_default();
        let schedule = NewsSchedule { active: guard.as_ref().map(|guard| &guard.sender), guarded };
        self.guard_files().is_some() && entries.iter().any(|entry| schedule.is_deferred(entry))
    }

    /// Keeps the entries that this turn may see, and starts or ends the guard before they are shown.
    /// Returns `None` if nothing may be shown.
    pub(super) fn admit_news(
        &self,
        seat: &LoadedSessionFile,
        shown: &HookState,
        entries: &mut Vec<NewsEntry>,
        guarded: &[GuardedMail],
        occasion: NewsDeliveryPoint,
    ) -> Option<AdmittedNews> {
        let Some(files) = self.guard_files() else { return Some(AdmittedNews::default()) };
        let conversation = shown.conversation.as_ref()?;
        let mut active = files.guard(conversation).ok()?.map(|guard| guard.sender);
        let schedule = NewsSchedule { active: active.as_ref(), guarded };

        match schedule.select(entries, occasion) {
            GuardChange::Keep => {}
            GuardChange::End => active = files.end(conversation).map(|()| None).ok()?,
            GuardChange::Start(sender) => {
                let folder = seat.record.cwd.as_deref().or(self.event.cwd.as_deref());
                let guard = ConversationGuard::new(
                    sender,
                    folder,
                    shown.background.keys().cloned().collect(),
                );
                files.start(conversation, &guard).ok()?;
                active = Some(guard.sender);
            }
        }
        let needs_pointers = guarded.iter().any(|mail| mail.exemption.is_none());
        Some(AdmittedNews { notice: active.as_ref().map(crate::guard::notice), needs_pointers })
    }
}
