//! Prepares a sender whose messages wait for an absent device, so that a benchmark can measure what that costs.

use serde_json::json;

use super::DAY_MS;
use crate::sim_team::SimTeam;

/// How many messages are written in one week. The relay takes 1,000, and the rest wait in the outbox.
const PER_WEEK: usize = 2_500;

/// A connected daemon and its relay.
pub struct IdleSender(SimTeam);

impl IdleSender {
    /// Writes chat messages to a device that stays off.
    ///
    /// Errors: the first call that was refused.
    pub fn with_waiting(count: usize) -> Result<Self, String> {
        let mut team = SimTeam::new(0, false, &[0, 0]);
        team.switch_off(1);
        for number in 0..count {
            if number % PER_WEEK == 0 {
                team.pause(8 * DAY_MS);
                team.switch_on(0);
            }
            team.must(
                0,
                "person.send",
                json!({"conversation": "dm:bob", "text": "Are you there?"}),
            );
            team.advance(1_500);
        }

        team.violations.first().cloned().map_or(Ok(Self(team)), Err)
    }

    /// Lets a day pass, and returns how many bytes the daemon sent.
    pub fn idle_for_a_day(&mut self) -> usize {
        let before = self.0.world.daemons()[0].sent_bytes;
        self.0.advance(DAY_MS);
        self.0.world.daemons()[0].sent_bytes - before
    }
}
