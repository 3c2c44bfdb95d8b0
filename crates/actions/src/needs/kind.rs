//! The kinds of things that wait for the person.

use messaging_worker::WorkerStage;
use serde::{Serialize, Serializer};

/// The kind of a line in the list of what waits. Scripts depend on its word.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AttentionKind {
    /// A fault of this device.
    Alarm,
    /// An event that was not acknowledged.
    Alert,
    /// A new device that waits to be confirmed.
    Device,
    /// An agent's permission prompt.
    Permit,
    /// A colleague's message that needs approval.
    Message,
    /// A colleague's task that needs approval.
    Task,
    /// Somebody asks to become a contact.
    Contact,
    /// A peer on the tau network asks to become a contact.
    Tau,
    /// A question for the person.
    Question,
    /// Work that a colleague, or another device of the person, hands over.
    Handoff,
    /// A task that needs input.
    Input,
    /// The outcome of something that the person or their agent sent.
    Result,
    /// The answer to the person's question. Scripts get [`Self::Result`].
    Answer,
    /// The denial of the person's question. Scripts get [`Self::Result`].
    Denied,
    /// Mail that waits for an agent's next turn.
    Unseen,
    /// Mail that has not reached its recipient.
    Unsent,
    /// A count of unread messages.
    Unread,
    /// An agent ended its turn with words for its person.
    Said,
    /// An agent's turn failed.
    Failed,
    /// An agent says that it needs help.
    Blocked,
    /// A worker has unmerged work.
    Review,
    /// A worker waits in another stage, such as a conflict.
    Worker(WorkerStage),
}

impl AttentionKind {
    /// Returns the word that views and scripts get.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Alarm => "alarm",
            Self::Alert => "alert",
            Self::Device => "device",
            Self::Permit => "permit",
            Self::Message => "message",
            Self::Task => "task",
            Self::Contact => "contact",
            Self::Tau => "tau",
            Self::Question => "question",
            Self::Handoff => "handoff",
            Self::Input => "input",
            Self::Result => "result",
            Self::Answer => "answer",
            Self::Denied => "denied",
            Self::Unseen => "unseen",
            Self::Unsent => "unsent",
            Self::Unread => "unread",
            Self::Said => "said",
            Self::Failed => "failed",
            Self::Blocked => "blocked",
            Self::Review => "review",
            Self::Worker(stage) => stage.as_str(),
        }
    }
}

impl Serialize for AttentionKind {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}
