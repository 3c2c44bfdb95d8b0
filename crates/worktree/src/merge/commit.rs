//! Commits the files that a worker left, and reports what its branch contains.
//! Spec: §11 "Workers"

use std::time::{Duration, Instant};
use std::{fs, io};

use messaging_core::peer_text::one_line;
use messaging_core::secrets;
use messaging_ipc::scalars::Str;
use messaging_ipc::shapes::Observed;

use crate::git::changes::{self, GitFileChange};
use crate::git::{CancelCheckFn, GitRunner};
use crate::merge::snapshot::{SnapshotOmissions, WorktreeSnapshot};
use crate::merge::warnings::CredentialReport;
use crate::merge::{conflicts, warnings};
use crate::records::WorktreeRecordFile;
use crate::{BRANCH_PREFIX, LockedWorktree, MergeError, abbreviate_list};

/// How long the keeper's commit may take. A named pipe in the place of a file would block git for ever.
const COMMIT_TIME: Duration = Duration::from_secs(300);
/// The most characters in the subject of a snapshot.
const SUBJECT_LENGTH: usize = 72;

/// Returns the subject of a snapshot: the title that the caller gave, or the prompt's first sentence.
pub fn subject(title: Option<&str>, prompt: Option<&str>) -> Option<String> {
    let line =
        prompt.and_then(|prompt| prompt.lines().map(str::trim).find(|line| !line.is_empty()));
    let sentence = line.and_then(|line| {
        let end = [". ", "? ", "! "].iter().filter_map(|end| line.find(end)).min();
        line.get(..end.map_or(line.len(), |at| at + 1))
    });
    title.or(sentence).map(|text| one_line(text, SUBJECT_LENGTH))
}

/// The start of the line on which a model suggests the subject.
pub const SUBJECT_LABEL: &str = "Commit subject:";

/// Returns the subject that a model's report suggests last, without the Markdown around it.
#[must_use]
pub fn suggested_subject(report: &str) -> Option<String> {
    let suggestion = |line: &str| {
        let line = line.trim_start_matches(['*', '_', '`', '#', '>', '-', ' ']);
        let (label, subject) = line.split_at_checked(SUBJECT_LABEL.len() - 1)?;
        let subject = subject
            .trim_start_matches(['*', '_'])
            .strip_prefix(':')?
            .trim_matches(['*', ' ', '\r']);
        let is_quoted = |quote: &char| {
            subject.starts_with(*quote)
                && subject.matches(*quote).count() == 2
                && subject.ends_with(*quote)
        };
        let subject = ['`', '"']
            .iter()
            .find(|quote| is_quoted(quote))
            .map_or(subject, |quote| subject.trim_matches(*quote));
        let subject =
            if subject.matches('`').count() == 1 { subject.trim_end_matches('`') } else { subject };
        let is_usable = !subject.is_empty() && secrets::find_in_bytes(subject.as_bytes()).is_none();
        (is_usable && format!("{label}:").eq_ignore_ascii_case(SUBJECT_LABEL))
            .then(|| one_line(subject, SUBJECT_LENGTH))
    };
    report.lines().rev().find_map(suggestion)
}

impl LockedWorktree {
    /// Commits what is uncommitted, records the result in `observed`, and returns warnings about it.
    pub fn commit_and_report(
        mut self,
        subject: Option<&str>,
        observed: &mut Observed,
    ) -> Vec<String> {
        let deadline = Instant::now() + COMMIT_TIME;
        let is_past_deadline = || Instant::now() > deadline;
        let commit_result =
            self.commit(Some(&is_past_deadline), subject).map(SnapshotOmissions::all);
        observed.outside = commit_result.iter().flatten().collect();
        let list_result = self.list_work(observed);
        observed.error =
            commit_result.and(list_result).err().and_then(|error| Str::cut(&error.to_string()));
        // The merge looks again, and reports its errors.
        self.inspect_committed_work().unwrap_or_default()
    }

    /// Returns warnings about the committed work, and records added markers as a conflict.
    fn inspect_committed_work(&mut self) -> io::Result<Vec<String>> {
        let git = self.worktree.checkout.git();
        let tip = git.run(["rev-parse", "--verify", &self.worktree.head_reference()])?;
        let start = self
            .worktree
            .work_start(&self.origin, &self.worktree.checkout, &tip)
            .ok_or_else(|| {
                io::Error::new(
                    io::ErrorKind::NotFound,
                    "git cannot find the commit at which the work started",
                )
            })?;
        let mut changes = changes::between(&git, &start, &tip)?;
        changes.extend(changes::of_commit_range(
            &git,
            &self.origin.progress.rev_list_range(&start, &tip),
        )?);
        let mut warnings = CredentialReport::find(&git, &start, &changes, [])?.warnings();
        let settings = &self.worktree.all.harness_settings;
        warnings.extend(warnings::merge_warnings(&changes, &self.origin.progress, settings));

        let files_with_markers =
            conflicts::with_added_markers(&git, &start, &tip)?.into_iter().collect();
        if let Some(warning) =
            warnings::sentence_with_names("The work adds conflict markers to", &files_with_markers)
        {
            warnings.push(warning);
            self.record_conflict(Some(tip))?;
        }
        Ok(warnings)
    }

    /// Records the commit that cannot be merged, or that there is none.
    pub(crate) fn record_conflict(&mut self, tip: Option<String>) -> io::Result<()> {
        if self.origin.progress.conflict == tip {
            return Ok(());
        }
        self.origin.progress.conflict = tip;
        self.worktree.record_progress(&self.origin.progress)
    }

    fn list_work(&self, observed: &mut Observed) -> io::Result<()> {
        let Self { worktree, origin, .. } = self;
        let git = worktree.checkout.git();
        // An unfinished rebase has detached `HEAD`, and the work is still on the branch.
        let head = Some(worktree.head_reference()).filter(|head| git.branch_of(head).is_some());
        let head = head.unwrap_or_else(|| format!("refs/heads/{}", worktree.own_branch()));
        observed.folder = Str::cut(&worktree.path.to_string_lossy());
        observed.branch = Str::cut(&git.branch_of(&head).unwrap_or_else(|| worktree.own_branch()));

        // Commits that the worker has pulled are not its own.
        let start = git
            .resolve(&head)
            .and_then(|tip| worktree.work_start(origin, &worktree.checkout, &tip));
        let start = start.filter(|start| {
            git.is_ancestor(&origin.progress.base, start) && !git.is_ancestor(&head, start)
        });
        let range =
            origin.progress.rev_list_range(start.as_ref().unwrap_or(&origin.progress.base), &head);
        observed.commits = git
            .run(
                ["rev-list", "--no-commit-header", "--format=%h %s"]
                    .into_iter()
                    .chain(range)
                    .chain(["--"]),
            )?
            .lines()
            .collect();

        let files = git.list([
            "diff-tree",
            "-r",
            "-z",
            "--name-status",
            "--ignore-submodules=none",
            &start.unwrap_or_else(|| git.fork_point(&origin.progress.base, &head)),
            &head,
            "--",
        ])?;
        observed.files = files.chunks(2).map(|pair| pair.join(" ")).collect();

        let reflog_commits =
            git.run(["rev-list", "--walk-reflogs", &head, "--"]).unwrap_or_default();
        let other_branches = git.run([
            "for-each-ref",
            "--format=%(objectname) %(refname:lstrip=2)",
            "--no-merged",
            &head,
            "refs/heads",
        ])?;
        for (tip, branch) in other_branches.lines().filter_map(|line| line.split_once(' ')) {
            if self.owns_branch(branch) && tip != origin.base && reflog_commits.contains(tip) {
                observed.outside.push(&format!("the branch {branch}"));
            }
        }

        let stash = git.run(["for-each-ref", "--format=%(subject)", "refs/stash"])?;
        if observed
            .branch
            .as_ref()
            .is_some_and(|branch| stash.contains(&format!(" {}: ", branch.as_str())))
        {
            observed.outside.push("stash@{0}");
        }
        Ok(())
    }

    /// Commits the worktree's files to a branch of the worker's, and checks that branch out.
    /// That completes a merge whose conflicts were resolved by editing.
    ///
    /// Errors: a conflict is unresolved, or git's message.
    pub(crate) fn commit(
        &mut self,
        cancel: Option<CancelCheckFn<'_>>,
        subject: Option<&str>,
    ) -> io::Result<SnapshotOmissions> {
        self.worktree.checkout.check_commondir()?;
        self.worktree.restore_link()?;
        let private_git = self.worktree.private_git(&self.origin, cancel)?;
        let resolution_check =
            self.worktree.check_resolved(&private_git, &self.origin.progress.handed_back);
        if let Err(MergeError::Conflict(_)) = resolution_check {
            self.record_conflict(private_git.head.clone())?;
        }
        resolution_check?;

        let Self { worktree, origin, .. } = &*self;
        let git = &worktree.checkout.git().with_cancel(cancel);
        let WorktreeSnapshot { tree, left_out } = worktree.snapshot(&private_git, origin)?;
        let merge_head = worktree.merge_head();
        let is_unchanged =
            merge_head.is_none() && private_git.resolve("HEAD^{tree}").as_ref() == Some(&tree);
        let tip = match private_git.head.clone() {
            Some(head) if is_unchanged => head,
            head => {
                let parents: Vec<_> = head.iter().chain(&merge_head).map(String::as_str).collect();
                let subject = subject
                    .map_or_else(|| changed_files_subject(&private_git, &tree), str::to_owned);
                git.commit(&tree, &parents, &subject)?
            }
        };

        worktree.as_checkout().check_no_links()?;
        let name = self.branch_for(git, &tip);
        let branch = format!("refs/heads/{name}");
        // The worker's processes are gone, so any lock file was left by a git process that was
        // killed.
        for locked in [
            worktree.git_dir().join("index"),
            worktree.git_dir().join("HEAD"),
            worktree.checkout.common.join(&branch),
        ] {
            let _ = fs::remove_file(format!("{}.lock", locked.display()));
        }
        if private_git.head.as_ref() != Some(&tip)
            || git.branch_of(&worktree.head_reference()).as_ref() != Some(&name)
        {
            let reference_git = worktree.as_checkout().reference_git()?.with_cancel(cancel);
            reference_git.run([
                "update-ref",
                "--no-deref",
                "-m",
                "messaging: commit",
                &branch,
                &tip,
            ])?;
            reference_git.run(["symbolic-ref", "HEAD", &branch])?;
        }
        private_git.save_index()?;
        for name in ["MERGE_HEAD", "MERGE_MODE", "MERGE_MSG"] {
            // These exist only during a merge.
            let _ = fs::remove_file(worktree.git_dir().join(name));
        }
        self.record_branch(name, tip)?;
        self.worktree.update_base(&mut self.origin.progress);
        Ok(left_out)
    }

    /// Moves the checked-out branch and its files from `tip` to `commit`. Returns false, and changes
    /// nothing, if the branch is not ours or a file is in the way.
    pub(crate) fn move_branch(&self, branch: &str, tip: &str, commit: &str) -> io::Result<bool> {
        let git = self.worktree.checkout.reference_git()?;
        let private_git = self.worktree.private_git(&self.origin, None)?;
        let changes = changes::between(&git, tip, commit)?;
        if !self.deletable_branches(&git).iter().any(|ours| ours == branch)
            || private_git.head.as_deref() != Some(tip)
            || !changes::blocking_files(&private_git, &changes, &[])?.is_empty()
        {
            return Ok(false);
        }

        if !changes.is_empty() {
            changes::check_out(&private_git, tip, commit).inspect_err(|_| {
                // A file that a failed filter left out would count as deleted by the worker.
                let _ = changes::write_back(&private_git, &changes);
            })?;
            private_git.save_index()?;
        }
        git.run([
            "update-ref",
            "-m",
            "messaging: move",
            &format!("refs/heads/{branch}"),
            commit,
            tip,
        ])?;
        self.record_moved(branch, commit).map(|()| true)
    }

    /// Updates the record of a branch that we have moved, if it has one.
    fn record_moved(&self, name: &str, tip: &str) -> io::Result<()> {
        let mut created_branches = self.worktree.created_branches();
        let Some(recorded_tip) = created_branches.get_mut(name) else { return Ok(()) };
        tip.clone_into(recorded_tip);
        self.worktree.write(WorktreeRecordFile::Branches, &created_branches)
    }

    /// Records a branch for `workers clean`, if it appeared while we held the worktree or is
    /// recorded and nobody else has moved it.
    fn record_branch(&self, name: String, tip: String) -> io::Result<()> {
        let mut created_branches = self.worktree.created_branches();
        let is_created =
            self.existing.get(&name).is_none_or(|was| created_branches.get(&name) == Some(was));
        if !is_created || name == self.worktree.own_branch() {
            return Ok(());
        }
        created_branches.insert(name, tip);
        self.worktree.write(WorktreeRecordFile::Branches, &created_branches)
    }

    /// Chooses the branch for `tip`: the current one if the worker created it, or else one of ours.
    fn branch_for(&self, git: &GitRunner<'_>, tip: &str) -> String {
        let is_worker_branch = |branch: &String| {
            self.owns_branch(branch)
                && (branch.starts_with(&self.worktree.own_branch())
                    || self.worktree.created_branches().contains_key(branch)
                    || self.worktree.has_created_branch(branch)
                    || self.worktree.is_renamed_to(branch))
        };
        git.branch_of(&self.worktree.head_reference()).filter(is_worker_branch).unwrap_or_else(
            || {
                let own_branch = self.worktree.own_branch();
                let keeps_commits =
                    git.resolve(&format!("refs/heads/{own_branch}")).is_none_or(|commit| {
                        commit == self.origin.base || git.is_ancestor(&commit, tip)
                    });
                if keeps_commits {
                    own_branch
                } else {
                    format!("{own_branch}-{}", crate::random_suffix())
                }
            },
        )
    }

    /// Whether a branch may have been created for this worker or by it, and so may take its commits.
    pub(crate) fn owns_branch(&self, branch: &str) -> bool {
        branch.starts_with(&self.worktree.own_branch())
            || !(branch.starts_with(BRANCH_PREFIX) || self.origin.branches.contains(branch))
    }
}

/// Returns a subject that names the files in which a tree differs from `HEAD`.
fn changed_files_subject(git: &GitRunner<'_>, tree: &str) -> String {
    let changes = changes::between(git, "HEAD", tree).unwrap_or_default();
    let names = abbreviate_list(&changes.iter().map(GitFileChange::name).collect::<Vec<_>>());
    one_line(format!("Update {names}").trim_end(), SUBJECT_LENGTH)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_suggested_subject_is_read_in_every_markdown_form() {
        for line in [
            "Commit subject: Add the tax",
            "**Commit subject:** Add the tax",
            "**Commit Subject**: `Add the tax`",
            "`Commit subject: Add the tax`",
            "- commit subject: \"Add the tax\"\r",
            "Commit subject: First try\nCommit subject: Add the tax\n",
        ] {
            assert_eq!(
                suggested_subject(&format!("Done.\n\n{line}")).as_deref(),
                Some("Add the tax"),
                "{line}"
            );
        }

        let with_code = suggested_subject("Commit subject: `rate` replaces `tax`");
        assert_eq!(with_code.as_deref(), Some("`rate` replaces `tax`"));

        let token =
            format!("Commit subject: Use ghp_{}{}", "aB3dE5fG7hJ9kL1mN2", "pQ4rS6tU8vW0xY2zA4");
        for report in ["Done.", "Commit subject:", "The Commit subject: is later", &token] {
            assert_eq!(suggested_subject(report), None, "{report}");
        }
    }
}
