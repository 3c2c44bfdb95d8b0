//! Simulates weeks of a device's lifecycle: key rotation, restored backups, duplicate instances,
//! lost keys, removal, wrong clocks and days offline. Classical and hybrid devices exchange messages
//! throughout.
//! Spec: §4 "Encryption-key rotation", §8.9
//!
//! A run consists of online periods: a few minutes in which most devices are up and their
//! agents send messages. Between periods every daemon is down, so that time costs nothing to
//! simulate.

mod incident;
mod keys;
mod messages;
mod online_period;

use crate::event_queue::SimTimeMs;
use crate::rng::SimRng;
use crate::scenario::SimReport;
use crate::world::{HomeCopy, SimClientId, SimObservation, SimWorld};
use incident::SimIncident;
use messages::SimMessageTracker;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// A lifecycle simulation in progress.
pub struct LifecycleSim {
    seed: u64,
    rng: SimRng,
    world: SimWorld,
    devices: Vec<LifecycleSimDevice>,
    tracker: SimMessageTracker,
    fate: SimIncident,
    requests: i64,
    /// The response to the pending request.
    answer: Option<(i64, Value)>,
    /// Connections that ended.
    hung: Vec<SimClientId>,
    /// Whether all daemons are shutting down.
    closing: bool,
    /// Devices that are retired.
    gone: BTreeSet<usize>,
    /// Devices whose messages are currently allowed to get lost.
    disturbed: BTreeSet<usize>,
    /// The seats whose key an admin has revoked at some time.
    revoked: BTreeSet<usize>,
    /// Whether the relay's clock is wrong.
    relay_wrong: bool,
    /// The device whose clock is wrong.
    mistimed: Option<usize>,
}

/// A simulated device and its home directory.
struct LifecycleSimDevice {
    label: String,
    client: Option<SimClientId>,
    agent: Option<SimClientId>,
    machine: Option<String>,
    /// Whether the device is believed to be in the team.
    is_in: bool,
    /// The time until which the device is offline, in ms.
    away_until: SimTimeMs,
    /// Backups of the home, taken at the end of earlier sittings.
    copies: Vec<(SimTimeMs, HomeCopy)>,
}

const HOUR: u64 = 3_600_000;
const DAY: u64 = 24 * HOUR;
const MINUTE: u64 = 60_000;

impl LifecycleSim {
    /// Whether a seed runs as a lifecycle simulation.
    #[must_use]
    pub fn is_of(seed: u64) -> bool {
        SimRng::stream(seed, 6).chance(LIVES)
    }

    /// Sets a run up.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        let mut rng = SimRng::stream(seed, 7);
        let fate = SimIncident::of(seed, &mut rng);
        Self {
            seed,
            rng,
            world: SimWorld::new(seed),
            devices: Vec::new(),
            tracker: SimMessageTracker::default(),
            fate,
            requests: 0,
            answer: None,
            hung: Vec::new(),
            closing: false,
            gone: BTreeSet::new(),
            disturbed: BTreeSet::new(),
            revoked: BTreeSet::new(),
            relay_wrong: false,
            mistimed: None,
        }
    }

    /// Logs every step to `trace`.
    pub fn set_trace(&mut self, trace: fn(&str)) {
        trace(&format!("{:?}", self.fate));
        self.world.set_trace(trace);
    }

    /// Runs to the end and reports invariant violations.
    #[must_use]
    pub fn run(mut self) -> SimReport {
        self.create_team();
        let sittings = self.rng.between(8, 16);
        let turn = self.rng.between(3, sittings - 3);
        for number in 0..sittings {
            let gap = *self.rng.pick(&[6 * HOUR, DAY, DAY, 2 * DAY, 4 * DAY]).unwrap_or(&DAY);
            self.sleep(gap);
            if number == turn {
                self.apply_incident();
            }
            self.run_online_period();
            if number == turn + 2 {
                self.recover_from_alarm();
            }
        }
        self.recover();
        self.verify_losses_reported();
        let (promised, arrived) = self.tracker.counts();
        SimReport {
            seed: self.seed,
            violations: self.world.watch.violations().to_vec(),
            steps: self.world.steps(),
            promised,
            arrived,
            tasks: 0,
            lines: 0,
            mixes: self.world.watch.mixes.clone(),
            lasted: self.world.now(),
            fingerprint: self.world.fingerprint(),
        }
    }

    fn violation(&mut self, what: impl Into<String>) {
        let what = what.into();
        self.world.watch.violation(what);
    }

    /// Advances the simulation by `ms`.
    fn advance(&mut self, ms: u64) {
        let until = self.world.now() + ms;
        while let Some(happened) = self.world.next(until) {
            self.observe(happened);
        }
    }

    fn observe(&mut self, happened: SimObservation) {
        match happened {
            SimObservation::Line(_, line) => {
                let Ok(value) = serde_json::from_str::<Value>(&line) else { return };
                if let Some(id) = value["id"].as_i64() {
                    self.answer = Some((id, value));
                }
            }
            SimObservation::Hung(client) => {
                for device in &mut self.devices {
                    device.client = device.client.filter(|held| *held != client);
                    device.agent = device.agent.filter(|held| *held != client);
                }
                self.hung.push(client);
            }
            // A process that crashes during a sitting restarts in the same sitting.
            SimObservation::Down(process) if !self.closing => {
                let delay = self.rng.tail(300, 5_000);
                self.world.start(process, delay);
            }
            SimObservation::Down(_)
            | SimObservation::Up(_)
            | SimObservation::Reminder(_)
            | SimObservation::Nothing => {}
        }
    }

    /// Sends a request to a daemon and waits for the response.
    ///
    /// Errors: the code of a refusal; `lost` when no answer came.
    fn ask(&mut self, client: SimClientId, method: &str, params: Value) -> Result<Value, String> {
        self.requests += 1;
        let id = self.requests;
        let line = json!({ "jsonrpc": "2.0", "id": id, "method": method, "params": params });
        self.world.client_send(client, format!("{line}\n").into_bytes());
        let until = self.world.now() + MINUTE;
        while let Some(happened) = self.world.next(until) {
            self.observe(happened);
            if let Some((_, value)) = self.answer.take_if(|(answered, _)| *answered == id) {
                return match value["error"]["data"]["code"].as_str() {
                    Some(code) => Err(code.to_owned()),
                    None => Ok(value["result"].clone()),
                };
            }
            if self.hung.contains(&client) {
                break;
            }
        }
        Err("lost".to_owned())
    }

    /// Sends a request on a device's admin socket.
    fn ask_at(&mut self, device: usize, method: &str, params: Value) -> Result<Value, String> {
        let client = self.devices.get(device).and_then(|held| held.client);
        client.map_or(Err("lost".to_owned()), |client| self.ask(client, method, params))
    }
}

/// The percentage of seeds that run as lifecycle simulations.
const LIVES: u64 = 7;
