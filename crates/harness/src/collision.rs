//! Finds the uncommitted work of other agents that a tool call would overwrite.
//! Spec: §11 "Collisions"
//!
//! The daemon tracks who edited which file. Only when it reports a match does [`EditCollisionInspector`] ask git
//! whether that work is still uncommitted.

mod git_command;
mod inspect;
pub(crate) mod text;

use std::path::{Path, PathBuf};

use messaging_ipc::methods::activity::MOST_CHANGES;
use messaging_ipc::scalars::{Printable, Str};
use messaging_ipc::shapes::{Action, Change, EditedFile, PathText};
use messaging_runtime::files::real;

pub use inspect::EditCollisionInspector;

use crate::table::HarnessHookSpec;
use crate::tool_input::{ToolCall, ToolInput};
use crate::workspace::GitCheckoutInfo;
use git_command::RiskyGitCommand;

/// A change that a call is about to make.
#[derive(Debug)]
pub(crate) struct IntendedFileChange {
    pub(crate) change: Change,
    /// The git command, whose paths may limit the change.
    git: Option<RiskyGitCommand>,
}

/// Lists what a call is about to change in git worktrees. It starts no process.
pub(crate) fn intended_changes(
    hooks: &HarnessHookSpec,
    call: &ToolCall,
    cwd: &Path,
) -> Vec<IntendedFileChange> {
    let edit_intent = |path: PathBuf| {
        let checkout = GitCheckoutInfo::containing(path.parent()?)?;
        let action = Action::Edit { path: relative_git_path(&checkout.root, &path)? };
        Some(IntendedFileChange { change: build_change(&checkout, action)?, git: None })
    };
    let git_intent = |git: RiskyGitCommand| {
        let git = RiskyGitCommand { cwd: real(&git.cwd).ok()?, ..git };
        let change = build_change(
            &GitCheckoutInfo::containing(&git.cwd)?,
            Action::Git { command: git.command },
        )?;
        Some(IntendedFileChange { change, git: Some(git) })
    };
    if !hooks.shell_tools.contains(&call.tool.as_str()) {
        return tool_file_paths(hooks, call, cwd).into_iter().filter_map(edit_intent).collect();
    }
    let input = ToolInput::of(&call.input);
    let git_commands = git_command::find_in_shell_line(input.command(), &cwd.join(input.folder()));
    git_commands.into_iter().take(MOST_CHANGES).filter_map(git_intent).collect()
}

/// Lists the files in git worktrees that a call has edited.
pub(crate) fn edited_files(
    hooks: &HarnessHookSpec,
    call: &ToolCall,
    cwd: &Path,
) -> Vec<EditedFile> {
    let mut inspector = EditCollisionInspector::start();
    let file = |full: PathBuf| {
        let checkout = GitCheckoutInfo::containing(full.parent()?)?;
        Some(EditedFile {
            repository: to_path_text(&checkout.common_dir()?)?,
            worktree: to_path_text(&checkout.root)?,
            path: relative_git_path(&checkout.root, &full)?,
            head: inspector.head(&checkout.root).and_then(|id| Printable::parse(&id).ok()),
        })
    };
    tool_file_paths(hooks, call, cwd).into_iter().filter_map(file).collect()
}

/// Lists the files that an editing tool names, with links resolved.
fn tool_file_paths(hooks: &HarnessHookSpec, call: &ToolCall, cwd: &Path) -> Vec<PathBuf> {
    if !hooks.edit_tools.contains(&call.tool.as_str()) {
        return Vec::new();
    }
    let input = ToolInput::of(&call.input);
    let paths = input.files().into_iter().take(MOST_CHANGES);
    paths.filter_map(|path| resolve_symlinks(&cwd.join(path))).collect()
}

fn build_change(checkout: &GitCheckoutInfo, action: Action) -> Option<Change> {
    Some(Change {
        repository: to_path_text(&checkout.common_dir()?)?,
        worktree: to_path_text(&checkout.root)?,
        action,
    })
}

/// Resolves the links of a path whose last parts may not exist.
fn resolve_symlinks(path: &Path) -> Option<PathBuf> {
    to_path_text(path)?;
    path.ancestors().find_map(|start| {
        let mut resolved = real(start).ok()?;
        resolved.extend(path.strip_prefix(start).ok()?);
        Some(resolved)
    })
}

/// Formats a path relative to `root`, with forward slashes as git does.
fn relative_git_path(root: &Path, path: &Path) -> Option<PathText> {
    let parts: Option<Vec<_>> =
        path.strip_prefix(root).ok()?.iter().map(|part| part.to_str()).collect();
    Str::new(parts.filter(|parts| !parts.contains(&".."))?.join("/")).ok()
}

fn to_path_text(path: &Path) -> Option<PathText> {
    Str::new(path.to_str()?).ok()
}

#[cfg(test)]
#[cfg(unix)]
mod tests;
