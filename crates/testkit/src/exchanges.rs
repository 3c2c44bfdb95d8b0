//! Simulates questions and tasks between two passive people, whose agents answer, fail or are closed.
//! Once nothing is due, every open exchange must be in exactly one person's list, and its step must move it on.
//! Spec: §11 "Activity and approvals"

mod agents;
pub mod reviews;

use std::collections::{BTreeMap, BTreeSet};

use messaging_ipc::methods::exchange::{ExchangeParty, ExchangeState, ExchangeStep, OpenExchange};
use messaging_ipc::shapes::REPLY_EXTENSION;
use serde_json::{Value, json};

use crate::rng::SimRng;
use crate::scenario::SimReport;
use crate::sim_team::{AGENT_KEY, SimTeam};

const ASKER: usize = 0;
const OWNER: usize = 1;
const MAILBOX_KEY: &str = "the-session-key-of-the-mailbox-cli";

/// Runs one seed, and also returns the states that needed a person. An odd seed uses a key directory.
#[must_use]
pub fn run(seed: u64, trace: Option<fn(&str)>) -> (SimReport, BTreeSet<ExchangeState>) {
    let mut team = SimTeam::new(seed, seed % 2 == 1, &[0, 0]);
    if let Some(trace) = trace {
        team.world.set_trace(trace);
    }
    let mut sim = ExchangeSim {
        team,
        rng: SimRng::stream(seed, 95),
        open: BTreeSet::new(),
        unfinished: BTreeMap::new(),
        can_be_woken: [true; 2],
        last_answer: None,
        states: BTreeSet::new(),
    };
    sim.start();

    for _ in 0..8 {
        if !sim.team.violations.is_empty() {
            break;
        }
        sim.open_exchanges();
        let has_ended = (0..40).any(|_| !sim.take_step());
        if !has_ended {
            sim.team.violations.push(format!("endless: {:?}", sim.open));
        }
    }

    let world = &sim.team.world;
    (
        SimReport {
            seed,
            steps: world.steps(),
            lasted: world.now(),
            violations: sim.team.violations,
            ..SimReport::default()
        },
        sim.states,
    )
}

struct ExchangeSim {
    team: SimTeam,
    rng: SimRng,
    /// The questions and tasks whose asker has not read an outcome.
    open: BTreeSet<String>,
    /// What the owner's agent has read and not answered, by question or task.
    unfinished: BTreeMap<String, Value>,
    /// Whether each device's agent has a waiter.
    can_be_woken: [bool; 2],
    /// The answer that the asker has read last, with the agent or mailbox that gave it.
    last_answer: Option<(String, String)>,
    states: BTreeSet<ExchangeState>,
}

/// Returns the id by which both devices know an exchange.
fn shared_id(exchange: &OpenExchange) -> String {
    exchange.task_id.unwrap_or(exchange.id).to_string()
}

impl ExchangeSim {
    fn start(&mut self) {
        for (device, other) in [(ASKER, OWNER), (OWNER, ASKER)] {
            let ask = if self.rng.chance(50) { "open" } else { "request" };
            let grant = json!({"subject": {"person": self.team.persons[other]}, "chat": "open", "ask": ask});
            self.team.must(device, "grant.set", grant);
            self.team.must(
                device,
                "session.register",
                json!({"key": MAILBOX_KEY, "agent": "cli", "name": "cli"}),
            );
            self.set_agent_state(device, "idle");
        }
        self.team.advance(60_000);
    }

    /// Sends up to three requests, under conditions that may keep them from being answered.
    fn open_exchanges(&mut self) {
        self.can_be_woken = [(); 2].map(|()| self.rng.chance(80));
        self.set_agent_state(OWNER, "idle");
        if self.rng.chance(20) {
            self.close_owners_agent();
        }
        self.team.advance(10_000);
        // A key directory refuses mail at once while it cannot look its recipient up.
        let is_cut_off = !self.team.persons[ASKER].starts_with("p_") && self.rng.chance(20);
        self.team.world.set_cut_off(ASKER, is_cut_off);
        self.team.advance(5_000);

        let person_percent = if self.rng.chance(30) { 80 } else { 10 };
        for _ in 0..=self.rng.below(3) {
            let key = if self.rng.chance(70) { MAILBOX_KEY } else { AGENT_KEY };
            let agent = if self.rng.chance(person_percent) { "cli" } else { "shop" };
            let mut params = json!({"key": key, "to": format!("{}/{agent}", self.team.persons[OWNER]), "parts": [{"text": "Which port?"}]});
            if agent == "shop" && self.rng.chance(40) {
                params["kind"] = "task".into();
            } else {
                params["metadata"] = json!({REPLY_EXTENSION: {"required": false}});
                if let Some((_, answer)) =
                    self.last_answer.take_if(|(from, _)| key == MAILBOX_KEY && from == agent)
                {
                    params["replyTo"] = answer.into();
                }
            }

            let result = self.team.must(ASKER, "msg.send", params);
            self.allow_if_held(ASKER, &result);
            let sent = &result["results"][0];
            self.open
                .extend(sent["taskId"].as_str().or(sent["envelopeId"].as_str()).map(str::to_owned));
        }
    }

    fn list(&mut self, device: usize) -> Vec<OpenExchange> {
        let listed = self.team.must(device, "agents.attention", json!({}))["exchanges"].take();
        serde_json::from_value(listed).unwrap_or_default()
    }

    /// Takes the news of a denied input off the asker's list. Its task is listed beside it, and stays open.
    fn dismiss_denied_input(&mut self) {
        let list = self.list(ASKER);
        for denial in list.iter().filter(|exchange| exchange.denied && exchange.task_id.is_some()) {
            if list.iter().any(|task| task.task_id == denial.task_id && task.id != denial.id) {
                self.team.must(ASKER, "exchange.dismiss", json!({"ids": [denial.id]}));
            }
        }
    }

    /// Lets the agents finish, checks both lists, and takes one listed step. Returns whether there was one.
    fn take_step(&mut self) -> bool {
        self.run_agents();
        self.dismiss_denied_input();
        let lists = [ASKER, OWNER].map(|device| self.list(device));
        self.check(&lists);

        let mut steps = Vec::new();
        for (device, list) in lists.iter().enumerate() {
            steps.extend(
                list.iter()
                    .filter(|exchange| exchange.next_step().is_some())
                    .map(|exchange| (device, exchange)),
            );
        }
        let Some(&(device, exchange)) = self.rng.pick(&steps) else { return false };
        self.states.insert(exchange.state);
        self.move_on(device, exchange);

        if self
            .list(device)
            .iter()
            .any(|after| (after.id, after.state) == (exchange.id, exchange.state))
        {
            self.team.violations.push(format!("unmoved: {exchange:?}"));
        }
        self.team.violations.is_empty()
    }

    fn check(&mut self, lists: &[Vec<OpenExchange>; 2]) {
        let listed: BTreeSet<_> = lists.iter().flatten().map(shared_id).collect();
        for id in self.open.union(&listed) {
            let [asker, owner] = lists.each_ref().map(|list| {
                list.iter()
                    .filter(|exchange| shared_id(exchange) == *id)
                    .map(|exchange| exchange.state)
                    .collect::<Vec<_>>()
            });
            let needs = lists
                .iter()
                .flatten()
                .filter(|exchange| shared_id(exchange) == *id && exchange.next_step().is_some());

            let sides_agree = match (&asker[..], &owner[..]) {
                ([asker], []) => asker.whose_move() == ExchangeParty::Sender,
                ([asker], [owner]) => asker.whose_move() == owner.whose_move(),
                _ => false,
            };
            if !self.open.contains(id) || needs.count() != 1 || !sides_agree {
                self.team.violations.push(format!(
                    "mislisted: {id}, open: {}, asker: {asker:?}, owner: {owner:?}",
                    self.open.contains(id)
                ));
            }
        }
    }

    /// Does what the person's list tells them to.
    fn move_on(&mut self, device: usize, exchange: &OpenExchange) {
        match exchange.next_step() {
            Some(ExchangeStep::Allow) => {
                let answer = if self.rng.chance(80) {
                    json!({"id": exchange.id, "answer": "once"})
                } else {
                    json!({"id": exchange.id, "answer": "decline"})
                };
                self.team.must(device, "request.answer", answer);
            }
            Some(ExchangeStep::Prompt) => self.play_turn(device, true),
            Some(ExchangeStep::StartAgent) => self.set_agent_state(device, "idle"),
            Some(ExchangeStep::Reply) => {
                let mut reply = json!({"key": MAILBOX_KEY, "to": exchange.peer.address, "parts": [{"text": "8080"}]});
                reply[if exchange.task_id.is_some() { "taskId" } else { "replyTo" }] =
                    shared_id(exchange).into();
                self.team.must(device, "msg.send", reply);
            }
            Some(ExchangeStep::Read) => {
                match exchange.task_id {
                    Some(task) => self.team.must(
                        device,
                        "task.get",
                        json!({"key": MAILBOX_KEY, "taskId": task}),
                    ),
                    None => self.team.must(
                        device,
                        "item.read",
                        json!({"key": MAILBOX_KEY, "id": exchange.answer.unwrap_or(exchange.id)}),
                    ),
                };
                self.open.remove(&shared_id(exchange));
                let answer = exchange.peer.agent.as_ref().zip(exchange.answer);
                self.last_answer = answer.map(|(agent, id)| (agent.to_string(), id.to_string()));
            }
            Some(ExchangeStep::Reconnect) => {
                self.team.world.set_cut_off(device, false);
                self.team.advance(180_000);
            }
            step => self.team.violations.push(format!("unexpected step: {step:?}")),
        }
    }
}
