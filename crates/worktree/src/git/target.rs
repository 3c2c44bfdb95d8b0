//! The checkout that a merge changes, with its settings.
//! Spec: §11 "Workers"

use std::io;

use crate::git::changes::{self, GitFileChange};
use crate::git::checkout::GitCheckout;
use crate::git::config::GitConfig;
use crate::git::{GitProgramSettings, GitRunner, pinned};
use crate::merge::conflicts;
use crate::{WorktreeRegistry, abbreviate_list};

/// A checkout that takes a worker's work.
pub(crate) struct MergeTarget {
    pub(crate) checkout: GitCheckout,
    /// The checkout whose programs run. It is another one if a parent worker's worktree takes the work.
    pub(crate) main_checkout: GitCheckout,
    pub(crate) config: GitConfig,
    pub(crate) programs: GitProgramSettings,
    pub(crate) worktrees: WorktreeRegistry,
    git: GitRunner<'static>,
}

impl MergeTarget {
    /// Errors: as [`GitConfig::read`] and [`WorktreeRegistry::check_scripts`].
    pub(crate) fn at(checkout: GitCheckout, worktrees: &WorktreeRegistry) -> io::Result<Self> {
        let parent = worktrees.containing(&checkout.folder);
        let main_checkout = parent.map_or_else(|| checkout.clone(), |parent| parent.checkout);
        let mut config = GitConfig::read(&checkout)?;
        let git = pinned::pinned_git(&checkout, &config, &main_checkout, &worktrees.state)?;
        if main_checkout != checkout {
            config = GitConfig::read(&main_checkout)?;
        }
        worktrees.check_scripts(&main_checkout)?;

        let programs = config.programs();
        Ok(Self { checkout, main_checkout, config, programs, worktrees: worktrees.clone(), git })
    }

    /// Returns git in the person's own checkout, where their signing program runs.
    pub(crate) fn persons_git(&self) -> io::Result<GitRunner<'static>> {
        if self.main_checkout == self.checkout {
            return Ok(self.git());
        }
        pinned::pinned_git(
            &self.main_checkout,
            &self.config,
            &self.main_checkout,
            &self.worktrees.state,
        )
    }

    /// Returns git with the person's filters, and without hooks.
    pub(crate) fn git(&self) -> GitRunner<'static> {
        self.git.clone()
    }

    /// Returns the current branch and its commit. Errors: the person is in the middle of a git command.
    pub(crate) fn head(&self) -> io::Result<(String, String)> {
        let checkout_error =
            |why: &str| io::Error::other(format!("{} {why}", self.checkout.folder.display()));
        let has_state_file = |name: &str| self.checkout.git_dir.join(name).exists();
        let paused_command = [("BISECT_START", "bisect"), ("sequencer", "cherry-pick")]
            .into_iter()
            .find(|(name, _)| has_state_file(name));
        if let Some(command) = conflicts::open_command(&self.git, &self.checkout)
            .or(paused_command.map(|(_, command)| command))
        {
            return Err(checkout_error(&format!("has an unfinished `git {command}`")));
        }

        let git = self.git();
        let branch = git.branch_of("HEAD").ok_or_else(|| checkout_error("is not on a branch"))?;
        Ok((
            branch,
            git.resolve("HEAD").ok_or_else(|| checkout_error("has no commit on its branch"))?,
        ))
    }

    /// Whether jj manages the checkout's files. A fast-forward would duplicate its working-copy commit.
    pub(crate) fn is_jj(&self) -> bool {
        self.checkout.has_jj()
    }

    /// Returns the branch that takes a worktree's work, and the commit that the work goes on. For jj
    /// the branch is a new one. Errors: as [`head`](Self::head).
    pub(crate) fn destination(&self, worktree: &str) -> io::Result<(String, String)> {
        if !self.is_jj() {
            return self.head();
        }
        let branch = format!("merged-{worktree}");
        let existing_tip = self
            .git
            .resolve(&format!("refs/heads/{branch}"))
            .filter(|tip| !self.git.is_ancestor(tip, "HEAD"));
        Ok((
            branch,
            existing_tip.map_or_else(|| self.git.run(["rev-parse", "--verify", "HEAD"]), Ok)?,
        ))
    }

    /// Refuses changes that would touch the person's uncommitted work.
    pub(crate) fn check_clear(
        &self,
        changes: &[GitFileChange],
        staged: &[GitFileChange],
    ) -> io::Result<()> {
        match &changes::blocking_files(&self.git(), changes, staged)?[..] {
            [] => Ok(()),
            names => Err(io::Error::other(format!(
                "the merge would overwrite your uncommitted work in {}; commit or stash it first",
                abbreviate_list(names)
            ))),
        }
    }
}
