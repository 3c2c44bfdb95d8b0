//! `msg.send`: a session writes to an agent, a person or a channel.
//! Spec: §8.2 "msg.send"

use messaging_core::ids::{ScopeLabel, SessionAddress, Ulid};
use messaging_core::limits::{A2A_ID_CHARS, DELEGATION_SCOPES, PARTS_PER_MESSAGE};
use serde::{Deserialize, Serialize};

use crate::params::{Params, keyed};
use crate::scalars::{Count, Email, List, Metadata, Printable, SessionKey, Str, Target};
use crate::shapes::{Part, SendResult, TaskOrMessage};

/// Sends one message. The handler checks which other fields are allowed, which depends on whether
/// `to` is an agent.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct Send {
    /// The sending session.
    pub key: SessionKey,
    /// An address, a person, or `#` and a channel's local name.
    pub to: Target,
    /// Mail or a task; `message` when left out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kind: Option<TaskOrMessage>,
    /// The content.
    pub parts: List<Part, 1, PARTS_PER_MESSAGE>,
    /// The A2A context.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub context_id: Option<Printable<1, A2A_ID_CHARS>>,
    /// The task that a message follows up.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub task_id: Option<Ulid>,
    /// The A2A message id; a fresh ULID when left out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message_id: Option<Printable<1, A2A_ID_CHARS>>,
    /// The envelope or chat message that this replies to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reply_to: Option<Ulid>,
    /// The A2A metadata.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Metadata>,
    /// The A2A extensions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub extensions: Option<List<Str<1, 256>, 0, 32>>,
    /// The A2A references.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reference_task_ids: Option<List<Str<1, A2A_ID_CHARS>, 0, 32>>,
    /// Delegates on behalf of a task that this session executes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub on_behalf_of: Option<OnBehalfOf>,
    /// Whether to ask for the recipient to be woken. Defaults to true.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wake: Option<bool>,
    /// Makes a repeated call return the first call's result.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub idempotency_key: Option<Printable<1, 128>>,
    /// A suggestion that the person contact someone. Only for a chat message to the agent's own
    /// person.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request: Option<ContactWish>,
}

impl Send {
    /// Creates a send of `parts` with no optional fields.
    pub fn new(key: SessionKey, to: Target, parts: List<Part, 1, PARTS_PER_MESSAGE>) -> Self {
        Self {
            key,
            to,
            kind: None,
            parts,
            context_id: None,
            task_id: None,
            message_id: None,
            reply_to: None,
            metadata: None,
            extensions: None,
            reference_task_ids: None,
            on_behalf_of: None,
            wake: None,
            idempotency_key: None,
            request: None,
        }
    }
}

/// The task that a delegation extends, and the limits that it adds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct OnBehalfOf {
    /// A task that this session executes.
    pub task_id: Ulid,
    /// The labels that limit the delegation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scope: Option<List<ScopeLabel, 0, DELEGATION_SCOPES>>,
    /// The maximum length of the delegation chain.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_depth: Option<Count<1, 4, 4>>,
}

/// A contact that an agent suggests to its person.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ContactWish {
    /// Their email.
    pub contact: Email,
}

/// Asks whether one message to each recipient would be accepted now. Nothing is sent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct Check {
    /// The sending session.
    pub key: SessionKey,
    /// The recipients.
    pub to: List<SessionAddress, 1, 64>,
    /// The size of the message, in bytes.
    pub bytes: u64,
    /// As in `msg.send`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reply_to: Option<Ulid>,
}

keyed!(Send, Check);

/// Asks whether a message's files must be uploaded, before they are stored. The recipient is the
/// task's other party if a task is given, and otherwise `to`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct FileRoute {
    /// The sending session. Required with `replyTo`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<SessionKey>,
    /// As in `msg.send`. If neither this nor a task is given, the recipients are on this device.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to: Option<Target>,
    /// As in `msg.send`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reply_to: Option<Ulid>,
    /// The task of a follow-up or an artifact.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub task_id: Option<Ulid>,
}

impl Params for FileRoute {
    fn key(&self) -> Option<&SessionKey> {
        self.key.as_ref()
    }
}

/// Asks whether this device is still downloading the files of a message or a task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct AwaitFiles {
    /// The session.
    pub key: SessionKey,
    /// One of its messages or tasks, or a chat message.
    pub id: Ulid,
    /// If they are, makes their arrival news that wakes the session.
    #[serde(default)]
    pub notify: bool,
}

impl Params for AwaitFiles {
    fn key(&self) -> Option<&SessionKey> {
        Some(&self.key)
    }
}

/// The state of those files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FilesAwaited {
    /// Whether one is on its way. A file that this device does not keep is not downloaded ahead, so it never is.
    pub arriving: bool,
}

/// The outcome of a send.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Sent {
    /// Exactly one result.
    pub results: Vec<SendResult>,
}

/// Where the files of a message have to go.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Routed {
    /// Whether a recipient is on another device.
    pub upload: bool,
}
