//! Simulates two people with two devices each, who ask and answer by hand and are away for up to a month.
//! Spec: §3 "Resolution", §8.4, §11 "Answers"
//!
//! After each absence all devices meet. Every question must then have ended in its own answer,
//! denial, withdrawal or expiry, or else be listed for its asker and on both devices of the other person.

use std::collections::BTreeSet;

use messaging_ipc::methods::exchange::{ExchangeState, OpenExchange};
use messaging_ipc::shapes::{Direction, REPLY_EXTENSION};
use serde_json::{Value, json};

use super::MAILBOX_KEY;
use crate::rng::SimRng;
use crate::scenario::SimReport;
use crate::sim_team::SimTeam;

const MINUTE_MS: u64 = 60_000;
const DAY_MS: u64 = 86_400_000;
const DEVICES: [usize; 4] = [0, 1, 2, 3];

/// Runs one seed. An odd seed uses a key directory.
#[must_use]
pub fn run(seed: u64, trace: Option<fn(&str)>) -> SimReport {
    let devices = [("alice", "pc", 0), ("alice", "mac", 0), ("bob", "pc", 0), ("bob", "mac", 0)];
    let mut team = SimTeam::with_devices(seed, seed % 2 == 1, &devices);
    if let Some(trace) = trace {
        team.world.set_trace(trace);
    }
    let mut sim = ReviewSim { team, rng: SimRng::stream(seed, 96), questions: Vec::new() };
    sim.start();

    for _ in 0..5 {
        if sim.team.violations.is_empty() {
            sim.pass_absence();
            sim.meet_and_check();
        }
    }

    let world = &sim.team.world;
    let steps = world.steps();
    let lasted = world.now();
    SimReport { seed, steps, lasted, violations: sim.team.violations, ..SimReport::default() }
}

struct ReviewSim {
    team: SimTeam,
    rng: SimRng,
    questions: Vec<Question>,
}

#[derive(Debug)]
struct Question {
    id: String,
    text: String,
    asker: usize,
    asked_at: u64,
    answers: Vec<String>,
    is_withdrawn: bool,
    /// The devices on which it was answered or denied.
    handled_on: BTreeSet<usize>,
}

/// Returns the devices of the person who does not own `device`.
fn colleagues_devices(device: usize) -> [usize; 2] {
    if device < 2 { [2, 3] } else { [0, 1] }
}

impl ReviewSim {
    fn start(&mut self) {
        for device in DEVICES {
            let person = &self.team.persons[colleagues_devices(device)[0]];
            let ask = if self.rng.chance(50) { "open" } else { "request" };
            let grant = json!({"subject": {"person": person}, "chat": "open", "ask": ask});
            self.team.must(device, "grant.set", grant);
            self.open_mailbox(device);
        }
        self.team.advance(2 * MINUTE_MS);
    }

    fn open_mailbox(&mut self, device: usize) {
        let mailbox = json!({"key": MAILBOX_KEY, "agent": "cli", "name": "cli"});
        self.team.must(device, "session.register", mailbox);
    }

    fn switch_on(&mut self, devices: &[usize]) {
        for &device in devices {
            self.team.switch_on(device);
            self.open_mailbox(device);
        }
        self.team.advance(3 * MINUTE_MS);
    }

    /// Lets up to a month pass, in which a few devices are used now and then.
    fn pass_absence(&mut self) {
        for _ in 0..3 {
            let days = self.rng.below(11);
            self.team.pause(days * DAY_MS + MINUTE_MS);
            let mut present = Vec::new();
            for device in DEVICES {
                if self.rng.chance(45) {
                    present.push(device);
                }
            }
            self.switch_on(&present);

            for device in present {
                for _ in 0..self.rng.below(3) {
                    self.ask(device);
                }
                self.respond(device);
                self.team.advance(MINUTE_MS);
            }
        }
    }

    fn ask(&mut self, device: usize) {
        let text = format!("Question {}?", self.questions.len());
        let params = json!({
            "key": MAILBOX_KEY,
            "to": format!("{}/cli", self.team.persons[colleagues_devices(device)[0]]),
            "parts": [{"text": text}],
            "metadata": {REPLY_EXTENSION: {"required": false}},
        });
        let sent = self.team.must(device, "msg.send", params);
        let [result] = sent["results"].as_array().map(Vec::as_slice).unwrap_or_default() else {
            return self.team.violations.push(format!("not one message: {sent}"));
        };

        let id = result["envelopeId"].as_str().unwrap_or_default().to_owned();
        let is_withdrawn = self.rng.chance(10);
        if is_withdrawn {
            self.team.advance(self.rng.below(3) * 1_000);
            self.team.must(device, "message.withdraw", json!({"id": id}));
        }
        self.questions.push(Question {
            id,
            text,
            asker: device,
            asked_at: self.team.world.now(),
            answers: Vec::new(),
            is_withdrawn,
            handled_on: BTreeSet::new(),
        });
    }

    /// Answers or denies some of the questions that a device lists.
    fn respond(&mut self, device: usize) {
        for number in 0..self.questions.len() {
            let listed = self.listed(device, Direction::In);
            let text = &self.questions[number].text;
            let Some(exchange) = listed.iter().find(|open| open.preview.as_untrusted() == text)
            else {
                continue;
            };
            if self.questions[number].handled_on.contains(&device) {
                self.team.violations.push(format!("listed again on {device}: {exchange:?}"));
            }

            if self.rng.chance(35) {
                let answer = format!("Answer {number} from {device}.");
                self.team.must(device, "request.reply", json!({"id": exchange.id, "text": answer}));
                self.questions[number].answers.push(answer);
            } else if self.rng.chance(15) {
                let denial = json!({"id": exchange.id, "answer": "decline"});
                self.team.must(device, "request.answer", denial);
            } else {
                continue;
            }
            self.questions[number].handled_on.insert(device);
        }
    }

    fn listed(&mut self, device: usize, direction: Direction) -> Vec<OpenExchange> {
        let listed = self.team.must(device, "agents.attention", json!({}))["exchanges"].take();
        let mut listed: Vec<OpenExchange> = serde_json::from_value(listed).unwrap_or_default();
        listed.retain(|exchange| exchange.direction == direction);
        listed
    }

    fn meet_and_check(&mut self) {
        // The second meeting finds the envelopes that had only just expired at the first.
        for _ in 0..2 {
            self.team.pause(30 * MINUTE_MS);
            self.switch_on(&DEVICES);
        }

        let sent = DEVICES.map(|device| self.listed(device, Direction::Out));
        let received = DEVICES.map(|device| self.listed(device, Direction::In));
        for question in std::mem::take(&mut self.questions) {
            let own = sent[question.asker].iter().find(|open| open.id.as_str() == question.id);
            let copies = colleagues_devices(question.asker).map(|device| {
                let is_copy = |open: &&OpenExchange| open.preview.as_untrusted() == question.text;
                received[device].iter().filter(is_copy).count()
            });
            if !self.is_right(&question, own, copies) {
                self.team.violations.push(format!("mislisted: {question:?}: {own:?}, {copies:?}"));
            }
            self.check_answers(&question);
            self.questions.push(question);
        }
    }

    /// Whether the asker's entry, and the number of entries on the other person's devices, fit a question.
    fn is_right(
        &self,
        question: &Question,
        own: Option<&OpenExchange>,
        copies: [usize; 2],
    ) -> bool {
        let age = self.team.world.now() - question.asked_at;
        let state = own.map(|exchange| exchange.state);
        let is_waiting =
            matches!(state, Some(ExchangeState::WithPerson | ExchangeState::NeedsApproval));

        if age > 91 * DAY_MS || question.is_withdrawn && question.handled_on.is_empty() {
            copies == [0, 0] && !is_waiting
        } else if age > 89 * DAY_MS || question.is_withdrawn {
            true
        } else if question.handled_on.is_empty() {
            copies == [1, 1] && is_waiting
        } else {
            let has_outcome =
                matches!(state, Some(ExchangeState::Answered | ExchangeState::Undelivered));
            copies == [0, 0] && has_outcome
        }
    }

    /// Checks that the asker has each answer once, as a reply to the id that they know.
    fn check_answers(&mut self, question: &Question) {
        if question.is_withdrawn || question.answers.is_empty() {
            return;
        }
        let page = json!({"key": MAILBOX_KEY, "unreadOnly": false, "limit": 100});
        let inbox = self.team.must(question.asker, "inbox.list", page);
        let items = inbox["items"].as_array().map(Vec::as_slice).unwrap_or_default();

        for answer in &question.answers {
            let is_answer =
                |item: &&Value| item["preview"] == *answer && item["replyTo"] == question.id;
            let count = items.iter().filter(is_answer).count();
            if count != 1 {
                self.team.violations.push(format!("arrived {count} times: {answer} {question:?}"));
            }
        }
    }
}
