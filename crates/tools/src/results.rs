//! The tools' results, as a model gets them.
//! Spec: §11
//!
//! Peer text is fenced before it is put in one of these types. They list their own fields instead
//! of wrapping the daemon's records, so that a new field of a record cannot reach a model unfenced.

pub(crate) mod contacts;
pub(crate) mod conversation;
pub(crate) mod mail;
pub(crate) mod tasks;
pub(crate) mod workers;

use messaging_core::code::Code;
use messaging_core::ids::{Label, PersonId, SessionAddress, Ulid};
use serde::{Serialize, Serializer};
use serde_json::Value;

use crate::fencing::TextAuthor;

/// Converts a result to JSON.
pub(crate) fn to_json(result: impl Serialize) -> Value {
    // Only a map whose keys are not strings could fail, and no result has one.
    serde_json::to_value(result).unwrap_or_default()
}

/// Our own sentences about a result. They are sent as one string, because `note` is a string in
/// the released schemas.
#[derive(Default)]
pub(crate) struct Notes(Vec<String>);

impl Notes {
    pub(crate) fn one(note: impl Into<String>) -> Self {
        Self(vec![note.into()])
    }

    pub(crate) fn push(&mut self, note: impl Into<String>) {
        self.0.push(note.into());
    }

    pub(crate) fn push_front(&mut self, note: &str) {
        self.0.insert(0, note.to_owned());
    }

    pub(crate) fn extend(&mut self, note: Option<impl Into<String>>) {
        self.0.extend(note.map(Into::into));
    }

    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl Serialize for Notes {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.0.join(" "))
    }
}

/// What any tool returns when it fails.
#[derive(Serialize)]
pub(crate) struct ErrorOutput {
    pub(crate) error: ErrorDetails,
}

#[derive(Serialize)]
pub(crate) struct ErrorDetails {
    pub(crate) code: Code,
    pub(crate) message: String,
    pub(crate) remedy: String,
}

/// The result of `messaging_read`. Each variant's type writes its own `kind`.
#[derive(Serialize)]
#[serde(untagged)]
pub(crate) enum ReadOutput {
    Item(ItemOutput),
    Saved(SavedFilesOutput),
    Chat(conversation::ChatOutput),
    Agent(conversation::AgentConversationOutput),
}

/// The item that an id names.
#[derive(Serialize)]
#[serde(untagged)]
pub(crate) enum ItemOutput {
    Message(Box<mail::MessageOutput>),
    Task(Box<tasks::TaskOutput>),
    Delivery(Box<mail::DeliveryOutput>),
}

impl ItemOutput {}

#[derive(Serialize)]
#[serde(tag = "kind", rename = "saved")]
pub(crate) struct SavedFilesOutput {
    pub(crate) id: Ulid,
    pub(crate) paths: Vec<String>,
    #[serde(rename = "note", skip_serializing_if = "Notes::is_empty")]
    pub(crate) notes: Notes,
}

#[derive(Serialize)]
pub(crate) struct PeerOutput {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) address: Option<SessionAddress>,
    pub(crate) person: PersonId,
    pub(crate) label: Label,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) agent: Option<String>,
}

/// A part of a message or an artifact, or a chunk of a long part.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct PartOutput {
    pub(crate) author: TextAuthor,
    pub(crate) r#type: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) media_type: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) bytes: Option<usize>,
    #[serde(flatten)]
    pub(crate) content: Option<PartContent>,
    /// The byte at which this chunk starts, unless it is the first.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) offset: Option<usize>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) truncated: bool,
    /// The byte at which the next chunk starts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) next: Option<usize>,
}

#[derive(Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum PartContent {
    Text(String),
    Url(String),
    Data(String),
    #[serde(rename = "content")]
    File(String),
}
