//! Merges a worker's work into the person's branch.
//! Spec: §11 "Workers"

pub(crate) mod added_lines;
pub(crate) mod by_file;
pub(crate) mod commit;
pub(crate) mod conflicts;
pub(crate) mod detection;
mod edits;
pub(crate) mod fast_forward;
pub(crate) mod hidden_secrets;
pub(crate) mod history;
mod ignored_files;
pub(crate) mod plan;
pub(crate) mod portable;
mod prerequisites;
pub(crate) mod preview;
pub(crate) mod progress;
mod remote_start;
mod resolve;
pub(crate) mod review;
pub(crate) mod scripts;
pub(crate) mod snapshot;
pub(crate) mod stage;
pub(crate) mod warnings;

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use messaging_core::peer_text::one_line;
use serde::Serialize;

use crate::check::CheckObserver;
use crate::git::changes;
use crate::git::hooks::CommitHooks;
use crate::{MergeError, MergeOptions, MergePlan, Worktree};
use fast_forward::{FastForwardMerge, MergeLock};
use plan::PlanPurpose;
use progress::RecordedMerge;
use warnings::CredentialReport;

/// The outcome of a merge.
#[derive(Clone, Debug, Serialize)]
pub struct MergeOutcome {
    /// The worker's branch.
    pub branch: String,
    /// The branch that it was merged into.
    pub into: String,
    /// The checkout of that branch.
    pub folder: PathBuf,
    /// The number of the worker's commits that were new to the target branch.
    pub commits: u64,
    /// The number of commits that they became.
    pub created: u64,
    /// The changed paths that could not be committed, and so were not merged.
    pub outside: Vec<String>,
    /// The target branch's commit after the merge.
    pub commit: String,
    /// The plan's warnings.
    pub warnings: Vec<String>,
    /// The command that brings the work into a checkout that jj manages.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rebase: Option<String>,
}

impl Worktree {
    /// Commits the worktree's files, and tries to merge them into the checkout that `cwd` is in, or
    /// else into the worktree's own checkout. It changes nothing there, except to finish an interrupted merge.
    ///
    /// Errors: a conflict, uncommitted work in the way, or the worktree is in use.
    pub fn plan_merge(&self, cwd: &Path, options: MergeOptions) -> Result<MergePlan, MergeError> {
        let mut plan = self.begin_plan(self.target_checkout(cwd), options, PlanPurpose::Merge)?;
        if plan.claimed.origin.has_uncommitted {
            plan.check_committed()?;
        }
        plan.check_not_at_remote()?;

        let tree = plan.merged_tree()?;
        plan.choose_commits(tree)?;
        if plan.claimed.origin.trusted.is_some() && !plan.steps.is_empty() {
            plan.warn_of_missing_start(&plan.ours.clone());
        }
        plan.warn_of_pulled_commits();
        Ok(plan)
    }
}

impl MergePlan {
    /// Returns what to tell the person before they confirm, safe for a terminal.
    #[must_use]
    pub fn confirmation_question(&self) -> String {
        let branch = self.claimed.worktree.branch_display_name(&self.branch);
        let target_branch = &self.into;
        let action = match self.steps.len() {
            0 => format!("Merging {branch} into {target_branch} changes nothing."),
            1 => format!("Merge {branch} into {target_branch}, as 1 commit."),
            count => format!("Merge {branch} into {target_branch}, as {count} commits."),
        };
        [vec![one_line(&action, 600)], self.risk_warnings()].concat().join(" ")
    }

    /// Returns a terminal-safe sentence, if the commits may add a credential, or hide a password or private text.
    /// Only the person's answer in a terminal confirms that.
    #[must_use]
    pub fn credential_finding(&self) -> Option<String> {
        warnings::sentence_with_names(warnings::CREDENTIAL, &self.credentials).or_else(|| {
            warnings::sentence_with_names(hidden_secrets::HIDDEN_SECRET, &self.hidden_secrets)
        })
    }

    /// Creates the commits, checks them, and fast-forwards the person's branch to them. `is_confirmed` says that
    /// they have agreed to run the [check](Self::pending_check), [`hooks`](Self::hooks), [`commands`](Self::commands)
    /// and [`changed_scripts`](Self::changed_scripts), and to commit a [credential](Self::credential_finding).
    ///
    /// Errors: a hook or the check refused, the checkout has changed since the plan, or a changed script
    /// or a credential lacks consent. The checkout is then as it was, unless the error says otherwise.
    pub fn run(
        mut self,
        is_confirmed: bool,
        observer: &CheckObserver<'_>,
    ) -> Result<MergeOutcome, MergeError> {
        if !is_confirmed {
            if let Some(finding) = self.credential_finding() {
                let refusal = format!("{finding} The person must confirm the merge in a terminal");
                return Err(MergeError::Other(refusal));
            }
            self.refuse_unconfirmed_programs()?;
        }

        let commit = if self.start == self.tip {
            self.ours.clone()
        } else {
            self.commit_and_fast_forward(observer)?
        };
        let is_new = commit != self.ours;
        let rebase_command =
            (is_new && self.target.is_jj()).then(|| format!("jj rebase -r @ -d {}", self.into));
        // Moving the worker's branch could make jj abandon the commits that it started from.
        if is_new && rebase_command.is_none() {
            // The work is merged and recorded, also if the worker's branch cannot follow.
            let _ = self.move_worker_branch(&commit);
            if !self.hooks.is_empty()
                && let Err(output) = CommitHooks::of(&self.target).run_after_commit(&self.target)
            {
                self.warnings.push(format!(
                    "Your post-commit hook failed: {}",
                    one_line(&output.to_string(), 400)
                ));
            }
        }

        if is_new && self.moves_submodule {
            self.warnings
                .push("The work moves a submodule. Run `git submodule update`.".to_owned());
        }

        let commit_count = self.steps.len() as u64;
        let Self { branch, into, target, commits, outside, warnings, .. } = self;
        Ok(MergeOutcome {
            branch,
            into,
            folder: target.checkout.folder,
            commits,
            created: commit_count,
            outside,
            commit,
            warnings,
            rebase: rebase_command,
        })
    }

    /// Creates the commits, and moves the branch to them. Returns the last.
    fn commit_and_fast_forward(
        &mut self,
        observer: &CheckObserver<'_>,
    ) -> Result<String, MergeError> {
        let lock = MergeLock::acquire(&self.target.worktrees, &self.target.checkout)?;
        self.run_commit_hooks(&lock)?;
        let new_tip = self.create_commits()?;
        if !self.hooks.is_empty() {
            self.require_no_new_credentials(&new_tip)?;
        }
        self.run_check(&new_tip, observer)?;

        let merge = RecordedMerge {
            into: self.into.clone(),
            before: self.ours.clone(),
            after: new_tip.clone(),
            base: self.start.clone(),
        };
        let worktree = self.claimed.worktree.path.clone();
        FastForwardMerge { worktree, tip: self.tip.clone(), merge }.run(&self.target, &lock)?;
        Ok(new_tip)
    }

    /// Refuses a credential that a hook has added, because the person was not asked about it.
    fn require_no_new_credentials(&self, new_tip: &str) -> io::Result<()> {
        let git = self.target.git();
        let changes = changes::of_commit_range(&git, &[new_tip, "--not", &self.ours])?;
        let texts = self.steps.iter().map(|step| &step.text);
        let found = CredentialReport::find(&git, &self.ours, &changes, texts)?.places;
        let start = "nothing was merged, because your git hooks may have added a credential to";
        match warnings::sentence_with_names(start, &(&found - &self.credentials)) {
            Some(refusal) => Err(io::Error::other(refusal + " --no-verify skips the hooks")),
            None => Ok(()),
        }
    }

    /// Warns if the work was written on a remote's commits that the branch lacks.
    fn warn_of_pulled_commits(&mut self) {
        let Self { claimed, target, start, ours, tip, .. } = self;
        if !target.git().is_ancestor(start, ours)
            && claimed.origin.start_commit(&target.checkout, tip).as_ref() != Some(start)
            && claimed.origin.progress.merges.is_empty()
        {
            let warning = "The work builds on commits of your remote that your branch lacks, and they are not included. Pull them if the work needs them.";
            self.warnings.push(warning.to_owned());
        }
    }

    /// Refuses work that only the branch's remote has merged. A second copy would conflict at the next pull.
    fn check_not_at_remote(&self) -> io::Result<()> {
        let Self { claimed, target, into, ours, .. } = self;
        let pattern = format!("refs/remotes/*/{into}");
        let ahead = target.git().run([
            "for-each-ref",
            "--format=%(objectname)",
            "--no-merged",
            ours,
            &pattern,
        ])?;
        let commits_ahead: BTreeSet<_> = ahead.lines().map(str::to_owned).collect();
        let searched_commits = BTreeSet::from([ours.clone()]);
        if !commits_ahead.is_empty()
            && claimed.worktree.search_arrival(
                &self.start,
                &self.tip,
                &commits_ahead,
                &searched_commits,
            )?
            && !claimed.worktree.is_work_in([&self.start, &self.tip], ours)
        {
            return Err(io::Error::other(format!(
                "{into} at your remote already has this work; pull it instead"
            )));
        }
        Ok(())
    }

    /// Refuses work on a file whose starting point the person has still not committed. Git would
    /// take such a file for reverted, deleted or renamed.
    fn check_committed(&self) -> io::Result<()> {
        let git = self.target.git();
        let own = changes::between(&git, &self.start, &self.tip)?;
        let work_paths: BTreeSet<_> = own.iter().map(|change| &change.path).collect();
        let mut start_changes = changes::between(&git, &self.ours, &self.start)?;
        start_changes.retain(|change| work_paths.contains(&change.path));
        self.target.check_clear(&start_changes, &[])
    }

    /// Moves the worker's branch and files to the merged commit, if the branch is ours and no file
    /// is in the way.
    fn move_worker_branch(&self, commit: &str) -> io::Result<()> {
        let Self { claimed, branch, tip, .. } = self;
        let worktree = &claimed.worktree;
        let git = worktree.checkout.reference_git()?;
        git.run(["update-ref", "--no-deref", &worktree.merged_tip_reference(), tip])?;
        if !claimed.move_branch(branch, tip, commit)? {
            return Ok(());
        }

        worktree.record_prerequisites(commit, None)?;
        let mut progress = worktree.recorded_progress().ok_or_else(|| {
            io::Error::new(io::ErrorKind::NotFound, "the worktree's record is missing or damaged")
        })?;
        commit.clone_into(&mut progress.base);
        if let Some(landing) = progress.merges.last_mut() {
            landing.base.clone_from(&landing.before);
        }
        worktree.record_progress(&progress)
    }
}
