//! News: counts of the items that a session has not seen. They are reported once, with the next
//! tool result.
//! Spec: §11 "MCP server"

use std::collections::BTreeMap;

use messaging_core::ids::Ulid;
use messaging_core::random::Random;
use messaging_core::task::TaskState;
use messaging_ipc::call::{InboxList, NewsAck, NewsList};
use messaging_ipc::event::{Event, Origin};
use messaging_ipc::methods::held::HeldOutcome;
use messaging_ipc::methods::inbox::ListItems;
use messaging_ipc::methods::news::{AckNews, ListNews, NewsEntry};
use messaging_ipc::scalars::{Count, List, SessionKey};
use messaging_ipc::shapes::TaskRole;
use serde_json::Value;

use crate::link::{AgentLink, ToolSession};
use crate::results::mail::UndeliveredMessage;
use crate::results::{Notes, to_json};
use crate::{AgentTools, notes};

/// The counts of unseen items.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnseenItemCounts {
    /// The number of unread items.
    pub unread: u64,
    /// The number of tasks that the other side changed since they were last shown.
    pub tasks: usize,
}

impl UnseenItemCounts {
    /// Formats the news as a sentence for the agent.
    pub fn sentence(self) -> String {
        format!(
            "You have {} unread messages and {} changed tasks; call messaging_inbox or messaging_tasks.",
            self.unread, self.tasks
        )
    }
}

/// The changes since news was last reported.
#[derive(Debug)]
pub(crate) struct UnreportedNews {
    /// Whether something arrived since the last report, or there has been no report yet.
    fresh: bool,
    /// The changed tasks, each with whether it is still under way.
    tasks: BTreeMap<Ulid, bool>,
    /// Changed tasks that a tool result has already shown, so that the harness's hooks need not
    /// show them again.
    shown: Vec<Ulid>,
}

impl Default for UnreportedNews {
    fn default() -> Self {
        Self { fresh: true, tasks: BTreeMap::new(), shown: Vec::new() }
    }
}

/// The maximum number of changed tasks to track.
const MAX_TRACKED_TASKS: usize = 1_000;

fn list(key: SessionKey, limit: u64) -> ListNews {
    ListNews { key, limit: Count::clamped(limit), peer_turns: false, peer: None, at_stop: false }
}

impl<L: AgentLink, R: Random + Send> AgentTools<L, R> {
    /// Records an event for the session.
    pub fn record_event(&self, event: &Event) {
        let mut state = self.state();
        match event {
            Event::Inbox { .. } => state.changes.fresh = true,
            Event::Task { origin: Origin::Peer, task, .. } => {
                state.changes.fresh = true;
                // A new task request is already counted as an unread inbox item, so do not also
                // count it as a changed task.
                let is_request =
                    task.role == TaskRole::Executor && task.status.state == TaskState::Submitted;
                if !is_request && state.changes.tasks.len() < MAX_TRACKED_TASKS {
                    let is_under_way =
                        matches!(task.status.state, TaskState::Submitted | TaskState::Working);
                    state.changes.tasks.insert(task.id, is_under_way);
                }
            }
            _ => {}
        }
    }

    /// Records that the link was down, so events may have been missed.
    pub fn on_reconnected(&self) {
        self.state().changes.fresh = true;
    }

    /// Records that the current answer already includes the unread count.
    pub(crate) fn mark_unread_reported(&self) {
        let mut state = self.state();
        if state.changes.tasks.is_empty() {
            state.changes.fresh = false;
        }
    }

    /// Records that a task was shown, so that its change is no longer news.
    pub(crate) fn mark_task_shown(&self, task: &Ulid) {
        let changes = &mut self.state().changes;
        if changes.tasks.remove(task).is_some() && changes.shown.len() < MAX_TRACKED_TASKS {
            changes.shown.push(*task);
        }
    }

    /// Adds `undelivered` and `edited` to a tool's result: the sends that were refused, discarded, expired or edited since the last
    /// report. Then acknowledges everything that the result shows, so that the daemon does not
    /// report it again.
    pub async fn add_undelivered(&self, result: &mut Value) {
        let Ok(ToolSession { key, .. }) = self.link().session().await else { return };
        // On failure, return the result without news.
        let Ok(page) = self.call_daemon::<NewsList>(&list(key.clone(), 20)).await else {
            return;
        };
        let mut ids = std::mem::take(&mut self.state().changes.shown);
        let mut failed_sends = Vec::new();
        let mut edited_sends = Vec::new();
        for entry in page.entries {
            let is_edited =
                matches!(entry, NewsEntry::Reviewed { outcome: HeldOutcome::Edited, .. });
            let (id, to, code, note) = match entry {
                NewsEntry::Undelivered { id, to, code, .. } => {
                    (id, to, Some(code), notes::failure_note(code))
                }
                NewsEntry::Reviewed { id, to, outcome, text } => {
                    (id, to, None, outcome.describe(text.as_ref(), &mut *self.rng()))
                }
                _ => continue,
            };
            ids.insert(0, id);
            let is_shown = result.get("id").and_then(Value::as_str) == Some(id.as_str());
            if !is_shown || code.is_none() {
                let sends = if is_edited { &mut edited_sends } else { &mut failed_sends };
                sends.push(UndeliveredMessage { id, to, code, notes: Notes::one(note) });
            }
        }
        for (name, sends) in [("undelivered", failed_sends), ("edited", edited_sends)] {
            if let (Some(members), false) = (result.as_object_mut(), sends.is_empty()) {
                members.insert(name.into(), to_json(sends));
            }
        }
        ids.truncate(100);
        if let Ok(ids) = List::new(ids) {
            let ack = AckNews { key, ids, read: None, pointers: None, as_of: Some(page.mark) };
            // If this fails, the agent sees the news twice.
            let _ = self.call_daemon::<NewsAck>(&ack).await;
        }
    }

    /// Forgets the ended and asking tasks that a hook has shown meanwhile.
    async fn forget_shown_tasks(&self, session: &ToolSession) {
        if self.state().changes.tasks.values().all(|is_under_way| *is_under_way) {
            return;
        }
        let Ok(page) = self.call_daemon::<NewsList>(&list(session.key.clone(), u64::MAX)).await
        else {
            return;
        };
        let is_unseen = |task: &Ulid| page.entries.iter().any(|entry| entry.id() == *task);
        self.state().changes.tasks.retain(|task, is_under_way| *is_under_way || is_unseen(task));
    }

    /// Whether a hook or the inbox has listed every item. A task's request stays unread after that.
    async fn has_seen_every_item(&self, session: &ToolSession) -> bool {
        self.call_daemon::<NewsList>(&list(session.key.clone(), 1))
            .await
            .is_ok_and(|page| page.items == 0)
    }

    /// Returns the news since the last report.
    pub(crate) async fn take_news(&self, session: &ToolSession) -> Option<UnseenItemCounts> {
        if !self.state().changes.fresh {
            return None;
        }
        let params = ListItems {
            key: session.key.clone(),
            unread_only: true,
            limit: Count::clamped(1),
            id_suffix: None,
            before: None,
            by_writing: false,
        };
        // On failure, return the result without news.
        let mut unread = self.call_daemon::<InboxList>(&params).await.ok()?.unread;
        if unread > 0 && self.has_seen_every_item(session).await {
            unread = 0;
        }
        self.forget_shown_tasks(session).await;

        let mut state = self.state();
        state.changes.fresh = false;
        let news = UnseenItemCounts { unread, tasks: state.changes.tasks.len() };
        // Progress needs no action, so it is counted once.
        state.changes.tasks.retain(|_, is_under_way| !*is_under_way);
        (news.unread > 0 || news.tasks > 0).then_some(news)
    }
}
