//! Plans the commits that bring a worker's work onto another commit, and creates them outside the checkout.
//! Spec: §11 "Workers"
//!
//! A merge, a check and a push start with the same plan.

use std::collections::BTreeSet;
use std::io;

use crate::check::{CheckObserver, PlannedCheck};
use crate::create::links;
use crate::git::changes::{self, GitFileChange};
use crate::git::checkout::GitCheckout;
use crate::git::config::GitConfig;
use crate::git::hooks::CommitHooks;
use crate::git::target::MergeTarget;
use crate::merge::fast_forward::{self, MergeLock};
use crate::merge::hidden_secrets::{HIDDEN_SECRET, HiddenLines};
use crate::merge::history::{self, CommitText, PlannedCommit, WorkerCommit};
use crate::merge::scripts::{self, ChangedScripts};
use crate::merge::stage::StageCheckout;
use crate::merge::warnings::CredentialReport;
use crate::merge::{conflicts, warnings};
use crate::{LockedWorktree, Worktree, abbreviate_list};

/// How to merge.
#[derive(Clone, Debug, Default)]
pub struct MergeOptions {
    /// Makes one commit.
    pub squash: bool,
    /// Makes one commit, with this message.
    pub message: Option<String>,
    /// Leaves the person's hooks and check out of the plan.
    pub no_verify: bool,
    /// Whether an agent asks. Its check does not count for the person.
    pub is_agent: bool,
}

/// Why work was not merged. The text may quote the worker's files, so escape it for a terminal.
#[derive(Debug, thiserror::Error)]
pub enum MergeError {
    /// A conflict, an unfinished rebase or added markers. See [`Worktree::start_resolving`].
    #[error("{0}")]
    Conflict(String),
    /// One of the person's hooks refused a commit, with this output.
    #[error("a git hook refused a commit, so nothing was merged: {0}")]
    Hook(String),
    /// The check failed, with this end of its output.
    #[error("the check failed, so nothing was changed")]
    Check(String),
    /// The check has not passed, and nobody has confirmed that it may run.
    #[error("the check has not passed for this work, and running it needs a confirmation")]
    Unchecked,
    /// Anything else.
    #[error("{0}")]
    Other(String),
}

impl From<io::Error> for MergeError {
    fn from(error: io::Error) -> Self {
        error.downcast().unwrap_or_else(|other| Self::Other(other.to_string()))
    }
}

impl From<MergeError> for io::Error {
    fn from(error: MergeError) -> Self {
        Self::other(error)
    }
}

/// What a plan's commits are for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum PlanPurpose {
    Merge,
    Check,
    Push,
}

/// Commits that are known to apply. The worktree is locked until this is dropped.
pub struct MergePlan {
    /// The branch that takes the work.
    pub into: String,
    /// The worker's last commit.
    pub tip: String,
    /// Terminal-safe sentences about credentials, large files and harness settings.
    pub warnings: Vec<String>,
    /// The person's hooks, which may run the worker's files.
    pub hooks: Vec<String>,
    /// The files that the work changes, and that choose a program for git or its hooks.
    pub changed_scripts: Vec<String>,
    /// Git's settings whose commands cannot be skipped, and may load the worker's files.
    pub commands: Vec<String>,
    /// The files, and other places, to which the commits may add a credential.
    pub(crate) credentials: BTreeSet<String>,
    /// The files in which only an earlier commit has a password or private text.
    pub(crate) hidden_secrets: BTreeSet<String>,
    pub(crate) claimed: LockedWorktree,
    pub(crate) target: MergeTarget,
    pub(crate) options: MergeOptions,
    purpose: PlanPurpose,
    pub(crate) branch: String,
    /// The commit that the work goes on.
    pub(crate) ours: String,
    /// The reference at which `ours` was found.
    pub(crate) reference: String,
    /// The commit after which the history is the worker's.
    pub(crate) start: String,
    /// The worker's commit up to which `ours` has the work already.
    pub(crate) included: Option<String>,
    /// A second parent. There is then only one commit.
    pub(crate) merged_parent: Option<String>,
    pub(crate) steps: Vec<PlannedCommit>,
    /// Every change that the steps make.
    pub(crate) changes: Vec<GitFileChange>,
    check: Option<PlannedCheck>,
    pub(crate) commits: u64,
    pub(crate) outside: Vec<String>,
    pub(crate) moves_submodule: bool,
}

impl Worktree {
    /// Locks the worktree, commits its files, and returns a plan without commits. That of a push
    /// still lacks its destination.
    pub(crate) fn begin_plan(
        &self,
        checkout: GitCheckout,
        options: MergeOptions,
        purpose: PlanPurpose,
    ) -> Result<MergePlan, MergeError> {
        if options.message.as_ref().is_some_and(|message| message.trim().is_empty()) {
            return Err(MergeError::Other("the commit message is empty".to_owned()));
        }
        self.require_checkout()?;
        let target = MergeTarget::at(checkout, &self.all)?;
        let recovery_note = match purpose {
            PlanPurpose::Merge => fast_forward::finish_interrupted(&self.all, &target.checkout)?,
            PlanPurpose::Check | PlanPurpose::Push => None,
        };
        let mut locked_worktree = self.lock_and_load()?;
        let uncommitted_files = locked_worktree.commit_left_over()?.all();

        let git = self.checkout.git();
        let (into, ours) = match purpose {
            PlanPurpose::Merge | PlanPurpose::Check => target.destination(&self.id)?,
            PlanPurpose::Push => Default::default(),
        };
        let tip = git.run(["rev-parse", "--verify", &self.head_reference()])?;
        let start = self
            .work_start(&locked_worktree.origin, &target.checkout, &tip)
            .ok_or_else(unrelated_history_error)?;
        locked_worktree.record_committed(&start, &tip)?;
        Ok(MergePlan {
            start,
            branch: git.branch_of(&self.head_reference()).unwrap_or_else(|| self.own_branch()),
            warnings: recovery_note.into_iter().collect::<Vec<_>>(),
            hooks: Vec::new(),
            changed_scripts: Vec::new(),
            commands: Vec::new(),
            credentials: BTreeSet::new(),
            hidden_secrets: BTreeSet::new(),
            reference: "HEAD".to_owned(),
            included: None,
            merged_parent: None,
            steps: Vec::new(),
            changes: Vec::new(),
            check: None,
            commits: 0,
            moves_submodule: false,
            into,
            tip,
            claimed: locked_worktree,
            target,
            options,
            purpose,
            ours,
            outside: uncommitted_files,
        })
    }
}

pub(crate) fn unrelated_history_error() -> io::Error {
    io::Error::other("its branch has no history in common with yours")
}

impl MergePlan {
    /// Returns the command of the check, if that has still to pass.
    #[must_use]
    pub fn pending_check(&self) -> Option<&str> {
        let tree = &self.steps.last()?.tree;
        self.check.as_ref().filter(|check| !check.has_passed(tree)).map(PlannedCheck::command)
    }

    /// Returns terminal-safe sentences about the programs that would run, and then the warnings.
    pub(crate) fn risk_warnings(&self) -> Vec<String> {
        let check: Vec<_> = self.pending_check().map(str::to_owned).into_iter().collect();
        let listings = [
            ("Git will run scripts that the worker changed:", &self.changed_scripts),
            ("Your git hooks run, and may run the worker's files:", &self.hooks),
            ("Your check runs first, on the worker's files:", &check),
            ("The commands in these git settings may load the worker's files:", &self.commands),
        ];
        let sentences = listings.into_iter().filter_map(|(start, names)| {
            warnings::sentence_with_names(start, &names.iter().cloned().collect())
        });
        sentences.chain(self.warnings.iter().cloned()).collect()
    }

    /// Refuses a plan with any program that needs a confirmation.
    pub(crate) fn refuse_unconfirmed_programs(&self) -> Result<(), MergeError> {
        if !self.changed_scripts.is_empty() {
            return Err(MergeError::Other(format!(
                "the work changes {}, which your git runs or reads its settings from, so the \
                 person must confirm the merge in a terminal",
                abbreviate_list(&self.changed_scripts)
            )));
        }
        if self.pending_check().is_some() {
            return Err(MergeError::Unchecked);
        }
        if !self.commands.is_empty() {
            return Err(MergeError::Other(format!(
                "the command in your git setting {} may load the worker's files, so confirm the \
                 merge in a terminal or with --yes",
                abbreviate_list(&self.commands)
            )));
        }
        if !self.hooks.is_empty() {
            return Err(MergeError::Other(format!(
                "the git hook {} may run the worker's code, so pass --yes to run it, or --no-verify to skip it",
                abbreviate_list(&self.hooks)
            )));
        }
        Ok(())
    }

    /// Returns the tree that merging all of the work gives, and records a conflict.
    pub(crate) fn merged_tree(&mut self) -> Result<String, MergeError> {
        self.require_prerequisites(&self.ours)?;
        let tree = self.trial_merge_all(&self.ours);
        let is_conflict = matches!(tree, Err(MergeError::Conflict(_)));
        self.claimed.record_conflict(is_conflict.then(|| self.tip.clone()))?;
        tree
    }

    /// Returns the tree that merging all of the work into `ours` gives.
    pub(crate) fn trial_merge_all(&self, ours: &str) -> Result<String, MergeError> {
        let Self { target, branch, tip, .. } = self;
        let git = target.git();
        let conflict_error = |what: &str, names: &[String]| {
            MergeError::Conflict(format!(
                "{} {what} in {}; nothing was changed",
                self.claimed.worktree.branch_display_name(branch),
                abbreviate_list(names)
            ))
        };

        match target.try_merge(&self.start, ours, tip)? {
            Ok(tree) => match &conflicts::with_added_markers(&git, ours, &tree)?[..] {
                [] => Ok(tree),
                marked => Err(conflict_error("has conflict markers", marked)),
            },
            Err(_) if self.claimed.worktree.is_work_in([&self.start, tip], ours) => {
                Ok(git.tree_of(ours)?)
            }
            // The worker has all of the base already, so there is nothing for it to resolve.
            Err(names) if self.purpose == PlanPurpose::Push && git.is_ancestor(ours, tip) => {
                Err(MergeError::Other(format!(
                    "its work conflicts with the remote's base branch in {}, because it builds on \
                     your unpushed commits or uncommitted files; push those first",
                    abbreviate_list(&names)
                )))
            }
            Err(names)
                if self.purpose == PlanPurpose::Push && !git.is_ancestor(&self.start, ours) =>
            {
                Err(MergeError::Conflict(format!(
                    "{}. It builds on commits that the remote lacks: if it needs those, push them \
                     first",
                    conflict_error("conflicts with the remote's base branch", &names)
                )))
            }
            Err(names) if self.purpose == PlanPurpose::Push => {
                Err(conflict_error("conflicts with the remote's base branch", &names))
            }
            Err(names) if self.has_pulled() => Err(MergeError::Other(format!(
                "its work builds on the remote's changes to {}, which your branch lacks; run `git \
                 pull` first",
                abbreviate_list(&names)
            ))),
            Err(names) => Err(conflict_error("conflicts with your branch", &names)),
        }
    }

    /// Whether the worker has taken commits from the destination's remote branch that the destination lacks.
    pub(crate) fn has_pulled(&self) -> bool {
        let git = self.target.git();
        let pattern = format!("refs/remotes/*/{}", self.into);
        let tips =
            git.run(["for-each-ref", "--format=%(objectname)", &pattern]).unwrap_or_default();
        let LockedWorktree { worktree, origin, .. } = &self.claimed;
        let pulled = worktree.pulled_commit(&origin.base, &self.tip, tips.lines());
        pulled.is_some_and(|pulled| !git.is_ancestor(&pulled, &self.ours))
    }

    /// Chooses the commits that lead to `tree`, and finds their warnings and programs.
    pub(crate) fn choose_commits(&mut self, tree: String) -> io::Result<()> {
        self.changes = self.choose_steps(tree)?;
        if self.steps.is_empty() {
            return Ok(());
        }
        self.claimed
            .worktree
            .require_submodule_commits(&self.target.checkout.folder, &self.changes)?;
        self.moves_submodule = self.changes.iter().any(|change| change.new.is_submodule());
        self.find_warnings()?;
        self.find_programs()
    }

    /// Returns the branch that has the work while it is checked.
    pub(crate) fn feature_branch(&self) -> &str {
        if self.purpose == PlanPurpose::Push { &self.into } else { &self.branch }
    }

    pub(crate) fn range(&self) -> Vec<&str> {
        let mut range = self.claimed.origin.progress.rev_list_range(&self.start, &self.tip);
        range.extend(self.included.iter().chain(&self.merged_parent).map(String::as_str));
        [range, vec![&self.ours, "--"]].concat()
    }

    /// Chooses the commits that lead to `tree`, and returns every change that they make.
    fn choose_steps(&mut self, tree: String) -> io::Result<Vec<GitFileChange>> {
        let git = self.target.git();
        let mut net_changes = changes::between(&git, &self.ours, &tree)?;
        if net_changes.is_empty() && self.merged_parent.is_none() {
            return Ok(net_changes);
        }
        if self.purpose == PlanPurpose::Merge && !self.target.is_jj() {
            self.target.check_clear(&net_changes, &changes::staged(&git, &self.ours)?)?;
        }

        let history = history::read(&git, &self.range())?;
        self.commits = history.len() as u64;
        let MergeOptions { squash, message, .. } = &self.options;
        let is_single =
            *squash || message.is_some() || self.commits == 1 || self.merged_parent.is_some();
        if !is_single && let Some((steps, changes)) = self.plan_each_commit(&history, &tree)? {
            self.steps = steps;
            return Ok(changes);
        }

        let own = history.iter().filter(|commit| commit.parents.len() < 2);
        let messages =
            own.map(|commit| commit.text.message.trim()).collect::<Vec<_>>().join("\n\n");
        let text = match (message, &history[..]) {
            (Some(message), _) => CommitText { message: message.clone(), author: None },
            (None, _) if messages.is_empty() && self.merged_parent.is_some() => {
                let message = format!("Merge the base branch into {}", self.into);
                CommitText { message, author: None }
            }
            (None, [only]) => only.text.clone(),
            (None, [.., last]) if messages.is_empty() => last.text.clone(),
            (None, []) => CommitText { message: self.branch.clone(), author: None },
            (None, _) => CommitText { message: messages, author: None },
        };
        // What a merge commit takes from its second parent is not the worker's.
        if let Some(parent) = &self.merged_parent {
            let own = changes::between(&git, parent, &tree)?;
            let work_paths: BTreeSet<_> = own.iter().map(|change| &change.path).collect();
            net_changes.retain(|change| work_paths.contains(&change.path));
        }
        self.steps = vec![PlannedCommit { text, onto: git.tree_of(&self.ours)?, tree }];
        Ok(net_changes)
    }

    /// Plans a commit for each of the worker's. Returns `None` if the history has a merge,
    /// scaffolding, markers, or a commit that does not apply alone.
    fn plan_each_commit(
        &self,
        history: &[WorkerCommit],
        goal: &str,
    ) -> io::Result<Option<(Vec<PlannedCommit>, Vec<GitFileChange>)>> {
        let git = self.target.git();
        if history.iter().any(|commit| commit.parents.len() != 1) {
            return Ok(None);
        }

        let mut steps = Vec::new();
        let mut all_changes = Vec::new();
        let mut onto = git.tree_of(&self.ours)?;
        for WorkerCommit { id, parents, text } in history {
            let Ok(tree) = self.target.try_merge(&parents.concat(), &onto, id)? else {
                return Ok(None);
            };
            let changes = changes::between(&git, &onto, &tree)?;
            if !conflicts::with_added_markers(&git, &onto, &tree)?.is_empty() {
                return Ok(None);
            }
            if !changes.is_empty() {
                let onto = std::mem::replace(&mut onto, tree.clone());
                steps.push(PlannedCommit { text: text.clone(), onto, tree });
                all_changes.extend(changes);
            }
        }

        let is_local_only =
            |name| self.claimed.origin.copied.contains_key(&name) || self.outside.contains(&name);
        let can_keep_history = onto == goal
            && !links::has_transient_link(&all_changes)
            && !all_changes.iter().map(GitFileChange::name).any(is_local_only);
        Ok(can_keep_history.then_some((steps, all_changes)))
    }

    fn find_warnings(&mut self) -> io::Result<()> {
        let Self { claimed, changes, steps, .. } = self;
        let git = self.target.git();
        // A push searches its final commits instead.
        if self.purpose != PlanPurpose::Push {
            let texts = steps.iter().map(|step| &step.text);
            let report = CredentialReport::find(&git, &self.ours, changes, texts)?;
            self.warnings.extend(report.warnings());
            self.credentials = report.places;
        }
        let settings = &claimed.worktree.all.harness_settings;
        self.warnings.extend(warnings::merge_warnings(changes, &claimed.origin.progress, settings));

        if let Some(last) = steps.last() {
            let net_changes = changes::between(&git, &self.ours, &last.tree)?;
            let hidden = HiddenLines::find(&git, &net_changes, changes)?;
            self.warnings.extend(warnings::content_outside_diff(
                &git,
                &net_changes,
                &hidden.files,
            )?);
            if self.purpose == PlanPurpose::Merge {
                self.hidden_secrets = self.find_hidden_secrets(hidden)?;
                self.warnings
                    .extend(warnings::sentence_with_names(HIDDEN_SECRET, &self.hidden_secrets));
            }
        }
        Ok(())
    }

    /// Finds the programs that committing the changes would run.
    fn find_programs(&mut self) -> io::Result<()> {
        let hooks = self.applicable_hooks();
        let ChangedScripts { unasked: mut scripts, of_hooks } =
            ChangedScripts::find(&self.target, &self.target.git(), &hooks, &self.changes);
        let will_have_hooks = hooks.are_installed()
            || !scripts::changes_to(&self.target.main_checkout, &hooks.paths(), &self.changes)
                .is_empty();
        if self.options.no_verify || !will_have_hooks {
            self.warnings.extend(warnings::sentence_with_names(
                "The work changes what git hooks run:",
                &of_hooks,
            ));
        } else {
            self.hooks = hooks.names();
            scripts.extend(of_hooks);
        }
        self.changed_scripts = scripts.into_iter().collect();
        self.commands = scripts::settings_loading_checkout(&self.target);

        if !self.options.no_verify {
            self.check = PlannedCheck::of(self, None)?;
        }
        if let Some(check) = &self.check {
            let changed_scripts = scripts::changes_to_command(
                &self.target.main_checkout,
                check.command(),
                &self.changes,
            );
            self.warnings.extend(warnings::sentence_with_names(
                "The work changes what the check runs:",
                &changed_scripts,
            ));
        }
        Ok(())
    }

    pub(crate) fn applicable_hooks(&self) -> CommitHooks {
        match self.purpose {
            PlanPurpose::Push => CommitHooks::of(&self.target).for_push(),
            PlanPurpose::Merge | PlanPurpose::Check => CommitHooks::of(&self.target),
        }
    }

    /// Runs the confirmed hooks in the stage, and keeps the commits as they leave them.
    pub(crate) fn run_commit_hooks(&mut self, _lock: &MergeLock) -> Result<(), MergeError> {
        let hooks = self.applicable_hooks();
        if self.hooks.is_empty() || !hooks.has_commit_hooks() {
            return Ok(());
        }

        let Self { claimed, target, into, ours, .. } = self;
        let stage = StageCheckout::prepare(&claimed.worktree, target, into, ours)?;
        let commits = stage.run_hooks(&hooks, &self.steps, &mut self.warnings)?;
        // A merge commit is needed even if it changes no file.
        if !commits.is_empty() || self.merged_parent.is_none() {
            self.steps = commits;
        } else {
            for step in &mut self.steps {
                step.tree.clone_from(&step.onto);
            }
        }
        // Our git has its own copy of the settings. The post-commit hook's git does not.
        GitConfig::read(&target.checkout)?;
        Ok(())
    }

    /// Creates the commits, and returns the last.
    pub(crate) fn create_commits(&self) -> io::Result<String> {
        history::create_commits(
            &self.target,
            &self.ours,
            &self.steps,
            self.merged_parent.as_deref(),
        )
    }

    /// Runs the check on the `last` commit, unless its tree has passed.
    pub(crate) fn run_check(
        &self,
        last: &str,
        observer: &CheckObserver<'_>,
    ) -> Result<(), MergeError> {
        if let (Some(check), Some(_)) = (&self.check, self.pending_check()) {
            let outcome = check.run(&self.target, last, observer)?;
            if !outcome.passed {
                return Err(MergeError::Check(outcome.output));
            }
            GitConfig::read(&self.target.checkout)?;
        }
        Ok(())
    }
}
