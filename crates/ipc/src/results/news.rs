//! What `news.*` returns.
//! Spec: §11 "After-tool delivery"

use std::collections::BTreeMap;

use messaging_core::code::Code;
use messaging_core::ids::{PersonId, Ulid};
use serde::{Deserialize, Serialize};

use crate::shapes::{ChatLine, ConsentClass, InboxItem, TaskListItem, Worker};

/// The first entries of a session's news.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct NewsPage {
    /// Mail from the person's own terminal, then tasks and failed sends, then other mail, then
    /// chat messages.
    pub entries: Vec<NewsEntry>,
    /// The total number of inbox items that are news, including those not listed.
    pub items: u64,
    /// A high-water mark that covers all news and acknowledgements so far.
    pub mark: u64,
    /// Whether a `news.wait` call is open for the session.
    pub has_waiter: bool,
    /// With `atStop`, the unanswered messages that ask for a reply and come from the same person or
    /// a trusted one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unanswered: Vec<InboxItem>,
    /// In a key directory, the verified addresses by which a note names the senders of these entries, and of the
    /// session's open requests.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub emails: SenderEmails,
}

/// Addresses that may stand outside a fence, by person.
pub type SenderEmails = BTreeMap<messaging_core::ids::PersonId, crate::scalars::Email>;

/// One item that an agent has not seen yet.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "type", rename_all = "snake_case", rename_all_fields = "camelCase")]
pub enum NewsEntry {
    /// Mail or a task request.
    Item {
        /// The inbox item.
        item: InboxItem,
        /// Whether the agent's own person wrote it in a terminal.
        from_terminal: bool,
    },
    /// A task ended or needs input, and the session did not cause that.
    Task {
        /// The task as it is now.
        task: TaskListItem,
        /// The other side's trust level.
        consent: ConsentClass,
        /// The worker that executes it, with its result once it has ended.
        #[serde(skip_serializing_if = "Option::is_none")]
        worker: Option<Box<Worker>>,
    },
    /// Something that the session sent was refused or expired afterwards.
    Undelivered {
        /// The message, chat message or task update.
        id: Ulid,
        /// Its recipient: an address, a person or a channel.
        to: String,
        /// The task, when it was an update or a cancellation.
        #[serde(skip_serializing_if = "Option::is_none")]
        task_id: Option<Ulid>,
        /// Why it was not delivered.
        code: Code,
    },
    /// A held message of the session did not leave as it was written.
    Reviewed {
        /// The message or the task's report.
        id: Ulid,
        /// Its recipient: an address, a person or a channel.
        to: String,
        /// What became of it.
        outcome: crate::held::HeldOutcome,
        /// After an edit, the text that was sent.
        #[serde(skip_serializing_if = "Option::is_none")]
        text: Option<messaging_core::peer_text::PeerText>,
    },
    /// A chat message in one of the channels that the session registered for.
    Line {
        /// The chat message.
        line: ChatLine,
        /// The author's trust level.
        consent: ConsentClass,
    },
}

impl NewsEntry {
    /// The id that acknowledges the entry.
    #[must_use]
    pub const fn id(&self) -> Ulid {
        match self {
            Self::Item { item, .. } => item.id,
            Self::Task { task, .. } => task.id,
            Self::Undelivered { id, .. } | Self::Reviewed { id, .. } => *id,
            Self::Line { line, .. } => line.id,
        }
    }
}

/// The result of `news.ack`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct NewsMark {
    /// A high-water mark that covers this acknowledgement and all earlier ones.
    pub mark: u64,
}

/// Why `news.wait` returned.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "outcome", rename_all = "snake_case")]
pub enum Waited {
    /// The client should start a turn.
    Wake {
        /// The guarded (not trusted) person whose request should run in a restricted peer turn.
        /// Absent for an ordinary turn.
        #[serde(skip_serializing_if = "Option::is_none")]
        peer: Option<PersonId>,
    },
    /// A newer `news.wait` call replaced this one, or the session's conversation was closed.
    Replaced,
    /// No client is attached to the session.
    Gone,
}

/// The result of `news.endTurn`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct TurnEnded {
    /// The questions and tasks to remind the model of. If there are none, the turn may end.
    pub remind: Vec<InboxItem>,
}
