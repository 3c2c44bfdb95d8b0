//! Black-box tests of consent: what is delivered, held or refused, the person's answers, and grant
//! sync between their devices.
//! Spec: §6.9

mod agent_lists;
mod answers;
mod asks;
mod backlog;
mod cards;
mod devices;
mod exposure;
mod faults;
mod follow_ups;
mod grants;
mod judge;
mod replies;
mod restore;
mod stopped_calls;
mod unattended;
mod window;

use serde_json::{Value, json};

use super::fixture::{CONN, DaemonEngineFixture, THREE, TWO, TestSessionHandle};

/// A team without grants, with Alice's `api`, Bob's `web`, and the persons' own connections.
struct ConsentFixture {
    bench: DaemonEngineFixture,
    alice: TestSessionHandle,
    bob: TestSessionHandle,
}

impl ConsentFixture {
    fn new() -> Self {
        Self::of(&TWO)
    }

    fn of(names: &[(&str, &str)]) -> Self {
        let mut bench = DaemonEngineFixture::reserved(names);
        for at in 0..names.len() {
            bench.admin(at);
        }
        let (alice, bob) = bench.api_and_web();
        Self { bench, alice, bob }
    }

    /// Sets Bob's grant for a person.
    fn says(&mut self, person: &str, levels: Value) -> Value {
        self.try_says(1, person, levels).unwrap()
    }

    fn try_says(&mut self, at: usize, person: &str, levels: Value) -> Result<Value, String> {
        let mut params = json!({"subject": {"person": person}});
        for (name, level) in levels.as_object().unwrap() {
            params[name] = level.clone();
        }
        let set = self.bench.call(at, CONN, "grant.set", params);
        self.bench.advance(1_000);
        set.map(|set| set["grant"].clone())
    }

    /// Sends mail from Alice's agent to Bob's.
    fn writes(&mut self, text: &str) -> String {
        let id = self.bench.send(&self.alice, "bob/web", text);
        self.bench.advance(1_000);
        id
    }

    /// Sends a task request from Alice's agent to Bob's.
    fn asks(&mut self, text: &str) -> (String, String) {
        let params = json!({"to": "bob/web", "kind": "task", "parts": [{"text": text}]});
        let sent = self.bench.ask(&self.alice, "msg.send", params).unwrap()["results"][0].clone();
        self.bench.advance(1_000);
        let word = |name: &str| sent[name].as_str().unwrap().to_owned();
        (word("envelopeId"), word("taskId"))
    }

    fn stage(&mut self, id: &str) -> String {
        self.bench.stage(&self.alice, id)
    }

    fn requests(&mut self, at: usize) -> Vec<Value> {
        let list = self.bench.call(at, CONN, "request.list", json!({})).unwrap();
        list["requests"].as_array().unwrap().clone()
    }

    fn answer(&mut self, id: &str, answer: &str) -> Result<Value, String> {
        self.answer_all(id, answer, false)
    }

    fn answer_all(&mut self, id: &str, answer: &str, all: bool) -> Result<Value, String> {
        let params = json!({"id": id, "answer": answer, "all": all});
        let answered = self.bench.call(1, CONN, "request.answer", params);
        self.bench.advance(1_000);
        answered.map(|answered| answered["answered"].clone())
    }

    fn preview(&mut self, id: &str, answer: &str, all: bool) -> Result<Value, String> {
        let params = json!({"id": id, "answer": answer, "all": all});
        self.bench.call(1, CONN, "request.answer.preview", params)
    }

    fn texts(&mut self) -> Vec<String> {
        self.bench.texts(&self.bob)
    }

    /// Returns the consent class of the newest item in Bob's inbox.
    fn class(&mut self) -> String {
        let page = self.bench.ask(&self.bob, "inbox.list", json!({})).unwrap();
        page["items"][0]["consent"].as_str().unwrap().to_owned()
    }

    fn grants(&mut self, at: usize) -> Value {
        self.bench.call(at, CONN, "grant.list", json!({})).unwrap()
    }

    fn restart(&mut self, at: usize) {
        self.bench.restart(at);
        self.bench.advance(2_000);
        self.bench.admin(at);
        if at == self.alice.daemon {
            self.alice = self.bench.resume(&self.alice);
        } else if at == self.bob.daemon {
            self.bob = self.bench.resume(&self.bob);
        }
        self.bench.advance(3_000);
    }
}

/// Removes a device from the team.
pub(super) fn remove(bench: &mut DaemonEngineFixture, at: usize) {
    let op = messaging_core::roster::Op::MemberRemove { machine: bench.machine(at) };
    let entry = super::roster::entry(bench, &op, bench.now.wall);
    bench.append_and_settle(&entry);
    bench.advance(1_000);
}
