//! Answers `news.wait` when an idle session has an approved request, an answer that it asked for, or news from its own person or
//! a trusted person.
//! Spec: §11 "Clients", "Peer turns"
//!
//! A waiter is an open `news.wait` call, and a session has at most one. Waiters and the limit on
//! wakes (the wake budget) are in memory only.

use std::collections::{BTreeMap, BTreeSet};

use messaging_core::consent::ConsentClass;
use messaging_core::ids::PersonId;
use messaging_core::presence::Activity;
use messaging_core::time::Mono;
use messaging_core::window::Windows;
use messaging_ipc::methods::held::HeldOutcome;
use messaging_ipc::methods::news::{NewsEntry, Waited};
use messaging_store::StoreError;

use crate::agents::unapproved;
use crate::agents::windows::{self, WindowAbilities};
use crate::clients::ipc::ReplyHandle;
use crate::engine::DaemonEngine;
use crate::store::mail_copies;
use crate::store::news::{self, NewsRowKind};
use crate::store::sessions::{self, SessionId};
use crate::store::{awaited, held_sends, inbox};
use crate::turn::calls::CallKey;
use crate::turn::ctx::TurnContext;
use crate::turn::input::ConnId;

/// The open `news.wait` calls, and how often each session was woken.
#[derive(Debug)]
pub(crate) struct NewsWaiters {
    by_session: BTreeMap<SessionId, NewsWaiter>,
    /// The sessions for which a waiter is starting a turn, each with the deadline for that start.
    /// The turn's prompt shows all the session's mail.
    waking: BTreeMap<SessionId, Mono>,
    /// Recent wakes per session. Wakes for peer turns (`true` in the key) are counted separately,
    /// so that a guarded person cannot use up the budget for normal wakes.
    budget: Windows<(SessionId, bool)>,
    /// The wakes of the open batch.
    uncharged: Vec<(SessionId, bool)>,
    /// The live sessions whose latest waiter starts peer turns, also between two of its calls.
    with_peer_turns: BTreeSet<SessionId>,
    /// Until when each session's new waiter is not woken, because the last conversation's waiter has been.
    wake_pauses: BTreeMap<SessionId, Mono>,
}

#[derive(Debug)]
struct NewsWaiter {
    reply: ReplyHandle,
    peer_turns: bool,
    abilities: WindowAbilities,
    reach: WakingSenders,
    /// When an exhausted budget next allows a wake, or the window may have something to show.
    retry: Option<Mono>,
    /// Whether it was there before its session's entry in `wake_pauses`.
    ignores_pause: bool,
}

/// The senders whose mail would wake a session now.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct WakingSenders {
    /// The session's own person, and trusted persons.
    pub(crate) trusted: bool,
    /// Guarded persons, in a peer turn.
    pub(crate) guarded: bool,
}

impl Default for NewsWaiters {
    fn default() -> Self {
        Self {
            by_session: BTreeMap::new(),
            waking: BTreeMap::new(),
            uncharged: Vec::new(),
            with_peer_turns: BTreeSet::new(),
            wake_pauses: BTreeMap::new(),
            budget: Windows::new(WAKES, WITHIN_MS),
        }
    }
}

impl NewsWaiters {
    /// Lets only the session's present waiter wake it, until that turn has begun. After `/clear`, the harness starts
    /// another waiter, whose wake for the same requests would start an empty turn.
    pub(crate) fn wake_only_once(&mut self, session: SessionId, now: Mono) {
        if let Some(waiter) = self.by_session.get_mut(&session) {
            waiter.ignores_pause = true;
            self.wake_pauses.insert(session, now.plus(WAKING_MS));
        }
    }

    /// Registers a call as the session's waiter, and ends the previous waiter.
    pub(crate) fn add(
        &mut self,
        cx: &mut TurnContext<'_, '_>,
        session: SessionId,
        reply: ReplyHandle,
        peer_turns: bool,
        abilities: WindowAbilities,
    ) {
        let waiter = NewsWaiter {
            reply,
            peer_turns,
            abilities,
            reach: WakingSenders::default(),
            retry: None,
            ignores_pause: false,
        };
        self.dismiss(cx, session);
        self.by_session.insert(session, waiter);
        if peer_turns {
            self.with_peer_turns.insert(session);
        } else {
            self.with_peer_turns.remove(&session);
        }
        cx.mark_session_changed(session);
    }

    /// Ends the session's waiter. Returns whether there was one.
    pub(crate) fn dismiss(&mut self, cx: &mut TurnContext<'_, '_>, session: SessionId) -> bool {
        self.waking.remove(&session);
        let old = self.by_session.remove(&session);
        old.inspect(|old| old.reply.send_result(cx, &Waited::Replaced { show: None })).is_some()
    }

    /// Resets a session's wake budget. Returns whether that changed which senders can wake the
    /// session.
    pub(crate) fn reset_wake_budget(&mut self, session: SessionId, now: Mono) -> bool {
        self.budget.reset(&(session, false));
        self.refresh_waking_senders(session, now)
    }

    /// Returns for how many ms a session's budget allows no wake.
    pub(crate) fn pause_ms(&self, session: SessionId, now: Mono) -> u64 {
        self.budget.wait(&(session, false), now)
    }

    /// Returns the number of sessions that have a waiter.
    pub(crate) fn len(&self) -> usize {
        self.by_session.len()
    }

    /// Whether the session has a waiter.
    pub(crate) fn has_waiter(&self, session: SessionId) -> bool {
        self.by_session.contains_key(&session)
    }

    /// Whether the session's client starts a separate turn for a guarded person's request.
    pub(crate) fn has_peer_turns(&self, session: SessionId) -> bool {
        self.with_peer_turns.contains(&session)
    }

    /// Returns the senders whose mail would wake the session now.
    pub(crate) fn waking_senders(&self, session: SessionId) -> WakingSenders {
        let waking = WakingSenders { trusted: self.waking.contains_key(&session), guarded: false };
        self.by_session.get(&session).map_or(waking, |waiter| waiter.reach)
    }

    /// Whether the session's waiter is starting a turn.
    pub(crate) fn is_waking(&self, session: SessionId) -> bool {
        self.waking.contains_key(&session)
    }

    /// Notes that the session's waiter is starting a turn.
    pub(crate) fn begin_wake(&mut self, session: SessionId, now: Mono) {
        self.waking.insert(session, now.plus(WAKING_MS));
    }

    /// Drops the waiters of a closed connection. Returns whether there were any.
    pub(crate) fn on_connection_closed(&mut self, conn: ConnId) -> bool {
        let previous_count = self.by_session.len();
        self.by_session.retain(|_, waiter| waiter.reply.conn != conn);
        self.by_session.len() < previous_count
    }

    /// Drops the waiter of a call that was already answered with an `internal` error.
    pub(crate) fn drop_failed_call(&mut self, call: &CallKey) {
        self.by_session.retain(|_, waiter| !waiter.reply.is_for_call(call));
    }

    /// Charges nothing for the wakes that a failed write has lost.
    pub(crate) fn store_failed(&mut self) {
        self.uncharged.clear();
    }

    pub(crate) fn on_committed(&mut self, now: Mono) {
        for key in self.uncharged.drain(..) {
            // Cannot fail: `reach` showed that the budget allows a wake.
            let _ = self.budget.take(key, now);
        }
    }

    /// Returns the earliest time at which an exhausted budget allows a wake or a started wake times
    /// out.
    pub(crate) fn deadline(&self) -> Option<Mono> {
        self.by_session
            .values()
            .filter_map(|waiter| waiter.retry)
            .chain(self.waking.values().copied())
            .min()
    }

    /// Recomputes which senders can wake the session, given its remaining wake budget. Returns
    /// whether that changed.
    fn refresh_waking_senders(&mut self, session: SessionId, now: Mono) -> bool {
        let Some(waiter) = self.by_session.get_mut(&session) else { return false };
        let trusted_wait_ms = self.budget.wait(&(session, false), now);
        let guarded_wait_ms = waiter.peer_turns.then(|| self.budget.wait(&(session, true), now));
        waiter.retry = guarded_wait_ms
            .into_iter()
            .chain([trusted_wait_ms])
            .filter(|ms| *ms > 0)
            .min()
            .map(|ms| now.plus(ms));
        let waking_senders =
            WakingSenders { trusted: trusted_wait_ms == 0, guarded: guarded_wait_ms == Some(0) };
        std::mem::replace(&mut waiter.reach, waking_senders) != waking_senders
    }
}

/// Checks the waiters of sessions that this input changed, and waiters whose budget allows a wake
/// again.
pub(crate) fn run_due(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    let now = cx.mono();
    let mut changed_sessions = cx.take_changed_sessions();
    for &session in &changed_sessions {
        if (engine.waiters.has_peer_turns(session) || engine.windows.is_tracking(session))
            && sessions::get(cx.tx, session)?
                .is_none_or(|row| row.kept_at.or(row.closed_at).is_some())
        {
            engine.waiters.with_peer_turns.remove(&session);
            engine.windows.remove_session(session);
        }
        unapproved::notify_person(engine, cx, session)?;
    }
    if let Some(window) = engine.windows.last_used() {
        for session in changed_sessions.clone() {
            let is_shown_there =
                sessions::get(cx.tx, session)?.as_ref().is_some_and(windows::lacks_window);
            changed_sessions.extend(is_shown_there.then_some(window));
        }
    }

    for (session, until) in engine.waiters.waking.clone() {
        let has_turn_begun = || {
            Ok::<_, StoreError>(
                sessions::get(cx.tx, session)?.is_none_or(|row| row.state == Activity::Busy),
            )
        };
        if until <= now || (changed_sessions.contains(&session) && has_turn_begun()?) {
            engine.waiters.waking.remove(&session);
            engine.presence.mark_changed();
        }
    }
    for (session, until) in engine.waiters.wake_pauses.clone() {
        if until <= now
            || sessions::get(cx.tx, session)?.is_none_or(|row| row.state == Activity::Busy)
        {
            engine.waiters.wake_pauses.remove(&session);
        }
    }
    let due_sessions = engine.waiters.by_session.iter().filter(|(session, waiter)| {
        changed_sessions.contains(session) || waiter.retry.is_some_and(|at| at <= now)
    });
    for session in due_sessions.map(|(session, _)| *session).collect::<Vec<_>>() {
        if engine.waiters.refresh_waking_senders(session, now) {
            engine.presence.mark_changed();
        }
        if let Some(&until) = engine.waiters.wake_pauses.get(&session)
            && let Some(waiter) = engine.waiters.by_session.get_mut(&session)
            && !waiter.ignores_pause
        {
            waiter.retry = Some(until);
            continue;
        }
        let Some(outcome) = waiter_response(engine, cx, session)? else {
            answer_for_window(engine, cx, session)?;
            continue;
        };
        if let Waited::Wake { peer } = &outcome {
            engine.waiters.uncharged.push((session, peer.is_some()));
        }
        if outcome == (Waited::Wake { peer: None }) {
            engine.waiters.begin_wake(session, now);
        }
        if let Some(waiter) = engine.waiters.by_session.remove(&session) {
            waiter.reply.send_result(cx, &outcome);
        }
        engine.presence.mark_changed();
    }
    Ok(())
}

/// Ends a waiter whose window has a line or a form to show. That costs no wake.
fn answer_for_window(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    session: SessionId,
) -> Result<(), StoreError> {
    let abilities = engine.waiters.by_session.get(&session).map(|waiter| waiter.abilities);
    let Some((abilities, row)) = abilities.zip(sessions::get(cx.tx, session)?) else {
        return Ok(());
    };

    if let Some(display) = windows::take_due_display(engine, cx, &row, abilities)?
        && let Some(waiter) = engine.waiters.by_session.remove(&session)
    {
        waiter.reply.send_result(cx, &Waited::Replaced { show: Some(display) });
        // The next waiter comes at once, so senders are still told that mail wakes the agent.
        if waiter.reach.trusted {
            engine.waiters.begin_wake(session, cx.mono());
        }
    } else if let Some(waiter) = engine.waiters.by_session.get_mut(&session) {
        let next_check = engine.windows.next_check(session, cx.mono());
        waiter.retry = waiter.retry.into_iter().chain(next_check).min();
    }
    Ok(())
}

/// Returns the response for a session's waiter, or `None` if it should keep waiting.
fn waiter_response(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    session: SessionId,
) -> Result<Option<Waited>, StoreError> {
    let row = sessions::get(cx.tx, session)?;
    let Some(row) = row.filter(|row| row.kept_at.is_none() && row.closed_at.is_none()) else {
        return Ok(Some(Waited::Gone));
    };
    if engine.link.holds_news() {
        return Ok(None);
    }
    let waking_senders = engine.waiters.waking_senders(session);
    if waking_senders.trusted && row.state == Activity::Idle {
        let has_peer_turns =
            engine.waiters.by_session.get(&session).is_some_and(|waiter| waiter.peer_turns);
        let mut waking_persons =
            inbox::waking_senders(cx.tx, session, has_peer_turns.then_some(false))?;
        waking_persons.extend(other_waking_persons(engine, cx, session)?);
        if first_unmuted(engine, cx, waking_persons)?.is_some() {
            return Ok(Some(Waited::Wake { peer: None }));
        }
    }
    if !waking_senders.guarded {
        return Ok(None);
    }
    let peer = first_unmuted(engine, cx, inbox::waking_senders(cx.tx, session, Some(true))?)?;
    Ok(peer.map(|peer| Waited::Wake { peer: Some(peer) }))
}

/// Lists the persons who changed a task of the session or refused its mail. A guarded person counts
/// only if the agent asked for that.
fn other_waking_persons(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    session: SessionId,
) -> Result<Vec<PersonId>, StoreError> {
    let mut waking_persons = Vec::new();
    for row in
        news::pending_entries(cx.tx, session)?.iter().filter(|row| row.kind != NewsRowKind::Line)
    {
        let (person, class, is_awaited) = match super::entry_from_row(engine, cx, row)? {
            Some(NewsEntry::Task { task, consent, .. }) => {
                let is_repeated = !task.status.state.is_terminal()
                    && awaited::has_repeated_question(cx.tx, session, &task.id)?;
                (task.peer.person, consent, row.kind == NewsRowKind::Requested && !is_repeated)
            }
            Some(NewsEntry::Files { .. }) => {
                waking_persons.extend(engine.own_device().map(|own| own.person.clone()));
                continue;
            }
            // An agent that waits for an answer has to learn that none will come.
            Some(NewsEntry::Reviewed {
                id,
                outcome: HeldOutcome::Discarded | HeldOutcome::Expired,
                ..
            }) => {
                if held_sends::record(cx.tx, &id)?.is_some_and(|held| held.summary.asks) {
                    waking_persons.extend(engine.own_device().map(|own| own.person.clone()));
                }
                continue;
            }
            _ => {
                let Some(sent_row) = mail_copies::message(cx.tx, &row.id)? else { continue };
                if row.kind != NewsRowKind::Undelivered {
                    continue;
                }
                let class = engine.rules(cx).class_of(&sent_row.to_person)?;
                (sent_row.to_person, class, awaited::expects_reply(cx.tx, &sent_row.id)?)
            }
        };
        if is_awaited || class != ConsentClass::Guarded {
            waking_persons.push(person);
        }
    }
    Ok(waking_persons)
}

fn first_unmuted(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    persons: Vec<PersonId>,
) -> Result<Option<PersonId>, StoreError> {
    for person in persons {
        if !engine.rules(cx).is_muted(&person)? {
            return Ok(Some(person));
        }
    }
    Ok(None)
}

/// How long a wake may take to start its turn.
const WAKING_MS: u64 = 6_000;
/// The wake budget: this many wakes of one session within [`WITHIN_MS`].
const WAKES: usize = 10;
const WITHIN_MS: u64 = 600_000;
