//! Starts and ends a conversation's guard.
//! Spec: §11 "Guarded turns"

use std::io;

use messaging_ipc::latest;
use messaging_ipc::latest::{GuardedMail, GuardedSender, RunningTurn};
use messaging_ipc::results::news::NewsEntry;
use messaging_ipc::shapes::SessionState;
use messaging_runtime::ancestry::{ProcessAncestry, ProcessIdentity};
use messaging_runtime::log::diagnostics::LogFailure as _;

use super::HookHandler;
use super::session::{HookDaemonSession, register_with_turn};
use crate::guard::rules::ASYNC_QUESTION_TOOLS;
use crate::guard::schedule::{GuardChange, NewsDeliveryPoint, NewsSchedule};
use crate::guard::state::{ConversationGuard, GuardFiles, HookedSession};
use crate::guard::text;
use crate::guard::worker_result::FrozenResultFile;
use crate::hook_state::{HookState, read_unlocked};
use crate::input::{HookEventKind, UNANNOUNCED_COMMAND};
use crate::note;
use crate::session_file::LoadedSessionFile;
use crate::table::Harness;
use crate::table::codex;

/// The start of the prompt with the person's choice for Codex's `request_user_input_async`.
const CHOICE_TAG: &str = "<send_user_message_question_reply";
/// The start of the prompt in which Copilot CLI reports a command's end.
const COMMAND_END_TAG: &str = "<system_notification";

/// What the guard decided about some news.
#[derive(Default)]
pub(super) struct AdmittedNews {
    /// The rules of the turn for the model, if it is guarded.
    pub(super) notice: Option<String>,
    /// Whether an entry's text may reach the model only through a tool.
    pub(super) needs_pointers: bool,
    /// Whether the news must wait, because a script of the guarded turn may still run.
    pub(super) waits_for_script: bool,
    /// The guarded entries, with their senders' names.
    pub(super) guarded: Vec<GuardedMail>,
}

impl HookHandler<'_> {
    /// Returns the guards' folder, unless the harness cannot stop a tool, or confines this turn itself.
    pub(super) fn guard_files(&self) -> Option<GuardFiles> {
        (self.harness.enforces_guard() && self.event.peer.is_none())
            .then(|| GuardFiles::of(self.place))
            .flatten()
    }

    pub(super) fn is_before_tool(&self) -> bool {
        matches!(self.event.kind, HookEventKind::BeforeTool { .. } | HookEventKind::SubagentStart)
    }

    /// Errors: the conversation is guarded, and the file is damaged.
    pub(super) fn load_guard(&self) -> io::Result<Option<ConversationGuard>> {
        self.guard_files().map_or(Ok(None), |files| files.read_guard(&self.event.conversation))
    }

    /// Says whether the conversation is guarded now, if this hook enforces that.
    pub(super) fn running_turn(&self, shown: &HookState) -> Option<RunningTurn> {
        let guard = self
            .guard_files()?
            .read_guard(shown.conversation.as_ref()?)
            .ok_or_log("read the guard")?;
        let mut turn = RunningTurn::default();
        turn.guarded_for = guard.map(|guard| guard.sender);
        Some(turn)
    }

    /// Tells the daemon whose turn has just begun. After a failure, the turn's next hook does.
    pub(super) fn report_new_turn(&self, session: &mut HookDaemonSession<'_>, shown: &HookState) {
        if let Some(turn) = self.running_turn(shown)
            && let Some(registration) = self.registration(session.session_file, SessionState::Busy)
        {
            let mut registration = latest::Register::from(registration);
            registration.turn = Some(turn);
            register_with_turn(&mut session.daemon, &registration);
        }
    }

    /// Tells the session's tools which conversation to guard, and returns it. A subagent may have another id.
    pub(super) fn record_session(
        &self,
        session_file: &LoadedSessionFile,
        conversation: &str,
    ) -> io::Result<String> {
        let Some(guard_files) = self.guard_files() else { return Ok(conversation.to_owned()) };
        let folder = session_file.record.cwd.clone().or_else(|| self.event.cwd.clone());
        if let Ok(Some(known)) = guard_files.read_session(&session_file.record.key)
            && ((known.conversation == conversation && known.folder == folder)
                || self.event.is_subagents)
        {
            return Ok(known.conversation);
        }

        let session = HookedSession {
            conversation: conversation.to_owned(),
            folder,
            has_window: !self.has_no_window(session_file),
            checks_every_call: self.harness.row().hooks.checks_every_call,
            is_claude_code: self.harness == Harness::ClaudeCode,
        };
        guard_files
            .record_session(&session_file.record.key, &session)
            .map(|()| session.conversation)
    }

    /// Ends the guard at a prompt of the person's own, and resumes it at one that a guarded turn caused.
    pub(super) fn update_guard_at_prompt(
        &self,
        session_file: &LoadedSessionFile,
        conversation: &str,
        prompt: &str,
        starts_turn: bool,
    ) -> io::Result<()> {
        let Some(guard_files) = self.guard_files() else { return Ok(()) };
        let is_choice = prompt.starts_with(CHOICE_TAG);
        if is_choice {
            guard_files.take_mark(conversation, "request_user_input_async");
        }
        if !starts_turn {
            return Ok(());
        }

        let is_follow_up = is_choice || prompt.starts_with(COMMAND_END_TAG);
        // Once the turn is over, Codex sends an answer as an ordinary prompt.
        let is_answer = self.event.kind.is_human_prompt()
            && take_open_questions(&guard_files, conversation)
            && !self.has_no_window(session_file);

        let is_continuation = || {
            let Ok(Some(guard)) = guard_files.read_guard(conversation) else { return false };
            let host = guard.host.filter(|host| Some(*host) == Self::harness_process(session_file));
            (self.harness.row().hooks.continues_turn)(&self.event, host)
        };

        match self.recorded_guard(conversation)? {
            // The person's own edits may lie between the guard's first turn and this one.
            Some(guard) if self.harness.validates_calls_first() => {
                self.start_guard(session_file, conversation, &self.with_transcript_end(guard))
            }
            Some(guard) => self.start_guard(session_file, conversation, &guard),
            None if note::is_own_work(prompt)
                && !is_follow_up
                && !is_answer
                && !is_continuation() =>
            {
                self.end_guard(session_file, conversation)
            }
            None => match guard_files.read_guard(conversation)? {
                Some(guard) => self.start_guard(session_file, conversation, &guard),
                None => Ok(()),
            },
        }
    }

    /// Resumes the guard in a turn that had no prompt, if a guarded command's end may have started it.
    pub(super) fn update_guard_without_prompt(
        &self,
        find: impl FnOnce() -> Option<LoadedSessionFile>,
    ) -> io::Result<()> {
        let conversation = &self.event.conversation;
        let may_be_first_event = matches!(
            self.event.kind,
            HookEventKind::BeforeTool { .. } | HookEventKind::Stop { going_on: false }
        );
        let Some(guard_files) = self.guard_files() else { return Ok(()) };
        if !may_be_first_event || self.event.is_subagents {
            return Ok(());
        }

        if let Some(guard) = guard_files.guard_of_id(conversation, UNANNOUNCED_COMMAND)?
            && guard_files.read_guard(conversation)?.is_none()
            && let Some(session_file) = find()
            && !read_unlocked(&session_file.shown).turn.is_running()
        {
            self.start_guard(&session_file, conversation, &self.with_transcript_end(guard))?;
        }
        Ok(())
    }

    /// Creates the guard of a turn that starts now.
    pub(super) fn new_guard(
        &self,
        session_file: &LoadedSessionFile,
        sender: GuardedSender,
        exempt_subagents: Vec<String>,
    ) -> ConversationGuard {
        let folder = session_file.record.cwd.as_deref().or(self.event.cwd.as_deref());
        self.with_transcript_end(ConversationGuard::new(sender, folder, exempt_subagents))
    }

    /// Lets a guard's part of the transcript begin now.
    pub(super) fn with_transcript_end(&self, guard: ConversationGuard) -> ConversationGuard {
        let transcript = self.event.transcript.clone();
        let metadata = transcript.as_ref().and_then(|path| path.metadata().ok());
        ConversationGuard {
            transcript,
            transcript_start: metadata.map_or(0, |found| found.len()),
            ..guard
        }
    }

    pub(super) fn start_guard(
        &self,
        session_file: &LoadedSessionFile,
        conversation: &str,
        guard: &ConversationGuard,
    ) -> io::Result<()> {
        let Some(guard_files) = self.guard_files() else { return Ok(()) };
        if let Some(result) = self.worker_result(session_file) {
            result.freeze(self.event.answer.clone())?;
        }
        let harness_process = Self::harness_process(session_file);
        guard_files.start_guard(
            conversation,
            &ConversationGuard { host: harness_process, ..guard.clone() },
        )?;
        self.persistent_turn_id()
            .map_or(Ok(()), |turn| guard_files.record_id(conversation, turn, guard))
    }

    fn end_guard(&self, session_file: &LoadedSessionFile, conversation: &str) -> io::Result<()> {
        let Some(guard_files) = self.guard_files() else { return Ok(()) };
        take_open_questions(&guard_files, conversation);
        // A script may still hold the guarded turn's text, and print it later.
        if !session_file.is_plain_worker() {
            self.worker_result(session_file).map_or(Ok(()), |result| result.remove())?;
        }
        guard_files.end_guard(conversation)
    }

    /// Returns the process that runs this hook. A worker's session file names only its keeper.
    fn harness_process(session_file: &LoadedSessionFile) -> Option<ProcessIdentity> {
        if session_file.record.is_worker {
            ProcessAncestry::current()?.parent_program()
        } else {
            session_file.host()
        }
    }

    fn worker_result(&self, session_file: &LoadedSessionFile) -> Option<FrozenResultFile> {
        let record = &session_file.record;
        if record.is_worker { FrozenResultFile::of(self.place, &record.key) } else { None }
    }

    /// Frees the running turn's id for other work. Returns false if a script of its guarded part may still run.
    fn release_turn(&self, conversation: &str, guard: &ConversationGuard) -> bool {
        let Some((turn, files)) = self.persistent_turn_id().zip(self.guard_files()) else {
            return true;
        };
        let is_new_turn = matches!(self.event.kind, HookEventKind::Prompt(_));
        let has_no_script = |path| codex::inspect::have_scripts_ended(path, guard.transcript_start);
        (is_new_turn || self.event.transcript.as_deref().is_some_and(has_no_script))
            && files.forget_id(conversation, turn).is_ok()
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
        session_file: &LoadedSessionFile,
        shown: &HookState,
        entries: &mut Vec<NewsEntry>,
        guarded: &[GuardedMail],
        occasion: NewsDeliveryPoint,
    ) -> Option<AdmittedNews> {
        let Some(guard_files) = self.guard_files() else { return Some(AdmittedNews::default()) };
        let conversation = shown.conversation.as_ref()?;
        let mut active = guard_files.read_guard(conversation).ok_or_log("read the guard")?;
        let schedule = NewsSchedule { active: active.as_ref().map(|guard| &guard.sender), guarded };

        match schedule.retain_entries_to_show(entries, occasion) {
            GuardChange::Keep => {}
            // The news waits for a turn with another id.
            _ if active.as_ref().is_some_and(|guard| !self.release_turn(conversation, guard)) => {
                entries.clear();
                return Some(AdmittedNews { waits_for_script: true, ..AdmittedNews::default() });
            }
            GuardChange::End => {
                active = self
                    .end_guard(session_file, conversation)
                    .map(|()| None)
                    .ok_or_log("end the guard")?
            }
            GuardChange::Start(sender) => {
                let mail = guarded.iter().find(|mail| mail.sender == sender);
                let guard = ConversationGuard {
                    sender_email: mail.and_then(|mail| mail.sender_email.clone()),
                    ..self.new_guard(
                        session_file,
                        sender,
                        shown.background.keys().cloned().collect(),
                    )
                };
                self.start_guard(session_file, conversation, &guard)
                    .ok_or_log("start the guard")?;
                active = Some(guard);
            }
        }

        let is_shown = |mail: &&GuardedMail| entries.iter().any(|entry| entry.id() == mail.id);
        let answers = guarded.iter().filter(is_shown).flat_map(|mail| &mail.answered_calls);
        let notice = active.map(|guard| {
            answers.fold(text::notice(&guard.sender_name()), |all, call| {
                all + "\n" + &text::answer_notice(call)
            })
        });
        let needs_pointers = guarded.iter().any(|mail| mail.exemption.is_none());
        Some(AdmittedNews {
            notice,
            needs_pointers,
            waits_for_script: false,
            guarded: guarded.to_vec(),
        })
    }
}

/// Forgets the questions that a guarded turn has put to the person, and returns whether there was one.
fn take_open_questions(files: &GuardFiles, conversation: &str) -> bool {
    ASYNC_QUESTION_TOOLS.split(' ').filter(|tool| files.take_mark(conversation, tool)).count() > 0
}
