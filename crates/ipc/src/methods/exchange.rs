//! Open exchanges and whose move each one is.
//! Spec: §11 "Activity and approvals"
//!
//! A question, a task, a follow-up or a message that needs approval opens an exchange. It stays open
//! until its sender has read the outcome, or it is canceled or expires.

use messaging_core::ids::{SessionName, Ulid};
use messaging_core::peer_text::PeerText;
use serde::{Deserialize, Serialize};

use crate::params::Params;
use crate::scalars::List;
use crate::shapes::{Direction, PeerRef};

/// What an open exchange is waiting for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum ExchangeState {
    /// The relay has yet to accept it.
    Unsent,
    /// The relay has not accepted it for over a minute.
    Stuck,
    /// The sender's own judge holds it.
    HeldByJudge,
    /// The recipient's device has yet to confirm it, or is offline.
    InTransit,
    /// The recipient's approval would deliver it, or wake the agent for it.
    NeedsApproval,
    /// The agent is idle, and has not seen it.
    NotWoken,
    /// The agent is not running.
    AgentClosed,
    /// It is a question to a person.
    WithPerson,
    /// The agent is being woken, or is busy and will see it next.
    Queued,
    /// The agent has seen it, and is working.
    Working,
    /// The agent waits for its person to allow a call, or to send its answer.
    NeedsPermission,
    /// The agent's turn failed, or ended before it had answered.
    AgentStopped,
    /// A task that the person gave has a question for them.
    NeedsInput,
    /// The person has not read the answer, or the task's result.
    Answered,
    /// The person has not seen that it was refused or has expired.
    Undelivered,
    /// The agent that asked has the outcome, or gets it when it next runs.
    WithAsker,
    /// The agent that asked is idle, although the outcome or a question waits for it.
    AskerStopped,
}

/// A party to an exchange.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExchangeParty {
    /// The person who asked, or whose agent did.
    Sender,
    /// That person's daemon.
    SenderDevice,
    /// The agent that asked.
    SenderAgent,
    /// The person who was asked, or whose agent was.
    Recipient,
    /// That person's daemon.
    RecipientDevice,
    /// The agent that was asked.
    RecipientAgent,
}

impl ExchangeState {
    /// Returns the one party who must act next.
    #[must_use]
    pub const fn whose_move(self) -> ExchangeParty {
        match self {
            Self::Unsent => ExchangeParty::SenderDevice,
            Self::InTransit => ExchangeParty::RecipientDevice,
            Self::NeedsApproval
            | Self::NotWoken
            | Self::AgentClosed
            | Self::WithPerson
            | Self::NeedsPermission
            | Self::AgentStopped => ExchangeParty::Recipient,
            Self::Queued | Self::Working => ExchangeParty::RecipientAgent,
            Self::WithAsker => ExchangeParty::SenderAgent,
            Self::Stuck
            | Self::HeldByJudge
            | Self::NeedsInput
            | Self::Answered
            | Self::Undelivered
            | Self::AskerStopped => ExchangeParty::Sender,
        }
    }
}

/// What a person does to move an exchange on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExchangeStep {
    /// Allows or denies the request.
    Allow,
    /// Answers the agent's permission prompt.
    Permit,
    /// Writes to the agent, or types in its window.
    Prompt,
    /// Starts the agent.
    StartAgent,
    /// Replies to the question or to the task.
    Reply,
    /// Reads the message or the task.
    Read,
    /// Repairs the connection to the relay.
    Reconnect,
}

/// One device's view of an open exchange.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct OpenExchange {
    /// The message that opened it.
    pub id: Ulid,
    /// Whether this device received that message or sent it.
    pub direction: Direction,
    /// The other side.
    pub peer: PeerRef,
    /// This side's agent or mailbox.
    pub session: SessionName,
    /// What it waits for. The sender's device infers this from receipts and presence.
    pub state: ExchangeState,
    /// The start of its latest text.
    pub preview: PeerText,
    /// Its task.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub task_id: Option<Ulid>,
    /// The inbox item that answers it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub answer: Option<Ulid>,
    /// Whether the other side says that its person gave the answer. That grants nothing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub answered_by_person: bool,
    /// Whether it is `undelivered` because its recipient denied it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub denied: bool,
    /// Whether the person has allowed it, and can still take that back.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allowed: bool,
    /// Whether the person can answer it with `request.reply`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub answerable: bool,
    /// Whether `once` gives it to a restricted session beside its agent, as in OpenCode, and not to the open window.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub separate_session: bool,
    /// The draft of its answer, which waits for the person in its place.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub draft: Option<Ulid>,
    /// Whether it replies to a message of its agent, and needs an approval to be shown there.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_reply: bool,
    /// The question that opened it, if it is one between two people. The middle of a long one is left out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub question: Option<PeerText>,
    /// Whether it hands work over, which `messaging continue` takes. It then has a `question`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub handoff: bool,
}

impl OpenExchange {
    /// Describes an exchange without a task or an answer.
    #[must_use]
    pub const fn new(
        id: Ulid,
        direction: Direction,
        peer: PeerRef,
        session: SessionName,
        state: ExchangeState,
        preview: PeerText,
    ) -> Self {
        Self {
            id,
            direction,
            peer,
            session,
            state,
            preview,
            task_id: None,
            answer: None,
            answered_by_person: false,
            denied: false,
            allowed: false,
            answerable: false,
            separate_session: false,
            draft: None,
            is_reply: false,
            question: None,
            handoff: false,
        }
    }

    /// Returns what this device's person has to do, if it is their move.
    #[must_use]
    pub const fn next_step(&self) -> Option<ExchangeStep> {
        use Direction::{In, Out};
        use ExchangeState as State;

        match (self.direction, self.state) {
            _ if self.draft.is_some() => None,
            (In, State::NeedsApproval) | (Out, State::HeldByJudge) => Some(ExchangeStep::Allow),
            (In, State::NeedsPermission) => Some(ExchangeStep::Permit),
            (In, State::NotWoken | State::AgentStopped) | (Out, State::AskerStopped) => {
                Some(ExchangeStep::Prompt)
            }
            (In, State::AgentClosed) => Some(ExchangeStep::StartAgent),
            (In, State::WithPerson) | (Out, State::NeedsInput) => Some(ExchangeStep::Reply),
            (Out, State::Answered | State::Undelivered) => Some(ExchangeStep::Read),
            (Out, State::Stuck) => Some(ExchangeStep::Reconnect),
            _ => None,
        }
    }
}

/// The parameters of `exchange.dismiss`, which takes outcomes off the person's list. They stay unread for an agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct DismissOutcomes {
    /// The answers, and the messages that were refused or have expired. Any other id is ignored.
    pub ids: List<Ulid, 1, 100>,
}

impl DismissOutcomes {
    /// Returns the parameters for these ids.
    #[must_use]
    pub const fn new(ids: List<Ulid, 1, 100>) -> Self {
        Self { ids }
    }
}

impl Params for DismissOutcomes {}
