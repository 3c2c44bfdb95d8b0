//! Tracks the collision warnings that each agent has received or has pending, in memory only.
//! Spec: §11 "Collisions"

use std::collections::{BTreeMap, BTreeSet};

use messaging_core::time::Mono;
use messaging_ipc::methods::activity::MOST_EDITS;
use messaging_ipc::shapes::{Change, Collision, Edit};

use crate::store::sessions::SessionId;

/// How long after a warning an agent may retry the same change without being warned again, in ms.
const PASS_MS: u64 = 600_000;
/// The maximum number of collisions queued for one agent, or listed in one refusal.
pub(crate) const MOST_TOLD: usize = 16;

/// The warnings of each running agent.
#[derive(Debug, Default)]
pub(crate) struct CollisionWarnings(BTreeMap<SessionId, AgentCollisionState>);

#[derive(Debug, Default)]
struct AgentCollisionState {
    /// The changes in its own worktree that the agent was warned about, and until when each may be
    /// repeated.
    passes: BTreeMap<Change, Mono>,
    /// The changes that the agent was warned about because of another worktree.
    elsewhere: BTreeSet<Change>,
    untold: Vec<Collision>,
}

impl CollisionWarnings {
    /// Whether a session must be warned that a change collides with an edit.
    pub(crate) fn needs_warning(
        &self,
        session: SessionId,
        change: &Change,
        edit: &Edit,
        now: Mono,
    ) -> bool {
        self.0.get(&session).is_none_or(|warned| {
            if edit.file.worktree == change.worktree {
                warned.passes.get(change).is_none_or(|until| *until <= now)
            } else {
                !warned.elsewhere.contains(change)
            }
        })
    }

    /// Records that a session was warned about a change.
    pub(crate) fn record_warning(
        &mut self,
        session: SessionId,
        change: &Change,
        edit: &Edit,
        now: Mono,
    ) {
        let session_warnings = self.0.entry(session).or_default();
        // Clear the sets when they are full. At worst, each warning is then repeated once.
        if session_warnings.passes.len() + session_warnings.elsewhere.len() >= 2 * MOST_EDITS {
            session_warnings.passes.clear();
            session_warnings.elsewhere.clear();
        }
        if edit.file.worktree == change.worktree {
            session_warnings.passes.insert(change.clone(), now.plus(PASS_MS));
        } else {
            session_warnings.elsewhere.insert(change.clone());
        }
    }

    /// Queues a collision for the session's next hook.
    pub(crate) fn queue(&mut self, session: SessionId, collision: Collision) {
        let queued_collisions = &mut self.0.entry(session).or_default().untold;
        if queued_collisions.len() < MOST_TOLD {
            queued_collisions.push(collision);
        }
    }

    pub(crate) fn take_queued(&mut self, session: SessionId) -> Vec<Collision> {
        self.0.get_mut(&session).map(|entry| std::mem::take(&mut entry.untold)).unwrap_or_default()
    }

    pub(crate) fn remove_session(&mut self, session: SessionId) {
        self.0.remove(&session);
    }
}
