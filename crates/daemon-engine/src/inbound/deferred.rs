//! Queues deliveries that cannot be verified yet, in each sender's order and within a memory limit.
//! Spec: §8.3 "deferred", §5

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use messaging_core::envelope::Glance;
use messaging_core::ids::{MachineId, Ulid};
use messaging_core::json;
use messaging_core::time::Mono;
use serde_json::Value;

use crate::inbound::catch_up::BacklogOp;
use crate::transport::budgets::InboundRateLimitKind;

/// One delivery.
#[derive(Debug)]
pub(super) struct DeferredEnvelope {
    pub(super) env: Value,
    pub(super) glance: Glance,
    /// Its size, counted against the queue's limit.
    weight: usize,
}

impl DeferredEnvelope {
    pub(super) fn new(env: Value, glance: Glance) -> Self {
        Self { env, glance, weight: 0 }
    }

    fn key(&self) -> DeferredEnvelopeKey {
        (self.glance.device, self.glance.id)
    }

    /// Returns the budget queue for the delivery, based on its unverified fields. It is fully
    /// verified when it leaves the queue.
    fn rate_limit_queue_key(&self) -> Option<(MachineId, InboundRateLimitKind)> {
        let device = self.glance.device?;
        let to_agent = self.env.get("to").is_some_and(|to| to.get("agent").is_some());
        let budget = match self.env.get("type").and_then(Value::as_str) {
            Some("message") if !to_agent => InboundRateLimitKind::Chat,
            Some("receipt" | "task.status" | "task.artifact") => InboundRateLimitKind::Answers,
            Some("presence") => InboundRateLimitKind::Presence,
            _ => InboundRateLimitKind::Mail,
        };
        Some((device, budget))
    }
}

type DeferredEnvelopeKey = (Option<MachineId>, Ulid);

/// The queues of waiting deliveries.
#[derive(Debug, Default)]
pub(super) struct DeferredEnvelopeQueues {
    /// Deliveries waiting for the roster, in order of arrival.
    roster: VecDeque<DeferredEnvelope>,
    /// Deliveries waiting for a budget, in order of arrival, with the time at which it refills.
    budgets: BTreeMap<(MachineId, InboundRateLimitKind), RateLimitedQueue>,
    /// Channel operations waiting for the rest of the backlog.
    backlog: Vec<(BacklogOp, DeferredEnvelope)>,
    keys: BTreeSet<DeferredEnvelopeKey>,
    bytes: usize,
}

#[derive(Debug)]
struct RateLimitedQueue {
    until: Mono,
    list: VecDeque<DeferredEnvelope>,
}

impl DeferredEnvelopeQueues {
    /// Whether this envelope is already queued.
    pub(super) fn contains(&self, waiting: &DeferredEnvelope) -> bool {
        self.keys.contains(&waiting.key())
    }

    /// Whether an earlier envelope of the same sender waits for the roster.
    pub(super) fn must_queue_behind_roster(&self, waiting: &DeferredEnvelope) -> bool {
        self.roster.iter().any(|other| other.glance.device == waiting.glance.device)
    }

    /// Queues a delivery until the roster has caught up. If the queue is full, the relay will
    /// redeliver it.
    pub(super) fn wait_for_roster(&mut self, waiting: DeferredEnvelope) {
        if let Some(waiting) = self.reserve_capacity(waiting) {
            self.roster.push_back(waiting);
        }
    }

    /// Removes and returns all deliveries that waited for the roster, in order.
    pub(super) fn drain_roster_queue(&mut self) -> VecDeque<DeferredEnvelope> {
        let drained_envelopes = std::mem::take(&mut self.roster);
        for waiting in &drained_envelopes {
            self.release_capacity(waiting);
        }
        drained_envelopes
    }

    /// Queues a delivery behind earlier ones from the same sender that wait for the same budget.
    /// Returns the delivery if there are none.
    pub(super) fn queue_behind_budget(
        &mut self,
        waiting: DeferredEnvelope,
    ) -> Option<DeferredEnvelope> {
        match waiting.rate_limit_queue_key() {
            Some(key) if self.budgets.contains_key(&key) => {
                if let Some(waiting) = self.reserve_capacity(waiting)
                    && let Some(line) = self.budgets.get_mut(&key)
                {
                    line.list.push_back(waiting);
                }
                None
            }
            _ => Some(waiting),
        }
    }

    /// Queues a delivery ahead of its sender's later ones, until its budget refills.
    pub(super) fn wait_for_budget(
        &mut self,
        waiting: DeferredEnvelope,
        budget: InboundRateLimitKind,
        until: Mono,
    ) {
        let Some(device) = waiting.glance.device else { return };
        if let Some(waiting) = self.reserve_capacity(waiting) {
            let line = self
                .budgets
                .entry((device, budget))
                .or_insert_with(|| RateLimitedQueue { until, list: VecDeque::new() });
            line.until = until;
            line.list.push_front(waiting);
        }
    }

    /// Removes and returns the first delivery whose budget may have refilled.
    pub(super) fn pop_refilled(&mut self, now: Mono) -> Option<DeferredEnvelope> {
        let key = self.budgets.iter().find(|(_, line)| line.until <= now).map(|(key, _)| *key)?;
        let line = self.budgets.get_mut(&key)?;
        let waiting = line.list.pop_front();
        if line.list.is_empty() {
            self.budgets.remove(&key);
        }
        if let Some(waiting) = &waiting {
            self.release_capacity(waiting);
        }
        waiting
    }

    /// Returns the earliest time at which a budget may refill.
    pub(super) fn next_refill_at(&self) -> Option<Mono> {
        self.budgets.values().map(|line| line.until).min()
    }

    /// Whether a delivery waits for the roster or for a budget.
    pub(super) fn has_waiting(&self) -> bool {
        !self.roster.is_empty() || !self.budgets.is_empty()
    }

    pub(super) fn has_waiting_from(&self, sender: &MachineId) -> bool {
        self.keys.iter().any(|(device, _)| device.as_ref() == Some(sender))
    }

    /// Queues a channel operation. If the queue is full, the relay will redeliver it.
    pub(super) fn wait_for_backlog(&mut self, op: BacklogOp, waiting: DeferredEnvelope) {
        if let Some(waiting) = self.reserve_capacity(waiting) {
            self.backlog.push((op, waiting));
        }
    }

    /// Removes and returns those operations, in the order of writing.
    pub(super) fn drain_backlog(&mut self) -> Vec<(BacklogOp, DeferredEnvelope)> {
        let mut backlog = std::mem::take(&mut self.backlog);
        for (_, waiting) in &backlog {
            self.release_capacity(waiting);
        }
        backlog.sort_by_key(|(op, _)| op.at);
        backlog
    }

    /// Drops all queued deliveries.
    pub(super) fn clear(&mut self) {
        *self = Self::default();
    }

    /// Counts a delivery against the queue's limits. Returns `None` if it does not fit.
    fn reserve_capacity(&mut self, mut waiting: DeferredEnvelope) -> Option<DeferredEnvelope> {
        if self.keys.len() >= MOST_WAITING {
            return None;
        }
        // Use the parsed size, not the text length: one megabyte of JSON from a relay can take a
        // hundred megabytes in memory.
        waiting.weight = json::weight(&waiting.env);
        let bytes = self.bytes.saturating_add(waiting.weight);
        if bytes > MOST_BYTES {
            return None;
        }
        self.bytes = bytes;
        self.keys.insert(waiting.key());
        Some(waiting)
    }

    fn release_capacity(&mut self, waiting: &DeferredEnvelope) {
        self.bytes = self.bytes.saturating_sub(waiting.weight);
        self.keys.remove(&waiting.key());
    }
}

/// The approximate memory limit of the queue, in bytes.
const MOST_BYTES: usize = 16 * 1_048_576;
/// The maximum number of queued deliveries.
const MOST_WAITING: usize = 1_024;

#[cfg(test)]
mod tests {
    use messaging_core::random;
    use messaging_core::testing::SeededRandom;
    use messaging_core::time::Ms;
    use serde_json::json;

    use super::*;

    fn delivery(n: u64, more: Value) -> DeferredEnvelope {
        let id = random::ulid(Ms(n), &mut SeededRandom::new(n));
        let device = MachineId::from_bytes(&[3; 32]);
        let env = json!({"id": id, "from": {"device": device}, "type": "message", "more": more});
        let glance = Glance::of(&env).unwrap();
        DeferredEnvelope::new(env, glance)
    }

    fn waits(room: &DeferredEnvelopeQueues) -> usize {
        assert_eq!(room.roster.len(), room.keys.len());
        room.roster.len()
    }

    #[test]
    fn waiting_room_enforces_count_and_memory_limits_for_any_payload() {
        let zeros = Value::Array(vec![json!(0); 200_000]);
        let objects = Value::Array(vec![json!({"": 0}); 20_000]);
        let text = json!("x".repeat(700_000));
        for (more, come, most) in
            [(text, 40, 23), (zeros, 3, 1), (objects, 3, 1), (json!(0), 1_100, 1_024)]
        {
            let mut room = DeferredEnvelopeQueues::default();
            for n in 0..come {
                room.wait_for_roster(delivery(n, more.clone()));
            }
            assert_eq!(waits(&room), most);
            assert!(room.bytes <= MOST_BYTES);
            // Removing deliveries frees room for new ones.
            drop(room.drain_roster_queue());
            assert_eq!(room.bytes, 0);
            room.wait_for_roster(delivery(2_000, json!("x")));
            assert_eq!(waits(&room), 1);
        }
    }
}
