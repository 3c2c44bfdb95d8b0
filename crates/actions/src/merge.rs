//! Merges a worker's work, for every view: a plan with its question, and a run once it is answered.
//! Spec: §11 "Workers"

use std::path::{Path, PathBuf};

use messaging_worker::{MergeError, MergeOptions, MergeOutcome, MergePlan, Worktree};

/// What becomes of the worktree after the merge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AfterMerge {
    KeepWorktree,
    RemoveWorktree,
}

/// A merge that applies, and waits for the person's answer.
pub struct PendingMerge {
    pub plan: MergePlan,
    worktree: Worktree,
    here: PathBuf,
    after: AfterMerge,
}

impl PendingMerge {
    /// Plans a merge into the checkout that `here` is in. Errors: as [`Worktree::plan_merge`].
    pub fn plan(
        worktree: &Worktree,
        here: &Path,
        options: MergeOptions,
        after: AfterMerge,
    ) -> Result<Self, MergeError> {
        let plan = worktree.plan_merge(here, options)?;
        Ok(Self { plan, worktree: worktree.clone(), here: here.to_owned(), after })
    }

    /// Returns the changed scripts, if there are any. Only an answer in a terminal confirms them.
    #[must_use]
    pub fn needs_terminal(&self) -> Option<String> {
        (!self.plan.changed_scripts.is_empty()).then(|| self.plan.changed_scripts.join(", "))
    }

    /// Whether the person has nothing to confirm: no program runs, and there is no warning.
    #[must_use]
    pub fn is_routine(&self) -> bool {
        self.plan.hooks.is_empty() && self.plan.commands.is_empty() && self.plan.warnings.is_empty()
    }

    #[must_use]
    pub fn question(&self) -> String {
        match self.after {
            AfterMerge::KeepWorktree => self.plan.question(),
            AfterMerge::RemoveWorktree => format!(
                "{} Its worktree is then removed, with its ignored files.",
                self.plan.question()
            ),
        }
    }

    /// Merges, and also returns a note on the worktree's removal. Errors: as [`MergePlan::run`].
    pub fn run(self, is_confirmed: bool) -> Result<(MergeOutcome, Option<String>), MergeError> {
        let merged = self.plan.run(is_confirmed)?;
        if self.after == AfterMerge::KeepWorktree {
            return Ok((merged, None));
        }

        let removed = self.worktree.remove(&self.here, false);
        Ok((merged, removed.unwrap_or_else(|why| Some(format!("The worktree was kept: {why}.")))))
    }
}
