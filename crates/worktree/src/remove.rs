//! Removes a worktree and its branches, unless that would lose work or break something of the person's.
//! Spec: §11 "Workers"

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use messaging_core::peer_text::one_line;
use messaging_runtime::program::quoted;
use messaging_runtime::{ancestry, files};

use crate::create::location;
use crate::git::checkout::{GitCheckout, read_text};
use crate::git::hooks::CommitHooks;
use crate::git::target::MergeTarget;
use crate::git::{GitRunner, changes};
use crate::merge::detection::BranchTips;
use crate::merge::{fast_forward, progress};
use crate::{
    BRANCH_PREFIX, LockedWorktree, Worktree, WorktreeOrigin, abbreviate_list, remove_folder,
};

impl Worktree {
    /// Whether the worktree's branch has commits that are neither in one of the person's branches
    /// nor checked out in `cwd`, and whose merge would change something.
    #[must_use]
    pub fn has_unmerged_commits(&self, cwd: &Path) -> bool {
        let git = self.checkout.git();
        let own_branches: Vec<_> = git.branch_of(&self.head_reference()).into_iter().collect();
        self.origin().is_ok_and(|origin| {
            !self.is_merged(&self.head_reference(), &origin, &own_branches, cwd)
        })
    }

    /// Removes its folder, and the branches that we created for it. Work counts as merged as for [`has_unmerged_commits`](Self::has_unmerged_commits).
    /// Returns a note on the branches that stay.
    ///
    /// Errors: it is in use, locked or missing, or has unmerged work and `force` is false.
    pub fn remove(&self, cwd: &Path, force: bool) -> io::Result<Option<String>> {
        if force && !self.has_checkout() {
            self.require_no_unfinished_merge()?;
            drop(self.lock()?);
            self.check_unused(force)?;
            return remove_folder(&self.path)
                .and_then(|()| remove_folder(&self.records_folder()))
                .map(|()| None);
        }
        self.require_checkout()?;

        let recovery_result =
            fast_forward::finish_interrupted(&self.all, &self.target_checkout(cwd));
        // Even `force` must not leave half of the work in the checkout, with nothing to say so.
        if !force || self.is_half_merged() {
            recovery_result?;
        }
        self.require_no_unfinished_merge()?;

        let mut locked_worktree = self.lock_and_load()?;
        self.check_removable(force)?;
        let omitted_changes =
            if force { Vec::new() } else { locked_worktree.commit_left_over()?.changes };
        if !omitted_changes.is_empty() {
            return Err(io::Error::other(format!(
                "no branch holds the changes to {}; copy what you need from {}, and then discard the worker",
                abbreviate_list(&omitted_changes),
                self.path.display()
            )));
        }
        let git = self.checkout.git();
        let mut deletable_branches = locked_worktree.deletable_branches(&git);
        let current_branch = git
            .branch_of(&self.head_reference())
            .filter(|branch| locked_worktree.owns_branch(branch));
        let branches: Vec<_> = deletable_branches.iter().cloned().chain(current_branch).collect();
        let is_unmerged = |branch: &&String| {
            !self.is_merged(
                &format!("refs/heads/{branch}"),
                &locked_worktree.origin,
                &branches,
                cwd,
            )
        };
        if !force && let Some(branch) = branches.iter().find(is_unmerged) {
            let is_current = git.branch_of(&self.head_reference()).as_ref() == Some(branch);
            let merge_hint = if is_current { "" } else { ", and only `git merge` can merge it" };
            return Err(io::Error::other(format!("the branch {branch} is not merged{merge_hint}")));
        }
        if let Some(tip) = git.resolve(&self.head_reference())
            && let Some(start) = locked_worktree
                .origin
                .start_commit(&self.checkout, &tip)
                .filter(|start| *start != tip)
        {
            self.update_dependents(&tip, [&start, &tip])?;
        }

        // The person may have renamed a branch, or created it again.
        let own_branch = self.own_branch();
        deletable_branches
            .retain(|branch| branch.starts_with(&own_branch) || self.has_created_branch(branch));

        // Windows cannot delete the lock's file while it is open.
        drop(locked_worktree);
        self.delete(&deletable_branches)
    }

    /// Refuses a worktree that the person has locked, or may have moved without git.
    pub(crate) fn check_removable(&self, force: bool) -> io::Result<()> {
        let has_git_entry = |name| self.git_dir().join(name).exists();
        // Git itself locks a worktree while it adds it, which is before we write the origin.
        if has_git_entry("locked") && self.has_creation_marker() {
            return Err(io::Error::other("it is locked; run `git worktree unlock` first"));
        }
        if has_git_entry("index") && !self.path.exists() {
            return Err(io::Error::other(format!(
                "its folder is missing; if you moved it, run `git worktree repair` there, or else `git worktree prune` and `git branch -D {}`",
                self.own_branch()
            )));
        }
        self.check_unused(force)
    }

    /// Refuses a worktree that a program or a hook needs. `force` overrides all but an open window.
    fn check_unused(&self, force: bool) -> io::Result<()> {
        let processes = ancestry::working_in(&self.path);
        if let Some(user) = processes.iter().find(|user| user.is_window || !force) {
            return Err(io::Error::other(format!(
                "{} (process {}) is open in it; close that first",
                user.name, user.pid
            )));
        }

        let target = MergeTarget::at(self.checkout.clone(), &self.all);
        let hooks = target.map(|target| CommitHooks::of(&target).files()).unwrap_or_default();
        let folder =
            Path::new(files::folder_of(&self.path).file_name().unwrap_or_default()).join(&self.id);
        let mentions_worktree = |hook: &&PathBuf| {
            read_text(hook).is_some_and(|text| text.contains(&*folder.to_string_lossy()))
        };
        match hooks.iter().find(mentions_worktree) {
            Some(hook) if !force => Err(io::Error::other(format!(
                "your hook {} runs a program in it; install the hook again from your checkout",
                hook.display()
            ))),
            _ => Ok(()),
        }
    }

    fn is_merged(
        &self,
        reference: &str,
        origin: &WorktreeOrigin,
        own: &[String],
        cwd: &Path,
    ) -> bool {
        let checkout = self.target_checkout(cwd);
        let git = checkout.git();
        let Some(tip) = git.resolve(reference) else { return false };
        let changes_nothing = || {
            let start = self.work_start(origin, &checkout, &tip);
            start.is_some_and(|start| {
                changes::between(&git, &start, &tip).is_ok_and(|changes| changes.is_empty())
            })
        };
        git.is_ancestor(&tip, &origin.progress.base)
            || (!origin.progress.merges.is_empty()
                && git.is_ancestor(&tip, &self.merged_tip_reference()))
            || progress::is_on_a_branch(&checkout, &tip, own)
            || changes_nothing()
            || self.has_arrived(origin, &tip, own, &BranchTips::of(&checkout))
    }

    /// Deletes the worktree's folder, its entry in the repository, its records and these branches,
    /// even with unmerged work. Returns a note on the branches that stay.
    pub(crate) fn delete(&self, branches: &[String]) -> io::Result<Option<String>> {
        self.checkout.check_no_links()?;
        // Without its index the worktree counts as empty, so an interrupted deletion can be repeated.
        let _ = fs::remove_file(self.git_dir().join("index"));
        remove_folder(&self.path)?;
        remove_folder(&self.check_stages())?;
        let _lock = self.lock_repository(&|| false)?;
        remove_folder(&self.git_dir())?;

        let note = delete_branches(&self.checkout, branches)?;
        self.checkout.reference_git()?.run([
            "update-ref",
            "--no-deref",
            "-d",
            &self.merged_tip_reference(),
        ])?;
        remove_folder(&self.records_folder())?;
        for folder in
            BTreeSet::from([files::folder_of(&self.path), files::folder_of(&self.stage_folder())])
        {
            if location::is_unused(folder) {
                remove_folder(folder)?;
            }
        }
        Ok(note)
    }
}

impl LockedWorktree {
    /// Lists the worktree's first branch, and the recorded ones that nobody has moved since.
    pub(crate) fn deletable_branches(&self, git: &GitRunner<'_>) -> Vec<String> {
        let tip_of = |name: &str| git.resolve(&format!("refs/heads/{name}"));
        let mut created_branches = self.worktree.created_branches();
        created_branches.retain(|name, recorded| {
            self.owns_branch(name) && tip_of(name).as_ref() == Some(recorded)
        });
        let first_branch = Some(self.worktree.own_branch()).filter(|name| tip_of(name).is_some());
        first_branch.into_iter().chain(created_branches.into_keys()).collect()
    }
}

/// Deletes the branch that remains of a worktree, if we named it and its commit starts with `last`.
/// Returns a note if it stays.
///
/// Errors: the branch is unmerged and `force` is false, or git's message.
pub fn remove_branch(
    checkout: &Path,
    branch: &str,
    last: &str,
    force: bool,
) -> io::Result<Option<String>> {
    let Some(checkout) = GitCheckout::at(checkout) else { return Ok(None) };
    let tip = checkout.git().resolve(&format!("refs/heads/{branch}"));
    let Some(tip) = tip.filter(|tip| branch.starts_with(BRANCH_PREFIX) && tip.starts_with(last))
    else {
        return Ok(None);
    };
    if !force && !progress::is_on_a_branch(&checkout, &tip, &[]) {
        return Err(io::Error::other(format!(
            "only its branch {branch} is left, which is not merged"
        )));
    }
    delete_branches(&checkout, &[branch.to_owned()])
}

/// Deletes those of the branches that exist. Returns a note on those that only jj may delete.
fn delete_branches(checkout: &GitCheckout, branches: &[String]) -> io::Result<Option<String>> {
    let git = checkout.reference_git()?;
    let existing_branches = git.branches()?;
    // jj abandons every commit that only a deleted git branch had, also the person's own.
    let is_only_holder = |tip: &str| {
        let exclude_worker_branches = format!("--exclude={BRANCH_PREFIX}*");
        let exclude_args = branches.iter().map(|branch| format!("--exclude={branch}"));
        let rev_list_args = ["rev-list", "--max-count=1", tip, "--not", &exclude_worker_branches]
            .map(str::to_owned)
            .into_iter();
        !git.run(rev_list_args.chain(exclude_args).chain(["--branches".to_owned()]))
            .is_ok_and(|commits| commits.is_empty())
    };

    let mut kept_branches = Vec::new();
    for (branch, tip) in
        branches.iter().filter_map(|branch| existing_branches.get_key_value(branch))
    {
        if checkout.has_jj() && is_only_holder(tip) {
            kept_branches.push(quoted(branch));
        } else {
            // Git refuses to delete a branch that the person has since checked out.
            git.run(["branch", "--delete", "--force", "--", branch])?;
        }
    }
    let names = one_line(&kept_branches.join(" "), 600);
    Ok((!kept_branches.is_empty()).then(|| {
        format!("Its branch stays, or jj would abandon commits. Run `jj bookmark delete {names}`.")
    }))
}
