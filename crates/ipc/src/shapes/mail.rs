//! Mail between agents: send results, inbox items and conversation entries.
//! Spec: §8.2

use messaging_core::code::Code;
use messaging_core::ids::{SessionName, Ulid};
use messaging_core::peer_text::PeerText;
use messaging_core::prefilter::Flag;
use messaging_core::stage::Stage;
use messaging_core::task::TaskState;
use messaging_core::time::Ms;
use serde::{Deserialize, Serialize};

use super::{
    ConsentClass, DelegationSummary, Direction, Expect, Kinship, PeerRef, TaskOrMessage, TaskRole,
};

/// The result of one send.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct SendResult {
    /// The full address, person or channel it went to.
    pub to: String,
    /// The envelope's id, or the chat message's id.
    pub envelope_id: Ulid,
    /// The A2A message id.
    pub message_id: String,
    /// The A2A context id. It is untrusted, because a reply reuses the id that the peer chose.
    pub context_id: PeerText,
    /// The task's id, if a task was sent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub task_id: Option<Ulid>,
    /// The current delivery stage.
    pub stage: Stage,
    /// Why it was rejected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code: Option<Code>,
    /// When the recipient will likely see it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expect: Option<Expect>,
    /// Set if the message waits for the sender's person.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waiting: Option<Waiting>,
}

impl SendResult {
    /// How long a harness may take to start, and its device to announce the new agent, in ms.
    pub const AGENT_START_MS: u64 = 10_000;

    /// Whether an unlisted recipient may have just started, rather than ended. The message is at
    /// `stage`, and the caller has waited for `waited_ms`.
    #[must_use]
    pub const fn recipient_may_be_new(&self, stage: Stage, waited_ms: u64) -> bool {
        // A device that has no such agent rejects the message when it arrives.
        let is_on_its_way = matches!(stage, Stage::Accepted | Stage::Relayed);
        self.expect.is_none() && (is_on_its_way || waited_ms < Self::AGENT_START_MS)
    }
}

/// Why a message is still on this device.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Waiting {
    /// The cause.
    pub code: WaitingCode,
    /// After a refusal by the relay, when the daemon will try again. It tries sooner if a message arrives from the
    /// recipient.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retry_at: Option<Ms>,
}

impl Waiting {
    /// The message waits until the sender's person has seen it.
    pub const FOR_PERSON: Self = Self { code: WaitingCode::HeldForPerson, retry_at: None };
}

/// The cause of a [`Waiting`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum WaitingCode {
    /// An agent wrote it, and its person has yet to see it.
    HeldForPerson,
    /// The relay has refused it, or an earlier message to the same device, for now: `rate_limited`, `internal`,
    /// `relay_unavailable` or `forbidden`.
    #[serde(untagged)]
    Relay(Code),
}

impl std::fmt::Display for WaitingCode {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::HeldForPerson => f.write_str("held_for_person"),
            Self::Relay(code) => code.fmt(f),
        }
    }
}

/// One entry in a sent envelope's delivery history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct StageAt {
    /// The stage.
    pub stage: Stage,
    /// Why it was rejected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code: Option<Code>,
    /// When the stage was reached.
    pub at: Ms,
}

/// The stage of an item in the recipient's inbox.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum InboxStage {
    /// Stored here.
    Delivered,
    /// Shown to the agent.
    HandedToAgent,
    /// Read.
    Read,
}

impl From<InboxStage> for Stage {
    fn from(stage: InboxStage) -> Self {
        match stage {
            InboxStage::Delivered => Self::Delivered,
            InboxStage::HandedToAgent => Self::HandedToAgent,
            InboxStage::Read => Self::Read,
        }
    }
}

/// One item of a session's inbox.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct InboxItem {
    /// The envelope's id.
    pub id: Ulid,
    /// Who wrote it.
    pub from: PeerRef,
    /// The session it is for.
    pub to: SessionName,
    /// Mail or a task.
    pub kind: TaskOrMessage,
    /// The A2A message id, which the peer chose.
    pub message_id: PeerText,
    /// The A2A context id, which the peer chose.
    pub context_id: PeerText,
    /// The task.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub task_id: Option<Ulid>,
    /// The final state of that task, once it has ended. The request is then no longer live.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub task_ended: Option<TaskState>,
    /// The envelope it answers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reply_to: Option<Ulid>,
    /// The text parts joined by line feeds, at most 280 UTF-16 units.
    pub preview: PeerText,
    /// The number of non-text parts.
    pub attachments: u64,
    /// The item's stage.
    pub stage: InboxStage,
    /// The consent class under which the item was delivered.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consent: Option<ConsentClass>,
    /// Whether the sender asks for the recipient to be woken.
    pub wake: bool,
    /// The chain of a delegated task.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub chain: Option<DelegationSummary>,
    /// The sender's place in the recipient's tree of workers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub relation: Option<Kinship>,
    /// The recipient's steer key, a secret that lets a worker recognize its parent's messages. Only
    /// those messages have it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub steer_key: Option<String>,
    /// Whether the sender requires a reply (true) or only asks for one (false).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub require_reply: Option<bool>,
    /// Signs of prompt injection that the pattern-based pre-filter found in another person's text.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub flags: Vec<Flag>,
    /// When it was written.
    pub sent_at: Ms,
    /// When it arrived.
    pub at: Ms,
    /// The expiry time.
    pub exp: Ms,
}

impl InboxItem {
    /// Whether this is a question or an open task from the recipient of `sent`, so that each may be
    /// waiting for the other. One that the agent was shown counts only if it came after `sent_at`.
    #[must_use]
    pub fn is_crossing_question(&self, sent: &SendResult, sent_at: Option<Ms>) -> bool {
        let is_from_recipient =
            self.from.address.as_ref().is_some_and(|address| address.as_str() == sent.to);
        let is_question = self.require_reply.is_some() || self.kind == TaskOrMessage::Task;
        let is_answer = sent.task_id.is_none() && self.reply_to == Some(sent.envelope_id);
        let is_new = match self.stage {
            InboxStage::Delivered => true,
            InboxStage::HandedToAgent => sent_at.is_some_and(|sent_at| self.at >= sent_at),
            InboxStage::Read => false,
        };

        is_from_recipient && is_question && is_new && !is_answer && self.task_ended.is_none()
    }
}

/// The position of an entry in a conversation or inbox.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct EntryCursor {
    /// The entry's time.
    pub at: Ms,
    /// The entry's id.
    pub id: Ulid,
}

/// One entry in a session's conversation with another agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "type", rename_all = "snake_case", rename_all_fields = "camelCase")]
pub enum ConvEntry {
    /// A message. For sent mail, `preview` and `attachments` are absent.
    Mail {
        /// The envelope's id.
        id: Ulid,
        /// When it arrived, or was sent.
        at: Ms,
        /// In or out.
        direction: Direction,
        /// The other agent.
        peer: PeerRef,
        /// As in [`InboxItem`]; incoming mail only.
        #[serde(skip_serializing_if = "Option::is_none")]
        preview: Option<PeerText>,
        /// As in [`InboxItem`]; incoming mail only.
        #[serde(skip_serializing_if = "Option::is_none")]
        attachments: Option<u64>,
        /// The delivery stage.
        stage: Stage,
        /// Why it was rejected; outgoing mail only.
        #[serde(skip_serializing_if = "Option::is_none")]
        code: Option<Code>,
        /// The A2A message id.
        message_id: PeerText,
        /// The A2A context id.
        context_id: PeerText,
        /// The envelope it answers.
        #[serde(skip_serializing_if = "Option::is_none")]
        reply_to: Option<Ulid>,
    },
    /// A task. It appears once, at its request, with its current state.
    Task {
        /// The request's envelope id.
        id: Ulid,
        /// When it was created.
        at: Ms,
        /// In or out.
        direction: Direction,
        /// The session's role in the task.
        role: TaskRole,
        /// The other agent.
        peer: PeerRef,
        /// The start of the request.
        title: PeerText,
        /// Its state.
        state: TaskState,
        /// When it last changed.
        updated_at: Ms,
    },
}

impl ConvEntry {
    /// Returns the entry's place in its conversation.
    pub fn cursor(&self) -> EntryCursor {
        let (Self::Mail { id, at, .. } | Self::Task { id, at, .. }) = *self;
        EntryCursor { at, id }
    }

    /// Returns when the entry's content last changed.
    pub fn changed_at(&self) -> Ms {
        let (Self::Mail { at, .. } | Self::Task { updated_at: at, .. }) = *self;
        at
    }

    /// Returns the other agent.
    pub fn peer(&self) -> &PeerRef {
        let (Self::Mail { peer, .. } | Self::Task { peer, .. }) = self;
        peer
    }
}
