//! An agent that sends, reads and replies, and resumes after its daemon is killed.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::time::Duration;

use serde_json::{Value, json};

use super::{ChaosAgentControl, PERSONS, SESSION};
use crate::programs::{BlockingAdminClient, TestRunError};
use crate::rng::SimRng;

/// A record of everything an agent did and received.
#[derive(Debug, Default)]
pub(super) struct ChaosAgentLog {
    /// The index of the agent's person.
    pub(super) who: usize,
    /// The accepted messages, in call order.
    pub(super) sent: Vec<ChaosSentMessage>,
    /// The stages reported for each envelope, in order.
    pub(super) told: BTreeMap<String, Vec<String>>,
    /// How often each incoming message was shown by an event.
    pub(super) shown: BTreeMap<String, u32>,
    /// The IDs of the messages that the agent tried to mark as read. Each is recorded before the
    /// call, whose response may be lost.
    pub(super) read: BTreeSet<String>,
    pub(super) handed: BTreeSet<String>,
    /// The invites that the agent created, and whether each is open or revoked. Invites with an
    /// unknown outcome are omitted.
    pub(super) invites: BTreeMap<String, ChaosInviteState>,
    /// Failures that a killed process cannot explain.
    pub(super) violations: Vec<String>,
    pub(super) hang_ups: u32,
    pub(super) lost_answers: u32,
}

/// The state of an invite, as the admin knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ChaosInviteState {
    Open,
    Revoked,
}

/// A message that was accepted.
#[derive(Debug)]
pub(super) struct ChaosSentMessage {
    pub(super) id: String,
    pub(super) text: String,
    pub(super) reply_to: Option<String>,
}

/// A running agent.
pub(super) struct ChaosAgent {
    home: PathBuf,
    rng: SimRng,
    ledger: ChaosAgentLog,
    /// Incoming messages that are not handled yet.
    fresh: Vec<String>,
    /// The IDs of received messages that the agent's next messages will reply to.
    answers: Vec<String>,
    /// A message that is not yet known to be accepted. It is resent unchanged.
    draft: Option<ChaosMessageDraft>,
}

struct ChaosMessageDraft {
    text: String,
    reply_to: Option<String>,
    /// Whether an earlier attempt got no response.
    again: bool,
}

/// Returns the registration of a person's only session. It is a terminal session, because the loop
/// guard would stop a conversation between agents after thirty messages.
pub(super) fn registration(who: usize) -> Value {
    let key = format!("a-key-that-outlives-its-client-{who}");
    json!({"key": key, "agent": "cli", "name": SESSION})
}

pub(super) fn key(who: usize) -> Value {
    registration(who)["key"].clone()
}

impl ChaosAgent {
    pub(super) fn new(who: usize, home: &Path, seed: u64) -> Self {
        Self {
            home: home.to_owned(),
            rng: SimRng::stream(seed, 2 + u64::from(who == 1)),
            ledger: ChaosAgentLog { who, ..ChaosAgentLog::default() },
            fresh: Vec::new(),
            answers: Vec::new(),
            draft: None,
        }
    }

    /// Runs until the agent has sent all its messages and is ordered to stop.
    ///
    /// Errors: the daemon refused a call that must succeed.
    pub(super) fn work(
        mut self,
        orders: &ChaosAgentControl,
    ) -> Result<ChaosAgentLog, TestRunError> {
        while !self.is_done(orders) {
            match self.connect() {
                Ok(Some(mut ipc)) => {
                    while !self.is_done(orders) {
                        if self.step(&mut ipc, orders).is_err() {
                            self.ledger.hang_ups += 1;
                            break;
                        }
                    }
                }
                // The daemon is down or still starting.
                Ok(None) | Err(_) => std::thread::sleep(Duration::from_millis(3)),
            }
        }
        Ok(self.ledger)
    }

    fn is_done(&self, orders: &ChaosAgentControl) -> bool {
        orders.abort.load(Ordering::Relaxed)
            || (orders.finish.load(Ordering::Relaxed) && !self.must_send(orders))
    }

    fn must_send(&self, orders: &ChaosAgentControl) -> bool {
        self.draft.is_some() || self.ledger.sent.len() < orders.to_send.load(Ordering::Relaxed)
    }

    /// Registers again and fetches the messages that arrived while disconnected.
    fn connect(&mut self) -> Result<Option<BlockingAdminClient>, TestRunError> {
        let Some(mut ipc) = BlockingAdminClient::connect(&self.home)? else { return Ok(None) };
        let who = self.ledger.who;
        self.call(&mut ipc, "session.register", &registration(who))?;
        self.call(&mut ipc, "events.subscribe", &json!({"key": key(who)}))?;
        let page = json!({"key": key(who), "unreadOnly": true, "limit": 200});
        if let Some(found) = self.call(&mut ipc, "inbox.list", &page)? {
            for item in found["items"].as_array().into_iter().flatten() {
                if item["stage"] == "delivered" {
                    self.on_inbox_item(item);
                }
            }
        }
        Ok(Some(ipc))
    }

    fn on_inbox_item(&mut self, item: &Value) {
        let id = item["id"].as_str().unwrap_or_default().to_owned();
        let known = [&self.ledger.read, &self.ledger.handed].iter().any(|set| set.contains(&id));
        if !known && !self.fresh.contains(&id) {
            self.fresh.push(id);
        }
    }

    /// Performs the next action. An error means that the connection closed.
    fn step(
        &mut self,
        ipc: &mut BlockingAdminClient,
        orders: &ChaosAgentControl,
    ) -> Result<(), TestRunError> {
        if self.must_send(orders) {
            self.send(ipc)?;
            if self.ledger.who == 0 && self.rng.chance(15) {
                self.change_invites(ipc)?;
            }
        }
        if let Some(id) = self.fresh.pop() {
            self.decide(ipc, &id)?;
        }
        while let Some(event) = ipc.event(Duration::from_millis(2))? {
            self.on_event(&event);
        }
        Ok(())
    }

    fn send(&mut self, ipc: &mut BlockingAdminClient) -> Result<(), TestRunError> {
        let number = self.ledger.sent.len();
        let me = PERSONS[self.ledger.who].0;
        let them = PERSONS[1 - self.ledger.who];
        let mut draft = self.draft.take().unwrap_or_else(|| ChaosMessageDraft {
            text: format!("{me} {number}"),
            reply_to: self.answers.pop(),
            again: false,
        });
        let mut params = json!({
            "key": key(self.ledger.who),
            "to": format!("{}/{SESSION}@{}", them.0, them.1),
            "parts": [{"text": draft.text}],
            "idempotencyKey": draft.text,
        });
        if let Some(id) = &draft.reply_to {
            params["replyTo"] = json!(id);
        }
        self.ledger.lost_answers += u32::from(draft.again);
        draft.again = true;
        let text = draft.text.clone();
        let reply_to = draft.reply_to.clone();
        // Keep the draft, so that it is resent until a response arrives.
        self.draft = Some(draft);
        let Some(result) = self.call(ipc, "msg.send", &params)? else { return Ok(()) };
        self.draft = None;
        let id = result["results"][0]["envelopeId"].as_str().unwrap_or_default().to_owned();
        self.ledger.sent.push(ChaosSentMessage { id, text, reply_to });
        Ok(())
    }

    /// Randomly marks a message as read, marks it as handed over, or ignores it.
    fn decide(&mut self, ipc: &mut BlockingAdminClient, id: &str) -> Result<(), TestRunError> {
        let key = key(self.ledger.who);
        match self.rng.below(4) {
            0 | 1 => {
                self.ledger.read.insert(id.to_owned());
                self.call(ipc, "item.read", &json!({"key": key, "id": id}))?;
                if self.rng.chance(30) {
                    self.answers.push(id.to_owned());
                }
            }
            2 => {
                self.ledger.handed.insert(id.to_owned());
                let ack = json!({"key": key, "ids": [id], "stage": "handed_to_agent"});
                self.call(ipc, "inbox.ack", &ack)?;
            }
            _ => {}
        }
        Ok(())
    }

    /// Creates or revokes an invite.
    fn change_invites(&mut self, ipc: &mut BlockingAdminClient) -> Result<(), TestRunError> {
        let open =
            self.ledger.invites.iter().find(|(_, invite)| **invite == ChaosInviteState::Open);
        let open = match open {
            Some((id, _)) if self.rng.chance(40) => Some(id.clone()),
            _ => None,
        };
        let (method, params) = match &open {
            Some(id) => ("team.revoke", json!({"inviteId": id})),
            None => ("team.invite", json!({"person": "carol"})),
        };
        // The invite's state is unknown until the response arrives.
        let known = open.as_ref().and_then(|id| self.ledger.invites.remove_entry(id));
        match ipc.call(method, &params)? {
            Ok(result) => {
                let made = || result["inviteId"].as_str().unwrap_or_default().to_owned();
                let fate =
                    if open.is_some() { ChaosInviteState::Revoked } else { ChaosInviteState::Open };
                self.ledger.invites.insert(open.unwrap_or_else(made), fate);
            }
            // The relay is down, but it may have received the entry.
            Err(refused) if refused.code == "relay_unavailable" => {}
            Err(refused) => {
                self.ledger.invites.extend(known);
                self.ledger.violations.push(format!("{method} was refused: {refused}"));
            }
        }
        Ok(())
    }

    fn on_event(&mut self, event: &Value) {
        let id = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        match event["type"].as_str() {
            Some("inbox") => {
                *self.ledger.shown.entry(id(&event["item"]["id"])).or_default() += 1;
                self.on_inbox_item(&event["item"]);
            }
            Some("delivery") => {
                let stages = self.ledger.told.entry(id(&event["envelopeId"])).or_default();
                stages.push(id(&event["stage"]));
            }
            _ => {}
        }
    }

    /// Makes a call that must succeed. If the daemon refuses it, records a violation and returns
    /// `None`.
    fn call(
        &mut self,
        ipc: &mut BlockingAdminClient,
        method: &str,
        params: &Value,
    ) -> Result<Option<Value>, TestRunError> {
        match ipc.call(method, params)? {
            Ok(result) => Ok(Some(result)),
            Err(refused) => {
                self.ledger.violations.push(format!("{method} was refused: {refused}"));
                Ok(None)
            }
        }
    }
}
