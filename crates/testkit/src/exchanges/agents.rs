//! Plays the two agents and their hooks. They know only what their news shows them.

use serde_json::{Value, json};

use super::{ASKER, ExchangeSim, OWNER};
use crate::sim_team::AGENT_KEY;

impl ExchangeSim {
    fn call_as_agent(&mut self, device: usize, method: &str, mut params: Value) -> Value {
        params["key"] = AGENT_KEY.into();
        let result = self.team.must(device, method, params);
        self.allow_if_held(device, &result);
        result
    }

    /// Has the person send what their agent has just written.
    pub(super) fn allow_if_held(&mut self, device: usize, result: &Value) {
        let sent = &result["results"][0];
        if sent["waiting"]["code"] == "held_for_person" {
            let answer = json!({"id": sent["envelopeId"], "answer": "once"});
            self.team.must(device, "request.answer", answer);
        }
    }

    pub(super) fn set_agent_state(&mut self, device: usize, state: &str) {
        self.call_as_agent(device, "session.register", json!({"agent": "codex", "name": "shop", "hooks": true, "state": state, "features": ["tasks"]}));
    }

    pub(super) fn close_owners_agent(&mut self) {
        self.call_as_agent(OWNER, "session.unregister", json!({}));
    }

    /// Runs a turn for each wake, until none is due.
    pub(super) fn run_agents(&mut self) {
        for _ in 0..20 {
            if self.rng.chance(15)
                && let Some(&device) = self.rng.pick(&[OWNER, ASKER])
            {
                self.team.advance_with_full_disk(device, &mut self.rng);
            }
            self.team.advance(61_000);
            let Some(device) = [OWNER, ASKER].into_iter().find(|device| self.is_woken(*device))
            else {
                return;
            };
            self.play_turn(device, false);
        }
        self.team.violations.push("the agents keep waking each other".to_owned());
    }

    fn is_woken(&mut self, device: usize) -> bool {
        if !self.can_be_woken[device] {
            return false;
        }
        let response = self.team.call(device, "news.wait", json!({"key": AGENT_KEY}));
        self.call_as_agent(device, "news.dismiss", json!({}));
        response["result"]["outcome"] == "wake"
    }

    /// Runs one turn. One that the person prompted always succeeds.
    pub(super) fn play_turn(&mut self, device: usize, is_prompted: bool) {
        self.set_agent_state(device, "busy");
        let news = self.call_as_agent(device, "news.list", json!({"limit": 100}));
        for entry in news["entries"].as_array().into_iter().flatten() {
            let id = [&entry["item"]["id"], &entry["task"]["id"], &entry["id"]]
                .into_iter()
                .find(|id| id.is_string());
            self.call_as_agent(device, "news.ack", json!({"ids": [id], "read": [id]}));
            if device == ASKER {
                self.read_outcome(entry);
            } else if let Some(id) =
                entry["item"]["taskId"].as_str().or(entry["item"]["id"].as_str())
            {
                self.unfinished.insert(id.to_owned(), entry["item"].clone());
            }
        }
        self.call_as_agent(device, "news.settle", json!({"sent": true}));
        if is_prompted && device == ASKER {
            self.repeat_denied_input();
        }

        match if is_prompted || device == ASKER { 9 } else { self.rng.below(10) } {
            0 => return self.close_owners_agent(),
            1 => _ = self.call_as_agent(device, "news.endTurn", json!({"error": "overloaded"})),
            // The person pressed Esc, so no hook ends the turn.
            2 => {}
            choice => {
                let requests = if device == OWNER {
                    std::mem::take(&mut self.unfinished)
                } else {
                    Default::default()
                };
                // The model may also ignore the requests, and then its reminder.
                if choice > 3 {
                    for request in requests.values() {
                        self.answer(request);
                    }
                }
                for _ in 0..2 {
                    self.call_as_agent(device, "news.endTurn", json!({}));
                }
            }
        }
        self.set_agent_state(device, "idle");
    }

    /// Has the asking agent answer a task's question again, if its last answer was denied.
    fn repeat_denied_input(&mut self) {
        let page = self.call_as_agent(ASKER, "task.list", json!({}));
        for listed in page["tasks"].as_array().into_iter().flatten() {
            let task =
                self.call_as_agent(ASKER, "task.get", json!({"taskId": listed["id"]}))["task"]
                    .take();
            let last_input = task["followUps"].as_array().and_then(|inputs| inputs.last());
            if task["status"]["state"] == "TASK_STATE_INPUT_REQUIRED"
                && last_input.is_some_and(|input| input["stage"] == "rejected")
            {
                self.read_outcome(&json!({"task": task}));
            }
        }
    }

    fn answer(&mut self, request: &Value) {
        let parts = json!([{"text": "8080"}]);
        if request["taskId"].is_null() {
            self.call_as_agent(
                OWNER,
                "msg.send",
                json!({"to": request["from"]["address"], "replyTo": request["id"], "parts": parts}),
            );
            return;
        }

        let last_state =
            if self.rng.chance(30) { "TASK_STATE_INPUT_REQUIRED" } else { "TASK_STATE_COMPLETED" };
        for state in ["TASK_STATE_WORKING", last_state] {
            self.call_as_agent(
                OWNER,
                "task.update",
                json!({"taskId": request["taskId"], "state": state}),
            );
        }
    }

    /// Ends the asking agent's wait, or answers its task's question. After a failed turn it keeps waiting.
    fn read_outcome(&mut self, entry: &Value) {
        let task = &entry["task"];
        if entry.to_string().contains("ended in an error") {
            return;
        }

        if task["status"]["state"] == "TASK_STATE_INPUT_REQUIRED" {
            self.call_as_agent(ASKER, "msg.send", json!({"to": task["peer"]["address"], "taskId": task["id"], "parts": [{"text": "Go on."}]}));
        } else if let Some(id) = [&entry["item"]["replyTo"], &task["id"], &entry["id"]]
            .into_iter()
            .find_map(Value::as_str)
        {
            self.open.remove(id);
        }
    }
}
