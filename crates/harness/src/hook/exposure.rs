//! Ends a guarded turn in which an unjudged call may have revealed a private file.
//! Spec: §11 "Guarded turns"
//!
//! The call's result stays in the conversation, which is then *exposed*. Its guarded turns can make no call, and so send no
//! answer, until the daemon confirms that the person has allowed that sender again. A stopped or older daemon confirms nothing.

use std::io;
use std::time::Instant;

use messaging_client::Place;
use messaging_core::ids::PersonId;
use messaging_core::random::{self, Random};
use messaging_ipc::current::call::GuardExposure;
use messaging_ipc::exposure::{Exposure, ReportExposure};
use messaging_runtime::clock;
use messaging_runtime::entropy::SystemRandom;
use messaging_runtime::log::diagnostics::LogFailure as _;
use serde_json::{Value, json};

use super::{CALLS, HookHandler, HookPrintFn};
use crate::guard::state::{ConversationGuard, GuardFiles};
use crate::guard::text;
use crate::guard::unjudged;
use crate::hook_state::read_unlocked;
use crate::input::FinishedCall;
use crate::input::{HookEvent, HookEventKind};
use crate::session_file::LoadedSessionFile;

/// How many unjudged calls are examined at once. Each may run git, so more could outlast the hook.
const MAX_UNJUDGED_CALLS: usize = 16;
/// Marks an empty conversation, until the daemon has been told of it.
const EMPTY_MARK: &str = "empty";
/// Marks a conversation whose origin has been checked.
const KNOWN_MARK: &str = "known";
const FORK_MARK: &str = "fork";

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
            files.set_mark(&self.event.conversation, &judged_mark(id)).ok_or_log("write a mark");
        }
    }

    /// Whether the conversation is exposed, and the person has not allowed this guard's sender since.
    pub(super) fn needs_new_approval(
        &self,
        files: &GuardFiles,
        guard: &ConversationGuard,
        session_file: Option<&LoadedSessionFile>,
    ) -> io::Result<bool> {
        self.record_transcript(files, guard)?;
        // The hooks since an unjudged call may all have been killed, so look once more before anything is sent.
        if self.harness.validates_calls_first() && self.our_tool_arguments().is_some() {
            self.check_transcript(files, &self.event.conversation)?;
        }

        let Some(exposure) = files.read_exposure(&self.event.conversation)? else {
            return Ok(false);
        };
        let approved =
            session_file.and_then(|file| report_exposure(self.place, file, Some(exposure)));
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
            HookEventKind::Batch { .. } => self.check_batch(&files),
            // Qwen Code goes on after a stopped batch, but can be stopped here.
            HookEventKind::BeforeModel if self.harness.validates_calls_first() => {
                match self.load_guard() {
                    Ok(Some(guard)) => self.needs_new_approval(&files, &guard, find().as_ref()),
                    _ => Ok(false),
                }
            }
            HookEventKind::Start { .. } | HookEventKind::Prompt(_) | HookEventKind::Interrupt => {
                // A folder that cannot be read or written denies the guarded calls.
                self.check_between_turns(&files, find().as_ref()).ok_or_log("check the transcript");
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
        find().inspect(|file| inform_daemon(self.place, &self.event.conversation, file));
        if !self.event.is_subagents {
            // The harness raises no event for this end, and the agent would stay busy.
            let failure = Some(reason.to_owned());
            let event = HookEvent { kind: HookEventKind::Interrupt, failure, ..self.event.clone() };
            HookHandler { event, ..*self }.handle_news_event(find, print, rng);
        }
        true
    }

    fn check_batch(&self, files: &GuardFiles) -> io::Result<bool> {
        let HookEvent { conversation, batch, .. } = &self.event;
        match self.callers_guard() {
            Ok(Some(guard)) => {
                self.record_transcript(files, &guard)?;
                self.check_calls(files, conversation, &guard, batch)
            }
            Ok(None) => {
                for call in batch {
                    files.take_mark(conversation, &judged_mark(&call.id));
                }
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
        conversation: &str,
        guard: &ConversationGuard,
        calls: &[FinishedCall],
    ) -> io::Result<bool> {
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
            let exposure =
                Exposure::new(random::ulid(clock::wall(), &mut SystemRandom), guard.sender.clone());
            files.record_exposure(conversation, &exposure)?;
        }
        // The marks come last, so that the search of the transcript finds the calls of a hook that was killed.
        for call in &unjudged {
            files.set_mark(conversation, &judged_mark(&call.id))?;
        }
        Ok(is_exposed)
    }

    /// Finds the edits of a batch that raised no event, and the exposure that a copied conversation brings along.
    fn check_between_turns(
        &self,
        files: &GuardFiles,
        session_file: Option<&LoadedSessionFile>,
    ) -> io::Result<()> {
        let HookEvent { conversation, names_conversation, starts_empty, .. } = &self.event;
        // A person who does not use messaging gets no folder.
        if !names_conversation || !self.place.folder().exists() {
            return Ok(());
        }

        if *starts_empty {
            files.set_mark(conversation, EMPTY_MARK)?;
        }
        let is_unknown = !starts_empty && !files.has_mark(conversation, KNOWN_MARK);
        if is_unknown && matches!(self.event.kind, HookEventKind::Start { .. }) {
            files.set_mark(conversation, FORK_MARK)?;
        }
        if is_unknown && self.harness.validates_calls_first() {
            self.inherit_exposure(files, session_file)?;
        }
        files.set_mark(conversation, KNOWN_MARK)?;
        if self.harness.validates_calls_first() {
            self.check_transcript(files, conversation)?;
        }

        session_file.inspect(|file| inform_daemon(self.place, conversation, file));
        Ok(())
    }

    /// Whether the conversation began with a history that no hook has seen under its id.
    pub(super) fn is_fork(&self) -> bool {
        self.guard_files().is_some_and(|files| files.has_mark(&self.event.conversation, FORK_MARK))
    }

    /// Exposes a branch if its parent may be exposed. No event names the parent, so in a new window each conversation of the project counts.
    fn inherit_exposure(
        &self,
        files: &GuardFiles,
        session_file: Option<&LoadedSessionFile>,
    ) -> io::Result<()> {
        let conversation = &self.event.conversation;
        let previous = session_file.and_then(|file| read_unlocked(&file.shown).conversation);
        let parents = match previous.filter(|previous| previous != conversation) {
            Some(previous) => vec![previous],
            None => self
                .event
                .transcript
                .as_deref()
                .map(unjudged::conversations_beside)
                .unwrap_or_default(),
        };

        for parent in parents {
            // One damaged guard must not hide the other conversations.
            self.check_transcript(files, &parent).ok_or_log("check the transcript");
            if let Some(exposure) = files.read_exposure(&parent)? {
                return files.record_exposure(conversation, &exposure);
            }
        }
        Ok(())
    }

    /// Adds the transcript to a guard that a tool or our server started without knowing it.
    fn record_transcript(&self, files: &GuardFiles, guard: &ConversationGuard) -> io::Result<()> {
        if self.event.is_subagents
            || guard.transcript.is_some()
            || !self.harness.validates_calls_first()
        {
            return Ok(());
        }
        files.start_guard(&self.event.conversation, &self.with_transcript_end(guard.clone()))
    }

    fn check_transcript(&self, files: &GuardFiles, conversation: &str) -> io::Result<()> {
        let Some(guard) = files.read_guard(conversation)? else { return Ok(()) };
        let Some(path) = guard.transcript.as_ref().filter(|path| path.is_file()) else {
            return Ok(());
        };
        let edits = unjudged::edits_in_transcript(path, guard.transcript_start)?;
        self.check_calls(files, conversation, &guard, &edits).map(drop)
    }
}

/// Reports that the conversation is exposed, or empty. After a failure, the next turn does.
pub(crate) fn inform_daemon(place: &Place, conversation: &str, session_file: &LoadedSessionFile) {
    let Some(files) = GuardFiles::of(place) else { return };
    if let Ok(exposure) = files.read_exposure(conversation)
        && (exposure.is_some() || files.has_mark(conversation, EMPTY_MARK))
        && report_exposure(place, session_file, exposure).is_some()
    {
        files.take_mark(conversation, EMPTY_MARK);
    }
}

fn report_exposure(
    place: &Place,
    session_file: &LoadedSessionFile,
    exposure: Option<Exposure>,
) -> Option<Vec<PersonId>> {
    // A frozen daemon must leave the hook time to end the guard at the person's prompt.
    let mut daemon = super::connect(place, Instant::now() + super::CONNECT_TIMEOUT)?;
    daemon.set_deadline(Instant::now() + CALLS / 2);
    let report = ReportExposure::new(session_file.record.key.clone(), exposure);
    Some(daemon.call::<GuardExposure>(&report).ok()?.approved)
}

fn judged_mark(call_id: &str) -> String {
    format!("judged {call_id}")
}
