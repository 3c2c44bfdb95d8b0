//! Keeps work that builds on another worker's from landing without it.
//! Spec: §11 "Workers"
//!
//! A merge takes only a worker's own commits. The other work arrives under new ids, and perhaps
//! changed by hooks or later runs, so its worktree tells us each form that it takes.

use std::io;

use serde::{Deserialize, Serialize};

use crate::git::changes;
use crate::merge::warnings;
use crate::records::WorktreeRecordFile;
use crate::{BRANCH_PREFIX, LockedWorktree, MergePlan, Worktree};

/// Unmerged work of another worktree, which this one started with.
#[derive(Clone, Serialize, Deserialize)]
struct PrerequisiteWork {
    /// The other worktree's name.
    worktree: String,
    /// Its last commit that we have.
    shared: String,
    /// Each form of the work, as the commits before and after it. The first is ours.
    forms: Vec<[String; 2]>,
}

impl Worktree {
    /// Records the unmerged work in a commit that becomes this worktree's base. `snapshot_of` is the
    /// worktree whose uncommitted files that commit has.
    pub(crate) fn record_prerequisites(
        &self,
        commit: &str,
        snapshot_of: Option<&Self>,
    ) -> io::Result<()> {
        let mut prerequisites = self.prerequisites();
        prerequisites.extend(self.unmerged_work_in(commit, snapshot_of));
        self.write(WorktreeRecordFile::Prerequisites, &prerequisites)
    }

    /// Tells the worktrees that build on the work up to `tip` that it now has another form too.
    pub(crate) fn update_dependents(&self, tip: &str, form: [&str; 2]) -> io::Result<()> {
        let git = self.checkout.git();
        let is_ours = |work: &&mut PrerequisiteWork| {
            work.worktree == self.id && git.is_ancestor(&work.shared, tip)
        };
        for other in self.all.all_of_checkout(&self.checkout.folder) {
            let mut prerequisites = other.prerequisites();
            let updates = prerequisites
                .iter_mut()
                .filter(is_ours)
                .map(|work| work.forms.push(form.map(str::to_owned)));
            if updates.count() > 0 {
                other.write(WorktreeRecordFile::Prerequisites, &prerequisites)?;
            }
        }
        Ok(())
    }

    /// Says which worktrees build on its work, if any do.
    #[must_use]
    pub fn dependents_warning(&self) -> Option<String> {
        let mut nearby_worktrees = self.all.all_of_checkout(&self.checkout.folder);
        nearby_worktrees
            .retain(|other| other.prerequisites().iter().any(|work| work.worktree == self.id));
        let names = nearby_worktrees.into_iter().map(|other| other.name()).collect();
        warnings::sentence_with_names(
            "These build on its work, and cannot be merged without it:",
            &names,
        )
    }

    fn prerequisites(&self) -> Vec<PrerequisiteWork> {
        self.read(WorktreeRecordFile::Prerequisites).unwrap_or_default()
    }

    fn unmerged_work_in(&self, commit: &str, snapshot_of: Option<&Self>) -> Vec<PrerequisiteWork> {
        let git = self.checkout.git();
        if self.checkout.head_if_persistent().is_some_and(|head| git.is_ancestor(commit, head)) {
            return Vec::new();
        }

        let own_work = |other: &Self| {
            let tip = git.resolve(&other.head_reference())?;
            let start = other.origin().ok()?.start_commit(&self.checkout, &tip)?;
            let merge_base = git.run(["merge-base", commit, &tip]).ok()?;
            let end = if snapshot_of == Some(other) { commit } else { &merge_base }.to_owned();
            let has_changes =
                || !changes::between(&git, &start, &end).is_ok_and(|found| found.is_empty());
            let is_work = git.is_ancestor(&start, &end) && has_changes();
            is_work.then(|| PrerequisiteWork {
                worktree: other.id.clone(),
                shared: merge_base,
                forms: vec![[start, end]],
            })
        };
        let pushed_work = |other: &Self| {
            let last_push = other.push_record()?.done?;
            let end = git
                .run(["merge-base", commit, &last_push.commit])
                .ok()
                .filter(|end| !git.is_ancestor(end, &last_push.onto))?;
            Some(PrerequisiteWork {
                worktree: other.id.clone(),
                shared: last_push.tip,
                forms: vec![[last_push.onto, end]],
            })
        };
        let is_inherited = |work: &PrerequisiteWork| {
            work.worktree != self.id
                && work.forms.first().is_some_and(|[_, end]| git.is_ancestor(end, commit))
        };

        let mut nearby_worktrees = self.all.all_of_checkout(&self.checkout.folder);
        nearby_worktrees.retain(|other| other != self);
        let inherited_work =
            nearby_worktrees.iter().flat_map(Self::prerequisites).filter(is_inherited);
        inherited_work
            .chain(
                nearby_worktrees
                    .iter()
                    .filter_map(|other| own_work(other).or_else(|| pushed_work(other))),
            )
            .collect()
    }
}

impl MergePlan {
    /// Warns if the work was written on the person's commits, which `onto` lacks.
    pub(crate) fn warn_of_missing_start(&mut self, onto: &str) {
        let LockedWorktree { worktree, origin, .. } = &self.claimed;
        let git = self.target.git();
        let start = origin.start_commit(&self.target.checkout, &self.tip).unwrap_or_default();
        if worktree.prerequisites().is_empty()
            && !worktree.is_work_in([&git.fork_point(&start, onto), &start], onto)
        {
            self.warnings.push(
                "The work was written on commits that its destination lacks, and they are not \
                 included."
                    .to_owned(),
            );
        }
    }

    /// Errors: the work builds on another worker's, which the commit `ours` lacks.
    pub(crate) fn require_prerequisites(&self, ours: &str) -> io::Result<()> {
        let worktree = &self.claimed.worktree;
        let origin = &self.claimed.origin;
        if self.start == self.tip {
            return Ok(());
        }
        let mut prerequisites = worktree.prerequisites();
        // Earlier versions kept no record.
        if prerequisites.is_empty()
            && origin.branch.as_ref().is_some_and(|branch| branch.starts_with(BRANCH_PREFIX))
        {
            prerequisites = worktree.unmerged_work_in(&origin.base, None);
        }

        let is_missing = |work: &PrerequisiteWork| {
            self.target.checkout.folder != worktree.path.with_file_name(&work.worktree)
                && !work
                    .forms
                    .iter()
                    .any(|[before, after]| worktree.is_work_in([before, after], ours))
        };
        let Some(PrerequisiteWork { worktree: other, .. }) =
            prerequisites.into_iter().find(is_missing)
        else {
            return Ok(());
        };
        let near = worktree.all.all_of_checkout(&worktree.checkout.folder);
        let prerequisite_worktree = near.iter().find(|near| near.id == other);
        let prerequisite_name = prerequisite_worktree.map_or(other, Worktree::name);
        let remedy = match prerequisite_worktree {
            Some(_) => format!("merge {prerequisite_name} first"),
            None => format!(
                "its worktree is gone, and `git merge {}` takes the work of both",
                self.branch
            ),
        };
        Err(io::Error::other(format!(
            "its work builds on the unmerged work of {prerequisite_name}; {remedy}"
        )))
    }
}
