//! Keeps the commits that a worker has pulled from a remote out of its work.
//! Spec: §11 "Workers"

use std::io;

use crate::git::checkout::GitCheckout;
use crate::git::trial_merge;
use crate::{Worktree, WorktreeOrigin};

/// A fixed author and time, so that the same two commits always give the same merge.
const FIXED_IDENTITY: [(&str, &str); 6] = [
    ("GIT_AUTHOR_NAME", "messaging"),
    ("GIT_AUTHOR_EMAIL", "worker@messaging.invalid"),
    ("GIT_AUTHOR_DATE", "@0 +0000"),
    ("GIT_COMMITTER_NAME", "messaging"),
    ("GIT_COMMITTER_EMAIL", "worker@messaging.invalid"),
    ("GIT_COMMITTER_DATE", "@0 +0000"),
];

impl Worktree {
    /// Returns the commit after which the history of `tip` is neither the person's nor that of
    /// their branch at a remote. There is none for an unrelated history.
    pub(crate) fn work_start(
        &self,
        origin: &WorktreeOrigin,
        checkout: &GitCheckout,
        tip: &str,
    ) -> Option<String> {
        let start = origin.start_commit(checkout, tip)?;
        let Some(branch) = &origin.branch else { return Some(start) };
        let pattern = format!("refs/remotes/*/{branch}");
        let list_args = ["for-each-ref", "--format=%(objectname)", "--no-merged", &start, &pattern];
        let remote_tips = checkout.git().run(list_args).unwrap_or_default();

        let pulled = self.pulled_commit(&start, tip, remote_tips.lines());
        pulled
            .and_then(|pulled| self.try_merge_commits(&start, &pulled).ok().flatten())
            .or(Some(start))
    }

    /// Does the same as [`work_start`](Self::work_start) for the remote's commit `base_tip`, from a known `start`.
    pub(crate) fn start_after(&self, start: &str, tip: &str, base_tip: &str) -> io::Result<String> {
        Ok(match self.pulled_commit(start, tip, [base_tip]) {
            // If the worker has resolved a conflict between the two, the person's side counts as work.
            Some(pulled) => self.try_merge_commits(start, &pulled)?.unwrap_or(pulled),
            None => start.to_owned(),
        })
    }

    /// Returns the newest commit of these remote branches that `tip` has and `start` lacks. There is
    /// none if they have all of `tip`, because that is work which has arrived.
    pub(crate) fn pulled_commit<'a>(
        &self,
        start: &str,
        tip: &'a str,
        remote_tips: impl IntoIterator<Item = &'a str>,
    ) -> Option<String> {
        let mut remote_tips = remote_tips.into_iter().peekable();
        remote_tips.peek()?;
        let git = self.checkout.git();
        let merge_base = git.run(["merge-base", tip].into_iter().chain(remote_tips)).ok()?;
        (merge_base != tip && !git.is_ancestor(&merge_base, start)).then_some(merge_base)
    }

    /// Returns a commit with the history and the files of both, unless they conflict.
    fn try_merge_commits(&self, start: &str, pulled: &str) -> io::Result<Option<String>> {
        let fork = self.checkout.git().fork_point(start, pulled);
        if fork == start {
            return Ok(Some(pulled.to_owned()));
        }

        let git = self
            .git_without_drivers(start)?
            .with_variable("GIT_OBJECT_DIRECTORY", self.checkout.common.join("objects"));
        let Ok(tree) = trial_merge::merge_trees(&git, &fork, start, pulled)? else {
            return Ok(None);
        };
        let git = FIXED_IDENTITY
            .into_iter()
            .fold(git, |git, (name, value)| git.with_variable(name, value));
        git.commit(&tree, &[start, pulled], "The start of a worker's work").map(Some)
    }
}
