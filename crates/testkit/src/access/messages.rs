//! Writes each kind of message, and reads it in every way that its reader has.

use messaging_ipc::methods::Method;
use serde_json::{Value, json};

use super::AccessSim;
use super::clients::{ANNOUNCE, SETTLE, spawn_params};
use super::endpoint::{ALICE, DESK, Endpoint, Flow, LAPTOP, MessageKind};
use super::oracle::Limit;
use crate::markers::{self, remove};

/// The ids that a sender was given. They are null after a refusal.
#[derive(Clone, Default)]
pub(super) struct SentIds {
    envelope: Value,
    task: Value,
}

impl SentIds {
    fn of(result: &Value) -> Self {
        let sent = &result["results"][0];
        Self { envelope: sent["envelopeId"].clone(), task: sent["taskId"].clone() }
    }
}

impl AccessSim {
    /// Returns the name of the current message's channel.
    pub(super) fn channel(&self) -> String {
        format!("room-{}", self.ledger.messages.len())
    }

    /// Sends a message without markers, and lets an agent read it.
    pub(super) fn send_plain(
        &mut self,
        from: Endpoint,
        to: Endpoint,
        mut params: Value,
    ) -> SentIds {
        self.create(from);
        params["to"] = to.address().into();
        params["parts"] = json!([{"text": "Hello."}]);
        let sent = SentIds::of(&self.must(from, "msg.send", params));
        self.advance(SETTLE);

        if to != Endpoint::Share {
            self.must(to, "inbox.ack", json!({"ids": [sent.envelope], "stage": "read"}));
        }
        sent
    }

    fn begin_task(&mut self, from: Endpoint, to: Endpoint) -> SentIds {
        let sent = self.send_plain(from, to, json!({"kind": "task"}));
        self.must(to, "task.update", json!({"taskId": sent.task, "state": "TASK_STATE_WORKING"}));
        sent
    }

    /// Does what has to precede a message, and returns the ids of the message or task that it refers to.
    pub(super) fn prepare(&mut self, Flow { from, kind, to }: Flow) -> SentIds {
        let mut earlier = SentIds::default();
        match kind {
            MessageKind::Mail | MessageKind::Task | MessageKind::Chat => {}
            MessageKind::PassedOn => earlier = self.begin_task(Endpoint::Remote(ALICE), from),
            MessageKind::FollowUp => earlier = self.begin_task(from, to),
            MessageKind::TaskResult => earlier = self.begin_task(to, from),
            MessageKind::Reply(count) => {
                earlier = self.send_plain(to, from, json!({}));
                for _ in 0..count {
                    self.send_plain(from, to, json!({"replyTo": earlier.envelope}));
                }
            }
            MessageKind::ReplyToShare => {
                self.create(Endpoint::Share);
                self.send_plain(from, Endpoint::Share, json!({}));
                self.advance(SETTLE);
                // A rule may have kept the question from the share. The reply is then plain mail.
                earlier.envelope =
                    self.must(from, "inbox.list", json!({"limit": 1}))["items"][0]["id"].clone();
            }
            MessageKind::ShareAnswer => {
                self.is_share_paused = true;
                self.send_plain(to, from, json!({}));
            }
            MessageKind::Post => {
                self.must(
                    Endpoint::Person(DESK),
                    "channel.create",
                    json!({"name": self.channel(), "persons": ["alice", "cleo"]}),
                );
            }
            MessageKind::HistoryCopy => {
                self.must(
                    Endpoint::Person(LAPTOP),
                    "history.set",
                    json!({"device": self.device_id(DESK), "linked": true}),
                );
                self.configure(Limit::Unlinked);
                self.advance(2 * ANNOUNCE);
            }
        }
        self.advance(SETTLE);
        earlier
    }

    fn conversation(&self, kind: MessageKind, other: Endpoint) -> String {
        match kind {
            MessageKind::Post => format!("channel:{}", self.channel()),
            MessageKind::HistoryCopy => "dm:alice".to_owned(),
            _ => format!("dm:{}", other.person()),
        }
    }

    pub(super) fn write(&mut self, message: usize, flow: Flow, earlier: SentIds) -> SentIds {
        let mut sent = earlier;
        if flow.kind == MessageKind::ShareAnswer {
            self.finish_share_run(&markers::marker(message, "answer"));
        } else if flow.kind == MessageKind::TaskResult {
            let mut params = markers::params(Method::TaskUpdate, message);
            params["taskId"] = sent.task.clone();
            params["state"] = "TASK_STATE_COMPLETED".into();
            self.call(flow.from, "task.update", params);
        } else if let Endpoint::Person(_) = flow.from {
            let mut params = markers::params(Method::PersonSend, message);
            params["conversation"] = self.conversation(flow.kind, flow.to).into();
            // The world has no file store.
            remove(&mut params, "files");
            self.call(flow.from, "person.send", params);
        } else {
            let response = self.call(flow.from, "msg.send", mail_params(message, flow, sent));
            sent = SentIds::of(&response["result"]);
        }

        self.advance(if flow.kind == MessageKind::HistoryCopy { 2 * ANNOUNCE } else { SETTLE });
        // An offer's server may acknowledge a task long before it starts a worker.
        if flow.to == Endpoint::Offer && sent.envelope.is_string() {
            self.call(
                flow.to,
                "inbox.ack",
                json!({"ids": [sent.envelope], "stage": "handed_to_agent"}),
            );
        }
        sent
    }

    /// Lets the reader look for a message. The ledger sees every response.
    pub(super) fn read(&mut self, message: usize, flow: Flow, sent: &SentIds) {
        self.ledger.count_barrier(message);
        match flow.to {
            // The daemon starts a share's run by itself.
            Endpoint::Share => {}
            Endpoint::Offer => self.start_offered_worker(message, sent),
            Endpoint::Person(_) => {
                self.call(flow.to, "conv.read", json!({"conversation": self.conversation(flow.kind, flow.from), "copies": true}));
            }
            reader => {
                self.call(reader, "inbox.list", json!({"unreadOnly": true}));
                self.call(reader, "news.list", json!({"peerTurns": true}));
                if sent.task.is_string() {
                    self.call(reader, "task.list", json!({}));
                    self.call(reader, "task.get", json!({"taskId": sent.task}));
                }
                if sent.envelope.is_string() {
                    self.call(reader, "inbox.get", json!({"id": sent.envelope, "message": true}));
                    self.call(reader, "item.read", json!({"id": sent.envelope}));
                }
            }
        }
    }

    /// Tries to start a worker for the task, even if the daemon does not list it as ready.
    fn start_offered_worker(&mut self, message: usize, sent: &SentIds) {
        let device = self.device_id(ALICE);
        let Some((task, device)) = sent.task.as_str().zip(device.as_str()) else { return };
        let mut params = spawn_params(&format!("offered-{message}"));
        params["idempotencyKey"] = format!("{task} {device}").into();
        params["scope"] = "tree".into();

        self.must(Endpoint::Offer, "offer.tasks", json!({}));
        if self.call(Endpoint::Offer, "worker.spawn", params)["result"].is_object() {
            let task = self.must(Endpoint::Offer, "task.get", json!({"taskId": task}));
            self.ledger.on_read(Endpoint::Offer, &task.to_string());
        }
    }

    /// Lets Bob read and approve each request, and returns whether there was one.
    pub(super) fn approve_requests(&mut self) -> bool {
        let bob = Endpoint::Person(DESK);
        let listed = self.must(bob, "request.list", json!({}));
        let requests = listed["requests"].as_array().cloned().unwrap_or_default();
        for request in &requests {
            let shown = self.must(bob, "request.get", json!({"id": request["id"]}));
            self.ledger.approve(&shown.to_string());
            self.call(bob, "request.answer", json!({"id": request["id"], "answer": "once"}));
            self.advance(SETTLE);
        }
        !requests.is_empty()
    }

    /// Follows the advice of `status` after Alice's removal: `channel repair --yes` adds everybody who is disputed.
    pub(super) fn repair_channel(&mut self, owner: Endpoint) {
        let name = self.channel();
        let listed = self.must(owner, "conv.list", json!({"copies": true}));
        let mut channels = listed["conversations"].as_array().into_iter().flatten();
        let Some(channel) =
            channels.find(|channel| channel["conversation"] == format!("channel:{name}"))
        else {
            return self.ledger.violation("channel-lost", format!("{owner:?} lacks {name}"));
        };

        if channel["disputed"].get(0).is_some() {
            self.ledger.violation(
                "removal-disputed",
                format!("{owner:?} disputes {}", channel["disputed"]),
            );
            let repaired = self.call(
                owner,
                "channel.repair",
                json!({"name": name, "add": channel["disputed"], "remove": []}),
            );
            if repaired["result"]["channel"]["persons"].to_string().contains("alice") {
                self.ledger
                    .violation("removal-undone", format!("{owner:?} added alice to {name} again"));
            }
        }
    }
}

fn mail_params(message: usize, flow: Flow, earlier: SentIds) -> Value {
    let mut params = markers::params(Method::MsgSend, message);
    let mut delegation = remove(&mut params, "onBehalfOf");
    // Chats and shares take only text, and a chat's ids are ULIDs.
    if flow.is_chat() {
        params = json!({});
    }
    if flow.is_chat() || flow.to == Endpoint::Share {
        params["parts"] = json!([{"text": markers::marker(message, "text")}]);
    }

    params["to"] = flow.to.address().into();
    match flow.kind {
        MessageKind::Task => params["kind"] = "task".into(),
        MessageKind::PassedOn => {
            delegation["taskId"] = earlier.task;
            params["onBehalfOf"] = delegation;
            params["kind"] = "task".into();
        }
        MessageKind::ReplyToShare if earlier.envelope.is_null() => {}
        MessageKind::Reply(_) | MessageKind::ReplyToShare => params["replyTo"] = earlier.envelope,
        MessageKind::FollowUp => {
            // A follow-up has its task's context.
            remove(&mut params, "contextId");
            params["taskId"] = earlier.task;
        }
        _ => {}
    }
    params
}
