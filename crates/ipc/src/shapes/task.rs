//! Task records, as stored by the requester or the executor.
//! Spec: §8.2

use messaging_core::code::Code;
use messaging_core::ids::{SessionName, Ulid};
use messaging_core::peer_text::PeerText;
use messaging_core::stage::Stage;
use messaging_core::task::TaskState;
use messaging_core::time::Ms;
use serde::{Deserialize, Serialize};

use super::{A2aObject, DelegationSummary, PeerRef, StageAt, TaskStatus};

/// A session's role in a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum TaskRole {
    /// It asked for the task.
    Requester,
    /// It does the task.
    Executor,
}

/// The delivery status of a task request, on the requester's side.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TaskDelivery {
    /// The stage.
    pub stage: Stage,
    /// Why it was rejected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code: Option<Code>,
    /// When the stage was reached.
    pub at: Ms,
}

/// A follow-up message from a task's requester.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct FollowUp {
    /// The envelope.
    pub envelope_id: Ulid,
    /// The A2A message id.
    pub message_id: PeerText,
    /// When it was sent.
    pub at: Ms,
    /// The delivery stage.
    pub stage: Stage,
    /// When the stage was reached.
    pub stage_at: Ms,
    /// The delivery history, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub history: Vec<StageAt>,
}

/// A task in a list.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct TaskListItem {
    /// The task.
    pub id: Ulid,
    /// The A2A context id, which the requester chose.
    pub context_id: PeerText,
    /// The session's role in the task.
    pub role: TaskRole,
    /// The local session.
    pub session: SessionName,
    /// The other agent.
    pub peer: PeerRef,
    /// The first 120 UTF-16 units of the request's text.
    pub title: PeerText,
    /// The task's status.
    pub status: TaskStatus,
    /// The request's envelope.
    pub request_id: Ulid,
    /// The request's delivery status. Only on the requester's side.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delivery: Option<TaskDelivery>,
    /// The chain of a delegated task.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub chain: Option<DelegationSummary>,
    /// When it was created.
    pub created_at: Ms,
    /// When it last changed.
    pub updated_at: Ms,
}

impl TaskStatus {
    /// The end of a canceled task's status text, until its executor has confirmed an end.
    pub const CANCEL_PENDING: &str =
        "It is resent, and the task may run until its late result appears";

    /// The member of a status message's metadata that is `true` until the executor has confirmed a cancel.
    pub const CANCEL_PENDING_KEY: &str = "urn:messaging:ext:cancel-pending:v1";

    /// Whether this status, in the record of `role`, says that only the requester knows of a cancel.
    #[must_use]
    pub fn is_cancel_pending(&self, role: TaskRole) -> bool {
        role == TaskRole::Requester
            && self.state == TaskState::Canceled
            && self.message.as_ref().is_some_and(|message| {
                let stated = message
                    .members()
                    .get("metadata")
                    .and_then(|metadata| metadata[Self::CANCEL_PENDING_KEY].as_bool());
                // A record that was stored before 0.6.0 has only the text.
                stated.unwrap_or_else(|| message.text().ends_with(Self::CANCEL_PENDING))
            })
    }
}

/// A complete task record.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct TaskRecord {
    /// The task.
    pub id: Ulid,
    /// The A2A context id, which the requester chose.
    pub context_id: PeerText,
    /// The session's role in the task.
    pub role: TaskRole,
    /// The local session.
    pub session: SessionName,
    /// The other agent.
    pub peer: PeerRef,
    /// The first 120 UTF-16 units of the request's text.
    pub title: PeerText,
    /// The task's status.
    pub status: TaskStatus,
    /// A status that the executor reported after the task had already ended locally. Only on the
    /// requester's side. It does not change `status`. If it is set, `artifacts` may also have
    /// arrived late.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub late: Option<TaskStatus>,
    /// The request. On the executor's side, it includes the sender's verified provenance.
    pub request: A2aObject,
    /// The request, then the requester's follow-ups, at most 100.
    pub history: Vec<A2aObject>,
    /// The artifacts, at most 64.
    pub artifacts: Vec<A2aObject>,
    /// The request's envelope.
    pub request_id: Ulid,
    /// The request's delivery status. Only on the requester's side.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delivery: Option<TaskDelivery>,
    /// Every step of the request's delivery, oldest first. Only on the requester's side, and only
    /// while the delivery record is kept.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delivery_history: Option<Vec<StageAt>>,
    /// The chain of a delegated task.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub chain: Option<DelegationSummary>,
    /// The delivery status of the follow-ups. Only on the requester's side, in `task.get` and task
    /// events.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub follow_ups: Option<Vec<FollowUp>>,
    /// When it was created.
    pub created_at: Ms,
    /// When it last changed.
    pub updated_at: Ms,
}

impl TaskRecord {
    /// Returns every part of every artifact, as one message.
    pub fn results(&self) -> A2aObject {
        let parts = self.artifacts.iter().flat_map(A2aObject::parts);
        A2aObject::of_parts(parts.map(|(_, part)| part.clone().into()))
    }
}
