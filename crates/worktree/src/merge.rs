//! Plans the merge of a worker's work, and records it once the commits are replayed.
//! Spec: §11 "Workers"

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fmt, io};

use messaging_core::peer_text::one_line;
use serde::Serialize;

use crate::changes::{self, Change};
use crate::journal::Journal;
use crate::replay::{self, Step};
use crate::target::Target;
use crate::{Claimed, Worktree, conflicts, links, some_of, warnings};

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
    /// The person's `git commit` failed, with this output.
    Commit(String),
    /// Anything else.
    Other(String),
}

impl fmt::Display for MergeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Conflict(why) | Self::Other(why) => f.write_str(why),
            Self::Commit(output) => {
                write!(f, "`git commit` failed, so nothing was merged: {output}")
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
pub struct Merged {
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
    /// The hooks and filter scripts that the work changes, and that the merge would run.
    pub changed_scripts: Vec<String>,
    /// The filter scripts among them, which run even without hooks.
    changed_filters: Vec<String>,
    claimed: Claimed,
    target: Target,
    branch: String,
    /// The commit of `into`.
    ours: String,
    /// The commit after which the history is the worker's.
    start: String,
    steps: Vec<Step>,
    commits: u64,
    outside: Vec<String>,
}

impl Worktree {
    /// Plans a merge and runs it without hooks. Errors: those of both steps.
    pub fn merge(&self, cwd: &Path) -> io::Result<Merged> {
        Ok(self.plan_merge(cwd, MergeOptions::default())?.run(false)?)
    }

    /// Commits the worktree's files, and tries to merge them into the checkout that `cwd` is in, or
    /// else into the worktree's own checkout. It changes nothing there, except to undo a killed merge.
    ///
    /// Errors: a conflict, uncommitted work in the way, or the worktree is in use.
    pub fn plan_merge(&self, cwd: &Path, options: MergeOptions) -> Result<MergePlan, MergeError> {
        if options.message.as_ref().is_some_and(|it| it.trim().is_empty()) {
            return Err(MergeError::Other("the commit message is empty".to_owned()));
        }
        self.require_checkout()?;
        let target = Target::at(self.target(cwd), &self.all)?;
        let recovered = Journal::recover(&target)?;
        let mut claimed = self.claim()?;
        let outside = claimed.commit_left_over()?.all();

        let git = target.git();
        let (into, ours) = target.head()?;
        let tip = git.run(["rev-parse", "--verify", &self.head()])?;
        let mut plan = MergePlan {
            start: claimed.origin.start(&git, &tip).ok_or_else(unrelated)?,
            branch: git.branch_of(&self.head()).unwrap_or_else(|| self.own_branch()),
            warnings: Vec::from_iter(recovered),
            hooks: Vec::new(),
            changed_scripts: Vec::new(),
            changed_filters: Vec::new(),
            steps: Vec::new(),
            commits: 0,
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
        let tree = plan.try_whole();
        let is_conflict = matches!(tree, Err(MergeError::Conflict(_)));
        plan.claimed.record_conflict(is_conflict.then(|| plan.tip.clone()))?;
        let changes = plan.choose_steps(tree?, &options)?;
        if !changes.is_empty() {
            self.require_submodule_commits(&plan.target.checkout.folder, &changes)?;
            plan.inspect(&changes, options.no_verify)?;
        }
        Ok(plan)
    }
}

pub(crate) fn unrelated() -> io::Error {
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
        sentences.extend(self.warnings.iter().cloned());
        sentences.join(" ")
    }

    /// Commits the work in the person's checkout. `runs_hooks` says that they have agreed to run
    /// [`hooks`](Self::hooks) and [`changed_scripts`](Self::changed_scripts).
    ///
    /// Errors: `git commit` failed, the checkout has changed since the plan, or a changed filter
    /// script would run without consent. The checkout is then as it was.
    pub fn run(mut self, runs_hooks: bool) -> Result<Merged, MergeError> {
        if !runs_hooks && !self.changed_filters.is_empty() {
            return Err(MergeError::Other(format!(
                "the work changes {}, which a git filter runs, so the person must confirm the merge in a terminal",
                some_of(&self.changed_filters)
            )));
        }
        if !runs_hooks {
            let start = "These git hooks did not run, because nobody confirmed them:";
            self.warnings.extend(warnings::sentence(start, &self.hooks.drain(..).collect()));
        }

        let mut commit = self.ours.clone();
        if self.start != self.tip {
            let worktree = &self.claimed.worktree;
            let work = [self.start.clone(), self.tip.clone()];
            let journal = Journal::begin(&self.target, (&self.into, &self.ours), worktree, work)?;
            commit = replay::run(journal, &self.steps, !self.hooks.is_empty())?;
        }
        if commit != self.ours {
            // The work is merged and recorded, also if the worker's branch cannot follow.
            let _ = self.move_worker(&commit);
        }

        let created = self.steps.len() as u64;
        let Self { branch, into, target, commits, outside, warnings, .. } = self;
        Ok(Merged {
            branch,
            into,
            folder: target.checkout.folder,
            commits,
            created,
            outside,
            commit,
            warnings,
        })
    }

    /// Returns the tree that merging all of the work gives.
    fn try_whole(&self) -> Result<String, MergeError> {
        let Self { target, branch, ours, tip, .. } = self;
        let git = target.git();
        let conflict = |what: &str, names: &[String]| {
            MergeError::Conflict(format!(
                "{branch} {what} in {}; nothing was changed",
                some_of(names)
            ))
        };

        match target.try_merge(&self.start, ours, tip)? {
            Ok(tree) => match &conflicts::with_added_markers(&git, ours, &tree)?[..] {
                [] => Ok(tree),
                marked => Err(conflict("has conflict markers", marked)),
            },
            Err(names) => Err(conflict("conflicts with your branch", &names)),
        }
    }

    /// Refuses work on a file whose starting point the person has still not committed. Git would
    /// take such a file for reverted, deleted or renamed.
    fn check_committed(&self) -> io::Result<()> {
        let git = self.target.git();
        let own = changes::between(&git, &self.start, &self.tip)?;
        let own = BTreeSet::from_iter(own.iter().map(|it| &it.path));
        let mut shared = changes::between(&git, &self.ours, &self.start)?;
        shared.retain(|it| own.contains(&it.path));
        self.target.check_clear(&shared, &[])
    }

    fn range(&self) -> Vec<&str> {
        [self.claimed.origin.progress.range(&self.start, &self.tip), vec![&self.ours, "--"]]
            .concat()
    }

    /// Chooses the commits that lead to `tree`, and returns every change that they make.
    fn choose_steps(&mut self, tree: String, options: &MergeOptions) -> io::Result<Vec<Change>> {
        let git = self.target.git();
        let whole = changes::between(&git, &self.ours, &tree)?;
        if whole.is_empty() {
            return Ok(whole);
        }
        let staged = changes::staged(&git, &self.ours)?;
        self.target.check_clear(&whole, &staged)?;

        let history =
            git.run(["rev-list", "--reverse", "--parents"].into_iter().chain(self.range()))?;
        self.commits = history.lines().count() as u64;
        let is_single = options.squash || options.message.is_some() || self.commits == 1;
        if !is_single && let Some((steps, changes)) = self.each_commit(&history, &tree, &staged)? {
            self.steps = steps;
            return Ok(changes);
        }

        let like_tip = |message: &str| git.commit(&format!("{}^{{tree}}", self.tip), &[], message);
        let source = match &options.message {
            Some(message) => like_tip(message)?,
            None if self.commits == 1 => self.tip.clone(),
            None => {
                let list =
                    ["rev-list", "--reverse", "--no-merges", "--no-commit-header", "--format=%B"];
                let messages = git.run(list.into_iter().chain(self.range()))?;
                like_tip(if messages.is_empty() { &self.branch } else { &messages })?
            }
        };
        self.steps = vec![Step { source, onto: self.ours.clone(), tree }];
        Ok(whole)
    }

    /// Plans a commit for each of the worker's. Returns `None` if the history has a merge,
    /// scaffolding, markers, or a commit that does not apply alone.
    fn each_commit(
        &self,
        history: &str,
        goal: &str,
        staged: &[Change],
    ) -> io::Result<Option<(Vec<Step>, Vec<Change>)>> {
        let git = self.target.git();
        let range = self.range();
        if history.lines().any(|line| line.split(' ').count() != 2)
            || links::is_in_history(&git, &range, &self.tip)?
            || conflicts::is_in_history(&git, &range)?
        {
            return Ok(None);
        }

        let mut steps = Vec::new();
        let mut all = Vec::new();
        let mut onto = self.ours.clone();
        for (commit, parent) in history.lines().filter_map(|line| line.split_once(' ')) {
            let Ok(tree) = self.target.try_merge(parent, &onto, commit)? else { return Ok(None) };
            let changes = changes::between(&git, &onto, &tree)?;
            if !changes.is_empty() {
                let onto = std::mem::replace(&mut onto, tree.clone());
                steps.push(Step { source: commit.to_owned(), onto, tree });
                all.extend(changes);
            }
        }

        let mut seen = BTreeSet::new();
        let first = Vec::from_iter(all.iter().filter(|it| seen.insert(&it.path)).cloned());
        let is_scaffolding =
            |name| self.claimed.origin.copied.contains_key(&name) || self.outside.contains(&name);
        let is_fit = onto == goal
            && !first.iter().map(Change::name).any(is_scaffolding)
            && changes::in_the_way(&git, &first, staged)?.is_empty();
        Ok(is_fit.then_some((steps, all)))
    }

    /// Finds the warnings, and the programs that committing these changes would run.
    fn inspect(&mut self, changes: &[Change], no_verify: bool) -> io::Result<()> {
        let target = &self.target;
        self.warnings.extend(warnings::about(
            &target.git(),
            changes,
            &self.claimed.origin.progress,
            &self.claimed.worktree.all.harness_settings,
        )?);

        let mut scripts = target.changes_to(&target.scripts_of("filter."), changes);
        self.changed_filters = scripts.iter().cloned().collect();

        let hooks = target.hooks()?;
        let others =
            target.changes_to(&[hooks.paths, target.scripts_of("merge.")].concat(), changes);
        if no_verify || hooks.names.is_empty() {
            self.warnings
                .extend(warnings::sentence("The work changes scripts that git runs:", &others));
        } else {
            self.hooks = hooks.names;
            scripts.extend(others);
        }
        self.changed_scripts = scripts.into_iter().collect();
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
            || !changes::in_the_way(&private, &changes, &[])?.is_empty()
        {
            return Ok(());
        }

        git.run(["update-ref", "--no-deref", &worktree.merged_tip(), tip])?;
        if !changes.is_empty() {
            changes::check_out(&private, tip, commit).inspect_err(|_| {
                // A file that a failed filter left out would count as deleted by the worker.
                let _ = crate::journal::write_back(&private, &changes);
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
