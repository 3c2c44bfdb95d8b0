//! The hook: a short-lived process that a harness runs at points in an agent's work to show what is
//! new.
//! Spec: §11 "After-tool delivery", "Clients"
//!
//! On any error the hook prints nothing and exits successfully, except that a guarded turn's call is then
//! denied. It acts as the session of the MCP server that the same harness started ([`crate::session_file`]).

mod activity;
pub mod direct;
mod guard;
mod news;
mod session;
mod session_lookup;
mod stop;

use std::cell::LazyCell;
use std::io::{BufRead, Read, Write};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use messaging_client::blocking::Blocking;
use messaging_client::{ClientError, Place, Socket};
use messaging_core::ids::{Address, PersonId};
use messaging_core::json::utf16_cut;
use messaging_core::random::Random;
use messaging_ipc::call::{NewsSettle, SessionTurn, SessionUpdate};
use messaging_ipc::params::news::SettleNews;
use messaging_ipc::params::peek::{PostTurn, TURN_UNITS};
use messaging_ipc::params::session::{Register, Update};
use messaging_ipc::scalars::{Nullable, Printable, Str};
use messaging_ipc::shapes::{InboxItem, SessionState, TurnRole};
use messaging_runtime::clock;
use messaging_runtime::entropy::SystemRandom;
use serde::de::IgnoredAny;
use serde_json::{Value, json};

use crate::hook_state::{BlockedStopCounts, HookState, LockedHookState};
use crate::input::{Harness, HookEvent, HookEventKind, is_ours};
use crate::note::{self, HookNoteLimits};
use crate::session_file::LoadedSessionFile;
use crate::table::WakeMethod;
use crate::turn::{AgentTurnState, NewsDeliveryProof};
use crate::{approval, codex, wake};
use activity::HookPermissionDecision;
use session::HookDaemonSession;
use stop::{HookNextStep, StopHookWait};

/// How long a daemon has to accept a hook's connection.
pub const CONNECT_TIMEOUT: Duration = Duration::from_millis(150);
/// The released name of [`CONNECT_TIMEOUT`].
pub const PATIENCE: Duration = CONNECT_TIMEOUT;
/// How long a running daemon has to answer a hook's calls, some of which wait for the disk.
const CALLS: Duration = Duration::from_millis(1_000);
/// The deadline after which a hook exits regardless, for example if the harness keeps stdin open or
/// the disk hangs.
const END: Duration = Duration::from_millis(1_500);
/// The most bytes of input that are read.
const INPUT_BYTES: u64 = 64 * 1_024 * 1_024;
/// What the model is told about a denied call, before the person's reason.
pub const DENIED: &str = "Your person denied this call.";
/// The longest time to wait for workers when the agent's turn ends, in seconds.
pub const MOST_WAIT: u64 = 3_600;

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

/// Runs a hook on the process's standard streams. Either returns, or exits the process with status
/// 0.
pub fn run(harness: Harness, place: Option<&Place>, options: &HookOptions) {
    let printing = Arc::new(AtomicBool::new(false));
    let extra = Arc::new(AtomicU64::new(0));
    let last_resort = Arc::new(OnceLock::<Value>::new());
    let give_up = {
        let printing = Arc::clone(&printing);
        let last_resort = Arc::clone(&last_resort);
        move || {
            // If printing has begun, let it finish, so that no partial document is written.
            if !printing.swap(true, Ordering::SeqCst) {
                let _ = last_resort.get().map(|denial| writeln!(std::io::stdout(), "{denial}"));
                std::process::exit(0);
            }
        }
    };
    let after_panic = give_up.clone();
    std::panic::set_hook(Box::new(move |_| {
        after_panic();
        std::process::exit(0)
    }));
    let seconds = Arc::clone(&extra);
    std::thread::spawn(move || {
        std::thread::sleep(END);
        std::thread::sleep(Duration::from_secs(seconds.load(Ordering::SeqCst)));
        give_up();
    });

    let (Some(event), Some(place)) = (read_event(harness), place) else { return };
    if matches!(event.moment, HookEventKind::Stop { .. }) && !options.wait_workers.is_zero() {
        extra.store(options.wait_workers.saturating_add(stop::SLACK).as_secs(), Ordering::SeqCst);
    }
    if matches!(event.moment, HookEventKind::Permission { .. }) {
        extra.store(activity::MOST_WAIT.saturating_add(stop::SLACK).as_secs(), Ordering::SeqCst);
    }
    let mut print = |document: &Value| {
        if printing.swap(true, Ordering::SeqCst) {
            return false;
        }
        let mut out = std::io::stdout().lock();
        writeln!(out, "{document}").and_then(|()| out.flush()).is_ok()
    };
    let hook = HookHandler { harness, place, options, event };
    if hook.is_before_tool() && !matches!(hook.load_guard(), Ok(None)) {
        last_resort.get_or_init(|| (harness.row().hooks.deny)(guard::FAILED));
    }
    hook.handle_event(
        || session_lookup::find_session_file(harness, place, &hook.event),
        &mut print,
        &mut SystemRandom,
    );
}

/// Prints a document for the harness, and returns whether that succeeded.
type HookPrintFn<'a> = &'a mut dyn FnMut(&Value) -> bool;

/// Reads the event on standard input.
pub(crate) fn read_event(harness: Harness) -> Option<HookEvent> {
    harness.read(&read_document(std::io::stdin().lock())?)
}

/// Reads one JSON document. A short one is returned without waiting for the end of the input,
/// because a busy harness may close the pipe only after the hook's deadline.
fn read_document(input: impl BufRead) -> Option<Vec<u8>> {
    let mut input = input.take(INPUT_BYTES);
    let first = input.fill_buf().ok()?;
    if serde_json::from_slice::<IgnoredAny>(first).is_ok() {
        return Some(first.to_vec());
    }
    let mut document = Vec::new();
    input.read_to_end(&mut document).ok()?;
    Some(document)
}

struct HookHandler<'a> {
    harness: Harness,
    place: &'a Place,
    options: &'a HookOptions,
    event: HookEvent,
}

impl HookHandler<'_> {
    fn handle_event(
        &self,
        find: impl FnOnce() -> Option<LoadedSessionFile>,
        print: HookPrintFn<'_>,
        rng: &mut impl Random,
    ) {
        let hooks = &self.harness.row().hooks;
        let seat = LazyCell::new(find);
        let find = || (*seat).clone();
        if let Some(output) =
            self.is_before_tool().then(|| self.enforce_guard(seat.as_ref())).flatten()
        {
            print(&output);
            return;
        }

        match &self.event.moment {
            HookEventKind::BeforeTool { question } => {
                if let Some(refusal) =
                    self.our_tool_arguments().and_then(approval::malformed_arguments_refusal)
                {
                    print(&(hooks.deny)(refusal));
                    return;
                }
                if let Some((question, ask)) = (hooks.question_for)(&self.event).zip(hooks.ask) {
                    print(&ask(question));
                    return;
                }
                let Some(seat) = find() else { return };
                if !self.options.allow_files
                    && let Some(question) = question.as_ref()
                {
                    self.ask_for_approval(question, &seat, print);
                } else if self.options.allow {
                    self.approve_our_tool(&seat, print);
                }
                if let Some(refusal) = self.check_collisions(&seat, rng) {
                    print(&(hooks.deny)(&refusal));
                }
            }
            HookEventKind::Permission { can_answer } => {
                let Some(seat) = find() else { return };
                let refusal =
                    hooks.prompts_first.then(|| self.check_collisions(&seat, rng)).flatten();
                let denial = refusal.map(|message| HookPermissionDecision::Deny { message });
                if let Some(decision) = denial.or_else(|| self.ask_person(&seat, *can_answer)) {
                    let output = json!({"hookEventName": self.event.name, "decision": decision});
                    print(&json!({"hookSpecificOutput": output}));
                }
            }
            _ => {
                let find = || find().inspect(|seat| _ = self.remove_failed_ticket(seat));
                match self.event.is_subagents {
                    true => _ = find().and_then(|seat| self.report_activity_only(&seat)),
                    false => self.handle_news_event(find, print, rng),
                }
            }
        }
    }

    /// Returns the call's arguments, if its name shows both our server and one of our tools.
    fn our_tool_arguments(&self) -> Option<&Value> {
        let call = self.event.call.as_ref().filter(|call| is_ours(&call.tool))?;
        let (server, _) = call.tool.as_str().rsplit_once("messaging_")?;
        (server.is_empty() || server.contains("messaging")).then_some(&call.input)
    }

    /// Removes the ticket of a call that has failed, so that no later call can use it.
    fn remove_failed_ticket(&self, seat: &LoadedSessionFile) -> Option<()> {
        if !self.event.has_failed {
            return None;
        }
        let arguments = self.our_tool_arguments()?;
        approval::remove_ticket(seat, approval::question(arguments)?)
    }

    /// Updates the turn state, and shows the agent its news.
    fn handle_news_event(
        &self,
        find: impl FnOnce() -> Option<LoadedSessionFile>,
        print: HookPrintFn<'_>,
        rng: &mut impl Random,
    ) {
        let wait_until = Instant::now() + self.options.wait_workers;
        let until = Instant::now() + if self.ends_turn() { CALLS } else { CONNECT_TIMEOUT };
        let daemon = Blocking::connect(self.place, Socket::Agent, until);
        if let Some(notice) =
            daemon.as_ref().err().and_then(|error| self.daemon_down_notice(error, until))
        {
            print(&self.harness.context_output(&self.event, notice));
            return;
        }
        let Some(seat) = find() else { return };
        // Whatever fails from here on, the next event tries again.
        if self.event.moment == HookEventKind::End {
            return direct::close_conversation(daemon.ok(), &seat);
        }
        let wait = StopHookWait { until: wait_until, since: None };
        let ending = self.update_turn_and_show_news(daemon.ok(), &seat, &wait, print, rng);
        if let Some(HookNextStep::Waits(since)) = &ending {
            self.wait_for_workers(
                &seat,
                &StopHookWait { since: Some(since.clone()), ..wait },
                print,
                rng,
            );
        }
        if let Some(command) = self.ends_turn().then(|| self.queue_waiter_command(&seat)).flatten()
        {
            codex::waiter::start(command, self.place, &seat);
        } else if let Some(HookNextStep::Wakes) = ending {
            // The waiter that this wakes then finds the stored reminder.
            wake::stop_waiter(self.place, &seat, true);
        }
    }

    /// Makes the harness ask the person for approval. If the harness cannot ask, no ticket is left,
    /// so the server refuses the call.
    fn ask_for_approval(
        &self,
        question: &str,
        seat: &LoadedSessionFile,
        print: HookPrintFn<'_>,
    ) -> Option<()> {
        let hooks = &self.harness.row().hooks;
        if hooks.ask_needs_window && (hooks.is_headless)(seat.host()?) {
            return None;
        }
        let ask = hooks.ask?;
        // Print first: a ticket without a question would let the call through.
        print(&ask(question)).then_some(())?;
        approval::write_ticket(seat, question.to_owned(), self.event.is_subagents)
    }

    /// Approves the call if it is one of our tools.
    fn approve_our_tool(&self, seat: &LoadedSessionFile, print: HookPrintFn<'_>) -> Option<bool> {
        let allow = self.harness.row().hooks.allow?;
        Some(print(&allow(self.event.call.as_ref()?, seat.host()?)?))
    }

    /// Returns the command line of the background waiter that this hook spawns, if the agent has a
    /// window.
    fn queue_waiter_command(&self, seat: &LoadedSessionFile) -> Option<&[String]> {
        let is_headless = || self.event.transcript.as_deref().is_some_and(codex::is_headless);
        let waiter = self.waiter_command(WakeMethod::Queue)?;
        (!seat.record.is_worker && !is_headless()).then_some(waiter)
    }

    /// Whether a waiter will run once this turn has ended, without the model's help.
    fn will_start_waiter(&self, seat: &LoadedSessionFile) -> bool {
        self.queue_waiter_command(seat).is_some()
            || (self.waiter_command(WakeMethod::Rewake).is_some() && !self.is_unattended(seat))
    }

    /// Returns the waiter's command line, if waking is enabled and the harness uses this wake
    /// method.
    fn waiter_command(&self, way: WakeMethod) -> Option<&[String]> {
        if self.harness.row().wake == Some(way) { self.options.waiter.as_deref() } else { None }
    }

    const fn ends_turn(&self) -> bool {
        matches!(self.event.moment, HookEventKind::Stop { .. } | HookEventKind::Interrupt)
    }

    /// Returns the notice that the daemon is not running. It is shown only once, when a new
    /// conversation starts.
    fn daemon_down_notice(&self, error: &ClientError, until: Instant) -> Option<&'static str> {
        let begins = self.event.moment == HookEventKind::Start { afresh: true };
        let is_down = matches!(error, ClientError::Unavailable(_)) && Instant::now() < until;
        // Stay silent if no daemon ever ran in this home, because the person does not use
        // messaging.
        (begins && is_down && self.place.folder().exists()).then_some(
            "Messaging is set up but its daemon is not running, so nobody can reach you. Your person can start \
             it with `messaging daemon start`.",
        )
    }

    /// Updates the turn state, even without a daemon, and shows the agent its news.
    fn update_turn_and_show_news(
        &self,
        daemon: Option<Blocking>,
        seat: &LoadedSessionFile,
        wait: &StopHookWait,
        print: HookPrintFn<'_>,
        rng: &mut impl Random,
    ) -> Option<HookNextStep> {
        let event = &self.event;
        let until = Instant::now() + CALLS;
        let mut held = LockedHookState::open_by(&seat.shown, until)?;
        if wait.is_overtaken(&held.shown) {
            return Some(HookNextStep::Done);
        }

        let before = held.shown.clone();
        let shown = &mut held.shown;
        let is_other = |known: &String| event.names_conversation && *known != event.conversation;
        if shown.conversation.as_ref().is_none_or(is_other) {
            shown.begin(&event.conversation, clock::wall());
        }
        if event.moment.is_persons() {
            shown.holds = 0;
            shown.stops = BlockedStopCounts::default();
        }

        let step = self.turn_state(shown).step(self.harness, event);
        if event.peer.is_none() {
            shown.record_event(event, step.proof);
            approval::expire_tickets(&mut shown.tickets, &event.moment);
        }
        let conversation = shown.conversation.clone().unwrap_or_default();
        // After a failure, the hook before a tool tries again.
        let _ = self.record_session(seat, &conversation);
        if step.seals
            && matches!(&event.moment, HookEventKind::Prompt(prompt) if note::is_own_work(prompt))
        {
            self.end_guard(&conversation);
        }
        if matches!(event.moment, HookEventKind::Stop { .. }) {
            shown.set_background(&event.background, clock::wall());
        }

        let may_hold = step.shows && matches!(event.moment, HookEventKind::Stop { .. });
        let state = match event.moment {
            // A start event in the middle of a turn comes from a context compaction.
            _ if event.peer.is_some() || matches!(event.moment, HookEventKind::Start { .. }) => {
                session_state(shown.turn.is_running())
            }
            // Keep the agent busy while this hook may still block the stop. Otherwise the waiter
            // would also wake it.
            _ => session_state(!self.ends_turn() || may_hold),
        };

        let told = daemon.and_then(|mut daemon| {
            daemon.set_deadline(until);
            let mut session =
                HookDaemonSession::open(daemon, seat, &self.registration(seat, state)?)?;
            self.settle_pending_delivery(&mut session, step.proof)?;
            self.report_activity(&mut session, shown, rng);
            if wait.since.is_none() {
                self.post_turn_text(&mut session);
            }
            if event.failure.is_some() {
                self.report_turn_end(&mut session, shown);
            }
            if event.moment == HookEventKind::BeforeStop {
                return self.announce_stop_hold(&mut session, shown, wait, print);
            }
            if !step.shows && !step.seals {
                return Some(HookNextStep::Done);
            }
            let page = self.fetch_news(&mut session)?;
            if may_hold {
                return self.handle_stop(&mut session, shown, page, wait, print, rng);
            }
            let mark = match step.shows {
                true => self.print_news(&mut session, shown, page, print, rng)?,
                false => page.released.mark,
            };
            if step.seals {
                self.turn_state(shown).seal_pending_deliveries(self.harness, event, mark);
            }
            Some(HookNextStep::Done)
        });

        held.shown.peers.retain(|_, turn| turn.is_open());
        if held.shown != before && held.save().is_err() {
            return Some(HookNextStep::Done);
        }
        told
    }

    fn registration(&self, seat: &LoadedSessionFile, state: SessionState) -> Option<Register> {
        let conversation = if seat.record.is_worker {
            Printable::parse(&self.event.conversation).ok()
        } else {
            None
        };
        Some(Register { hooks: Some(true), conversation, ..seat.record.registration(state)? })
    }

    fn turn_state<'s>(&self, shown: &'s mut HookState) -> &'s mut AgentTurnState {
        match &self.event.peer {
            Some(peer) => shown.peers.entry(peer.clone()).or_default(),
            None => &mut shown.turn,
        }
    }

    /// Tells the daemon whether the event proves that earlier news reached the model or was lost,
    /// and whether the person acted.
    fn settle_pending_delivery(
        &self,
        session: &mut HookDaemonSession<'_>,
        proof: NewsDeliveryProof,
    ) -> Option<()> {
        let key = session.key();
        let peer = self.event.peer.clone();
        if self.event.moment.is_persons() && peer.is_none() {
            // This empty update tells the daemon that the person acted, which resets the loop
            // guard's budget.
            let repo = Nullable::Absent;
            let branch = Nullable::Absent;
            let doing = Nullable::Absent;
            let update = Update { key: key.clone(), state: None, tier: None, repo, branch, doing };
            session.daemon.call::<SessionUpdate>(&update).ok()?;
        }
        let (sent, up_to) = match proof {
            NewsDeliveryProof::None => return Some(()),
            NewsDeliveryProof::Sent(up_to) => (true, up_to),
            NewsDeliveryProof::Lost => (false, None),
        };
        session.daemon.call::<NewsSettle>(&SettleNews { key, sent, up_to, peer }).ok().map(drop)
    }

    /// Sends the daemon the person's prompt or the model's last answer, if the session allows
    /// peeking at its conversation.
    fn post_turn_text(&self, session: &mut HookDaemonSession<'_>) {
        let HookEvent { moment, answer, peer, .. } = &self.event;
        let (role, text) = match (moment, answer) {
            _ if !session.registered.peek || peer.is_some() => return,
            (HookEventKind::Prompt(prompt), _) if moment.is_persons() => (TurnRole::User, prompt),
            (HookEventKind::Stop { .. }, Some(answer)) => (TurnRole::Assistant, answer),
            _ => return,
        };
        // The daemon has a worker's first prompt already, and drops an exact repeat.
        let is_briefing = role == TurnRole::User && session.seat.record.is_worker;
        let plain =
            if is_briefing { crate::session_file::worker::strip_briefing(text) } else { None };
        let text = plain.as_ref().unwrap_or(text);
        let Ok(text) = Str::new(utf16_cut(text, TURN_UNITS)) else { return };
        // Ignore a failure: it only leaves a gap in what peeking shows, and must not block the
        // news.
        let _ = session.daemon.call::<SessionTurn>(&PostTurn { key: session.key(), role, text });
    }

    /// Whether the agent is a worker, or another run without a terminal.
    fn is_unattended(&self, seat: &LoadedSessionFile) -> bool {
        seat.record.is_worker || seat.host().is_some_and(self.harness.row().hooks.is_headless)
    }
}

const fn session_state(is_busy: bool) -> SessionState {
    if is_busy { SessionState::Busy } else { SessionState::Idle }
}

#[cfg(test)]
#[cfg(unix)]
#[path = "hook_tests.rs"]
mod tests;
