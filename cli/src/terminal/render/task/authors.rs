//! Fences the texts of a task that its other side wrote, if a model reads them.
//! Spec: §11, §12

use messaging_core::peer_text::FenceKind;
use messaging_core::task::TaskState;
use messaging_ipc::shapes::{A2aObject, PeerRef, TaskRole, TaskStatus};

use crate::terminal::screen::OutputSettings;
use crate::terminal::untrusted::author;

/// The two sides of a task, as the session with `role` sees them.
pub(crate) struct TaskTextFencer<'a> {
    screen: &'a OutputSettings,
    role: TaskRole,
    peer: &'a str,
}

impl<'a> TaskTextFencer<'a> {
    pub(crate) fn new(screen: &'a OutputSettings, role: TaskRole, peer: &'a PeerRef) -> Self {
        Self { screen, role, peer: author(peer) }
    }

    /// Returns text of the title, the request or a follow-up.
    pub(crate) fn fence_request_text(&self, text: &str) -> String {
        self.fence_if_from_peer(self.role == TaskRole::Executor, text, FenceKind::Task)
    }

    /// Returns text of an artifact.
    pub(crate) fn fence_artifact_text(&self, text: &str) -> String {
        self.fence_if_from_peer(self.role == TaskRole::Requester, text, FenceKind::Artifact)
    }

    /// Returns a status's text. That of a canceled task may be the requester's reason.
    pub(crate) fn fence_status_text(&self, status: &TaskStatus) -> String {
        let text = status.message.as_ref().map(A2aObject::text).unwrap_or_default();
        let is_from_peer = self.role == TaskRole::Requester || status.state == TaskState::Canceled;
        self.fence_if_from_peer(is_from_peer, &text, FenceKind::Status)
    }

    fn fence_if_from_peer(&self, is_peers: bool, text: &str, kind: FenceKind) -> String {
        if is_peers { self.screen.fence_for_model(text, self.peer, kind) } else { text.to_owned() }
    }
}
