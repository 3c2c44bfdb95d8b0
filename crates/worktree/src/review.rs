//! Shows and removes a worker's work.
//! Spec: §11 "Workers"

use std::io;
use std::path::Path;

use crate::arrival::BranchTips;
use crate::checkout::Checkout;
use crate::git::Git;
use crate::snapshot::LeftOut;
use crate::target::Target;
use crate::{Claimed, Origin, Worktree, changes, progress, some_of, warnings};

/// The body of the commit message for files that the worker's keeper did not commit, because the keeper died or
/// the person edited them afterwards.
const LEFT_OVER: &str = "The files left in a worker's worktree.";
/// The command that prints a patch.
pub(crate) const PATCH: [&str; 6] = [
    "diff-tree",
    "--ignore-submodules=none",
    "--binary",
    "--find-renames",
    "--no-ext-diff",
    "--no-textconv",
];

/// A worker's changes, as git prints them.
#[derive(Debug)]
pub struct WorkDiff {
    /// The exact output, for files in any encoding.
    pub bytes: Vec<u8>,
    /// Terminal-safe sentences that name the content which a merge brings, and the output lacks.
    pub unshown: Vec<String>,
}

impl Worktree {
    /// Returns the patch that a merge would apply, even while the worker runs. Once its commits are
    /// merged, it is the patch of that merge.
    ///
    /// Errors: git's message.
    pub fn diff(&self, cwd: &Path) -> io::Result<WorkDiff> {
        let (git, [start, now]) = self.changes(cwd)?;
        let bytes = git.bytes(PATCH.into_iter().chain([&start, &now, "--"]), &[])?;
        Ok(WorkDiff { bytes, unshown: self.unshown(&git, &start, &now)? })
    }

    /// Returns the files of [`diff`](Self::diff), each with its number of changed lines.
    ///
    /// Errors: git's message.
    pub fn stat(&self, cwd: &Path, columns: usize) -> io::Result<WorkDiff> {
        let (git, [start, now]) = self.changes(cwd)?;
        let stat = format!("--stat={columns}");
        let diff = [
            "diff-tree",
            &stat,
            "--find-renames",
            "--ignore-submodules=none",
            "--no-textconv",
            &start,
            &now,
            "--",
        ];
        Ok(WorkDiff { bytes: git.bytes(diff, &[])?, unshown: self.unshown(&git, &start, &now)? })
    }

    /// Names what a merge would bring besides the difference between the commit `start` and the tree `now`.
    pub(crate) fn unshown(&self, git: &Git<'_>, start: &str, now: &str) -> io::Result<Vec<String>> {
        let head = self.head();
        let progress = self.recorded_progress().unwrap_or_default();
        let history = changes::of_commits(git, &progress.range(start, &head))?;
        warnings::unshown(git, &changes::between(git, start, now)?, &history)
    }

    /// Returns git in the target, and the commit and the tree between which the worker's changes lie.
    pub(crate) fn changes(&self, cwd: &Path) -> io::Result<(Git<'static>, [String; 2])> {
        let origin = self.origin()?;
        let now = match self.is_filled() {
            true => self.snapshot(&self.private_git(&origin, None)?, &origin)?.tree,
            false => self.head(),
        };
        // A partial clone may have to fetch, which only a trusted configuration may do.
        let target = Target::at(self.target(cwd), &self.all);
        let git = target.map_or_else(|_| self.target(cwd).git(), |target| target.git());
        let head = self.head();
        let tip = git.resolve(&head).unwrap_or(head);
        let progress = &origin.progress;
        let resolving =
            progress.resolving.clone().filter(|_| self.git_dir().join("MERGE_HEAD").exists());
        let start = resolving.or_else(|| origin.start(&self.target(cwd), &tip));
        let start = start.unwrap_or_else(|| progress.base.clone());

        let tree = |name: &str| git.resolve(&format!("{name}^{{tree}}"));
        let is_all_merged = start == tip && tree(&tip) == tree(&now);
        let earlier = progress.merges.last().map_or(&progress.base, |it| &it.base);
        let start = if is_all_merged { git.fork_point(earlier, &tip) } else { start };
        Ok((git, [start, now]))
    }

    /// Whether the worktree's branch has commits that are neither in one of the person's branches
    /// nor checked out in `cwd`, and whose merge would change something.
    #[must_use]
    pub fn has_unmerged_commits(&self, cwd: &Path) -> bool {
        let git = self.checkout.git();
        let own = Vec::from_iter(git.branch_of(&self.head()));
        self.origin().is_ok_and(|origin| !self.is_merged(&self.head(), &origin, &own, cwd))
    }

    /// Whether the worktree has files that differ from its last commit, or cannot be read.
    #[must_use]
    pub fn has_uncommitted_files(&self) -> bool {
        let is_same = |(git, [_, now]): (Git<'_>, [String; 2])| {
            git.run(["diff-tree", "--quiet", "--ignore-submodules=none", &self.head(), &now, "--"])
        };
        self.changes(&self.checkout.folder).and_then(is_same).is_err()
    }

    /// Removes its folder, and the branches that we created for it. Work counts as merged as for [`has_unmerged_commits`](Self::has_unmerged_commits).
    ///
    /// Errors: it is in use, locked or missing, or has unmerged work and `force` is false.
    pub fn remove(&self, cwd: &Path, force: bool) -> io::Result<()> {
        if force && !self.has_checkout() {
            drop(self.lock()?);
            return [&self.path, &self.records()]
                .into_iter()
                .try_for_each(|folder| crate::remove_folder(folder));
        }
        let finished = crate::landing::finish_interrupted(&self.all, &self.target(cwd));
        if !force {
            finished?;
        }
        let mut claimed = self.claim()?;
        self.check_removable()?;
        let outside = if force { Vec::new() } else { claimed.commit_left_over()?.changes };
        if !outside.is_empty() {
            return Err(io::Error::other(format!(
                "no branch holds the changes to {}; copy them from {}",
                some_of(&outside),
                self.path.display()
            )));
        }
        let git = self.checkout.git();
        let ours = claimed.deletable_branches(&git);
        let current = git.branch_of(&self.head()).filter(|it| claimed.owns(it));
        let branches = Vec::from_iter(ours.iter().cloned().chain(current));
        let is_unmerged = |branch: &&String| {
            !self.is_merged(&format!("refs/heads/{branch}"), &claimed.origin, &branches, cwd)
        };
        if let Some(branch) = branches.iter().filter(|_| !force).find(is_unmerged) {
            let is_current = git.branch_of(&self.head()).as_ref() == Some(branch);
            let how = if is_current { "" } else { ", and only `git merge` can merge it" };
            return Err(io::Error::other(format!("the branch {branch} is not merged{how}")));
        }
        // Windows cannot delete the lock's file while it is open.
        drop(claimed);
        self.delete(&ours)
    }

    /// Refuses a worktree that the person has locked, or may have moved without git.
    pub(crate) fn check_removable(&self) -> io::Result<()> {
        let has = |name| self.git_dir().join(name).exists();
        // Git itself locks a worktree while it adds it, which is before we write the origin.
        if has("locked") && self.is_marked() {
            return Err(io::Error::other("it is locked; run `git worktree unlock` first"));
        }
        if has("index") && !self.path.exists() {
            return Err(io::Error::other(format!(
                "its folder is missing; if you moved it, run `git worktree repair` there, or else `git worktree prune` and `git branch -D {}`",
                self.own_branch()
            )));
        }
        Ok(())
    }

    /// Returns the checkout of this repository that `cwd` is in, unless that is this worktree.
    pub(crate) fn target(&self, cwd: &Path) -> Checkout {
        let other = match self.all.containing(cwd) {
            Some(worktree) => Some(worktree.as_checkout()),
            None if crate::is_among_worktrees(cwd) => None,
            None => Checkout::containing(cwd),
        };
        let is_target =
            |other: &Checkout| other.common == self.checkout.common && other.folder != self.path;
        other.filter(is_target).unwrap_or_else(|| self.checkout.clone())
    }

    fn is_merged(&self, reference: &str, origin: &Origin, own: &[String], cwd: &Path) -> bool {
        let checkout = self.target(cwd);
        let git = checkout.git();
        let Some(tip) = git.resolve(reference) else { return false };
        let changes_nothing = || {
            let start = origin.start(&checkout, &tip);
            start.is_some_and(|start| {
                changes::between(&git, &start, &tip).is_ok_and(|changes| changes.is_empty())
            })
        };
        git.is_ancestor(&tip, &origin.progress.base)
            || (!origin.progress.merges.is_empty() && git.is_ancestor(&tip, &self.merged_tip()))
            || progress::is_on_a_branch(&checkout, &tip, own)
            || changes_nothing()
            || self.has_arrived(origin, &tip, own, &BranchTips::of(&checkout))
    }
}

impl Claimed {
    /// Lists the worktree's first branch, and the recorded ones that nobody has moved since.
    pub(crate) fn deletable_branches(&self, git: &Git<'_>) -> Vec<String> {
        let tip = |name: &str| git.resolve(&format!("refs/heads/{name}"));
        let mut created = self.worktree.created_branches();
        created.retain(|name, recorded| self.owns(name) && tip(name).as_ref() == Some(recorded));
        let first = Some(self.worktree.own_branch()).filter(|name| tip(name).is_some());
        first.into_iter().chain(created.into_keys()).collect()
    }

    pub(crate) fn commit_left_over(&mut self) -> io::Result<LeftOut> {
        match self.worktree.is_filled() {
            true => self.commit(None, None, LEFT_OVER),
            false => Ok(LeftOut::default()),
        }
    }
}
