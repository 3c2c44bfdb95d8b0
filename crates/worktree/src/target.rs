//! The checkout that a merge changes, and the hooks and scripts that a commit there would run.
//! Spec: §11 "Workers"

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use messaging_runtime::files;

use crate::changes::{self, Change};
use crate::checkout::Checkout;
use crate::config::GitConfig;
use crate::git::{Git, Programs};
use crate::{Worktrees, conflicts, some_of};

/// A checkout that takes a worker's work.
pub(crate) struct Target {
    pub(crate) checkout: Checkout,
    /// The checkout whose programs run. It is another one if a parent worker's worktree takes the work.
    pub(crate) persons: Checkout,
    pub(crate) config: GitConfig,
    pub(crate) programs: Programs,
    pub(crate) worktrees: Worktrees,
    git: Git<'static>,
}

impl Target {
    /// Errors: as [`GitConfig::read`].
    pub(crate) fn at(checkout: Checkout, worktrees: &Worktrees) -> io::Result<Self> {
        let mut config = GitConfig::read(&checkout)?;
        let mut git = checkout.unchecked_git();
        let mut persons = checkout.clone();
        if let Some(parent) = worktrees.containing(&checkout.folder) {
            persons = parent.checkout;
            git = git.running(&config.programs(), &persons.folder)?;
            config = GitConfig::read(&persons)?;
        }

        let programs = config.programs();
        for key in
            programs.keys().filter(|key| key.starts_with("hook.") && key.ends_with(".command"))
        {
            git = git.with_setting(key, ":");
        }
        Ok(Self { checkout, persons, config, programs, worktrees: worktrees.clone(), git })
    }

    /// Returns git with the person's filters, and without hooks.
    pub(crate) fn git(&self) -> Git<'static> {
        self.git.clone()
    }

    /// Returns the current branch and its commit. Errors: the person is in the middle of a git command.
    pub(crate) fn head(&self) -> io::Result<(String, String)> {
        let refuse =
            |why: &str| io::Error::other(format!("{} {why}", self.checkout.folder.display()));
        let is_open = |name: &str| self.checkout.git_dir.join(name).exists();
        let between_steps = [("BISECT_START", "bisect"), ("sequencer", "cherry-pick")]
            .into_iter()
            .find(|(name, _)| is_open(name));
        if let Some(command) = conflicts::open_command(&self.git, &self.checkout)
            .or(between_steps.map(|(_, command)| command))
        {
            return Err(refuse(&format!("has an unfinished `git {command}`")));
        }

        let git = self.git();
        let branch = git.branch_of("HEAD").ok_or_else(|| refuse("is not on a branch"))?;
        Ok((branch, git.resolve("HEAD").ok_or_else(|| refuse("has no commit on its branch"))?))
    }

    /// Refuses changes that would touch the person's uncommitted work.
    pub(crate) fn check_clear(&self, changes: &[Change], staged: &[Change]) -> io::Result<()> {
        match &changes::in_the_way(&self.git(), changes, staged)?[..] {
            [] => Ok(()),
            names => Err(io::Error::other(format!(
                "the merge would overwrite your uncommitted work in {}; commit or move it first",
                some_of(names)
            ))),
        }
    }

    /// Lists the files that the commands of one section of the settings name.
    pub(crate) fn scripts_of(&self, section: &str) -> Vec<PathBuf> {
        let mut paths = Vec::new();
        for (_, command) in self.programs.iter().filter(|(key, _)| key.starts_with(section)) {
            let quoted = command.split(['"', '\'']);
            let words = command.split(|c: char| c.is_whitespace() || "\"'`;|&<>()=".contains(c));
            for word in quoted.chain(words) {
                // A variable or a command may stand for the checkout, as in `$PWD/script`.
                let rest = word.split_once('/').filter(|_| word.starts_with(['$', '/']));
                let names = [word].into_iter().chain(rest.map(|(_, rest)| rest));
                let is_script =
                    |it: &PathBuf| it.is_file() || (word.starts_with("./") && !it.exists());
                paths.extend(names.map(|name| self.checkout.folder.join(name)).filter(is_script));
            }
        }
        paths
    }

    /// Names the changes that are at, below or on the way to these paths, in any case of letters.
    pub(crate) fn changes_to(&self, paths: &[PathBuf], changes: &[Change]) -> BTreeSet<String> {
        let folded = |path: &Path| PathBuf::from(path.to_string_lossy().to_lowercase());
        let real = Vec::from_iter(paths.iter().filter_map(|path| files::real(path).ok()));
        let within =
            paths.iter().chain(&real).filter_map(|it| it.strip_prefix(&self.checkout.folder).ok());
        let within = Vec::from_iter(within.map(folded));

        let is_met = |change: &&Change| {
            let changed = folded(&change.path);
            within.iter().any(|path| changed.starts_with(path) || path.starts_with(&changed))
        };
        changes.iter().filter(is_met).map(Change::name).collect()
    }
}
