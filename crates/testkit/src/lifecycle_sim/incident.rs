//! The incident that hits one device mid-run, the checks that follow it, and the recovery.
//! Spec: §4, §8.9

use super::{DAY, HOUR, LifecycleSim, MINUTE};
use crate::rng::SimRng;
use crate::world::SimProcessId;
use serde_json::{Value, json};

/// The kind of incident.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SimIncidentKind {
    /// No incident. Only time passes.
    Nothing,
    /// An admin removes the device.
    Removal,
    /// The home is restored from a backup.
    Restore,
    /// Only the keys are restored from a backup.
    OldKeys,
    /// The keys are lost.
    NoKeys,
    /// Two instances of the home run at once.
    Twin,
    /// The device's or the relay's clock is wrong.
    Clock { relay: bool, by: i64 },
    /// An admin replaces the device's key.
    AdminRekey,
    /// The X-Wing seeds are lost, by themselves or because an older version runs.
    NoSeeds { downgrade: bool },
}

/// The incident and the devices that it affects.
pub(super) struct SimIncident {
    kind: SimIncidentKind,
    victim: usize,
    twin: Option<usize>,
}

impl std::fmt::Debug for SimIncident {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:?} at machine {}", self.kind, self.victim)
    }
}

impl SimIncident {
    /// Chooses the incident. Any fifteen seeds in a row have every kind.
    pub(super) fn of(seed: u64, rng: &mut SimRng) -> Self {
        let kind = match seed % 15 {
            0 => SimIncidentKind::Nothing,
            1 => SimIncidentKind::Removal,
            2..5 => SimIncidentKind::Restore,
            5 | 14 => SimIncidentKind::OldKeys,
            6 => SimIncidentKind::NoKeys,
            7..9 => SimIncidentKind::Twin,
            9..11 => {
                const BY: [u64; 5] = [5 * MINUTE, HOUR, DAY, 30 * DAY, 365 * DAY];
                let by = rng.pick(&BY).copied().unwrap_or(HOUR).cast_signed();
                SimIncidentKind::Clock {
                    relay: rng.chance(35),
                    by: if rng.chance(50) { by } else { -by },
                }
            }
            11 => SimIncidentKind::NoSeeds { downgrade: false },
            12 => SimIncidentKind::NoSeeds { downgrade: true },
            _ => SimIncidentKind::AdminRekey,
        };
        Self { kind, victim: 2, twin: None }
    }
}

impl LifecycleSim {
    /// Returns the index of the device whose home the device at `device` uses. A duplicate instance
    /// uses the victim's home.
    pub(super) fn home_of(&self, device: usize) -> usize {
        if self.fate.twin == Some(device) { self.fate.victim } else { device }
    }

    /// Applies the incident while all daemons are down.
    pub(super) fn apply_incident(&mut self) {
        let victim = self.fate.victim;
        match self.fate.kind {
            SimIncidentKind::Nothing => {}
            SimIncidentKind::Removal => self.remove(victim),
            SimIncidentKind::Restore => {
                let copies = self.devices.get(victim).map_or(0, |held| held.copies.len());
                let index = self.rng.index(copies).unwrap_or(0);
                if copies > 0
                    && let Some(held) = self.devices.get_mut(victim)
                {
                    let (at, copy) = held.copies.remove(index);
                    self.world.put_home(victim, &copy);
                    self.world.watch.mixes.extend(copy.mix());
                    self.tracker.forget(victim, at);
                    self.tracker.waive_delivery(Some(victim));
                }
            }
            SimIncidentKind::OldKeys => {
                let copies = self.devices.get(victim).map_or(0, |held| held.copies.len());
                let index = self.rng.index(copies).unwrap_or(0);
                if let Some((_, copy)) =
                    self.devices.get(victim).and_then(|held| held.copies.get(index))
                {
                    self.world.put_keys(victim, Some(copy));
                    self.world.watch.mixes.extend(copy.mix());
                }
                self.tracker.waive_delivery(Some(victim));
            }
            SimIncidentKind::NoKeys => self.world.put_keys(victim, None),
            SimIncidentKind::NoSeeds { downgrade } => self.lose_seeds(victim, downgrade),
            SimIncidentKind::Twin => self.run_duplicate(victim),
            SimIncidentKind::Clock { relay, by } => {
                let process =
                    if relay { SimProcessId::Relay } else { SimProcessId::Daemon(victim) };
                self.world.set_clock(process, by);
                // A wrong clock on a device loses no mail (§5), but the relay's clock decides what
                // has expired.
                if relay {
                    self.tracker.waive_delivery(None);
                }
                self.relay_wrong = relay;
                self.mistimed = (!relay).then_some(victim);
            }
            SimIncidentKind::AdminRekey => {
                self.with_host(|life, host| {
                    let machine = life.devices.get(victim).and_then(|held| held.machine.clone());
                    if let Err(code) =
                        life.ask_at(host, "team.rekey", json!({ "machine": machine }))
                    {
                        life.violation(format!("an admin's rekey was refused: {code}"));
                    }
                });
                self.revoked.insert(victim);
                self.tracker.waive_delivery(Some(victim));
                self.disturbed.insert(victim);
            }
        }
        self.waive_if_restored(victim);
    }

    /// Waives the delivery guarantee for a device that raises the `restored` alarm.
    fn waive_if_restored(&mut self, device: usize) {
        let machine =
            self.devices.get(device).and_then(|held| held.machine.clone()).unwrap_or_default();
        if self.world.alarm_of(device, &machine) == Some("restored") {
            self.tracker.waive_delivery(Some(device));
            self.disturbed.insert(device);
        }
    }

    /// Starts an admin's device just long enough to run `act`.
    pub(super) fn with_host(&mut self, act: impl FnOnce(&mut Self, usize)) {
        self.wake(0);
        self.advance(MINUTE);
        act(self, 0);
        self.advance(MINUTE);
        self.close();
    }

    fn remove(&mut self, device: usize) {
        self.tracker.waive_delivery(Some(device));
        self.disturbed.insert(device);
        self.with_host(|life, host| {
            let machine = life.devices.get(device).and_then(|held| held.machine.clone());
            if let Err(code) = life.ask_at(host, "team.remove", json!({ "machine": machine })) {
                life.violation(format!("a removal was refused: {code}"));
            }
        });
        if let Some(held) = self.devices.get_mut(device) {
            held.is_in = false;
        }
    }

    /// Runs a duplicate of a home for some hours. The two must not displace each other forever, and
    /// nothing may be lost.
    fn run_duplicate(&mut self, victim: usize) {
        let label = self.devices.get(victim).map(|held| held.label.clone()).unwrap_or_default();
        let machine = self.devices.get(victim).and_then(|held| held.machine.clone());
        let twin = self.add_device(&label);
        let Some(copy) = self.world.copy_home(victim) else { return };
        self.world.put_home(twin, &copy);
        if let Some(held) = self.devices.get_mut(twin) {
            held.machine = machine;
            held.is_in = true;
        }
        self.fate.twin = Some(twin);
        let dials = |life: &Self| -> u32 {
            let daemons = life.world.daemons();
            [victim, twin].iter().filter_map(|at| daemons.get(*at)).map(|daemon| daemon.dials).sum()
        };
        let before = dials(self);
        let here = [0, 1, victim, twin];
        for device in here {
            self.wake(device);
        }
        self.advance(20_000);
        for round in 0..12 {
            for device in here {
                self.wake(device);
                if self.rng.chance(40) {
                    self.send_to_random_device(device);
                }
            }
            self.advance(15 * MINUTE);
            if round == 1 {
                self.check_duplicate(victim, twin);
            }
        }
        self.record_arrivals();
        // Allow each copy one attempt per twenty minutes, plus the initial burst of reconnects.
        let dialled = dials(self) - before;
        if dialled > 40 {
            self.violation(format!("two copies of a home dialled {dialled} times in three hours"));
        }
        // Recover by stopping one copy permanently.
        self.close();
        self.gone.insert(twin);
        self.tracker.waive_delivery(Some(twin));
        // One copy may have refused an envelope that the other fetched from the relay but had no
        // time to report.
        self.tracker.waive_delivery(Some(victim));
    }

    fn check_duplicate(&mut self, victim: usize, twin: usize) {
        let mut said = Vec::new();
        for device in [victim, twin] {
            let status = self.ask_at(device, "daemon.status", json!({})).unwrap_or_default();
            said.push(status["relay"]["lastError"].as_str().unwrap_or_default().to_owned());
        }
        if !said.iter().any(|said| said == messaging_daemon_engine::TWIN) {
            self.violation(format!("neither of two copies of a home says so: {said:?}"));
        }
    }

    /// Performs the recovery that the alarm asks for, one sitting later.
    pub(super) fn recover_from_alarm(&mut self) {
        let victim = self.fate.victim;
        match self.fate.kind {
            SimIncidentKind::Nothing
            | SimIncidentKind::Removal
            | SimIncidentKind::Restore
            | SimIncidentKind::OldKeys
            | SimIncidentKind::NoSeeds { .. }
            | SimIncidentKind::Twin => {}
            SimIncidentKind::NoKeys => {
                let device = self.devices.get(victim);
                let kept = device.and_then(|held| {
                    held.copies.iter().rev().find(|(_, copy)| copy.has_keys()).map(|(_, copy)| copy)
                });
                self.world.put_keys(victim, kept);
            }
            SimIncidentKind::Clock { relay, .. } => {
                let process =
                    if relay { SimProcessId::Relay } else { SimProcessId::Daemon(victim) };
                self.world.set_clock(process, 0);
                if relay {
                    self.tracker.waive_delivery(None);
                }
                self.relay_wrong = false;
                self.mistimed = None;
            }
            SimIncidentKind::AdminRekey => {
                self.wake(victim);
                self.advance(MINUTE);
                self.rotate_now(victim);
                self.advance(MINUTE);
                self.close();
                self.tracker.waive_delivery(Some(victim));
                self.disturbed.remove(&victim);
            }
        }
        let machine =
            self.devices.get(victim).and_then(|held| held.machine.clone()).unwrap_or_default();
        let is_out = self.devices.get(victim).is_some_and(|held| !held.is_in);
        if is_out || self.world.alarm_of(victim, &machine) == Some("restored") {
            self.replace(victim);
        }
    }

    /// Gives the device new keys and a new roster entry, and removes the old one.
    fn replace(&mut self, device: usize) {
        if self.devices.get(device).is_some_and(|held| held.is_in) {
            self.remove(device);
        }
        self.gone.insert(device);
        let new = self.add_device("box-new");
        self.wake(0);
        self.wake(new);
        self.advance(MINUTE);
        self.join(new);
        self.advance(MINUTE);
        self.close();
    }

    /// Rotates a key manually. A home with an alarm must refuse.
    pub(super) fn rotate(&mut self, device: usize) {
        let machine =
            self.devices.get(device).and_then(|held| held.machine.clone()).unwrap_or_default();
        let alarm = self.world.alarm_of(device, &machine);
        let asked = self.ask_at(device, "identity.rotateEnc", json!({}));
        match (asked, alarm) {
            (Ok(_), Some(alarm)) => {
                self.violation(format!("machine {device} replaced its key, and is {alarm}"));
            }
            (Err(code), None) => {
                let fair = [
                    "lost",
                    "internal",
                    "relay_unavailable",
                    "roster_conflict",
                    "invalid_state",
                    "not_member",
                    "rate_limited",
                    "no_identity",
                    "expired",
                ];
                if !fair.contains(&code.as_str()) {
                    self.violation(format!(
                        "replacing the key of machine {device} was refused: {code}"
                    ));
                }
            }
            (Ok(_), None) | (Err(_), Some(_)) => {}
        }
    }

    pub(super) fn rotate_now(&mut self, device: usize) {
        for _ in 0..3 {
            match self.ask_at(device, "identity.rotateEnc", json!({})) {
                Ok(_) => return,
                Err(code) if matches!(code.as_str(), "relay_unavailable" | "roster_conflict") => {
                    self.advance(2 * MINUTE);
                }
                Err(code) => {
                    return self
                        .violation(format!("machine {device} cannot replace its key: {code}"));
                }
            }
        }
        self.violation(format!("machine {device} cannot replace its key"));
    }

    /// Checks that a connected device reports the expected alarm.
    pub(super) fn check_alarm(&mut self, device: usize) {
        let Some(held) = self.devices.get(device).filter(|held| held.is_in) else { return };
        let machine = held.machine.clone().unwrap_or_default();
        let Ok(status) = self.ask_at(device, "daemon.status", json!({})) else { return };
        let expected = self.world.alarm_of(device, &machine);
        let is_up = status["relay"]["state"] == "connected" || expected == Some("keys_missing");
        if is_up && status["alarm"] != expected.map_or(Value::Null, Value::from) {
            self.violation(format!(
                "machine {device} says {}, and is {expected:?}",
                status["alarm"]
            ));
        }
        if expected == Some("restored") {
            let invite = self.ask_at(device, "team.invite", json!({ "person": "alice" }));
            if invite.is_ok() {
                self.violation(format!("machine {device} runs from an older copy, and invites"));
            }
            self.tracker.waive_delivery(Some(device));
            self.disturbed.insert(device);
        }
    }

    /// Checks that after recovery every team member receives mail from every other.
    pub(super) fn recover(&mut self) {
        self.record_arrivals();
        self.verify_messages();
        let here: Vec<usize> = (0..self.devices.len())
            .filter(|device| {
                !self.gone.contains(device)
                    && self.devices.get(*device).is_some_and(|held| held.is_in)
            })
            .collect();
        for device in &here {
            self.wake(*device);
        }
        self.advance(3 * MINUTE);
        // A device that was offline for long may only now detect that it was restored from a
        // backup.
        let is_well = |life: &Self, device: usize| {
            let machine = life.devices.get(device).and_then(|held| held.machine.clone());
            life.world.alarm_of(device, &machine.unwrap_or_default()).is_none()
        };
        let here: Vec<usize> = here.into_iter().filter(|device| is_well(self, *device)).collect();
        let mut open = Vec::new();
        for from in &here {
            self.wake(*from);
            for to in here.iter().filter(|to| *to != from) {
                let token = format!("w{:05}", self.requests);
                if self.write(*from, *to) {
                    open.push((token, *from, *to));
                } else {
                    self.violation(format!("in the end machine {from} cannot write to {to}"));
                }
            }
        }
        self.advance(4 * MINUTE);
        self.record_arrivals();
        for (token, from, to) in open {
            if !self.tracker.has(&token) {
                self.violation(format!("in the end {token} from machine {from} to {to} is lost"));
            }
        }
        for device in here {
            self.check_alarm(device);
        }
    }
}
