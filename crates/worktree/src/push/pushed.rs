//! Records the branch that was pushed for a worker's work, and its pull request.
//! Spec: §11 "Workers"

use std::collections::BTreeSet;
use std::io;

use serde::{Deserialize, Serialize};

use crate::git::{GitRunner, trial_merge};
use crate::records::WorktreeRecordFile;
use crate::{RepositoryCache, Worktree};

/// A branch that we have created at a remote.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PushedBranch {
    /// The remote's name.
    pub remote: String,
    /// The branch's name there.
    pub branch: String,
    /// The branch that the work is meant for.
    pub base: String,
    /// The remote that has that branch, if it is another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub base_remote: Option<String>,
    /// The pull request, or the remote's link for opening one.
    pub url: Option<String>,
    /// Whether `gh` or `glab` has opened the request.
    pub opened: bool,
}

/// A pushed branch, as of the last fetch.
#[derive(Clone, Debug)]
pub struct PushedBranchState {
    /// The branch.
    pub branch: PushedBranch,
    /// Whether it has all the work, and no request remains to be opened.
    pub is_current: bool,
    /// Whether it is current, and conflicts with its base.
    pub has_conflict: bool,
}

/// The last comparison of a pushed branch with the remote's, which `status` would otherwise repeat.
#[derive(Serialize, Deserialize)]
struct RemoteComparison {
    /// The pushed commit, and the fetched ones of the branch and of its base.
    commits: [String; 3],
    has_work: bool,
    has_conflict: bool,
}

/// What a push has brought to the branch.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct PushedWork {
    /// The commit after which the history was the worker's.
    pub(crate) start: String,
    /// The worker's commit.
    pub(crate) tip: String,
    /// The commit of the base branch that the work was put on.
    pub(crate) onto: String,
    /// The tree of the work on `onto`, without the changes of hooks and reviewers.
    pub(crate) tree: String,
    /// The commit that was pushed.
    pub(crate) commit: String,
    /// The files that others have changed on the branch.
    pub(crate) foreign: BTreeSet<String>,
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct PushRecord {
    pub(crate) remote: String,
    pub(crate) branch: String,
    pub(crate) base: String,
    #[serde(default)]
    pub(crate) base_remote: Option<String>,
    pub(crate) url: Option<String>,
    pub(crate) is_opened: bool,
    /// Whether the request has still to be opened, so that the work waits for the person.
    pub(crate) needs_opening: bool,
    pub(crate) done: Option<PushedWork>,
    /// A push whose outcome is unknown. It is recorded first, so that a repeat knows the branch as ours.
    pub(crate) attempted: Option<PushedWork>,
    /// The work of the last request that was merged.
    pub(crate) merged: Option<PushedWork>,
}

impl PushedWork {
    /// Returns the commit of the pushed branch that the worker's `tip` has pulled since this push.
    pub(crate) fn pulled_commit(
        &self,
        git: &GitRunner<'_>,
        tip: &str,
        branch_tip: &str,
    ) -> Option<String> {
        let merge_base = git.run(["merge-base", tip, branch_tip]).ok()?;
        git.is_ancestor(&self.commit, &merge_base).then_some(merge_base)
    }
}

impl PushRecord {
    pub(crate) fn is_merged_up_to(&self, tip: &str) -> bool {
        self.merged.as_ref().is_some_and(|work| work.tip == tip)
    }

    /// Lists the forms that the work up to `tip` has at the remote, each as the commits before and after it.
    pub(crate) fn remote_work_ranges(&self, tip: &str, git: &GitRunner<'_>) -> Vec<[String; 2]> {
        let Some(work) = self.done.as_ref().filter(|work| work.tip == tip) else {
            return Vec::new();
        };
        let reviewed = self.fetched_tip(git);
        let reviewed_commit = reviewed
            .filter(|latest| *latest != work.commit && git.is_ancestor(&work.commit, latest));
        [work.commit.clone()]
            .into_iter()
            .chain(reviewed_commit)
            .map(|commit| [work.onto.clone(), commit])
            .collect()
    }

    fn fetched_tip(&self, git: &GitRunner<'_>) -> Option<String> {
        git.resolve(&self.tracking_reference())
    }

    pub(crate) fn tracking_reference(&self) -> String {
        format!("refs/remotes/{}/{}", self.remote, self.branch)
    }

    pub(crate) fn summary(&self) -> PushedBranch {
        let Self { remote, branch, base, base_remote, url, is_opened, .. } = self.clone();
        PushedBranch { remote, branch, base, base_remote, url, opened: is_opened }
    }
}

impl Worktree {
    /// Returns the branch that was pushed for it.
    #[must_use]
    pub fn pushed_branch(&self) -> Option<PushedBranch> {
        self.push_record().filter(|record| record.done.is_some()).map(|record| record.summary())
    }

    /// Returns that branch with its state. It looks for edits only in the work's own files.
    pub fn pushed_state(&self, cache: &mut RepositoryCache) -> Option<PushedBranchState> {
        let record = self.push_record()?;
        let last_push = record.done.as_ref()?;
        let is_unchanged = !record.needs_opening
            && self.branch_and_tip(cache).is_some_and(|(_, tip)| tip == last_push.tip)
            && !self.has_edited_work(&last_push.tip);

        let compared =
            is_unchanged.then(|| self.compare_with_remote(&record, last_push, cache)).flatten();
        let current_comparison = compared.filter(|compared| compared.has_work);
        Some(PushedBranchState {
            branch: record.summary(),
            is_current: current_comparison.is_some(),
            has_conflict: current_comparison.is_some_and(|compared| compared.has_conflict),
        })
    }

    fn compare_with_remote(
        &self,
        record: &PushRecord,
        done: &PushedWork,
        cache: &mut RepositoryCache,
    ) -> Option<RemoteComparison> {
        let branches = cache.branches(&self.checkout);
        let base_remote = record.base_remote.as_ref().unwrap_or(&record.remote);
        let remote_tip = branches.commit_of(&record.tracking_reference())?;
        let base = branches.commit_of(&format!("refs/remotes/{base_remote}/{}", record.base));
        let base = base.unwrap_or(&done.onto);
        let commits = [&done.commit, remote_tip, base].map(String::clone);
        let last = self.read::<RemoteComparison>(WorktreeRecordFile::Request);
        if let Some(last) = last.filter(|last| last.commits == commits) {
            return Some(last);
        }

        let conflicts = self.conflicts_with_base(remote_tip, remote_tip, base);
        let comparison = RemoteComparison {
            has_work: self.is_work_in([&done.onto, &done.commit], remote_tip),
            has_conflict: conflicts.as_ref().is_ok_and(|names| !names.is_empty()),
            commits,
        };
        if conflicts.is_ok() {
            // Without the record the next list only takes longer.
            let _ = self.write(WorktreeRecordFile::Request, &comparison);
        }
        Some(comparison)
    }

    /// Lists the files in which `tree`, with the history of `commit`, conflicts with the base. Like
    /// a forge, it uses no merge driver.
    pub(crate) fn conflicts_with_base(
        &self,
        commit: &str,
        tree: &str,
        base_tip: &str,
    ) -> io::Result<Vec<String>> {
        let fork = self.checkout.git().fork_point(base_tip, commit);
        if fork == base_tip {
            return Ok(Vec::new());
        }
        let merge_result =
            trial_merge::merge_trees(&self.git_without_drivers(commit)?, &fork, base_tip, tree)?;
        Ok(merge_result.err().unwrap_or_default())
    }

    /// Records that the pull request of its branch is open.
    ///
    /// Errors: the record cannot be written.
    pub fn record_pull_request(&self, url: &str) -> io::Result<()> {
        let record = self.push_record().ok_or_else(|| {
            io::Error::new(io::ErrorKind::NotFound, "the record of the push is missing or damaged")
        })?;
        self.record_push(&PushRecord {
            url: Some(url.to_owned()),
            is_opened: true,
            needs_opening: false,
            ..record
        })?;
        self.remove_record(WorktreeRecordFile::Description)
    }

    pub(crate) fn push_record(&self) -> Option<PushRecord> {
        self.read(WorktreeRecordFile::Pushed)
    }

    pub(crate) fn record_push(&self, record: &PushRecord) -> io::Result<()> {
        self.write(WorktreeRecordFile::Pushed, record)
    }
}
