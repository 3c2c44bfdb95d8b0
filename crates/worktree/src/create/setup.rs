//! Runs the person's `messaging.setup` command, in a new worktree or in the stage.
//! Spec: §11 "Workers"

use std::path::Path;
use std::process::{Command, Stdio};
use std::{fs, io};

use messaging_runtime::{files, program};

use crate::git::config::GitSetting;
use crate::git::private_git::copy_index;
use crate::git::target::MergeTarget;
use crate::git::{self, CancelCheckFn, GitRunner, mirror};
use crate::{Worktree, WorktreeOrigin};

pub(crate) const SETUP_KEY: &str = "messaging.setup";
/// How much of a failed command's output fits into the error of `spawn`.
const SHOWN_BYTES: u64 = 400;

impl Worktree {
    /// Runs the command, if there is one, and records the files that it writes, which are not the worker's.
    pub(crate) fn set_up(
        &self,
        git: &GitRunner<'_>,
        target: &MergeTarget,
        origin: &mut WorktreeOrigin,
        cancel: CancelCheckFn<'_>,
    ) -> io::Result<()> {
        let Some(line) = configured_command(target, SETUP_KEY)? else { return Ok(()) };

        // It sees a mirror. A tool such as pre-commit would otherwise make the person's hooks run a
        // program in the worktree, which the worker can edit and `clean` deletes.
        let git_dir = self.git_dir();
        let mirror = git_dir.join("messaging.setup");
        mirror::write(&mirror, target, &self.own_branch(), &origin.base)?;
        copy_index(&git_dir.join("index"), &mirror.join("index"))?;
        fs::write(self.path.join(".git"), format!("gitdir: {}\n", mirror.display()))?;
        run(&line, &self.path, self, Some(cancel))?;

        self.restore_link()?;
        copy_index(&mirror.join("index"), &git_dir.join("index"))?;
        // Submodules that it has initialised keep their repositories in the mirror.
        if mirror.join("modules").exists() {
            fs::remove_file(mirror.join("config"))?
        } else {
            fs::remove_dir_all(mirror)?
        }

        let mut names =
            git.list(["ls-files", "-z", "--others", "--modified", "--exclude-standard"])?;
        names.extend(std::mem::take(&mut origin.copied).into_keys());
        origin.copied.extend(
            names.into_iter().filter_map(|name| self.file_stamp(&name).map(|stamp| (name, stamp))),
        );
        self.record_setup_output(git)
    }
}

/// Runs the command in a folder. Errors: the end of its output.
pub(crate) fn run(
    line: &str,
    folder: &Path,
    worktree: &Worktree,
    cancel: Option<CancelCheckFn<'_>>,
) -> io::Result<()> {
    let run_result =
        git::capture_output_tail(&mut shell_command(line, folder, worktree)?, cancel, SHOWN_BYTES);
    run_result
        .map(drop)
        .map_err(|error| io::Error::other(format!("the command in {SETUP_KEY} failed: {error}")))
}

/// Prepares one of the person's command lines to run in a folder, with a worktree's variables.
pub(crate) fn shell_command(line: &str, folder: &Path, worktree: &Worktree) -> io::Result<Command> {
    let mut command = program::shell(line.as_ref());
    command
        .current_dir(folder)
        .env("PWD", folder)
        .env("PATH", git::user_search_path())
        .stdin(Stdio::null());
    command.envs(worktree.variables()?);
    for name in git::LOCAL_VARIABLES {
        command.env_remove(name);
    }
    Ok(command)
}

/// Reads the command line in one of the person's settings.
///
/// Errors: it comes from or through a tracked file, which git's settings can include.
pub(crate) fn configured_command(target: &MergeTarget, key: &str) -> io::Result<Option<String>> {
    let setting = target.config.find(key).filter(|setting| !setting.value.trim().is_empty());
    Ok(setting.map(|setting| untracked_value(target, setting)).transpose()?.map(str::to_owned))
}

/// Reads all values of one of the person's settings. Errors: as [`configured_command`].
pub(crate) fn configured_values<'a>(
    target: &'a MergeTarget,
    key: &str,
) -> io::Result<Vec<&'a str>> {
    let settings = target.config.0.iter().filter(|setting| setting.key == key);
    settings.map(|setting| untracked_value(target, setting)).collect()
}

fn untracked_value<'a>(target: &MergeTarget, setting: &'a GitSetting) -> io::Result<&'a str> {
    let MergeTarget { main_checkout: checkout, config, .. } = target;
    let key = &setting.key;
    for file in setting.file.iter().flat_map(|file| config.with_includers(file)) {
        let real_path = files::destination(&file);
        let mut link_paths = file.ancestors().filter(|step| step.is_symlink()).chain([&*real_path]);
        if let Some(tracked) = link_paths.find(|step| checkout.is_tracked_nearby(step)) {
            let name = tracked.strip_prefix(&checkout.folder).unwrap_or(tracked).display();
            return Err(io::Error::other(format!(
                "{key} is set through the tracked file {name}; set it with `git config` instead"
            )));
        }
    }
    Ok(&setting.value)
}
