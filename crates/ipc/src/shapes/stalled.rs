//! What has come to a halt until the person looks.
//! Spec: §11 "Activity and approvals"

use messaging_core::code::Code;
use messaging_core::ids::PersonId;
use messaging_core::peer_text::PeerText;
use messaging_core::time::Ms;
use serde::{Deserialize, Serialize};

use super::Delay;

/// How an agent's last turn ended. It is kept for the agent's own person until the next turn.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct LastWords {
    /// The model's last text, or the error.
    pub text: PeerText,
    /// Whether the turn failed.
    pub has_failed: bool,
    /// When it ended.
    pub at: Ms,
}

impl LastWords {
    /// Creates the record of a turn.
    #[must_use]
    pub const fn new(text: PeerText, has_failed: bool, at: Ms) -> Self {
        Self { text, has_failed, at }
    }
}

/// The messages to one person that the relay has not accepted for over a minute.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct StuckMail {
    /// Their recipient.
    pub to: PersonId,
    /// How many they are.
    pub count: u64,
    /// When the oldest was queued.
    pub since: Ms,
    /// The relay's refusal, if it was reached.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code: Option<Code>,
    /// The cause of that refusal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delay: Option<Delay>,
}

impl StuckMail {
    /// Creates the record for one recipient.
    #[must_use]
    pub const fn new(to: PersonId, count: u64, since: Ms, code: Option<Code>) -> Self {
        Self { to, count, since, code, delay: None }
    }
}
