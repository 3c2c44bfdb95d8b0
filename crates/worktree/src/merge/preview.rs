//! Reads a worker's changes together with the ids that identify them.
//! Spec: §11 "The phone page"

use std::io;

use serde::{Deserialize, Serialize};

use crate::merge::review::COMPARE;
use crate::{WorkDiff, Worktree};

/// Identifies a worker's changes, and the branch that would take them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WorkerChangesRevision {
    /// The worker's last commit.
    pub commit: String,
    /// The commit and the tree that are compared. The tree includes uncommitted files.
    pub range: [String; 2],
    /// The branch of the person's checkout, if it is on one.
    pub into: Option<String>,
}

impl Worktree {
    /// Returns the current revision, and its patch without the contents of binary files.
    ///
    /// Errors: git's message.
    pub fn preview(&self) -> io::Result<(WorkerChangesRevision, WorkDiff)> {
        let (git, range) = self.diff_range(&self.checkout.folder)?;
        let commit = self.checkout.git().run(["rev-parse", "--verify", &self.head_reference()])?;
        let target_branch = git.branch_of("HEAD");

        let [start, now] = &range;
        let git = git.with_setting("core.quotePath", "false");
        let bytes =
            git.run_for_bytes(COMPARE.into_iter().chain(["--patch", start, now, "--"]), &[])?;
        let changes_outside_diff = self.changes_outside_diff(&git, start, now)?;
        Ok((
            WorkerChangesRevision { commit, range, into: target_branch },
            WorkDiff { bytes, unshown: changes_outside_diff },
        ))
    }
}
