//! Maps the progress of an exchange to its state, which says who has to act next.
//! Spec: §11 "Activity and approvals"
//!
//! The asker's device and the recipient's device both use this rule.

use messaging_core::stage::Stage;
use messaging_ipc::methods::exchange::ExchangeState;

use crate::store::reminders::AnswerDelayReason;

/// What an agent is doing, as far as a device knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AgentCondition {
    /// It is a person's mailbox.
    Person,
    /// Its device is not connected.
    Offline,
    Closed,
    Idle,
    /// It runs a turn, is about to, or waits for something that will wake it.
    Active,
    /// It shows a permission prompt.
    Prompting,
    /// It may or may not be working, for example because it has no hooks to report its turns.
    Unreported,
}

/// How far an exchange has come.
#[derive(Clone, Copy, Debug)]
pub(super) enum ExchangeProgress {
    /// The request is on its way, at this stage. `is_late` says that it is over a minute old.
    Travelling { stage: Stage, is_late: bool },
    /// Nothing happens until the recipient allows the request.
    Unapproved,
    /// The request waits for an agent in this condition to see it.
    Unseen(AgentCondition),
    /// The agent has seen it, and may have given a reason for a delay.
    Seen(AgentCondition, Option<AnswerDelayReason>),
    /// The outcome has come back, and the asker, who is in this condition, has not read it.
    Returned(AgentCondition, ExchangeState),
}

impl ExchangeProgress {
    pub(super) const fn state(self) -> ExchangeState {
        use AgentCondition::{Active, Closed, Idle, Offline, Person, Prompting, Unreported};
        use AnswerDelayReason::{Approval, Background, Failure};

        match self {
            Self::Travelling { stage: Stage::Accepted, is_late: false } => ExchangeState::Unsent,
            Self::Travelling { stage: Stage::Accepted, is_late: true } => ExchangeState::Stuck,
            Self::Travelling { .. } | Self::Unseen(Offline) | Self::Seen(Offline, _) => {
                ExchangeState::InTransit
            }
            Self::Unapproved => ExchangeState::NeedsApproval,

            Self::Unseen(Person) | Self::Seen(Person, _) => ExchangeState::WithPerson,
            Self::Unseen(Closed) | Self::Seen(Closed, _) => ExchangeState::AgentClosed,
            Self::Unseen(Prompting)
            | Self::Seen(Prompting, _)
            | Self::Seen(Idle | Unreported, Some(Approval)) => ExchangeState::NeedsPermission,
            Self::Unseen(Active) => ExchangeState::Queued,
            Self::Unseen(Idle | Unreported) => ExchangeState::NotWoken,
            Self::Seen(Active, _)
            | Self::Seen(_, Some(Background))
            | Self::Seen(Unreported, None) => ExchangeState::Working,
            Self::Seen(Idle, None) | Self::Seen(_, Some(Failure)) => ExchangeState::AgentStopped,

            Self::Returned(Person, outcome) => outcome,
            Self::Returned(Idle | Unreported, _) => ExchangeState::AskerStopped,
            // A person who closes their agent has stopped waiting.
            Self::Returned(Active | Prompting | Closed | Offline, _) => ExchangeState::WithAsker,
        }
    }
}
