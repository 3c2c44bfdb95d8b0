//! Saves the chat budget that goes unused while this device is offline, so that a backlog arrives at once.
//! Spec: §8.3 "Rate limit"

use std::collections::BTreeMap;

use messaging_core::ids::MachineId;
use messaging_core::limits::INBOUND_PER_MACHINE_PER_MINUTE;
use messaging_core::time::Ms;

/// The most messages that are saved for one sending device.
const MAX_CREDIT: u64 = 2_000;

#[derive(Debug, Default)]
pub(crate) struct ChatCredit {
    online_at: Option<Ms>,
    /// What a device has that has used none.
    unused: u64,
    left: BTreeMap<MachineId, u64>,
}

impl ChatCredit {
    /// Notes the time of a pong from the relay. A connection can look open after a sleep, so only an answer counts.
    pub(crate) fn note_online(&mut self, now: Ms) {
        self.online_at = Some(now);
    }

    /// Adds the budget of the time offline. After a restart, that began at the hourly `stored` mark.
    pub(crate) fn on_connected(&mut self, stored: Ms, now: Ms) {
        let Some(since) = self.online_at.replace(now).or((stored > Ms(0)).then_some(stored)) else {
            return;
        };
        // The ordinary limit saves the first minute.
        let earned = (now.since(since) / 60_000).saturating_sub(1) * INBOUND_PER_MACHINE_PER_MINUTE;
        for credit in self.left.values_mut().chain([&mut self.unused]) {
            *credit = (*credit + earned).min(MAX_CREDIT);
        }
    }

    /// Uses the credit for one message, and returns whether there was any.
    pub(super) fn take(&mut self, sender: MachineId) -> bool {
        let left = self.left.entry(sender).or_insert(self.unused);
        left.checked_sub(1).map(|rest| *left = rest).is_some()
    }
}
