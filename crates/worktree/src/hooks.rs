//! Finds the hooks that the person's own `git commit` would run.
//! Spec: §11 "Workers"

use std::io;
use std::path::{Path, PathBuf};

use messaging_runtime::program::{self, quoted};

use crate::target::MergeTarget;
use crate::{config, worktrees};

const BEFORE_COMMIT: [&str; 3] = ["pre-commit", "prepare-commit-msg", "commit-msg"];
const AFTER_COMMIT: &str = "post-commit";
const BEFORE_PUSH: &str = "pre-push";

/// A checkout's commit hooks.
pub(crate) struct CommitHooks {
    folder: PathBuf,
    /// The names of the hooks that git's configuration defines.
    configured: Vec<String>,
    /// The hook that runs once the commits exist.
    last: &'static str,
}

impl CommitHooks {
    pub(crate) fn of(MergeTarget { persons, config, programs, .. }: &MergeTarget) -> Self {
        let folder = match config.find("core.hookspath") {
            // An empty value turns the hooks off, and does not mean the checkout.
            Some(setting) if setting.value.is_empty() => "/dev/null".into(),
            Some(setting) => persons.folder.join(config::with_home(&setting.value)),
            None => persons.common.join("hooks"),
        };
        let configured =
            programs.keys().filter_map(|key| key.strip_prefix("hook.")?.strip_suffix(".command"));
        Self { folder, configured: configured.map(str::to_owned).collect(), last: AFTER_COMMIT }
    }

    /// Returns the hooks for commits that are pushed, and never reach the checkout.
    pub(crate) fn for_push(self) -> Self {
        Self { last: BEFORE_PUSH, ..self }
    }

    pub(crate) fn names(&self) -> Vec<String> {
        let files =
            BEFORE_COMMIT.into_iter().chain([self.last]).filter(|name| self.file(name).is_some());
        files.map(str::to_owned).chain(self.configured.clone()).collect()
    }

    /// Whether git has a hook for any event, such as a push.
    pub(crate) fn are_installed(&self) -> bool {
        let is_hook = |file: &PathBuf| !is_inactive(file) && program::is_executable(file);
        !self.names().is_empty() || self.files().iter().any(is_hook)
    }

    /// Lists the folders and files of the hooks for every event. They may be links, and need not exist.
    pub(crate) fn paths(&self) -> Vec<PathBuf> {
        let mut folders = vec![self.folder.clone()];
        // Husky's generated hooks, in `.husky/_`, run the scripts one folder up.
        if self.folder.ends_with("_") {
            folders.extend(self.folder.parent().map(PathBuf::from));
        }
        // By convention, a hook runs every script in a folder such as `pre-push.d`.
        folders.extend(
            self.files().into_iter().filter(|path| path.extension().is_some_and(|end| end == "d")),
        );

        let files = folders.iter().flat_map(|folder| worktrees::entries(folder));
        files.filter(|file| !is_inactive(file)).chain(folders.clone()).collect()
    }

    /// Lists the files of the hooks that exist.
    pub(crate) fn existing(&self) -> impl Iterator<Item = PathBuf> {
        BEFORE_COMMIT.into_iter().chain([self.last]).filter_map(|name| self.file(name))
    }

    /// Lists every file in the hooks' folder.
    pub(crate) fn files(&self) -> Vec<PathBuf> {
        worktrees::entries(&self.folder).collect()
    }

    /// Whether any hook can refuse or change a commit.
    pub(crate) fn need_stage(&self) -> bool {
        BEFORE_COMMIT.into_iter().any(|name| self.file(name).is_some())
            || !self.configured.is_empty()
    }

    /// Whether any hook can refuse a push.
    pub(crate) fn guard_push(&self) -> bool {
        self.file(BEFORE_PUSH).is_some() || !self.configured.is_empty()
    }

    /// Lists the hooks that run in the stage, each with its file.
    pub(crate) fn in_stage(&self) -> impl Iterator<Item = (&'static str, PathBuf)> {
        BEFORE_COMMIT
            .into_iter()
            .chain([BEFORE_PUSH])
            .filter_map(|name| Some((name, self.file(name)?)))
    }

    /// Runs `post-commit` in the person's checkout. Errors: its output.
    pub(crate) fn run_after_commit(&self, target: &MergeTarget) -> io::Result<()> {
        let Some(hook) = self.file(AFTER_COMMIT) else { return Ok(()) };
        if target.checkout != target.persons {
            return Ok(());
        }

        // An alias runs it as git would on every system. `git hook run` needs version 2.36.
        let git = crate::git::GitRunner::at(&target.persons.folder).with_hooks();
        git.with_setting("alias.after-merge", &format!("!{}", quoted(&hook.to_string_lossy())))
            .capture(["after-merge"])
            .map(drop)
    }

    fn file(&self, name: &str) -> Option<PathBuf> {
        let path = self.folder.join(name);
        (program::is_executable(&path) || (cfg!(windows) && path.is_file())).then_some(path)
    }
}

fn is_inactive(hook: &Path) -> bool {
    hook.extension().is_some_and(|end| end == "sample" || end == "disabled")
}
