//! Tracks the messages that agents sent, and which of them must arrive.

use super::online_period::key_of;
use super::{DAY, HOUR, LifecycleSim, MINUTE};
use crate::event_queue::SimTimeMs;
use serde_json::json;
use std::collections::BTreeSet;

/// All sent messages and all online periods.
#[derive(Debug, Default)]
pub(super) struct SimMessageTracker {
    all: Vec<TrackedSimMessage>,
    arrived: BTreeSet<String>,
    /// The messages that their senders saw fail, or forgot in a restore.
    closed: BTreeSet<String>,
    sittings: Vec<OnlinePeriod>,
}

#[derive(Debug)]
struct TrackedSimMessage {
    token: String,
    from: usize,
    to: usize,
    at: SimTimeMs,
    id: String,
    /// Whether an incident affected the message, so that it need not arrive.
    excused: bool,
}

#[derive(Debug)]
struct OnlinePeriod {
    end: SimTimeMs,
    here: Vec<usize>,
}

impl SimMessageTracker {
    /// Records the end of a sitting and the devices that took part.
    pub(super) fn record_period(&mut self, end: SimTimeMs, here: &[usize]) {
        self.sittings.push(OnlinePeriod { end, here: here.to_vec() });
    }

    /// Whether the message with this token arrived.
    pub(super) fn has(&self, token: &str) -> bool {
        self.arrived.contains(token)
    }

    /// Returns the number of accepted messages and how many of them arrived.
    pub(super) fn counts(&self) -> (usize, usize) {
        let arrived = self.all.iter().filter(|message| self.arrived.contains(&message.token));
        (self.all.len(), arrived.count())
    }

    /// Waives delivery of the in-flight messages to or from `machine`, or of all of them for
    /// `None`.
    pub(super) fn waive_delivery(&mut self, machine: Option<usize>) {
        for message in &mut self.all {
            let is_its =
                machine.is_none_or(|machine| message.from == machine || message.to == machine);
            if is_its && !self.arrived.contains(&message.token) {
                message.excused = true;
            }
        }
    }

    /// Records that a restore erased a device's records of what it sent after `since`.
    pub(super) fn forget(&mut self, machine: usize, since: SimTimeMs) {
        let erased =
            self.all.iter().filter(|message| message.from == machine && message.at > since);
        self.closed.extend(erased.map(|message| message.token.clone()));
    }

    /// Returns the messages that neither arrived nor failed visibly, including excused ones.
    fn unresolved(&self) -> impl Iterator<Item = &TrackedSimMessage> {
        self.all
            .iter()
            .filter(|message| !self.has(&message.token) && !self.closed.contains(&message.token))
    }

    /// Returns the messages that should have arrived but did not. A message should arrive if both
    /// ends were online in two sittings before it expired, and the recipient was online after the
    /// sender's second sitting.
    fn lost(&self) -> Vec<&TrackedSimMessage> {
        let is_lost = |message: &&TrackedSimMessage| {
            if message.excused || self.arrived.contains(&message.token) {
                return false;
            }
            let chances = self.sittings.iter().filter(|sitting| {
                sitting.end > message.at && sitting.end < message.at + 7 * DAY - HOUR
            });
            let mut sent = 0;
            let mut heard = 0;
            let mut heard_after = false;
            for sitting in chances {
                sent += u32::from(sitting.here.contains(&message.from));
                if sitting.here.contains(&message.to) {
                    heard += 1;
                    heard_after |= sent > 1;
                }
            }
            sent > 1 && heard > 1 && heard_after
        };
        self.all.iter().filter(is_lost).collect()
    }
}

impl LifecycleSim {
    /// Sends a message from this device's agent to the agent of a random other device.
    pub(super) fn send_to_random_device(&mut self, device: usize) {
        let others: Vec<usize> = (0..self.devices.len())
            .filter(|other| {
                *other != device
                    && !self.gone.contains(other)
                    && self.devices.get(*other).is_some_and(|held| held.is_in)
            })
            .collect();
        if let Some(to) = self.rng.pick(&others).copied() {
            self.write(device, to);
        }
    }

    /// Sends a message. Returns whether the daemon accepted it.
    pub(super) fn write(&mut self, device: usize, to: usize) -> bool {
        let Some(agent) = self.devices.get(device).and_then(|held| held.agent) else {
            return false;
        };
        let Some(label) = self.devices.get(to).map(|held| held.label.clone()) else { return false };
        let token = format!("w{:05}", self.requests);
        let params = json!({
            "key": key_of(self.home_of(device)),
            "to": format!("alice/api@{label}"),
            "parts": [{ "text": format!("{token} hello") }],
        });
        let at = self.world.now();
        match self.ask(agent, "msg.send", params) {
            Ok(sent) => {
                let sent = &sent["results"][0];
                if sent["stage"] == "rejected" {
                    return false;
                }
                let id = sent["envelopeId"].as_str().unwrap_or_default().to_owned();
                let excused = self.relay_wrong
                    || self.disturbed.contains(&device)
                    || self.disturbed.contains(&to);
                self.tracker.all.push(TrackedSimMessage {
                    token,
                    from: device,
                    to,
                    at,
                    id,
                    excused,
                });
                true
            }
            Err(code) => {
                let fair = [
                    "lost",
                    "internal",
                    "no_identity",
                    "not_member",
                    "no_recipients",
                    "rate_limited",
                    "unknown_session",
                    "not_found",
                    "daemon_unavailable",
                ];
                let is_revoked = code == "invalid_state" && self.revoked.contains(&to);
                if !is_revoked && !fair.contains(&code.as_str()) {
                    self.violation(format!("writing at machine {device} was refused: {code}"));
                }
                false
            }
        }
    }

    /// Records which messages are in the inboxes, and which their senders saw fail.
    pub(super) fn record_arrivals(&mut self) {
        for daemon in self.world.daemons() {
            let Some(rows) = daemon.rows() else { continue };
            let previews =
                rows.rows("SELECT preview FROM inbox", (), |row| row.get::<_, String>(0));
            for preview in previews.unwrap_or_default() {
                let token = preview.split(' ').next().unwrap_or_default().to_owned();
                self.tracker.arrived.insert(token);
            }
        }

        let failed = self.tracker.unresolved().filter(|message| {
            self.stage_of(message)
                .is_some_and(|(stage, _)| matches!(&*stage, "rejected" | "expired"))
        });
        let failed: Vec<String> = failed.map(|message| message.token.clone()).collect();
        self.tracker.closed.extend(failed);
    }

    /// Checks that each sender that is still in use learns of every lost message, at the latest
    /// when it expires. No incident excuses this.
    pub(super) fn verify_losses_reported(&mut self) {
        let senders = self.tracker.unresolved().map(|message| message.from);
        let senders: BTreeSet<usize> =
            senders.filter(|sender| !self.gone.contains(sender)).collect();
        if senders.is_empty() {
            return;
        }

        self.close();
        self.sleep(7 * DAY + HOUR);
        for device in &senders {
            self.wake(*device);
        }
        self.advance(30 * MINUTE);
        self.record_arrivals();

        for message in self.tracker.unresolved().filter(|message| senders.contains(&message.from)) {
            let stage = self.stage_of(message);
            self.world.watch.violation(format!("{message:?} is lost; its sender reads {stage:?}"));
        }
    }

    /// Returns the stage and the code of the newest message.
    pub(super) fn last_stage(&self) -> Option<(String, String)> {
        self.stage_of(self.tracker.all.last()?)
    }

    /// Checks that no required message was lost and that no decryptable message was refused.
    pub(super) fn verify_messages(&mut self) {
        let mut found = Vec::new();
        for message in self.tracker.lost() {
            found.push(format!(
                "{} ({}) from machine {} to {} of {} h is lost: {:?}",
                message.token,
                message.id,
                message.from,
                message.to,
                message.at / HOUR,
                self.stage_of(message)
            ));
        }
        for message in self.tracker.all.iter().filter(|message| !message.excused) {
            if let Some((stage, code)) = self.stage_of(message)
                && stage == "rejected"
                && !matches!(code.as_str(), "expired" | "rate_limited" | "unknown_session")
            {
                found.push(format!(
                    "{} from machine {} to {} was refused: {code}",
                    message.token, message.from, message.to
                ));
            }
        }
        for what in found {
            self.violation(what);
        }
    }

    fn stage_of(&self, message: &TrackedSimMessage) -> Option<(String, String)> {
        let rows = self.world.daemons().get(message.from)?.rows()?;
        let sql = "SELECT stage, coalesce(code, '') FROM sent WHERE id = ?1";
        let read = |row: &messaging_store::Row<'_>| Ok((row.get(0)?, row.get(1)?));
        rows.row(sql, messaging_store::params![message.id], read).ok().flatten()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds a record of one message, sent from machine 0 to machine 1 at the start, and of
    /// sittings that are a day apart.
    fn tracker(sittings: &[&[usize]]) -> SimMessageTracker {
        let mut tracker = SimMessageTracker::default();
        tracker.all.push(TrackedSimMessage {
            token: "w1".to_owned(),
            from: 0,
            to: 1,
            at: 0,
            id: String::new(),
            excused: false,
        });
        for (number, here) in sittings.iter().enumerate() {
            tracker.record_period(1 + number as u64 * DAY, here);
        }
        tracker
    }

    #[test]
    fn deliverable_message_that_never_arrived_counts_as_lost() {
        assert_eq!(tracker(&[&[0], &[0, 1], &[1]]).lost().len(), 1);
        assert!(tracker(&[&[0], &[1], &[1]]).lost().is_empty(), "its sender may have been cut off");
        assert!(tracker(&[&[0, 1], &[0]]).lost().is_empty(), "there once");
        let late: [&[usize]; 10] = [&[0], &[0], &[], &[], &[], &[], &[], &[], &[1], &[1]];
        assert!(tracker(&late).lost().is_empty(), "it did not live so long");
    }

    #[test]
    fn delivered_or_excused_message_does_not_count_as_lost() {
        let mut arrived = tracker(&[&[0, 1], &[0, 1]]);
        assert_eq!(arrived.lost().len(), 1);
        arrived.arrived.insert("w1".to_owned());
        assert!(arrived.lost().is_empty());
        for (machine, lost) in [(Some(0), 0), (Some(1), 0), (Some(2), 1), (None, 0)] {
            let mut tracker = tracker(&[&[0, 1], &[0, 1]]);
            tracker.waive_delivery(machine);
            assert_eq!(tracker.lost().len(), lost, "{machine:?}");
            assert_eq!(tracker.unresolved().count(), 1, "its sender must still be told");
        }
    }
}
