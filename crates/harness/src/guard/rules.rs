//! Judges a tool call in a guarded turn. A call that is not known to be harmless is refused.
//! Spec: §11 "Guarded turns"

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use messaging_runtime::files;
use messaging_worktree::git::GitRunner;
use serde_json::Value;

use super::shell_rules;
use crate::approval::{self, TOOLS};
use crate::tool_input::{ToolCall, without_dots};
use crate::workspace::GitCheckoutInfo;

/// What the harnesses put before the names of our tools. Another home's server has another name.
const OUR_PREFIXES: [&str; 5] =
    ["", "mcp__messaging__", "mcp__plugin_messaging_messaging__", "mcp_messaging_", "messaging-"];
/// Lookups of tools, questions to the person, and the model's own notes.
const HARMLESS_TOOLS: &str = "ToolSearch tool_search tool_search_tool AskUserQuestion ask_user ask_user_question question \
    request_user_input TodoWrite todo_write todowrite write_todos update_plan update_topic report_intent";
const READ_TOOLS: &str = "Read read read_file view";
const LIST_TOOLS: &str = "LS ls list list_directory";
const SHELL_TOOLS: &str = "Bash bash run_shell_command";
const SEARCH_TOOLS: &str =
    "Glob Grep find glob grep grep_search read_many_files rg search_file_content";
/// Parts of the names of the tools for subagents, schedules and goals, in lowercase.
const TURN_STARTERS: [&str; 9] =
    ["agent", "cron", "goal", "monitor", "schedule", "spawn", "task", "wakeup", "workflow"];

/// The members of a tool's input that name a file or a folder.
const PATH_MEMBERS: &str = "absolute_path dir_path directory filePath file_path path workdir";
/// The members that change neither what a call reads nor where it runs.
const HARMLESS_MEMBERS: &str = "description end_line forceReadLargeFiles initial_wait limit offset pages start_line timeout \
    view_range wait_for_previous";
const BACKGROUND_MEMBERS: &str = "detach is_background run_in_background";

/// Why a call may not simply run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GuardRefusalReason {
    /// A recursive search, a glob or `cd`, for which git has a free command.
    Search,
    /// It could start a later turn, which would pass for the person's.
    StartsTurn,
    NeedsApproval,
}

/// What a call reads, relative to its folder.
#[derive(Debug, Default)]
pub(super) struct ToolCallReadPaths {
    /// The files whose content it reads. Git must track them.
    pub(super) files: Vec<String>,
    /// The paths that must only exist in the worktree.
    pub(super) places: Vec<String>,
}

/// `folder_member` is the member of a shell's input that chooses its folder.
///
/// Errors: why the call is not free.
pub(crate) fn judge(
    call: &ToolCall,
    folder_member: Option<&str>,
    cwd: Option<&Path>,
    worktree: Option<&Path>,
) -> Result<(), GuardRefusalReason> {
    let tool = call.tool.as_str();
    let is_ours = OUR_PREFIXES
        .iter()
        .filter_map(|prefix| tool.strip_prefix(prefix))
        .any(|name| TOOLS.contains(&name));
    if is_among(tool, HARMLESS_TOOLS) || (is_ours && approval::question(&call.input).is_none()) {
        return Ok(());
    }
    if is_among(tool, SEARCH_TOOLS) {
        return Err(GuardRefusalReason::Search);
    }
    if ![READ_TOOLS, LIST_TOOLS, SHELL_TOOLS].iter().any(|names| is_among(tool, names)) {
        let is_built_in = !is_ours && !tool.starts_with("mcp_");
        let starts_turn = tool.ends_with("messaging_spawn")
            || (is_built_in && TURN_STARTERS.iter().any(|part| tool.to_lowercase().contains(part)));
        return Err(if starts_turn {
            GuardRefusalReason::StartsTurn
        } else {
            GuardRefusalReason::NeedsApproval
        });
    }

    let (paths, line) = read_input(&call.input)?;
    let cwd = cwd.ok_or(GuardRefusalReason::NeedsApproval)?;
    // The harness ignores any other path, so we would check the wrong folder.
    let names_only_folder = paths.len()
        == usize::from(folder_member.is_some_and(|name| call.input.get(name).is_some()));
    let (folder, reads) = match (line, &paths[..]) {
        (Some(line), _) if is_among(tool, SHELL_TOOLS) && names_only_folder && cfg!(unix) => {
            (paths.first(), shell_rules::reads(line)?)
        }
        (None, [_, ..]) if is_among(tool, READ_TOOLS) => {
            (None, ToolCallReadPaths { files: paths.clone(), ..ToolCallReadPaths::default() })
        }
        (None, _) if is_among(tool, LIST_TOOLS) => {
            (None, ToolCallReadPaths { places: paths.clone(), ..ToolCallReadPaths::default() })
        }
        _ => return Err(GuardRefusalReason::NeedsApproval),
    };
    check(
        &reads,
        &folder.map_or_else(|| cwd.to_owned(), |folder| cwd.join(folder)),
        worktree.ok_or(GuardRefusalReason::NeedsApproval)?,
    )
}

fn is_among(name: &str, names: &str) -> bool {
    names.split(' ').any(|known| known == name)
}

/// Returns the paths and the shell line of an input. Errors: it has any other member.
fn read_input(input: &Value) -> Result<(Vec<String>, Option<&str>), GuardRefusalReason> {
    let members = input.as_object().ok_or(GuardRefusalReason::NeedsApproval)?;
    let is_background = |(name, value): (&String, &Value)| {
        (is_among(name, BACKGROUND_MEMBERS) && !value.is_null() && *value != false)
            || (name == "mode" && *value != "sync")
    };
    if members.iter().any(is_background) {
        return Err(GuardRefusalReason::StartsTurn);
    }

    let mut paths = Vec::new();
    let mut line = None;
    for (name, value) in members {
        match value.as_str() {
            Some(text) if name == "command" => line = Some(text),
            // A harness may trim a path, or expand its first letter.
            Some(path)
                if is_among(name, PATH_MEMBERS)
                    && path.trim() == path
                    && !path.starts_with(['@', '~']) =>
            {
                paths.push(path.to_owned())
            }
            _ if is_among(name, HARMLESS_MEMBERS)
                || is_among(name, BACKGROUND_MEMBERS)
                || name == "mode" => {}
            _ => return Err(GuardRefusalReason::NeedsApproval),
        }
    }
    Ok((paths, line))
}

fn check(
    reads: &ToolCallReadPaths,
    folder: &Path,
    worktree: &Path,
) -> Result<(), GuardRefusalReason> {
    let inside = |name: &str| {
        let written = folder.join(name);
        let real = files::real(&written).ok()?;
        // The system resolves `..` after a link, but a harness may remove it first.
        let is_unambiguous = files::real(without_dots(&written)).is_ok_and(|other| other == real);
        let is_own =
            GitCheckoutInfo::containing(&real).is_some_and(|checkout| checkout.root == worktree);
        (is_unambiguous && is_own).then_some(real)
    };
    let resolve = |name: &str| inside(name).ok_or(GuardRefusalReason::NeedsApproval);
    resolve(".")?;
    reads.places.iter().try_for_each(|name| resolve(name).map(drop))?;

    let files =
        reads.files.iter().map(|name| resolve(name)).collect::<Result<BTreeSet<PathBuf>, _>>()?;
    if files.iter().any(|file| file.is_dir()) {
        return Err(GuardRefusalReason::Search);
    }
    if files.is_empty() || are_tracked(&files, worktree) {
        Ok(())
    } else {
        Err(GuardRefusalReason::NeedsApproval)
    }
}

fn are_tracked(files: &BTreeSet<PathBuf>, worktree: &Path) -> bool {
    let list = ["--literal-pathspecs", "ls-files", "--error-unmatch", "--"].map(Path::new);
    let names = files.iter().map(|file| file.strip_prefix(worktree).unwrap_or(file));
    GitRunner::at(worktree).offline().run(list.into_iter().chain(names)).is_ok()
}
