//! Finds the hooks that the person's own `git commit` would run.
//! Spec: §11 "Workers"

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{fs, io};

use messaging_runtime::access;
use messaging_runtime::files::IoResultExt as _;
use messaging_runtime::program::{self, quoted};

use crate::git::GitRunner;
use crate::git::config::{self, GitConfig};
use crate::git::target::MergeTarget;
use crate::worktrees;

const BEFORE_COMMIT: [&str; 3] = ["pre-commit", "prepare-commit-msg", "commit-msg"];
const AFTER_COMMIT: &str = "post-commit";
const BEFORE_PUSH: &str = "pre-push";

/// A checkout's commit hooks.
pub(crate) struct CommitHooks {
    folder: PathBuf,
    /// The hooks that git's configuration defines, each with its events.
    configured: BTreeMap<String, Vec<String>>,
    /// The hook that runs once the commits exist.
    last: &'static str,
}

impl CommitHooks {
    pub(crate) fn of(MergeTarget { main_checkout, config, .. }: &MergeTarget) -> Self {
        let folder = match config.find("core.hookspath") {
            // An empty value turns the hooks off, and does not mean the checkout.
            Some(setting) if setting.value.is_empty() => "/dev/null".into(),
            Some(setting) => main_checkout.folder.join(config::with_home(&setting.value)),
            None => main_checkout.common.join("hooks"),
        };
        Self { folder, configured: config.hook_events(), last: AFTER_COMMIT }
    }

    /// Returns the hooks for commits that are pushed, and never reach the checkout.
    pub(crate) fn for_push(self) -> Self {
        Self { last: BEFORE_PUSH, ..self }
    }

    pub(crate) fn names(&self) -> Vec<String> {
        let events = || BEFORE_COMMIT.into_iter().chain([self.last]);
        let files = events().filter(|event| self.executable_hook_file(event).is_some());
        let configured_hooks: BTreeSet<_> =
            events().flat_map(|event| self.configured_for(event)).collect();
        files.chain(configured_hooks).map(str::to_owned).collect()
    }

    /// Whether git has a hook for any event, such as a push.
    pub(crate) fn are_installed(&self) -> bool {
        let is_hook = |file: &PathBuf| !is_inactive(file) && program::is_executable(file);
        !self.names().is_empty() || !self.configured.is_empty() || self.files().iter().any(is_hook)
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

        let files = folders.iter().flat_map(|folder| worktrees::list_folder(folder));
        files.filter(|file| !is_inactive(file)).chain(folders.clone()).collect()
    }

    /// Lists the files of the hooks that exist.
    pub(crate) fn existing_hook_files(&self) -> impl Iterator<Item = PathBuf> {
        BEFORE_COMMIT
            .into_iter()
            .chain([self.last])
            .filter_map(|name| self.executable_hook_file(name))
    }

    /// Lists every file in the hooks' folder.
    pub(crate) fn files(&self) -> Vec<PathBuf> {
        worktrees::list_folder(&self.folder).collect()
    }

    /// Whether any hook can refuse or change a commit.
    pub(crate) fn has_commit_hooks(&self) -> bool {
        BEFORE_COMMIT.into_iter().any(|event| self.has_hook_for(event))
    }

    /// Whether any hook can refuse a push.
    pub(crate) fn has_push_hook(&self) -> bool {
        self.has_hook_for(BEFORE_PUSH)
    }

    /// Fills a folder of the stage with hooks that run the person's own files, and not the worker's versions of them.
    pub(crate) fn write_wrappers(&self, folder: &Path) -> io::Result<()> {
        fs::create_dir_all(folder).with_path("create", folder)?;
        for (event, file) in
            stage_events().filter_map(|event| Some((event, self.executable_hook_file(event)?)))
        {
            let wrapper = folder.join(event);
            let script = format!("#!/bin/sh\nexec {} \"$@\"\n", quoted(&file.to_string_lossy()));
            fs::write(&wrapper, script).with_path("write", &wrapper)?;
            access::permissions(0o700)
                .map(|mode| fs::set_permissions(&wrapper, mode))
                .transpose()?;
        }
        Ok(())
    }

    /// Runs `post-commit` in the person's checkout. Errors: its output.
    pub(crate) fn run_after_commit(&self, target: &MergeTarget) -> io::Result<()> {
        if target.checkout != target.main_checkout {
            return Ok(());
        }

        let git = GitRunner::at(&target.main_checkout.folder).with_hooks();
        if self.configured_for(AFTER_COMMIT).next().is_some() {
            return git
                .run_with_output_tail(["hook", "run", "--ignore-missing", AFTER_COMMIT])
                .map(drop);
        }
        let Some(hook) = self.executable_hook_file(AFTER_COMMIT) else { return Ok(()) };
        // An alias runs it as git would on every system. `git hook run` needs version 2.36.
        git.with_setting("alias.after-merge", &format!("!{}", quoted(&hook.to_string_lossy())))
            .run_with_output_tail(["after-merge"])
            .map(drop)
    }

    fn has_hook_for(&self, event: &str) -> bool {
        self.executable_hook_file(event).is_some() || self.configured_for(event).next().is_some()
    }

    fn configured_for<'a>(&'a self, event: &'a str) -> impl Iterator<Item = &'a str> {
        let hooks = self.configured.iter();
        hooks
            .filter(move |(_, events)| events.iter().any(|own| own == event))
            .map(|(name, _)| name.as_str())
    }

    fn executable_hook_file(&self, name: &str) -> Option<PathBuf> {
        let path = self.folder.join(name);
        (program::is_executable(&path) || (cfg!(windows) && path.is_file())).then_some(path)
    }
}

/// Returns settings that leave each configured hook only the events of the stage. A `post-commit`
/// could otherwise publish work before its check.
pub(crate) fn without_other_events(config: &GitConfig) -> Vec<(String, String)> {
    let is_kept = |event: &String| stage_events().any(|kept| kept == event);
    let mut settings = Vec::new();
    for (name, events) in config.hook_events() {
        if !events.iter().all(is_kept) {
            // An empty value clears the list.
            let values = [String::new()].into_iter().chain(events.into_iter().filter(is_kept));
            settings.extend(values.map(|event| (format!("hook.{name}.event"), event)));
        }
    }
    settings
}

fn stage_events() -> impl Iterator<Item = &'static str> {
    BEFORE_COMMIT.into_iter().chain([BEFORE_PUSH])
}

fn is_inactive(hook: &Path) -> bool {
    hook.extension().is_some_and(|end| end == "sample" || end == "disabled")
}
