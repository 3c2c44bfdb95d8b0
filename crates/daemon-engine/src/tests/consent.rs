//! Black-box tests of consent: what is delivered, held or refused, the person's answers, and grant
//! sync between their devices.
//! Spec: §6.9

mod agent_lists;
mod answers;
mod asks;
mod backlog;
mod cards;
mod confirming;
mod devices;
mod faults;
mod grants;
mod held;
mod judge;
mod replies;
mod restore;
mod window;

use serde_json::{Value, json};

use super::fixture::{CONN, DaemonEngineFixture, THREE, TWO, TestSessionHandle};

/// A team without grants, with Alice's `api`, Bob's `web`, and the persons' own connections.
struct ConsentFixture {
    engines: DaemonEngineFixture,
    alice: TestSessionHandle,
    bob: TestSessionHandle,
}

impl ConsentFixture {
    fn new() -> Self {
        Self::of(&TWO)
    }

    fn of(names: &[(&str, &str)]) -> Self {
        let mut engines = DaemonEngineFixture::reserved(names);
        for at in 0..names.len() {
            engines.admin(at);
        }
        let (alice, bob) = engines.api_and_web();
        Self { engines, alice, bob }
    }

    /// Sets Bob's grant for a person.
    fn set_grant(&mut self, person: &str, levels: Value) -> Value {
        self.try_set_grant(1, person, levels).unwrap()
    }

    fn try_set_grant(&mut self, at: usize, person: &str, levels: Value) -> Result<Value, String> {
        let mut params = json!({"subject": {"person": person}});
        for (name, level) in levels.as_object().unwrap() {
            params[name] = level.clone();
        }
        let set = self.engines.call(at, CONN, "grant.set", params);
        self.engines.advance(1_000);
        set.map(|set| set["grant"].clone())
    }

    /// Sends mail from Alice's agent to Bob's.
    fn writes(&mut self, text: &str) -> String {
        let id = self.engines.send(&self.alice, "bob/web", text);
        self.engines.advance(1_000);
        id
    }

    /// Sends a task request from Alice's agent to Bob's.
    fn asks(&mut self, text: &str) -> (String, String) {
        let params = json!({"to": "bob/web", "kind": "task", "parts": [{"text": text}]});
        let sent = self.engines.ask(&self.alice, "msg.send", params).unwrap()["results"][0].clone();
        self.engines.advance(1_000);
        let word = |name: &str| sent[name].as_str().unwrap().to_owned();
        (word("envelopeId"), word("taskId"))
    }

    fn stage(&mut self, id: &str) -> String {
        self.engines.stage(&self.alice, id)
    }

    fn requests(&mut self, at: usize) -> Vec<Value> {
        let list = self.engines.call(at, CONN, "request.list", json!({})).unwrap();
        list["requests"].as_array().unwrap().clone()
    }

    fn answer(&mut self, id: &str, answer: &str) -> Result<Value, String> {
        self.answer_all(id, answer, false)
    }

    fn answer_all(&mut self, id: &str, answer: &str, all: bool) -> Result<Value, String> {
        let params = json!({"id": id, "answer": answer, "all": all});
        let answered = self.engines.call(1, CONN, "request.answer", params);
        self.engines.advance(1_000);
        answered.map(|answered| answered["answered"].clone())
    }

    fn preview(&mut self, id: &str, answer: &str, all: bool) -> Result<Value, String> {
        let params = json!({"id": id, "answer": answer, "all": all});
        self.engines.call(1, CONN, "request.answer.preview", params)
    }

    fn texts(&mut self) -> Vec<String> {
        self.engines.texts(&self.bob)
    }

    /// Returns the consent class of the newest item in Bob's inbox.
    fn class(&mut self) -> String {
        let page = self.engines.ask(&self.bob, "inbox.list", json!({})).unwrap();
        page["items"][0]["consent"].as_str().unwrap().to_owned()
    }

    fn grants(&mut self, at: usize) -> Value {
        self.engines.call(at, CONN, "grant.list", json!({})).unwrap()
    }

    fn restart(&mut self, at: usize) {
        self.engines.restart(at);
        self.engines.advance(2_000);
        self.engines.admin(at);
        if at == self.alice.daemon {
            self.alice = self.engines.resume(&self.alice);
        } else if at == self.bob.daemon {
            self.bob = self.engines.resume(&self.bob);
        }
        self.engines.advance(3_000);
    }
}

/// Removes a device from the team.
pub(super) fn remove(engines: &mut DaemonEngineFixture, at: usize) {
    let op = messaging_core::roster::Op::MemberRemove { machine: engines.machine(at) };
    let entry = super::roster::entry(engines, &op, engines.now.wall);
    engines.append_and_settle(&entry);
    engines.advance(1_000);
}
