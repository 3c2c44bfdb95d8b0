//! Shows a worker's work.
//! Spec: §11 "Workers"

use std::ffi::{OsStr, OsString};
use std::io;
use std::path::Path;

use crate::git::checkout::GitCheckout;
use crate::git::target::MergeTarget;
use crate::git::{GitRunner, changes};
use crate::merge::hidden_secrets::HiddenLines;
use crate::merge::snapshot::SnapshotOmissions;
use crate::merge::warnings;
use crate::{LockedWorktree, Worktree};

/// The command that prints a patch.
pub(crate) const PATCH: [&str; 6] = [
    "diff-tree",
    "--ignore-submodules=none",
    "--binary",
    "--find-renames",
    "--no-ext-diff",
    "--no-textconv",
];

/// The command that compares two trees for a person, without its format.
pub(crate) const COMPARE: [&str; 6] = [
    "diff-tree",
    "-r",
    "--ignore-submodules=none",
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
    /// merged, it is the patch of that merge. `paths` narrow it, as for `git diff` in `cwd`.
    ///
    /// Errors: git's message.
    pub fn diff(&self, cwd: &Path, paths: &[OsString]) -> io::Result<WorkDiff> {
        self.run_diff(cwd, &PATCH, paths)
    }

    /// Returns the files of [`diff`](Self::diff), each with its number of changed lines.
    ///
    /// Errors: git's message.
    pub fn diff_stat(
        &self,
        cwd: &Path,
        paths: &[OsString],
        columns: usize,
    ) -> io::Result<WorkDiff> {
        let stat = format!("--stat={columns}");
        self.run_diff(cwd, &[&COMPARE[..], &[&stat]].concat(), paths)
    }

    fn run_diff(&self, cwd: &Path, command: &[&str], paths: &[OsString]) -> io::Result<WorkDiff> {
        let (git, [start, now]) = self.diff_range(cwd)?;
        let mut args: Vec<_> = command.iter().map(OsString::from).collect();
        args.extend([&start, &now, "--"].map(OsString::from));
        args.extend(paths.iter().map(|path| self.pathspec(cwd, path)));

        let bytes = git.run_for_bytes(args, &[])?;
        Ok(WorkDiff { bytes, unshown: self.changes_outside_diff(&git, &start, &now)? })
    }

    /// Rewrites a path that was typed in `cwd` for git at the top of a checkout.
    fn pathspec(&self, cwd: &Path, typed: &OsStr) -> OsString {
        let absolute_path = cwd.join(typed);
        let checkout_roots = [self.path.clone(), self.target_checkout(cwd).folder];
        match checkout_roots.iter().find_map(|top| absolute_path.strip_prefix(top).ok()) {
            // A colon starts git's own notation, such as `:!*.lock`.
            Some(below) if !typed.as_encoded_bytes().starts_with(b":") => {
                Path::new(".").join(below).into()
            }
            _ => typed.to_owned(),
        }
    }

    /// Names what a merge would bring besides the difference between the commit `start` and the tree `now`.
    pub(crate) fn changes_outside_diff(
        &self,
        git: &GitRunner<'_>,
        start: &str,
        now: &str,
    ) -> io::Result<Vec<String>> {
        let head = self.head_reference();
        let progress = self.recorded_progress().unwrap_or_default();
        let history = changes::of_commit_range(git, &progress.rev_list_range(start, &head))?;
        let whole = changes::between(git, start, now)?;
        let hidden = HiddenLines::find(git, &whole, &history)?;
        let mut hidden_content_warnings =
            warnings::content_outside_diff(git, &whole, &hidden.files)?;

        // One NUL byte, or an attribute, makes git hide the lines of a script too.
        let counts = git.list(COMPARE.into_iter().chain([
            "--no-renames",
            "--numstat",
            "-z",
            start,
            now,
            "--",
        ]))?;
        let binary_files =
            counts.iter().filter_map(|row| row.strip_prefix("-\t-\t")).map(str::to_owned);
        hidden_content_warnings.extend(warnings::sentence_with_names(
            "Git shows no lines of these files, which it takes for binary:",
            &binary_files.collect(),
        ));
        Ok(hidden_content_warnings)
    }

    /// Returns git in the target, and the commit and the tree between which the worker's changes lie.
    pub(crate) fn diff_range(&self, cwd: &Path) -> io::Result<(GitRunner<'static>, [String; 2])> {
        let origin = self.origin()?;
        let head = self.head_reference();
        let tip = self.checkout.git().resolve(&head).unwrap_or(head);
        let now = if self.is_checked_out() {
            self.snapshot(&self.private_git(&origin, None)?, &origin)?.tree
        } else {
            tip.clone()
        };
        // A partial clone may have to fetch, which only a trusted configuration may do.
        let target = MergeTarget::at(self.target_checkout(cwd), &self.all);
        let git = target.map_or_else(|_| self.target_checkout(cwd).git(), |target| target.git());
        let progress = &origin.progress;
        let is_merging = self.git_dir().join("MERGE_HEAD").exists();
        let resolving_commit = if is_merging { progress.resolving.clone() } else { None };
        let start =
            resolving_commit.or_else(|| self.work_start(&origin, &self.target_checkout(cwd), &tip));
        let start = start.unwrap_or_else(|| progress.base.clone());

        let tree_of = |name: &str| git.resolve(&format!("{name}^{{tree}}"));
        let has_edits = tree_of(&tip) != tree_of(&now);
        self.record_edit_search(has_edits);
        let is_all_merged = start == tip && !has_edits;
        let previous_base = progress.merges.last().map_or(&progress.base, |merge| &merge.base);
        let start = if is_all_merged { git.fork_point(previous_base, &tip) } else { start };
        Ok((git, [start, now]))
    }

    /// Returns the checkout of this repository that `cwd` is in, unless that is this worktree.
    pub(crate) fn target_checkout(&self, cwd: &Path) -> GitCheckout {
        let other = match self.all.containing(cwd) {
            Some(worktree) => Some(worktree.as_checkout()),
            None if crate::is_among_worktrees(cwd) => None,
            None => GitCheckout::containing(cwd),
        };
        let is_target =
            |other: &GitCheckout| other.common == self.checkout.common && other.folder != self.path;
        other.filter(is_target).unwrap_or_else(|| self.checkout.clone())
    }
}

impl LockedWorktree {
    pub(crate) fn commit_left_over(&mut self) -> io::Result<SnapshotOmissions> {
        if self.worktree.is_checked_out() {
            self.commit(None, None)
        } else {
            Ok(SnapshotOmissions::default())
        }
    }
}
