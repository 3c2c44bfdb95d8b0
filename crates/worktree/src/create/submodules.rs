//! Gives a worktree its submodules, and finds what a worker did in them.
//! Spec: §11 "Workers"
//!
//! A worker can write a submodule's git configuration, also the person's in `.git/modules`. So no
//! command here reads a file with that configuration.

use std::ffi::OsStr;
use std::path::Path;
use std::{fs, io};

use messaging_runtime::files;
use messaging_runtime::program::quoted;

use crate::git::changes::GitFileChange;
use crate::git::checkout::GitCheckout;
use crate::git::private_git::IsolatedGitRunner;
use crate::git::{CancelCheckFn, GitRunner};
use crate::{Worktree, WorktreeOrigin, remove_folder};

/// Clones each submodule from the person's own copy, which needs no network and includes their
/// unpushed commits. Returns the paths of the submodules that stay empty.
pub(crate) fn clone_all(git: &GitRunner<'_>, source: &Path) -> io::Result<Vec<String>> {
    let mut empty_submodules = Vec::new();
    for (name, commit) in git.submodules()? {
        let from = source.join(&name);
        let to = git.folder().join(&name);
        // An earlier checkout may have left a clone.
        if files::real(&to).is_ok_and(|real| real == to) {
            remove_folder(&to)?;
            fs::create_dir(&to)?;
        }
        if !has_commit(&from, &commit) {
            empty_submodules.push(name);
            continue;
        }

        let local_git =
            git.for_folder(source).offline().with_variable("GIT_ALLOW_PROTOCOL", "file");
        let clone_args = ["clone", "--quiet", "--no-checkout", "--"].map(OsStr::new);
        local_git.run(clone_args.into_iter().chain([from.as_os_str(), to.as_os_str()]))?;
        let submodule = git.for_folder(&to);
        submodule.run(["checkout", "--quiet", "--force", "--detach", &commit])?;
        empty_submodules
            .extend(clone_all(&submodule, &from)?.iter().map(|inner| format!("{name}/{inner}")));
    }
    Ok(empty_submodules)
}

fn has_commit(submodule: &Path, commit: &str) -> bool {
    GitCheckout::at(submodule)
        .is_some_and(|found| found.git().resolve(&format!("{commit}^{{commit}}")).is_some())
}

impl Worktree {
    /// Stages the commit of each submodule that the worker moved. Returns the submodules with work
    /// that exists only in the worktree.
    pub(crate) fn stage_submodules(
        &self,
        git: &IsolatedGitRunner<'_>,
        submodules: &[(String, String)],
        origin: &WorktreeOrigin,
    ) -> io::Result<Vec<String>> {
        let mut omitted_submodules = Vec::new();
        for (name, staged) in submodules {
            let base_commit = git.resolve(&format!("{}:{name}", origin.base));
            let state = self.submodule_state(&self.path.join(name), origin, git.cancel_check())?;
            let new_commit = state.head.filter(|head| Some(head) != base_commit.as_ref());

            let mut has_omitted_changes = state.is_dirty;
            if let Some(head) = new_commit {
                // After a merge the staged commit may be the person's, which the clone's must not undo.
                if base_commit.as_ref() == Some(staged) {
                    git.run(["update-index", "--cacheinfo", &format!("160000,{head},{name}")])?;
                } else {
                    has_omitted_changes |= head != *staged;
                }
                has_omitted_changes |= !has_commit(&self.checkout.folder.join(name), &head);
            }
            if has_omitted_changes {
                omitted_submodules.push(name.clone());
            }
        }
        Ok(omitted_submodules)
    }

    fn submodule_state(
        &self,
        folder: &Path,
        origin: &WorktreeOrigin,
        cancel: Option<CancelCheckFn<'_>>,
    ) -> io::Result<SubmoduleState> {
        // A link could form a cycle.
        let is_in_place = files::real(folder).is_ok_and(|real| real == folder);
        let Some(submodule) =
            GitCheckout::at(folder).filter(|found| is_in_place && found.folder == folder)
        else {
            let is_dirty = fs::read_dir(folder).is_ok_and(|mut entries| entries.next().is_some());
            return Ok(SubmoduleState { head: None, is_dirty });
        };

        let head = submodule.git().with_cancel(cancel).resolve("HEAD");
        let git = self.private_git_in(&submodule, head.clone(), origin, cancel)?;
        let status = git.run([
            "status",
            "--porcelain",
            "--untracked-files=normal",
            "--ignore-submodules=all",
        ]);
        let mut is_dirty = !status.is_ok_and(|lines| lines.is_empty());
        is_dirty |= !self.ignored_files(&git, origin).is_ok_and(|names| names.is_empty());
        let main_checkout =
            self.checkout.folder.join(folder.strip_prefix(&self.path).unwrap_or(folder));
        let tips = submodule.git().with_cancel(cancel).run([
            "for-each-ref",
            "--format=%(objectname)",
            "refs/heads",
            "refs/stash",
        ]);
        is_dirty |= tips
            .unwrap_or_default()
            .lines()
            .any(|tip| head.as_deref() != Some(tip) && !has_commit(&main_checkout, tip));
        for (name, commit) in git.submodules().unwrap_or_default() {
            let nested_state = self.submodule_state(&folder.join(name), origin, cancel)?;
            is_dirty |=
                nested_state.is_dirty || nested_state.head.is_some_and(|head| head != commit);
        }
        Ok(SubmoduleState { head, is_dirty })
    }

    /// Refuses a submodule's new commit that the checkout's own submodule lacks, because `clean`
    /// would delete its only copy.
    pub(crate) fn require_submodule_commits(
        &self,
        checkout: &Path,
        changes: &[GitFileChange],
    ) -> io::Result<()> {
        let mut moved_submodules = changes.iter().filter(|change| change.new.is_submodule());
        let Some(missing) = moved_submodules
            .find(|change| !has_commit(&checkout.join(&change.path), &change.new.id))
        else {
            return Ok(());
        };

        let name = quoted(&missing.name());
        let clone_path = quoted(&self.path.join(&missing.path).to_string_lossy());
        let id = &missing.new.id;
        let init_hint = match GitCheckout::at(&checkout.join(&missing.path)) {
            Some(_) => String::new(),
            None => format!("check out or clone the submodule at {name}, and then "),
        };
        Err(io::Error::other(format!(
            "your submodule {name} lacks the commit {id:.12}; {init_hint}get it with `git -C {name} fetch {clone_path} {id}:refs/heads/{}`",
            self.own_branch()
        )))
    }
}

struct SubmoduleState {
    head: Option<String>,
    /// Whether it has files, or submodules of its own, that differ from `head`, or other commits that only it has.
    is_dirty: bool,
}
