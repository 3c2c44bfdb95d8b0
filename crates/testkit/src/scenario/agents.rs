//! Simulated agents: they register, send, receive, read, reply, disconnect and reconnect.

use super::ledger::SimMessageKind;
use super::teams::SimMembership;
use super::{ScheduledSimStep, SimRequestPurpose, SimScenario};
use crate::world::{SimClientId, SimProcessId};
use messaging_core::limits::PLAINTEXT_BYTES;
use messaging_daemon_engine::SocketTier;
use serde_json::{Value, json};

/// One agent's client.
#[derive(Debug)]
pub(super) struct ScenarioAgent {
    /// The device that the agent runs on.
    pub(super) device: usize,
    /// The name that its daemon gave it.
    pub(super) name: Option<String>,
    key: String,
    wanted: &'static str,
    pull: bool,
    client: Option<SimClientId>,
    registered: bool,
    /// Whether the agent has left permanently.
    over: bool,
    /// Messages whose response was lost, to retry with the same idempotency key.
    again: Vec<usize>,
}

impl ScenarioAgent {
    /// Whether the agent needs to connect.
    pub(super) fn wants_in(&self) -> bool {
        !self.over && self.client.is_none()
    }

    /// Returns the agent's connection and session key, if it is registered.
    pub(super) fn line(&self) -> Option<(SimClientId, String)> {
        if self.registered { self.client.map(|client| (client, self.key.clone())) } else { None }
    }
}

impl SimScenario {
    pub(super) fn act_as_agent(&mut self) {
        if self.agents.len() < self.devices.len() || (self.rng.chance(5) && self.agents.len() < 12)
        {
            return self.new_agent();
        }
        let here: Vec<usize> = (0..self.agents.len())
            .filter(|agent| {
                self.agents.get(*agent).is_some_and(|held| {
                    held.registered
                        && self
                            .devices
                            .get(held.device)
                            .is_some_and(|device| device.membership != SimMembership::Outside)
                })
            })
            .collect();
        let Some(agent) = self.rng.pick(&here).copied() else { return };
        match self.rng.below(100) {
            0..4 => self.agent_leaves(agent),
            4..6 => self.agent_unregisters(agent),
            6..9 => self.send_to_nobody(agent),
            9..11 => self.send_too_much(agent),
            _ => {
                let to = self.rng.index(self.agents.len()).unwrap_or(agent);
                if self.rng.chance(self.profile.tasks) {
                    self.ask_for_task(agent, to);
                } else {
                    self.send(agent, to, None);
                }
            }
        }
    }

    fn new_agent(&mut self) {
        const NAMES: [&str; 3] = ["api", "web", "ops"];
        let device = self.agents.len() % self.devices.len();
        let number = self.agents.len();
        self.agents.push(ScenarioAgent {
            device,
            name: None,
            key: format!("key-of-agent-{number:04}-{:016x}", self.rng.roll()),
            wanted: NAMES.get(number / self.devices.len() % NAMES.len()).copied().unwrap_or("api"),
            pull: self.rng.chance(50),
            client: None,
            registered: false,
            over: false,
            again: Vec::new(),
        });
        self.agent_connects(number);
    }

    pub(super) fn agent_connects(&mut self, agent: usize) {
        let Some(held) = self.agents.get(agent) else { return };
        if !held.wants_in() || !self.world.is_up(SimProcessId::Daemon(held.device)) {
            return;
        }
        let Some(client) = self.world.connect(held.device, SocketTier::Agent) else { return };
        let tier = if held.pull { "pull" } else { "push" };
        let params = json!({
            "key": held.key, "agent": "codex", "name": held.wanted, "tier": tier
        });
        if let Some(held) = self.agents.get_mut(agent) {
            held.client = Some(client);
            held.registered = false;
        }
        self.request(client, "session.register", params, SimRequestPurpose::Register(agent));
    }

    pub(super) fn agent_registered(&mut self, client: SimClientId, agent: usize, result: &Value) {
        let Some(held) = self.agents.get_mut(agent) else { return };
        if held.client != Some(client) {
            return;
        }
        held.registered = true;
        held.name = result["name"].as_str().map(str::to_owned);
        let key = held.key.clone();
        let again = std::mem::take(&mut held.again);
        self.request(
            client,
            "events.subscribe",
            json!({ "key": key }),
            SimRequestPurpose::Subscribe(agent),
        );
        let params = json!({ "key": key, "unreadOnly": true, "limit": 200 });
        self.request(client, "inbox.list", params, SimRequestPurpose::List(agent));
        self.request(
            client,
            "task.list",
            json!({ "key": key, "limit": 100 }),
            SimRequestPurpose::Tasks(agent),
        );
        for message in again {
            self.send_again(agent, message);
        }
    }

    pub(super) fn agent_refused(&mut self, client: SimClientId, agent: usize, code: &str) {
        if !matches!(code, "internal" | "daemon_unavailable" | "not_found") {
            self.world.watch.violation(format!("registering was refused: {code}"));
        }
        if let Some(held) = self.agents.get_mut(agent)
            && held.client == Some(client)
        {
            held.client = None;
            held.registered = false;
            self.world.client_disconnect(client);
            self.on_disconnected(client);
            self.schedule(1_000, ScheduledSimStep::Connect(agent));
        }
    }

    pub(super) fn agent_disconnected(&mut self, client: SimClientId) {
        for agent in 0..self.agents.len() {
            let Some(held) = self.agents.get_mut(agent) else { continue };
            if held.client == Some(client) {
                held.client = None;
                held.registered = false;
                let delay = self.rng.tail(30, 2_000);
                self.schedule(delay, ScheduledSimStep::Connect(agent));
            }
        }
    }

    /// Disconnects an agent, possibly mid-call. It reconnects later.
    fn agent_leaves(&mut self, agent: usize) {
        let Some(held) = self.agents.get_mut(agent) else { return };
        let Some(client) = held.client.take() else { return };
        held.registered = false;
        self.world.client_disconnect(client);
        self.on_disconnected(client);
        let delay = self.rng.tail(500, 60_000);
        self.schedule(delay, ScheduledSimStep::Connect(agent));
    }

    /// Ends an agent's session cleanly. The daemon keeps the session, and the next client to
    /// register the name takes it over.
    fn agent_unregisters(&mut self, agent: usize) {
        let Some(held) = self.agents.get_mut(agent) else { return };
        let Some(client) = held.client.take() else { return };
        held.registered = false;
        held.over = true;
        let key = held.key.clone();
        self.request(
            client,
            "session.unregister",
            json!({ "key": key }),
            SimRequestPurpose::TeamAct,
        );
        self.world.client_disconnect(client);
        // The agent does not wait for the response.
        self.on_disconnected(client);
    }

    /// Returns an agent's address, with or without the device label.
    pub(super) fn address_of(&mut self, agent: usize) -> Option<String> {
        let held = self.agents.get(agent)?;
        let device = self.devices.get(held.device)?;
        let name = held.name.as_ref()?;
        let with_label = self.rng.chance(80);
        Some(if with_label {
            format!("{}/{name}@{}", device.person, device.label)
        } else {
            format!("{}/{name}", device.person)
        })
    }

    fn send(&mut self, agent: usize, to: usize, reply_to: Option<String>) {
        let Some(address) = self.address_of(to) else { return };
        let size = if self.rng.chance(self.profile.large) {
            self.rng.between(1_000, 200_000)
        } else {
            self.rng.below(200)
        };
        let text = "x".repeat(usize::try_from(size).unwrap_or(0));
        self.send_text(agent, Some(to), address, &text, reply_to);
    }

    fn send_to_nobody(&mut self, agent: usize) {
        let first = self.persons.first().cloned().unwrap_or_default();
        let address = match self.rng.below(3) {
            0 => format!("{first}/nobody"),
            1 => "nobody/api".to_owned(),
            _ => format!("{first}/api@nowhere"),
        };
        self.send_text(agent, None, address, "", None);
    }

    fn send_too_much(&mut self, agent: usize) {
        let Some(address) = self.address_of(agent) else { return };
        let text = "x".repeat(PLAINTEXT_BYTES);
        self.send_text(agent, None, address, &text, None);
    }

    fn send_text(
        &mut self,
        agent: usize,
        to: Option<usize>,
        address: String,
        text: &str,
        reply_to: Option<String>,
    ) {
        let message = self.ledger.new_message(agent, to, reply_to, address);
        self.ask_send(agent, message, text);
    }

    pub(super) fn ask_send(&mut self, agent: usize, message: usize, text: &str) {
        let Some(held) = self.agents.get(agent) else { return };
        let (Some(client), Some(sent)) = (held.client, self.ledger.message(message)) else {
            return;
        };
        let token = sent.token.clone();
        let mut params = json!({
            "key": held.key,
            "to": sent.address,
            "parts": [{ "text": format!("{token} {text}") }],
            "idempotencyKey": token,
        });
        if let Some(id) = &sent.reply_to {
            params["replyTo"] = json!(id);
        }
        match sent.about {
            SimMessageKind::Mail => {}
            SimMessageKind::Request(job) => self.add_to_request(job, &mut params),
            SimMessageKind::FollowUp(job) => {
                params["taskId"] = json!(self.jobs.get(job).and_then(|job| job.id.as_ref()));
            }
        }
        if let Some(sent) = self.ledger.message_mut(message) {
            sent.tries += 1;
            sent.text = text.to_owned();
        }
        self.request(client, "msg.send", params, SimRequestPurpose::Send(message));
    }

    /// Handles a lost response: the client either retries or gives up.
    pub(super) fn send_unanswered(&mut self, message: usize) {
        let Some(agent) = self.ledger.message(message).map(|sent| sent.by) else { return };
        if self.rng.chance(80)
            && let Some(held) = self.agents.get_mut(agent)
        {
            held.again.push(message);
        }
    }

    fn send_again(&mut self, agent: usize, message: usize) {
        let Some(sent) = self.ledger.message(message) else { return };
        let text = sent.text.clone();
        self.ask_send(agent, message, &text);
    }

    pub(super) fn send_refused(&mut self, message: usize, code: &str) {
        self.ledger.refused(message, code, &mut self.world.watch);
    }

    pub(super) fn inbox_listed(&mut self, agent: usize, result: &Value) {
        let mut ids = Vec::new();
        for item in result["items"].as_array().into_iter().flatten() {
            let id = item["id"].as_str().unwrap_or_default().to_owned();
            if ids.contains(&id) {
                self.world.watch.violation(format!("an inbox lists {id} twice"));
            }
            self.plan_for(agent, &id);
            ids.push(id);
        }
    }

    pub(super) fn event(&mut self, client: SimClientId, event: &Value) {
        let agent = self.agents.iter().position(|held| held.client == Some(client));
        match event["type"].as_str() {
            Some("inbox") => {
                let Some(agent) = agent else { return };
                let Some(device) = self.agents.get(agent).map(|held| held.device) else { return };
                let id = event["item"]["id"].as_str().unwrap_or_default().to_owned();
                self.ledger.record_shown(device, &id, &mut self.world.watch);
                self.plan_for(agent, &id);
            }
            Some("delivery") => {
                let Some(device) = agent.and_then(|agent| self.agents.get(agent)).map(|a| a.device)
                else {
                    return;
                };
                self.check_stage(device, event);
            }
            Some("task") => {
                if let Some(agent) = agent {
                    self.task_event(agent, event);
                }
            }
            _ => {}
        }
    }

    /// Schedules an agent's reactions to an inbox item.
    fn plan_for(&mut self, agent: usize, id: &str) {
        if self.rng.chance(70) {
            let delay = self.rng.tail(50, 3_000);
            self.schedule(delay, ScheduledSimStep::Take(agent, id.to_owned()));
        }
        if self.rng.chance(60) {
            let delay = self.rng.tail(100, 8_000);
            self.schedule(delay, ScheduledSimStep::Read(agent, id.to_owned()));
        }
    }

    pub(super) fn take_item(&mut self, agent: usize, id: String) {
        let Some(held) = self.agents.get(agent) else { return };
        let (Some(client), true) = (held.client, held.registered) else { return };
        self.ledger.may_take(&id);
        let params = json!({ "key": held.key, "ids": [id], "stage": "handed_to_agent" });
        self.request(client, "inbox.ack", params, SimRequestPurpose::Take(id));
    }

    pub(super) fn read_item(&mut self, agent: usize, id: String) {
        let Some(held) = self.agents.get(agent) else { return };
        let (Some(client), true) = (held.client, held.registered) else { return };
        self.ledger.may_read(&id);
        let params = json!({ "key": held.key, "id": id });
        self.request(client, "item.read", params, SimRequestPurpose::Read(agent, id));
    }

    pub(super) fn item_was_read(&mut self, agent: usize, id: &str) {
        if self.healed || !self.rng.chance(30) {
            return;
        }
        if let Some(to) = self.ledger.sender_of(id) {
            self.send(agent, to, Some(id.to_owned()));
        }
    }
}
