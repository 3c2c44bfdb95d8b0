//! Decides whether a turn may end, and waits for the agent's workers.
//! Spec: §11 "Workers"
//!
//! The first reason that applies holds the stop: see [`Hook::verdict`]. The wait runs without the
//! seat's lock, and the session stays busy meanwhile, so that the idle waiter does not wake it.

use std::time::{Duration, Instant};

use messaging_client::blocking::Blocking;
use messaging_client::{ClientError, Socket};
use messaging_core::random::Random;
use messaging_core::task::TaskState;
use messaging_ipc::call::{SessionRegister, TaskGet, WorkerAwaitNews};
use messaging_ipc::params::task::Get;
use messaging_ipc::params::worker::AwaitNews;
use messaging_ipc::results::news::{NewsEntry, NewsPage};
use messaging_ipc::results::worker::WorkerNews;
use messaging_ipc::scalars::Count;
use messaging_ipc::shapes::{InboxItem, SessionState, TaskRole};

use super::{CALLS, Hook, Print, Session};
use crate::input::Moment;
use crate::note::long;
use crate::note::{self, Budget, Note, reminder};
use crate::seat::Found;
use crate::shown::{Shown, look};
use crate::turn::Turn;
use crate::wake::RETRY;

/// How often each reason holds a stop, until the person writes again.
const STEERS: u32 = 5;
const REPLIES: u32 = 3;
const ANSWERS: u32 = 3;
const WORKERS: u32 = 20;
/// The most steers, or messages and results of workers, that one held stop shows.
const ITEMS: usize = 20;
/// The longest single call of a wait. In between, the hook checks that its turn is still the last.
const SLICE: Duration = Duration::from_secs(5);
/// How long a wait outlasts the daemon.
const RESTART: Duration = Duration::from_secs(60);
/// How long the agent's server may need to register again with a daemon that has restarted.
const REJOIN: Duration = Duration::from_millis(2_500);
/// How long a hook may run on after its wait.
pub(super) const SLACK: Duration = Duration::from_secs(5);

/// What a hook does after it has looked at the news.
pub(super) enum Ending {
    /// It exits.
    Done,
    /// It waits for workers, while the conversation stays at this point.
    Waits(Turn),
}

/// A stop's wait for workers.
pub(super) struct Wait {
    pub(super) until: Instant,
    /// Where the conversation was when the wait began; `None` before that.
    pub(super) since: Option<Turn>,
}

impl Wait {
    /// Whether a later event has moved the conversation on.
    pub(super) fn is_overtaken(&self, shown: &Shown) -> bool {
        self.since.as_ref().is_some_and(|turn| *turn != shown.turn)
    }

    fn left(&self) -> Duration {
        self.until.saturating_duration_since(Instant::now())
    }
}

/// What happens to a stop.
enum Verdict {
    Steers(Vec<NewsEntry>),
    Required(Vec<InboxItem>),
    Answers(Vec<NewsEntry>),
    Questions(Vec<InboxItem>),
    Workers(Vec<NewsEntry>),
    Wait,
    Pass,
}

impl Hook<'_> {
    /// Finds the first reason that applies, and changes nothing.
    fn verdict(
        &self,
        session: &mut Session<'_>,
        shown: &Shown,
        page: &NewsPage,
        wait: &Wait,
    ) -> Verdict {
        let (options, stops) = (self.options, shown.stops);
        let steers = select(stops.steers < STEERS, &page.entries, long::is_steer);
        let is_required = |item: &InboxItem| item.require_reply == Some(true);
        let required = || select(stops.replies < REPLIES, &page.unanswered, is_required);
        let is_first = self.event.moment == Moment::Stop { going_on: false };
        let may_answer = options.hold_stop && is_first && shown.holds < ANSWERS;
        let mut answers = || select(may_answer, &page.entries, |entry| self.holds(session, entry));
        let is_new = |item: &InboxItem| !is_required(item) && !shown.asked.contains(&item.id);
        let questions = || select(options.hold_stop, &page.unanswered, is_new);
        let may_wait = !options.wait_workers.is_zero() && stops.workers < WORKERS;
        let workers = || select(may_wait, &page.entries, long::is_from_worker);
        let held = (steers.map(Verdict::Steers))
            .or_else(|| required().map(Verdict::Required))
            .or_else(|| answers().map(Verdict::Answers))
            .or_else(|| questions().map(Verdict::Questions))
            .or_else(|| workers().map(Verdict::Workers));
        held.unwrap_or_else(|| {
            let waits = may_wait
                && !wait.left().is_zero()
                && session.await_news(Duration::ZERO).is_ok_and(|it| it != WorkerNews::NoWorkers);
            if waits { Verdict::Wait } else { Verdict::Pass }
        })
    }

    /// Prints a hold without text if a stop would be held or would wait.
    pub(super) fn foretell(
        &self,
        session: &mut Session<'_>,
        shown: &Shown,
        wait: &Wait,
        print: Print<'_>,
    ) -> Option<Ending> {
        let page = self.list(session, true)?;
        if !matches!(self.verdict(session, shown, &page, wait), Verdict::Pass) {
            print(&self.harness.hold(""));
        }
        Some(Ending::Done)
    }

    /// Holds a stop, lets it pass, or decides to wait.
    pub(super) fn at_stop(
        &self,
        session: &mut Session<'_>,
        shown: &mut Shown,
        page: NewsPage,
        wait: &Wait,
        print: Print<'_>,
        rng: &mut impl Random,
    ) -> Option<Ending> {
        shown.asked.retain(|id| page.unanswered.iter().any(|item| item.id == *id));
        let verdict = self.verdict(session, shown, &page, wait);
        if matches!(verdict, Verdict::Wait) {
            shown.turn.wait();
            return Some(Ending::Waits(shown.turn.clone()));
        }
        let note = self.words(session, shown, verdict, page.items, rng);
        // Print first: a hook that dies in between shows the same again.
        let mark = match note.filter(|note| print(&self.harness.hold(&note.text))) {
            Some(note) => {
                shown.turn.held(self.harness, &self.event);
                session.daemon.set_deadline(Instant::now() + CALLS);
                session.offer(note, Vec::new(), page.mark).unwrap_or(page.mark)
            }
            None => {
                let idle = self.registration(session.seat, SessionState::Idle)?;
                session.daemon.call::<SessionRegister>(&idle).ok()?;
                page.mark
            }
        };
        shown.turn.seal(self.harness, &self.event, mark);
        Some(Ending::Done)
    }

    /// Writes the text that holds a stop, and counts the hold.
    fn words(
        &self,
        session: &mut Session<'_>,
        shown: &mut Shown,
        verdict: Verdict,
        unseen: u64,
        rng: &mut impl Random,
    ) -> Option<Note> {
        let line = |text| Some(Note { text, ..Note::default() });
        let (budget, pointers) = (self.options.budget, self.options.pointers);
        let (entries, count) = match verdict {
            Verdict::Steers(entries) => (entries, &mut shown.stops.steers),
            Verdict::Workers(entries) => (entries, &mut shown.stops.workers),
            Verdict::Answers(entries) => {
                shown.holds += 1;
                return note::of_news(&entries, unseen, pointers, budget, rng);
            }
            Verdict::Required(items) => {
                shown.stops.replies += 1;
                return line(reminder::required(&items));
            }
            Verdict::Questions(items) => {
                shown.asked.extend(items.iter().map(|item| item.id));
                return line(reminder::questions(&items));
            }
            Verdict::Wait | Verdict::Pass => return None,
        };
        *count += 1;
        let bodies = session.bodies(entries.iter().take(ITEMS));
        let budget = Budget { items: ITEMS, bytes: self.harness.row().hooks.hold_bytes };
        note::with_bodies(&entries, &bodies, long::BYTES, unseen, pointers, budget, rng)
    }

    /// Waits for workers, and looks at the stop again whenever the wait ends without a prompt.
    pub(super) fn wait_for_workers(
        &self,
        seat: &Found,
        wait: &Wait,
        print: Print<'_>,
        rng: &mut impl Random,
    ) {
        let mut session = None;
        while self.block(&mut session, seat, wait) {
            let daemon = Blocking::connect(self.place, Socket::Agent, Instant::now() + CALLS);
            match self.speak(daemon.ok(), seat, wait, print, rng) {
                Some(Ending::Done) => return,
                None if wait.left().is_zero() => return,
                // The agent's own `workers wait` took the news, or the daemon went away.
                Some(Ending::Waits(_)) | None => std::thread::sleep(RETRY),
            }
        }
        // Records the end of the turn, unless a later event has moved it on.
        self.speak(None, seat, wait, print, rng);
    }

    /// Blocks until there is news, no worker is left or the time is over, through restarts of the
    /// daemon. Returns false when the stop no longer matters.
    fn block<'s>(&self, session: &mut Option<Session<'s>>, seat: &'s Found, wait: &Wait) -> bool {
        let (mut answered, mut rejoined) = (Instant::now(), Instant::now());
        let connect = || {
            let daemon = Blocking::connect(self.place, Socket::Agent, Instant::now() + CALLS);
            Session::open(daemon.ok()?, seat, &self.registration(seat, SessionState::Busy)?)
        };
        // A worker's hook ends with its process group, and may not see its keeper.
        let lives = || seat.record.is_worker || seat.record.server.lives();
        while lives() && !wait.is_overtaken(&look(&seat.shown)) && answered.elapsed() < RESTART {
            if wait.left().is_zero() {
                return true;
            }
            if session.is_none() {
                *session = connect();
            }
            match session.as_mut().map(|it| it.await_news(wait.left().min(SLICE))) {
                Some(Ok(WorkerNews::News | WorkerNews::NoWorkers)) => {
                    // If the hook were the session's last connection, its exit would make the
                    // news unseen again.
                    std::thread::sleep(rejoined.saturating_duration_since(Instant::now()));
                    return true;
                }
                Some(Ok(WorkerNews::Prompt)) => return false,
                // A worker's parent may have written meanwhile.
                Some(Ok(WorkerNews::Timeout)) if seat.record.is_worker => return true,
                Some(Ok(WorkerNews::Timeout)) => answered = Instant::now(),
                Some(Err(_)) | None => {
                    (*session, rejoined) = (None, Instant::now() + REJOIN);
                    std::thread::sleep(RETRY);
                }
            }
        }
        false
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

impl Session<'_> {
    fn await_news(&mut self, within: Duration) -> Result<WorkerNews, ClientError> {
        self.daemon.set_deadline(Instant::now() + within + CALLS);
        let wait_ms = Count::clamped(u64::try_from(within.as_millis()).unwrap_or(u64::MAX));
        self.daemon.call::<WorkerAwaitNews>(&AwaitNews { key: self.key(), wait_ms })
    }
}

/// Returns the values that are wanted, if `may` holds and there are any.
fn select<T: Clone>(may: bool, all: &[T], mut is_wanted: impl FnMut(&T) -> bool) -> Option<Vec<T>> {
    let wanted: Vec<T> = all.iter().filter(|it| may && is_wanted(it)).cloned().collect();
    (!wanted.is_empty()).then_some(wanted)
}
