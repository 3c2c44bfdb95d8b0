//! `news.*`: items that an agent has not seen yet, and confirmation that its model received them.
//! Spec: §11 "After-tool delivery"

use std::collections::BTreeMap;

use messaging_core::code::Code;
use messaging_core::ids::{PersonId, Ulid};
use messaging_core::time::Ms;
use serde::{Deserialize, Serialize};

use crate::params::{Params, keyed};
use crate::scalars::{Count, List, SessionKey, Str};
use crate::shapes::{ChatLine, ConsentClass, InboxItem, TaskListItem, Worker};

/// Lists the session's news, the most urgent first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct ListNews {
    /// The session.
    pub key: SessionKey,
    /// At most this many entries.
    #[serde(default)]
    pub limit: Count<1, 100, 20>,
    /// Leaves out requests from guarded (not trusted) persons, because the client runs those in
    /// separate, restricted peer turns.
    #[serde(default)]
    pub peer_turns: bool,
    /// Lists only the requests from this guarded (not trusted) person, for the restricted turn that
    /// handles them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peer: Option<PersonId>,
    /// Also lists the messages that still wait for the agent's reply.
    #[serde(default)]
    pub at_stop: bool,
}

/// Removes entries from the news because they were passed to the harness. Unknown ids are ignored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct AckNews {
    /// The session.
    pub key: SessionKey,
    /// The entries. An inbox item among them becomes `handed_to_agent`.
    pub ids: List<Ulid, 1, 100>,
    /// The inbox items among them that were shown in full, and become `read`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub read: Option<List<Ulid, 0, 100>>,
    /// The inbox items in `ids` that were only mentioned to the agent, without their content. They
    /// stay `delivered`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pointers: Option<List<Ulid, 0, 100>>,
    /// The `mark` that `news.list` returned with the entries. A task that has changed again since
    /// then stays in the news.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub as_of: Option<u64>,
}

/// Confirms or rolls back the pending acknowledgements of a session that has hooks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct SettleNews {
    /// The session.
    pub key: SessionKey,
    /// Whether the model received the entries. If so, receipts are sent; if not, the entries become
    /// news again.
    pub sent: bool,
    /// Limits the call to acknowledgements up to this `mark`. Defaults to all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub up_to: Option<u64>,
    /// Limits the call to entries from this guarded person.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peer: Option<PersonId>,
    /// Whether another turn has come between the open requests and their answers, for example after Esc. Its last
    /// text then answers none of them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub interrupted: bool,
}

/// Waits until the session is idle and has news that may wake it.
///
/// The connection need not register the key, so a waiting process does not keep the session alive.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct WaitForNews {
    /// The session.
    pub key: SessionKey,
    /// Also returns for a request from a guarded (not trusted) person, which the client runs in a
    /// separate, restricted peer turn.
    #[serde(default)]
    pub peer_turns: bool,
    /// Also returns when the window has a line to show. It implies that the session has hooks.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lines: Option<crate::methods::window::LineTiming>,
    /// Also returns when the window should open a form.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub forms: bool,
}

/// Reports that the session's turn is ending, and asks which messages it still has to answer.
///
/// The daemon counts how often it reminds the agent of each message. Once the limit is reached, it
/// notifies the message's sender that there was no answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct EndTurn {
    /// The session.
    pub key: SessionKey,
    /// The model's last output. It is passed on, redacted, only to senders that belong to the same
    /// person.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub text: Option<Str<0, LAST_TEXT_UNITS>>,
    /// As in `news.list`.
    #[serde(default)]
    pub peer_turns: bool,
    /// As in `news.list`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peer: Option<PersonId>,
    /// Only lists the reminders, and changes nothing.
    #[serde(default)]
    pub dry_run: bool,
    /// Why the turn failed. Only the agent's own person learns this text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<Str<1, 1_000>>,
    /// When the newest background command that still runs was first seen. The messages that arrived
    /// before then are still being worked on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub background_since: Option<Ms>,
}

impl EndTurn {
    /// Creates the parameters for an ordinary turn (not a peer turn), without a text.
    #[must_use]
    pub const fn new(key: SessionKey) -> Self {
        Self {
            key,
            text: None,
            peer_turns: false,
            peer: None,
            dry_run: false,
            error: None,
            background_since: None,
        }
    }
}

/// The longest text of [`EndTurn`], in UTF-16 units.
pub const LAST_TEXT_UNITS: usize = 16_384;

/// Ends the session's pending `news.wait` call, because its client is starting a turn by itself or
/// can no longer start one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Dismiss {
    /// The session. The connection need not register it.
    pub key: SessionKey,
    /// Whether a turn is about to start.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub waking: bool,
}

impl Params for WaitForNews {}

impl Params for Dismiss {}

keyed!(ListNews, AckNews, SettleNews, EndTurn);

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
        outcome: crate::methods::held::HeldOutcome,
        /// After an edit, the text that was sent.
        #[serde(skip_serializing_if = "Option::is_none")]
        text: Option<messaging_core::peer_text::PeerText>,
    },
    /// The session's wait for files, which it began with `file.await`, is over.
    Files {
        /// Their message or task.
        id: Ulid,
        /// Whether they are on this device. If not, a day has passed, or there is no room for them.
        arrived: bool,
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
            Self::Undelivered { id, .. } | Self::Reviewed { id, .. } | Self::Files { id, .. } => {
                *id
            }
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
    /// A newer `news.wait` call replaced this one, the session's conversation was closed, or the window has something to show.
    Replaced {
        /// What the window should show. Only a waiter that asked for it gets this.
        #[serde(skip_serializing_if = "Option::is_none")]
        show: Option<crate::methods::window::WindowDisplay>,
    },
    /// No client is attached to the session.
    Gone,
}

/// The result of `news.endTurn`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TurnEnded {
    /// The questions and tasks to remind the model of. If there are none, the turn may end.
    pub remind: Vec<InboxItem>,
}
