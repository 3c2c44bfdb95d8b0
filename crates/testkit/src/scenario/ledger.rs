//! Tracks the messages that daemons accepted, and which stages may be reported for them.

use crate::world::InvariantChecker;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// One message that a client asked its daemon to send.
#[derive(Clone, Debug)]
pub(super) struct SimSendRequest {
    /// The unique prefix of the message's text.
    pub(super) token: String,
    /// The agent that wrote it.
    pub(super) by: usize,
    /// The recipient agent, or `None` if the message is undeliverable.
    pub(super) to: Option<usize>,
    pub(super) address: String,
    pub(super) reply_to: Option<String>,
    pub(super) about: SimMessageKind,
    /// The full text, kept for retries.
    pub(super) text: String,
    /// The number of send attempts.
    pub(super) tries: u32,
    pub(super) fate: SimSendOutcome,
    /// The message count when this one was accepted. Messages from that index on were sent after
    /// the response.
    pub(super) answered_before: usize,
}

impl SimSendRequest {
    /// Only a first attempt counts as refused, because an earlier unanswered one may have been accepted.
    fn note_refusal(&mut self) {
        if self.fate == SimSendOutcome::Open && self.tries == 1 {
            self.fate = SimSendOutcome::Refused;
        }
    }
}

/// How a message relates to a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SimMessageKind {
    /// Plain mail, unrelated to any task.
    Mail,
    /// The request for this task.
    Request(usize),
    /// A follow-up to this task.
    FollowUp(usize),
}

/// The outcome of a message, as its client knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum SimSendOutcome {
    /// The response is pending or was lost.
    Open,
    /// The daemon accepted the message under this envelope ID.
    Promised(String),
    /// The daemon refused the message. No trace of it may exist.
    Refused,
    /// The daemon responded `internal`. The message may exist.
    Doubtful,
}

/// All send requests of a run and their outcomes.
#[derive(Debug, Default)]
pub(super) struct SimSendLedger {
    messages: Vec<SimSendRequest>,
    by_envelope: BTreeMap<String, usize>,
    /// Items that a client was shown by an event.
    shown: BTreeSet<(usize, String)>,
    /// Inbox items that a client may have taken. The next two fields hold those that it has taken
    /// and those that it may have read.
    may_take: BTreeSet<String>,
    took: BTreeSet<String>,
    may_read: BTreeSet<String>,
    /// The last stage reported for each envelope.
    told: BTreeMap<String, usize>,
    /// The last stage that a task record listed for each envelope.
    listed: BTreeMap<String, usize>,
    /// The task updates that agents received.
    updates: BTreeSet<(usize, String)>,
    /// The devices for which a removal was attempted.
    may_be_removed: BTreeSet<usize>,
    arrived: usize,
    /// Messages that the sender's own daemon accepted and immediately rejected, because they
    /// widened a delegation chain or hit a local session's guard.
    refused: BTreeSet<String>,
}

/// The stages in order, excluding the two final ones.
pub(super) const ORDER: [&str; 7] =
    ["accepted", "relayed", "delivered", "held", "handed_to_agent", "read", "replied"];

/// The rank of a stage; the final ones come after every other.
pub(super) fn rank(stage: &str) -> usize {
    ORDER.iter().position(|name| *name == stage).unwrap_or(ORDER.len())
}

impl SimSendLedger {
    pub(super) fn new_message(
        &mut self,
        by: usize,
        to: Option<usize>,
        reply_to: Option<String>,
        address: String,
    ) -> usize {
        let token = format!("m{:05}", self.messages.len());
        let text = String::new();
        self.messages.push(SimSendRequest {
            token,
            by,
            to,
            address,
            reply_to,
            about: SimMessageKind::Mail,
            text,
            tries: 0,
            fate: SimSendOutcome::Open,
            answered_before: 0,
        });
        self.messages.len() - 1
    }

    pub(super) fn messages(&self) -> &[SimSendRequest] {
        &self.messages
    }

    pub(super) fn message(&self, index: usize) -> Option<&SimSendRequest> {
        self.messages.get(index)
    }

    pub(super) fn message_mut(&mut self, index: usize) -> Option<&mut SimSendRequest> {
        self.messages.get_mut(index)
    }

    pub(super) fn of_envelope(&self, id: &str) -> Option<&SimSendRequest> {
        self.by_envelope.get(id).and_then(|index| self.messages.get(*index))
    }

    pub(super) fn sender_of(&self, id: &str) -> Option<usize> {
        self.of_envelope(id).map(|message| message.by)
    }

    pub(super) fn promised(&mut self, index: usize, result: &Value, watch: &mut InvariantChecker) {
        let written = self.messages.len();
        let Some(message) = self.messages.get_mut(index) else { return };
        let id = result["results"][0]["envelopeId"].as_str().unwrap_or_default().to_owned();
        if message.to.is_none() && result["results"][0]["stage"] != "rejected" {
            // An unknown address may be accepted if it names a device, because it is then up to
            // that device's daemon to reject the message.
            if !message.address.contains('@') {
                watch.violation(format!("{} was accepted for nobody", message.token));
            }
        }
        if let SimSendOutcome::Promised(held) = &message.fate
            && *held != id
        {
            watch.violation(format!("{} was promised under two ids", message.token));
        }
        if result["results"][0]["stage"] == "rejected" {
            self.refused.insert(id.clone());
        }
        message.answered_before = written;
        message.fate = SimSendOutcome::Promised(id.clone());
        self.by_envelope.insert(id, index);
    }

    pub(super) fn refused(&mut self, index: usize, code: &str, watch: &mut InvariantChecker) {
        let Some(message) = self.messages.get_mut(index) else { return };
        match code {
            "internal" => message.fate = SimSendOutcome::Doubtful,
            "daemon_unavailable"
            | "not_found"
            | "no_identity"
            | "not_member"
            | "rate_limited"
            | "unknown_session"
            | "no_recipients"
            | "ambiguous_address"
            | "too_large"
            | "directory_unavailable"
            | "jelly_unavailable"
            | "unknown_device" => message.note_refusal(),
            "forbidden" if watch.has_block => message.note_refusal(),
            // A task may have ended meanwhile.
            "invalid_state" if message.about != SimMessageKind::Mail => {
                message.fate = SimSendOutcome::Refused
            }
            "directory_inconsistent" | "binding_invalid" if watch.lies => {
                message.fate = SimSendOutcome::Refused
            }
            other => watch.violation(format!("{} was refused: {other}", message.token)),
        }
    }

    pub(super) fn record_shown(&mut self, device: usize, id: &str, watch: &mut InvariantChecker) {
        if !self.shown.insert((device, id.to_owned())) {
            watch.violation(format!("machine {device} showed {id} twice"));
        }
    }

    /// Records that an unread item has returned to its person, whose next yes shows it again.
    pub(super) fn record_waiting(&mut self, device: usize, id: &str) {
        self.shown.remove(&(device, id.to_owned()));
    }

    pub(super) fn may_take(&mut self, id: &str) {
        self.may_take.insert(id.to_owned());
    }

    pub(super) fn took(&mut self, id: &str) {
        self.took.insert(id.to_owned());
    }

    pub(super) fn may_read(&mut self, id: &str) {
        self.may_read.insert(id.to_owned());
    }

    pub(super) fn was_perhaps_taken(&self, id: &str) -> bool {
        self.may_take.contains(id)
    }

    pub(super) fn was_perhaps_read(&self, id: &str) -> bool {
        self.may_read.contains(id)
    }

    pub(super) fn may_be_removed(&mut self, device: usize) {
        self.may_be_removed.insert(device);
    }

    pub(super) fn was_perhaps_removed(&self, device: usize) -> bool {
        self.may_be_removed.contains(&device)
    }

    /// Whether a client tried to send a reply to `id`.
    pub(super) fn has_reply(&self, id: &str) -> bool {
        self.messages.iter().any(|message| message.reply_to.as_deref() == Some(id))
    }

    /// Records a stage reported for an envelope. Returns `false` unless it is later than the
    /// previous one.
    pub(super) fn record_stage(&mut self, id: &str, stage: &str) -> bool {
        let rank = rank(stage);
        match self.told.insert(id.to_owned(), rank) {
            Some(before) => before < rank,
            None => true,
        }
    }

    /// Records the stage that a task record lists for an envelope. Returns `false` if the stage
    /// regressed.
    pub(super) fn listed(&mut self, id: &str, stage: &str) -> bool {
        let rank = rank(stage);
        self.listed.insert(id.to_owned(), rank).is_none_or(|before| before <= rank)
    }

    /// Records that an agent received an update. Returns `false` for a duplicate.
    pub(super) fn record_update(&mut self, agent: usize, update: String) -> bool {
        self.updates.insert((agent, update))
    }

    pub(super) fn arrived(&mut self) {
        self.arrived += 1;
    }

    pub(super) fn counts(&self) -> (usize, usize) {
        (self.by_envelope.len() - self.refused.len(), self.arrived)
    }
}
