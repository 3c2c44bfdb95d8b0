//! Remembers which warnings each agent has had, and which it has yet to be told, in memory only.
//! Spec: §11 "Collisions"

use std::collections::{BTreeMap, BTreeSet};

use messaging_core::time::Mono;
use messaging_ipc::params::activity::MOST_EDITS;
use messaging_ipc::shapes::{Change, Collision, Edit};

use crate::store::sessions::SessionId;

/// How long an agent may repeat a change after its warning.
const PASS_MS: u64 = 600_000;
/// The most collisions that wait for one agent, and that one refusal lists.
pub(crate) const MOST_TOLD: usize = 16;

/// The warnings of each running agent.
#[derive(Debug, Default)]
pub(crate) struct Warnings(BTreeMap<SessionId, Warned>);

#[derive(Debug, Default)]
struct Warned {
    /// The changes that it was warned about in its own worktree, and when each pass expires.
    passes: BTreeMap<Change, Mono>,
    /// The changes that it was told about because of another worktree.
    elsewhere: BTreeSet<Change>,
    untold: Vec<Collision>,
}

impl Warnings {
    /// Whether a session needs a warning that a change meets an edit.
    pub(crate) fn is_due(
        &self,
        session: SessionId,
        change: &Change,
        edit: &Edit,
        now: Mono,
    ) -> bool {
        self.0.get(&session).is_none_or(|warned| match edit.file.worktree == change.worktree {
            true => warned.passes.get(change).is_none_or(|until| *until <= now),
            false => !warned.elsewhere.contains(change),
        })
    }

    /// Records that warning.
    pub(crate) fn given(&mut self, session: SessionId, change: &Change, edit: &Edit, now: Mono) {
        let warned = self.0.entry(session).or_default();
        // Forgetting costs one repeated warning for each change.
        if warned.passes.len() + warned.elsewhere.len() >= 2 * MOST_EDITS {
            warned.passes.clear();
            warned.elsewhere.clear();
        }
        if edit.file.worktree == change.worktree {
            warned.passes.insert(change.clone(), now.plus(PASS_MS));
        } else {
            warned.elsewhere.insert(change.clone());
        }
    }

    /// Keeps a collision for the session's next hook.
    pub(crate) fn queue(&mut self, session: SessionId, collision: Collision) {
        let untold = &mut self.0.entry(session).or_default().untold;
        untold.extend((untold.len() < MOST_TOLD).then_some(collision));
    }

    pub(crate) fn take(&mut self, session: SessionId) -> Vec<Collision> {
        self.0.get_mut(&session).map(|it| std::mem::take(&mut it.untold)).unwrap_or_default()
    }

    pub(crate) fn forget(&mut self, session: SessionId) {
        self.0.remove(&session);
    }
}
