//! Plans the merge of a worker's work, builds its commits outside the checkout, and lands them.
//! Spec: §11 "Workers"

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fmt, io};

use messaging_core::peer_text::one_line;
use messaging_core::secrets;
use serde::Serialize;

use crate::changes::{self, GitFileChange};
use crate::config::GitConfig;
use crate::fast_forward::{self, FastForwardMerge, MergeLock};
use crate::history::{self, CommitText, PlannedCommit, WorkerCommit};
use crate::hooks::CommitHooks;
use crate::progress::RecordedMerge;
use crate::scripts::{self, ChangedScripts};
use crate::stage::CommitHookCheckout;
use crate::target::MergeTarget;
use crate::{LockedWorktree, Worktree, abbreviate_list, conflicts, links, warnings};

/// How to merge.
#[derive(Clone, Debug, Default)]
pub struct MergeOptions {
    /// Makes one commit.
    pub squash: bool,
    /// Makes one commit, with this message.
    pub message: Option<String>,
    /// Leaves the person's hooks out of the plan.
    pub no_verify: bool,
}

/// Why work was not merged. The text may quote the worker's files, so escape it for a terminal.
#[derive(Debug)]
#[non_exhaustive]
pub enum MergeError {
    /// A conflict, an unfinished rebase or added markers. See [`Worktree::start_resolving`].
    Conflict(String),
    /// One of the person's hooks refused a commit, with this output.
    Hook(String),
    /// Anything else.
    Other(String),
}

impl fmt::Display for MergeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Conflict(why) | Self::Other(why) => f.write_str(why),
            Self::Hook(output) => {
                write!(f, "a git hook refused a commit, so nothing was merged: {output}")
            }
        }
    }
}

impl std::error::Error for MergeError {}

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

/// The outcome of a merge.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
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
    /// The plan's warnings, and one for hooks that did not run.
    pub warnings: Vec<String>,
    /// The command that brings the work into a checkout that jj manages.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rebase: Option<String>,
}

/// A merge that is known to apply. The worktree is locked until this is dropped.
pub struct MergePlan {
    /// The branch that takes the work.
    pub into: String,
    /// The worker's last commit.
    pub tip: String,
    /// Terminal-safe sentences about credentials, large files and harness settings.
    pub warnings: Vec<String>,
    /// The person's commit hooks, which may run the worker's files.
    pub hooks: Vec<String>,
    /// The files that the work changes, and that choose a program for git or its hooks.
    pub changed_scripts: Vec<String>,
    /// Git's settings whose commands cannot be skipped, and may load the worker's files.
    pub commands: Vec<String>,
    claimed: LockedWorktree,
    target: MergeTarget,
    branch: String,
    /// The commit of `into`.
    ours: String,
    /// The commit after which the history is the worker's.
    start: String,
    steps: Vec<PlannedCommit>,
    commits: u64,
    outside: Vec<String>,
    moves_submodule: bool,
}

impl Worktree {
    /// Commits the worktree's files, and tries to merge them into the checkout that `cwd` is in, or
    /// else into the worktree's own checkout. It changes nothing there, except to finish an interrupted merge.
    ///
    /// Errors: a conflict, uncommitted work in the way, or the worktree is in use.
    pub fn plan_merge(&self, cwd: &Path, options: MergeOptions) -> Result<MergePlan, MergeError> {
        if options.message.as_ref().is_some_and(|message| message.trim().is_empty()) {
            return Err(MergeError::Other("the commit message is empty".to_owned()));
        }
        self.require_checkout()?;
        let target = MergeTarget::at(self.target(cwd), &self.all)?;
        let recovered = fast_forward::finish_interrupted(&self.all, &target.checkout)?;
        let mut claimed = self.claim()?;
        let outside = claimed.commit_left_over()?.all();

        let git = self.checkout.git();
        let (into, ours) = target.destination(&self.id)?;
        let tip = git.run(["rev-parse", "--verify", &self.head()])?;
        let mut plan = MergePlan {
            start: claimed
                .origin
                .start(&target.checkout, &tip)
                .ok_or_else(unrelated_history_error)?,
            branch: git.branch_of(&self.head()).unwrap_or_else(|| self.own_branch()),
            warnings: Vec::from_iter(recovered),
            hooks: Vec::new(),
            changed_scripts: Vec::new(),
            commands: Vec::new(),
            steps: Vec::new(),
            commits: 0,
            moves_submodule: false,
            into,
            tip,
            claimed,
            target,
            ours,
            outside,
        };

        if plan.claimed.origin.has_uncommitted {
            plan.check_committed()?;
        }
        plan.check_not_at_remote()?;
        let tree = plan.trial_merge_all();
        let is_conflict = matches!(tree, Err(MergeError::Conflict(_)));
        plan.claimed.record_conflict(is_conflict.then(|| plan.tip.clone()))?;
        let changes = plan.choose_steps(tree?, &options)?;
        if !changes.is_empty() {
            self.require_submodule_commits(&plan.target.checkout.folder, &changes)?;
            plan.moves_submodule = changes.iter().any(|change| change.new.is_submodule());
            plan.inspect(&changes, options.no_verify)?;
        }
        Ok(plan)
    }
}

pub(crate) fn unrelated_history_error() -> io::Error {
    io::Error::other("its branch has no history in common with yours")
}

impl MergePlan {
    /// Returns what to tell the person before they confirm, safe for a terminal.
    #[must_use]
    pub fn question(&self) -> String {
        let Self { branch, into, .. } = self;
        let action = match self.steps.len() {
            0 => format!("Merging {branch} into {into} changes nothing."),
            1 => format!("Merge {branch} into {into}, as 1 commit."),
            count => format!("Merge {branch} into {into}, as {count} commits."),
        };
        let listing =
            |start, names: &[String]| warnings::sentence(start, &names.iter().cloned().collect());

        let mut sentences = vec![one_line(&action, 600)];
        sentences
            .extend(listing("This runs scripts that the worker changed:", &self.changed_scripts));
        sentences
            .extend(listing("Your git hooks run, and may run the worker's files:", &self.hooks));
        sentences.extend(listing(
            "The commands in these git settings may load the worker's files:",
            &self.commands,
        ));
        sentences.extend(self.warnings.iter().cloned());
        sentences.join(" ")
    }

    /// Creates the commits, and fast-forwards the person's branch to them. `runs_hooks` says that they have agreed to run
    /// [`hooks`](Self::hooks), [`commands`](Self::commands) and [`changed_scripts`](Self::changed_scripts).
    ///
    /// Errors: a hook refused, the checkout has changed since the plan, or a changed script
    /// would run without consent. The checkout is then as it was, unless the error says otherwise.
    pub fn run(mut self, runs_hooks: bool) -> Result<MergeOutcome, MergeError> {
        if !runs_hooks && !self.changed_scripts.is_empty() {
            return Err(MergeError::Other(format!(
                "the work changes {}, which your git runs or reads its settings from, so the person must confirm the merge in a terminal",
                abbreviate_list(&self.changed_scripts)
            )));
        }
        if !runs_hooks && !self.commands.is_empty() {
            return Err(MergeError::Other(format!(
                "the command in your git setting {} may load the worker's files, so confirm the merge in a terminal or with --yes",
                abbreviate_list(&self.commands)
            )));
        }
        if !runs_hooks && !self.hooks.is_empty() && self.claimed.origin.progress.is_refused {
            return Err(MergeError::Other("a git hook has refused this work, so it needs --yes to run the hooks again, or --no-verify".to_owned()));
        }
        if !runs_hooks {
            let start = "These git hooks did not run, because nobody confirmed them:";
            self.warnings.extend(warnings::sentence(start, &self.hooks.drain(..).collect()));
        }

        let commit = if self.start == self.tip { self.ours.clone() } else { self.land()? };
        let is_new = commit != self.ours;
        let rebase =
            (is_new && self.target.is_jj()).then(|| format!("jj rebase -r @ -d {}", self.into));
        // Moving the worker's branch could make jj abandon the commits that it started from.
        if is_new && rebase.is_none() {
            // The work is merged and recorded, also if the worker's branch cannot follow.
            let _ = self.move_worker(&commit);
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

        let created = self.steps.len() as u64;
        let Self { branch, into, target, commits, outside, warnings, .. } = self;
        Ok(MergeOutcome {
            branch,
            into,
            folder: target.checkout.folder,
            commits,
            created,
            outside,
            commit,
            warnings,
            rebase,
        })
    }

    /// Runs the hooks in the stage, and moves the branch to the commits that they leave. Returns the last.
    fn land(&mut self) -> Result<String, MergeError> {
        let Self { claimed, target, into, ours, .. } = self;
        let worktree = &claimed.worktree;
        let lock = MergeLock::acquire(&worktree.all, &target.checkout)?;
        let hooks = CommitHooks::of(target);
        if !self.hooks.is_empty() && hooks.need_stage() {
            let stage = CommitHookCheckout::prepare(&worktree.stage(), target, into, ours)?;
            let commits = stage.run_hooks(&hooks, &self.steps, &mut self.warnings);
            if let Err(MergeError::Hook(_)) = commits {
                claimed.origin.progress.is_refused = true;
                worktree.record(&claimed.origin.progress)?;
            }
            self.steps = commits?;
            // Our git has its own copy of the settings. The post-commit hook's git does not.
            GitConfig::read(&target.checkout)?;
        }

        let after = history::create(target, ours, &self.steps)?;
        let merge = RecordedMerge {
            into: into.clone(),
            before: ours.clone(),
            after: after.clone(),
            base: self.start.clone(),
        };
        FastForwardMerge { worktree: worktree.path.clone(), tip: self.tip.clone(), merge }
            .run(target, &lock)?;
        Ok(after)
    }

    /// Returns the tree that merging all of the work gives.
    fn trial_merge_all(&self) -> Result<String, MergeError> {
        let Self { target, branch, ours, tip, .. } = self;
        let git = target.git();
        let conflict = |what: &str, names: &[String]| {
            MergeError::Conflict(format!(
                "{branch} {what} in {}; nothing was changed",
                abbreviate_list(names)
            ))
        };

        match target.try_merge(&self.start, ours, tip)? {
            Ok(tree) => match &conflicts::with_added_markers(&git, ours, &tree)?[..] {
                [] => Ok(tree),
                marked => Err(conflict("has conflict markers", marked)),
            },
            Err(_) if self.has_arrived()? => {
                Ok(git.run(["rev-parse", &format!("{ours}^{{tree}}")])?)
            }
            Err(names) => Err(conflict("conflicts with your branch", &names)),
        }
    }

    fn has_arrived(&self) -> io::Result<bool> {
        let ours = BTreeSet::from([self.ours.clone()]);
        self.claimed.worktree.search_arrival(&self.start, &self.tip, &ours, &BTreeSet::new())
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
        let ahead = BTreeSet::from_iter(ahead.lines().map(str::to_owned));
        let searched = BTreeSet::from([ours.clone()]);
        if !ahead.is_empty()
            && claimed.worktree.search_arrival(&self.start, &self.tip, &ahead, &searched)?
            && !self.has_arrived()?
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
        let own = BTreeSet::from_iter(own.iter().map(|change| &change.path));
        let mut shared = changes::between(&git, &self.ours, &self.start)?;
        shared.retain(|change| own.contains(&change.path));
        self.target.check_clear(&shared, &[])
    }

    fn range(&self) -> Vec<&str> {
        [self.claimed.origin.progress.range(&self.start, &self.tip), vec![&self.ours, "--"]]
            .concat()
    }

    /// Chooses the commits that lead to `tree`, and returns every change that they make.
    fn choose_steps(
        &mut self,
        tree: String,
        options: &MergeOptions,
    ) -> io::Result<Vec<GitFileChange>> {
        let git = self.target.git();
        let whole = changes::between(&git, &self.ours, &tree)?;
        if whole.is_empty() {
            return Ok(whole);
        }
        if !self.target.is_jj() {
            self.target.check_clear(&whole, &changes::staged(&git, &self.ours)?)?;
        }

        let history = history::read(&git, &self.range())?;
        self.commits = history.len() as u64;
        let is_single = options.squash || options.message.is_some() || self.commits == 1;
        if !is_single && let Some((steps, changes)) = self.each_commit(&history, &tree)? {
            self.steps = steps;
            return Ok(changes);
        }

        let own = history.iter().filter(|commit| commit.parents.len() < 2);
        let messages = Vec::from_iter(own.map(|commit| commit.text.message.trim())).join("\n\n");
        let text = match (&options.message, &history[..]) {
            (Some(message), _) => CommitText { message: message.clone(), author: None },
            (None, [only]) => only.text.clone(),
            (None, _) if messages.is_empty() => {
                CommitText { message: self.branch.clone(), author: None }
            }
            (None, _) => CommitText { message: messages, author: None },
        };
        self.steps = vec![PlannedCommit {
            text,
            onto: git.run(["rev-parse", &format!("{}^{{tree}}", self.ours)])?,
            tree,
        }];
        Ok(whole)
    }

    /// Plans a commit for each of the worker's. Returns `None` if the history has a merge,
    /// scaffolding, markers, or a commit that does not apply alone.
    fn each_commit(
        &self,
        history: &[WorkerCommit],
        goal: &str,
    ) -> io::Result<Option<(Vec<PlannedCommit>, Vec<GitFileChange>)>> {
        let git = self.target.git();
        if history.iter().any(|commit| commit.parents.len() != 1) {
            return Ok(None);
        }

        let mut steps = Vec::new();
        let mut all = Vec::new();
        let mut onto = git.run(["rev-parse", &format!("{}^{{tree}}", self.ours)])?;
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
                all.extend(changes);
            }
        }

        let is_scaffolding =
            |name| self.claimed.origin.copied.contains_key(&name) || self.outside.contains(&name);
        let is_fit = onto == goal
            && !links::is_in_history(&all)
            && !all.iter().map(GitFileChange::name).any(is_scaffolding);
        Ok(is_fit.then_some((steps, all)))
    }

    /// Finds the warnings, and the programs that committing these changes would run.
    fn inspect(&mut self, changes: &[GitFileChange], no_verify: bool) -> io::Result<()> {
        let target = &self.target;
        self.warnings.extend(warnings::merge_warnings(
            &target.git(),
            changes,
            &self.claimed.origin.progress,
            &self.claimed.worktree.all.harness_settings,
        )?);

        if let Some(last) = self.steps.last() {
            let whole = changes::between(&target.git(), &self.ours, &last.tree)?;
            self.warnings.extend(warnings::content_outside_diff(&target.git(), &whole, changes)?);
        }
        if self
            .steps
            .iter()
            .any(|step| secrets::find_in_bytes(step.text.message.as_bytes()).is_some())
        {
            self.warnings
                .push("A commit message may contain a credential. Set another with -m.".to_owned());
        }

        let hooks = CommitHooks::of(target);
        let ChangedScripts { unasked: mut scripts, of_hooks } =
            ChangedScripts::find(target, &hooks, changes);
        if no_verify || hooks.names().is_empty() {
            self.warnings
                .extend(warnings::sentence("The work changes what git hooks run:", &of_hooks));
        } else {
            self.hooks = hooks.names();
            scripts.extend(of_hooks);
        }
        self.changed_scripts = scripts.into_iter().collect();
        self.commands = scripts::loading_checkout(target);
        Ok(())
    }

    /// Moves the worker's branch and files to the merged commit, if the branch is ours and no file
    /// is in the way.
    fn move_worker(&self, commit: &str) -> io::Result<()> {
        let Self { claimed, branch, tip, .. } = self;
        let worktree = &claimed.worktree;
        let git = worktree.checkout.reference_git()?;
        let private = worktree.private_git(&claimed.origin, None)?;
        let changes = changes::between(&git, tip, commit)?;
        if !claimed.deletable_branches(&git).contains(branch)
            || private.head.as_ref() != Some(tip)
            || !changes::blocking_files(&private, &changes, &[])?.is_empty()
        {
            return Ok(());
        }

        git.run(["update-ref", "--no-deref", &worktree.merged_tip(), tip])?;
        if !changes.is_empty() {
            changes::check_out(&private, tip, commit).inspect_err(|_| {
                // A file that a failed filter left out would count as deleted by the worker.
                let _ = changes::write_back(&private, &changes);
            })?;
            private.save_index()?;
        }
        git.run(["update-ref", "-m", "merged", &format!("refs/heads/{branch}"), commit, tip])?;
        claimed.record_moved(branch, commit)?;

        let mut progress = worktree.recorded_progress().ok_or(io::ErrorKind::NotFound)?;
        commit.clone_into(&mut progress.base);
        if let Some(landing) = progress.merges.last_mut() {
            landing.base.clone_from(&landing.before);
        }
        worktree.record(&progress)
    }
}
