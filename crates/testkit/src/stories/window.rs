//! Plays the agent's window: its MCP server, and its hooks.

use messaging_daemon_engine::{ClientProcessAncestry, ProcessId, SocketTier};
use serde_json::{Value, json};

use super::oracle::Access;
use super::{DESK, SETTLE_MS, Story, elements, marker};
use crate::world::SimClientId;

pub(super) const AGENT: &str = "store";
pub(super) const FOLDER: &str = "/home/bob/store";

#[derive(Default)]
pub(super) struct Window {
    /// Each window has its own key and process.
    number: u32,
    pub(super) server: Option<SimClientId>,
    hook: Option<SimClientId>,
    pub(super) is_busy: bool,
    /// The messages that were read in this conversation and window.
    pub(super) read: Vec<usize>,
}

impl Window {
    /// Returns the harness for 0, and otherwise one of its children.
    pub(super) fn process(&self, offset: u32) -> ProcessId {
        ProcessId { pid: 100 + 10 * self.number + offset, start: 1 }
    }
}

impl Story {
    pub(super) fn key(&self) -> Value {
        format!("the-key-of-the-window-number-{}", self.window.number).into()
    }

    /// Calls a method as the agent, and checks every text in the response.
    pub(super) fn call_as_agent(&mut self, method: &str, mut params: Value) -> Value {
        params["key"] = self.key();
        let response = self.team.call_from(self.window.server, method, params, SETTLE_MS);

        let text = response.to_string();
        if text.contains(super::BOBS_WORDS) {
            self.fail("leak", format!("{method} shows Bob's own answer"));
        }
        for number in (0..self.sent.len()).filter(|number| text.contains(&marker(*number))) {
            let message = &self.oracle.messages[number];
            if message.access < Access::Guarded
                && !message.is_read
                && !(message.may_be_gone && message.is_announced)
            {
                self.fail_for_message("leak", number);
            }
        }
        response
    }

    pub(super) fn open_window(&mut self, conversation: usize) {
        self.close_window();
        self.window.number += 1;
        self.oracle.show_conversation(conversation);
        self.connect_window();
    }

    pub(super) fn connect_window(&mut self) {
        let process = |offset| self.window.process(offset);
        let child = |offset| ClientProcessAncestry {
            process: Some(process(offset)),
            host: Some(process(0)),
            ancestors: vec![process(0)],
            is_started_by_window: true,
            ..Default::default()
        };
        [self.window.server, self.window.hook] = [child(1), child(2)]
            .map(|ancestry| self.team.world.connect_as(DESK, SocketTier::Agent, ancestry));

        self.register(json!({"model": "window"}));
        self.run_hook();
    }

    fn register(&mut self, mut params: Value) {
        params["agent"] = "claude-code".into();
        params["name"] = AGENT.into();
        params["folder"] = FOLDER.into();
        params["state"] = if self.window.is_busy { "busy" } else { "idle" }.into();
        let response = self.call_as_agent("session.register", params);
        if response["result"]["name"] != AGENT {
            self.fail("register", response.to_string());
        }
    }

    /// Reports what every hook does.
    pub(super) fn run_hook(&mut self) {
        let conversation = format!("conversation-{}", self.oracle.conversation);
        self.register(json!({"hooks": true, "conversation": conversation}));
    }

    fn end_conversation(&mut self) {
        self.end_turn();
        self.register(json!({"hooks": false}));
        self.window.read.clear();
    }

    pub(super) fn close_window(&mut self) {
        if std::mem::take(&mut self.oracle.is_open) {
            self.end_conversation();
            for client in [self.window.server.take(), self.window.hook.take()].into_iter().flatten()
            {
                self.team.world.client_disconnect(client);
            }
            self.team.advance(SETTLE_MS);
        }
    }

    pub(super) fn clear(&mut self) {
        if self.oracle.is_open {
            self.end_conversation();
            self.oracle.show_conversation(self.oracle.conversations.len());
            self.call_as_agent("session.cleared", json!({}));
            self.run_hook();
        }
    }

    /// Ends the turn as Esc does, which leaves its questions open.
    pub(super) fn end_turn(&mut self) {
        if std::mem::take(&mut self.window.is_busy) {
            self.run_hook();
        }
    }

    pub(super) fn prompt(&mut self) {
        if self.oracle.is_open {
            // A prompt that is typed during a turn joins that turn.
            self.oracle.current().serves_ada &= self.window.is_busy;
            self.window.is_busy = true;
            self.run_hook();
            self.call_as_agent("session.update", json!({}));
            self.show_news(false);
        }
    }

    pub(super) fn is_woken(&mut self) -> bool {
        self.end_turn();
        let response = self.call_as_agent("news.wait", json!({}));
        self.call_as_agent("news.dismiss", json!({}));
        response["result"]["outcome"] == "wake"
    }

    pub(super) fn wait_for_wake(&mut self) {
        if !self.oracle.is_open {
            return;
        }

        if self.is_woken() {
            self.window.is_busy = true;
            self.run_hook();
            self.show_news(true);
        } else if let Some(number) = self.oracle.pick(0, |message| {
            message.is_due() && !message.is_announced && self.oracle.wakes(message)
        }) {
            self.fail_for_message("asleep", number);
        }
    }

    /// Shows the agent its news, with only a pointer to each message.
    fn show_news(&mut self, is_woken: bool) {
        let response = self.call_as_agent("news.list", json!({"limit": 100}));
        let id_of =
            |entry: &Value| entry.get("item").or(entry.get("task")).unwrap_or(entry)["id"].clone();
        let ids: Vec<_> = elements(&response["result"]["entries"]).map(id_of).collect();
        let may_wake = |id: &Value| {
            self.number_of(id).is_none_or(|number| self.oracle.wakes(&self.oracle.messages[number]))
        };
        if is_woken && !ids.iter().any(may_wake) {
            self.fail("woken", format!("by {ids:?}"));
        }

        for number in ids.iter().filter_map(|id| self.number_of(id)).collect::<Vec<_>>() {
            self.oracle.announce(number);
        }
        let has_own_news = ids.iter().any(|id| self.number_of(id).is_none());
        self.oracle.current().has_own_news |= has_own_news;
        if !ids.is_empty() {
            self.call_as_agent("news.ack", json!({"ids": ids, "pointers": ids}));
            self.call_as_agent("news.settle", json!({"sent": true}));
        }
        self.run_hook();
    }

    /// Shows the only waiting reply to the agent, and returns whether it had a form.
    pub(super) fn answer_form(&mut self, number: usize) -> bool {
        self.end_turn();
        self.call_as_agent("news.wait", json!({"forms": true}));
        self.call_as_agent("news.dismiss", json!({}));
        // The form has the text, which only Bob sees.
        let form = self.team.call_from(
            self.window.server,
            "form.open",
            json!({"key": self.key()}),
            SETTLE_MS,
        )["result"]["form"]
            .take();
        // The end of the turn can make another request wait.
        if form["text"] != marker(number) {
            return false;
        }

        let answer = json!({"key": self.key(), "token": form["token"], "choice": "show"});
        self.team.call_from(self.window.hook, "form.confirm", answer.clone(), SETTLE_MS);
        self.call_as_agent("form.answer", answer);
        true
    }
}
