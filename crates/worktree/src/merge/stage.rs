//! Runs the person's hooks in the stage: a separate repository, outside their checkout.
//! Spec: §11 "Workers"

use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use messaging_runtime::files;

use crate::create::{copies, location, setup, submodules};
use crate::git::changes::{self, GitFileChange};
use crate::git::hooks::CommitHooks;
use crate::git::private_git::{EXCLUDED, copy_index};
use crate::git::target::MergeTarget;
use crate::git::{GitRunner, mirror};
use crate::merge::history::{CommitText, PlannedCommit};
use crate::merge::warnings;
use crate::{MergeError, Worktree, abbreviate_list, remove_folder};

/// The folders of installed packages that the stage borrows if there is no setup command.
pub(crate) const LINKED: [&str; 2] = [location::PACKAGES, ".venv"];
/// The file in the stage's git folder that says that its last use ended in order.
const AT_REST: &str = "messaging.rest";
/// The folder in the stage's git folder whose hooks run the person's.
const WRAPPERS: &str = "messaging.hooks";

/// Deletes each `.git` and each special file below `folder`, because `git clean` leaves them. It
/// follows no link, and skips the folders in `keep`.
fn remove_what_git_overlooks(top: &Path, folder: &Path, keep: &[String]) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let kind = entry.file_type()?;
        let is_git = entry.file_name().eq_ignore_ascii_case(".git");
        if kind.is_dir() && is_git {
            remove_folder(&entry.path())?;
        } else if kind.is_dir() {
            if !keep.iter().any(|name| top.join(name) == entry.path()) {
                remove_what_git_overlooks(top, &entry.path(), keep)?;
            }
        } else if is_git || !(kind.is_file() || kind.is_symlink()) {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

/// A checkout of the branch that takes a worker's work.
pub(crate) struct StageCheckout<'a> {
    target: &'a MergeTarget,
    git: GitRunner<'static>,
    git_dir: PathBuf,
    /// The folders that are links to the person's.
    links: Vec<String>,
}

impl<'a> StageCheckout<'a> {
    /// Checks out `commit` as `branch`, with the submodules and the files of `.worktreeinclude`.
    pub(crate) fn check_out(
        folder: &Path,
        target: &'a MergeTarget,
        branch: &str,
        commit: &str,
    ) -> io::Result<Self> {
        recreate_git_dir(folder, target, branch, commit)?;
        Self::write_files(folder, target, commit, &["-ffd"])
    }

    /// Does the same as [`check_out`](Self::check_out) in a folder that an earlier check has used.
    /// Of the untracked files, only the folders in `keep` stay.
    ///
    /// The index waits in the file `index`, so that it is the one from before the worker's code ran.
    pub(crate) fn reset(
        folder: &Path,
        target: &'a MergeTarget,
        branch: &str,
        commit: &str,
        index: &Path,
        keep: &[String],
    ) -> io::Result<()> {
        let git_dir = folder.join(".git");
        // With its last slash a pattern matches no link.
        let patterns: Vec<_> = keep.iter().map(|name| format!("--exclude=/{name}/")).collect();
        let clean_args: Vec<_> = patterns.iter().map(String::as_str).chain(["-ffdx"]).collect();
        let populate = |is_reused: bool| {
            if is_reused {
                remove_what_git_overlooks(folder, folder, keep)?;
            } else {
                remove_folder(folder)?;
            }
            mirror::write(&git_dir, target, branch, commit)?;
            if is_reused {
                files::rename(index, git_dir.join("index"))?;
            }
            Self::write_files(folder, target, commit, &clean_args)
        };

        let is_reusable = index.symlink_metadata().is_ok_and(|found| found.is_file())
            && files::real(folder).is_ok_and(|real| real == folder);
        if !(is_reusable && populate(true).is_ok()) {
            // It may be a link, or missing.
            let _ = fs::remove_file(index);
            populate(false)?;
        }
        copy_index(&git_dir.join("index"), index)
    }

    /// Writes the files of a stage whose git folder is ready. `clean` are the options of `git clean`.
    fn write_files(
        folder: &Path,
        target: &'a MergeTarget,
        commit: &str,
        clean: &[&str],
    ) -> io::Result<Self> {
        let git_dir = folder.join(".git");
        // With the person's laxer settings, git could overlook an edit of an earlier run.
        let git = GitRunner::at(folder)
            .in_foreground()
            .with_setting("core.trustctime", "true")
            .with_setting("core.checkStat", "default");
        git.run(["read-tree", "--reset", "-u", commit])?;
        git.run(["clean", "--quiet"].iter().chain(clean))?;

        CommitHooks::of(target).write_wrappers(&git_dir.join("hooks"))?;
        let checkout = &target.main_checkout.folder;
        submodules::clone_all(&git, checkout)?;
        for name in copies::included_files_to_copy(&git, &target.main_checkout.git())? {
            // An earlier merge may have left the file.
            if changes::has_file(folder, name.as_ref()) {
                fs::remove_file(folder.join(&name))?;
            }
            copies::copy(checkout, folder, &name, true)?;
        }

        Ok(Self { target, git, git_dir, links: Vec::new() })
    }

    /// Checks out `commit` in the stage that a checkout's worktrees share, and installs the person's
    /// tools. Use it only under the [`MergeLock`](super::fast_forward::MergeLock).
    pub(crate) fn prepare(
        worktree: &Worktree,
        target: &'a MergeTarget,
        branch: &str,
        commit: &str,
    ) -> io::Result<Self> {
        let folder = worktree.stage_folder();
        let mut stage = Self::check_out(&folder, target, branch, commit)?;
        match setup::configured_command(target, setup::SETUP_KEY)? {
            Some(line) => setup::run(&line, &folder, worktree, None)?,
            None => {
                let linked_folders = LINKED
                    .into_iter()
                    .filter(|name| link_folder(&target.main_checkout.folder, &folder, name));
                stage.links.extend(linked_folders.map(str::to_owned));
            }
        }

        // A hook's `git add -A` must not take these files, whatever the work does to `.gitignore`.
        let untracked = stage.git.list(["ls-files", "-z", "--others", "--directory"])?;
        let mut exclude_file =
            fs::File::options().append(true).create(true).open(stage.git_dir.join(EXCLUDED))?;
        exclude_file.write_all(copies::ignore_patterns(&untracked).as_bytes())?;
        Ok(stage)
    }

    /// Returns git that runs the person's hooks, whatever the setup command has installed.
    pub(crate) fn git_with_hooks(&self, hooks: &CommitHooks) -> io::Result<GitRunner<'static>> {
        let wrappers = self.git_dir.join(WRAPPERS);
        hooks.write_wrappers(&wrappers)?;
        Ok(self
            .git
            .clone()
            .with_hooks()
            .with_identity()
            .with_setting("core.hooksPath", &wrappers.to_string_lossy()))
    }

    /// Commits each planned tree with the hooks. Returns the commits as the hooks left them, with
    /// their objects in the person's repository, and adds to `notes` what the person should know.
    pub(crate) fn run_hooks(
        self,
        hooks: &CommitHooks,
        planned: &[PlannedCommit],
        notes: &mut Vec<String>,
    ) -> Result<Vec<PlannedCommit>, MergeError> {
        let commits = self.commit_all(&self.git_with_hooks(hooks)?, planned);
        if !matches!(&commits, Err(MergeError::Other(_))) {
            // Without this file the next merge only takes longer.
            let _ = fs::write(self.git_dir.join(AT_REST), "");
        }
        let commits = commits?;

        if let (Some(planned), Some(made)) = (planned.last(), commits.last()) {
            let hook_changes = changes::between(&self.target.git(), &planned.tree, &made.tree)?;
            notes.extend(warnings::sentence_with_names(
                "Your hooks changed",
                &hook_changes.iter().map(GitFileChange::name).collect(),
            ));
        }
        if !self.links.is_empty() {
            notes.push(format!(
                "Your hooks used the {} of your checkout, which may load your code instead of the \
                 worker's. Set messaging.setup to install their own.",
                self.links.join(" and ")
            ));
        }
        Ok(commits)
    }

    fn commit_all(
        &self,
        git: &GitRunner<'_>,
        planned: &[PlannedCommit],
    ) -> Result<Vec<PlannedCommit>, MergeError> {
        let mut commits = Vec::new();
        let mut onto = planned.first().map(|first| first.onto.clone()).unwrap_or_default();
        for commit in planned {
            let wanted_tree = self.with_fixes(commit, &onto)?;
            self.git.run(["read-tree", "--reset", "-u", &wanted_tree])?;
            let message = self.commit_with_retry(git, &commit.text, &wanted_tree)?;

            let tree = self.git.run(["rev-parse", "HEAD^{tree}"])?;
            if tree != wanted_tree {
                self.import_hook_changes(&wanted_tree, &tree)?;
            }
            if tree != onto {
                let text = CommitText { message, author: commit.text.author.clone() };
                commits.push(PlannedCommit {
                    text,
                    onto: std::mem::replace(&mut onto, tree.clone()),
                    tree,
                });
            }
        }
        Ok(commits)
    }

    /// Returns a planned tree with the hooks' earlier fixes. It takes whole files, because merging a
    /// reformatted file conflicts.
    fn with_fixes(&self, commit: &PlannedCommit, fixed: &str) -> io::Result<String> {
        if fixed == commit.onto {
            return Ok(commit.tree.clone());
        }
        let git = self.target.git();
        changes::apply_to_tree(&git, fixed, &changes::between(&git, &commit.onto, &commit.tree)?)
    }

    /// Commits the index, and returns the message. A hook that fixes files and fails, as pre-commit
    /// does, gets a second try.
    fn commit_with_retry(
        &self,
        git: &GitRunner<'_>,
        text: &CommitText,
        tree: &str,
    ) -> Result<String, MergeError> {
        let message = self.git_dir.join("messaging.message");
        let git = text.with_author(git);
        let commit = || {
            fs::write(&message, &text.message)?;
            let file = format!("--file={}", message.display());
            git.run_with_output_tail([
                "commit",
                "--quiet",
                "--no-gpg-sign",
                "--allow-empty",
                "--allow-empty-message",
                &file,
            ])
        };

        let has_fixes = || {
            let staged =
                self.git.run(["add", "--update"]).and_then(|_| self.git.run(["write-tree"]));
            staged.is_ok_and(|staged| staged != tree)
        };
        let commit_result = match commit() {
            Err(refusal) if refusal.kind() != io::ErrorKind::Interrupted && has_fixes() => commit(),
            other => other,
        };
        commit_result.map_err(|output| match output.kind() {
            io::ErrorKind::Interrupted => MergeError::from(output),
            _ => MergeError::Hook(output.to_string()),
        })?;
        Ok(self.git.run([
            "rev-list",
            "--max-count=1",
            "--no-commit-header",
            "--encoding=UTF-8",
            "--format=%B",
            "HEAD",
        ])?)
    }

    /// Copies a tree that the hooks changed into the person's repository.
    ///
    /// Errors: a hook added a file, which could be a copy of the person's secrets.
    fn import_hook_changes(&self, wanted: &str, tree: &str) -> Result<(), MergeError> {
        let hook_changes = changes::between(&self.git, wanted, tree)?;
        let added_files: Vec<_> = hook_changes
            .iter()
            .filter(|change| change.old.is_absent())
            .map(GitFileChange::name)
            .collect();
        if !added_files.is_empty() {
            return Err(MergeError::Hook(format!(
                "a hook added files that are not in the work: {}",
                abbreviate_list(&added_files)
            )));
        }

        let new_objects = format!("{tree}\n^{wanted}\n");
        let pack = self.git.run_for_bytes(
            ["pack-objects", "--quiet", "--revs", "--local", "--stdout"],
            new_objects.as_bytes(),
        )?;
        self.target.git().run_for_bytes(["unpack-objects", "-q"], &pack)?;
        Ok(())
    }
}

/// Gives the stage a new git folder. Its files and their index stay, unless its last use was cut short.
fn recreate_git_dir(
    folder: &Path,
    target: &MergeTarget,
    branch: &str,
    commit: &str,
) -> io::Result<()> {
    let git_dir = folder.join(".git");
    let saved_index = folder.join(".git-index");
    let is_reusable = files::real(&git_dir).is_ok_and(|real| real == git_dir)
        && git_dir.join(AT_REST).exists()
        && files::rename(git_dir.join("index"), &saved_index).is_ok();
    remove_folder(if is_reusable { &git_dir } else { folder })?;

    mirror::write(&git_dir, target, branch, commit)?;
    if is_reusable {
        files::rename(saved_index, git_dir.join("index"))?;
    }
    // The setup command must not write through an earlier merge's links.
    let links = LINKED.map(|name| folder.join(name)).into_iter().filter(|path| path.is_symlink());
    for link in links {
        fs::remove_file(&link).or_else(|_| fs::remove_dir(&link))?;
    }
    Ok(())
}

/// Links one of the checkout's folders into the stage, unless the stage has it. Returns whether it did.
fn link_folder(checkout: &Path, stage: &Path, name: &str) -> bool {
    checkout.join(name).is_dir()
        && location::link_folder(&checkout.join(name), &stage.join(name)).is_ok()
}
