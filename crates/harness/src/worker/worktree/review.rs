//! Shows, merges and removes a worker's work.
//! Spec: §11 "Workers"

use std::io;
use std::path::{Path, PathBuf};

use serde::Serialize;

use super::commit::LeftOut;
use super::{BRANCH_PREFIX, Claimed, Worktree, conflicts, links, some_of};
use crate::git::Git;

/// The commit message for files that the worker's keeper did not commit, because the keeper died or
/// the person edited them afterwards.
const LEFT_OVER: &str = "Commit the files left in a worker's worktree";
/// The command that prints a patch.
pub(super) const PATCH: [&str; 5] =
    ["diff-tree", "--binary", "--find-renames", "--no-ext-diff", "--no-textconv"];

/// The outcome of a merge.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Merged {
    /// The worker's branch.
    pub branch: String,
    /// The branch that it was merged into.
    pub into: String,
    /// The checkout of that branch.
    pub folder: PathBuf,
    /// The number of the worker's commits that were new to the target branch.
    pub commits: u64,
    /// The changed paths that could not be committed, and so were not merged.
    pub outside: Vec<String>,
}

impl Worktree {
    /// Returns the patch that [`merge`](Self::merge) would apply, even while the worker runs. Once
    /// its commits are merged, the patch is relative to the worktree's base commit.
    ///
    /// Errors: git's message.
    pub fn diff(&self, cwd: &Path) -> io::Result<String> {
        Ok(String::from_utf8_lossy(&self.patch(cwd)?).into_owned())
    }

    /// Returns [`diff`](Self::diff) as exact bytes, for files in any encoding.
    ///
    /// Errors: git's message.
    pub fn patch(&self, cwd: &Path) -> io::Result<Vec<u8>> {
        let (git, [start, now]) = self.changes(cwd)?;
        git.bytes(PATCH.into_iter().chain([&start, &now, "--"]), &[])
    }

    /// Returns git in the target, and the commit and the tree between which the worker's changes lie.
    pub(super) fn changes(&self, cwd: &Path) -> io::Result<(Git<'static>, [String; 2])> {
        let origin = self.origin()?;
        let now = match self.is_filled() {
            true => self.snapshot(&self.git(&origin, None)?, &origin)?.tree,
            false => self.head(),
        };
        let git = Git::at(&self.target(cwd));
        let head = self.head();
        let tip = git.resolve(&head).unwrap_or(head);
        let start = self.foreign_start(&git, &tip, &origin.base);
        let start = start.unwrap_or_else(|| git.fork_point("HEAD", &tip));

        let tree = |name: &str| git.resolve(&format!("{name}^{{tree}}"));
        let is_all_merged = start == tip && tree(&tip) == tree(&now);
        let start = if is_all_merged { git.fork_point(&origin.base, &tip) } else { start };
        Ok((git, [start, now]))
    }

    /// Whether the worktree's branch has commits that are neither in one of the person's branches
    /// nor checked out in `cwd`.
    #[must_use]
    pub fn has_unmerged_commits(&self, cwd: &Path) -> bool {
        let git = Git::at(&self.checkout);
        let own = Vec::from_iter(git.branch_of(&self.head()));
        self.origin().is_ok_and(|origin| !self.is_merged(&self.head(), &origin.base, &own, cwd))
    }

    /// Merges the worktree's work into the checkout that `cwd` is in, or else into the checkout
    /// that contains the worktree.
    ///
    /// The worker's changes become one commit if the target lacks the commit that it started from, or
    /// if its history has conflict markers or a link that was left out.
    ///
    /// Errors: a conflict, new conflict markers, or uncommitted work that would be overwritten. The
    /// checkout is unchanged on error.
    pub fn merge(&self, cwd: &Path) -> io::Result<Merged> {
        let claimed = self.claim()?;
        let outside = claimed.commit_left_over()?.all();
        let folder = self.target(cwd);
        let git = Git::at(&folder);
        let refuse = |why: String| io::Error::other(format!("{why}; nothing was changed"));
        let into = git
            .branch_of("HEAD")
            .ok_or_else(|| refuse(format!("{} is not on a branch", folder.display())))?;
        let branch = git.branch_of(&self.head()).unwrap_or_else(|| self.own_branch());

        let ours = git.run(["rev-parse", "--verify", "HEAD"])?;
        let theirs = git.run(["rev-parse", "--verify", &self.head()])?;
        let start = self.foreign_start(&git, &theirs, &claimed.origin.base);
        let known = start.clone().unwrap_or_else(|| ours.clone());
        let range = [theirs.as_str(), "--not", &ours, &known, "--"];
        let commits =
            git.run(["rev-list", "--count"].into_iter().chain(range))?.parse().unwrap_or(0);
        if commits == 0 {
            return Ok(Merged { branch, into, folder, commits, outside });
        }

        let (resolve, start) = match start {
            Some(start) => (format!("git rebase --onto {into} {start:.12}"), Some(start)),
            None => {
                let is_unfit = links::is_in_history(&git, &range, &theirs)?
                    || conflicts::is_in_history(&git, &range)?;
                (format!("git merge {into}"), is_unfit.then(|| git.fork_point(&ours, &theirs)))
            }
        };

        // Build the new commit without touching the checkout, which then only fast-forwards.
        let merged = match &start {
            Some(start) => copy(&git, start, [&ours, &theirs], &resolve),
            None if git.is_ancestor(&ours, &theirs) => Ok(theirs.clone()),
            None => merged_tree(&git, [&ours, &theirs], &resolve).and_then(|tree| {
                git.commit(&tree, &[&ours, &theirs], &format!("Merge branch '{branch}'"))
            }),
        };
        let merged = merged.map_err(|why| refuse(format!("{branch} {why}")))?;
        let marked = conflicts::with_added_markers(&git, &ours, &merged)?;
        if !marked.is_empty() {
            return Err(refuse(format!("{branch} has conflict markers in {}", some_of(&marked))));
        }

        let forward =
            ["merge", "--ff-only", "--quiet", "--no-autostash", "--no-overwrite-ignore", &merged];
        let git = git.with_setting(&format!("branch.{into}.mergeOptions"), "");
        git.run(forward).map_err(|error| in_the_way(&error.to_string()).map_or(error, refuse))?;
        if start.is_some() {
            git.run(["update-ref", "--no-deref", &self.copied(), &theirs])?;
        }
        Ok(Merged { branch, into, folder, commits, outside })
    }

    /// Returns the commit after which the history of `tip` is the worker's own, if `HEAD` lacks that
    /// commit. It does when the person has amended it or changed their branch.
    fn foreign_start(&self, git: &Git<'_>, tip: &str, base: &str) -> Option<String> {
        let copied = git.resolve(&self.copied());
        let find = ["merge-base", "--all", tip, "HEAD", base].into_iter().chain(copied.as_deref());
        git.run(find).ok()?.lines().find(|it| !git.is_ancestor(it, "HEAD")).map(str::to_owned)
    }

    /// Removes its folder, and the branches that we created for it. Work counts as merged as for [`has_unmerged_commits`](Self::has_unmerged_commits).
    ///
    /// Errors: it is in use, locked or missing, or has unmerged work and `force` is false.
    pub fn remove(&self, cwd: &Path, force: bool) -> io::Result<()> {
        let claimed = self.claim()?;
        self.check_removable()?;
        let outside = if force { Vec::new() } else { claimed.commit_left_over()?.changes };
        if !outside.is_empty() {
            return Err(io::Error::other(format!(
                "no branch holds the changes to {}; copy them from {}",
                some_of(&outside),
                self.path.display()
            )));
        }
        let git = Git::at(&self.checkout);
        let ours = claimed.deletable_branches(&git);
        let current = git.branch_of(&self.head()).filter(|it| claimed.owns(it));
        let branches = Vec::from_iter(ours.iter().cloned().chain(current));
        let is_unmerged = |branch: &&String| {
            !self.is_merged(&format!("refs/heads/{branch}"), &claimed.origin.base, &branches, cwd)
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
    fn check_removable(&self) -> io::Result<()> {
        let has = |name| self.git_dir().join(name).exists();
        // Git itself locks a worktree while it adds it, which is before we write the origin.
        if has("locked") && self.origin_file().exists() {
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
    fn target(&self, cwd: &Path) -> PathBuf {
        let git = Git::at(cwd);
        let is_same = git.path("--git-common-dir").is_ok_and(|common| common == self.common);
        let top = git.path("--show-toplevel").ok().filter(|top| is_same && *top != self.path);
        top.unwrap_or_else(|| self.checkout.clone())
    }

    fn is_merged(&self, reference: &str, base: &str, own: &[String], cwd: &Path) -> bool {
        let git = Git::at(&self.target(cwd));
        let Some(tip) = git.resolve(reference) else { return false };
        let is_persons =
            |branch: &str| !branch.starts_with(BRANCH_PREFIX) && !own.iter().any(|it| it == branch);
        let holders = || {
            git.run([
                "for-each-ref",
                "--format=%(refname:lstrip=2)",
                "--contains",
                &tip,
                "refs/heads",
            ])
        };
        tip == base
            || git.is_ancestor(&tip, "HEAD")
            || git.is_ancestor(&tip, &self.copied())
            || holders().is_ok_and(|it| it.lines().any(is_persons))
    }
}

impl Claimed {
    /// Lists the worktree's first branch, and the recorded ones that nobody has moved since.
    fn deletable_branches(&self, git: &Git<'_>) -> Vec<String> {
        let tip = |name: &str| git.resolve(&format!("refs/heads/{name}"));
        let mut created = self.worktree.created_branches();
        created.retain(|name, recorded| self.owns(name) && tip(name).as_ref() == Some(recorded));
        let first = Some(self.worktree.own_branch()).filter(|name| tip(name).is_some());
        first.into_iter().chain(created.into_keys()).collect()
    }

    fn commit_left_over(&self) -> io::Result<LeftOut> {
        match self.worktree.is_filled() {
            true => self.commit(&self.worktree.git(&self.origin, None)?, LEFT_OVER),
            false => Ok(LeftOut::default()),
        }
    }
}

/// Makes a commit on `ours` with the changes from `start` to `theirs`, and their messages.
fn copy(
    git: &Git<'_>,
    start: &str,
    [ours, theirs]: [&str; 2],
    resolve: &str,
) -> io::Result<String> {
    // Before git 2.40, `merge-tree` can be given a base only as the parent of both sides.
    let on_start = |commit: &str| git.commit(&format!("{commit}^{{tree}}"), &[start], commit);
    let tree = merged_tree(git, [&on_start(ours)?, &on_start(theirs)?], resolve)?;
    if git.resolve(&format!("{ours}^{{tree}}")).as_ref() == Some(&tree) {
        return Ok(ours.to_owned());
    }

    let subjects =
        ["rev-list", "--reverse", "--no-commit-header", "--format=%s%n", "--max-count=100"];
    let message = git.run(subjects.into_iter().chain([theirs, "--not", ours, start, "--"]))?;
    git.commit(&tree, &[ours], &message)
}

/// Merges two commits without a checkout. The error text completes a sentence whose subject is
/// `theirs`. For a conflict it names the command `resolve`.
fn merged_tree(git: &Git<'_>, [ours, theirs]: [&str; 2], resolve: &str) -> io::Result<String> {
    let merge = ["merge-tree", "--write-tree", "--name-only", "--no-messages", "-z", ours, theirs];
    let output = git.output(merge, &[])?;
    let text = String::from_utf8_lossy(&output.stdout);
    let why = match (output.status.code(), &Vec::from_iter(text.split_terminator('\0'))[..]) {
        (Some(0), [tree]) => return Ok((*tree).to_owned()),
        (Some(1), [_, conflicts @ ..]) => {
            format!(
                "conflicts with your branch in {}; run `{resolve}` in its worktree",
                some_of(conflicts)
            )
        }
        (Some(129), _) => "needs a merge commit, which takes git 2.38 or later".to_owned(),
        _ => format!("cannot be merged: {}", String::from_utf8_lossy(&output.stderr).trim()),
    };
    Err(io::Error::other(why))
}

/// Shortens git's refusal to the files that it lists, each on an indented line.
fn in_the_way(refusal: &str) -> Option<String> {
    let names = Vec::from_iter(refusal.lines().filter_map(|line| line.strip_prefix('\t')));
    (!names.is_empty())
        .then(|| format!("the merge would overwrite your uncommitted work in {}", some_of(&names)))
}
