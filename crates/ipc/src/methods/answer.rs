//! `request.reply`: the person answers a request in place of its agent.
//! Spec: §11 "Answers"

use messaging_core::ids::Ulid;
use messaging_core::peer_text::PeerText;
use serde::{Deserialize, Serialize};

use crate::params::Params;
use crate::scalars::{Printable, Str};

/// The text of an answer.
pub type AnswerText = Str<1, 32_000>;

/// The parameters of `request.reply`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct ReplyToRequest {
    /// The id of an exchange that is `answerable`.
    pub id: Ulid,
    /// What its sender gets.
    pub text: AnswerText,
    /// Makes a repeated call send nothing, and return the first one's result.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub idempotency_key: Option<Printable<1, 128>>,
}

impl ReplyToRequest {
    /// Answers a request with a text.
    #[must_use]
    pub const fn new(id: Ulid, text: AnswerText) -> Self {
        Self { id, text, idempotency_key: None }
    }
}

impl Params for ReplyToRequest {}

/// The result of `request.reply`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct QueuedAnswer {
    /// Whether this device's judge reads the answer before it leaves.
    pub judged: bool,
}

/// An earlier question of an exchange, with its answer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct EarlierAnswer {
    /// The question.
    pub question: PeerText,
    /// The answer. It is empty if this device has not kept it.
    pub answer: PeerText,
}
