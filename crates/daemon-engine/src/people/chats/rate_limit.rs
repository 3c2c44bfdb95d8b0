//! Limits the rate of outgoing chat, and of incoming chat from agents.
//! Spec: §8.2 "Pacing", §6.9, §6.8, §8.3
//!
//! Outgoing chat stays below each receiver's budget, with a margin for clock drift. Agents'
//! messages to people are limited at both ends, so neither has to trust the other. The state is in
//! memory.

use std::collections::BTreeMap;

use messaging_core::bucket::TokenBucket;
use messaging_core::ids::{MachineId, PersonId};
use messaging_core::limits::{A2H_PER_DAY, A2H_PER_HOUR};
use messaging_core::time::Mono;
use messaging_core::window::Windows;

/// The chat rate limiters.
#[derive(Debug)]
pub(crate) struct ChatRateLimits {
    machines: BTreeMap<MachineId, TokenBucket>,
    /// Messages from this device's agents, by recipient.
    agents_out: AgentChatRateWindows,
    /// Messages from other persons' agents, by the agents' person.
    agents_in: AgentChatRateWindows,
}

#[derive(Debug)]
struct AgentChatRateWindows {
    hour: Windows<PersonId>,
    day: Windows<PersonId>,
}

impl Default for ChatRateLimits {
    fn default() -> Self {
        Self {
            machines: BTreeMap::new(),
            agents_out: AgentChatRateWindows::new(),
            agents_in: AgentChatRateWindows::new(),
        }
    }
}

impl ChatRateLimits {
    /// Returns the wait in ms until one more envelope may be sent to each of these devices, or 0
    /// for no wait.
    pub(crate) fn device_wait_ms<'m>(
        &self,
        machines: impl IntoIterator<Item = &'m MachineId>,
        now: Mono,
    ) -> u64 {
        let wait_for_device =
            |machine| self.machines.get(machine).map_or(0, |bucket| bucket.wait_for(1, now));
        machines.into_iter().map(wait_for_device).max().unwrap_or(0)
    }

    /// Counts one envelope sent to a device.
    pub(crate) fn count(&mut self, machine: MachineId, now: Mono) {
        let new_bucket = || TokenBucket::new(PER_MACHINE_A_MINUTE, MINUTE_MS, now);
        // The caller has checked the wait. An envelope sent regardless leaves the bucket empty.
        let _ = self.machines.entry(machine).or_insert_with(new_bucket).take(1, now);
    }

    /// Returns the wait in ms until this device's agents may write to each of these persons, or 0
    /// for no wait.
    pub(crate) fn agent_wait_ms<'p>(
        &self,
        persons: impl IntoIterator<Item = &'p PersonId>,
        now: Mono,
    ) -> u64 {
        persons.into_iter().map(|person| self.agents_out.wait_ms(person, now)).max().unwrap_or(0)
    }

    /// Counts a message from this device's agents to a person.
    pub(crate) fn count_agents(&mut self, person: &PersonId, now: Mono) {
        self.agents_out.count(person, now);
    }

    /// Counts a message from another person's agents. Returns whether it is within the limit.
    ///
    /// A backlog was written over many hours, so only the daily limit applies to it.
    pub(crate) fn take_agents(&mut self, person: &PersonId, is_backlog: bool, now: Mono) -> bool {
        if is_backlog {
            return self.agents_in.day.take(person.clone(), now).is_ok();
        }
        let is_within_limit = self.agents_in.wait_ms(person, now) == 0;
        if is_within_limit {
            self.agents_in.count(person, now);
        }
        is_within_limit
    }

    /// Drops the buckets that have fully refilled.
    pub(crate) fn forget_full(&mut self, now: Mono) {
        self.machines.retain(|_, bucket| !bucket.is_full(now));
    }
}

impl AgentChatRateWindows {
    fn new() -> Self {
        let new_windows =
            |most: u64, span_ms| Windows::new(usize::try_from(most).unwrap_or(1), span_ms);
        Self {
            hour: new_windows(A2H_PER_HOUR, HOUR_MS),
            day: new_windows(A2H_PER_DAY, 24 * HOUR_MS),
        }
    }

    fn wait_ms(&self, person: &PersonId, now: Mono) -> u64 {
        self.hour.wait(person, now).max(self.day.wait(person, now))
    }

    fn count(&mut self, person: &PersonId, now: Mono) {
        // The caller has checked both windows, so neither call fails.
        let _ = self.hour.take(person.clone(), now);
        let _ = self.day.take(person.clone(), now);
    }
}

/// The envelopes per minute to one device: ten below the receiver's limit.
const PER_MACHINE_A_MINUTE: u64 = 50;
const MINUTE_MS: u64 = 60_000;
const HOUR_MS: u64 = 60 * MINUTE_MS;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chat_rate_limit_is_fifty_a_minute_per_recipient_device() {
        let mut pace = ChatRateLimits::default();
        let one = MachineId::from_bytes(&[1; 32]);
        let other = MachineId::from_bytes(&[2; 32]);
        for _ in 0..50 {
            assert_eq!(pace.device_wait_ms([&one, &other], Mono(0)), 0);
            pace.count(one, Mono(0));
        }
        assert_eq!(pace.device_wait_ms([&one], Mono(0)), 1_200);
        assert_eq!(pace.device_wait_ms([&other], Mono(0)), 0);
        assert_eq!(pace.device_wait_ms([&other, &one], Mono(200)), 1_000, "the slowest decides");
        assert_eq!(pace.device_wait_ms([&one], Mono(1_200)), 0);
        pace.forget_full(Mono(61_000));
        assert!(pace.machines.is_empty());
    }

    #[test]
    fn agents_write_thirty_lines_an_hour_and_a_hundred_a_day_to_one_person() {
        let mut pace = ChatRateLimits::default();
        let bob = PersonId::parse("bob").unwrap();
        let mut now = Mono(0);
        let mut written = 0;
        for _ in 0..4 {
            for _ in 0..40 {
                if pace.take_agents(&bob, false, now) {
                    written += 1;
                }
            }
            now = now.plus(HOUR_MS);
        }
        assert_eq!(written, 100);
        assert!(!pace.take_agents(&bob, false, now), "the day is full");
        assert!(pace.take_agents(&bob, false, Mono(24 * HOUR_MS)));
        assert!(pace.take_agents(&PersonId::parse("carol").unwrap(), false, now));
    }
}
