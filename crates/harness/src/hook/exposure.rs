//! Ends a guarded turn in which an unjudged call may have revealed a private file.
//! Spec: §11 "Guarded turns"
//!
//! The call's result stays in the conversation, which is then *exposed*. Its guarded turns can make no call, and so send no
//! answer, until the daemon confirms that the person has allowed that sender again. A stopped or older daemon confirms nothing.

use std::io;
use std::time::Instant;

use messaging_client::Socket;
use messaging_client::blocking::Blocking;
use messaging_core::ids::PersonId;
use messaging_core::random::{self, Random};
use messaging_ipc::exposure::{Exposure, ReportExposure};
use messaging_ipc::latest::call::GuardExposure;
use messaging_runtime::clock;
use serde_json::{Value, json};

use super::{CALLS, HookHandler, HookPrintFn};
use crate::guard::state::{ConversationGuard, GuardFiles};
use crate::guard::text;
use crate::guard::unjudged::{self, FinishedCall};
use crate::hook_state::read_unlocked;
use crate::input::{HookEvent, HookEventKind};
use crate::session_file::LoadedSessionFile;

/// How many unjudged calls are examined at once. Each may run git, so more could outlast the hook.
const MAX_UNJUDGED_CALLS: usize = 16;
/// Marks an empty conversation, until the daemon has been told of it.
const EMPTY_MARK: &str = "empty";

/// Builds the output that ends a turn before the model's next request.
pub(super) fn end_turn_output(reason: &str) -> Value {
    json!({"continue": false, "stopReason": reason})
}

impl HookHandler<'_> {
    /// Records that the hook has decided about this call. Calls outside a guard count too, because one of their batch may start it.
    pub(super) fn mark_call_judged(&self) {
        if self.harness.validates_calls_first()
            && let Some((files, id)) = self.guard_files().zip(self.event.call_id.as_ref())
        {
            // After a failure the call counts as unjudged.
            let _ = files.set_mark(&self.event.conversation, &judged_mark(id));
        }
    }

    /// Whether the conversation is exposed, and the person has not allowed this guard's sender since.
    pub(super) fn needs_new_approval(
        &self,
        files: &GuardFiles,
        guard: &ConversationGuard,
        session_file: Option<&LoadedSessionFile>,
    ) -> io::Result<bool> {
        let Some(exposure) = files.read_exposure(&self.event.conversation)? else {
            return Ok(false);
        };
        let approved = session_file.and_then(|file| self.report_exposure(file, Some(exposure)));
        Ok(!approved.is_some_and(|persons| persons.contains(&guard.sender.person)))
    }

    /// Looks for a new exposure, and keeps the daemon informed. Returns whether it has ended the turn.
    pub(super) fn end_turn_if_exposed(
        &self,
        find: impl Fn() -> Option<LoadedSessionFile>,
        print: HookPrintFn<'_>,
        rng: &mut impl Random,
    ) -> bool {
        let Some(files) = self.guard_files() else { return false };
        let must_end = match self.event.kind {
            HookEventKind::Batch { .. } => self.check_batch(&files, rng),
            // Qwen Code goes on after a stopped batch, but can be stopped here.
            HookEventKind::BeforeModel if self.harness.validates_calls_first() => {
                match self.load_guard() {
                    Ok(Some(guard)) => self.needs_new_approval(&files, &guard, find().as_ref()),
                    _ => Ok(false),
                }
            }
            HookEventKind::Start { .. } | HookEventKind::Prompt(_) | HookEventKind::Interrupt => {
                // A folder that cannot be read or written denies the guarded calls.
                let _ = self.check_between_turns(&files, find().as_ref(), rng);
                Ok(false)
            }
            _ => Ok(false),
        };
        let reason = match must_end {
            Ok(false) => return false,
            Ok(true) => text::EXPOSED,
            Err(_) => text::FAILED,
        };

        print(&end_turn_output(reason));
        find().inspect(|file| self.inform_daemon(&files, file));
        if !self.event.is_subagents {
            // The harness raises no event for this end, and the agent would stay busy.
            let failure = Some(reason.to_owned());
            let event = HookEvent { kind: HookEventKind::Interrupt, failure, ..self.event.clone() };
            HookHandler { event, ..*self }.handle_news_event(find, print, rng);
        }
        true
    }

    fn check_batch(&self, files: &GuardFiles, rng: &mut impl Random) -> io::Result<bool> {
        let HookEvent { conversation, subagent, batch, .. } = &self.event;
        match self.callers_guard() {
            Ok(Some(guard)) => {
                if subagent.is_none() && guard.transcript.is_none() {
                    // A tool that starts a guard does not know the transcript.
                    files.start_guard(conversation, &self.with_transcript_end(guard.clone()))?;
                }
                self.check_calls(files, &guard, batch, rng)
            }
            Ok(None) => {
                batch
                    .iter()
                    .for_each(|call| _ = files.take_mark(conversation, &judged_mark(&call.id)));
                Ok(false)
            }
            // A damaged guard denies every call that it sees.
            Err(_)
                if batch
                    .iter()
                    .all(|call| files.has_mark(conversation, &judged_mark(&call.id))) =>
            {
                Ok(false)
            }
            Err(error) => Err(error),
        }
    }

    /// Records an exposure unless every unjudged call is harmless, and returns whether it did.
    fn check_calls(
        &self,
        files: &GuardFiles,
        guard: &ConversationGuard,
        calls: &[FinishedCall],
        rng: &mut impl Random,
    ) -> io::Result<bool> {
        let conversation = &self.event.conversation;
        let is_unjudged = |call: &&FinishedCall| {
            call.id.is_empty() || !files.has_mark(conversation, &judged_mark(&call.id))
        };
        let unjudged: Vec<_> = calls.iter().filter(is_unjudged).collect();
        let folder_member = self.harness.row().hooks.shell_folder;
        let is_harmless = |call: &&FinishedCall| {
            call.is_harmless(folder_member, self.event.cwd.as_deref(), guard.worktree.as_deref())
        };

        let is_exposed = unjudged.len() > MAX_UNJUDGED_CALLS || !unjudged.iter().all(is_harmless);
        if is_exposed {
            let exposure = Exposure::new(random::ulid(clock::wall(), rng), guard.sender.clone());
            files.record_exposure(conversation, &exposure)?;
        }
        // The marks come last, so that the search of the transcript finds the calls of a hook that was killed.
        unjudged
            .iter()
            .try_for_each(|call| files.set_mark(conversation, &judged_mark(&call.id)))?;
        Ok(is_exposed)
    }

    /// Finds the edits of a batch that raised no event, and follows the window into another conversation.
    fn check_between_turns(
        &self,
        files: &GuardFiles,
        session_file: Option<&LoadedSessionFile>,
        rng: &mut impl Random,
    ) -> io::Result<()> {
        let event = &self.event;
        if !event.names_conversation {
            return Ok(());
        }

        if event.starts_empty {
            // A person who does not use messaging gets no folder.
            if self.place.folder().exists() {
                files.set_mark(&event.conversation, EMPTY_MARK)?;
            }
        } else if self.harness.validates_calls_first() {
            // A branch has a new id, and all the text of the window's last conversation.
            let state = session_file.map(|file| read_unlocked(&file.shown));
            let previous =
                state.and_then(|state| state.conversation).unwrap_or(event.conversation.clone());
            HookHandler {
                event: HookEvent { conversation: previous.clone(), ..event.clone() },
                ..*self
            }
            .check_transcript(files, rng)?;
            if previous != event.conversation {
                self.check_transcript(files, rng)?;
                if let Some(exposure) = files.read_exposure(&previous)? {
                    files.record_exposure(&event.conversation, &exposure)?;
                }
            }
        }

        session_file.inspect(|file| self.inform_daemon(files, file));
        Ok(())
    }

    fn check_transcript(&self, files: &GuardFiles, rng: &mut impl Random) -> io::Result<()> {
        let Some(guard) = self.load_guard()? else { return Ok(()) };
        let Some(path) = guard.transcript.as_ref().filter(|path| path.is_file()) else {
            return Ok(());
        };
        let edits = unjudged::edits_in_transcript(path, guard.transcript_start)?;
        self.check_calls(files, &guard, &edits, rng).map(drop)
    }

    /// Reports that the conversation is exposed, or empty. After a failure, the next turn does.
    fn inform_daemon(&self, files: &GuardFiles, session_file: &LoadedSessionFile) {
        let conversation = &self.event.conversation;
        if let Ok(exposure) = files.read_exposure(conversation)
            && (exposure.is_some() || files.has_mark(conversation, EMPTY_MARK))
            && self.report_exposure(session_file, exposure).is_some()
        {
            files.take_mark(conversation, EMPTY_MARK);
        }
    }

    fn report_exposure(
        &self,
        session_file: &LoadedSessionFile,
        exposure: Option<Exposure>,
    ) -> Option<Vec<PersonId>> {
        // A frozen daemon must leave the hook time to end the guard at the person's prompt.
        let mut daemon =
            Blocking::connect(self.place, Socket::Agent, Instant::now() + super::CONNECT_TIMEOUT)
                .ok()?;
        daemon.set_deadline(Instant::now() + CALLS / 2);
        let report = ReportExposure::new(session_file.record.key.clone(), exposure);
        Some(daemon.call::<GuardExposure>(&report).ok()?.approved)
    }
}

fn judged_mark(call_id: &str) -> String {
    format!("judged {call_id}")
}
