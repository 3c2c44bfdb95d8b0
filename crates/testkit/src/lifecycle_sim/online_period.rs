//! One online period: devices start, agents send messages, connections break, and all devices stop again.

use super::{DAY, HOUR, LifecycleSim, LifecycleSimDevice, MINUTE};
use crate::world::{RELAY_URL, SimCrashPlan, SimProcessId};
use messaging_daemon_engine::SocketTier;
use serde_json::json;

impl LifecycleSim {
    /// Creates the team: one person with several devices.
    pub(super) fn create_team(&mut self) {
        self.world.watch.copies = true;
        let machines = self.rng.between(3, 4);
        for number in 0..machines {
            self.add_device(&format!("box-{number}"));
        }
        self.world.start(SimProcessId::Relay, 0);
        self.advance(100);
        for device in 0..self.devices.len() {
            let days = *self.rng.pick(&[2, 2, 3, 7, 30]).unwrap_or(&2);
            self.world.configure(device, &json!({ "identity": { "rotateEncDays": days } }));
            self.wake(device);
        }
        self.advance(1_000);
        let create =
            json!({ "relay": RELAY_URL, "team": "garden", "person": "alice", "label": "box-0" });
        match self.ask_at(0, "team.create", create) {
            Ok(made) => self.is_in(0, made["device"].as_str()),
            Err(code) => self.violation(format!("founding was refused: {code}")),
        }
        for device in 1..self.devices.len() {
            self.join(device);
        }
        // Add a second admin: only admins can remove devices, and the first may be the one that is
        // lost.
        if let Some(second) = self.devices.get(1).and_then(|held| held.machine.clone()) {
            let role = json!({ "machine": second, "role": "admin" });
            if let Err(code) = self.ask_at(0, "team.role", role) {
                self.violation(format!("a role was refused: {code}"));
            }
        }
        self.advance(MINUTE);
        self.close();
    }

    pub(super) fn add_device(&mut self, label: &str) -> usize {
        let offset = i64::try_from(self.rng.below(8_000)).unwrap_or(0) - 4_000;
        let device = self.world.add_machine(offset);
        let quality = crate::network::SimLinkLatency { delay: 20, worst: 500 };
        self.world.network_mut().set_quality(device, quality);
        self.devices.push(LifecycleSimDevice {
            label: label.to_owned(),
            client: None,
            agent: None,
            machine: None,
            is_in: false,
            away_until: 0,
            copies: Vec::new(),
        });
        device
    }

    fn is_in(&mut self, device: usize, machine: Option<&str>) {
        if let Some(held) = self.devices.get_mut(device) {
            held.machine = machine.map(str::to_owned);
            held.is_in = true;
        }
    }

    /// Joins a device to the team with the help of a running admin.
    pub(super) fn join(&mut self, device: usize) {
        let host = [0, 1].into_iter().find(|host| {
            *host != device
                && self.devices.get(*host).is_some_and(|held| held.is_in && held.client.is_some())
        });
        let label = self.devices.get(device).map(|held| held.label.clone()).unwrap_or_default();
        let Some(host) = host else { return self.violation("nobody is there to invite") };
        let joined = if self.rng.chance(60) {
            self.add(host, device, &label)
        } else {
            self.ask_at(host, "team.invite", json!({ "person": "alice" })).and_then(|invite| {
                self.ask_at(
                    device,
                    "team.join",
                    json!({ "ticket": invite["ticket"], "label": label }),
                )
            })
        };
        match joined {
            Ok(joined) => self.is_in(device, joined["device"].as_str()),
            Err(code) => self.violation(format!("machine {device} cannot join: {code}")),
        }
    }

    /// Lets time pass with only the relay running.
    pub(super) fn sleep(&mut self, ms: u64) {
        let some = self.rng.below(HOUR);
        self.advance(ms + some);
    }

    /// Starts a device's daemon and connects its clients.
    pub(super) fn wake(&mut self, device: usize) {
        self.world.start(SimProcessId::Daemon(device), 0);
        self.advance(50);
        self.connect(device);
    }

    fn connect(&mut self, device: usize) {
        let needs = |held: &Option<u64>| held.is_none();
        if self.devices.get(device).is_some_and(|held| needs(&held.client)) {
            let client = self.world.connect(device, SocketTier::Admin);
            if let Some(held) = self.devices.get_mut(device) {
                held.client = client;
            }
        }
        if self.devices.get(device).is_some_and(|held| held.is_in && needs(&held.agent))
            && let Some(agent) = self.world.connect(device, SocketTier::Agent)
        {
            if let Some(held) = self.devices.get_mut(device) {
                held.agent = Some(agent);
            }
            let key = key_of(self.home_of(device));
            let params = json!({ "key": key, "agent": "codex", "name": "api", "tier": "pull" });
            if let Err(code) = self.ask(agent, "session.register", params)
                && !matches!(code.as_str(), "lost" | "no_identity" | "not_member")
            {
                self.violation(format!("registering at machine {device} was refused: {code}"));
            }
        }
    }

    /// Chooses the devices that start in a sitting.
    fn choose_participants(&mut self) -> Vec<usize> {
        let now = self.world.now();
        let mut here = Vec::new();
        for device in 0..self.devices.len() {
            if self.gone.contains(&device)
                || self.devices.get(device).is_some_and(|held| held.away_until > now)
            {
                continue;
            }
            let host = device < 2;
            if !host && self.rng.chance(12) {
                // Stay offline for days, sometimes longer than the envelope lifetime.
                let days = if self.rng.chance(15) {
                    self.rng.between(8, 12)
                } else {
                    self.rng.between(1, 5)
                };
                if let Some(held) = self.devices.get_mut(device) {
                    held.away_until = now + days * DAY;
                }
                continue;
            }
            here.push(device);
        }
        here
    }

    /// Runs a sitting, in which the participating devices message each other for some minutes.
    pub(super) fn run_online_period(&mut self) {
        let here = self.choose_participants();
        for device in &here {
            self.wake(*device);
        }
        self.advance(5_000);
        for round in 0..3 {
            for device in &here {
                self.connect(*device);
                if self.rng.chance(60) {
                    self.send_to_random_device(*device);
                }
            }
            if round < 2 {
                self.inject_fault(&here);
            }
            self.advance(50_000);
        }
        // Stop injecting faults and let in-flight work finish.
        self.advance(2 * MINUTE);
        // A device counts as offline if it has no keys, or a clock that the relay may refuse.
        let is_able =
            |device: &usize| self.world.has_keys(*device) && self.mistimed != Some(*device);
        let able: Vec<usize> = here.iter().copied().filter(is_able).collect();
        self.tracker.record_period(self.world.now(), &able);
        for device in here {
            self.check_alarm(device);
        }
        self.close();
    }

    fn inject_fault(&mut self, here: &[usize]) {
        let Some(device) = self.rng.pick(here).copied() else { return };
        match self.rng.below(10) {
            0..2 => self.world.cut(device),
            2..4 => {
                let some = usize::try_from(self.rng.below(4)).unwrap_or(0);
                let crash =
                    SimCrashPlan { inputs: some, effects: some, silent: self.rng.chance(20) };
                let process = if self.rng.chance(25) {
                    SimProcessId::Relay
                } else {
                    SimProcessId::Daemon(device)
                };
                if self.world.is_up(process) {
                    self.world.crash(process, crash);
                    self.world.start(process, 500);
                }
            }
            4 => {
                // Rotate a key manually, regardless of the schedule.
                self.rotate(device);
            }
            _ => {}
        }
    }

    /// Stops all daemons, as when their devices shut down. Each home may then be backed up.
    pub(super) fn close(&mut self) {
        let now = self.world.now();
        for device in 0..self.devices.len() {
            let process = SimProcessId::Daemon(device);
            if !self.world.is_up(process) {
                continue;
            }
            self.world.crash(process, SimCrashPlan { inputs: 0, effects: 0, silent: false });
        }
        // A daemon with pending work stops in its next turn.
        self.closing = true;
        self.advance(20);
        self.closing = false;
        self.record_arrivals();
        for device in 0..self.devices.len() {
            if let Some(held) = self.devices.get_mut(device) {
                held.client = None;
                held.agent = None;
            }
            if self.world.is_up(SimProcessId::Daemon(device)) {
                self.world.crash(
                    SimProcessId::Daemon(device),
                    SimCrashPlan { inputs: 0, effects: 0, silent: false },
                );
            }
            if let (Some(copy), Some(held)) =
                (self.world.copy_home(device), self.devices.get_mut(device))
            {
                held.copies.push((now, copy));
            }
        }
    }
}

/// Returns the session key of a device's agent.
pub(super) fn key_of(device: usize) -> String {
    format!("key-of-the-agent-at-machine-{device:04}")
}
