//! Simulated team actions: creating, inviting, joining, changing roles, removing and leaving.

use super::{ScheduledSimStep, SimRequestPurpose, SimScenario};
use crate::world::{RELAY_URL, SimProcessId};
use messaging_daemon_engine::SocketTier;
use serde_json::{Value, json};

/// A device's membership, as its person knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SimMembership {
    /// In no team.
    Outside,
    /// In the team.
    Member,
    /// Removed from the team, or left it.
    Gone,
    /// Its keys are being replaced.
    Replacing,
}

impl SimScenario {
    pub(super) fn person_connects(&mut self, device: usize) {
        let Some(held) = self.devices.get(device) else { return };
        if held.client.is_some() || !self.world.is_up(SimProcessId::Daemon(device)) {
            return;
        }
        let client = self.world.connect(device, SocketTier::Admin);
        if let Some(held) = self.devices.get_mut(device) {
            held.client = client;
        }
        self.advance_join(device);
    }

    /// Takes the next step toward getting a device into the team.
    pub(super) fn advance_join(&mut self, device: usize) {
        let Some(held) = self.devices.get(device) else { return };
        let Some(client) = held.client else { return };
        if held.busy || held.membership != SimMembership::Outside {
            return;
        }
        if self.profile.directory {
            return self.start_binding(device, client);
        }
        let person = held.person.clone();
        let label = held.label.clone();
        if let Some(ticket) = held.ticket.clone() {
            let params = json!({ "ticket": ticket, "label": label });
            self.request(client, "team.join", params, SimRequestPurpose::Join(device));
        } else if device == 0 {
            let params = json!({
                "relay": RELAY_URL, "team": "garden", "person": person, "label": label
            });
            self.request(client, "team.create", params, SimRequestPurpose::Found(device));
        } else {
            return;
        }
        if let Some(held) = self.devices.get_mut(device) {
            held.busy = true;
        }
    }

    pub(super) fn on_joined(&mut self, device: usize, result: &Value) {
        if let Some(held) = self.devices.get_mut(device) {
            held.busy = false;
            held.membership = SimMembership::Member;
            held.machine = result["device"].as_str().map(str::to_owned);
        }
    }

    pub(super) fn on_join_refused(&mut self, device: usize, code: &str) {
        let Some(held) = self.devices.get_mut(device) else { return };
        held.busy = false;
        match code {
            // The ticket is no longer usable, so a new invite is needed.
            "invite_invalid" | "expired" | "forbidden" => held.ticket = None,
            // The device may have joined already, with the response lost.
            "invalid_state" => return self.query_status(device),
            "relay_unavailable" | "rate_limited" | "internal" | "roster_conflict"
            | "daemon_unavailable" => {}
            other if self.profile.directory => self.on_bind_refused(other),
            other => {
                self.world.watch.violation(format!("founding or joining was refused: {other}"));
            }
        }
        let delay = self.rng.between(500, 5_000);
        self.schedule(delay, ScheduledSimStep::Pursue(device));
    }

    /// Queries the daemon's status after a lost response.
    pub(super) fn requery_status(&mut self, device: usize) {
        if let Some(held) = self.devices.get_mut(device) {
            held.busy = false;
        }
        self.query_status(device);
    }

    fn query_status(&mut self, device: usize) {
        let Some(held) = self.devices.get_mut(device) else { return };
        // If the client is disconnected, `advance_join` sends the query after it reconnects.
        if let Some(client) = held.client {
            held.busy = true;
            self.request(client, "daemon.status", json!({}), SimRequestPurpose::Look(device));
        }
    }

    pub(super) fn on_status(&mut self, device: usize, status: &Value) {
        let Some(held) = self.devices.get_mut(device) else { return };
        held.busy = false;
        let is_in = if self.profile.directory { "identity" } else { "team" };
        if status[is_in].is_object() && held.membership == SimMembership::Outside {
            held.membership = SimMembership::Member;
            held.machine = status["identity"]["device"].as_str().map(str::to_owned);
        }
        // Joining a key directory takes longer, both for the directory and for the person.
        let delay = if self.profile.directory { self.rng.between(5_000, 40_000) } else { 1_000 };
        self.schedule(delay, ScheduledSimStep::Pursue(device));
    }

    pub(super) fn invited(&mut self, to: usize, result: &Value) {
        if let Some(held) = self.devices.get_mut(to)
            && held.membership == SimMembership::Outside
            && held.ticket.is_none()
        {
            held.ticket = result["ticket"].as_str().map(str::to_owned);
            let delay = self.rng.tail(300, 20_000);
            self.schedule(delay, ScheduledSimStep::Pursue(to));
        }
    }

    pub(super) fn removed(&mut self, target: usize) {
        if let Some(held) = self.devices.get_mut(target) {
            held.membership = SimMembership::Gone;
        }
    }

    /// Performs a random team action as a member.
    pub(super) fn act_on_team(&mut self) {
        let members: Vec<usize> = (0..self.devices.len())
            .filter(|device| {
                self.devices.get(*device).is_some_and(|held| {
                    held.membership == SimMembership::Member && held.client.is_some()
                })
            })
            .collect();
        let Some(by) = self.rng.pick(&members).copied() else { return };
        let Some(client) = self.devices.get(by).and_then(|held| held.client) else { return };
        if self.profile.directory {
            return self.act_on_devices(by, client);
        }
        let target = self.rng.pick(&members).copied().unwrap_or(by);
        let Some(machine) = self.devices.get(target).and_then(|held| held.machine.clone()) else {
            return;
        };
        match self.rng.below(10) {
            0..4 => {
                let role = if self.rng.chance(60) { "admin" } else { "member" };
                let params = json!({ "machine": machine, "role": role });
                self.request(client, "team.role", params, SimRequestPurpose::TeamAct);
            }
            4 if members.len() > 2 => {
                // The daemon decides whether the caller is an admin, so only its response shows
                // whether the target was removed.
                self.ledger.may_be_removed(target);
                let params = json!({ "machine": machine });
                self.request(client, "team.remove", params, SimRequestPurpose::Remove { target });
            }
            5 => {
                let person = self.devices.get(by).map(|held| held.person.clone());
                let params = json!({ "person": person, "ttlMs": 60_000 });
                self.request(client, "team.invite", params, SimRequestPurpose::TeamAct);
            }
            6 => {
                let params = json!({ "inviteId": "01ARZ3NDEKTSV4RRFFQ69G5FAV" });
                self.request(client, "team.revoke", params, SimRequestPurpose::TeamAct);
            }
            _ => self.request(client, "team.list", json!({}), SimRequestPurpose::TeamAct),
        }
    }

    /// Has a member invite a non-member that has no ticket, if there is one.
    pub(super) fn invite_somebody(&mut self) -> bool {
        if self.profile.directory {
            return false;
        }
        let pick = |membership: SimMembership| {
            let devices = self.devices.iter().enumerate();
            devices
                .filter(|(_, held)| held.membership == membership)
                .map(|(number, _)| number)
                .collect::<Vec<usize>>()
        };
        let members = pick(SimMembership::Member);
        let mut outside = pick(SimMembership::Outside);
        outside
            .retain(|device| self.devices.get(*device).is_some_and(|held| held.ticket.is_none()));
        let Some(by) = self.rng.pick(&members).copied() else { return false };
        let Some(to) = self.rng.pick(&outside).copied() else { return false };
        let Some(client) = self.devices.get(by).and_then(|held| held.client) else { return false };
        let Some(person) = self.devices.get(to).map(|held| held.person.clone()) else {
            return false;
        };
        self.request(
            client,
            "team.invite",
            json!({ "person": person }),
            SimRequestPurpose::Invite { to },
        );
        true
    }
}
