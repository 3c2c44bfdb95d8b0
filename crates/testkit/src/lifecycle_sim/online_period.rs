//! One online period: devices start, agents send messages, connections break, and all devices stop again.

use super::{DAY, HOUR, LifecycleSim, LifecycleSimDevice, MINUTE};
use crate::world::{RELAY_URL, SimCrashPlan, SimProcessId};
use messaging_daemon_engine::SocketTier;
use serde_json::json;

impl LifecycleSim {
    /// Creates the team: one person with several devices.
    pub(super) fn create_team(&mut self) {
        self.world.watch.copies = true;
        let machines = self.dice.between(3, 4);
        for number in 0..machines {
            self.add_device(&format!("box-{number}"));
        }
        self.world.start(SimProcessId::Relay, 0);
        self.advance(100);
        for seat in 0..self.seats.len() {
            let days = *self.dice.pick(&[2, 2, 3, 7, 30]).unwrap_or(&2);
            self.world.configure(seat, &json!({ "identity": { "rotateEncDays": days } }));
            self.wake(seat);
        }
        self.advance(1_000);
        let create =
            json!({ "relay": RELAY_URL, "team": "garden", "person": "alice", "label": "box-0" });
        match self.ask_at(0, "team.create", create) {
            Ok(made) => self.is_in(0, made["device"].as_str()),
            Err(code) => self.violation(format!("founding was refused: {code}")),
        }
        for seat in 1..self.seats.len() {
            self.join(seat);
        }
        // Add a second admin: only admins can remove devices, and the first may be the one that is
        // lost.
        if let Some(second) = self.seats.get(1).and_then(|held| held.machine.clone()) {
            let role = json!({ "machine": second, "role": "admin" });
            if let Err(code) = self.ask_at(0, "team.role", role) {
                self.violation(format!("a role was refused: {code}"));
            }
        }
        self.advance(MINUTE);
        self.close();
    }

    pub(super) fn add_device(&mut self, label: &str) -> usize {
        let offset = i64::try_from(self.dice.below(8_000)).unwrap_or(0) - 4_000;
        let seat = self.world.add_machine(offset);
        let quality = crate::network::SimLinkLatency { delay: 20, worst: 500 };
        self.world.network_mut().set_quality(seat, quality);
        self.seats.push(LifecycleSimDevice {
            label: label.to_owned(),
            client: None,
            agent: None,
            machine: None,
            is_in: false,
            away_until: 0,
            copies: Vec::new(),
        });
        seat
    }

    fn is_in(&mut self, seat: usize, machine: Option<&str>) {
        if let Some(held) = self.seats.get_mut(seat) {
            held.machine = machine.map(str::to_owned);
            held.is_in = true;
        }
    }

    /// Joins a device to the team with the help of a running admin.
    pub(super) fn join(&mut self, seat: usize) {
        let host = [0, 1].into_iter().find(|host| {
            *host != seat
                && self.seats.get(*host).is_some_and(|held| held.is_in && held.client.is_some())
        });
        let label = self.seats.get(seat).map(|held| held.label.clone()).unwrap_or_default();
        let Some(host) = host else { return self.violation("nobody is there to invite") };
        let joined = if self.dice.chance(60) {
            self.add(host, seat, &label)
        } else {
            self.ask_at(host, "team.invite", json!({ "person": "alice" })).and_then(|invite| {
                self.ask_at(
                    seat,
                    "team.join",
                    json!({ "ticket": invite["ticket"], "label": label }),
                )
            })
        };
        match joined {
            Ok(joined) => self.is_in(seat, joined["device"].as_str()),
            Err(code) => self.violation(format!("machine {seat} cannot join: {code}")),
        }
    }

    /// Lets time pass with only the relay running.
    pub(super) fn sleep(&mut self, ms: u64) {
        let some = self.dice.below(HOUR);
        self.advance(ms + some);
    }

    /// Starts a device's daemon and connects its clients.
    pub(super) fn wake(&mut self, seat: usize) {
        self.world.start(SimProcessId::Daemon(seat), 0);
        self.advance(50);
        self.connect(seat);
    }

    fn connect(&mut self, seat: usize) {
        let needs = |held: &Option<u64>| held.is_none();
        if self.seats.get(seat).is_some_and(|held| needs(&held.client)) {
            let client = self.world.connect(seat, SocketTier::Admin);
            if let Some(held) = self.seats.get_mut(seat) {
                held.client = client;
            }
        }
        if self.seats.get(seat).is_some_and(|held| held.is_in && needs(&held.agent))
            && let Some(agent) = self.world.connect(seat, SocketTier::Agent)
        {
            if let Some(held) = self.seats.get_mut(seat) {
                held.agent = Some(agent);
            }
            let key = key_of(self.home_of(seat));
            let params = json!({ "key": key, "agent": "codex", "name": "api", "tier": "pull" });
            if let Err(code) = self.ask(agent, "session.register", params)
                && !matches!(code.as_str(), "lost" | "no_identity" | "not_member")
            {
                self.violation(format!("registering at machine {seat} was refused: {code}"));
            }
        }
    }

    /// Chooses the devices that start in a sitting.
    fn choose_participants(&mut self) -> Vec<usize> {
        let now = self.world.now();
        let mut here = Vec::new();
        for seat in 0..self.seats.len() {
            if self.gone.contains(&seat)
                || self.seats.get(seat).is_some_and(|held| held.away_until > now)
            {
                continue;
            }
            let host = seat < 2;
            if !host && self.dice.chance(12) {
                // Stay offline for days, sometimes longer than the envelope lifetime.
                let days = if self.dice.chance(15) {
                    self.dice.between(8, 12)
                } else {
                    self.dice.between(1, 5)
                };
                if let Some(held) = self.seats.get_mut(seat) {
                    held.away_until = now + days * DAY;
                }
                continue;
            }
            here.push(seat);
        }
        here
    }

    /// Runs a sitting, in which the participating devices message each other for some minutes.
    pub(super) fn run_online_period(&mut self) {
        let here = self.choose_participants();
        for seat in &here {
            self.wake(*seat);
        }
        self.advance(5_000);
        for round in 0..3 {
            for seat in &here {
                self.connect(*seat);
                if self.dice.chance(60) {
                    self.send_to_random_device(*seat);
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
        let is_able = |seat: &usize| self.world.has_keys(*seat) && self.mistimed != Some(*seat);
        let able: Vec<usize> = here.iter().copied().filter(is_able).collect();
        self.letters.record_period(self.world.now(), &able);
        for seat in here {
            self.check_alarm(seat);
        }
        self.close();
    }

    fn inject_fault(&mut self, here: &[usize]) {
        let Some(seat) = self.dice.pick(here).copied() else { return };
        match self.dice.below(10) {
            0..2 => self.world.cut(seat),
            2..4 => {
                let some = usize::try_from(self.dice.below(4)).unwrap_or(0);
                let crash =
                    SimCrashPlan { inputs: some, effects: some, silent: self.dice.chance(20) };
                let party = if self.dice.chance(25) {
                    SimProcessId::Relay
                } else {
                    SimProcessId::Daemon(seat)
                };
                if self.world.is_up(party) {
                    self.world.crash(party, crash);
                    self.world.start(party, 500);
                }
            }
            4 => {
                // Rotate a key manually, regardless of the schedule.
                self.rotate(seat);
            }
            _ => {}
        }
    }

    /// Stops all daemons, as when their devices shut down. Each home may then be backed up.
    pub(super) fn close(&mut self) {
        let now = self.world.now();
        for seat in 0..self.seats.len() {
            let party = SimProcessId::Daemon(seat);
            if !self.world.is_up(party) {
                continue;
            }
            self.world.crash(party, SimCrashPlan { inputs: 0, effects: 0, silent: false });
        }
        // A daemon with pending work stops in its next turn.
        self.closing = true;
        self.advance(20);
        self.closing = false;
        self.record_arrivals();
        for seat in 0..self.seats.len() {
            if let Some(held) = self.seats.get_mut(seat) {
                held.client = None;
                held.agent = None;
            }
            if self.world.is_up(SimProcessId::Daemon(seat)) {
                self.world.crash(
                    SimProcessId::Daemon(seat),
                    SimCrashPlan { inputs: 0, effects: 0, silent: false },
                );
            }
            if let (Some(copy), Some(held)) = (self.world.copy_home(seat), self.seats.get_mut(seat))
            {
                held.copies.push((now, copy));
            }
        }
    }
}

/// Returns the session key of a device's agent.
pub(super) fn key_of(seat: usize) -> String {
    format!("key-of-the-agent-at-machine-{seat:04}")
}
