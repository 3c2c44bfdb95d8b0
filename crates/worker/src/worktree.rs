//! Gives the crate `worktree` what it needs to know about the harnesses.
//! Spec: §11 "Workers"

use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use messaging_client::Place;
use messaging_harness::settings::{SetupScope, UserSettingsDirs};
use messaging_harness::table::Harness;
use messaging_harness::table::sibling_worktree::{FolderTrustOverride, SiblingWorktreeLaunch};
use messaging_runtime::program;
use messaging_worktree::{PlannedWorktree, Worktree, WorktreeRegistry, git};

/// Returns the worktrees of a daemon's workers.
#[must_use]
pub fn worktrees(place: &Place) -> WorktreeRegistry {
    // A user without any state folder can start no worker, and nothing can be created below this path.
    let state = messaging_harness::folder::state_dir(place).unwrap_or_else(|| "/dev/null".into());
    WorktreeRegistry::new(state, project_settings(None))
}

/// Lists the paths in a project that make a harness run commands. An unknown harness may read those of any.
pub(super) fn project_settings(harness: Option<Harness>) -> Vec<String> {
    let harnesses = Harness::EVERY.iter().filter(|other| harness.is_none_or(|one| one == **other));
    harnesses
        .flat_map(|reader| reader.row().project_settings)
        .map(|&path| path.to_owned())
        .collect()
}

/// Lists the [`own_files`] of the caller's folder and of those above it, without which the worker would have no hooks.
pub(super) fn harness_files(draft: &PlannedWorktree, harness: Option<Harness>) -> Vec<PathBuf> {
    let Some(harness) = harness else { return Vec::new() };
    draft.source_folders().iter().flat_map(|folder| own_files(harness, folder)).collect()
}

/// Lists the files that `setup --project` writes in a folder, and the person's own instructions there.
pub(super) fn own_files(harness: Harness, folder: &Path) -> Vec<PathBuf> {
    let row = harness.row();
    let copies = row.worker.iter().flat_map(|command| command.beside.copies);
    let targets =
        (row.targets)(&UserSettingsDirs::default(), &SetupScope::Project(folder.to_owned()));
    copies
        .map(|name| folder.join(name))
        .chain(targets.into_iter().map(|target| target.path))
        .collect()
}

/// Prepares a harness that the person runs in `cwd`. In a worktree it has that worktree's variables, and the trust
/// that the person has given the checkout.
pub(super) fn harness_command(
    place: &Place,
    harness: Harness,
    cwd: &Path,
    worktree: Option<&Worktree>,
) -> io::Result<Command> {
    let mut command = program::command(git::find_trusted(harness.row().command)?.as_os_str());
    git::confine_search_paths(&mut command);
    command.current_dir(cwd).env("PWD", cwd);
    command.envs(place.home_folder().map(|home| ("MESSAGING_HOME", home)));
    if let Some(worktree) = worktree {
        command.envs(worktree.variables()?).envs(worktree.git_config_variable());
        match trust_override(worktree, Some(harness), cwd)? {
            Some(FolderTrustOverride::Argument(argument)) => command.arg(argument),
            Some(FolderTrustOverride::Variable(name, value)) => command.env(name, value),
            None => &mut command,
        };
    }

    // With a worker's name, the window would keep its messages after it has closed.
    let names = ["MESSAGING_SESSION_NAME", messaging_harness::session_file::worker::VARIABLE];
    for name in names.iter().chain(&git::LOCAL_VARIABLES) {
        command.env_remove(name);
    }
    Ok(command)
}

/// Returns what makes a harness trust `cwd` as far as it trusts the same folder in the checkout.
pub(super) fn trust_override(
    worktree: &Worktree,
    harness: Option<Harness>,
    cwd: &Path,
) -> io::Result<Option<FolderTrustOverride>> {
    let command = harness.and_then(|harness| harness.row().worker.as_ref());
    let (Some(command), Ok(within)) = (command, cwd.strip_prefix(worktree.path())) else {
        return Ok(None);
    };
    if cwd.starts_with(worktree.checkout()) {
        return Ok(None);
    }

    (command.beside.trust)(&SiblingWorktreeLaunch {
        places: &UserSettingsDirs::of_this_process(),
        from: worktree.checkout().join(within),
        to: cwd,
        state: worktree.records_folder(),
    })
}
