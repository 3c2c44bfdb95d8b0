//! Device management in a key directory: signing in, linking, having the account service vouch for
//! a device again, replacing keys and removing devices.
//! Spec: §15.3, §15.9

use super::end::knows_its_removal;
use super::teams::SimMembership;
use super::{PERSONS, ScheduledSimStep, SimRequestPurpose, SimScenario};
use crate::world::SimClientId;
use serde_json::{Value, json};

impl SimScenario {
    /// Starts binding an unbound device to its person.
    pub(super) fn start_binding(&mut self, device: usize, client: SimClientId) {
        if !self.world.has_keys(device) {
            return self.schedule(1_000, ScheduledSimStep::Pursue(device));
        }
        let Some(held) = self.devices.get_mut(device) else { return };
        held.busy = true;
        let label = held.label.clone();
        let own = self.own_devices(device);
        match (self.rng.below(3), self.rng.pick(&own).copied()) {
            (0, _) => {
                let token = self.token(device);
                let params = json!({ "token": token, "label": label });
                self.request(client, "device.bind", params, SimRequestPurpose::Join(device));
            }
            (1, Some(by)) => {
                let params = json!({ "label": label });
                self.request(client, "device.link", params, SimRequestPurpose::Link { device, by });
            }
            _ => {
                let params = json!({ "label": label });
                self.request(client, "device.login", params, SimRequestPurpose::SignIn(device));
            }
        }
    }

    /// Returns the account service's token for a device's key, or an invalid token while the
    /// service is down.
    fn token(&mut self, device: usize) -> String {
        let account = self.account(device);
        let now = self.world.true_time();
        let keys = self.world.daemons().get(device).and_then(|daemon| daemon.files.identity());
        let accounts = self.world.outside_mut().map(|outside| &mut outside.accounts);
        let token = keys
            .zip(accounts)
            .and_then(|(keys, accounts)| accounts.host_token(account, keys.machine(), now).ok());
        token.unwrap_or_else(|| "none".to_owned())
    }

    fn account(&self, device: usize) -> &'static str {
        PERSONS.get(device % self.profile.persons).copied().unwrap_or("alice")
    }

    /// Approves a link, as a person who sees the same digits on both screens.
    pub(super) fn approve_link(&mut self, device: usize, by: usize, result: &Value) {
        let params = json!({ "link": result["link"], "sas": result["sas"] });
        self.ask_at(by, "device.approve", params, SimRequestPurpose::TeamAct);
        self.requery_status(device);
    }

    /// Schedules the person's decision on a sign-in code in the browser.
    pub(super) fn schedule_sign_in(&mut self, device: usize, result: &Value) {
        if let Some(code) = result["userCode"].as_str() {
            let delay = self.rng.tail(1_000, 60_000);
            self.schedule(delay, ScheduledSimStep::Decide(device, code.to_owned()));
        }
        self.requery_status(device);
    }

    /// Approves a sign-in, or occasionally denies it.
    pub(super) fn decide(&mut self, device: usize, code: &str) {
        let account = self.account(device);
        let account = (self.healed || !self.rng.chance(5)).then_some(account);
        let now = self.world.true_time();
        if let Some(outside) = self.world.outside_mut() {
            outside.accounts.decide(code, account, now);
        }
    }

    /// Checks that a binding was refused for a legitimate reason. The person then retries.
    pub(super) fn on_bind_refused(&mut self, code: &str) {
        let is_fair = matches!(
            code,
            "directory_unavailable"
                | "jelly_unavailable"
                | "log_conflict"
                | "device_limit"
                // The token's signing key is newer than the cached keys of the account service, or
                // another binding attempt won. The next status check shows which.
                | "binding_invalid"
                | "admission_invalid"
        );
        if !is_fair && !self.lies.has_begun() {
            self.world.watch.violation(format!("a device was not bound: {code}"));
        }
    }

    /// Performs a random device management action.
    pub(super) fn act_on_devices(&mut self, by: usize, client: SimClientId) {
        let own = self.own_devices(by);
        match self.rng.below(10) {
            0..3 => {
                let params = json!({ "token": self.token(by) });
                self.request(client, "device.bind", params, SimRequestPurpose::TeamAct);
            }
            3..6 => self.request(
                client,
                "identity.rotateEnc",
                json!({"allowClassical": true}),
                SimRequestPurpose::TeamAct,
            ),
            6 if own.len() > 1 => {
                let target = self.rng.pick(&own).copied().unwrap_or(by);
                if let Some((method, params)) = self.removal(by, target) {
                    self.ledger.may_be_removed(target);
                    self.request(client, method, params, SimRequestPurpose::Remove { target });
                }
            }
            7 => {
                self.ledger.may_be_removed(by);
                if let Some(held) = self.devices.get_mut(by) {
                    held.membership = SimMembership::Replacing;
                }
                self.replace(by);
            }
            _ => self.request(client, "device.list", json!({}), SimRequestPurpose::TeamAct),
        }
    }

    /// Returns the request with which the person at `by` removes a device.
    pub(super) fn removal(&mut self, by: usize, target: usize) -> Option<(&'static str, Value)> {
        let machine = self.devices.get(target)?.machine.clone()?;
        if !self.profile.directory {
            return Some(("team.remove", json!({ "machine": machine })));
        }
        let mut params = json!({ "device": machine });
        if by != target {
            params["token"] = json!(self.token(by));
        }
        Some(("device.remove", params))
    }

    /// Retries replacing a device's keys until the replacement completes.
    pub(super) fn replace(&mut self, device: usize) {
        let Some(held) = self.devices.get(device) else { return };
        if held.membership != SimMembership::Replacing {
            return;
        }
        match held.client {
            Some(client) => {
                self.request(
                    client,
                    "identity.replace",
                    json!({}),
                    SimRequestPurpose::Replace(device),
                );
            }
            None => self.schedule(2_000, ScheduledSimStep::Replace(device)),
        }
    }

    pub(super) fn replaced(&mut self, device: usize, result: &Value) {
        let Some(held) = self.devices.get_mut(device) else { return };
        if result["state"] == "done" {
            held.membership = SimMembership::Member;
            held.machine = result["device"].as_str().map(str::to_owned);
            return;
        }
        let code = result["userCode"].as_str().map(str::to_owned);
        if let Some(code) = code {
            self.schedule(2_000, ScheduledSimStep::Decide(device, code));
        }
        let delay = self.rng.tail(15_000, 60_000);
        self.schedule(delay, ScheduledSimStep::Replace(device));
    }

    pub(super) fn not_replaced(&mut self, device: usize, code: &str) {
        let rows = self.world.daemons().get(device).and_then(|daemon| daemon.rows());
        match code {
            // The device was removed in the meantime. Check the store, because a stopping daemon
            // also fails a sign-in with this code.
            "invalid_state" if rows.is_some_and(|rows| knows_its_removal(&rows)) => {
                self.removed(device);
            }
            "not_found" => self.removed(device),
            _ => {
                let delay = self.rng.tail(3_000, 20_000);
                self.schedule(delay, ScheduledSimStep::Replace(device));
            }
        }
    }
}
