//! Tests tasks between agents of one team: each side's record, and that both reach the same final
//! state.
//! Spec: §6.1 to §6.3, §6.7, §6.2

mod chains;
mod endings;
mod follow_ups;
mod lists;
mod local;
mod lost_keys;
mod requests;
mod stopping;
mod updates;

use serde_json::{Value, json};

use super::fixture::{DaemonEngineFixture, THREE, TWO, TestSessionHandle};
use crate::tests::merged;

/// Alice's `api` as the requester, and Bob's `web` as the executor.
struct TaskFixture {
    engines: DaemonEngineFixture,
    alice: TestSessionHandle,
    bob: TestSessionHandle,
}

/// A requested task.
#[derive(Clone)]
struct RequestedTestTask {
    task: String,
    request: String,
}

impl TaskFixture {
    fn new() -> Self {
        Self::of(&TWO)
    }

    fn of(names: &[(&str, &str)]) -> Self {
        let mut engines = DaemonEngineFixture::connected(names);
        let (alice, bob) = engines.api_and_web();
        Self { engines, alice, bob }
    }

    /// Builds a pair with a task that was requested and delivered.
    fn asked() -> (Self, RequestedTestTask) {
        let mut pair = Self::new();
        let asked = pair.ask("do this");
        (pair, asked)
    }

    fn ask(&mut self, text: &str) -> RequestedTestTask {
        let result = request(&mut self.engines, &self.alice, "bob/web", text, json!({}));
        self.engines.advance(1_000);
        asked(&result)
    }

    /// Sends an update as the executor.
    fn update(&mut self, asked: &RequestedTestTask, more: Value) -> Result<Value, String> {
        let answer = update(&mut self.engines, &self.bob, asked, more);
        self.engines.advance(1_000);
        answer
    }

    /// Reports a state as the executor.
    fn say(&mut self, asked: &RequestedTestTask, state: &str) {
        self.update(asked, json!({"state": format!("TASK_STATE_{state}")})).unwrap();
    }

    fn cancel(&mut self, asked: &RequestedTestTask) -> Value {
        let params = json!({"taskId": asked.task, "reason": "enough"});
        let answer = self.engines.ask(&self.alice, "task.cancel", params).unwrap();
        self.engines.advance(1_000);
        answer
    }

    fn reply(&mut self, asked: &RequestedTestTask, text: &str) -> Result<Value, String> {
        let params = json!({"to": "bob/web", "taskId": asked.task, "parts": [{"text": text}]});
        let answer = self.engines.ask(&self.alice, "msg.send", params);
        self.engines.advance(1_000);
        answer.map(|sent| sent["results"][0].clone())
    }

    fn records(&mut self, asked: &RequestedTestTask) -> [Value; 2] {
        [record(&mut self.engines, &self.alice, asked), record(&mut self.engines, &self.bob, asked)]
    }

    /// Asserts that both sides agree, and returns the state with its status text.
    #[track_caller]
    fn state(&mut self, asked: &RequestedTestTask) -> String {
        let [requester, executor] = self.records(asked);
        assert_eq!(requester["status"], executor["status"]);
        assert_eq!(requester["artifacts"], executor["artifacts"]);
        let state = executor["status"]["state"].as_str().unwrap();
        let state = state.strip_prefix("TASK_STATE_").unwrap().to_owned();
        match executor.pointer("/status/message/parts/0/text").and_then(Value::as_str) {
            Some(text) => format!("{state}: {text}"),
            None => state,
        }
    }

    /// Restarts a daemon and resumes its sessions.
    fn restart(&mut self, at: usize) {
        self.engines.restart(at);
        self.engines.advance(2_000);
        self.alice = self.engines.resume(&self.alice);
        self.bob = self.engines.resume(&self.bob);
        self.engines.advance(2_000);
    }

    /// Returns a daemon's task events since the last call: origin, state and kind of update.
    fn events(&mut self, at: usize) -> Vec<String> {
        let events = std::mem::take(&mut self.engines.daemons[at].events);
        let tasks = events.iter().filter(|event| event["type"] == "task");
        tasks
            .map(|event| {
                let state = event["task"]["status"]["state"].as_str().unwrap();
                let state = state.strip_prefix("TASK_STATE_").unwrap();
                let update = event.pointer("/update/kind").and_then(Value::as_str).unwrap_or("-");
                format!("{} {state} {update}", event["origin"].as_str().unwrap())
            })
            .collect()
    }

    /// Returns the envelopes of a type that a daemon sent, in order.
    fn sent(&self, at: usize, kind: &str) -> Vec<Value> {
        let mut sent = self.engines.relay.sent_by(at);
        sent.retain(|env| env["type"].as_str().unwrap().starts_with(kind));
        sent.dedup_by(|a, b| a["id"] == b["id"]);
        sent
    }
}

fn request(
    engines: &mut DaemonEngineFixture,
    from: &TestSessionHandle,
    to: &str,
    text: &str,
    more: Value,
) -> Value {
    let params = merged(json!({"to": to, "kind": "task", "parts": [{"text": text}]}), &more);
    engines.ask(from, "msg.send", params).unwrap()["results"][0].clone()
}

fn asked(result: &Value) -> RequestedTestTask {
    RequestedTestTask {
        task: result["taskId"].as_str().unwrap().to_owned(),
        request: result["envelopeId"].as_str().unwrap().to_owned(),
    }
}

fn update(
    engines: &mut DaemonEngineFixture,
    session: &TestSessionHandle,
    asked: &RequestedTestTask,
    mut more: Value,
) -> Result<Value, String> {
    more["taskId"] = json!(asked.task);
    engines.ask(session, "task.update", more).map(|answer| answer["task"].clone())
}

fn record(
    engines: &mut DaemonEngineFixture,
    session: &TestSessionHandle,
    asked: &RequestedTestTask,
) -> Value {
    engines.ask(session, "task.get", json!({"taskId": asked.task})).unwrap()["task"].clone()
}

fn artifact(id: &str, text: &str) -> Value {
    json!({"artifactId": id, "parts": [{"text": text}]})
}
