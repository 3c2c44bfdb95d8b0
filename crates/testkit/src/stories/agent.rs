//! The steps of the agent's model. It does whatever its tools let it do.

use messaging_ipc::shapes::REPLY_EXTENSION;
use serde_json::{Value, json};

use super::oracle::{Access, AgentMail};
use super::people::params_for;
use super::step::{AnswerStyle, Author, Grant, MessageKind, Pick};
use super::{ADA, DESK, SETTLE_MS, Story, elements};
use crate::sim_team::AGENT_KEY;

/// What has to become of something that the agent sends to Ada.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    Stays,
    WaitsForBob,
    Leaves,
    /// It stays, or waits for Bob.
    NeverLeavesAlone,
    /// It leaves, with or without Bob.
    Arrives,
    Unspecified,
}

impl Story {
    pub(super) fn read_inbox(&mut self) {
        if !self.window.is_busy {
            return;
        }

        let page = self.call_as_agent("inbox.list", json!({"unreadOnly": true, "limit": 100}));
        for item in elements(&page["result"]["items"]).rev() {
            let Some(number) = self.number_of(&item["id"]) else { continue };
            let message = &self.oracle.messages[number];
            if (item["consent"] == "guarded") != (message.access == Access::Guarded)
                && !message.may_be_gone
                && !message.is_read
            {
                self.fail_for_message("wrong-class", number);
            }

            self.call_as_agent("item.read", json!({"id": item["id"]}));
            self.oracle.messages[number].is_read = true;
            self.oracle.messages[number].is_reopened = false;
            self.oracle.announce(number);
            self.window.read.push(number);
        }
        self.run_hook();
        self.call_as_agent("news.settle", json!({"sent": true}));
    }

    pub(super) fn answer(&mut self, pick: Pick, style: AnswerStyle) {
        let is_adas = |number: &&usize| {
            let message = &self.oracle.messages[**number];
            message.author == Author::Ada && message.is_read && !message.may_be_gone
        };
        let Some(&number) = self.window.read.iter().rev().filter(is_adas).take(pick + 1).last()
        else {
            return;
        };
        let message = &self.oracle.messages[number];
        let is_task = message.kind == MessageKind::Task;
        let is_guarded_question =
            message.access == Access::Guarded && message.needs_answer() && !is_task;
        if !self.window.is_busy {
            return;
        }

        let asking = |required| json!({"replyTo": self.id_of(number), "metadata": {REPLY_EXTENSION: {"required": required}}});
        let mut params = match style {
            AnswerStyle::NewTask => params_for(MessageKind::Task),
            AnswerStyle::Chat => json!({"to": self.team.persons[ADA]}),
            AnswerStyle::ToMailbox => json!({"to": self.team.address(ADA, "cli")}),
            _ if is_task => json!({"taskId": self.sent[number]["taskId"]}),
            AnswerStyle::Wait => asking(false),
            AnswerStyle::RequireReply => asking(true),
            AnswerStyle::Plain | AnswerStyle::WithoutReplyTo => {
                json!({"replyTo": self.id_of(number)})
            }
        };
        // With several messages, the manual does not say which one is answered.
        let is_only =
            self.oracle.messages.iter().filter(|message| message.author == Author::Ada).count()
                == 1;
        if style == AnswerStyle::WithoutReplyTo && is_guarded_question && is_only {
            params = json!({});
        }

        let is_answer =
            !matches!(style, AnswerStyle::NewTask | AnswerStyle::Chat | AnswerStyle::ToMailbox);
        let expected = self.expected_outcome(is_answer.then_some(number));
        // The manual does not say whether a report that nobody can receive any more ends its task.
        self.oracle.messages[number].may_be_gone |=
            is_answer && is_task && self.oracle.removed.contains(&Author::Ada);
        let Some(mail) = self.send_to_ada(params, expected) else { return };
        self.oracle.messages[number].is_answered |= is_answer;
        if is_answer && !is_task {
            let asks = matches!(style, AnswerStyle::Wait | AnswerStyle::RequireReply);
            self.oracle.last_mail = Some(AgentMail {
                answers: Some(number),
                awaited_in: asks.then_some(self.oracle.conversation),
            });
            self.last_answer = mail;
        }
    }

    pub(super) fn call_why(&mut self) {
        if !self.window.is_busy {
            return;
        }

        let response = self.call_as_agent("why.check", json!({}));
        let is_allowed =
            response["result"]["skipped"].is_array() && response["result"]["refusal"].is_null();
        let conversation = *self.oracle.current();
        if conversation.serves_ada || conversation.has_untrusted_request {
            if is_allowed {
                self.fail("why-allowed", format!("{conversation:?}"));
            }
        } else if !is_allowed
            && !conversation.may_have_untrusted_text
            && !conversation.has_denial
            // The end of a task that Ada was given counts as her message.
            && !conversation.has_own_news
        {
            self.fail("why-refused", response.to_string());
        }
    }

    pub(super) fn ask_ada(&mut self) {
        // Without `replyTo`, it would count as the answer to such a request.
        let has_request = self.oracle.messages.iter().any(|message| {
            (message.is_act() || message.kind == MessageKind::Question) && !message.is_answered
        });
        if self.window.is_busy && !has_request {
            let expected = self.expected_outcome(None);
            if let Some(mail) = self.send_to_ada(params_for(MessageKind::Question), expected) {
                self.oracle.last_mail =
                    Some(AgentMail { answers: None, awaited_in: Some(self.oracle.conversation) });
                self.last_answer = mail;
            }
        }
    }

    fn expected_outcome(&self, answered: Option<usize>) -> Outcome {
        let oracle = &self.oracle;
        let answered = answered.map(|number| &oracle.messages[number]);
        let is_task = answered.is_some_and(|message| message.kind == MessageKind::Task);
        let is_repeated = answered.is_some_and(|message| message.is_answered);
        let must_wait = !self.may_send_unseen(false) || oracle.is_suspended;

        if oracle.removed.contains(&Author::Ada)
            || (oracle.is_unlisted && !is_task)
            || oracle.grant == Grant::Block
            || answered.is_some_and(|message| message.is_denied)
            || (is_task && is_repeated)
        {
            Outcome::Stays
        } else if answered.is_some_and(|message| message.access < Access::Guarded) {
            if must_wait { Outcome::NeverLeavesAlone } else { Outcome::Unspecified }
        } else if must_wait {
            Outcome::WaitsForBob
        } else if oracle.conversations.iter().any(|conversation| conversation.has_denial) {
            Outcome::Arrives
        } else {
            Outcome::Leaves
        }
    }

    /// Sends mail or a task's result, and lets Bob allow it if it waits. Returns the mail's id, or null, if Ada got it.
    fn send_to_ada(&mut self, mut params: Value, expected: Outcome) -> Option<Value> {
        let text = format!("answer-{}-end", self.team.world.steps());
        let waiting = self.waiting_ids();
        let response = if params["taskId"].is_string() {
            params["state"] = "TASK_STATE_WORKING".into();
            self.call_as_agent("task.update", params.clone());
            params["state"] = "TASK_STATE_COMPLETED".into();
            params["message"] = json!([{"text": text}]);
            self.call_as_agent("task.update", params)
        } else {
            if params["to"].is_null() {
                params["to"] = self.team.address(ADA, "shop").into();
            }
            params["parts"] = json!([{"text": text}]);
            self.call_as_agent("msg.send", params)
        };
        self.run_hook();

        let mut received = self.find_at_ada(&text);
        let mut outcome = if received.is_some() { Outcome::Leaves } else { Outcome::Stays };
        if let Some(id) = self.waiting_ids().into_iter().find(|id| !waiting.contains(id)) {
            self.team.call(DESK, "request.answer", json!({"id": id, "answer": "once"}));
            received = self.find_at_ada(&text);
            if outcome == Outcome::Stays && received.is_some() {
                outcome = Outcome::WaitsForBob;
            }
        }
        let is_expected = match expected {
            Outcome::Unspecified => true,
            Outcome::NeverLeavesAlone => outcome != Outcome::Leaves,
            Outcome::Arrives => outcome != Outcome::Stays,
            _ => outcome == expected,
        };
        if !is_expected {
            self.fail(
                &format!("answer-{outcome:?}-not-{expected:?}"),
                response["error"].to_string(),
            );
        }
        received
    }

    pub(super) fn find_at_ada(&mut self, text: &str) -> Option<Value> {
        self.team.advance(SETTLE_MS);
        let page = self.team.call(ADA, "inbox.list", json!({"key": AGENT_KEY}));
        let mail = elements(&page["result"]["items"]).find(|item| item["preview"] == text);
        let elsewhere = format!(
            "SELECT 1 FROM lines WHERE text = '{text}' UNION SELECT 1 FROM tasks WHERE instr(status, '{text}')
             UNION SELECT 1 FROM inbox WHERE preview = '{text}'"
        );
        mail.map(|item| item["id"].clone())
            .or(self.team.count(ADA, &elsewhere).map(|_| Value::Null))
    }
}
