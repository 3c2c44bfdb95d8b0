//! The payload types of sealed envelopes.
//! Spec: §6.1, §6.2
//!
//! Presence is the one payload that is not sealed: see [`presence`](crate::presence).

#[cfg(feature = "schema")]
use schemars::Schema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
#[cfg(feature = "schema")]
use serde_json::json;

use crate::a2a::{A2aId, Artifact, Message, Object, TaskStatus};
use crate::bounded::{Str, is_unset};
use crate::code::Failure;
use crate::conv::Conv;
use crate::delegation::Chain;
use crate::envelope::SealedType;
use crate::ids::Ulid;
use crate::json;
use crate::limits::CANCEL_REASON_CHARS;
use crate::receipt::Receipt;

/// The payload of a sealed envelope.
#[derive(Clone, Debug, PartialEq)]
pub enum Payload {
    /// The payload of a `message`.
    Message(MessagePayload),
    /// The payload of a `receipt`.
    Receipt(Receipt),
    /// The payload of a `task.status`.
    TaskStatus(TaskStatusUpdate),
    /// The payload of a `task.artifact`.
    TaskArtifact(TaskArtifactUpdate),
    /// The payload of a `task.cancel`.
    TaskCancel(TaskCancel),
}

impl Payload {
    /// Reads the payload of an envelope of this type.
    ///
    /// Does not classify or validate a message: see [`meaning`](crate::meaning). Errors:
    /// `invalid_request`.
    pub fn read(kind: SealedType, value: &Value) -> Result<Self, Failure> {
        Ok(match kind {
            SealedType::Message => Self::Message(json::decode(value)?),
            SealedType::Receipt => Self::Receipt(json::decode(value)?),
            SealedType::TaskStatus => Self::TaskStatus(json::decode(value)?),
            SealedType::TaskArtifact => Self::TaskArtifact(json::decode(value)?),
            SealedType::TaskCancel => Self::TaskCancel(json::decode(value)?),
        })
    }
}

/// Mail, a task request, a chat message, a channel operation, a sync, a message request or a card.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "schema", schemars(transform = require_chain_for_task))]
pub struct MessagePayload {
    /// Whether it asks for a task.
    pub kind: MessageKind,
    /// The message.
    pub message: Message,
    /// The sender's hint that the recipient's agent should be woken.
    #[serde(default, skip_serializing_if = "is_unset")]
    pub wake: bool,
    /// The delegation chain. Required for a task, and absent otherwise.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delegation: Option<Chain>,
    /// The message's kind, unless it is mail, a task or a direct chat message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub conv: Option<Conv>,
}

#[cfg(feature = "schema")]
fn require_chain_for_task(schema: &mut Schema) {
    let task = json!({ "properties": { "kind": { "const": "task" } } });
    schema.insert("if".into(), task);
    schema.insert(
        "then".into(),
        json!({ "required": ["delegation"], "properties": { "conv": false } }),
    );
    schema.insert("else".into(), json!({ "properties": { "delegation": false } }));
}

/// Whether a message asks for a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum MessageKind {
    /// A plain message.
    Message,
    /// A task request.
    Task,
}

/// An A2A event in which the executor reports a task's state.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct TaskStatusUpdate {
    /// The task.
    pub task_id: Ulid,
    /// Its conversation.
    pub context_id: A2aId,
    /// Its state.
    pub status: TaskStatus,
    /// Arbitrary metadata.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Object>,
}

/// A result of a task, or a piece of one: an A2A event.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct TaskArtifactUpdate {
    /// The task.
    pub task_id: Ulid,
    /// Its conversation.
    pub context_id: A2aId,
    /// The result.
    pub artifact: Artifact,
    /// Whether to append the parts to those already sent under the same `artifactId`.
    #[serde(default, skip_serializing_if = "is_unset")]
    pub append: bool,
    /// Whether this is the last chunk.
    #[serde(default, skip_serializing_if = "is_unset")]
    pub last_chunk: bool,
    /// Arbitrary metadata.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Object>,
}

/// The requester's request to cancel a task.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct TaskCancel {
    /// The task.
    pub task_id: Ulid,
    /// The reason for canceling.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<Str<0, CANCEL_REASON_CHARS>>,
    /// Arbitrary metadata.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Object>,
}

#[cfg(test)]
mod tests {
    use super::*;

    const TASK: &str = "01HF7YAT00AAAAAAAAAAAAAAAA";

    fn message() -> Value {
        json!({"kind": "message", "message": {"messageId": "m", "role": "ROLE_USER", "parts": [{"text": "hi"}]}})
    }

    fn status() -> Value {
        json!({"taskId": TASK, "contextId": "c", "status": {"state": "TASK_STATE_WORKING"}})
    }

    fn artifact() -> Value {
        json!({"taskId": TASK, "contextId": "c", "artifact": {"artifactId": "a", "parts": [{"text": "x"}]}})
    }

    fn with(mut value: Value, name: &str, member: Value) -> Value {
        value[name] = member;
        value
    }

    #[test]
    fn each_type_reads_its_own_payload() {
        let receipt = json!({"ref": TASK, "stage": "read"});
        let cancel = json!({"taskId": TASK, "reason": "", "metadata": {}});
        let payloads = [message(), receipt, status(), artifact(), cancel];
        for (kind, own) in SealedType::ALL.into_iter().zip(&payloads) {
            for payload in &payloads {
                assert_eq!(
                    Payload::read(kind, payload).is_ok(),
                    payload == own || {
                        // A cancel ignores unknown fields, so a status or artifact payload also
                        // parses as one.
                        kind == SealedType::TaskCancel && payload.get("taskId").is_some()
                    },
                    "{kind:?} {payload}"
                );
            }
        }
    }

    #[test]
    fn malformed_message_payload_is_refused() {
        for (name, member) in [
            ("kind", json!("mail")),
            ("message", json!("hi")),
            ("wake", json!("yes")),
            ("wake", json!(null)),
            ("delegation", json!([])),
            ("delegation", json!({})),
            ("conv", json!(null)),
            ("conv", json!({"kind": "later"})),
        ] {
            let value = with(message(), name, member);
            assert!(Payload::read(SealedType::Message, &value).is_err(), "{value}");
        }
        for good in [with(message(), "wake", json!(false)), with(message(), "later", json!([1]))] {
            assert!(Payload::read(SealedType::Message, &good).is_ok());
        }
    }

    #[test]
    fn malformed_task_updates_are_refused() {
        for (kind, value) in [
            (SealedType::TaskStatus, with(status(), "taskId", json!("t"))),
            (SealedType::TaskStatus, with(status(), "contextId", json!(""))),
            (SealedType::TaskStatus, with(status(), "status", json!({"state": 2}))),
            (SealedType::TaskArtifact, with(artifact(), "append", json!(1))),
            (SealedType::TaskArtifact, with(artifact(), "lastChunk", json!(null))),
            (SealedType::TaskCancel, json!({"taskId": TASK, "reason": "x".repeat(2_001)})),
            (SealedType::TaskCancel, json!({"reason": "x"})),
        ] {
            assert!(Payload::read(kind, &value).is_err(), "{value}");
        }
        let both = with(with(artifact(), "append", json!(true)), "lastChunk", json!(true));
        let Ok(Payload::TaskArtifact(read)) = Payload::read(SealedType::TaskArtifact, &both) else {
            panic!()
        };
        assert_eq!(serde_json::to_value(read).unwrap(), both);
    }
}
