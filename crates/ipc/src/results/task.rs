//! What `task.*` returns.
//! Spec: §8.2

use serde::{Deserialize, Serialize};

use crate::shapes::{TaskListItem, TaskRecord};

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
