//! What an offer adds to its results, and how a requester asks it to continue one.
//! Spec: §11 "Offers"

use std::path::Path;

use messaging_core::ids::Ulid;
use messaging_ipc::methods::msg;
use messaging_ipc::scalars::{List, Metadata, Printable, Str};
use messaging_ipc::shapes::{A2aObject, TaskOrMessage, TaskRecord};
use serde::{Deserialize, Serialize};
use serde_json::{Map, json};

use messaging_worktree::git::GitRunner;

/// The key of an artifact's [`OfferArtifactMetadata`], and the extension of a task that continues another.
const EXTENSION: &str = "urn:messaging:ext:offer:v1";

/// The start of the status line that names the base commit. Requesters read it, also from released servers.
pub const BASE_COMMIT: &str = "Base: commit ";
/// The start of the status line that names the files which a result lacks. Requesters read it too.
pub const OMITTED_FILES: &str = "The patch lacks the files that a filter such as Git LFS stores:";

/// The metadata of one artifact of an offer's result. On the requester's device it is untrusted.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct OfferArtifactMetadata {
    /// The harness's id of the conversation, if it can be continued.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub conversation: Option<String>,
    /// For the patch, the commit that the worker started from.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub base: Option<String>,
    /// For a file that is sent whole, its path in the repository.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
}

impl OfferArtifactMetadata {
    /// Reads an artifact's facts. They are empty unless an offer made it.
    #[must_use]
    pub fn of(artifact: &A2aObject) -> Self {
        let extension =
            artifact.members().get("metadata").and_then(|metadata| metadata.get(EXTENSION));
        extension.and_then(|facts| Self::deserialize(facts).ok()).unwrap_or_default()
    }

    /// Whether the repository that `folder` is in has the base commit.
    #[must_use]
    pub fn has_base_in(&self, folder: &Path) -> bool {
        let base =
            self.base.as_ref().filter(|base| base.bytes().all(|byte| byte.is_ascii_hexdigit()));
        base.and_then(|base| GitRunner::at(folder).offline().resolve(&format!("{base}^{{commit}}")))
            .is_some()
    }

    pub(super) fn metadata(&self) -> Option<Metadata> {
        Metadata::parse(Map::from_iter([(EXTENSION.to_owned(), json!(self))])).ok()
    }
}

/// Returns the conversation of a task that an offer's worker has ended.
pub(super) fn conversation(task: &TaskRecord) -> Option<String> {
    if !task.status.state.is_terminal() {
        return None;
    }
    task.artifacts.iter().find_map(|artifact| OfferArtifactMetadata::of(artifact).conversation)
}

/// Returns the first task of the worker that a request continues.
#[must_use]
pub fn first_task(request: &A2aObject) -> Option<Ulid> {
    let members = request.members();
    members.get("extensions")?.as_array()?.iter().find(|uri| *uri == EXTENSION)?;
    Ulid::deserialize(members.get("referenceTaskIds")?.get(0)?).ok()
}

/// Addresses a reply to a task. If an offer's worker has ended the task, the reply is a new task
/// that continues the worker. Otherwise it is a follow-up.
#[must_use]
pub fn build_reply(task: &TaskRecord, send: msg::Send) -> msg::Send {
    if conversation(task).is_none() {
        return msg::Send { task_id: Some(task.id), ..send };
    }
    let referenced_tasks = first_task(&task.request).into_iter().chain([task.id]);
    msg::Send {
        kind: Some(TaskOrMessage::Task),
        context_id: Printable::parse(task.context_id.as_untrusted()).ok(),
        extensions: Some(List::first(Str::cut(EXTENSION).into_iter().collect::<Vec<_>>())),
        reference_task_ids: Some(List::first(
            referenced_tasks.filter_map(|id| Str::cut(id.as_str())).collect(),
        )),
        ..send
    }
}
