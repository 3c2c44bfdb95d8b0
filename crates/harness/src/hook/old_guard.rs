//! Keeps a conversation that a version before 0.8.0 was guarding from gaining tools by the upgrade.
//! Spec: §11 "Clients"

use std::path::PathBuf;

use messaging_runtime::log::diagnostics::LogFailure as _;
use serde_json::Value;

use super::HookHandler;
use crate::hook_state::read_unlocked;
use crate::session_facts::FactFiles;
use crate::session_file::LoadedSessionFile;

const REFUSAL: &str = "Messaging was upgraded while this conversation had a colleague's request, so this call did not run. \
    End your turn. Your person's next prompt gives you the tools back.";

impl HookHandler<'_> {
    /// Returns the output that denies a call of such a conversation.
    pub(super) fn refuse_under_old_guard(
        &self,
        session_file: Option<&LoadedSessionFile>,
    ) -> Option<Value> {
        // A subagent may have a conversation id of its own.
        let parent = if self.event.is_subagents { session_file } else { None };
        let parent = parent.and_then(|file| read_unlocked(&file.shown).conversation);
        self.find_old_guard(parent.as_ref().unwrap_or(&self.event.conversation))?;
        Some((self.harness.row().hooks.deny)(REFUSAL))
    }

    /// Deletes the guard's file at a prompt that the person has typed.
    pub(super) fn end_old_guard(&self, session_file: Option<&LoadedSessionFile>) {
        if self.event.kind.is_human_prompt()
            && let Some(path) = self.find_old_guard(&self.event.conversation)
            && !session_file
                .is_some_and(|file| read_unlocked(&file.shown).is_scheduled(&self.event))
        {
            std::fs::remove_file(path).ok_or_log("delete the guard's file");
        }
    }

    fn find_old_guard(&self, conversation: &str) -> Option<PathBuf> {
        let path = FactFiles::of(self.place)?.path(conversation, "guard")?;
        (self.event.peer.is_none() && path.exists()).then_some(path)
    }
}
