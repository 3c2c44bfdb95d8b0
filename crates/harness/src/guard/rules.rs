//! Judges a tool call in a guarded turn. A call that is not known to be harmless is refused.
//! Spec: §11 "Guarded turns"

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use messaging_runtime::files;
use messaging_worktree::git::GitRunner;
use serde_json::Value;

use super::{reading_line, shell_rules};
use crate::approval::{self, TOOLS};
use crate::tool_input::{ToolCall, without_dots};
use crate::why_tool;
use crate::workspace::GitCheckoutInfo;

/// What the harnesses put before the names of our tools. Another home's server has another name.
const OUR_PREFIXES: [&str; 5] =
    ["", "mcp__messaging__", "mcp__plugin_messaging_messaging__", "mcp_messaging_", "messaging-"];
/// Lookups of tools, questions to the person, and the model's own notes.
const HARMLESS_TOOLS: &str = "ToolSearch tool_search tool_search_tool AskUserQuestion ask_user ask_user_question question \
    request_user_input TodoWrite todo_write todowrite write_todos update_plan update_topic report_intent clockcurr_time clocksleep";
/// Codex's questions to the person, whose answers arrive as prompts.
pub(crate) const ASYNC_QUESTION_TOOLS: &str = "request_user_input_async send_message_to_user_async";
pub(super) const READ_TOOLS: &str = "Read read read_file view";
const LIST_TOOLS: &str = "LS ls list list_directory";
pub(crate) const SHELL_TOOLS: &str = "Bash bash shell run_shell_command";
const SEARCH_TOOLS: &str =
    "Glob Grep find glob grep grep_search read_many_files rg search_file_content";
/// Parts of the names of the tools that start or instruct subagents, schedules and goals, in lowercase. A skill can start a subagent.
const TURN_STARTERS: &str =
    "agent cron goal monitor schedule send_message sendmessage skill spawn task wakeup workflow";

/// The members of a tool's input that name a file or a folder.
const PATH_MEMBERS: &str = "absolute_path dir_path directory filePath file_path path workdir";
/// The members that change neither what a call reads nor where it runs.
const HARMLESS_MEMBERS: &str = "description end_line forceReadLargeFiles initial_wait limit offset pages start_line timeout \
    view_range wait_for_previous";
const BACKGROUND_MEMBERS: &str = "background detach is_background run_in_background";

/// Why a call may not simply run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GuardRefusalReason {
    /// A tool for recursive searches, for which git has a free command.
    Search,
    /// It seems only to read, so a free command may do instead.
    UnlistedRead,
    /// One of our tools would attach or save a file.
    Files,
    /// It would show the person's saved conversations.
    SavedConversations,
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
    /// The folders in which git runs. Each must be the worktree's root: below it, tracked files can pose as a repository.
    pub(super) git_folders: Vec<String>,
    /// The paths that must exist, relative to that root.
    pub(super) git_paths: Vec<String>,
}

/// `folder_member` is the member of a shell's input that chooses its folder.
///
/// Errors: why the call is not free.
pub(crate) fn check_tool_call(
    call: &ToolCall,
    folder_member: Option<&str>,
    cwd: Option<&Path>,
    worktree: Option<&Path>,
) -> Result<(), GuardRefusalReason> {
    let tool = call.tool.as_str();
    let is_messaging_tool = OUR_PREFIXES
        .iter()
        .filter_map(|prefix| tool.strip_prefix(prefix))
        .any(|name| TOOLS.contains(&name));
    if is_messaging_tool {
        return approval::file_access_question(&call.input)
            .map_or(Ok(()), |_| Err(GuardRefusalReason::Files));
    }
    if tool.ends_with(why_tool::TOOL) {
        return Err(GuardRefusalReason::SavedConversations);
    }
    if is_in_word_list(tool, HARMLESS_TOOLS) || is_in_word_list(tool, ASYNC_QUESTION_TOOLS) {
        return Ok(());
    }
    if is_in_word_list(tool, SEARCH_TOOLS) {
        return Err(GuardRefusalReason::Search);
    }
    if ![READ_TOOLS, LIST_TOOLS, SHELL_TOOLS].iter().any(|names| is_in_word_list(tool, names)) {
        let is_built_in = !tool.starts_with("mcp_");
        let starts_turn = tool.ends_with("messaging_spawn")
            || (is_built_in
                && TURN_STARTERS.split(' ').any(|part| tool.to_lowercase().contains(part)));
        return Err(if starts_turn {
            GuardRefusalReason::StartsTurn
        } else {
            GuardRefusalReason::NeedsApproval
        });
    }

    let (paths, line) = read_input(&call.input)?;
    let (cwd, worktree) = cwd.zip(worktree).ok_or(GuardRefusalReason::NeedsApproval)?;
    // The harness ignores any other path, so we would check the wrong folder.
    let names_only_folder = paths.len()
        == usize::from(folder_member.is_some_and(|name| call.input.get(name).is_some()));
    let (verdict, has_free_form) = match (line, &paths[..]) {
        (Some(line), _)
            if is_in_word_list(tool, SHELL_TOOLS) && names_only_folder && cfg!(unix) =>
        {
            let folder = paths.first().map_or_else(|| cwd.to_owned(), |folder| cwd.join(folder));
            let verdict = shell_rules::paths_read_by_line(line)
                .and_then(|reads| check_read_paths(&reads, &folder, worktree));
            (verdict, reading_line::is_read_only(line))
        }
        (None, [first, ..]) if is_in_word_list(tool, READ_TOOLS) => {
            let path = files::destination(&cwd.join(first));
            let is_missing = path.starts_with(worktree) && !path.is_file();
            let reads = ToolCallReadPaths { files: paths, ..ToolCallReadPaths::default() };
            (check_read_paths(&reads, cwd, worktree), is_missing)
        }
        (None, _) if is_in_word_list(tool, LIST_TOOLS) => {
            let reads = ToolCallReadPaths { places: paths, ..ToolCallReadPaths::default() };
            (check_read_paths(&reads, cwd, worktree), false)
        }
        _ => return Err(GuardRefusalReason::NeedsApproval),
    };

    match verdict {
        Err(GuardRefusalReason::NeedsApproval) if has_free_form => {
            Err(GuardRefusalReason::UnlistedRead)
        }
        verdict => verdict,
    }
}

/// Whether a guarded turn may know all about a path: it is a tracked file, or a place in the worktree that has no file.
pub(super) fn is_public_path(name: &str, cwd: &Path, worktree: &Path) -> bool {
    // A harness may trim, expand, unescape or normalise other letters, and so reach another file.
    let is_plain = |name: &str| {
        name.chars()
            .all(|character| character.is_ascii_alphanumeric() || "._-+()[] ".contains(character))
    };
    let path = cwd.join(name);
    if name.trim() != name || name.starts_with(['@', '~']) || without_dots(&path) != path {
        return false;
    }
    if path.is_file() {
        let reads =
            ToolCallReadPaths { files: vec![name.to_owned()], ..ToolCallReadPaths::default() };
        return check_read_paths(&reads, cwd, worktree).is_ok();
    }

    let real_path = files::destination(&path);
    real_path
        .strip_prefix(worktree)
        .is_ok_and(|inside| inside.iter().all(|part| part.to_str().is_some_and(is_plain)))
}

/// Whether a name is in a list that is separated by spaces.
pub(crate) fn is_in_word_list(name: &str, names: &str) -> bool {
    names.split(' ').any(|known| known == name)
}

/// Returns the paths and the shell line of an input. Errors: it has any other member.
fn read_input(input: &Value) -> Result<(Vec<String>, Option<&str>), GuardRefusalReason> {
    let members = input.as_object().ok_or(GuardRefusalReason::NeedsApproval)?;
    let is_background = |(name, value): (&String, &Value)| {
        (is_in_word_list(name, BACKGROUND_MEMBERS) && !value.is_null() && *value != false)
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
            // A harness may trim a path, or expand its first character.
            Some(path)
                if is_in_word_list(name, PATH_MEMBERS)
                    && path.trim() == path
                    && !path.starts_with(['@', '~']) =>
            {
                paths.push(path.to_owned())
            }
            _ if is_in_word_list(name, HARMLESS_MEMBERS)
                || is_in_word_list(name, BACKGROUND_MEMBERS)
                || name == "mode" => {}
            _ => return Err(GuardRefusalReason::NeedsApproval),
        }
    }
    Ok((paths, line))
}

fn check_read_paths(
    reads: &ToolCallReadPaths,
    folder: &Path,
    worktree: &Path,
) -> Result<(), GuardRefusalReason> {
    let resolve_inside_worktree = |written: PathBuf| {
        let real_path = files::real(&written).ok()?;
        // The system resolves `..` after a link, but a harness may remove it first.
        let is_unambiguous =
            files::real(without_dots(&written)).is_ok_and(|other| other == real_path);
        let is_same_worktree = GitCheckoutInfo::containing(&real_path)
            .is_some_and(|checkout| checkout.root == worktree);
        (is_unambiguous && is_same_worktree).then_some(real_path)
    };
    let resolve = |name: &str| {
        resolve_inside_worktree(folder.join(name)).ok_or(GuardRefusalReason::NeedsApproval)
    };
    resolve(".")?;
    for name in &reads.places {
        resolve(name)?;
    }

    let is_root = |name: &String| resolve(name).is_ok_and(|real| real == worktree);
    let exists = |name: &String| resolve_inside_worktree(worktree.join(name)).is_some();
    if !reads.git_folders.iter().all(is_root) || !reads.git_paths.iter().all(exists) {
        return Err(GuardRefusalReason::NeedsApproval);
    }

    let files =
        reads.files.iter().map(|name| resolve(name)).collect::<Result<BTreeSet<PathBuf>, _>>()?;
    let are_files = files.iter().all(|file| file.is_file());
    if files.is_empty() || (are_files && are_tracked(&files, worktree)) {
        Ok(())
    } else {
        Err(GuardRefusalReason::NeedsApproval)
    }
}

fn are_tracked(files: &BTreeSet<PathBuf>, worktree: &Path) -> bool {
    let ls_files_args = ["--literal-pathspecs", "ls-files", "--error-unmatch", "--"].map(Path::new);
    let names = files.iter().map(|file| file.strip_prefix(worktree).unwrap_or(file));
    GitRunner::at(worktree).offline().run(ls_files_args.into_iter().chain(names)).is_ok()
}
