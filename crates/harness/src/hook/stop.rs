//! Decides whether a turn may end, and waits for the agent's workers.
//! Spec: §11 "Workers"
//!
//! A stop is held, which keeps the turn going, for the first reason that applies: see
//! [`HookHandler::decide_stop`]. The wait for workers runs without the lock on the session's state. The
//! session stays busy meanwhile, so that the background waiter does not wake it.

use std::time::{Duration, Instant};

use messaging_client::ClientError;
use messaging_core::ids::SessionName;
use messaging_core::json::utf16_len;
use messaging_core::random::Random;
use messaging_core::secrets;
use messaging_core::task::TaskState;
use messaging_core::time::Ms;
use messaging_ipc::call::{ActivityList, NewsEndTurn, SessionRegister, TaskGet, WorkerAwaitNews};
use messaging_ipc::methods::news::{EndTurn, LAST_TEXT_UNITS, NewsEntry, NewsPage};
use messaging_ipc::methods::task::Get;
use messaging_ipc::methods::worker::{AwaitNews, WorkerNews};
use messaging_ipc::params::KeyOnly;
use messaging_ipc::scalars::{Count, Str};
use messaging_ipc::shapes::{ActivityState, InboxItem, SessionState, TaskRole};

use super::news::HookNoteContent;
use super::session::HookDaemonSession;
use super::{CALLS, HookHandler, HookPrintFn};
use crate::hook_state::{HookState, PendingReminder, read_unlocked};
use crate::input::HookEventKind;
use crate::note::{HookNote, HookNoteLimits, long, reminder};
use crate::session_file::LoadedSessionFile;
use crate::table::WakeMethod;
use crate::turn::AgentTurnState;
use crate::wake::{self, RETRY};

/// The maximum number of held stops for each reason, until the person writes again.
const STEERS: u32 = 5;
const ANSWERS: u32 = 3;
const WORKERS: u32 = 20;
/// The maximum number of items that one held stop shows. They are instructions from the parent
/// (steers), or messages and results from workers.
const ITEMS: usize = 20;
/// The longest time that one daemon call blocks during a wait. Between calls, the hook checks that
/// its turn is still the current one.
const SLICE: Duration = Duration::from_secs(5);
/// How long a wait continues while the daemon is down.
const RESTART: Duration = Duration::from_secs(60);
/// How long the agent's server may need to register again with a daemon that has restarted.
const REJOIN: Duration = Duration::from_millis(2_500);
/// How long a hook may keep running after its wait has ended.
pub(super) const SLACK: Duration = Duration::from_secs(5);

/// What a hook does after it has looked at the news.
pub(super) enum HookNextStep {
    /// Exit.
    Done,
    /// Let the turn end, and have the background waiter start a new turn that shows a reminder.
    Wakes,
    /// Wait for workers, for as long as the conversation's turn state still equals this one.
    Waits(AgentTurnState),
}

/// A stop's wait for workers.
pub(super) struct StopHookWait {
    pub(super) until: Instant,
    /// The turn state when the wait began, or `None` before it begins.
    pub(super) since: Option<AgentTurnState>,
}

impl StopHookWait {
    /// Whether a later event has moved the conversation on.
    pub(super) fn is_superseded(&self, shown: &HookState) -> bool {
        self.since.as_ref().is_some_and(|turn| *turn != shown.turn)
    }

    fn time_left(&self) -> Duration {
        self.until.saturating_duration_since(Instant::now())
    }
}

/// What happens to a stop.
enum StopHookDecision {
    Steers(Vec<NewsEntry>),
    Answers(Vec<NewsEntry>),
    Workers(Vec<NewsEntry>),
    /// These workers are waiting for approval. The timestamp is when the most recent of them began
    /// to wait.
    Stuck(Vec<SessionName>, Ms),
    Remind(Vec<InboxItem>),
    Wait,
    Pass,
}

impl HookHandler<'_> {
    /// Finds the first reason to hold the stop. This does not count the hold, except that the
    /// daemon counts a reminder.
    fn decide_stop(
        &self,
        session: &mut HookDaemonSession<'_>,
        shown: &HookState,
        page: &NewsPage,
        wait: &StopHookWait,
    ) -> StopHookDecision {
        if self.event.peer.is_some() || self.event.is_late {
            return self
                .report_turn_end(session, shown)
                .map_or(StopHookDecision::Pass, StopHookDecision::Remind);
        }
        if let Some(steers) =
            filter_if_allowed(shown.stops.steers < STEERS, &page.entries, long::is_from_parent)
        {
            return StopHookDecision::Steers(steers);
        }

        let is_first_stop = self.event.kind == HookEventKind::Stop { going_on: false };
        let may_answer = self.options.hold_stop && is_first_stop && shown.holds < ANSWERS;
        if let Some(answers) = filter_if_allowed(may_answer, &page.entries, |entry| {
            self.entry_holds_stop(session, entry)
        }) {
            return StopHookDecision::Answers(answers);
        }

        let may_wait = !self.options.wait_workers.is_zero()
            && shown.stops.workers < WORKERS
            && !self.continues_by_wake(session.session_file, page);
        let waits_for_workers = may_wait
            && !wait.time_left().is_zero()
            && session.await_news(Duration::ZERO).is_ok_and(|news| news != WorkerNews::NoWorkers);
        let ends_wait = |entry: &NewsEntry| {
            long::is_from_worker(entry)
                || (waits_for_workers
                    && matches!(entry, NewsEntry::Item { from_terminal: true, .. }))
        };
        if let Some(news) = filter_if_allowed(may_wait, &page.entries, ends_wait) {
            return StopHookDecision::Workers(news);
        }
        if let Some((names, since)) =
            waits_for_workers.then(|| session.workers_awaiting_approval(shown)).flatten()
        {
            return StopHookDecision::Stuck(names, since);
        }

        match self.report_turn_end(session, shown) {
            Some(items) => StopHookDecision::Remind(items),
            None if waits_for_workers => StopHookDecision::Wait,
            None => StopHookDecision::Pass,
        }
    }

    /// Whether a reminder or a worker's result starts a new turn instead of holding the stop. Codex
    /// displays a held stop as blocked, and Claude Code refuses to wake after eight held stops in a
    /// row.
    fn continues_by_wake(&self, session_file: &LoadedSessionFile, page: &NewsPage) -> bool {
        let waits_during_turns = matches!(
            self.harness.row().wake,
            Some(WakeMethod::Rewake | WakeMethod::Extension { .. } | WakeMethod::Server { .. })
        );
        self.queue_waiter_command(session_file).is_some()
            || (waits_during_turns && self.options.waiter.is_some() && page.has_waiter)
    }

    /// Reports the end of the turn, and returns what the model should be reminded of, if anything.
    pub(super) fn report_turn_end(
        &self,
        session: &mut HookDaemonSession<'_>,
        shown: &HookState,
    ) -> Option<Vec<InboxItem>> {
        let mut end_turn_params = EndTurn::new(session.key());
        // Redact before truncating, because a truncated credential would not be recognised.
        let text = self.event.answer.as_deref().map(secrets::redact);
        end_turn_params.text = text.and_then(|text| Str::new(end_of_answer(text)).ok());
        end_turn_params.error =
            self.event.failure.as_deref().and_then(|failure| Str::cut(&secrets::redact(failure)));
        end_turn_params.background_since = shown.background.values().max().copied();
        end_turn_params.peer_turns = self.waiter_command(WakeMethod::Plugin).is_some();
        end_turn_params.peer.clone_from(&self.event.peer);
        end_turn_params.dry_run = self.event.kind == HookEventKind::BeforeStop;

        let ended = session.daemon.call::<NewsEndTurn>(&end_turn_params).ok()?;
        Some(ended.remind).filter(|items| !items.is_empty())
    }

    /// Tells the harness in advance that a stop would be held or would wait, by printing a hold
    /// with no text.
    pub(super) fn announce_stop_hold(
        &self,
        session: &mut HookDaemonSession<'_>,
        shown: &HookState,
        wait: &StopHookWait,
        print: HookPrintFn<'_>,
    ) -> Option<HookNextStep> {
        let page = self.fetch_news(session)?;
        if !matches!(self.decide_stop(session, shown, &page, wait), StopHookDecision::Pass) {
            print(&self.harness.hold_stop_output(""));
        }
        Some(HookNextStep::Done)
    }

    /// Holds a stop, lets it pass, or decides to wait.
    pub(super) fn handle_stop(
        &self,
        session: &mut HookDaemonSession<'_>,
        shown: &mut HookState,
        page: NewsPage,
        wait: &StopHookWait,
        print: HookPrintFn<'_>,
        rng: &mut impl Random,
    ) -> Option<HookNextStep> {
        let verdict = self.decide_stop(session, shown, &page, wait);
        if matches!(verdict, StopHookDecision::Wait) {
            shown.turn.mark_waiting();
            return Some(HookNextStep::Waits(shown.turn.clone()));
        }

        let awaits_idle = self.harness.row().hooks.reports_idle && !self.event.is_late;
        let reminds_by_wake = matches!(verdict, StopHookDecision::Remind(_))
            && (self.event.is_late || self.continues_by_wake(session.session_file, &page))
            && !awaits_idle;
        let mut note = self.compose_hold_note(session, shown, verdict, &page, rng);
        if reminds_by_wake && let Some(HookNote { text, lines, .. }) = note.take() {
            shown.reminder = Some(PendingReminder { text, lines, has_woken: false });
        }

        let hold_output =
            |note: &HookNote| (self.harness.row().hooks.hold)(&note.text, &note.lines.join("\n"));
        // Print first, so that a hook that dies in between shows the same entries again.
        let news_mark = match note.filter(|note| print(&hold_output(note))) {
            Some(note) => {
                self.turn_state(shown).record_held_stop(self.harness, &self.event);
                shown.explained |= !note.ids.is_empty();
                session.daemon.set_deadline(Instant::now() + CALLS);
                session.record_pending_delivery(note, Vec::new(), page.mark).unwrap_or(page.mark)
            }
            // A turn for a peer runs alongside the agent's own, so its end does not make the
            // session idle.
            None if self.event.peer.is_some() => page.mark,
            None if awaits_idle => page.mark,
            None => {
                if !page.entries.is_empty()
                    && self.queue_waiter_command(session.session_file).is_some()
                {
                    // An earlier turn's waiter would start a turn for this news, and the new one a second.
                    wake::stop_waiter(self.place, session.session_file, false);
                }
                let idle_registration =
                    self.registration(session.session_file, SessionState::Idle)?;
                session.daemon.call::<SessionRegister>(&idle_registration).ok()?;
                page.mark
            }
        };

        self.turn_state(shown).seal_pending_deliveries(self.harness, &self.event, news_mark);
        Some(if reminds_by_wake { HookNextStep::Wakes } else { HookNextStep::Done })
    }

    /// Writes the text that holds a stop, and counts the hold.
    fn compose_hold_note(
        &self,
        session: &mut HookDaemonSession<'_>,
        shown: &mut HookState,
        verdict: StopHookDecision,
        page: &NewsPage,
        rng: &mut impl Random,
    ) -> Option<HookNote> {
        let hold_limits =
            HookNoteLimits { items: ITEMS, bytes: self.harness.row().hooks.hold_bytes };
        let (entries, count, budget) = match verdict {
            StopHookDecision::Steers(entries) => (entries, &mut shown.stops.steers, hold_limits),
            StopHookDecision::Workers(entries) => (entries, &mut shown.stops.workers, hold_limits),
            StopHookDecision::Answers(entries) => (entries, &mut shown.holds, self.options.budget),
            StopHookDecision::Stuck(names, since) => {
                shown.stops.workers += 1;
                shown.stuck_since = Some(since);
                return Some(reminder::stuck_workers_note(&names));
            }
            StopHookDecision::Remind(items) => {
                return Some(reminder::write(&items, &session.emails));
            }
            StopHookDecision::Wait | StopHookDecision::Pass => return None,
        };
        *count += 1;

        self.compose_note(
            session,
            shown,
            HookNoteContent { entries: &entries, waits: page.items, budget },
            rng,
        )
    }

    /// Waits for workers, and decides again whether to hold the stop each time the wait ends for a
    /// reason other than a new prompt.
    pub(super) fn wait_for_workers(
        &self,
        session_file: &LoadedSessionFile,
        wait: &StopHookWait,
        print: HookPrintFn<'_>,
        rng: &mut impl Random,
    ) {
        let mut session = None;
        while self.wait_for_worker_news(&mut session, session_file, wait) {
            let daemon = super::reconnect(self.place, Instant::now() + CALLS);
            match self.update_turn_and_show_news(daemon, session_file, wait, print, rng) {
                Some(HookNextStep::Done | HookNextStep::Wakes) => return,
                None if wait.time_left().is_zero() => return,
                // The agent's own `workers wait` consumed the news, or the daemon disconnected.
                Some(HookNextStep::Waits(_)) | None => std::thread::sleep(RETRY),
            }
        }
        // Record the end of the turn, unless a later event has already changed the turn state.
        self.update_turn_and_show_news(None, session_file, wait, print, rng);
    }

    /// Blocks until there is news, no worker is left or the wait times out, surviving daemon
    /// restarts. Returns false when the stop no longer matters.
    fn wait_for_worker_news<'s>(
        &self,
        session: &mut Option<HookDaemonSession<'s>>,
        session_file: &'s LoadedSessionFile,
        wait: &StopHookWait,
    ) -> bool {
        let mut last_answer_at = Instant::now();
        let mut last_reconnect_at = Instant::now();
        let connect = || {
            let daemon = super::reconnect(self.place, Instant::now() + CALLS);
            HookDaemonSession::open(
                daemon?,
                session_file,
                &self.registration(session_file, SessionState::Busy)?,
            )
        };
        // Skip the check for a worker: its hook is ended along with its other processes, and may be
        // unable to see the keeper process.
        let is_session_alive =
            || session_file.record.is_worker || session_file.record.server.is_running();

        while is_session_alive()
            && !wait.is_superseded(&read_unlocked(&session_file.shown))
            && last_answer_at.elapsed() < RESTART
        {
            if wait.time_left().is_zero() {
                return true;
            }
            if session.is_none() {
                *session = connect();
            }
            match session.as_mut().map(|session| session.await_news(wait.time_left().min(SLICE))) {
                Some(Ok(WorkerNews::News | WorkerNews::NoWorkers)) => {
                    // After a daemon restart, give the server time to reconnect. If the hook were
                    // the session's only connection, its exit would mark the news as unseen again.
                    std::thread::sleep(last_reconnect_at.saturating_duration_since(Instant::now()));
                    return true;
                }
                Some(Ok(WorkerNews::Prompt)) => return false,
                // A worker's parent may have written meanwhile.
                Some(Ok(WorkerNews::Timeout)) if session_file.record.is_worker => return true,
                Some(Ok(WorkerNews::Timeout)) => {
                    if session
                        .as_mut()
                        .and_then(|session| {
                            session.workers_awaiting_approval(&read_unlocked(&session_file.shown))
                        })
                        .is_some()
                    {
                        return true;
                    }
                    last_answer_at = Instant::now();
                }
                Some(Err(_)) | None => {
                    *session = None;
                    last_reconnect_at = Instant::now() + REJOIN;
                    std::thread::sleep(RETRY);
                }
            }
        }
        false
    }

    /// Whether an entry is a reason not to stop: the answer that a task of this session waits for,
    /// or mail from a sender whom the person chose.
    fn entry_holds_stop(&self, session: &mut HookDaemonSession<'_>, entry: &NewsEntry) -> bool {
        let NewsEntry::Item { item, .. } = entry else { return false };
        if self.options.hold_from.iter().any(|sender| sender.is_sender_of(item)) {
            return true;
        }
        let Some(task_id) = item.task_id else { return false };
        let get_params = Get { key: session.key(), task_id, role: Some(TaskRole::Executor) };
        session.daemon.call::<TaskGet>(&get_params).is_ok_and(|found| {
            found.task.status.state == TaskState::InputRequired && found.task.request_id != item.id
        })
    }
}

impl HookDaemonSession<'_> {
    /// Lists the workers that have begun to wait for approval since the agent was last told, and the latest such time.
    fn workers_awaiting_approval(&mut self, shown: &HookState) -> Option<(Vec<SessionName>, Ms)> {
        let mut activities =
            self.daemon.call::<ActivityList>(&KeyOnly { key: self.key() }).ok()?.activities;
        activities.retain(|_, activity| {
            activity.state == ActivityState::Approval && Some(activity.since) > shown.stuck_since
        });
        let latest_since = activities.values().map(|activity| activity.since).max()?;
        Some((activities.into_keys().collect(), latest_since))
    }

    fn await_news(&mut self, within: Duration) -> Result<WorkerNews, ClientError> {
        self.daemon.set_deadline(Instant::now() + within + CALLS);
        let wait_ms = Count::clamped(u64::try_from(within.as_millis()).unwrap_or(u64::MAX));
        self.daemon.call::<WorkerAwaitNews>(&AwaitNews { key: self.key(), wait_ms })
    }
}

/// Returns the values that match `is_wanted`, or `None` if `may` is false or none match.
fn filter_if_allowed<T: Clone>(
    may: bool,
    all: &[T],
    mut is_wanted: impl FnMut(&T) -> bool,
) -> Option<Vec<T>> {
    let matching_values: Vec<T> =
        all.iter().filter(|value| may && is_wanted(value)).cloned().collect();
    (!matching_values.is_empty()).then_some(matching_values)
}

/// Keeps the end of an answer that is too long for `news.endTurn`, because the conclusion is there.
fn end_of_answer(answer: String) -> String {
    const NOTE: &str = "[Only the end of this text was kept.]\n";
    if utf16_len(&answer) <= LAST_TEXT_UNITS {
        return answer;
    }

    let mut utf16_units = NOTE.len();
    let omitted_prefix = answer.trim_end_matches(|c: char| {
        utf16_units += c.len_utf16();
        utf16_units <= LAST_TEXT_UNITS
    });
    format!("{NOTE}{}", &answer[omitted_prefix.len()..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_answer_keeps_its_end_with_a_note() {
        let longest = "世".repeat(LAST_TEXT_UNITS);
        assert_eq!(end_of_answer(longest.clone()), longest);

        for character in ["x", "世", "👍"] {
            let kept = end_of_answer(character.repeat(LAST_TEXT_UNITS) + "END");
            assert!(kept.starts_with("[Only the end") && kept.ends_with("END"), "{character}");
            assert!(
                (LAST_TEXT_UNITS - 1..=LAST_TEXT_UNITS).contains(&utf16_len(&kept)),
                "{character}"
            );
        }
    }
}
