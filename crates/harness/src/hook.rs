//! A hook: called by a harness at a moment of an agent's work, it says what is new, and is gone.
//! Spec: §11 "After-tool delivery", "Clients"
//!
//! It never fails: whatever goes wrong, it says nothing and succeeds. It acts as the session of
//! the MCP server that the same harness started ([`seat`]).

use std::io::{Read, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use messaging_client::blocking::Blocking;
use messaging_client::{ClientError, Place, Socket};
use messaging_core::bounded::List;
use messaging_core::ids::{Address, PersonId};
use messaging_core::random::Random;
use messaging_core::task::TaskState;
use messaging_ipc::call::{
    NewsAck, NewsList, NewsSettle, SessionRegister, SessionUnregister, SessionUpdate, TaskGet,
};
use messaging_ipc::params::KeyOnly;
use messaging_ipc::params::news::{AckNews, ListNews, SettleNews};
use messaging_ipc::params::session::{Register, Update};
use messaging_ipc::params::task::Get;
use messaging_ipc::results::news::{NewsEntry, NewsPage};
use messaging_ipc::results::session::Registered;
use messaging_ipc::scalars::{Count, Nullable, SessionKey};
use messaging_ipc::shapes::{InboxItem, SessionState, TaskRole};
use messaging_runtime::clock;
use messaging_runtime::entropy::SystemRandom;
use serde_json::Value;

use crate::input::{Event, Harness, Moment};
use crate::note::{self, Budget, Note};
use crate::seat::{self, Found, conversations};
use crate::shown::{Held, Shown, look};
use crate::turn::{Proof, Turn};
use crate::wake;

/// How long a daemon has to accept a hook's connection.
pub const PATIENCE: Duration = Duration::from_millis(150);
/// How long a daemon that runs has for a hook's calls, some of which wait for the disk.
const CALLS: Duration = Duration::from_millis(1_000);
/// After which a hook ends whatever keeps it: a harness that does not end its input, a disk that stands still.
const END: Duration = Duration::from_millis(1_500);
/// The most bytes of input that are read.
const INPUT_BYTES: u64 = 64 * 1_024 * 1_024;
/// Entries that are looked at.
const LOOK: u64 = 100;
/// How often a stop is held until the person writes again.
const HOLDS: u32 = 3;

/// What the person chose for their hooks.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// How much is said at a time.
    pub budget: Budget,
    /// Whether a turn's end may be held.
    pub hold_stop: bool,
    /// Whose items hold it too: a person's, or one agent's.
    pub hold_from: Vec<Sender>,
    /// Shows only a pointer for a guarded sender, because hook text has a privileged role.
    pub pointers: bool,
    /// The command line of the waiter that wakes the idle agent, when the person wants that.
    pub waiter: Option<Vec<String>>,
}

/// Somebody who writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Sender {
    /// A person and all their agents.
    Person(PersonId),
    /// One agent.
    Agent(Address),
}

impl Sender {
    /// `person`, or `person/agent[@label]`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        if text.contains('/') {
            Address::parse(text).ok().map(Self::Agent)
        } else {
            PersonId::parse(text).ok().map(Self::Person)
        }
    }

    fn wrote(&self, item: &InboxItem) -> bool {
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

/// Runs a hook on the process's standard streams. It returns, or ends the process with success.
pub fn run(harness: Harness, place: Option<&Place>, options: &Options) {
    // A panic is no word to a harness either.
    std::panic::set_hook(Box::new(|_| std::process::exit(0)));
    let printing = std::sync::Arc::new(AtomicBool::new(false));
    let guard = std::sync::Arc::clone(&printing);
    std::thread::spawn(move || {
        std::thread::sleep(END);
        // Half a document must not leave: who prints already goes on.
        if !guard.swap(true, Ordering::SeqCst) {
            std::process::exit(0);
        }
    });
    let (Some(event), Some(place)) = (read_event(harness), place) else { return };
    let print = |document: &Value| {
        if printing.swap(true, Ordering::SeqCst) {
            return false;
        }
        let mut out = std::io::stdout().lock();
        writeln!(out, "{document}").and_then(|()| out.flush()).is_ok()
    };
    Hook { harness, place, options, event }.act(&seat::around, print, &mut SystemRandom);
}

/// Reads the event on standard input.
pub(crate) fn read_event(harness: Harness) -> Option<Event> {
    let mut input = Vec::new();
    std::io::stdin().lock().take(INPUT_BYTES).read_to_end(&mut input).ok()?;
    harness.read(&input)
}

struct Hook<'a> {
    harness: Harness,
    place: &'a Place,
    options: &'a Options,
    event: Event,
}

/// The daemon, and the session that a hook speaks for.
struct Session<'a> {
    daemon: Blocking,
    seat: &'a Found,
    registered: Registered,
}

impl Session<'_> {
    fn key(&self) -> SessionKey {
        self.seat.record.key.clone()
    }
}

impl Hook<'_> {
    fn act(
        &self,
        around: &dyn Fn(&Place) -> Vec<Found>,
        print: impl FnOnce(&Value) -> bool,
        rng: &mut impl Random,
    ) {
        let until = Instant::now() + if self.ends_turn() { CALLS } else { PATIENCE };
        let daemon = Blocking::connect(self.place, Socket::Agent, until);
        if let Some(notice) = daemon.as_ref().err().and_then(|error| self.notice(error, until)) {
            print(&self.harness.context(&self.event, notice));
            return;
        }
        let Some(seat) = choose(self.harness, around(self.place), &self.event) else { return };
        // Whatever fails from here on, the next event tries again.
        if self.event.moment == Moment::End {
            let _ = daemon.ok().and_then(|daemon| close(daemon, &seat));
            return conversations::release(&seat);
        }
        let _ = self.speak(daemon.ok(), &seat, print, rng);
        if let (Some(command), Harness::Codex) = (&self.options.waiter, self.harness)
            && self.ends_turn()
        {
            wake::start_for_codex(command, &seat, &self.event);
        }
    }

    const fn ends_turn(&self) -> bool {
        matches!(self.event.moment, Moment::Stop { .. } | Moment::Interrupt)
    }

    /// What an agent that begins is told when there is no daemon: once, since a conversation begins once.
    fn notice(&self, error: &ClientError, until: Instant) -> Option<&'static str> {
        let begins = self.event.moment == Moment::Start { afresh: true };
        let is_down = matches!(error, ClientError::Unavailable(_)) && Instant::now() < until;
        // A home in which no daemon ever ran is somebody who does not use it.
        (begins && is_down && self.place.folder().exists()).then_some(
            "Messaging is set up but its daemon is not running, so nobody can reach you. Your person can start \
             it with `messaging daemon start`.",
        )
    }

    /// Follows the turn, also while there is no daemon, and tells the agent its news.
    fn speak(
        &self,
        daemon: Option<Blocking>,
        seat: &Found,
        print: impl FnOnce(&Value) -> bool,
        rng: &mut impl Random,
    ) -> Option<()> {
        let (event, until) = (&self.event, Instant::now() + CALLS);
        let mut held = Held::open_by(&seat.shown, until)?;
        let before = held.shown.clone();
        let shown = &mut held.shown;
        if shown.conversation.as_ref() != Some(&event.conversation) {
            shown.begin(&event.conversation, clock::wall());
        }
        if event.moment.is_persons() {
            shown.holds = 0;
        }
        let step = self.turn(shown).step(self.harness, event);
        let state = match event.moment {
            // A start in the middle of a turn is a compaction.
            _ if event.peer.is_some() || matches!(event.moment, Moment::Start { .. }) => {
                state_of(shown.turn.is_running())
            }
            _ => state_of(!self.ends_turn()),
        };
        let told = daemon.and_then(|mut daemon| {
            daemon.set_deadline(until);
            let register = Register { hooks: Some(true), ..seat.record.registration(state)? };
            let registered = daemon.call::<SessionRegister>(&register).ok()?;
            let mut session = Session { daemon, seat, registered };
            self.settle(&mut session, step.proof)?;
            if !step.shows && !step.seals {
                return Some(());
            }
            let page = self.list(&mut session)?;
            let mark = match step.shows {
                true => self.show(&mut session, shown, page, print, rng)?,
                false => page.mark,
            };
            if step.seals {
                self.turn(shown).seal(self.harness, event, mark);
            }
            Some(())
        });
        held.shown.peers.retain(|_, turn| turn.is_open());
        if held.shown != before {
            held.save().ok()?;
        }
        told
    }

    fn turn<'s>(&self, shown: &'s mut Shown) -> &'s mut Turn {
        match &self.event.peer {
            Some(peer) => shown.peers.entry(peer.clone()).or_default(),
            None => &mut shown.turn,
        }
    }

    /// Tells the daemon what the event proves, and that the person acted.
    fn settle(&self, session: &mut Session<'_>, proof: Proof) -> Option<()> {
        let (key, peer) = (session.key(), self.event.peer.clone());
        if self.event.moment.is_persons() && peer.is_none() {
            // This call resets the loop budget.
            let (repo, branch, doing) = (Nullable::Absent, Nullable::Absent, Nullable::Absent);
            let update = Update { key: key.clone(), state: None, tier: None, repo, branch, doing };
            session.daemon.call::<SessionUpdate>(&update).ok()?;
        }
        let (sent, up_to) = match proof {
            Proof::None => return Some(()),
            Proof::Sent(up_to) => (true, up_to),
            Proof::Lost => (false, None),
        };
        session.daemon.call::<NewsSettle>(&SettleNews { key, sent, up_to, peer }).ok().map(drop)
    }

    fn list(&self, session: &mut Session<'_>) -> Option<NewsPage> {
        let list = ListNews {
            key: session.key(),
            limit: Count::clamped(LOOK),
            peer_turns: self.harness == Harness::Opencode && self.options.waiter.is_some(),
            peer: self.event.peer.clone(),
            at_stop: false,
        };
        session.daemon.call::<NewsList>(&list).ok()
    }

    /// Prints the words of this moment, if there are any, and offers what they show. Returns the
    /// mark that covers the offer.
    fn show(
        &self,
        session: &mut Session<'_>,
        shown: &mut Shown,
        page: NewsPage,
        print: impl FnOnce(&Value) -> bool,
        rng: &mut impl Random,
    ) -> Option<u64> {
        let (event, NewsPage { mut entries, items, mark, has_waiter, .. }) = (&self.event, page);
        let (address, unread) = (session.registered.address.clone(), session.registered.unread);
        let mut texts = Vec::new();
        let mut pushed = Vec::new();
        match &event.moment {
            Moment::Start { .. } => {
                shown.introduced = true;
                texts.push(note::introduction(address.as_ref(), unread));
                entries.clear();
            }
            Moment::Stop { going_on } => {
                let may = self.options.hold_stop && !going_on && shown.holds < HOLDS;
                entries.retain(|entry| may && self.holds(session, entry));
            }
            _ if event.peer.is_none() && !std::mem::replace(&mut shown.introduced, true) => {
                texts.push(note::introduction(address.as_ref(), 0));
            }
            _ => {}
        }
        if let Moment::Prompt(prompt) = &event.moment {
            // `messaging-mcp --push` has put these items in front of the model already.
            let is_pushed = |entry: &mut NewsEntry| {
                matches!(entry, NewsEntry::Item { item, .. } if prompt.contains(item.id.as_str()))
                    && !event.moment.is_persons()
            };
            pushed.extend(entries.extract_if(.., is_pushed).map(|entry| entry.id()));
            texts.extend(self.waiter_request(session.seat).filter(|_| !has_waiter));
        }
        // A peer turn is the place for a guarded sender's text.
        let pointers = self.options.pointers && event.peer.is_none();
        let waits = items.saturating_sub(u64::try_from(pushed.len()).ok()?);
        let note = note::of_news(&entries, waits, pointers, self.options.budget, rng);
        let Note { text, whole, pointers, mut ids, .. } = note.unwrap_or_default();
        texts.extend(Some(text).filter(|text| !text.is_empty()));
        if !texts.is_empty() {
            let text = texts.join("\n\n");
            let is_hold = matches!(event.moment, Moment::Stop { .. });
            shown.holds += u32::from(is_hold);
            let document =
                if is_hold { self.harness.hold(&text) } else { self.harness.context(event, &text) };
            // Print first: a hook that dies in between shows the same again.
            print(&document).then_some(())?;
        }
        ids.extend(pushed);
        let Ok(ids) = List::new(ids) else { return Some(mark) };
        let (read, pointers) = (List::new(whole).ok(), List::new(pointers).ok());
        let ack = AckNews { key: session.key(), ids, read, pointers, as_of: Some(mark) };
        session.daemon.call::<NewsAck>(&ack).ok().map(|acked| acked.mark)
    }

    /// Asks Gemini CLI's model to start the waiter, which only the model can do there.
    fn waiter_request(&self, seat: &Found) -> Option<String> {
        let command = self.options.waiter.as_ref().filter(|_| self.harness == Harness::Gemini)?;
        let words: Vec<String> = command.iter().map(|word| wake::quoted(word)).collect();
        (!wake::is_headless(self.harness, seat.host()?))
            .then(|| note::start_waiter(&words.join(" ")))
    }

    /// Whether an entry is a reason not to stop: the answer that a task of this session waits for,
    /// or mail from a sender whom the person chose.
    fn holds(&self, session: &mut Session<'_>, entry: &NewsEntry) -> bool {
        let NewsEntry::Item { item, .. } = entry else { return false };
        if self.options.hold_from.iter().any(|sender| sender.wrote(item)) {
            return true;
        }
        let Some(task_id) = item.task_id else { return false };
        let get = Get { key: session.key(), task_id, role: Some(TaskRole::Executor) };
        session.daemon.call::<TaskGet>(&get).is_ok_and(|found| {
            found.task.status.state == TaskState::InputRequired && found.task.request_id != item.id
        })
    }
}

const fn state_of(is_busy: bool) -> SessionState {
    if is_busy { SessionState::Busy } else { SessionState::Idle }
}

/// Tells the daemon that a conversation of a shared server was closed.
fn close(mut daemon: Blocking, seat: &Found) -> Option<()> {
    daemon.set_deadline(Instant::now() + CALLS);
    let register = Register { hooks: Some(false), ..seat.record.registration(SessionState::Idle)? };
    daemon.call::<SessionRegister>(&register).ok()?;
    // The server's own session stays, for the next conversation.
    if seat.record.beside.is_some() {
        daemon.call::<SessionUnregister>(&KeyOnly { key: register.key }).ok()?;
    }
    Some(())
}

/// The seat that an event belongs to, of those whose servers the same harness runs. In doubt, none.
fn choose(harness: Harness, mut seats: Vec<Found>, event: &Event) -> Option<Found> {
    if let Some(at) = seats.iter().position(|seat| seat.is_of(&event.conversation)) {
        return Some(seats.swap_remove(at));
    }
    if harness.shares_server() {
        return claim(harness, seats, event);
    }
    let (mut free, mut taken): (Vec<_>, Vec<_>) =
        seats.into_iter().partition(|seat| look(&seat.shown).conversation.is_none());
    let begins = match event.moment {
        Moment::Start { afresh } => Some(afresh),
        _ => None,
    };
    match (free.len(), taken.len(), begins) {
        (1, 0, _) | (1, _, Some(true)) => free.pop(),
        // The process went on to another conversation.
        (0, 1, Some(false)) => taken.pop(),
        // Cursor's tool calls name no conversation, so the address follows the person's prompts.
        (0, 1, _) if harness == Harness::Cursor && event.moment.is_persons() => taken.pop(),
        _ => None,
    }
}

/// Claims a seat for a new conversation, at the server that runs in its folder.
fn claim(harness: Harness, mut servers: Vec<Found>, event: &Event) -> Option<Found> {
    if matches!(event.moment, Moment::Stop { .. } | Moment::Interrupt | Moment::End) {
        return None;
    }
    servers.retain(|seat| seat.record.beside.is_none());
    // A Codex process of one window has one server, wherever the settings make it run.
    let is_alone = harness == Harness::Codex
        && servers.len() == 1
        && servers.first()?.host().is_some_and(|host| !host.has_argument(&["app-server"]));
    if let Some(cwd) = event.cwd.as_ref().filter(|_| !is_alone) {
        let cwd = cwd.canonicalize().ok()?;
        servers.retain(|seat| seat.record.cwd.as_ref().is_none_or(|own| *own == cwd));
    }
    // Where each conversation starts its own server, the new one has no conversation yet.
    let free = servers.iter().find(|seat| look(&seat.shown).conversation.is_none());
    conversations::claim(free.or(servers.first())?, &event.conversation)
}

#[cfg(test)]
#[path = "hook_tests.rs"]
mod tests;
