//! Tracks each agent's current activity, in memory only.
//! Spec: §11 "Activity and approvals"

use std::collections::BTreeMap;

use messaging_core::ids::Ulid;
use messaging_core::peer_text::{PeerText, one_line};
use messaging_core::secrets;
use messaging_core::time::Ms;
use messaging_ipc::methods::activity::Digest;
use messaging_ipc::shapes::{Activity, ActivityState, TmuxPane};

use crate::store::sessions::SessionId;

/// The activity of the sessions whose hooks have run.
#[derive(Debug, Default)]
pub(crate) struct ActivityTracker {
    sessions: BTreeMap<SessionId, SessionActivityEntry>,
    /// The task on which each session reported progress with its latest tool call.
    progress: BTreeMap<SessionId, Ulid>,
    /// The answer of each worker whose last turn left background commands running.
    answers: BTreeMap<SessionId, PeerText>,
    /// Incremented on each change, so that watchers are notified.
    version: u64,
}

#[derive(Debug)]
struct SessionActivityEntry {
    is_working: bool,
    since: Ms,
    /// The tool that started last, until it ends.
    call: Option<ToolCall>,
    pane: Option<TmuxPane>,
}

/// A tool call, as lists show it.
#[derive(Clone, Debug)]
pub(crate) struct ToolCall {
    pub(crate) tool: PeerText,
    pub(crate) detail: PeerText,
    pub(crate) digest: Option<Digest>,
}

impl ToolCall {
    /// Creates a call with control characters escaped. Interpreting them, as is done for a
    /// command's output, would let a carriage return hide the start of the command line.
    pub(crate) fn new(tool: &str, detail: &str, digest: Option<Digest>) -> Self {
        Self { tool: tool.into(), detail: one_line(&secrets::redact(detail), 300).into(), digest }
    }

    /// Builds the activity of an agent that is making this call.
    pub(crate) fn activity(&self, state: ActivityState, since: Ms) -> Activity {
        let detail = Some(self.detail.clone()).filter(|detail| !detail.is_empty());
        Activity { state, since, tool: Some(self.tool.clone()), detail }
    }
}

impl ActivityTracker {
    pub(crate) const fn version(&self) -> u64 {
        self.version
    }

    /// Records whether a turn is running.
    pub(crate) fn set_working(&mut self, session: SessionId, is_working: bool, now: Ms) {
        let old = self.sessions.get_mut(&session);
        if old.as_ref().is_none_or(|old| old.is_working != is_working) {
            if is_working {
                self.answers.remove(&session);
            }
            let pane = old.and_then(|old| old.pane.take());
            self.progress.remove(&session);
            self.sessions
                .insert(session, SessionActivityEntry { is_working, since: now, call: None, pane });
            self.version += 1;
        }
    }

    /// Records the start or the end of a turn.
    pub(crate) fn record_turn(&mut self, session: SessionId, pane: Option<TmuxPane>) {
        if let Some(entry) = self.sessions.get_mut(&session) {
            entry.call = None;
            entry.pane = pane.or(entry.pane.take());
            self.version += 1;
        }
    }

    pub(crate) fn on_tool_started(&mut self, session: SessionId, call: ToolCall, now: Ms) {
        self.progress.remove(&session);
        let working_entry =
            SessionActivityEntry { is_working: true, since: now, call: None, pane: None };
        self.sessions.entry(session).or_insert(working_entry).call = Some(call);
        self.version += 1;
    }

    pub(crate) fn on_tool_ended(&mut self, session: SessionId, digest: &Digest) {
        let entry = self.sessions.get_mut(&session);
        if entry
            .and_then(|entry| entry.call.take_if(|call| call.digest.as_ref() == Some(digest)))
            .is_some()
        {
            self.version += 1;
        }
    }

    /// Resets the start time of a session's state, because a permission prompt interrupted that
    /// state.
    pub(crate) fn restart_state_timer(&mut self, session: SessionId, now: Ms) {
        self.sessions.entry(session).and_modify(|entry| entry.since = now);
    }

    pub(crate) fn remove_session(&mut self, session: SessionId) {
        self.sessions.remove(&session);
        self.answers.remove(&session);
        self.progress.remove(&session);
    }

    /// Records the answer of a worker's turn, or `None` if no background command outlives the turn.
    pub(crate) fn set_answer(&mut self, worker: SessionId, answer: Option<PeerText>) {
        self.answers.remove(&worker);
        self.answers.extend(answer.map(|answer| (worker, answer)));
    }

    /// Returns the answer of a worker that only background commands keep running.
    pub(crate) fn pending_worker_answer(&self, worker: SessionId) -> Option<PeerText> {
        self.sessions.get(&worker).filter(|entry| !entry.is_working)?;
        self.answers.get(&worker).cloned()
    }

    pub(crate) fn record_progress_report(&mut self, session: SessionId, task: Ulid) {
        self.progress.insert(session, task);
    }

    /// Returns the task on which a session has just reported progress.
    pub(crate) fn last_progress_task(&self, session: SessionId) -> Option<Ulid> {
        self.progress.get(&session).copied()
    }

    pub(crate) fn activity_of(&self, session: SessionId) -> Option<Activity> {
        let SessionActivityEntry { is_working, since, call, .. } = self.sessions.get(&session)?;
        let state = if *is_working { ActivityState::Working } else { ActivityState::Idle };
        let activity_without_tool = Activity { state, since: *since, tool: None, detail: None };
        Some(call.as_ref().map_or(activity_without_tool, |call| call.activity(state, *since)))
    }

    pub(crate) fn pane(&self, session: SessionId) -> Option<TmuxPane> {
        self.sessions.get(&session)?.pane.clone()
    }
}
