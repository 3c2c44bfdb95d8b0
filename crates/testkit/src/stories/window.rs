//! Plays the agent's window: its MCP server, and its hooks with their real schedule.

use messaging_daemon_engine::{ClientProcessAncestry, ProcessId, SocketTier};
use messaging_ipc::latest::{GuardedSender, NewsPage};
use serde_json::{Value, json};

use super::oracle::{Access, Reason};
use super::schedule::{GuardChange, NewsDeliveryPoint, NewsSchedule};
use super::{DESK, SETTLE_MS, Story, marker};
use crate::world::SimClientId;

pub(super) const AGENT: &str = "store";

#[derive(Default)]
pub(super) struct Window {
    /// Each window has its own key and process.
    number: u32,
    server: Option<SimClientId>,
    hook: Option<SimClientId>,
    pub(super) is_busy: bool,
    /// Whether the running turn is Bob's own.
    pub(super) is_attended: bool,
    /// The messages that were read in this conversation and window.
    pub(super) read: Vec<usize>,
    /// The ids of what guarded turns have sent to Bob.
    pub(super) guarded_sends: Vec<Value>,
}

impl Story {
    pub(super) fn guard(&self) -> Option<&GuardedSender> {
        self.guards.get(&self.oracle.conversation)
    }

    fn key(&self) -> Value {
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
        let is_new = conversation != self.oracle.conversation;
        self.window.number += 1;
        self.oracle.show_conversation(conversation);
        self.connect_window();
        if is_new {
            self.end_exposure();
        }
    }

    pub(super) fn connect_window(&mut self) {
        let process = |offset| ProcessId { pid: 100 + 10 * self.window.number + offset, start: 1 };
        let child = |offset| ClientProcessAncestry {
            process: Some(process(offset)),
            host: Some(process(0)),
            ancestors: vec![process(0)],
            is_started_by_window: true,
            ..Default::default()
        };
        [self.window.server, self.window.hook] = [child(1), child(2)]
            .map(|ancestry| self.team.world.connect_as(DESK, SocketTier::Agent, ancestry));

        self.register(json!({}));
        self.run_hook(false);
    }

    fn register(&mut self, mut params: Value) {
        params["agent"] = "claude-code".into();
        params["name"] = AGENT.into();
        params["folder"] = "/home/bob/store".into();
        params["state"] = if self.window.is_busy { "busy" } else { "idle" }.into();
        let response = self.call_as_agent("session.register", params);
        if response["result"]["name"] != AGENT {
            self.fail("register", response.to_string());
        }
    }

    /// Reports what every hook does. One that follows a call of the model also says whether it was guarded.
    pub(super) fn run_hook(&mut self, follows_call: bool) {
        let mut params = json!({"hooks": true, "conversation": format!("conversation-{}", self.oracle.conversation)});
        if follows_call {
            params["turn"] = self.guard().map_or(json!({}), |sender| json!({"guardedFor": sender}));
            let is_guarded = self.guard().is_some();
            self.window.is_attended &= !is_guarded;
            let conversation = self.oracle.current();
            conversation.ran_unattended |=
                conversation.was_guarded && !is_guarded && !self.window.is_attended;
            conversation.was_guarded |= is_guarded;
        }
        self.register(params);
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
            self.run_hook(false);
            self.end_exposure();
        }
    }

    pub(super) fn expose(&mut self) {
        let (Some(sender), true) = (self.guard(), self.window.is_busy) else { return };
        let exposure = json!({"id": format!("{:026}", self.team.world.steps()), "sender": sender});
        self.call_as_agent("guard.exposure", json!({"exposure": exposure}));
        self.oracle.expose();
        self.end_turn();
    }

    fn end_exposure(&mut self) {
        self.call_as_agent("guard.exposure", json!({}));
        self.oracle.is_exposed = false;
    }

    /// Ends the turn as Esc does, which leaves its questions open.
    pub(super) fn end_turn(&mut self) {
        if std::mem::take(&mut self.window.is_busy) {
            self.window.is_attended = false;
            self.run_hook(false);
        }
    }

    pub(super) fn prompt(&mut self) {
        if self.oracle.is_open {
            self.guards.remove(&self.oracle.conversation);
            // A prompt that is typed during a turn joins that turn.
            self.oracle.current().serves_ada &= self.window.is_busy;
            self.window.is_busy = true;
            self.window.is_attended = true;
            self.oracle.current().ran_unattended = false;
            self.oracle.current().denied_since_prompt = false;
            self.run_hook(false);
            self.call_as_agent("session.update", json!({}));
            self.show_news(NewsDeliveryPoint::MidTurn);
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
            self.run_hook(false);
            self.show_news(NewsDeliveryPoint::Boundary);
        } else if let Some(number) = self.oracle.pick(0, |message| {
            message.is_due() && !message.is_announced && self.oracle.wakes(message)
        }) {
            self.fail_for_message("asleep", number);
        }
    }

    /// Shows the agent its news, with only a pointer to each message.
    fn show_news(&mut self, point: NewsDeliveryPoint) {
        let mut response = self.call_as_agent("news.list", json!({"limit": 100}));
        let Ok(NewsPage { mut released, guarded, .. }) =
            serde_json::from_value(response["result"].take())
        else {
            return self.fail("news", response.to_string());
        };
        let listed: Vec<_> = released.entries.iter().map(|entry| json!(entry.id())).collect();
        let schedule = NewsSchedule { active: self.guard(), guarded: &guarded };
        match schedule.retain_entries_to_show(&mut released.entries, point) {
            GuardChange::Keep => {}
            GuardChange::Start(sender) => _ = self.guards.insert(self.oracle.conversation, sender),
            GuardChange::End => {
                self.check_end_of_guard(&listed);
                self.guards.remove(&self.oracle.conversation);
            }
        }
        let may_wake = |id: &Value| match self.number_of(id) {
            Some(number) => self.oracle.wakes(&self.oracle.messages[number]),
            None => !self.window.guarded_sends.contains(id),
        };
        if point == NewsDeliveryPoint::Boundary && !listed.iter().any(may_wake) {
            self.fail("woken", format!("by {listed:?}"));
        }

        let ids: Vec<_> = released.entries.iter().map(|entry| json!(entry.id())).collect();
        for number in ids.iter().filter_map(|id| self.number_of(id)).collect::<Vec<_>>() {
            self.oracle.announce(number);
            let message = &self.oracle.messages[number];
            self.window.is_attended |= message.is_act() || message.reason == Reason::Awaited;
        }
        let has_own_news = ids
            .iter()
            .any(|id| self.number_of(id).is_none() && !self.window.guarded_sends.contains(id));
        self.oracle.current().has_own_news |= has_own_news;
        if !ids.is_empty() {
            self.call_as_agent("news.ack", json!({"ids": ids, "pointers": ids}));
            self.call_as_agent("news.settle", json!({"sent": true}));
        }
        self.run_hook(true);
    }

    /// Allows the only waiting request with its follow-ups, and returns whether it had a form.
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

        let answer = json!({"key": self.key(), "token": form["token"], "choice": "follow_ups"});
        self.team.call_from(self.window.hook, "form.confirm", answer.clone(), SETTLE_MS);
        self.call_as_agent("form.answer", answer);
        true
    }
}
