//! The hook: a short-lived process that a harness runs at points in an agent's work to show what is
//! new.
//! Spec: §11 "After-tool delivery", "Clients"
//!
//! On any error the hook prints nothing and exits successfully. The debug log has the cause. It acts as the session of the MCP
//! server that the same harness started ([`crate::session_file`]).
//!
//! `run` reads the event, and `handle_event` passes it on: to `tool_call` before a tool, or else to `turn_event`, which shows
//! `news` and lets `stop` decide whether the turn may end. `window` adds what only the person sees.

mod activity;
pub mod command;
pub mod direct;
mod facts;
mod folder_move;
mod news;
mod old_guard;
mod output;
mod session;
mod session_lookup;
mod stop;
mod tool_call;
mod turn_event;
mod why_call;
mod window;

use std::io::{BufRead, Read};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use messaging_client::blocking::Blocking;
use messaging_client::{Place, Socket};
use messaging_core::ids::{Address, PersonId};
use messaging_core::random::Random;
use messaging_ipc::methods::session::Register;
use messaging_ipc::shapes::{InboxItem, SessionState};
use messaging_runtime::entropy::SystemRandom;
use messaging_runtime::log::diagnostics::elapsed_ms;
use serde::de::IgnoredAny;
use serde_json::Value;

use self::output::{HookOutput, HookStreams};
use crate::hook_state::HookState;
use crate::input::{Harness, HookEvent, HookEventKind, HookInputError};
use crate::note::HookNoteLimits;
use crate::session_facts::{SessionFact, SessionFacts};
use crate::session_file::LoadedSessionFile;
use crate::table::WakeMethod;
use crate::table::codex;
use crate::teams::DaemonLocation;
use crate::teams::conversation_start;
use crate::turn::AgentTurnState;
use crate::window_line;

/// How long a daemon has to accept a hook's connection.
pub const CONNECT_TIMEOUT: Duration = Duration::from_millis(150);
/// How long a running daemon has to answer a hook's calls, some of which wait for the disk.
const CALLS: Duration = Duration::from_millis(1_000);
/// The deadline after which a hook exits regardless, for example if the harness keeps stdin open or
/// the disk hangs.
const END: Duration = Duration::from_millis(1_500);
/// The most bytes of input that are read.
const INPUT_BYTES: u64 = 64 * 1_024 * 1_024;
/// The longest time to wait for workers when the agent's turn ends, in seconds.
pub const MOST_WAIT: u64 = 3_600;

/// What the model is told about a denied call, before the person's reason.
pub const DENIED: &str = "Your person denied this call.";

/// The user's hook options.
#[derive(Clone, Debug, Default)]
pub struct HookOptions {
    /// The size limits of one note, which is the text that a hook shows the model.
    pub budget: HookNoteLimits,
    /// Whether the hook may block the end of a turn, so that the agent keeps working.
    pub hold_stop: bool,
    /// Senders whose messages also block the end of a turn. Each is a person or one agent.
    pub hold_from: Vec<SenderPattern>,
    /// Whether to show only a reference to a guarded sender's message instead of its text. The
    /// model gives hook output a privileged role.
    pub pointers: bool,
    /// The command line of the background process (the waiter) that wakes the idle agent, if waking
    /// is enabled.
    pub waiter: Option<Vec<String>>,
    /// Approves our tools, in a harness that has no setting for that.
    pub allow: bool,
    /// Lets the tools read and write files without asking the person.
    pub allow_files: bool,
    /// How long to wait at the end of a turn for mail and results from the agent's workers.
    pub wait_workers: Duration,
}

/// A sender to match: a person or one agent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SenderPattern {
    /// A person and all their agents.
    Person(PersonId),
    /// One agent.
    Agent(Address),
}

impl SenderPattern {
    /// Parses `person` or `person/agent[@label]`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        if text.contains('/') {
            Address::parse(text).ok().map(Self::Agent)
        } else {
            PersonId::parse(text).ok().map(Self::Person)
        }
    }

    fn is_sender_of(&self, item: &InboxItem) -> bool {
        match self {
            Self::Person(person) => item.from.person == *person,
            Self::Agent(address) => {
                item.from.person == address.person
                    && item.from.agent.as_ref() == Some(&address.session)
                    && address.label.as_ref().is_none_or(|label| *label == item.from.label)
            }
        }
    }
}

/// Runs a hook on the process's standard streams. Either returns, or exits the process.
fn run(harness: Harness, daemon: Option<&DaemonLocation>, options: &HookOptions) {
    let start = Instant::now();
    let streams = Arc::new(HookStreams::default());
    let extra_seconds = Arc::new(AtomicU64::new(0));
    // What a failure prints, if anything.
    let last_resort = Arc::new(OnceLock::<HookOutput>::new());
    let give_up = {
        let streams = Arc::clone(&streams);
        let last_resort = Arc::clone(&last_resort);
        move |outcome: &str| {
            // If printing has begun, let it finish, so that no partial document is written.
            if streams.claim() {
                log_end(outcome, start);
                if let Some(output) = last_resort.get() {
                    streams.write(output);
                }
                streams.exit();
            }
        }
    };
    let on_panic = give_up.clone();
    let panic_streams = Arc::clone(&streams);
    std::panic::set_hook(Box::new(move |_| {
        on_panic("panicked");
        panic_streams.exit()
    }));
    let shared_extra_seconds = Arc::clone(&extra_seconds);
    std::thread::spawn(move || {
        std::thread::sleep(END);
        std::thread::sleep(Duration::from_secs(shared_extra_seconds.load(Ordering::SeqCst)));
        give_up("timed out");
    });

    let Ok(event) = read_event(harness) else { return log_end("input ignored", start) };
    let Some(home_location) = &daemon.and_then(|daemon| daemon.for_hook(harness, Some(&event)))
    else {
        return log_end("no home", start);
    };
    if matches!(event.kind, HookEventKind::Stop { .. }) && !options.wait_workers.is_zero() {
        extra_seconds
            .store(options.wait_workers.saturating_add(stop::SLACK).as_secs(), Ordering::SeqCst);
    }
    if matches!(event.kind, HookEventKind::Permission { .. }) {
        extra_seconds
            .store(activity::MOST_WAIT.saturating_add(stop::SLACK).as_secs(), Ordering::SeqCst);
    }
    let mut hook = HookHandler { harness, place: home_location, options, event };
    // A prompt that only brings a line must never reach the model.
    let fallback = hook.line_prompt_blocker().map(|block| block(window_line::FALLBACK));
    if let Some(output) = fallback.and_then(|document| hook.encode(&document)) {
        last_resort.get_or_init(|| output);
    }

    let session_file = session_lookup::find_session_file(harness, home_location, &hook.event);
    let facts = session_file.as_ref().map(|file| SessionFacts::of(home_location, &file.record));
    if let Some(facts) = facts
        && facts.has(SessionFact::ShellPrints)
    {
        hook.event.limit_to_plain_output(!facts.has(SessionFact::ShellPrintsBracket));
    }

    let mut print = |document: &Value| {
        hook.encode(document).is_some_and(|output| streams.claim() && streams.write(&output))
    };
    hook.with_form_trigger(&mut print, |print| {
        hook.handle_event(|| session_file, print, &mut SystemRandom)
    });

    log_end(if streams.claim() { "printed nothing" } else { "printed" }, start);
    streams.exit();
}

fn log_end(outcome: &str, start: Instant) {
    tracing::debug!(event = "hook.ended", outcome, ms = elapsed_ms(start));
}

/// Prints a document for the harness, and returns whether that succeeded.
type HookPrintFn<'a> = &'a mut dyn FnMut(&Value) -> bool;

/// Reads the event on standard input.
pub(crate) fn read_event(harness: Harness) -> Result<HookEvent, HookInputError> {
    let event = read_document(std::io::stdin().lock())
        .map_err(HookInputError::Unreadable)
        .and_then(|document| harness.parse_event(&document));
    let harness = harness.name();
    match &event {
        Ok(event) => tracing::debug!(event = "hook.started", harness, name = event.name),
        Err(cause) => tracing::debug!(event = "hook.ignored", harness, %cause),
    }
    event
}

/// Reads one JSON document. A short one is returned without waiting for the end of the input,
/// because a busy harness may close the pipe only after the hook's deadline.
fn read_document(input: impl BufRead) -> std::io::Result<Vec<u8>> {
    let mut input = input.take(INPUT_BYTES);
    let first_chunk = input.fill_buf()?;
    if serde_json::from_slice::<IgnoredAny>(first_chunk).is_ok() {
        return Ok(first_chunk.to_vec());
    }
    let mut document = Vec::new();
    input.read_to_end(&mut document)?;
    Ok(document)
}

struct HookHandler<'a> {
    harness: Harness,
    place: &'a Place,
    options: &'a HookOptions,
    event: HookEvent,
}

/// Connects to the daemon. The client logs the cause of a failure as `daemon.unreachable`, and a hook
/// prints nothing more, because a model might read it.
pub(crate) fn connect(place: &Place, deadline: Instant) -> Option<Blocking> {
    Blocking::connect(place, Socket::Agent, deadline).ok()
}

/// Connects again during a wait, which goes on even if the daemon has restarted into another version.
fn reconnect(place: &Place, deadline: Instant) -> Option<Blocking> {
    Blocking::connect_to_any_version(place, Socket::Agent, deadline).ok()
}

impl HookHandler<'_> {
    /// Passes the event to the handler of its kind.
    fn handle_event(
        &self,
        find: impl FnOnce() -> Option<LoadedSessionFile>,
        print: HookPrintFn<'_>,
        rng: &mut impl Random,
    ) {
        let mut session_file = find();
        if let Some(file) = &mut session_file {
            self.record_facts(file);
            if self.event.names_conversation
                && matches!(self.event.kind, HookEventKind::Start { .. } | HookEventKind::Prompt(_))
            {
                // This needs no daemon, so it also covers a folder of no team.
                let HookEvent { conversation, transcript, .. } = &self.event;
                conversation_start::record(
                    self.place,
                    conversation,
                    transcript.as_deref(),
                    file.record.cwd.as_deref(),
                );
            }
            self.follow_folder_move(file);
            if let Some(is_script) = self.event.is_script {
                file.set_script(is_script);
            }
        }

        let find = || session_file.clone();
        if let Some(block) = self.line_prompt_blocker() {
            self.show_idle_lines(block, session_file.as_ref(), print);
            return;
        }
        if self.is_before_tool() {
            let refusal = self.refuse_under_old_guard(session_file.as_ref());
            if let Some(output) = refusal.or_else(|| self.refuse_why_call(session_file.as_ref())) {
                print(&output);
                return;
            }
        }
        self.end_old_guard(session_file.as_ref());
        self.record_origin();

        match &self.event.kind {
            HookEventKind::FolderChanged => {}
            HookEventKind::FormAnswer(answer) => {
                find().inspect(|session_file| self.confirm_form(session_file, answer));
            }
            HookEventKind::BeforeTool { question } => {
                self.handle_before_tool(question.as_deref(), find, print, rng);
            }
            HookEventKind::Permission { can_answer } => {
                let Some(session_file) = find() else { return };
                self.handle_permission_prompt(&session_file, *can_answer, print, rng);
            }
            _ => {
                let find =
                    || find().inspect(|session_file| _ = self.remove_failed_ticket(session_file));
                if self.event.is_subagents {
                    _ = find().and_then(|session_file| self.report_activity_only(&session_file))
                } else {
                    self.handle_news_event(find, print, rng)
                }
            }
        }
    }

    /// Returns the command line of the background waiter that this hook spawns, if the agent has a
    /// window.
    fn queue_waiter_command(&self, session_file: &LoadedSessionFile) -> Option<&[String]> {
        let waiter = self.waiter_command(WakeMethod::Queue)?;
        (!session_file.record.is_worker && !self.is_codex_exec()).then_some(waiter)
    }

    /// Whether this is a run of `codex exec`. Another harness's transcript would be read to its end.
    fn is_codex_exec(&self) -> bool {
        self.harness == Harness::Codex
            && self.event.transcript.as_deref().is_some_and(codex::inspect::is_headless)
    }

    /// Whether a waiter will run once this turn has ended, without the model's help.
    fn will_start_waiter(&self, session_file: &LoadedSessionFile) -> bool {
        self.queue_waiter_command(session_file).is_some()
            || (self.waiter_command(WakeMethod::Rewake).is_some()
                && !self.is_unattended(session_file))
    }

    /// Returns the waiter's command line, if waking is enabled and the harness uses this wake
    /// method.
    fn waiter_command(&self, way: WakeMethod) -> Option<&[String]> {
        if self.harness.row().wake == Some(way) { self.options.waiter.as_deref() } else { None }
    }

    const fn is_before_tool(&self) -> bool {
        matches!(self.event.kind, HookEventKind::BeforeTool { .. } | HookEventKind::SubagentStart)
    }

    const fn ends_turn(&self) -> bool {
        matches!(self.event.kind, HookEventKind::Stop { .. } | HookEventKind::Interrupt)
    }

    fn registration(
        &self,
        session_file: &LoadedSessionFile,
        state: SessionState,
    ) -> Option<Register> {
        Some(Register { hooks: Some(true), ..session_file.record.registration(state)? })
    }

    fn turn_state<'s>(&self, shown: &'s mut HookState) -> &'s mut AgentTurnState {
        match &self.event.peer {
            Some(peer) => shown.peers.entry(peer.clone()).or_default(),
            None => &mut shown.turn,
        }
    }

    /// Whether the agent is a worker, or another run without a terminal.
    fn is_unattended(&self, session_file: &LoadedSessionFile) -> bool {
        session_file.record.is_worker
            || session_file.host().is_some_and(self.harness.row().hooks.is_headless)
    }
}

const fn session_state(is_busy: bool) -> SessionState {
    if is_busy { SessionState::Busy } else { SessionState::Idle }
}

#[cfg(test)]
#[cfg(unix)]
#[path = "hook_tests.rs"]
mod tests;
