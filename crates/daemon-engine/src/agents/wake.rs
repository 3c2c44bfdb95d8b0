//! Wakes an agent's client when mail arrives and no connection holds its session.
//! Spec: §8.6, §12 "Wake bridge"
//!
//! This module decides which mail triggers a wake-up, which host (a configured command or an
//! OpenCode service) to call, how many calls run at once, and when to retry. The call is an effect
//! ([`DaemonEffect::Wake`]), and its result is an input ([`DaemonInput::Woken`](crate::DaemonInput::Woken)). The state is in
//! memory, so after a restart mail waits for the client's next read.
//!
//! A command in `config.json` takes precedence over the host that the session named.

mod opencode;

use std::collections::{BTreeMap, VecDeque};

use messaging_core::ids::Ulid;
use messaging_core::presence::Tier;
use messaging_core::time::{Mono, Now};
use messaging_ipc::methods::session::Host;
use messaging_store::{PendingEffects, StoreError, StoreReader};
use serde::Deserialize as _;

use crate::config::DaemonConfig;
use crate::engine::DaemonEngine;
use crate::events::LogEvent;
use crate::store::backlogs;
use crate::store::inbox::{self, InboxRow};
use crate::store::sessions::{self, SessionId, SessionRow};
use crate::turn::ctx::TurnContext;
use crate::turn::input::DaemonEffect;

pub use crate::config::WakeCommand;
pub use crate::turn::input::{WakeAttemptOutcome, WakeHost, WakeId};
pub use opencode::{OpenCodeRegistration, REGISTRATION_BYTES, wake_body, wake_path};

/// Pending wake-ups for clients that are not connected.
#[derive(Debug, Default)]
pub(crate) struct WakeScheduler {
    /// Inbox items that were stored in turns that are not yet committed.
    fresh: Vec<(SessionId, Ulid)>,
    lines: BTreeMap<SessionId, SessionWakeQueue>,
    last_call: u64,
}

/// The pending wake-ups of one session.
#[derive(Debug, Default)]
struct SessionWakeQueue {
    ids: VecDeque<Ulid>,
    call: Option<WakeAttempt>,
    /// The earliest time for this session's next call.
    rest_until: Mono,
    /// The pause after each call for this session, in ms.
    rest_ms: u64,
    /// Whether the last call was a command that may have started an agent.
    may_have_started_agent: bool,
}

#[derive(Debug)]
struct WakeAttempt {
    id: WakeId,
    ids: Vec<Ulid>,
    /// The number of attempts so far.
    tries: usize,
    /// When the next attempt is due. `None` while one is in progress.
    again: Option<Mono>,
}

impl WakeAttempt {
    fn is_under_way(&self) -> bool {
        self.again.is_none()
    }
}

impl WakeScheduler {
    /// Returns when the next call is due.
    pub(crate) fn deadline(&self) -> Option<Mono> {
        if self.calls_in_progress() >= MAX_CALLS {
            // No timer is needed: the end of a call arrives as an input.
            return None;
        }
        self.lines.values().filter_map(SessionWakeQueue::due_at).min()
    }

    /// Lists the sessions whose wake command is running, or whose agent may still be starting.
    pub(crate) fn starting_sessions(&self, now: Mono) -> impl Iterator<Item = SessionId> {
        let is_starting = move |line: &SessionWakeQueue| {
            line.may_have_started_agent && (line.call.is_some() || now < line.rest_until)
        };
        self.lines.iter().filter(move |(_, line)| is_starting(line)).map(|(session, _)| *session)
    }

    fn calls_in_progress(&self) -> usize {
        let calls = self.lines.values().filter_map(|line| line.call.as_ref());
        calls.filter(|call| call.is_under_way()).count()
    }
}

impl SessionWakeQueue {
    fn is_running_call(&self, call: WakeId) -> bool {
        self.call.as_ref().is_some_and(|made| made.id == call && made.is_under_way())
    }

    /// Drops pending wake-ups, because a client has connected or there is no host to call. A
    /// running call finishes, but is not retried.
    fn drop_pending(&mut self) {
        self.ids.clear();
        match &mut self.call {
            Some(call) if call.is_under_way() => call.tries = usize::MAX,
            _ => self.call = None,
        }
    }

    /// Whether this state can be dropped: no items, no call and no remaining pause.
    fn can_be_dropped(&self, now: Mono) -> bool {
        self.ids.is_empty() && self.call.is_none() && self.rest_until <= now
    }

    /// Returns the ids for the due call and its attempt number. Omits items that are no longer
    /// waiting.
    fn next_call(
        &mut self,
        rows: &StoreReader<'_>,
        session: SessionId,
    ) -> Result<Option<(Vec<Ulid>, usize)>, StoreError> {
        let (tried, tries) = match self.call.take() {
            Some(call) => (call.ids, call.tries),
            None => (Vec::new(), 0),
        };
        let mut ids = Vec::new();
        for id in tried {
            if inbox::is_awaiting_handover(rows, session, &id)? {
                ids.push(id);
            }
        }
        while tries == 0
            && ids.len() < MAX_IDS
            && let Some(id) = self.ids.pop_front()
        {
            if inbox::is_awaiting_handover(rows, session, &id)? {
                ids.push(id);
            }
        }
        Ok((!ids.is_empty()).then_some((ids, tries + 1)))
    }

    fn due_at(&self) -> Option<Mono> {
        match &self.call {
            Some(call) => call.again,
            None => (!self.ids.is_empty()).then_some(self.rest_until),
        }
    }
}

/// Schedules a wake-up for after the commit, if the item asks for one and its session has no
/// connected client. Muted senders wake nobody.
pub(crate) fn on_item_arrived(
    engine: &mut DaemonEngine,
    cx: &TurnContext<'_, '_>,
    row: &InboxRow,
    session: &SessionRow,
) -> Result<(), StoreError> {
    // A command that the person configured runs for a session of any tier.
    let wants_wake = row.wake || (row.wake_hint && has_command(&engine.config, session));
    if wants_wake
        && !backlogs::delays(cx.tx, &row.id)?
        && !engine.ipc.is_session_bound(session)
        && host_of(&engine.config, session).is_some()
        && !engine.rules(cx).is_muted(&row.from_person)?
    {
        engine.wakes.fresh.push((session.id, row.id));
    }
    Ok(())
}

/// Handles the end of a wake attempt, and schedules a retry after a transient failure.
pub(crate) fn on_attempt_ended(
    wakes: &mut WakeScheduler,
    cx: &mut TurnContext<'_, '_>,
    call: WakeId,
    end: WakeAttemptOutcome,
) {
    let now = cx.mono();
    let lines = &mut wakes.lines;
    let Some(line) = lines.values_mut().find(|line| line.is_running_call(call)) else { return };
    let Some(mut made) = line.call.take() else { return };
    cx.log(LogEvent::WakeCall { outcome: end.as_str(), ids: made.ids.len() as u64 });
    line.rest_until = now.plus(line.rest_ms);
    line.may_have_started_agent &=
        matches!(end, WakeAttemptOutcome::Done | WakeAttemptOutcome::Killed);
    if end.is_transient()
        && let Some(wait) = RETRIES_MS.get(made.tries.saturating_sub(1))
    {
        made.again = Some(now.plus(*wait));
        line.call = Some(made);
    }
}

/// Queues the committed wake-ups after a turn, and emits the calls that are due.
pub(crate) fn dispatch_due_wakes(
    engine: &mut DaemonEngine,
    rows: &StoreReader<'_>,
    now: Now,
    committed: bool,
    out: &mut PendingEffects<DaemonEffect>,
) {
    let new_wakes = std::mem::take(&mut engine.wakes.fresh);
    if committed {
        for (session, id) in new_wakes {
            let line = engine.wakes.lines.entry(session).or_default();
            // Items that do not fit wait until the client next reads its inbox.
            if line.ids.len() < MAX_WAITING {
                line.ids.push_back(id);
            }
        }
    }

    if engine.wakes.lines.is_empty() || engine.is_stopping() {
        return;
    }
    let sessions: Vec<SessionId> = engine.wakes.lines.keys().copied().collect();
    for session in sessions {
        // If the database cannot be read, the next turn handles the error.
        let Ok(row) = sessions::get(rows, session) else { return };
        let host = row
            .filter(|row| row.closed_at.is_none() && !engine.ipc.is_session_bound(row))
            .and_then(|row| host_of(&engine.config, &row));
        let has_free_slot = engine.wakes.calls_in_progress() < MAX_CALLS;
        let Some(line) = engine.wakes.lines.get_mut(&session) else { continue };
        let Some(host) = host else {
            line.drop_pending();
            continue;
        };

        if !has_free_slot || line.due_at().is_none_or(|due| due > now.mono) {
            continue;
        }
        let Ok(next_call) = line.next_call(rows, session) else { return };
        if let Some((ids, tries)) = next_call {
            engine.wakes.last_call += 1;
            let id = WakeId(engine.wakes.last_call);
            let is_command = matches!(host, WakeHost::Command { .. });
            line.may_have_started_agent = is_command;
            line.rest_ms = if is_command { COMMAND_REST_MS } else { 0 };
            line.call = Some(WakeAttempt { id, ids: ids.clone(), tries, again: None });
            out.push(DaemonEffect::Wake { call: id, host, ids });
        }
    }

    engine.wakes.lines.retain(|_, line| !line.can_be_dropped(now.mono));
}

/// Whether a sender's request to wake the session would have an effect. Presence publishes this
/// value.
pub(crate) fn can_wake(config: &DaemonConfig, row: &SessionRow) -> bool {
    let is_push = row.tier == Tier::Push;
    match row.kept_at {
        None => is_push,
        Some(_) => {
            has_command(config, row) || (is_push && row.host.is_some() && config.wake_bridge)
        }
    }
}

fn has_command(config: &DaemonConfig, row: &SessionRow) -> bool {
    !row.is_cli() && !row.is_dormant && config.wake_commands.contains_key(&row.name)
}

/// Returns the command configured for the session, else the host that the session named.
fn host_of(config: &DaemonConfig, row: &SessionRow) -> Option<WakeHost> {
    if row.is_dormant {
        return None;
    }
    if let Some(command) = config.wake_commands.get(&row.name) {
        // Default to the session's folder, because only a client that starts there gets the
        // session's mail.
        let folder = command.folder.clone().or_else(|| row.folder.clone());
        let command = WakeCommand { argv: command.argv.clone(), folder };
        return Some(WakeHost::Command { session: row.name.clone(), command });
    }
    if !config.wake_bridge {
        return None;
    }
    let host = Host::deserialize(row.host.as_ref()?).ok()?;
    Some(WakeHost::Opencode {
        pid: host.pid,
        location: host.location.as_str().to_owned(),
        session_id: host.session_id.as_str().to_owned(),
    })
}

/// The maximum number of concurrent calls. Spec: §8.6
const MAX_CALLS: usize = 4;
/// The maximum number of items in one call. Spec: §8.6
const MAX_IDS: usize = 16;
/// The maximum number of items queued for one session.
const MAX_WAITING: usize = 1_000;
/// The delays before the second, third and fourth attempts. Spec: §8.6
const RETRIES_MS: [u64; 3] = [1_000, 2_000, 4_000];
/// The pause after a command, so that a client that starts slowly is not started twice.
const COMMAND_REST_MS: u64 = 60_000;
