//! Follows a window into another worktree of its repository.
//! Spec: §8.2 "Sessions"

use std::time::Instant;

use messaging_runtime::files;
use messaging_runtime::log::diagnostics::LogFailure as _;

use super::{CALLS, HookHandler};
use crate::hook_state::LockedHookState;
use crate::session_file::LoadedSessionFile;
use crate::teams::news::OtherTeams;
use crate::workspace::{GitCheckoutInfo, repository_of};

impl HookHandler<'_> {
    /// Moves the session to the event's worktree.
    pub(super) fn follow_folder_move(&self, session_file: &mut LoadedSessionFile) -> Option<()> {
        // A shared server's folder tells which windows are its own.
        if self.event.is_subagents
            || session_file.record.is_worker
            || self.harness.row().hooks.shares_server
            || !self.harness.has_hook_before_tool()
        {
            return None;
        }
        let known = session_file.record.cwd.as_ref()?;
        let reported = self.event.cwd.as_ref().filter(|cwd| *cwd != known)?;
        let checkout = GitCheckoutInfo::containing(&files::real(reported).ok()?)?;
        if known.exists() && GitCheckoutInfo::containing(known)?.root == checkout.root {
            return None;
        }

        // The team would learn the name of a worktree that is not its own.
        if OtherTeams::of(self.place)
            .is_some_and(|others| others.of_folder(&checkout.root).is_some())
        {
            return None;
        }

        let mut locked_state =
            LockedHookState::open_by(&session_file.shown, Instant::now() + CALLS)?;
        let repository = locked_state.shown.repository.clone().or_else(|| repository_of(known))?;
        if checkout.common_dir()? != repository {
            return None;
        }
        locked_state.shown.repository = Some(repository);
        locked_state.save().ok_or_log("save the hook's state")?;
        session_file.move_to(checkout.root).ok_or_log("write the session file")
    }
}
