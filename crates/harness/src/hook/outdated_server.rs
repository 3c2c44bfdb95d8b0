//! Keeps a guarded sender's text from an MCP server of another version.
//! Spec: §11 "Guarded turns"

use std::time::Instant;

use messaging_core::consent::ConsentClass;
use messaging_ipc::current::call::InboxList;
use messaging_ipc::latest::GuardedSender;
use messaging_ipc::params::inbox::ListItems;
use messaging_ipc::scalars::Count;
use messaging_ipc::shapes::{EntryCursor, SessionState};
use messaging_runtime::log::diagnostics::LogFailure as _;

use super::session::HookDaemonSession;
use super::{CALLS, HookHandler};
use crate::guard::outdated_server;
use crate::input::HookEventKind;
use crate::note;
use crate::session_file::LoadedSessionFile;

impl HookHandler<'_> {
    /// Whether this call would let such a server act in a guarded turn, or read a guarded sender's text.
    pub(super) fn needs_current_server(&self, file: &LoadedSessionFile, is_guarded: bool) -> bool {
        self.our_tool_arguments().is_some()
            && (is_guarded || self.is_reading_tool())
            && self.has_outdated_server(file)
            && (is_guarded || self.guarded_senders(file).is_none_or(|senders| !senders.is_empty()))
    }

    /// Starts the guard if such a server may have given out text all the same: mail that it pushed, or that came during a call.
    pub(super) fn guard_outdated_servers_text(
        &self,
        find: impl FnOnce() -> Option<LoadedSessionFile>,
    ) -> Option<()> {
        let has_text = match &self.event.kind {
            HookEventKind::Prompt(prompt) => {
                note::is_pushed_note(prompt) && !note::is_bare_wake(prompt)
            }
            HookEventKind::Tool { .. } => self.is_reading_tool() && !self.event.has_failed,
            _ => false,
        };
        if !has_text || self.guard_files().is_none() || self.is_guarded() {
            return None;
        }

        let file = find().filter(|file| self.has_outdated_server(file))?;
        let sender = self.guarded_senders(&file)?.into_iter().next()?;
        let guard = self.new_guard(&file, sender, Vec::new());
        self.start_guard(&file, &self.event.conversation, &guard).ok_or_log("start the guard")
    }

    fn has_outdated_server(&self, file: &LoadedSessionFile) -> bool {
        outdated_server::sessions(self.place).iter().any(|record| record.key == file.record.key)
    }

    /// Lists the senders of the newest mail that needs a guard. Returns `None` if the daemon does not say.
    fn guarded_senders(&self, file: &LoadedSessionFile) -> Option<Vec<GuardedSender>> {
        let daemon = super::connect(self.place, Instant::now() + CALLS)?;
        let register_params = self.registration(file, SessionState::Busy)?;
        let mut session = HookDaemonSession::open(daemon, file, &register_params.into())?;

        let limit = Count::clamped(u64::MAX);
        let mut list_params =
            ListItems { key: session.key(), unread_only: false, limit, before: None };
        loop {
            let mut page = session.daemon.call::<InboxList>(&list_params).ok()?;
            list_params.before =
                page.items.last().map(|item| EntryCursor { at: item.at, id: item.id });
            page.items.retain(|item| item.consent == Some(ConsentClass::Guarded));

            let mut guarded_mail = session.classify_guarded(&page.items)?;
            guarded_mail.retain(|mail| mail.exemption.is_none());
            if !guarded_mail.is_empty() || !page.more {
                return Some(guarded_mail.into_iter().map(|mail| mail.sender).collect());
            }
        }
    }
}
