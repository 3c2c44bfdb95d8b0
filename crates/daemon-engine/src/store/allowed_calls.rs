//! The tool calls that the person has allowed a worker for all its runs, in `kv`.
//! Spec: §11 "Activity and approvals"

use messaging_core::ids::{Hash, SessionName};
use messaging_core::jcs;
use messaging_core::peer_text::PeerText;
use messaging_ipc::shapes::{Approval, Worker};
use messaging_store::{StoreError, StoreReader, StoreTx};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::workers::WorkerRow;
use super::{kv, sessions};

/// How many calls are kept for all workers together. The oldest is asked about again.
const KEPT: usize = 256;
/// The tools whose `description` is only a comment, which a model words differently each time.
const SHELLS: [&str; 2] = ["Bash", "PowerShell"];

/// One call of one worker.
#[derive(Clone, Debug, Eq, Serialize, Deserialize)]
pub(crate) struct AllowedCall {
    worker: SessionName,
    cwd: Option<String>,
    hash: Hash,
    /// The tool, and the start of its command or path. Earlier versions did not record it.
    #[serde(default)]
    shown: String,
}

impl PartialEq for AllowedCall {
    fn eq(&self, other: &Self) -> bool {
        (&self.worker, &self.cwd, self.hash) == (&other.worker, &other.cwd, other.hash)
    }
}

impl AllowedCall {
    /// Identifies a prompt's call. Returns `None` for a question, or an input that is not shown.
    pub(crate) fn of(worker: &WorkerRow, prompt: &Approval) -> Option<Self> {
        if prompt.input.is_null() || !prompt.questions().is_empty() {
            return None;
        }

        // The conversation tells a later run from another worker with this name.
        let conversation = worker.conversation.as_deref().unwrap_or(worker.task.as_str());
        let hash = hash_call(conversation, prompt)?;
        let call_summary =
            format!("{} {}", prompt.tool.as_untrusted(), prompt.detail.as_untrusted());
        Some(Self {
            worker: prompt.agent.clone(),
            cwd: worker.cwd.clone(),
            hash,
            shown: call_summary,
        })
    }

    /// Describes it, if it is a call of this worker.
    pub(crate) fn describe_for(&self, worker: &Worker) -> Option<PeerText> {
        let call_description = if self.shown.is_empty() {
            "a call that an earlier version recorded"
        } else {
            self.shown.trim_end()
        };
        (self.worker == worker.name && self.cwd == worker.cwd).then(|| call_description.into())
    }
}

/// Hashes all that decides what a prompt's call does, and whose call it is.
pub(crate) fn hash_call(owner: &str, prompt: &Approval) -> Option<Hash> {
    let mut input = prompt.input.clone();
    if SHELLS.contains(&prompt.tool.as_untrusted()) {
        input.as_object_mut().map(|members| members.remove("description"));
    }

    let path_context = json!([prompt.folder, prompt.real_paths, prompt.unsandboxed]);
    let call = json!([owner, prompt.tool, prompt.detail, input, path_context]);
    Some(jcs::canonical(&call).ok()?.hash())
}

/// Lists the allowed calls, oldest first.
pub(crate) fn all(view: &StoreReader<'_>) -> Result<Vec<AllowedCall>, StoreError> {
    let Some(text) = kv::get(view, kv::ALLOWED_CALLS)? else { return Ok(Vec::new()) };
    serde_json::from_str(&text).map_err(|_| StoreError::Corrupt)
}

/// Allows a call from now on.
pub(crate) fn add(tx: &mut StoreTx<'_>, call: AllowedCall) -> Result<(), StoreError> {
    let mut calls = all(tx)?;
    calls.push(call);
    calls.drain(..calls.len().saturating_sub(KEPT));
    kv::set(tx, kv::ALLOWED_CALLS, &json!(calls).to_string())
}

/// Revokes the calls of all runs of a worker, and of every worker in its worktree.
pub(crate) fn revoke(tx: &mut StoreTx<'_>, worker: &WorkerRow) -> Result<(), StoreError> {
    let name = sessions::get(tx, worker.session)?.ok_or(StoreError::Corrupt)?.name;
    let mut calls = all(tx)?;
    calls.retain(|call| call.cwd != worker.cwd || (call.worker != name && worker.branch.is_none()));
    kv::set(tx, kv::ALLOWED_CALLS, &json!(calls).to_string())
}
