//! Records the branch that was pushed for a worker's work, and its pull request.
//! Spec: §11 "Workers"

use std::collections::BTreeSet;
use std::io;

use serde::{Deserialize, Serialize};

use crate::Worktree;
use crate::git::GitRunner;
use crate::records::WorktreeRecordFile;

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
    /// The pull request, or the remote's link for opening one.
    pub url: Option<String>,
    /// Whether `gh` or `glab` has opened the request.
    pub opened: bool,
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

impl PushRecord {
    pub(crate) fn is_merged_up_to(&self, tip: &str) -> bool {
        self.merged.as_ref().is_some_and(|work| work.tip == tip)
    }

    /// Lists the forms that the work up to `tip` has at the remote, each as the commits before and after it.
    pub(crate) fn forms_of(&self, tip: &str, git: &GitRunner<'_>) -> Vec<[String; 2]> {
        let Some(work) = self.done.as_ref().filter(|work| work.tip == tip) else {
            return Vec::new();
        };
        let reviewed = self.fetched_tip(git);
        let reviewed = reviewed
            .filter(|latest| *latest != work.commit && git.is_ancestor(&work.commit, latest));
        [work.commit.clone()]
            .into_iter()
            .chain(reviewed)
            .map(|commit| [work.onto.clone(), commit])
            .collect()
    }

    fn fetched_tip(&self, git: &GitRunner<'_>) -> Option<String> {
        git.resolve(&format!("refs/remotes/{}/{}", self.remote, self.branch))
    }

    pub(crate) fn summary(&self) -> PushedBranch {
        let Self { remote, branch, base, url, is_opened, .. } = self.clone();
        PushedBranch { remote, branch, base, url, opened: is_opened }
    }
}

impl Worktree {
    /// Returns the branch that was pushed for it, and whether that has all its work and nothing is left to do.
    #[must_use]
    pub fn pushed_branch(&self) -> Option<(PushedBranch, bool)> {
        let record = self.push_record()?;
        let git = self.checkout.git();
        let done = record.done.as_ref()?;
        let is_on_branch = |latest: String| self.is_work_in([&done.onto, &done.commit], &latest);
        let is_current = !record.needs_opening
            && git.resolve(&self.head()).as_ref() == Some(&done.tip)
            && record.fetched_tip(&git).is_some_and(is_on_branch)
            && !self.has_uncommitted_files();
        Some((record.summary(), is_current))
    }

    /// Records that the pull request of its branch is open.
    ///
    /// Errors: the record cannot be written.
    pub fn record_pull_request(&self, url: &str) -> io::Result<()> {
        let record = self.push_record().ok_or(io::ErrorKind::NotFound)?;
        self.record_push(&PushRecord {
            url: Some(url.to_owned()),
            is_opened: true,
            needs_opening: false,
            ..record
        })
    }

    pub(crate) fn push_record(&self) -> Option<PushRecord> {
        self.read(WorktreeRecordFile::Pushed)
    }

    pub(crate) fn record_push(&self, record: &PushRecord) -> io::Result<()> {
        self.write(WorktreeRecordFile::Pushed, record)
    }
}
