//! Builds a worker's work on a remote's branch, and pushes it to a branch of its own.
//! Spec: §11 "Workers"
//!
//! The commits start from what the remote has, so the person's unpushed commits stay private.

pub(crate) mod description;
pub(crate) mod destination;
pub(crate) mod leaks;
mod lfs_copies;
pub(crate) mod private_lines;
pub(crate) mod private_text;
pub(crate) mod pushed;
mod recent_commits;
pub(crate) mod remote;
mod remote_choice;
pub(crate) mod summary;
mod template;
mod uncommitted_text;
mod untracked_files;
mod warnings;

use std::collections::BTreeSet;
use std::io;

use messaging_runtime::files;

use crate::check::CheckObserver;
use crate::git::attributes::TreeAttributes;
use crate::git::changes::{self, GitFileChange};
use crate::git::{GitRunner, mirror, reflog};
use crate::merge::fast_forward::MergeLock;
use crate::merge::plan::PlanPurpose;
use crate::merge::stage::StageCheckout;
use crate::{
    GitRemote, MergeError, MergeOptions, MergePlan, PushFinding, PushedBranch, Worktree,
    abbreviate_list,
};
use destination::{PushDestination, PushRemotes, with_prompt_policy};
use pushed::{PushRecord, PushedWork};

/// Where and how to push.
#[derive(Clone, Debug, Default)]
pub struct PushOptions {
    /// The branch to create. By default it has the worktree's name.
    pub branch: Option<String>,
    /// The branch that the work is meant for. By default it is the remote's own default.
    pub base: Option<String>,
    /// The remote that takes the branch. By default it is the one that `git push` would use.
    pub remote: Option<String>,
    /// How to make the commits.
    pub commits: MergeOptions,
    /// Whether git may ask for a password on the terminal.
    pub can_prompt: bool,
    /// The last commit of the earlier pull request, if the forge says that it is merged.
    pub merged_head: Option<String>,
}

impl PushOptions {
    pub(crate) fn names_other_branch(&self, record: &PushRecord) -> bool {
        self.branch.as_ref().is_some_and(|branch| *branch != record.branch)
    }
}

/// A push that is known to apply. The worktree is locked until this is dropped.
pub struct PushPlan {
    /// The new commits, with their warnings and programs.
    pub commits: MergePlan,
    /// The files in which the branch, with those commits, conflicts with its base.
    pub conflicts: Vec<String>,
    remotes: PushRemotes,
    pub(crate) record: PushRecord,
    pub(crate) base_tip: String,
    /// What the branch will have. Its commit is still that of the branch.
    work: PushedWork,
    can_prompt: bool,
}

/// A push whose commits are final.
pub struct CommittedPush {
    /// What they would publish that needs the person's own answer.
    pub findings: Vec<PushFinding>,
    plan: PushPlan,
}

impl Worktree {
    /// Commits the worktree's files, fetches from the remotes, and plans the commits that its branch lacks.
    ///
    /// Errors: a remote cannot be read, the branch is not ours, there is no work, or a conflict.
    pub fn plan_push(&self, options: &PushOptions) -> Result<PushPlan, MergeError> {
        let mut plan =
            self.begin_plan(self.checkout.clone(), options.commits.clone(), PlanPurpose::Push)?;
        let destination = plan.claimed.read_destination(&plan.target, &plan.tip, options)?;
        plan.require_prerequisites(&destination.base_tip)?;
        plan.start = self.start_after(&plan.start, &plan.tip, &destination.base_tip)?;
        let start = plan.start.clone();
        let onto = self.choose_onto(&plan, &destination)?;

        let PushDestination { remotes, record, base_tip, .. } = destination;
        plan.into.clone_from(&record.branch);
        plan.included = record.merged.as_ref().map(|merged| merged.tip.clone());
        // An earlier request has brought the first part of the work.
        if let Some(merged) = record.merged.as_ref().filter(|merged| merged.start == start) {
            plan.start.clone_from(&merged.tip);
        }
        (plan.reference, plan.ours) = match record.done {
            Some(_) => {
                let reference = remotes.head.tracking_reference(&record.branch);
                let commit = plan.target.git().run(["rev-parse", "--verify", &reference])?;
                (reference, commit)
            }
            None => (remotes.base.tracking_reference(&record.base), base_tip.clone()),
        };
        let mut work = PushedWork {
            tree: plan.trial_merge_all(&onto)?,
            tip: plan.tip.clone(),
            commit: plan.ours.clone(),
            foreign: BTreeSet::new(),
            start,
            onto,
        };

        let mut conflicts = Vec::new();
        let mut tree = work.tree.clone();
        if let Some(done) = &record.done {
            tree = updated_tree(&mut plan, done, &mut work)?;
            let newest_commit = plan.merged_parent.as_ref().unwrap_or(&plan.ours);
            conflicts = self.conflicts_with_base(newest_commit, &tree, &base_tip)?;
        }
        plan.choose_commits(tree)?;
        if plan.steps.is_empty() && record.done.is_none() && record.merged.is_none() {
            let error_message = format!(
                "it has no work to push: none at all, or all of it is in {} or your own branch",
                record.base
            );
            return Err(MergeError::Other(error_message));
        }
        if !plan.steps.is_empty() {
            plan.warn_of_missing_start(&work.onto);
            plan.find_push_warnings();
        }
        Ok(PushPlan {
            commits: plan,
            conflicts,
            remotes,
            record,
            base_tip,
            work,
            can_prompt: options.can_prompt,
        })
    }

    /// Returns the commit of the base branch that the work goes on. Pushed work stays on its own,
    /// unless the worker has taken a later one.
    fn choose_onto(
        &self,
        MergePlan { claimed, target, start, .. }: &MergePlan,
        PushDestination { record, earlier_base, base_tip, .. }: &PushDestination,
    ) -> Result<String, MergeError> {
        let git = target.git();
        let Some(last_push) = &record.done else { return Ok(base_tip.clone()) };
        let has_same_base = record.base == *earlier_base;
        // A stacked request moves on only after the one below it is merged.
        if !has_same_base
            && !self
                .is_work_in([&git.fork_point(&last_push.onto, base_tip), &last_push.onto], base_tip)
        {
            return Err(MergeError::Other(format!(
                "{} was built on {earlier_base}, whose work {} lacks; name a new branch with --branch",
                record.branch, record.base
            )));
        }
        if has_same_base && last_push.start == *start {
            return Ok(last_push.onto.clone());
        }

        if self.is_work_in([&last_push.start, &last_push.tip], start)
            || !claimed.origin.progress.merges.is_empty()
        {
            return Err(MergeError::Other(
                "its work is also merged into your own branch; push that branch instead".to_owned(),
            ));
        }
        let keeps_base =
            has_same_base && git.is_ancestor(&git.fork_point(start, base_tip), &last_push.onto);
        Ok(if keeps_base { &last_push.onto } else { base_tip }.clone())
    }
}

/// Returns the tree of the pushed branch with the changes since the last push, and with those of its reviewers.
fn updated_tree(
    plan: &mut MergePlan,
    done: &PushedWork,
    work: &mut PushedWork,
) -> Result<String, MergeError> {
    let git = plan.target.git();
    plan.included = Some(done.tip.clone());
    plan.merged_parent = (work.onto != done.onto && !git.is_ancestor(&work.onto, &plan.ours))
        .then(|| work.onto.clone());
    work.foreign.clone_from(&done.foreign);
    work.foreign
        .extend(changes::between(&git, &done.commit, &plan.ours)?.iter().map(GitFileChange::name));

    let previous_state = match done.pulled_commit(&git, &plan.tip, &plan.ours) {
        Some(pulled) => pulled,
        None => {
            // A file that only hooks have changed is replaced whole, because merging a reformatted file conflicts.
            let edits = changes::between(&git, &done.tree, &work.tree)?;
            let edited_paths: BTreeSet<_> = edits.into_iter().map(|change| change.path).collect();
            let mut fixes = changes::between(&git, &done.tree, &plan.ours)?;
            fixes.retain(|fix| {
                edited_paths.contains(&fix.path) && !work.foreign.contains(&fix.name())
            });
            changes::apply_to_tree(&git, &done.tree, &fixes)?
        }
    };

    plan.target.try_merge(&previous_state, &plan.ours, &work.tree)?.map_err(|names| {
        MergeError::Conflict(format!(
            "its new work conflicts with other people's commits on {} in {}; nothing was changed",
            plan.into,
            abbreviate_list(&names)
        ))
    })
}

impl CommittedPush {
    /// Returns the commit that the branch will have.
    #[must_use]
    pub fn commit(&self) -> &str {
        &self.plan.work.commit
    }

    /// Returns every warning. Pushing adds none.
    #[must_use]
    pub fn warnings(&self) -> &[String] {
        &self.plan.commits.warnings
    }

    /// Checks the commits, and pushes them. The person must have confirmed the [findings](Self::findings).
    /// With `needs_opening` the work waits for the person until its [request is recorded](Worktree::record_pull_request).
    /// Returns the branch and the warnings.
    ///
    /// Errors: the check, a hook or the remote refused.
    pub fn run(
        self,
        needs_opening: bool,
        observer: &CheckObserver<'_>,
    ) -> Result<(PushedBranch, Vec<String>), MergeError> {
        self.plan.check_and_push(needs_opening, observer)
    }
}

impl PushPlan {
    /// Returns the branch, and its request if it has one.
    #[must_use]
    pub fn branch(&self) -> PushedBranch {
        self.record.summary()
    }

    /// Returns the remote that takes the branch, and the one that has its base.
    #[must_use]
    pub const fn remotes(&self) -> [&GitRemote; 2] {
        [&self.remotes.head, &self.remotes.base]
    }

    /// Whether a request of this work was merged, and nothing is new since.
    #[must_use]
    pub fn is_merged(&self) -> bool {
        self.record.done.is_none() && self.commits.steps.is_empty()
    }

    /// Returns terminal-safe sentences about the programs that would run, and then the warnings.
    #[must_use]
    pub fn risk_warnings(&self) -> Vec<String> {
        self.commits.risk_warnings()
    }

    /// Runs the commit hooks, creates the commits, and searches them and the text of their `request`.
    /// The person must have confirmed the [risks](Self::risk_warnings).
    ///
    /// Errors: a hook refused.
    pub fn commit(mut self, request: &str) -> Result<CommittedPush, MergeError> {
        if !self.commits.steps.is_empty() {
            self.commits.run_commit_hooks(&self.lock()?)?;
            self.work.commit = self.commits.create_commits()?;
        }
        let mut findings = Vec::new();
        if self.work.commit != self.commits.ours || !request.is_empty() {
            findings = self.commits.find_leaks(&self.work.commit, &self.remotes, request)?;
        }
        Ok(CommittedPush { findings, plan: self })
    }

    fn lock(&self) -> io::Result<MergeLock> {
        let worktree = &self.commits.claimed.worktree;
        MergeLock::acquire(&worktree.all, &worktree.checkout)
    }

    fn check_and_push(
        mut self,
        needs_opening: bool,
        observer: &CheckObserver<'_>,
    ) -> Result<(PushedBranch, Vec<String>), MergeError> {
        let worktree = self.commits.claimed.worktree.clone();
        self.commits.run_check(&self.work.commit, observer)?;

        self.record.needs_opening = needs_opening;
        self.record.is_opened &= !needs_opening;
        if self.work.commit != self.commits.ours {
            self.record.attempted = Some(self.work.clone());
            worktree.record_push(&self.record)?;
            let link = self.push(&self.lock()?)?;
            if !self.record.is_opened {
                self.record.url = link.or(self.record.url);
            }
            worktree.update_dependents(&self.work.tip, [&self.work.onto, &self.work.commit])?;
        } else if self.record.done.is_none() {
            return Ok((self.record.summary(), self.commits.warnings));
        }

        self.record.attempted = None;
        self.record.done = Some(self.work);
        worktree.record_push(&self.record)?;
        Ok((self.record.summary(), self.commits.warnings))
    }

    /// Pushes the commit, from the stage if a hook may test its files. Returns the remote's link.
    fn push(&self, _lock: &MergeLock) -> io::Result<Option<String>> {
        let Self { commits: plan, remotes: PushRemotes { head: remote, .. }, .. } = self;
        let MergePlan { target, into: branch, .. } = plan;
        let commit = &self.work.commit;
        // With the variables of our own git, Git LFS would take another folder for a local remote's.
        let folder = files::private_temporary_folder(
            crate::SCRATCH_PREFIX,
            &plan.claimed.worktree.records_folder(),
        )?;
        mirror::write(&folder.path().join(".git"), target, branch, commit)?;
        let network_git = with_prompt_policy(GitRunner::at(folder.path()), self.can_prompt);

        // Git LFS sends its files from a hook, which may be skipped or missing.
        let paths: Vec<_> = plan.changes.iter().map(|change| change.path.as_path()).collect();
        if target.programs.keys().any(|key| key.starts_with("filter.lfs."))
            && TreeAttributes::of(&network_git, commit, &paths)?
                .values("filter")?
                .values()
                .any(|filter| filter == "lfs")
        {
            let lfs_push_result =
                network_git.run_with_output_tail(["lfs", "push", &remote.name, commit]);
            lfs_push_result.map_err(|error| remote.error("send the Git LFS files to", &error))?;
        }

        let hooks = plan.applicable_hooks();
        let git = if !plan.hooks.is_empty() && hooks.has_push_hook() {
            let stage = StageCheckout::prepare(&plan.claimed.worktree, target, branch, commit)?;
            with_prompt_policy(stage.git_with_hooks(&hooks)?, self.can_prompt)
        } else {
            network_git.with_programs(&target.programs, &target.main_checkout.folder)?
        };
        let expected_tip = self.record.done.as_ref().map(|_| plan.ours.as_str());
        let link = remote.push(&git, commit, branch, expected_tip)?;
        target.checkout.reference_git()?.run([
            "update-ref",
            "--no-deref",
            "-m",
            reflog::PUSH_MESSAGE,
            &remote.tracking_reference(branch),
            commit,
        ])?;
        Ok(link)
    }
}
