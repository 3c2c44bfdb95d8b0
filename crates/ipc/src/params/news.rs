//! `news.*`: items that an agent has not seen yet, and confirmation that its model received them.
//! Spec: §11 "After-tool delivery"

use messaging_core::ids::{PersonId, Ulid};
use messaging_core::time::Ms;
use serde::{Deserialize, Serialize};

use super::{Params, keyed};
use crate::scalars::{Count, List, SessionKey, Str};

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
}

crate::latest::grown_params! {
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
    }

    mod wait_for_news adds {
        /// Also returns when the window has a line to show. It implies that the session has hooks.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub lines: Option<crate::window::LineTiming>,
        /// Also returns when the window should open a form.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub forms: bool,
    }
}

/// Reports that the session's turn is ending, and asks which messages it still has to answer.
///
/// The daemon counts how often it reminds the agent of each message. Once the limit is reached, it
/// notifies the message's sender that there was no answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
#[non_exhaustive]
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
impl Params for wait_for_news::WaitForNews {}
impl Params for Dismiss {}

keyed!(ListNews, AckNews, SettleNews, EndTurn);
