//! `task.*`: records of work between agents.
//! Spec: §8.2

use messaging_core::ids::{SessionAddress, Ulid};
use messaging_core::limits::{A2A_ID_CHARS, CANCEL_REASON_CHARS, PARTS_PER_MESSAGE};
use messaging_core::task::TaskState;
use messaging_core::time::Ms;
use serde::{Deserialize, Serialize};

use crate::params::{Params, keyed};
use crate::scalars::{Count, List, Metadata, Printable, SessionKey, Str};
use crate::shapes::{Part, TaskListItem, TaskRecord, TaskRole};

/// Gets one task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct Get {
    /// The session.
    pub key: SessionKey,
    /// The task.
    pub task_id: Ulid,
    /// The record to return, if the session is both requester and executor.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub role: Option<TaskRole>,
}

/// Lists tasks, most recently updated first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct ListTasks {
    /// The session.
    pub key: SessionKey,
    /// Only tasks in which the session has this role.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub role: Option<TaskRole>,
    /// Only in these states.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state: Option<List<TaskState, 1, 8>>,
    /// Only in this context.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub context_id: Option<Printable<1, A2A_ID_CHARS>>,
    /// Only with this agent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peer: Option<SessionAddress>,
    /// Only changed at or after this time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub updated_after: Option<Ms>,
    /// The maximum number of results.
    #[serde(default)]
    pub limit: Count<1, 100, 50>,
    /// The cursor from the previous page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cursor: Option<Str<1, 512>>,
}

/// Reports a task's state or result. Called by the executor.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct Update {
    /// The session.
    pub key: SessionKey,
    /// The task.
    pub task_id: Ulid,
    /// The new state; never SUBMITTED.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state: Option<TaskState>,
    /// The status message. Requires `state`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<List<Part, 1, PARTS_PER_MESSAGE>>,
    /// A result, or a piece of one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub artifact: Option<ArtifactParam>,
    /// Whether to append the parts to the existing artifact.
    #[serde(default)]
    pub append: bool,
    /// Whether this is the artifact's last chunk.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_chunk: Option<bool>,
    /// The status update's A2A metadata.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Metadata>,
}

/// A result of a task.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct ArtifactParam {
    /// Its id; a fresh ULID when left out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub artifact_id: Option<Printable<1, A2A_ID_CHARS>>,
    /// Its name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<Str<0, 256>>,
    /// The artifact's description.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<Str<0, 2_000>>,
    /// The artifact's content.
    pub parts: List<Part, 1, PARTS_PER_MESSAGE>,
    /// Its A2A metadata.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Metadata>,
    /// Its A2A extensions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub extensions: Option<List<Str<1, 256>, 0, 32>>,
}

impl Params for Update {
    fn check(&self) -> Result<(), &'static str> {
        if self.state == Some(TaskState::Submitted) {
            return Err("state");
        }
        if self.state.is_none() && self.artifact.is_none() {
            return Err("state");
        }
        if self.state.is_none() && self.message.is_some() {
            return Err("message");
        }
        Ok(())
    }

    fn key(&self) -> Option<&SessionKey> {
        Some(&self.key)
    }
}

/// Cancels a task. Called by the requester.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct Cancel {
    /// The session.
    pub key: SessionKey,
    /// The task.
    pub task_id: Ulid,
    /// The reason for canceling.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<Str<0, CANCEL_REASON_CHARS>>,
}

keyed!(Get, ListTasks, Cancel);

/// Lists the tasks of every session on this device, for the device's person. A task between two
/// local sessions is listed once, from the requester's side.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ListAll {
    /// Only tasks in which a local session has this role.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub role: Option<TaskRole>,
    /// Only in these states.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state: Option<List<TaskState, 1, 8>>,
    /// Only with this agent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peer: Option<SessionAddress>,
    /// The maximum number of results.
    #[serde(default)]
    pub limit: Count<1, 100, 50>,
    /// The cursor from the previous page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cursor: Option<Str<1, 512>>,
}

impl Params for ListAll {}

/// Gets one task of any session on this device, for its person.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct GetAny {
    /// The task's id, or the envelope id of its request.
    pub task_id: Ulid,
}

impl Params for GetAny {}

/// The person cancels a task of any session of this device.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct CancelAny {
    /// The task.
    pub task_id: Ulid,
    /// The reason for canceling.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<Str<0, CANCEL_REASON_CHARS>>,
}

impl Params for CancelAny {}

/// One task.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct OneTask {
    /// The record.
    pub task: TaskRecord,
    /// After `task.update`, the id under which the report waits for the person. The record does not have it yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub held: Option<messaging_core::ids::Ulid>,
}

/// A page of tasks, most recently updated first.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct TaskPage {
    /// The tasks.
    pub tasks: Vec<TaskListItem>,
    /// The total number of matches, across all pages.
    pub total: u64,
    /// The cursor for the next page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_cursor: Option<String>,
}

/// A task after a cancel.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Cancelled {
    /// The record.
    pub task: TaskRecord,
    /// Whether a cancel request was sent. False if the task had already ended.
    pub sent: bool,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::params::decode;
    use serde_json::{Value, json};

    #[test]
    fn task_update_needs_a_valid_state_or_an_artifact() {
        let base = json!({"key": "k".repeat(22), "taskId": "01ARZ3NDEKTSV4RRFFQ69G5FAV"});
        let parts = json!([{"text": "x"}]);
        for (more, fault) in [
            (json!({}), Some("state")),
            (json!({"state": "TASK_STATE_WORKING"}), None),
            (json!({"state": "TASK_STATE_SUBMITTED"}), Some("state")),
            (json!({"artifact": {"parts": parts}}), None),
            (json!({"artifact": {"parts": parts}, "message": parts}), Some("message")),
            (json!({"artifact": {"parts": []}}), Some("artifact.parts")),
            (json!({"artifact": {"parts": parts, "other": 1}}), Some("artifact")),
            (
                json!({"state": "TASK_STATE_WORKING", "message": [{"text": "a", "raw": "AA=="}]}),
                Some("message[0]"),
            ),
        ] {
            let mut params = base.clone();
            if let (Value::Object(all), Value::Object(more)) = (&mut params, more) {
                all.extend(more);
            }
            let path = decode::<Update>(Some(&params)).err().map(|fault| fault.path);
            assert_eq!(path.as_deref(), fault, "{params}");
        }
    }
}
