//! The results of reading and searching conversations.
//! Spec: §11 "Conversations", "search"

use messaging_core::code::Code;
use messaging_core::ids::{Label, PersonId, Ulid};
use messaging_core::stage::Stage;
use messaging_core::time::Ms;
use messaging_ipc::shapes::{Direction, LineState, Waiting};
use serde::Serialize;

use crate::fencing::TextAuthor;

#[derive(Serialize)]
#[serde(tag = "kind", rename = "lines")]
pub(crate) struct ChatOutput {
    pub(crate) conversation: String,
    pub(crate) lines: Vec<ChatLineOutput>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) before: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) after: Option<String>,
    pub(crate) more: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) omitted: Option<String>,
}

/// The fields that a chat message has both in its chat and as a search hit.
#[derive(Serialize)]
pub(crate) struct ChatLineHeader {
    pub(crate) id: Ulid,
    pub(crate) at: Ms,
    pub(crate) from: ChatSender,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) thread: Option<Ulid>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) files: Vec<ChatFile>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) code: Option<Code>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) waiting: Option<Waiting>,
}

#[derive(Serialize)]
pub(crate) struct ChatSender {
    pub(crate) person: PersonId,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) agent: Option<String>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ChatFile {
    pub(crate) name: String,
    pub(crate) bytes: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) expires_at: Option<Ms>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) expired: bool,
}

#[derive(Serialize)]
pub(crate) struct ChatLineOutput {
    #[serde(flatten)]
    pub(crate) header: ChatLineHeader,
    pub(crate) seq: u64,
    pub(crate) author: TextAuthor,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) notice: bool,
    /// Says that the order of the chat is not the order in which it was read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) late: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) state: Option<LineState>,
    /// Absent only while the other fields are measured, to see how much text fits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) text: Option<String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) truncated: bool,
}

#[derive(Serialize)]
pub(crate) struct SearchOutput {
    pub(crate) hits: Vec<SearchHit>,
    pub(crate) more: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) omitted: Option<String>,
}

#[derive(Serialize)]
pub(crate) struct SearchHit {
    #[serde(flatten)]
    pub(crate) header: ChatLineHeader,
    pub(crate) conversation: String,
    pub(crate) text: String,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) truncated: bool,
}

#[derive(Serialize)]
#[serde(tag = "kind", rename = "agent")]
pub(crate) struct AgentConversationOutput {
    pub(crate) conversation: String,
    pub(crate) entries: Vec<ConversationEntry>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) before: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) after: Option<String>,
    pub(crate) more: bool,
}

#[derive(Serialize)]
pub(crate) struct ConversationEntry {
    pub(crate) id: Ulid,
    pub(crate) at: Ms,
    pub(crate) direction: Direction,
    pub(crate) author: TextAuthor,
    pub(crate) label: Label,
    #[serde(flatten)]
    pub(crate) content: EntryContent,
}

#[derive(Serialize)]
#[serde(tag = "type", rename_all = "lowercase", rename_all_fields = "camelCase")]
pub(crate) enum EntryContent {
    Mail {
        #[serde(skip_serializing_if = "Option::is_none")]
        preview: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        attachments: Option<u64>,
        stage: Stage,
        #[serde(skip_serializing_if = "Option::is_none")]
        code: Option<Code>,
    },
    Task {
        title: String,
        title_author: TextAuthor,
        state: String,
    },
}
