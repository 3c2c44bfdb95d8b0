//! `window.lines` and `form.*`: what an agent's window shows its person about requests, and their answer there.
//! Spec: §11 "Requests in the window"

use messaging_core::ids::Ulid;
use messaging_core::peer_text::PeerText;
use serde::{Deserialize, Serialize};

use crate::params::Params;
use crate::scalars::SessionKey;

/// How long a form can be answered, in seconds.
pub const FORM_SECONDS: u32 = 600;
/// The same in a window that keeps its form open, so that it never closes while the person writes.
pub const LONG_FORM_SECONDS: u32 = 86_400;

/// When a waiter can show a line without calling the model.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum LineTiming {
    /// Between turns.
    Idle,
    /// Also during a turn.
    Always,
}

/// Something for the person, which starts no turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum WindowDisplay {
    /// `window.lines` has a line.
    Line,
    /// `form.open` may have a form.
    Form,
}

/// Names the window of a session, which the connection need not register.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct AgentWindow {
    /// The session.
    pub key: SessionKey,
    /// For `form.open`: whether the window shows a form for [`LONG_FORM_SECONDS`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keeps_form_open: bool,
}

impl AgentWindow {
    /// Names a session's window.
    #[must_use]
    pub const fn new(key: SessionKey) -> Self {
        Self { key, keeps_form_open: false }
    }
}

impl Params for AgentWindow {}

/// The result of `window.lines`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct WindowLines {
    /// The lines that no earlier call has returned. They have no text of a sender.
    pub lines: Vec<String>,
}

/// A request as its form shows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct RequestForm {
    /// The secret that an answer to the first page must have.
    pub token: Ulid,
    /// The request's id.
    pub request: Ulid,
    /// The sender's verified name.
    pub sender: String,
    /// The person's own name, with which a draft says who has read it.
    pub owner: String,
    /// All that a model could read of the request.
    pub text: PeerText,
    /// Up to ten questions that it follows up, oldest first.
    pub earlier: Vec<crate::methods::answer::EarlierAnswer>,
    /// The harness's id of the window's conversation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub conversation: Option<String>,
    /// Whether the person can write the answer, or have it drafted.
    pub answerable: bool,
    /// Whether it is for the person or a closed agent, and not for this window's agent.
    pub for_person: bool,
    /// Whether it replies to this window's agent, to which the person can show it.
    pub is_reply: bool,
}

/// The result of `form.open`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct OpenedForm {
    /// Absent if no form is due.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub form: Option<RequestForm>,
}

/// An answer to one page of a form.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum FormChoice {
    /// Asks again in ten minutes.
    Later,
    /// Leaves the request to the terminal, because the form cannot show it.
    Unfit,
    /// Turns the page.
    Next,
    /// Shows a reply to the agent.
    Show,
    /// Starts a draft. The window's server then reports the draft with this choice and its `text`.
    Draft,
    /// Sends the draft.
    Send,
    /// Discards the draft, so that the request waits again.
    Discard,
    /// Denies the request.
    Deny,
    /// Opens a text field, or with `text` sends that answer.
    Write,
}

/// The parameters of `form.confirm` and `form.answer`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct AnswerForm {
    /// The session.
    pub key: SessionKey,
    /// The secret of the open page.
    pub token: Ulid,
    /// The answer.
    pub choice: FormChoice,
    /// What the person wrote, or the draft.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub text: Option<crate::methods::answer::AnswerText>,
}

impl AnswerForm {
    /// Creates an answer.
    #[must_use]
    pub const fn new(key: SessionKey, token: Ulid, choice: FormChoice) -> Self {
        Self { key, token, choice, text: None }
    }
}

impl Params for AnswerForm {}

/// The result of `form.answer`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AnsweredForm {
    /// After `next`, `draft`, or `write` without a text, the secret of the next page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<Ulid>,
}
