//! Handles the events of a turn: updates its state, reports to the daemon, and shows the agent its news.
//! Spec: §11 "After-tool delivery"

use std::time::{Duration, Instant};

use messaging_client::blocking::Blocking;
use messaging_client::{ClientError, Socket};
use messaging_core::json::utf16_cut;
use messaging_core::random::Random;
use messaging_ipc::call::{NewsSettle, SessionTurn, SessionUpdate};
use messaging_ipc::hello::Mismatch;
use messaging_ipc::methods::news::SettleNews;
use messaging_ipc::methods::peek::{PostTurn, TURN_UNITS};
use messaging_ipc::methods::session::Update;
use messaging_ipc::scalars::{Nullable, Printable, Str};
use messaging_ipc::shapes::TurnRole;
use messaging_runtime::clock;
use messaging_runtime::log::diagnostics::LogFailure as _;

use super::session::HookDaemonSession;
use super::stop::{HookNextStep, StopHookWait};
use super::{CALLS, CONNECT_TIMEOUT, HookHandler, HookPrintFn, direct, session_state, window};
use crate::hook_state::{BlockedStopCounts, HookState, LockedHookState};
use crate::input::{HookEvent, HookEventKind};
use crate::session_facts::SessionFacts;
use crate::session_file::LoadedSessionFile;
use crate::table::codex;
use crate::teams::conversation_start;
use crate::turn::{HookTurnStep, NewsDeliveryProof};
use crate::{approval, provider, wake};

/// How long the end of a turn waits for a slow daemon. No later event repeats it, so giving up loses the turn's answer.
const TURN_END_CALLS: Duration = Duration::from_secs(4);

impl HookHandler<'_> {
    /// Updates the turn state, and shows the agent its news.
    pub(super) fn handle_news_event(
        &self,
        find: impl FnOnce() -> Option<LoadedSessionFile>,
        print: HookPrintFn<'_>,
        rng: &mut impl Random,
    ) {
        let max_wait = Duration::from_secs(self.harness.row().hooks.max_wait_seconds.into());
        let wait_until = Instant::now() + self.options.wait_workers.min(max_wait);
        let connect_deadline =
            Instant::now() + if self.ends_turn() { TURN_END_CALLS } else { CONNECT_TIMEOUT };
        let daemon = Blocking::connect(self.place, Socket::Agent, connect_deadline);
        if let Some(notice) =
            daemon.as_ref().err().and_then(|error| self.daemon_down_notice(error, connect_deadline))
        {
            print(&self.harness.context_output(&self.event, notice));
            return;
        }
        let Some(session_file) = find() else { return };
        // Whatever fails from here on, the next event tries again.
        if self.event.kind == HookEventKind::End {
            return direct::close_conversation(self.place, daemon.ok(), &session_file);
        }

        let mut daemon = daemon.ok();
        let lines = self.take_lines(daemon.as_mut(), &session_file);
        let mut next_step = None;
        window::with_lines(&lines, print, |print| {
            let wait = StopHookWait { until: wait_until, since: None };
            next_step = self.update_turn_and_show_news(daemon, &session_file, &wait, print, rng);
            if let Some(HookNextStep::Waits(since)) = &next_step {
                let wait = StopHookWait { since: Some(since.clone()), ..wait };
                self.wait_for_workers(&session_file, &wait, print, rng);
            }
        });

        if let Some(command) =
            self.ends_turn().then(|| self.queue_waiter_command(&session_file)).flatten()
        {
            codex::waiter::start(command, self.place, &session_file);
        } else if let Some(HookNextStep::Wakes) = next_step {
            // The waiter that this wakes then finds the stored reminder.
            wake::stop_waiter(self.place, &session_file, true);
        }
    }

    /// Updates the turn state, even without a daemon, and shows the agent its news.
    pub(super) fn update_turn_and_show_news(
        &self,
        daemon: Option<Blocking>,
        session_file: &LoadedSessionFile,
        wait: &StopHookWait,
        print: HookPrintFn<'_>,
        rng: &mut impl Random,
    ) -> Option<HookNextStep> {
        let event = &self.event;
        let deadline = Instant::now() + if self.ends_turn() { TURN_END_CALLS } else { CALLS };
        let mut locked_state = LockedHookState::open_by(&session_file.shown, deadline)?;
        if wait.is_superseded(&locked_state.shown) {
            return Some(HookNextStep::Done);
        }

        let previous_state = locked_state.shown.clone();
        let hook_state = &mut locked_state.shown;
        let step = self.advance_turn(hook_state);

        let may_hold = step.shows && matches!(event.kind, HookEventKind::Stop { .. });
        let state = match event.kind {
            // A start event in the middle of a turn comes from a context compaction.
            _ if event.peer.is_some() || matches!(event.kind, HookEventKind::Start { .. }) => {
                session_state(hook_state.turn.is_running())
            }
            // Keep the agent busy while this hook may still block the stop. Otherwise the waiter
            // would also wake it.
            _ => session_state(!self.ends_turn() || (may_hold && !event.is_late)),
        };

        let daemon_outcome = daemon.and_then(|mut daemon| {
            daemon.set_deadline(deadline);
            if hook_state.was_cleared {
                hook_state.was_cleared = !direct::report_cleared(&mut daemon, session_file);
            }
            let mut registration = self.registration(session_file, state)?;
            registration.forked =
                matches!(event.kind, HookEventKind::Start { .. } | HookEventKind::Prompt(_))
                    && self.is_fork();
            registration.conversation =
                hook_state.conversation.as_deref().and_then(|id| Printable::parse(id).ok());
            registration.began_in = (hook_state.conversation.as_deref())
                .and_then(|id| conversation_start::find(self.place, id));
            let mut session = HookDaemonSession::open(daemon, session_file, &registration)?;
            SessionFacts::of(self.place, &session_file.record).set_name(&session.registered.name);
            let is_mid_turn =
                matches!(event.kind, HookEventKind::Tool { .. } | HookEventKind::Batch { .. });
            provider::window::record_in_hook(session_file, &session.registered.name, is_mid_turn);
            self.settle_pending_delivery(&mut session, step.proof, hook_state)?;
            self.report_activity(&mut session, hook_state, rng);
            if wait.since.is_none() || event.is_late {
                self.post_turn_text(&mut session);
            }
            if event.failure.is_some() {
                self.report_turn_end(&mut session, hook_state);
            }

            if event.kind == HookEventKind::BeforeStop {
                return self.announce_stop_hold(&mut session, hook_state, wait, print);
            }
            if !step.shows && !step.seals {
                return Some(HookNextStep::Done);
            }

            let page = self.fetch_news(&mut session)?;
            if may_hold {
                return self.handle_stop(&mut session, hook_state, page, wait, print, rng);
            }
            let news_mark = if step.shows {
                self.print_news(&mut session, hook_state, page, print, rng)?
            } else {
                page.mark
            };
            if step.seals {
                self.turn_state(hook_state).seal_pending_deliveries(self.harness, event, news_mark);
            }
            Some(HookNextStep::Done)
        });

        if event.is_late && daemon_outcome.is_none() {
            // The turn stays unfinished, so that the caller tries again.
            return None;
        }

        locked_state.shown.peers.retain(|_, turn| turn.is_unfinished());
        if locked_state.shown != previous_state
            && locked_state.save().ok_or_log("save the hook's state").is_none()
        {
            return Some(HookNextStep::Done);
        }
        daemon_outcome
    }

    /// Records the event in the hook's own state, and returns what it means for the turn.
    fn advance_turn(&self, shown: &mut HookState) -> HookTurnStep {
        let event = &self.event;
        let is_other_conversation =
            |known: &String| event.names_conversation && *known != event.conversation;
        if shown.conversation.as_ref().is_none_or(is_other_conversation) {
            shown.begin_conversation(&event.conversation);
        }
        if event.kind.is_human_prompt() {
            shown.holds = 0;
            shown.stops = BlockedStopCounts::default();
        }

        let step = self.turn_state(shown).apply_event(self.harness, event);
        if event.peer.is_none() {
            if matches!(event.kind, HookEventKind::Prompt(_))
                && step.proof != NewsDeliveryProof::None
            {
                shown.unreported_interruption.get_or_insert(step.proof);
            }
            if self.harness.row().hooks.woken_answer.is_some() {
                shown.turn.track_wake(event, clock::wall());
            }
            shown.record_event(event, step.proof);
            approval::expire_tickets(&mut shown.tickets, &event.kind);
        }
        if matches!(event.kind, HookEventKind::Stop { .. }) {
            shown.set_background(&event.background, clock::wall());
        }
        step
    }

    /// Tells the daemon whether the event proves that earlier news reached the model or was lost,
    /// and whether the person acted.
    fn settle_pending_delivery(
        &self,
        session: &mut HookDaemonSession<'_>,
        proof: NewsDeliveryProof,
        shown: &mut HookState,
    ) -> Option<()> {
        let key = session.key();
        let peer = self.event.peer.clone();
        if self.event.kind.is_human_prompt() && peer.is_none() && !shown.is_scheduled(&self.event) {
            // This empty update tells the daemon that the person acted, which resets the loop
            // guard's budget.
            let repo = Nullable::Absent;
            let branch = Nullable::Absent;
            let doing = Nullable::Absent;
            let update = Update { key: key.clone(), state: None, tier: None, repo, branch, doing };
            session.daemon.call::<SessionUpdate>(&update).ok()?;
        }

        let mut settle = |proof, peer, interrupted| {
            let (sent, up_to) = match proof {
                NewsDeliveryProof::None => return Some(()),
                NewsDeliveryProof::Sent(up_to) => (true, up_to),
                NewsDeliveryProof::Lost => (false, None),
            };
            let params = SettleNews { key: key.clone(), sent, up_to, peer, interrupted };
            session.daemon.call::<NewsSettle>(&params).ok().map(drop)
        };
        if let Some(proof) = shown.unreported_interruption {
            settle(proof, None, true)?;
            shown.unreported_interruption = None;
        }
        match self.event.kind {
            _ if peer.is_some() => settle(proof, peer, false),
            // Its proof was the interruption.
            HookEventKind::Prompt(_) => Some(()),
            // A prompt that waited in the harness's queue has had its turn before the reminder's.
            HookEventKind::Stop { .. } => settle(proof, None, shown.reminder.is_some()),
            _ => settle(proof, None, false),
        }
    }

    /// Sends the daemon the person's prompt or the model's last answer, if the session allows
    /// peeking at its conversation.
    fn post_turn_text(&self, session: &mut HookDaemonSession<'_>) {
        let HookEvent { kind, answer, peer, .. } = &self.event;
        let (role, text) = match (kind, answer) {
            _ if !session.registered.peek || peer.is_some() => return,
            (HookEventKind::Prompt(prompt), _) if kind.is_human_prompt() => {
                (TurnRole::User, prompt)
            }
            (HookEventKind::Stop { .. }, Some(answer)) => (TurnRole::Assistant, answer),
            _ => return,
        };
        // The daemon has a worker's first prompt already, and drops an exact repeat.
        let is_briefing = role == TurnRole::User && session.session_file.record.is_worker;
        let text_without_briefing =
            if is_briefing { crate::session_file::worker::strip_briefing(text) } else { None };
        let text = text_without_briefing.as_ref().unwrap_or(text);
        let Ok(text) = Str::new(utf16_cut(text, TURN_UNITS)) else { return };
        // Ignore a failure: it only leaves a gap in what peeking shows, and must not block the
        // news.
        let _ = session.daemon.call::<SessionTurn>(&PostTurn { key: session.key(), role, text });
    }

    /// Returns the notice that the daemon is not running, or is another version. It is shown only once, when a new
    /// conversation starts.
    fn daemon_down_notice(&self, error: &ClientError, until: Instant) -> Option<&'static str> {
        let is_fresh_start = self.event.kind == HookEventKind::Start { afresh: true };
        if is_fresh_start && matches!(error, ClientError::Mismatch(Mismatch::Release { .. })) {
            return Some(
                "Messaging's daemon is another version, so nobody can reach you. Ask your person to run `messaging status`.",
            );
        }
        let is_down = matches!(error, ClientError::Unavailable(_)) && Instant::now() < until;
        // Stay silent if no daemon ever ran in this home, because the person does not use
        // messaging.
        (is_fresh_start && is_down && self.place.folder().exists()).then_some(
            "Messaging is set up but its daemon is not running, so nobody can reach you. Your \
             person can start it with `messaging daemon start`.",
        )
    }
}
