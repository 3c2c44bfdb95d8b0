//! Prepares a conflict in the worktree, so that editing files is enough to resolve it.
//! Spec: §11 "Workers"

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use messaging_core::peer_text::one_line;
use messaging_runtime::files;

use crate::git::checkout::read_text;
use crate::git::private_git::IsolatedGitRunner;
use crate::git::target::MergeTarget;
use crate::git::{is_object_id, trial_merge};
use crate::merge::{conflicts, fast_forward, plan};
use crate::push::destination::PushDestination;
use crate::{LockedWorktree, PushOptions, Worktree};

impl Worktree {
    /// Merges the person's branch into the worktree, and returns the instruction for the worker and
    /// the conflicting files. A conflict that is already open there comes first. The next snapshot
    /// completes the merge.
    ///
    /// Errors: the worktree is in use, or git's message.
    pub fn start_resolving(&self, cwd: &Path) -> io::Result<(String, Vec<String>)> {
        let target = MergeTarget::at(self.target_checkout(cwd), &self.all)?;
        fast_forward::finish_interrupted(&self.all, &target.checkout)?;
        let (into, theirs) = target.destination(&self.id)?;
        self.prepare_conflicts(&target, &into, |claimed| {
            let (tip, start) = claimed.commit_work(&target)?;
            claimed.begin_merge(&target, [&start, &tip], theirs)
        })
    }

    /// Does the same as [`start_resolving`](Self::start_resolving) for a pull request: it fetches,
    /// and merges the reviewers' commits and then the remote's base.
    ///
    /// Errors: the same, or a remote cannot be read.
    pub fn start_resolving_request(
        &self,
        options: &PushOptions,
    ) -> io::Result<(String, Vec<String>)> {
        let target = MergeTarget::at(self.checkout.clone(), &self.all)?;
        self.prepare_conflicts(&target, "the remote's branch", |claimed| {
            let (tip, _) = claimed.commit_work(&target)?;
            let destination = claimed.read_destination(&target, &tip, options)?;
            let conflicted_files = claimed.merge_reviewers_commits(&target, &tip, &destination)?;
            if !conflicted_files.is_empty() {
                return Ok(conflicted_files);
            }

            let base_tip = destination.base_tip;
            let (tip, start) = claimed.commit_work(&target)?;
            let start = self.start_after(&start, &tip, &base_tip)?;
            // The person's unpushed commits would otherwise be undone in the worker's own history.
            let theirs =
                if target.git().is_ancestor(&base_tip, &tip) { start.clone() } else { base_tip };
            claimed.begin_merge(&target, [&start, &tip], theirs)
        })
    }

    /// Finds the open conflicts, or else those that `merge` opens, and records them.
    fn prepare_conflicts(
        &self,
        target: &MergeTarget,
        into: &str,
        merge: impl FnOnce(&mut LockedWorktree) -> io::Result<Vec<String>>,
    ) -> io::Result<(String, Vec<String>)> {
        let mut locked_worktree = self.lock_and_load()?;
        // Use the same merge drivers as the trial merge.
        let drivers = target.programs.iter().filter(|(key, _)| key.starts_with("merge."));
        locked_worktree
            .origin
            .programs
            .extend(drivers.map(|(key, value)| (key.clone(), value.clone())));

        self.restore_link()?;
        let git = self.private_git(&locked_worktree.origin, None)?;
        let mut conflicted_files = trial_merge::unmerged_files(&git)?;
        if let Some(command) = self.unfinished_command() {
            conflicted_files.extend(locked_worktree.quit_unfinished_command(&git, command)?);
        } else if self.check_resolved(&git, &BTreeMap::new()).is_ok() {
            conflicted_files.clear();
        }
        let is_new = conflicted_files.is_empty();
        if is_new {
            conflicted_files = merge(&mut locked_worktree)?;
        }

        conflicted_files.sort();
        conflicted_files.dedup();
        let progress = &mut locked_worktree.origin.progress;
        let has_markers = |name: &String| conflicts::has_markers(&git, name);
        for name in &conflicted_files {
            progress.handed_back.entry(name.clone()).or_insert_with(|| has_markers(name));
        }
        self.record_progress(progress)?;
        let is_our_merge = progress.resolving.is_some() || (is_new && self.merge_head().is_some());

        let (marked, unmarked): (Vec<_>, Vec<_>) =
            conflicted_files.iter().cloned().partition(has_markers);
        Ok((resolution_prompt(into, is_our_merge, &marked, &unmarked), conflicted_files))
    }
}

impl LockedWorktree {
    /// Commits the worktree's files. Returns its commit, and the one after which the history is the worker's.
    fn commit_work(&mut self, target: &MergeTarget) -> io::Result<(String, String)> {
        self.commit_left_over()?;
        let tip = target.checkout.git().run([
            "rev-parse",
            "--verify",
            &self.worktree.head_reference(),
        ])?;
        let start = self.worktree.work_start(&self.origin, &target.checkout, &tip);
        Ok((tip, start.ok_or_else(plan::unrelated_history_error)?))
    }

    /// Starts a merge of the pushed branch, if others have added to it, and returns the files that conflict.
    fn merge_reviewers_commits(
        &self,
        target: &MergeTarget,
        tip: &str,
        PushDestination { record, .. }: &PushDestination,
    ) -> io::Result<Vec<String>> {
        let git = target.git();
        let Some(last_push) = &record.done else { return Ok(Vec::new()) };
        let remote_tip = git.run(["rev-parse", "--verify", &record.tracking_reference()])?;
        if (remote_tip == last_push.commit && last_push.foreign.is_empty())
            || git.is_ancestor(&remote_tip, tip)
        {
            return Ok(Vec::new());
        }

        // The branch has the pushed work under other ids, which must not conflict with the worker's own.
        let fork = git.fork_point(&last_push.start, &remote_tip);
        let merge_base = match last_push.pulled_commit(&git, tip, &remote_tip) {
            Some(pulled) => pulled,
            None => target.try_merge(&last_push.start, &fork, &last_push.tip)?.unwrap_or(fork),
        };
        self.open_merge(&merge_base, &remote_tip)
    }

    /// Starts a merge of `theirs` into the work from `start` to `tip`, and returns the files that conflict or have markers.
    fn begin_merge(
        &mut self,
        target: &MergeTarget,
        [start, tip]: [&str; 2],
        theirs: String,
    ) -> io::Result<Vec<String>> {
        let mut conflicted_files = conflicts::with_added_markers(&target.git(), start, tip)?;
        if start != theirs {
            conflicted_files.extend(self.open_merge(start, &theirs)?);
            self.worktree.record_prerequisites(&theirs, None)?;
            self.origin.progress.resolving = Some(theirs);
        }
        Ok(conflicted_files)
    }

    fn open_merge(&self, start: &str, theirs: &str) -> io::Result<Vec<String>> {
        let git = self.worktree.private_git(&self.origin, None)?;
        git.run(["update-index", "-q", "--ignore-submodules", "--refresh"])?;
        let conflicted_files = trial_merge::merge(&git, start, "HEAD", theirs)?;

        git.save_index()?;
        files::replace(
            &self.worktree.git_dir().join("MERGE_HEAD"),
            format!("{theirs}\n").as_bytes(),
        )?;
        Ok(conflicted_files)
    }

    /// Ends an unfinished command and keeps the files as they are. The commits that a rebase had not
    /// reached become a merge, whose conflicts are returned.
    fn quit_unfinished_command(
        &self,
        private: &IsolatedGitRunner<'_>,
        command: &str,
    ) -> io::Result<Vec<String>> {
        let worktree = &self.worktree;
        let git = worktree.as_checkout().reference_git()?;
        let rebased = || {
            let read_orig_head =
                |folder| read_text(&worktree.git_dir().join(folder).join("orig-head"));
            let text = read_orig_head("rebase-merge").or_else(|| read_orig_head("rebase-apply"))?;
            Some(text.trim().to_owned()).filter(|id| is_object_id(id))
        };

        let mut conflicted_files = Vec::new();
        if let (Some(rebased), Some(head)) = (rebased(), &private.head) {
            let stopped_commit =
                git.resolve("REBASE_HEAD").unwrap_or_else(|| git.fork_point(head, &rebased));
            let commit = worktree.checkout.git().commit(
                &worktree.snapshot(private, &self.origin)?.tree,
                &[head],
                "",
            )?;
            git.run(["update-ref", "--no-deref", "HEAD", &commit])?;
            private.save_index()?;
            conflicted_files = self.open_merge(&stopped_commit, &rebased)?;
        }
        git.with_identity().run([command, "--quit"])?;
        Ok(conflicted_files)
    }
}

/// `is_ours` says that we began the merge, and so know its sides.
fn resolution_prompt(into: &str, is_ours: bool, marked: &[String], unmarked: &[String]) -> String {
    let mut text = format!("Make your work ready to merge into {}.", one_line(into, 256));
    for (names, task) in [
        (
            marked,
            "Resolve the conflicts in these files, keeping what both sides meant, and remove every conflict marker",
        ),
        (
            unmarked,
            "These files conflict without markers, such as binary or deleted files. Keep, replace or delete each, and report your choice",
        ),
    ] {
        if !names.is_empty() {
            text.push_str(&format!(" {task}: {}.", one_line(&names.join(", "), 4_000)));
        }
    }
    if is_ours {
        text += " A merge of that branch is in progress in your folder. HEAD is your side, and MERGE_HEAD the other: `git log -p HEAD..MERGE_HEAD` shows its reasons.";
    }
    if is_ours && !unmarked.is_empty() {
        text += " A file without markers has your version, or the other if you deleted it.";
    }
    text + " Then test the result if you can. Do not stage, commit, merge or rebase, because the merge is completed when you finish."
}
