//! The steps of Ada, of Bob and of his laptop.

use messaging_ipc::shapes::REPLY_EXTENSION;
use serde_json::{Value, json};

use super::oracle::{Access, Message, Reason};
use super::step::{Author, Downtime, Grant, MessageKind, Pick, ReplyKind, YesKind};
use super::window::AGENT;
use super::{ADA, DESK, LAPTOP, SETTLE_MS, Story, elements, marker};
use crate::sim_team::AGENT_KEY;

const HOUR_MS: u64 = 3_600_000;

/// Returns the parameters of `msg.send` that make a message of this kind.
pub(super) fn params_for(kind: MessageKind) -> Value {
    match kind {
        MessageKind::Question => json!({"metadata": {REPLY_EXTENSION: {"required": false}}}),
        MessageKind::Note => json!({}),
        MessageKind::Task => json!({"kind": "task"}),
    }
}

impl Story {
    /// Sends the next message, and returns whether its author still can.
    fn send_to_agent(&mut self, author: Author, mut params: Value) -> bool {
        if self.oracle.removed.contains(&author) {
            return false;
        }

        let text = json!({"text": marker(self.sent.len())});
        params["parts"] = [&text].into_iter().chain(elements(&params["parts"])).cloned().collect();
        params["key"] = AGENT_KEY.into();
        params["to"] = self.team.address(DESK, AGENT).into();
        let mut result = self.team.must(author.device(), "msg.send", params);
        self.sent.push(result.pointer_mut("/results/0").map(Value::take).unwrap_or_default());
        true
    }

    pub(super) fn write(&mut self, author: Author, kind: MessageKind) {
        if self.send_to_agent(author, params_for(kind)) {
            self.oracle.add(author, kind, Reason::None, false);
        }
    }

    pub(super) fn reply(&mut self, reply: ReplyKind) {
        let Some(mail) = self.oracle.last_mail else { return };
        let mut params = match reply {
            ReplyKind::Question => params_for(MessageKind::Question),
            ReplyKind::Thanks => json!({}),
            ReplyKind::Attachment => json!({"parts": [{"data": {"port": 8080}}]}),
        };
        params["replyTo"] = self.last_answer.clone();
        if self.send_to_agent(Author::Ada, params) {
            self.oracle.add_reply(reply, mail);
        }
    }

    pub(super) fn follow_up_task(&mut self) {
        let is_open_task = |message: &Message| {
            message.author == Author::Ada
                && message.kind == MessageKind::Task
                && message.access >= Access::Guarded
                && !message.is_answered
        };
        if let Some(task) = self.oracle.pick(0, is_open_task)
            && self.send_to_agent(Author::Ada, json!({"taskId": self.sent[task]["taskId"]}))
        {
            self.oracle.add(Author::Ada, MessageKind::Note, Reason::PartOfTask(task), true);
            // Bob decides about the whole task.
            self.oracle.messages[self.sent.len() - 1].may_be_gone = true;
        }
    }

    pub(super) fn withdraw(&mut self, pick: Pick) {
        let is_unseen = |message: &Message| {
            message.access > Access::Never
                && !(message.was_allowed
                    || message.is_announced
                    || message.is_read
                    || message.is_reply)
        };
        let Some(number) = self.oracle.pick(pick, is_unseen) else { return };
        let author = self.oracle.messages[number].author;
        self.team.must(author.device(), "message.withdraw", json!({"id": self.id_of(number)}));

        let message = &mut self.oracle.messages[number];
        // The agent may learn that a task was canceled.
        message.may_be_gone = true;
        if message.kind != MessageKind::Task {
            message.access = Access::Never;
        }
    }

    pub(super) fn allow(&mut self, pick: Pick, mut kind: YesKind) {
        let attention = self.team.must(DESK, "agents.attention", json!({}));
        let waiting: Vec<_> = elements(&attention["exchanges"])
            .filter(|exchange| {
                exchange["direction"] == "in" && exchange["state"] == "needs_approval"
            })
            .collect();
        let numbered = waiting
            .iter()
            .filter_map(|exchange| Some((self.number_of(&exchange["id"])?, *exchange)));
        let mut numbered: Vec<_> = numbered
            .filter(|(number, _)| {
                let message = &self.oracle.messages[*number];
                message.access > Access::Never && !message.may_be_gone
            })
            .collect();
        numbered.sort_by_key(|(number, _)| *number);
        let Some(&(number, exchange)) = numbered.iter().rev().take(pick + 1).next_back() else {
            return;
        };

        if self.oracle.messages[number].author == Author::Laptop {
            kind = YesKind::Plain;
        }
        let params = json!({"id": exchange["id"], "answer": "once", "act": kind == YesKind::Act});
        let has_form = kind == YesKind::Form && exchange["isReply"] == true && waiting.len() == 1;
        if !(has_form && self.oracle.is_open && self.answer_form(number)) {
            self.team.must(DESK, "request.answer", params);
        }
        self.oracle.allow(number, kind);
    }

    /// Does what `messaging deny ID` does.
    pub(super) fn deny(&mut self, pick: Pick) {
        let is_deniable = |message: &Message| {
            message.yes.is_some()
                || (message.access == Access::WaitsForBob && message.reason == Reason::None)
                || (message.access == Access::Unguarded
                    && message.author == Author::Ada
                    && message.is_read
                    && message.needs_answer())
        };
        let Some(number) = self.oracle.pick(pick, is_deniable) else { return };
        let id = self.id_of(number);
        let message = &self.oracle.messages[number];
        // A request that needed no approval is in no list, and can be denied only by its id.
        if message.yes.is_none() && message.access == Access::Unguarded {
            let denial = json!({"id": id, "answer": "decline"});
            if self.team.call(DESK, "request.answer", denial)["result"].is_null() {
                return;
            }
        }

        let is_being_answered = message.author == Author::Ada
            && message.needs_answer()
            && !message.is_denied
            && self.oracle.is_open
            && self.window.read.contains(&number);
        self.oracle.is_suspended |= is_being_answered;
        self.team.must(DESK, "request.revoke", json!({"id": id}));
        if self.waiting_ids().contains(&id) {
            self.team.must(DESK, "request.answer", json!({"id": id, "answer": "decline"}));
        }
        self.oracle.deny(number);
    }

    /// Does what `messaging answer ID TEXT` does.
    pub(super) fn answer_in_person(&mut self, pick: Pick, has_reply: bool) {
        let is_open = |message: &Message| {
            message.author == Author::Ada
                && message.access > Access::Never
                && message.needs_answer()
        };
        let oracle = &self.oracle;
        let is_reachable = !(oracle.is_unlisted
            || oracle.removed.contains(&Author::Ada)
            || matches!(oracle.grant, Grant::Block | Grant::Mute));
        let (Some(number), true) = (oracle.pick(pick, is_open), is_reachable) else { return };

        let text = format!("{}-{number}", super::BOBS_WORDS);
        let response =
            self.team.call(DESK, "request.reply", json!({"id": self.id_of(number), "text": text}));
        let Some(answer) = self.find_at_ada(&text) else {
            // The manual promises it only for what waits for him.
            if response["error"].is_null()
                || self.oracle.messages[number].access == Access::WaitsForBob
            {
                self.fail("own-answer-lost", response.to_string());
            }
            return;
        };
        self.oracle.answer_in_person(number);

        // Her reply needs his approval, even if he trusts her.
        let mut reply = params_for(MessageKind::Question);
        reply["replyTo"] = answer.clone();
        if has_reply && !answer.is_null() && self.send_to_agent(Author::Ada, reply) {
            self.oracle.add(Author::Ada, MessageKind::Question, Reason::None, true);
            let added = &mut self.oracle.messages[self.sent.len() - 1];
            added.access = added.access.min(Access::WaitsForBob);
        }
    }

    pub(super) fn waiting_ids(&mut self) -> Vec<Value> {
        self.waiting_requests().into_iter().map(|mut request| request["id"].take()).collect()
    }

    pub(super) fn delete(&mut self, pick: Pick) {
        let is_unread_mail = |message: &Message| {
            message.is_due() && message.kind != MessageKind::Task && !message.is_reply
        };
        if let Some(number) = self.oracle.pick(pick, is_unread_mail) {
            self.team.must(DESK, "message.delete", json!({"id": self.id_of(number)}));
            self.oracle.messages[number].access = Access::Never;
        }
    }

    pub(super) fn set_grant(&mut self, grant: Grant) {
        if self.oracle.removed.contains(&Author::Ada) {
            return;
        }

        let mut params = match grant {
            Grant::Request => json!({"ask": "request"}),
            Grant::Open => json!({"ask": "open"}),
            Grant::Trust => {
                json!({"ask": "open", "trustedUntil": self.team.world.wall(DESK).map(|now| now.plus(HOUR_MS))})
            }
            Grant::AskNo => json!({"ask": "no"}),
            Grant::Mute => json!({"chat": "muted"}),
            Grant::Block => json!({"chat": "blocked"}),
        };
        params["subject"] = json!({"person": self.team.persons[ADA]});
        self.team.must(DESK, "grant.set", params);
        self.oracle.set_grant(grant);
    }

    pub(super) fn set_list(&mut self, is_listed: bool) {
        if !self.oracle.removed.contains(&Author::Ada) {
            let agent = if is_listed { AGENT } else { "docs" };
            let list =
                json!({"person": self.team.persons[ADA], "direction": "both", "agents": [agent]});
            self.team.must(DESK, "grant.agents.set", list);
            self.oracle.is_unlisted = !is_listed;
        }
    }

    pub(super) fn remove(&mut self, author: Author) {
        if self.oracle.removed.insert(author) {
            let id = self.team.must(author.device(), "device.status", json!({}))["device"].take();
            match self.team.world.pins() {
                Some(_) => self.team.must(author.device(), "device.remove", json!({"device": id})),
                None => self.team.must(DESK, "team.remove", json!({"machine": id})),
            };
        }
    }

    pub(super) fn restart(&mut self, downtime: Downtime) {
        self.end_turn();
        self.team.pause(match downtime {
            Downtime::DecisionPoint | Downtime::Restore => 0,
            Downtime::Hour => HOUR_MS,
            Downtime::Week => 8 * 24 * HOUR_MS,
        });
        if downtime == Downtime::Restore && !self.team.world.mark_as_snapshot(DESK) {
            self.fail("snapshot", "the database could not be changed".to_owned());
        }

        for device in [DESK, ADA, LAPTOP] {
            self.team.switch_on(device);
        }
        self.team.advance(SETTLE_MS);
        self.oracle.pass(downtime);
        if self.oracle.is_open {
            self.connect_window();
        }
    }
}
