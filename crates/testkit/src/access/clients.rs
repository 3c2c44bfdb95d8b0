//! Runs the world for the access scenario: the team, its clients, and the desk's judge and share.

use messaging_daemon_engine::{
    ClientProcessAncestry, DaemonEffect, DaemonInput, ProcessId, SocketTier, SupervisedService,
};
use serde_json::{Value, json};

use super::AccessSim;
use super::endpoint::{ALICE, CLEO, DESK, DEVICES, Endpoint, LAPTOP};
use super::oracle::Limit;
use crate::markers;
use crate::network::SimLinkLatency;
use crate::world::{RELAY_URL, SimObservation, SimProcessId, TappedOutput};

/// Long enough for a message and its receipts, in ms.
pub(super) const SETTLE: u64 = 400;
/// Long enough for a presence or a page of history, in ms.
pub(super) const ANNOUNCE: u64 = 2_500;

impl AccessSim {
    /// Creates the team. Its devices are added by the admin, which leaves them the cheaper classical keys.
    pub(super) fn create_team(&mut self) {
        self.world.start(SimProcessId::Relay, 0);
        let mut team = Value::Null;
        for (person, label) in DEVICES {
            let device = self.world.add_machine(0);
            let owner = Endpoint::Person(device);
            self.world.network_mut().set_quality(device, SimLinkLatency { delay: 1, worst: 5 });
            self.world.configure(device, &json!({"identity": {"rotateEncDays": 0}}));
            self.world.start(SimProcessId::Daemon(device), 0);
            self.advance(10);
            self.connect(owner);

            let mut params =
                json!({"relay": RELAY_URL, "team": team, "person": person, "label": label});
            if device == CLEO {
                params["team"] = "garden".into();
                team = self.must(owner, "team.create", params)["team"].take();
            } else {
                let mut member = self.must(owner, "team.pair", params);
                member.as_object_mut().and_then(|fields| fields.remove("card"));
                self.must(Endpoint::Person(CLEO), "team.add", member);
                self.must(owner, "team.claim", json!({}));
            }
            self.advance(SETTLE);
        }

        // Cleo has added both of Bob's devices.
        for device in 0..DEVICES.len() {
            for bobs in [DESK, LAPTOP] {
                let params = json!({"device": self.device_id(bobs)});
                self.must(Endpoint::Person(device), "device.confirm", params);
            }
        }

        self.advance(ANNOUNCE);
        self.world.start_tap();
        for (device, person) in [(ALICE, "bob"), (CLEO, "alice"), (DESK, "cleo")] {
            self.must(
                Endpoint::Person(device),
                "grant.set",
                json!({"subject": {"person": person}, "ask": "open"}),
            );
        }
        self.configure(Limit::Untrusted);
    }

    pub(super) fn device_id(&self, device: usize) -> Value {
        json!(self.world.daemons()[device].files.identity().map(|keys| *keys.machine()))
    }

    /// Creates a session, and those above it, unless it exists.
    pub(super) fn create(&mut self, endpoint: Endpoint) {
        if self.clients.contains_key(&endpoint) {
            return;
        }

        if let Some(parent) = endpoint.parent() {
            self.create(parent);
            if endpoint.is_worker() {
                let params = spawn_params(&endpoint.name());
                self.must(parent, "worker.spawn", params.clone());
                self.must(
                    Endpoint::Person(DESK),
                    "worker.start",
                    json!({"keeperKey": params["keeperKey"]}),
                );
            }
        }
        match endpoint {
            Endpoint::Share => self.configure(Limit::OffShare),
            Endpoint::Offer => self.configure(Limit::OffOffer),
            _ => {}
        }
        self.connect(endpoint);
        self.advance(ANNOUNCE);
    }

    pub(super) fn connect(&mut self, endpoint: Endpoint) {
        let (tier, agent) = match endpoint {
            Endpoint::Person(_) | Endpoint::Terminal | Endpoint::Guest => {
                (SocketTier::Admin, "cli")
            }
            Endpoint::Offer => (SocketTier::Admin, "offer"),
            _ => (SocketTier::Agent, "codex"),
        };
        let service = (endpoint == Endpoint::Offer).then_some(SupervisedService::Offers);
        let is_typed = matches!(endpoint, Endpoint::Person(_));
        let host = is_typed.then_some(ProcessId { pid: 2, start: 1 });
        let lineage = ClientProcessAncestry {
            // The stories are about held messages, so these sessions are the persons' own programs.
            shows_person: is_typed || tier == SocketTier::Agent,
            is_typed,
            host,
            service,
            ..Default::default()
        };
        let client = self.world.connect_as(endpoint.device(), tier, lineage);
        self.clients.extend(client.map(|client| (endpoint, client)));

        let mut params =
            json!({"agent": agent, "name": endpoint.name(), "tier": "push", "features": ["tasks"]});
        if endpoint == Endpoint::Child {
            params["parent"] = Endpoint::Lead.key().into();
        }
        match endpoint {
            Endpoint::Person(_) | Endpoint::Share => return,
            Endpoint::Guest => {
                self.must(endpoint, "guest.register", json!({"name": endpoint.name()}))
            }
            _ => self.must(endpoint, "session.register", params),
        };
        self.must(endpoint, "events.subscribe", json!({}));
        if endpoint.is_worker() {
            self.begin(
                Endpoint::Person(DESK),
                "worker.watch",
                json!({"keeperKey": spawn_params(&endpoint.name())["keeperKey"]}),
            );
        }
    }

    pub(super) fn restart_desk(&mut self) {
        self.world.stop(SimProcessId::Daemon(DESK));
        self.advance(ANNOUNCE);
        self.questions.clear();
        self.share_run = None;
        self.world.start(SimProcessId::Daemon(DESK), 0);
        self.advance(1);

        let endpoints: Vec<_> =
            self.clients.keys().copied().filter(|endpoint| endpoint.device() == DESK).collect();
        for endpoint in endpoints {
            self.connect(endpoint);
        }
        self.advance(ANNOUNCE);
    }

    pub(super) fn set_offline(&mut self, device: usize, is_offline: bool) {
        self.world.set_cut_off(device, is_offline);
        // The daemon then tries its connection at once.
        self.world.daemon_input(device, DaemonInput::Woke);
        self.advance(if is_offline { SETTLE } else { ANNOUNCE });
    }

    /// Sends a request with the caller's key, and returns its id.
    fn begin(&mut self, caller: Endpoint, method: &str, mut params: Value) -> u64 {
        if !matches!(caller, Endpoint::Person(_)) {
            params["key"] = caller.key().into();
        }
        self.requests += 1;
        self.called.insert(method.to_owned());
        let request =
            json!({"jsonrpc": "2.0", "id": self.requests, "method": method, "params": params});
        if let Some(client) = self.clients.get(&caller) {
            self.world.client_send(*client, request.to_string().into_bytes());
        }
        self.requests
    }

    /// Calls a method that a rule may refuse, and returns the response.
    pub(super) fn call(&mut self, caller: Endpoint, method: &str, params: Value) -> Value {
        let id = self.begin(caller, method, params);
        let until = self.world.now() + 20_000;
        while let Some(observation) = self.step(until) {
            let SimObservation::Line(_, line) = observation else { continue };
            let response: Value = serde_json::from_str(&line).unwrap_or_default();
            if response["id"] == id {
                if response["error"]["data"]["code"] == "invalid_request" {
                    self.ledger.violation(&format!("invalid-call/{method}"), response.to_string());
                }
                return response;
            }
        }
        self.ledger.violation(&format!("unanswered/{method}"), format!("{caller:?}"));
        Value::Null
    }

    /// Calls a method that has to succeed, and returns its result.
    pub(super) fn must(&mut self, caller: Endpoint, method: &str, params: Value) -> Value {
        let mut response = self.call(caller, method, params);
        if let Some(error) = response.get("error") {
            self.ledger.violation(&format!("refused/{method}"), format!("{caller:?}: {error}"));
        }
        response["result"].take()
    }

    pub(super) fn advance(&mut self, duration: u64) {
        let until = self.world.now() + duration;
        while self.step(until).is_some() {}
    }

    /// Handles one event, and shows the ledger everything that it puts out.
    fn step(&mut self, until: u64) -> Option<SimObservation> {
        if !self.is_judge_paused {
            for (call, question) in std::mem::take(&mut self.questions) {
                let verdict = json!({"verdict": self.ledger.judge(question.as_untrusted())});
                self.world.daemon_input(
                    DESK,
                    DaemonInput::Judged { call, output: Ok(verdict.to_string().into()) },
                );
            }
        }
        if !self.is_share_paused {
            self.finish_share_run("An answer.");
        }

        let observation = self.world.next(until)?;
        for output in self.world.take_tapped() {
            self.on_output(output);
        }
        // An offer's server is part of the daemon. Its tasks count as read when a worker starts.
        if let SimObservation::Line(client, line) = &observation
            && let Some((&reader, _)) = self.clients.iter().find(|(_, known)| *known == client)
            && reader != Endpoint::Offer
        {
            self.ledger.on_read(reader, line);
        }
        Some(observation)
    }

    fn on_output(&mut self, output: TappedOutput) {
        match output {
            TappedOutput::Envelope { from, to, payload } => {
                self.ledger.on_envelope(from, to, &payload)
            }
            TappedOutput::Effect(DaemonEffect::Judge { call, question, .. }) => {
                self.questions.push((call, question))
            }
            TappedOutput::Effect(DaemonEffect::StartShareRun(run, job)) => {
                self.share_run = Some(run);
                self.ledger.on_read(Endpoint::Share, &json!(job).to_string());
            }
            TappedOutput::Effect(effect) => {
                let text = format!("{effect:?}");
                if !markers::find(&text).is_empty() {
                    self.ledger.violation("logged", text);
                }
            }
        }
    }

    pub(super) fn finish_share_run(&mut self, answer: &str) {
        if let Some(run) = self.share_run.take() {
            self.world.daemon_input(DESK, DaemonInput::ShareRunEnded(run, Ok(answer.into())));
        }
    }
}

pub(super) fn spawn_params(name: &str) -> Value {
    json!({
        "name": name, "title": "Work.", "scope": "team",
        "workerKey": format!("the-key-of-the-session-{name}"), "keeperKey": format!("the-key-of-the-keeper-{name}"),
    })
}
