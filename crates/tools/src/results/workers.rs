//! The results of the tools for workers. Unlike the other tools, they were released with `null`
//! for most missing values.
//! Spec: §11 "Workers"

use messaging_core::ids::{SessionAddress, SessionName, Ulid};
use messaging_core::time::Ms;
use messaging_ipc::shapes::{EndReason, TurnRole, WorkState, WorkerScope, WorkerState};
use serde::Serialize;

use super::Notes;

#[derive(Serialize)]
pub(crate) struct SpawnOutput {
    pub(crate) worker: WorkerOutput,
}

/// The result of `messaging_workers`.
#[derive(Serialize)]
#[serde(untagged)]
pub(crate) enum WorkersOutput {
    List(WorkerListOutput),
    Peek(PeekOutput),
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct WorkerListOutput {
    pub(crate) workers: Vec<WorkerOutput>,
    /// The workers that did not fit in the answer.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) left_out: Vec<SessionName>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct WorkerOutput {
    pub(crate) name: SessionName,
    pub(crate) address: Option<SessionAddress>,
    pub(crate) parent: SessionName,
    pub(crate) depth: u64,
    pub(crate) task: Ulid,
    pub(crate) scope: WorkerScope,
    pub(crate) title: String,
    pub(crate) steer_key: String,
    pub(crate) state: WorkerState,
    pub(crate) pid: Option<u32>,
    pub(crate) keeper_pid: Option<u32>,
    pub(crate) started_at: Ms,
    pub(crate) cwd: Option<String>,
    pub(crate) harness: Option<String>,
    pub(crate) conversation: Option<String>,
    pub(crate) branch: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) result: Option<EndedWorkerOutput>,
    /// The call that waits for the person's approval.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) call: Option<String>,
    #[serde(rename = "note", skip_serializing_if = "Notes::is_empty")]
    pub(crate) notes: Notes,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct EndedWorkerOutput {
    pub(crate) reason: EndReason,
    pub(crate) exit: Option<i32>,
    pub(crate) signal: Option<i32>,
    pub(crate) output: String,
    pub(crate) stderr: String,
    pub(crate) cut: bool,
    pub(crate) unread: Vec<Ulid>,
    pub(crate) ended_at: Ms,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) branch: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) observed: Option<String>,
}

#[derive(Serialize)]
pub(crate) struct PeekOutput {
    pub(crate) agent: SessionName,
    pub(crate) title: Option<String>,
    pub(crate) status: Option<PeekedStatus>,
    pub(crate) output: Option<String>,
    pub(crate) turns: Vec<PeekedTurn>,
}

#[derive(Serialize)]
pub(crate) struct PeekedStatus {
    pub(crate) state: Option<WorkState>,
    /// The worker's own words, so they are fenced.
    pub(crate) note: Option<String>,
}

#[derive(Serialize)]
pub(crate) struct PeekedTurn {
    pub(crate) role: TurnRole,
    pub(crate) at: Ms,
    pub(crate) text: String,
}

/// The result of `messaging_note`.
#[derive(Serialize)]
pub(crate) struct NoteOutput {
    pub(crate) title: Option<String>,
    pub(crate) state: Option<WorkState>,
    pub(crate) now: Option<String>,
}
