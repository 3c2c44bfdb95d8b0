//! Resolves the commit that `--base` names, and finds what starting from it would run.
//! Spec: §11 "Workers"

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::create::{setup, source_checkout};
use crate::git::changes::{self, GitFileChange};
use crate::git::checkout::GitCheckout;
use crate::git::target::MergeTarget;
use crate::merge::{scripts, warnings};
use crate::{BRANCH_PREFIX, Worktree, WorktreeRegistry};

/// The commit that a worktree starts from, instead of the caller's `HEAD`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct WorktreeBase {
    pub(crate) commit: String,
    /// The branch that was named, without its remote, unless it is a worker's.
    pub(crate) branch: Option<String>,
    /// The setup command, if it would run on work that the person's branch lacks.
    pub setup: Option<String>,
    /// The harness's settings that differ from those on the person's branch.
    pub changed_settings: Vec<String>,
    /// Whether the setup command may run on that work. Otherwise it runs on the person's commit.
    pub runs_setup: bool,
}

impl WorktreeBase {
    /// Resolves a branch or a commit in the repository of `cwd`. `settings` are those that the worker's harness reads.
    ///
    /// Errors: `NotFound` if there is no such commit.
    pub fn find(
        all: &WorktreeRegistry,
        cwd: &Path,
        name: &str,
        settings: &[String],
    ) -> io::Result<Self> {
        let (source, _) = source_checkout(all, cwd)?;
        let target = MergeTarget::at(source, all)?;
        let git = target.checkout.git();
        let resolve = |name: &str| {
            git.run([
                "rev-parse",
                "--quiet",
                "--verify",
                "--end-of-options",
                &format!("{name}^{{commit}}"),
            ])
        };
        // As for `git switch`, a name may stand for a branch that only the remote has.
        let resolved_base = [name.to_owned(), format!("origin/{name}")]
            .into_iter()
            .find_map(|name| Some((resolve(&name).ok()?, name)));
        let (commit, name) = resolved_base
            .filter(|(commit, _)| crate::git::is_object_id(commit))
            .ok_or_else(|| {
            io::Error::new(
                io::ErrorKind::NotFound,
                format!("no branch, commit or worker is called \"{name}\""),
            )
        })?;

        let full_ref = git
            .run(["rev-parse", "--symbolic-full-name", "--verify", "--end-of-options", &name])
            .unwrap_or_default();
        let remote_branch = || Some(full_ref.strip_prefix("refs/remotes/")?.split_once('/')?.1);
        let branch = full_ref
            .strip_prefix("refs/heads/")
            .or_else(remote_branch)
            .filter(|branch| !branch.starts_with(BRANCH_PREFIX));
        let mut base = Self { commit, branch: branch.map(str::to_owned), ..Self::default() };

        if let Some(trusted) = user_head_if_lacking(&target.main_checkout, &base.commit) {
            base.setup = setup::configured_command(&target, setup::SETUP_KEY)?;
            let changes = changes::between(&target.main_checkout.git(), &trusted, &base.commit)?;
            base.changed_settings =
                Vec::from_iter(changed_settings(&target.main_checkout, &changes, settings)?);
        }
        Ok(base)
    }
}

impl Worktree {
    /// Commits the worktree's files, and returns its last commit.
    ///
    /// Errors: it is in use, or has an open conflict.
    pub fn commit_files(&self) -> io::Result<String> {
        self.lock_and_load()?.commit_left_over()?;
        self.checkout.git().run(["rev-parse", "--verify", &self.head_reference()])
    }
}

/// Returns the person's current commit, unless its history has `commit`.
pub(crate) fn user_head_if_lacking(main_checkout: &GitCheckout, commit: &str) -> Option<String> {
    let git = main_checkout.git();
    git.resolve("HEAD").filter(|head| !git.is_ancestor(commit, head))
}

/// Names the settings among some changes, and the changed files that links among the settings lead to.
pub(crate) fn changed_settings(
    main_checkout: &GitCheckout,
    changes: &[GitFileChange],
    settings: &[String],
) -> io::Result<BTreeSet<String>> {
    let git = main_checkout.git();
    // A link may also replace a folder on the way to a setting.
    let folders = settings
        .iter()
        .flat_map(|name| Path::new(name).ancestors().skip(1))
        .filter(|folder| *folder != Path::new(""));
    let folders: Vec<_> = folders.into_iter().collect();
    let is_setting = |path: &Path| {
        warnings::is_settings_path(&path.to_string_lossy(), settings)
            || folders.iter().any(|folder| path.ends_with(folder))
    };

    let links = changes::index_entries(&git)?
        .into_iter()
        .filter(|(path, entry)| entry.is_link() && is_setting(path));
    let links: Vec<_> = links.map(|(path, _)| main_checkout.folder.join(path)).collect();
    let mut names = scripts::changes_to(main_checkout, &links, changes);
    names.extend(changes.iter().filter(|change| is_setting(&change.path)).map(GitFileChange::name));
    Ok(names)
}
