//! The results of listing, reading and changing tasks.
//! Spec: §11 "tasks", "task_update"

use messaging_core::ids::{SessionAddress, Ulid};
use messaging_core::stage::Stage;
use messaging_core::time::Ms;
use messaging_ipc::shapes::ConsentClass;
use serde::Serialize;

use super::{Notes, PartOutput, PeerOutput};
use crate::fencing::TextAuthor;

#[derive(Serialize)]
pub(crate) struct TasksOutput {
    pub(crate) tasks: Vec<TaskSummary>,
    pub(crate) total: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) cursor: Option<String>,
}

/// The fields that a task has both in the list and when it is read.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct TaskSummary {
    pub(crate) task_id: Ulid,
    pub(crate) role: &'static str,
    pub(crate) with: PeerOutput,
    pub(crate) state: String,
    pub(crate) title: String,
    pub(crate) title_author: TextAuthor,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) status: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) status_author: Option<TextAuthor>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) status_truncated: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) consent: Option<ConsentClass>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) chain: Option<String>,
    pub(crate) created_at: Ms,
    pub(crate) updated_at: Ms,
    #[serde(rename = "note", skip_serializing_if = "Notes::is_empty")]
    pub(crate) notes: Notes,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct TaskOutput {
    #[serde(flatten)]
    pub(crate) header: TaskHeader,
    /// The whole status, if the summary has only its start.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) status_parts: Option<Vec<PartOutput>>,
    pub(crate) history: Vec<TaskSection>,
    pub(crate) artifacts: Vec<TaskSection>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) truncated: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) cursor: Option<String>,
}

/// The fields on every page of a task.
#[derive(Serialize)]
#[serde(tag = "kind", rename = "task", rename_all = "camelCase")]
pub(crate) struct TaskHeader {
    #[serde(flatten)]
    pub(crate) summary: TaskSummary,
    pub(crate) from: TaskRequester,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) follow_ups: Option<Vec<FollowUpOutput>>,
}

#[derive(Serialize)]
#[serde(untagged)]
pub(crate) enum TaskRequester {
    Own {
        #[serde(skip_serializing_if = "Option::is_none")]
        address: Option<SessionAddress>,
    },
    Peer(PeerOutput),
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct FollowUpOutput {
    pub(crate) id: Ulid,
    pub(crate) message_id: String,
    pub(crate) at: Ms,
    pub(crate) stage: Stage,
    pub(crate) unread: bool,
}

/// A message from the requester, or an artifact.
#[derive(Serialize)]
pub(crate) struct TaskSection {
    #[serde(flatten)]
    pub(crate) header: SectionHeader,
    pub(crate) parts: Vec<PartOutput>,
}

/// The fields beside a list of parts.
#[derive(Clone, Serialize)]
#[serde(untagged)]
pub(crate) enum SectionHeader {
    /// Mail and a task's status are described by the result's own fields.
    Empty {},
    Request {
        author: TextAuthor,
        from: &'static str,
    },
    Artifact {
        author: TextAuthor,
        id: String,
        #[serde(skip_serializing_if = "Option::is_none")]
        name: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        description: Option<String>,
    },
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct TaskUpdateOutput {
    pub(crate) task_id: Ulid,
    pub(crate) state: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) artifact_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) waiting: Option<messaging_ipc::shapes::Waiting>,
    #[serde(rename = "note", skip_serializing_if = "Notes::is_empty")]
    pub(crate) notes: Notes,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct TaskCancelOutput {
    pub(crate) task_id: Ulid,
    pub(crate) state: String,
    pub(crate) sent: bool,
    #[serde(rename = "note", skip_serializing_if = "Notes::is_empty")]
    pub(crate) notes: Notes,
}
