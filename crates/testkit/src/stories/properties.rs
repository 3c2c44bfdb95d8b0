//! Two properties of every story: order gives no rights, and allowed mail arrives.

use serde_json::{Value, json};

use super::oracle::{Access, Message};
use super::step::{Author, MessageKind, Revocation, Step};
use super::{ADA, Story, elements};

/// Checks that an unread message has no more rights after a loss than one that was sent after it.
pub(super) fn order_gives_no_rights(seed: u64, revocation: &Revocation) -> Option<String> {
    let Revocation { before, message, loss } = revocation;
    let mut violation = None;
    let [sent_first, lost_first] = [[message, loss], [loss, message]].map(|order| {
        let mut story = Story::new(seed);
        for step in before {
            story.take_step(*step);
        }
        let number = story.sent.len();
        for step in order {
            story.take_step(*step);
        }

        violation = story
            .violation()
            .map(|found| format!("{found} after {before:?} and {order:?}"))
            .or(violation.take());
        story.observe_rights(number)
    });

    let has_more = sent_first.iter().zip(lost_first).any(|(first, second)| *first && !second);
    violation
        .or(has_more
            .then(|| format!("order: {sent_first:?} exceeds {lost_first:?} in {revocation:?}")))
}

impl Story {
    /// Returns whether a message is readable, whether it counts as trusted, and whether it wakes the agent.
    fn observe_rights(&mut self, number: usize) -> [bool; 3] {
        if number == self.sent.len() {
            return [false; 3];
        }
        let item =
            self.call_as_agent("inbox.get", json!({"id": self.id_of(number)}))["result"]["item"]
                .clone();
        if item.is_null() {
            return [false; 3];
        }
        [true, item["consent"] != "guarded", self.is_woken()]
    }

    /// Checks that each waiting message is listed for the agent or for Bob, and that no list gives the agent more.
    pub(super) fn check_waiting_mail(&mut self) {
        let waiting = self.waiting_ids();
        let mut inbox = Value::Null;
        if self.oracle.is_open {
            inbox =
                self.call_as_agent("inbox.list", json!({"limit": 100}))["result"]["items"].take();
            self.call_as_agent("task.list", json!({}));
        }

        for number in 0..self.sent.len() {
            let message = &self.oracle.messages[number];
            let id = self.id_of(number);
            if message.access == Access::WaitsForBob
                && !message.may_be_gone
                && !waiting.contains(&id)
            {
                self.fail_for_message("hidden-from-bob", number);
            } else if self.oracle.is_open
                && message.is_due()
                && !elements(&inbox).any(|item| item["id"] == id)
            {
                self.fail_for_message("lost", number);
            }
        }
    }

    /// Lets the agent read all that it can, in every way.
    pub(super) fn check_that_allowed_mail_arrives(&mut self) {
        // A drawn withdrawal rarely finds unseen mail.
        self.take_step(Step::Write(Author::Laptop, MessageKind::Note));
        self.take_step(Step::Withdraw(0));

        for step in [Step::Resume, Step::Prompt, Step::Read] {
            self.take_step(step);
        }
        if let Some(number) = self.oracle.pick(0, Message::is_due) {
            self.fail_for_message("lost", number);
        }

        let conversation = format!("agent:{}/shop", self.team.persons[ADA]);
        self.call_as_agent("conv.read", json!({"conversation": conversation}));
        for sent in self.sent.clone() {
            self.call_as_agent("item.read", json!({"id": sent["envelopeId"]}));
            if sent["taskId"].is_string() {
                self.call_as_agent("task.get", json!({"taskId": sent["taskId"]}));
            }
        }
        self.call_as_agent("news.endTurn", json!({}));
    }
}
