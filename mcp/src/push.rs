//! Decides when to push new items to a host: in batches, with a rate limit, and only if the host
//! supports it.
//! Spec: §11 "Clients", §6.5
//!
//! A host that supports server channels (`claude/channel`, a preview feature of Claude Code) shows
//! pushed text to its model, even while idle. Pushed items are not acknowledged, because the host
//! does not confirm receipt. An item counts as seen only when the model reads it with the tools, or
//! a hook sees it in the prompt.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use messaging_core::ids::Ulid;
use rmcp::model::{ClientCapabilities, InitializeRequestParams};
use tokio::time::Instant;

/// The name of the capability, which is also the suffix of the method.
pub(crate) const CHANNEL: &str = "claude/channel";
/// The method of the notification.
pub(crate) const METHOD: &str = "notifications/claude/channel";
/// How long the first item waits for others.
const GATHER: Duration = Duration::from_secs(1);
/// The rate limit: a host is woken at most `WAKES` times in `WITHIN`.
const WAKES: usize = 10;
const WITHIN: Duration = Duration::from_secs(600);
/// The maximum number of items in one batch. Further items just stay in the inbox.
const MAX_ITEMS: usize = 200;

/// Whether a host supports channels: it declares the capability, or it is Claude Code.
pub(crate) fn host_supports_push(host: &InitializeRequestParams) -> bool {
    declares_channels(&host.capabilities) || host.client_info.name == "claude-code"
}

/// Whether a host declares support for channels. Under MCP 2026-07-28 only this declaration counts,
/// because Claude Code does not support channels with that protocol version.
pub(crate) fn declares_channels(capabilities: &ClientCapabilities) -> bool {
    capabilities.experimental.as_ref().is_some_and(|known| known.contains_key(CHANNEL))
}

/// The items waiting to be pushed, and the times of recent wake-ups.
#[derive(Debug, Default)]
pub(crate) struct McpPushBatch {
    items: BTreeSet<Ulid>,
    since: Option<Instant>,
    woken: VecDeque<Instant>,
}

impl McpPushBatch {
    /// Adds a new item.
    pub(crate) fn add(&mut self, item: Ulid, now: Instant) {
        if self.items.len() < MAX_ITEMS {
            self.items.insert(item);
            self.since.get_or_insert(now);
        }
    }

    /// Returns when the items should be pushed, or `None` if there are none.
    pub(crate) fn due_at(&self) -> Option<Instant> {
        let batch_ready_at = self.since? + GATHER;
        let next_allowed_at = match self.woken.front() {
            Some(first) if self.woken.len() >= WAKES => *first + WITHIN,
            _ => batch_ready_at,
        };
        Some(batch_ready_at.max(next_allowed_at))
    }

    /// Takes the items if they are due.
    pub(crate) fn take_if_due(&mut self, now: Instant) -> Option<BTreeSet<Ulid>> {
        if self.due_at()? > now {
            return None;
        }
        self.since = None;
        Some(std::mem::take(&mut self.items))
    }

    /// Records a wake-up. A batch whose items were all seen meanwhile is not sent, and does not
    /// count against the limit.
    pub(crate) fn record_wake(&mut self, now: Instant) {
        if self.woken.len() >= WAKES {
            self.woken.pop_front();
        }
        self.woken.push_back(now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(n: u32) -> Ulid {
        Ulid::parse(&format!("01ARZ3NDEKTSV4RR{n:010}")).unwrap()
    }

    #[test]
    fn pushed_items_are_batched_after_a_delay() {
        let start = Instant::now();
        let mut gathering = McpPushBatch::default();
        assert_eq!(gathering.due_at(), None);
        gathering.add(id(1), start);
        gathering.add(id(2), start + GATHER / 2);
        gathering.add(id(1), start + GATHER / 2);
        assert_eq!(gathering.take_if_due(start + GATHER / 2), None);
        assert_eq!(gathering.take_if_due(start + GATHER), Some([id(1), id(2)].into()));
        assert_eq!(gathering.take_if_due(start + 2 * GATHER), None);
    }

    #[test]
    fn host_wakes_are_rate_limited_and_later_items_wait() {
        let start = Instant::now();
        let mut gathering = McpPushBatch::default();
        for n in 0..10 {
            let now = start + 2 * GATHER * n;
            gathering.add(id(n), now);
            assert!(gathering.take_if_due(now + GATHER).is_some(), "{n}");
            gathering.record_wake(now + GATHER);
        }
        let now = start + 20 * GATHER;
        gathering.add(id(10), now);
        assert_eq!(gathering.take_if_due(now + GATHER), None);
        gathering.add(id(11), now + GATHER);
        let room = start + GATHER + WITHIN;
        assert_eq!(gathering.due_at(), Some(room));
        assert_eq!(gathering.take_if_due(room), Some([id(10), id(11)].into()));
    }

    #[test]
    fn push_batch_is_bounded_and_a_batch_without_a_wake_costs_no_budget() {
        let start = Instant::now();
        let mut gathering = McpPushBatch::default();
        for n in 0..1_000 {
            gathering.add(id(n), start);
        }
        assert_eq!(gathering.take_if_due(start + GATHER).unwrap().len(), MAX_ITEMS);
        for n in 0..100 {
            gathering.add(id(n), start);
            assert!(gathering.take_if_due(start + GATHER).is_some());
        }
    }
}
