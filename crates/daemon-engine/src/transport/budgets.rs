//! Limits how many envelopes each other device may send to this one per minute. The limit is
//! checked before decryption.
//! Spec: §8.3 "Rate limit"
//!
//! Local mail is counted per sending session. The budgets are in memory, and are full after a
//! restart.

use std::collections::BTreeMap;

use messaging_core::bucket::TokenBucket;
use messaging_core::envelope::{Envelope, SealedType};
use messaging_core::ids::{GroupName, MachineId, SessionName};
use messaging_core::limits::{INBOUND_PER_MACHINE_PER_MINUTE, LOOP_GUARD_WINDOW_MS};
use messaging_core::time::Mono;
use messaging_core::window::Window;

use crate::transport::chat_credit::ChatCredit;

/// The kinds of budget. Each sending device has its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum InboundRateLimitKind {
    /// Mail and tasks for agents, cancels, and unknown envelope types.
    Mail,
    /// Everything addressed to a person: chat messages, channel changes, cards and syncs.
    Chat,
    /// Receipts and task updates, which answer this device's own traffic.
    Answers,
    /// Presence.
    Presence,
    /// Limits the `rate_limited` receipts sent for mail that is over budget and would expire before
    /// the budget refills.
    MailRefusals,
    /// Limits the `rate_limited` receipts sent for chat that is over budget and would expire before
    /// the budget refills.
    ChatRefusals,
}

impl InboundRateLimitKind {
    /// Returns the budget of an envelope, from its header alone.
    pub(crate) fn of(envelope: &Envelope) -> Self {
        let Some(sealed) = envelope.sealed() else { return Self::Presence };
        match sealed.kind {
            SealedType::Message if sealed.to.agent.is_none() => Self::Chat,
            SealedType::Message | SealedType::TaskCancel => Self::Mail,
            SealedType::Receipt | SealedType::TaskStatus | SealedType::TaskArtifact => {
                Self::Answers
            }
        }
    }

    /// Returns the budget that limits the refusals sent for envelopes that exceed this budget.
    pub(crate) fn refusal_limit_kind(self) -> Option<Self> {
        match self {
            Self::Mail => Some(Self::MailRefusals),
            Self::Chat => Some(Self::ChatRefusals),
            Self::Answers | Self::Presence | Self::MailRefusals | Self::ChatRefusals => None,
        }
    }

    const fn per_minute(self) -> u64 {
        match self {
            Self::Mail | Self::Chat => INBOUND_PER_MACHINE_PER_MINUTE,
            Self::Answers | Self::Presence | Self::ChatRefusals => {
                4 * INBOUND_PER_MACHINE_PER_MINUTE
            }
            Self::MailRefusals => 1,
        }
    }
}

/// The recently used budgets.
#[derive(Debug, Default)]
pub(crate) struct InboundRateLimits {
    buckets: BTreeMap<(MachineId, InboundRateLimitKind), TokenBucket>,
    /// Local mail, by sending session.
    sessions: BTreeMap<SessionName, TokenBucket>,
    /// Local mail between agents, by sender and recipient.
    pairs: BTreeMap<(SessionName, SessionName), Window>,
    /// Agents' broadcasts, by group.
    groups: BTreeMap<GroupName, Window>,
    pub(crate) chat_credit: ChatCredit,
}

impl InboundRateLimits {
    /// Counts one envelope. Errors: the wait until the budget refills, in ms.
    pub(crate) fn take(
        &mut self,
        machine: MachineId,
        budget: InboundRateLimitKind,
        now: Mono,
    ) -> Result<(), u64> {
        let new_bucket = || TokenBucket::new(budget.per_minute(), MINUTE_MS, now);
        match self.buckets.entry((machine, budget)).or_insert_with(new_bucket).take(1, now) {
            Err(_) if budget == InboundRateLimitKind::Chat && self.chat_credit.take(machine) => {
                Ok(())
            }
            taken => taken,
        }
    }

    /// Counts a local message from a session that may send `per_minute` messages a minute. Errors:
    /// the wait until the budget refills, in ms.
    pub(crate) fn take_local(
        &mut self,
        from: &SessionName,
        per_minute: Option<u64>,
        now: Mono,
    ) -> Result<(), u64> {
        let Some(per_minute) = per_minute else { return Ok(()) };
        let new_bucket = || TokenBucket::new(per_minute, MINUTE_MS, now);
        self.sessions.entry(from.clone()).or_insert_with(new_bucket).take(1, now)
    }

    /// Returns the wait in ms until a session may send `count` local messages, or 0 for no wait.
    pub(crate) fn wait_local(&self, from: &SessionName, count: u64, now: Mono) -> u64 {
        self.sessions.get(from).map_or(0, |bucket| bucket.wait_for(count, now))
    }

    /// Returns the wait in ms until the loop guard lets one local agent write to another, or 0 for
    /// no wait.
    pub(crate) fn wait_pair(&self, (from, to): (&SessionName, &SessionName), now: Mono) -> u64 {
        self.pairs.get(&(from.clone(), to.clone())).map_or(0, |window| window.wait(now))
    }

    /// Applies the loop guard to two local agents: counts a message, unless the pair has already
    /// sent `limit` messages in the guard's window.
    ///
    /// Unlike for mail from another device, there is no limit for the device as a whole, because
    /// the daemon knows which of its own sessions is sending.
    pub(crate) fn take_pair(
        &mut self,
        (from, to): (&SessionName, &SessionName),
        limit: Option<u64>,
        now: Mono,
    ) -> Result<(), u64> {
        let Some(limit) = limit else { return Ok(()) };
        let new_window =
            || Window::new(usize::try_from(limit).unwrap_or(usize::MAX), LOOP_GUARD_WINDOW_MS);
        self.pairs.entry((from.clone(), to.clone())).or_insert_with(new_window).take(now)
    }

    /// Counts an agent's broadcast to a group. Errors: the wait until the group takes another, in ms.
    pub(crate) fn take_group(&mut self, group: &GroupName, now: Mono) -> Result<(), u64> {
        let new_window = || Window::new(GROUP_SENDS_PER_MINUTE, MINUTE_MS);
        self.groups.entry(group.clone()).or_insert_with(new_window).take(now)
    }

    /// Drops the budgets that have fully refilled.
    pub(crate) fn forget_full(&mut self, now: Mono) {
        self.buckets.retain(|_, bucket| !bucket.is_full(now));
        self.sessions.retain(|_, bucket| !bucket.is_full(now));
        self.pairs.retain(|_, window| !window.is_idle(now));
        self.groups.retain(|_, window| !window.is_idle(now));
    }
}

const MINUTE_MS: u64 = 60_000;
/// The most broadcasts of all agents to one group. Each multiplies into up to 32 messages.
const GROUP_SENDS_PER_MINUTE: usize = 60;

#[cfg(test)]
mod tests {
    use super::*;

    fn machine(byte: u8) -> MachineId {
        MachineId::from_bytes(&[byte; 32])
    }

    #[test]
    fn budgets_are_independent_per_device_and_per_kind() {
        let mut budgets = InboundRateLimits::default();
        let now = Mono(5);
        for _ in 0..60 {
            assert_eq!(budgets.take(machine(1), InboundRateLimitKind::Mail, now), Ok(()));
        }
        assert!(budgets.take(machine(1), InboundRateLimitKind::Mail, now).is_err());
        assert_eq!(budgets.take(machine(1), InboundRateLimitKind::Chat, now), Ok(()));
        assert_eq!(budgets.take(machine(2), InboundRateLimitKind::Mail, now), Ok(()));
        for _ in 0..240 {
            assert_eq!(budgets.take(machine(1), InboundRateLimitKind::Answers, now), Ok(()));
            assert_eq!(budgets.take(machine(1), InboundRateLimitKind::Presence, now), Ok(()));
        }
        assert!(budgets.take(machine(1), InboundRateLimitKind::Answers, now).is_err());
        assert!(budgets.take(machine(1), InboundRateLimitKind::Presence, now).is_err());
    }

    #[test]
    fn a_budget_refills_at_its_pace_and_is_then_forgotten() {
        let mut budgets = InboundRateLimits::default();
        for _ in 0..60 {
            budgets.take(machine(1), InboundRateLimitKind::Mail, Mono(0)).unwrap();
        }
        assert_eq!(budgets.take(machine(1), InboundRateLimitKind::Mail, Mono(0)), Err(1_000));
        assert_eq!(budgets.take(machine(1), InboundRateLimitKind::Mail, Mono(1_000)), Ok(()));
        assert!(budgets.take(machine(1), InboundRateLimitKind::Mail, Mono(1_000)).is_err());
        budgets.forget_full(Mono(30_000));
        assert_eq!(budgets.buckets.len(), 1);
        budgets.forget_full(Mono(61_000));
        assert_eq!(budgets.buckets.len(), 0);
    }
}
