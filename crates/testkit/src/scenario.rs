//! One simulation run: people and agents use the daemons under fault injection, and their
//! guarantees are checked.
//!
//! Actions are chosen during the run by seeded randomness. What clients observe determines what
//! they can do next, and the same seed always produces the same observations.

mod absence;
mod agents;
mod chaos;
mod chat;
mod consent;
mod devices;
mod end;
mod history;
mod ledger;
mod misbehavior;
mod task_tracker;
mod tasks;
mod teams;

use crate::event_queue::SimTimeMs;
use crate::profile::SimProfile;
use crate::rng::SimRng;
use crate::world::{SealingCoverageCase, SimClientId, SimObservation, SimProcessId, SimWorld};
use ledger::SimSendLedger;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use task_tracker::SimTaskTracker;

/// The results of a run.
#[derive(Clone, Debug, Default)]
pub struct SimReport {
    /// The seed that reproduces the run.
    pub seed: u64,
    /// The invariant violations found.
    pub violations: Vec<String>,
    /// Events handled.
    pub steps: u64,
    /// The number of messages that daemons accepted.
    pub promised: usize,
    /// The number of accepted messages that reached an inbox.
    pub arrived: usize,
    /// The number of tasks requested.
    pub tasks: usize,
    /// The number of chat messages that daemons accepted from persons and their agents.
    pub lines: usize,
    /// The combinations of classical and hybrid keys that the run reached.
    pub mixes: BTreeSet<SealingCoverageCase>,
    /// The duration of the run in virtual time, in ms.
    pub lasted: SimTimeMs,
    /// A hash of the run, identical for two runs of the same seed.
    pub fingerprint: u64,
}

/// A run in progress.
pub struct SimScenario {
    seed: u64,
    profile: SimProfile,
    rng: SimRng,
    world: SimWorld,
    /// The persons, by their names in the team or key directory.
    persons: Vec<String>,
    devices: Vec<ScenarioDevice>,
    agents: Vec<agents::ScenarioAgent>,
    ledger: SimSendLedger,
    jobs: SimTaskTracker,
    absence: absence::OfflinePeriodState,
    circle: chat::ChatScenarioState,
    lies: misbehavior::SimMisbehaviorPlan,
    /// Requests that wait for their answer.
    asked: BTreeMap<(SimClientId, i64), SimRequestPurpose>,
    requests: i64,
    /// The number of client actions remaining.
    acts_left: u32,
    /// The time of the last action.
    last_act: SimTimeMs,
    /// Whether fault injection has stopped.
    healed: bool,
    /// The pending reminders.
    reminders: BTreeMap<u64, ScheduledSimStep>,
    reminded: u64,
}

/// One device and its user.
#[derive(Debug)]
struct ScenarioDevice {
    person: String,
    label: String,
    /// The person's connection to the admin socket.
    client: Option<SimClientId>,
    membership: teams::SimMembership,
    /// The device's ID, once it has one.
    machine: Option<String>,
    /// A ticket that was handed to this person.
    ticket: Option<String>,
    /// Whether a create, join or status request is in progress.
    busy: bool,
    /// The persons whose agents may send requests to this person's agents, as granted on this
    /// device.
    welcomed: Vec<String>,
}

/// The purpose of a pending request.
#[derive(Clone, Debug)]
enum SimRequestPurpose {
    Register(usize),
    Subscribe(usize),
    List(usize),
    Tasks(usize),
    Send(usize),
    Report {
        agent: usize,
        job: usize,
        piece: Option<usize>,
    },
    Cancel,
    Take(String),
    Read(usize, String),
    Found(usize),
    Look(usize),
    Invite {
        to: usize,
    },
    Join(usize),
    Remove {
        target: usize,
    },
    TeamAct,
    /// A device asks another device of the same person to approve it.
    Link {
        device: usize,
        by: usize,
    },
    /// A sign-in that a person must approve.
    SignIn(usize),
    /// The keys of a device are replaced.
    Replace(usize),
    Welcome {
        device: usize,
        person: String,
    },
    Requests(usize),
    Unconfirmed(usize),
    Answered,
    /// A chat message from a person or an agent.
    Line(usize),
    /// A request about grants, channels or read cursors.
    Said,
}

/// A scheduled scenario step.
#[derive(Clone, Debug)]
enum ScheduledSimStep {
    Act,
    Misfortune,
    Connect(usize),
    Open(usize),
    Pursue(usize),
    Take(usize, String),
    Read(usize, String),
    Work(usize, usize),
    Answer(usize, usize),
    Cancel(usize, usize),
    Return,
    Heal(chaos::FaultRecovery),
    Consent(usize),
    Lose(usize),
    Part(usize),
    Say(usize),
    /// A person approves the sign-in with this code.
    Decide(usize, String),
    Replace(usize),
}

impl SimScenario {
    /// Sets a run up.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self::of(seed, SimProfile::of(seed))
    }

    /// Whether a seed runs in a key directory.
    #[must_use]
    pub fn is_in_directory(seed: u64) -> bool {
        SimRng::stream(seed, 12).chance(DIRECTORIES)
    }

    /// Sets a run up in a key directory.
    #[must_use]
    pub fn in_directory(seed: u64) -> Self {
        Self::of(seed, SimProfile::of_directory(seed))
    }

    fn of(seed: u64, profile: SimProfile) -> Self {
        let mut scenario = Self {
            seed,
            rng: SimRng::stream(seed, 4),
            world: if profile.directory { SimWorld::hosted(seed) } else { SimWorld::new(seed) },
            persons: Vec::new(),
            devices: Vec::new(),
            agents: Vec::new(),
            ledger: SimSendLedger::default(),
            jobs: SimTaskTracker::default(),
            absence: absence::OfflinePeriodState::default(),
            circle: chat::ChatScenarioState::default(),
            lies: misbehavior::SimMisbehaviorPlan::new(profile.lie),
            asked: BTreeMap::new(),
            requests: 0,
            acts_left: profile.actions,
            last_act: 0,
            healed: false,
            reminders: BTreeMap::new(),
            reminded: 0,
            profile,
        };
        scenario.world.watch.persons.are_there = scenario.profile.circle;
        scenario.set_up();
        scenario
    }

    /// Logs every step to `trace`.
    pub fn set_trace(&mut self, trace: fn(&str)) {
        trace(&format!("{:?}", self.profile));
        self.world.set_trace(trace);
    }

    /// Runs to the end and reports invariant violations.
    #[must_use]
    pub fn run(mut self) -> SimReport {
        let end = LONGEST_RUN + self.profile.away;
        while self.is_running() && self.world.now() < end {
            match self.world.next(end) {
                Some(happened) => self.observe(happened),
                None => break,
            }
        }
        self.heal();
        if self.lies.has_begun() {
            // With a lying directory, mail may be lost, but no device may be deceived.
            self.run_past_misbehavior();
        } else {
            self.settle();
            self.check_sequential_changes();
            self.verify();
            self.end_every_task();
        }
        let (promised, arrived) = self.ledger.counts();
        SimReport {
            seed: self.seed,
            violations: self.world.watch.violations().to_vec(),
            steps: self.world.steps(),
            promised,
            arrived,
            tasks: self.jobs.all().iter().filter(|job| job.id.is_some()).count(),
            lines: self.circle.accepted_count(),
            mixes: self.world.watch.mixes.clone(),
            lasted: self.world.now(),
            fingerprint: self.world.fingerprint(),
        }
    }

    /// Whether actions remain, a device is still offline, or agents are still working.
    fn is_running(&self) -> bool {
        self.acts_left > 0
            || self.absence.lasts()
            || self.world.now() < self.last_act.saturating_add(self.profile.lingers)
    }

    fn set_up(&mut self) {
        let names = PERSONS.into_iter().take(self.profile.persons);
        self.persons = names.map(|name| self.world.name_of(name)).collect();
        for number in 0..self.profile.machines {
            // Offset the clocks by a few seconds, like real ones.
            let offset = i64::try_from(self.rng.below(8_000)).unwrap_or(0) - 4_000;
            let machine = self.world.add_home(offset);
            let (delay, worst) = self.profile.delay;
            let quality = crate::network::SimLinkLatency { delay, worst };
            self.world.network_mut().set_quality(machine, quality);
            let person = self.persons.get(number % self.profile.persons).cloned();
            self.devices.push(ScenarioDevice {
                person: person.unwrap_or_default(),
                label: format!("box-{number}"),
                client: None,
                membership: teams::SimMembership::Outside,
                machine: None,
                ticket: None,
                busy: false,
                welcomed: Vec::new(),
            });
            self.schedule(2_000, ScheduledSimStep::Consent(number));
            let delay = self.rng.below(500);
            self.world.start(SimProcessId::Daemon(machine), delay);
        }
        self.world.start(SimProcessId::Relay, 0);
        self.schedule(1_000, ScheduledSimStep::Act);
        if self.profile.misfortune > 0 {
            self.schedule(3_000, ScheduledSimStep::Misfortune);
        }
    }

    fn observe(&mut self, happened: SimObservation) {
        match happened {
            SimObservation::Up(SimProcessId::Daemon(device)) => self.daemon_is_up(device),
            SimObservation::Down(process) if self.absence.is_of(process) => {}
            SimObservation::Down(process) => {
                if !self.healed {
                    let delay = self.rng.tail(300, 20_000);
                    self.world.start(process, delay);
                } else {
                    self.world.start(process, 100);
                }
            }
            SimObservation::Line(client, line) => self.line(client, &line),
            SimObservation::Hung(client) => self.on_disconnected(client),
            SimObservation::Reminder(number) => {
                if let Some(reminder) = self.reminders.remove(&number) {
                    self.run_scheduled(reminder);
                }
            }
            SimObservation::Up(SimProcessId::Relay | SimProcessId::HostedRelay(_))
            | SimObservation::Nothing => {}
        }
    }

    fn run_scheduled(&mut self, reminder: ScheduledSimStep) {
        match reminder {
            ScheduledSimStep::Act => self.random_action(),
            ScheduledSimStep::Misfortune => self.inject_fault(),
            ScheduledSimStep::Connect(agent) => self.agent_connects(agent),
            ScheduledSimStep::Open(device) => self.person_connects(device),
            ScheduledSimStep::Pursue(device) => self.advance_join(device),
            ScheduledSimStep::Take(agent, id) => self.take_item(agent, id),
            ScheduledSimStep::Read(agent, id) => self.read_item(agent, id),
            ScheduledSimStep::Work(agent, job) => self.work_on(agent, job),
            ScheduledSimStep::Answer(agent, job) => self.answer(agent, job),
            ScheduledSimStep::Cancel(agent, job) => self.cancel_task(agent, job),
            ScheduledSimStep::Return => self.return_absent(),
            ScheduledSimStep::Heal(recovery) => self.recover(recovery),
            ScheduledSimStep::Consent(device) => self.update_consent(device),
            ScheduledSimStep::Lose(device) => self.lose(device),
            ScheduledSimStep::Part(device) => self.partition(device),
            ScheduledSimStep::Say(device) => self.set_random_grant(device),
            ScheduledSimStep::Decide(device, code) => self.decide(device, &code),
            ScheduledSimStep::Replace(device) => self.replace(device),
        }
    }

    fn schedule(&mut self, delay: u64, reminder: ScheduledSimStep) {
        self.reminded += 1;
        self.reminders.insert(self.reminded, reminder);
        self.world.remind(delay, self.reminded);
    }

    /// Performs one random action.
    fn random_action(&mut self) {
        if self.healed || self.acts_left == 0 {
            return;
        }
        self.acts_left -= 1;
        self.last_act = self.world.now();
        self.maybe_go_offline();
        self.maybe_start_misbehavior();
        if self.rng.chance(30) && self.invite_somebody() {
            // No other action is possible until the persons have joined.
        } else if self.profile.circle && self.rng.chance(75) {
            self.random_chat_action();
        } else if self.rng.chance(self.profile.team_acts) {
            self.act_on_team();
        } else {
            self.act_as_agent();
        }
        let wait = self.rng.tail(self.profile.pace, self.profile.pace * 4);
        self.schedule(wait, ScheduledSimStep::Act);
    }

    fn daemon_is_up(&mut self, device: usize) {
        let delay = self.rng.tail(20, 1_500);
        self.schedule(delay, ScheduledSimStep::Open(device));
        for agent in 0..self.agents.len() {
            if self.agents.get(agent).is_some_and(|held| held.device == device && held.wants_in()) {
                let delay = self.rng.tail(30, 2_000);
                self.schedule(delay, ScheduledSimStep::Connect(agent));
            }
        }
    }

    fn request(
        &mut self,
        client: SimClientId,
        method: &str,
        params: Value,
        asked: SimRequestPurpose,
    ) {
        self.requests += 1;
        let id = self.requests;
        let line = json!({ "jsonrpc": "2.0", "id": id, "method": method, "params": params });
        self.asked.insert((client, id), asked);
        self.world.client_send(client, format!("{line}\n").into_bytes());
    }

    fn line(&mut self, client: SimClientId, line: &str) {
        let Ok(value) = serde_json::from_str::<Value>(line) else { return };
        if value["method"] == "event" {
            return self.event(client, &value["params"]);
        }
        let Some(id) = value["id"].as_i64() else { return };
        let Some(asked) = self.asked.remove(&(client, id)) else { return };
        match value["error"]["data"]["code"].as_str() {
            Some(code) => self.refused(client, asked, code),
            None => self.answered(client, asked, &value["result"]),
        }
    }

    /// Handles a closed connection, whose pending responses are lost.
    fn on_disconnected(&mut self, client: SimClientId) {
        for device in &mut self.devices {
            if device.client == Some(client) {
                device.client = None;
            }
        }
        self.agent_disconnected(client);
        let open: Vec<(SimClientId, i64)> =
            self.asked.range((client, 0)..=(client, i64::MAX)).map(|(key, _)| *key).collect();
        for key in open {
            if let Some(asked) = self.asked.remove(&key) {
                self.unanswered(asked);
            }
        }
    }

    fn answered(&mut self, client: SimClientId, asked: SimRequestPurpose, result: &Value) {
        match asked {
            SimRequestPurpose::Register(agent) => self.agent_registered(client, agent, result),
            SimRequestPurpose::List(agent) => self.inbox_listed(agent, result),
            SimRequestPurpose::Tasks(agent) => self.tasks_listed(agent, result),
            SimRequestPurpose::Send(message) => {
                self.ledger.promised(message, result, &mut self.world.watch);
                self.check_task_response(message, result);
            }
            SimRequestPurpose::Report { agent, job, piece } => {
                self.reported(agent, job, piece, result)
            }
            SimRequestPurpose::Take(id) => self.ledger.took(&id),
            SimRequestPurpose::Read(agent, id) => self.item_was_read(agent, &id),
            SimRequestPurpose::Found(device) | SimRequestPurpose::Join(device) => {
                self.on_joined(device, result)
            }
            SimRequestPurpose::Look(device) => self.on_status(device, result),
            SimRequestPurpose::Invite { to } => self.invited(to, result),
            SimRequestPurpose::Remove { target } => self.removed(target),
            SimRequestPurpose::Link { device, by } => self.approve_link(device, by, result),
            SimRequestPurpose::SignIn(device) => self.schedule_sign_in(device, result),
            SimRequestPurpose::Replace(device) => self.replaced(device, result),
            SimRequestPurpose::Welcome { device, person } => {
                self.record_allowed_person(device, person)
            }
            SimRequestPurpose::Requests(device) => self.requests_listed(device, result),
            SimRequestPurpose::Unconfirmed(device) => self.confirm_devices(device, result),
            SimRequestPurpose::Line(line) => self.circle.on_accepted(line, result),
            SimRequestPurpose::Subscribe(_)
            | SimRequestPurpose::Cancel
            | SimRequestPurpose::TeamAct
            | SimRequestPurpose::Answered
            | SimRequestPurpose::Said => {}
        }
    }

    fn refused(&mut self, client: SimClientId, asked: SimRequestPurpose, code: &str) {
        match asked {
            SimRequestPurpose::Send(_) | SimRequestPurpose::Line(_)
                if code == "binding_invalid" && self.world.has_new_account_key() =>
            {
                // Treat this as a legitimate refusal, like a failure to fetch the key.
                self.refused(client, asked, "jelly_unavailable");
            }
            SimRequestPurpose::Register(agent)
            | SimRequestPurpose::Subscribe(agent)
            | SimRequestPurpose::List(agent)
            | SimRequestPurpose::Tasks(agent) => {
                self.agent_refused(client, agent, code);
            }
            SimRequestPurpose::Send(message) => self.send_refused(message, code),
            SimRequestPurpose::Report { agent, job, piece } => {
                self.report_refused(agent, job, piece, code)
            }
            SimRequestPurpose::Cancel => {
                let is_fair = matches!(
                    code,
                    "internal"
                        | "not_found"
                        | "not_member"
                        | "no_identity"
                        | "invalid_state"
                        | "daemon_unavailable"
                ) || is_of_a_directory(code);
                if !is_fair {
                    self.world.watch.violation(format!("a cancel was refused: {code}"));
                }
            }
            SimRequestPurpose::Found(device) | SimRequestPurpose::Join(device) => {
                self.on_join_refused(device, code)
            }
            SimRequestPurpose::Look(device) => self.requery_status(device),
            SimRequestPurpose::Link { device, .. } | SimRequestPurpose::SignIn(device) => {
                self.on_join_refused(device, code)
            }
            SimRequestPurpose::Replace(device) => self.not_replaced(device, code),
            SimRequestPurpose::Take(..) | SimRequestPurpose::Read(..) => {
                if !matches!(code, "internal" | "not_found" | "daemon_unavailable") {
                    self.world.watch.violation(format!("an inbox call was refused: {code}"));
                }
            }
            SimRequestPurpose::Line(line) => self.circle.refused(line, code, &mut self.world.watch),
            SimRequestPurpose::Invite { .. }
            | SimRequestPurpose::Remove { .. }
            | SimRequestPurpose::TeamAct
            | SimRequestPurpose::Welcome { .. }
            | SimRequestPurpose::Requests(_)
            | SimRequestPurpose::Unconfirmed(_)
            | SimRequestPurpose::Answered
            | SimRequestPurpose::Said => {}
        }
    }

    fn unanswered(&mut self, asked: SimRequestPurpose) {
        match asked {
            SimRequestPurpose::Send(message) => self.send_unanswered(message),
            SimRequestPurpose::Found(device)
            | SimRequestPurpose::Join(device)
            | SimRequestPurpose::Look(device)
            | SimRequestPurpose::Link { device, .. }
            | SimRequestPurpose::SignIn(device) => self.requery_status(device),
            SimRequestPurpose::Replace(device) => self.not_replaced(device, "lost"),
            _ => {}
        }
    }
}

/// Whether `code` is a legitimate refusal in a key directory: the device no longer exists, or the
/// lookup failed.
fn is_of_a_directory(code: &str) -> bool {
    matches!(code, "unknown_device" | "directory_unavailable")
}

/// The percentage of seeds that run in a key directory.
const DIRECTORIES: u64 = 6;
/// The names available for persons.
const PERSONS: [&str; 5] = ["alice", "bob", "carol", "dave", "erin"];
/// The maximum duration of a run before its faults are healed, in ms.
const LONGEST_RUN: SimTimeMs = 30 * 60_000;
