//! Simulates two people with two devices each, who ask and answer by hand and are away for up to a month.
//! Spec: §3 "Resolution", §8.4, §11 "Answers"
//!
//! They also send notes, read without answering, and replace their devices. After each absence all devices meet.
//! Every question must then have ended in its own answer, denial, withdrawal or expiry, or else be listed for its asker
//! and on each device that it was sent to. If none of those is left, the asker must have been told. A note that was
//! read must be closed everywhere, and each list must be in the order of writing.

mod notes;
mod order;

use std::collections::{BTreeMap, BTreeSet};

use messaging_ipc::methods::exchange::{ExchangeState, OpenExchange};
use messaging_ipc::shapes::{Direction, REPLY_EXTENSION};
use serde_json::{Value, json};

use self::notes::Note;
use super::MAILBOX_KEY;
use crate::rng::SimRng;
use crate::scenario::SimReport;
use crate::sim_team::SimTeam;

const MINUTE_MS: u64 = 60_000;
const DAY_MS: u64 = 86_400_000;
/// The device that admits and removes the others, which is never replaced.
const ADMIN: usize = 0;

/// Runs one seed. An odd seed uses a key directory.
#[must_use]
pub fn run(seed: u64, trace: Option<fn(&str)>) -> SimReport {
    let devices = [("alice", "pc", 0), ("alice", "mac", 0), ("bob", "pc", 0), ("bob", "mac", 0)];
    let mut team = SimTeam::with_devices(seed, seed % 2 == 1, &devices);
    if let Some(trace) = trace {
        team.world.set_trace(trace);
    }
    let mut sim = ReviewSim {
        team,
        rng: SimRng::stream(seed, 96),
        devices: vec![0, 1, 2, 3],
        questions: Vec::new(),
        notes: Vec::new(),
        written: Vec::new(),
    };
    sim.start();

    for _ in 0..5 {
        if sim.team.violations.is_empty() {
            sim.pass_absence();
            sim.meet_and_check();
            sim.replace_devices();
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
    /// The devices that have not been removed.
    devices: Vec<usize>,
    questions: Vec<Question>,
    notes: Vec<Note>,
    /// The text of each question, answer and note, in the order of writing.
    written: Vec<String>,
}

#[derive(Debug)]
struct Question {
    id: String,
    text: String,
    asker: usize,
    sent_to: Vec<usize>,
    asked_at: u64,
    answers: Vec<String>,
    is_withdrawn: bool,
    /// The devices on which it was answered or denied.
    handled_on: BTreeSet<usize>,
}

impl ReviewSim {
    fn start(&mut self) {
        for device in self.devices.clone() {
            self.grant_colleague(device);
            self.open_mailbox(device);
        }
        self.team.advance(2 * MINUTE_MS);
    }

    fn grant_colleague(&mut self, device: usize) {
        let person = &self.team.persons[self.colleagues_devices(device)[0]];
        let ask = if self.rng.chance(50) { "open" } else { "request" };
        let grant = json!({"subject": {"person": person}, "chat": "open", "ask": ask});
        self.team.must(device, "grant.set", grant);
    }

    /// Returns the devices of the person who does not own `device`.
    fn colleagues_devices(&self, device: usize) -> Vec<usize> {
        let persons = &self.team.persons;
        self.devices.iter().copied().filter(|other| persons[*other] != persons[device]).collect()
    }

    /// Replaces some of Bob's devices, while questions wait on them.
    fn replace_devices(&mut self) {
        for old in self.colleagues_devices(ADMIN) {
            if !self.rng.chance(25) {
                continue;
            }
            let label = format!("new-{}", self.team.persons.len());
            let new = self.team.add_device("bob", &label, 0, ADMIN);
            let id = self.team.must(old, "device.status", json!({}))["device"].take();
            if self.team.world.pins().is_some() {
                self.team.must(old, "device.remove", json!({"device": id}));
            } else {
                for other in self.devices.clone() {
                    self.team.confirm(other, new);
                    self.team.confirm(new, other);
                }
                self.team.must(ADMIN, "team.remove", json!({"machine": id}));
            }
            self.team.switch_off(old);
            self.devices.retain(|device| *device != old);
            self.devices.push(new);
            self.grant_colleague(new);
            self.meet_and_check();
        }
    }

    /// Writes to the other person's mailbox, and returns the message's id.
    fn write(&mut self, device: usize, text: &str, asks: bool) -> String {
        let to = format!("{}/cli", self.team.persons[self.colleagues_devices(device)[0]]);
        let mut params = json!({"key": MAILBOX_KEY, "to": to, "parts": [{"text": text}]});
        if asks {
            params["metadata"] = json!({REPLY_EXTENSION: {"required": false}});
        }
        let sent = self.team.must(device, "msg.send", params);
        if sent["results"].as_array().map(Vec::len) != Some(1) {
            self.team.violations.push(format!("not one message: {sent}"));
        }
        self.record_writing(text);
        sent["results"][0]["envelopeId"].as_str().unwrap_or_default().to_owned()
    }

    fn record_writing(&mut self, text: &str) {
        self.written.push(text.to_owned());
        self.team.advance(100);
    }

    fn inbox(&mut self, device: usize) -> Vec<Value> {
        let page =
            json!({"key": MAILBOX_KEY, "unreadOnly": false, "limit": 100, "byWriting": true});
        serde_json::from_value(self.team.must(device, "inbox.list", page)["items"].take())
            .unwrap_or_default()
    }

    /// Reads a message without answering it, and allows it first if it waits for that.
    fn read(&mut self, device: usize, id: &Value, is_held: bool) {
        if is_held {
            self.team.must(device, "request.answer", json!({"id": id, "answer": "once"}));
        }
        self.team.must(device, "item.read", json!({"key": MAILBOX_KEY, "id": id}));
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
            for &device in &self.devices {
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
                self.write_and_read_notes(device);
                self.team.advance(MINUTE_MS);
            }
        }
    }

    fn ask(&mut self, device: usize) {
        let text = format!("Question {}?", self.questions.len());
        let id = self.write(device, &text, true);
        let is_withdrawn = self.rng.chance(10);
        if is_withdrawn {
            self.team.advance(self.rng.below(3) * 1_000);
            self.team.must(device, "message.withdraw", json!({"id": id}));
        }
        self.questions.push(Question {
            id,
            text,
            asker: device,
            sent_to: self.colleagues_devices(device),
            asked_at: self.team.world.now(),
            answers: Vec::new(),
            is_withdrawn,
            handled_on: BTreeSet::new(),
        });
    }

    /// Answers, denies or only reads some of the questions that a device lists.
    fn respond(&mut self, device: usize) {
        for number in 0..self.questions.len() {
            // In a key directory, an answer to a removed device is how its sender may learn of the removal.
            if !self.devices.contains(&self.questions[number].asker) {
                continue;
            }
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
                self.record_writing(&answer);
                self.questions[number].answers.push(answer);
            } else if self.rng.chance(15) {
                let denial = json!({"id": exchange.id, "answer": "decline"});
                self.team.must(device, "request.answer", denial);
            } else {
                if self.rng.chance(50) {
                    let is_held = exchange.state == ExchangeState::NeedsApproval;
                    self.read(device, &json!(exchange.id), is_held);
                }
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
            self.switch_on(&self.devices.clone());
        }

        let mut lists = BTreeMap::new();
        for device in self.devices.clone() {
            let [sent, received] =
                [Direction::Out, Direction::In].map(|to| self.listed(device, to));
            lists.insert(device, (sent, received));
            self.check_order(device);
        }
        for question in std::mem::take(&mut self.questions) {
            // Nobody can answer a device that was removed.
            if let Some((sent, _)) = lists.get(&question.asker) {
                let own = sent.iter().find(|open| open.id.as_str() == question.id);
                let is_copy = |open: &&OpenExchange| open.preview.as_untrusted() == question.text;
                let recipients = question.sent_to.iter().filter_map(|device| lists.get(device));
                let copies: Vec<_> = recipients
                    .map(|(_, received)| received.iter().filter(is_copy).count())
                    .collect();
                if !self.is_right(&question, own, &copies) {
                    let violation = format!("mislisted: {question:?}: {own:?}, {copies:?}");
                    self.team.violations.push(violation);
                }
                self.check_answers(&question);
            }
            self.questions.push(question);
        }
        self.check_notes();
    }

    /// Whether the asker's entry, and the number of entries on each device that is left to answer, fit a question.
    fn is_right(&self, question: &Question, own: Option<&OpenExchange>, copies: &[usize]) -> bool {
        let age = self.team.world.now() - question.asked_at;
        let state = own.map(|exchange| exchange.state);
        let is_waiting =
            matches!(state, Some(ExchangeState::WithPerson | ExchangeState::NeedsApproval));
        let has_outcome =
            matches!(state, Some(ExchangeState::Answered | ExchangeState::Undelivered));
        let is_closed = copies.iter().all(|count| *count == 0);

        if age > 91 * DAY_MS || question.is_withdrawn && question.handled_on.is_empty() {
            is_closed && !is_waiting
        } else if age > 89 * DAY_MS || question.is_withdrawn {
            true
        } else if question.handled_on.is_empty() && !copies.is_empty() {
            copies.iter().all(|count| *count == 1) && is_waiting
        } else {
            is_closed && has_outcome
        }
    }

    /// Checks that the asker has each answer once, as a reply to the id that they know.
    fn check_answers(&mut self, question: &Question) {
        if question.is_withdrawn || question.answers.is_empty() {
            return;
        }
        let items = self.inbox(question.asker);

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
