//! Simulated consent: persons allow requests from each other's agents and answer the pending ones.

use super::{ScheduledSimStep, SimRequestPurpose, SimScenario};
use messaging_core::ids::Ulid;
use serde_json::{Value, json};

/// How often a person checks for grants to set and requests to answer, in ms.
const ROUND: u64 = 10_000;

impl SimScenario {
    /// Sets a device's missing grants and lists its pending requests and new devices.
    pub(super) fn update_consent(&mut self, device: usize) {
        let delay = self.rng.tail(ROUND, 2 * ROUND);
        self.schedule(delay, ScheduledSimStep::Consent(device));
        let Some(held) = self.devices.get(device) else { return };
        let Some(client) = held.client else { return };
        let own = held.person.clone();
        let is_left = |person: &&String| **person != own && !held.welcomed.contains(*person);
        // The circle scenario sets random grants instead.
        let left: Vec<String> = if self.profile.circle {
            Vec::new()
        } else {
            self.persons.iter().filter(is_left).cloned().collect()
        };
        for person in left {
            let open = json!({ "subject": { "person": person }, "ask": "open" });
            let asked = SimRequestPurpose::Welcome { device, person };
            self.request(client, "grant.set", open, asked);
        }
        self.request(client, "request.list", json!({}), SimRequestPurpose::Requests(device));
        self.request(client, "agents.attention", json!({}), SimRequestPurpose::Unconfirmed(device));
    }

    /// Confirms the devices that wait. In this scenario, each belongs to the person whose name it has.
    pub(super) fn confirm_devices(&mut self, device: usize, attention: &Value) {
        let Some(client) = self.devices.get(device).and_then(|held| held.client) else { return };
        for new in attention["unconfirmed"].as_array().into_iter().flatten() {
            let params = json!({ "device": new["device"] });
            self.request(client, "device.confirm", params, SimRequestPurpose::Answered);
        }
    }

    pub(super) fn record_allowed_person(&mut self, device: usize, person: String) {
        if let Some(held) = self.devices.get_mut(device) {
            held.welcomed.push(person);
        }
    }

    /// Approves the pending requests, singly or all at once. In the circle scenario, some are
    /// declined.
    pub(super) fn requests_listed(&mut self, device: usize, result: &Value) {
        let Some(client) = self.devices.get(device).and_then(|held| held.client) else { return };
        let requests = result["requests"].as_array().cloned().unwrap_or_default();
        let has_returned = |request: &&Value| {
            matches!(request["hold"]["cause"].as_str(), Some("other_conversation" | "lost_right"))
        };
        for request in requests.iter().filter(has_returned) {
            self.ledger.record_waiting(device, request["id"].as_str().unwrap_or_default());
        }
        let all = self.rng.chance(30);
        for request in requests.iter().take(if all { 1 } else { requests.len() }) {
            let Some(id) = request["id"].as_str().and_then(|id| Ulid::parse(id).ok()) else {
                self.world.watch.violation("a request without an id".to_owned());
                continue;
            };
            let answer = if self.profile.circle && !self.healed {
                const ANSWERS: [&str; 6] =
                    ["once", "once", "always", "decline", "decline", "block"];
                self.rng.pick(&ANSWERS).copied().unwrap_or("once")
            } else {
                "once"
            };
            self.world.watch.has_block |= answer == "block";
            let params = json!({ "id": id, "answer": answer, "all": all });
            self.request(client, "request.answer", params, SimRequestPurpose::Answered);
        }
    }
}
