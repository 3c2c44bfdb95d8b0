//! A few devices with one agent each, in a team or a key directory.

use std::collections::{BTreeMap, BTreeSet};

use messaging_daemon_engine::{ClientProcessAncestry, ProcessId, SocketTier};
use serde_json::{Value, json};

use crate::network::SimLinkLatency;
use crate::rng::SimRng;
use crate::world::{RELAY_URL, SimClientId, SimCrashPlan, SimObservation, SimProcessId, SimWorld};

pub(crate) const NAMES: [&str; 4] = ["alice", "bob", "carol", "dave"];

/// The key of each device's agent, which is called `shop`.
pub(crate) const AGENT_KEY: &str = "the-session-key-of-the-agent-shop";

/// A world whose devices are switched on and off, and called one after the other.
pub(crate) struct SimTeam {
    pub(crate) world: SimWorld,
    /// Each device's person.
    pub(crate) persons: Vec<String>,
    labels: Vec<String>,
    pub(crate) violations: Vec<String>,
    /// The methods that were called.
    pub(crate) called: BTreeSet<String>,
    /// The person's and the agent's connection to each running device.
    clients: BTreeMap<usize, [SimClientId; 2]>,
}

impl SimTeam {
    /// Gives each of up to four people one device.
    pub(crate) fn new(seed: u64, is_directory: bool, clock_offsets: &[i64]) -> Self {
        let devices: Vec<_> = NAMES
            .into_iter()
            .zip(clock_offsets)
            .map(|(name, offset)| (name, "pc", *offset))
            .collect();
        Self::with_devices(seed, is_directory, &devices)
    }

    /// Each device has a person, a label and a clock offset. A key directory chooses the label itself.
    pub(crate) fn with_devices(
        seed: u64,
        is_directory: bool,
        devices: &[(&str, &str, i64)],
    ) -> Self {
        let world = if is_directory { SimWorld::hosted(seed) } else { SimWorld::new(seed) };
        let mut team = Self {
            world,
            persons: Vec::new(),
            labels: Vec::new(),
            called: BTreeSet::new(),
            violations: Vec::new(),
            clients: BTreeMap::new(),
        };
        for &(name, label, offset) in devices {
            team.add_device(name, label, offset, 0);
        }

        // Each person confirms their devices, and so do their colleagues.
        for device in 0..devices.len() {
            for other in 0..devices.len() {
                if !is_directory && team.persons[..other].contains(&team.persons[other]) {
                    team.confirm(device, other);
                    team.confirm(other, device);
                }
            }
        }
        team
    }

    /// Adds a device, and returns its number. In a team, the device `admin` admits it.
    pub(crate) fn add_device(
        &mut self,
        name: &str,
        label: &str,
        clock_offset: i64,
        admin: usize,
    ) -> usize {
        let is_directory = self.world.pins().is_some();
        let device =
            if is_directory { self.world.add_hosted(0) } else { self.world.add_machine(0) };
        self.world.network_mut().set_quality(device, SimLinkLatency { delay: 1, worst: 50 });
        self.switch_on(device);
        let person = if is_directory {
            self.sign_in(device, name)
        } else {
            self.join(device, name, label, admin)
        };
        self.persons.push(person);
        self.advance(20_000);
        let status = self.must(device, "daemon.status", json!({}));
        self.labels.push(status["identity"]["label"].as_str().unwrap_or(label).to_owned());
        self.switch_off(device);
        self.world.set_clock(SimProcessId::Daemon(device), clock_offset);
        self.switch_on(device);
        self.advance(2_000);
        device
    }

    pub(crate) fn confirm(&mut self, on: usize, device: usize) {
        let id = self.must(device, "device.status", json!({}))["device"].take();
        self.must(on, "device.confirm", json!({"device": id}));
    }

    fn join(&mut self, device: usize, name: &str, label: &str, admin: usize) -> String {
        let mut params =
            json!({"relay": RELAY_URL, "team": "garden", "person": name, "label": label});
        if device == 0 {
            self.must(device, "team.create", params);
        } else {
            params["team"] = self.must(admin, "daemon.status", json!({}))["team"]["id"].take();
            let mut member = self.must(device, "team.pair", params);
            member.as_object_mut().and_then(|fields| fields.remove("card"));
            self.must(admin, "team.add", member);
            self.must(device, "team.claim", json!({}));
        }
        name.to_owned()
    }

    fn sign_in(&mut self, device: usize, name: &str) -> String {
        let id = self.must(device, "device.status", json!({}))["device"]
            .as_str()
            .and_then(|id| id.parse().ok());
        let now = self.world.true_time();
        let token = self.world.outside_mut().zip(id).and_then(|(outside, id)| {
            outside.accounts.host_token(name, &id, now).into_iter().next()
        });
        self.must(device, "device.bind", json!({"token": token}));
        self.must(device, "device.status", json!({}))["person"]
            .as_str()
            .unwrap_or_default()
            .to_owned()
    }

    pub(crate) fn address(&self, device: usize, agent: &str) -> String {
        format!("{}/{agent}@{}", self.persons[device], self.labels[device])
    }

    pub(crate) fn running(&self) -> Vec<usize> {
        self.clients.keys().copied().collect()
    }

    /// Starts a device and its agent, and the relay if that is down.
    pub(crate) fn switch_on(&mut self, device: usize) {
        for process in [SimProcessId::Relay, SimProcessId::Daemon(device)] {
            if !self.world.is_up(process) {
                self.world.start(process, 0);
            }
            self.advance(500);
        }

        let terminal = ClientProcessAncestry {
            has_terminal: true,
            is_typed: true,
            host: Some(ProcessId { pid: 2, start: 1 }),
            ..Default::default()
        };
        let person = self.world.connect_as(device, SocketTier::Admin, terminal);
        let agent = self.world.connect(device, SocketTier::Agent);
        self.clients.extend(person.zip(agent).map(|clients| (device, clients.into())));
        self.must(
            device,
            "session.register",
            json!({"key": AGENT_KEY, "agent": "codex", "name": "shop", "channels": ["ops"]}),
        );
    }

    pub(crate) fn switch_off(&mut self, device: usize) {
        self.clients.remove(&device);
        self.kill(SimProcessId::Daemon(device));
    }

    /// Lets time pass while every process is off, which costs nothing to simulate.
    pub(crate) fn pause(&mut self, duration: u64) {
        for device in self.running() {
            self.switch_off(device);
        }
        self.kill(SimProcessId::Relay);
        self.advance(duration);
    }

    fn kill(&mut self, process: SimProcessId) {
        self.world.crash(process, SimCrashPlan { inputs: 0, effects: 0, silent: false });
        // A process with queued input dies only in its next turn.
        self.advance(20);
    }

    /// Lets time pass while a device's disk fills, and then until the device has had time to recover.
    pub(crate) fn advance_with_full_disk(&mut self, device: usize, rng: &mut SimRng) {
        self.world.fill_disk(device, rng.below(30));
        self.advance(rng.below(90_000));
        self.world.free_disk(device);
        self.advance(35_000);
    }

    pub(crate) fn advance(&mut self, duration: u64) {
        let until = self.world.now() + duration;
        while self.world.next(until).is_some() {}
    }

    /// Calls a method as the agent if the parameters have its key, or else as the person. Returns the response.
    pub(crate) fn call(&mut self, device: usize, method: &str, params: Value) -> Value {
        let client = self
            .clients
            .get(&device)
            .map(|&[person, agent]| if params["key"] == AGENT_KEY { agent } else { person });
        self.call_from(client, method, params, 60_000)
    }

    /// Returns the response, or null if none comes in time.
    pub(crate) fn call_from(
        &mut self,
        client: Option<SimClientId>,
        method: &str,
        params: Value,
        wait_ms: u64,
    ) -> Value {
        let id = self.world.steps();
        self.called.insert(method.to_owned());
        if let Some(client) = client {
            self.world.client_send(
                client,
                json!({"jsonrpc": "2.0", "id": id, "method": method, "params": params})
                    .to_string()
                    .into_bytes(),
            );
        }

        let until = self.world.now() + wait_ms;
        while let Some(observation) = self.world.next(until) {
            if let SimObservation::Line(_, line) = observation
                && let Ok(response) = serde_json::from_str::<Value>(&line)
                && response["id"] == id
            {
                return response;
            }
        }
        Value::Null
    }

    /// Calls a method that has to succeed, and returns its result.
    pub(crate) fn must(&mut self, device: usize, method: &str, params: Value) -> Value {
        let mut response = self.call(device, method, params);
        if response["result"].is_null() {
            self.violations.push(format!("refused: {method} on device {device}: {response}"));
        }
        response["result"].take()
    }

    /// Runs a query for one column of text on a device.
    pub(crate) fn texts(&mut self, device: usize, sql: &str) -> Vec<String> {
        let Some(rows) = self.world.daemons()[device].rows() else { return Vec::new() };
        rows.rows(sql, (), |row| row.get(0)).unwrap_or_else(|error| {
            self.violations.push(format!("query: {sql}: {error:?}"));
            Vec::new()
        })
    }

    /// Runs a query that counts rows on a device.
    pub(crate) fn count(&self, device: usize, sql: &str) -> Option<i64> {
        self.world.daemons().get(device)?.rows()?.row(sql, (), |row| row.get(0)).ok()?
    }
}
