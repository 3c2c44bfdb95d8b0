//! Finds the changes that removed lines from a range, which blame cannot see.
//! Spec: §11 "Answers"

use messaging_worktree::repository::Repository;

use crate::change::{ChangedLines, CodeChange};
use crate::commit::CommitSummary;
use crate::contents::{MAX_TEXT_BYTES, PATCH_FLAGS, git_command, read_file, read_patch};
use crate::diff::FileDiff;
use crate::error::PlaceError;
use crate::place::FilePlace;
use crate::reference::LineRange;

/// How much of the log is read. It starts with the newest commit.
const MAX_LOG_BYTES: u64 = 4 * MAX_TEXT_BYTES;

pub(super) fn find(
    repository: &Repository,
    file: &FilePlace,
    range: &LineRange,
) -> Result<Vec<CodeChange>, PlaceError> {
    let mut changes = Vec::new();
    let mut committed = range.clone();
    if file.commit.is_none()
        && let Some(diff) =
            FileDiff::parse_all(&read_patch(repository, None, &[&file.path], &[])?).pop()
    {
        if let Some(lines) =
            ChangedLines::removed_in(&diff, &LineRange { first: range.first + 1, ..range.clone() })
        {
            changes.push(CodeChange { commit: None, lines: Some(lines) });
        }
        let count =
            read_file(repository, Some("HEAD"), &file.path).map_or(0, |text| text.lines().count());
        committed.first = diff.old_number_of(range.first);
        committed.last = diff.old_number_of(range.last).min(count);
    }
    if committed.first >= committed.last {
        return Ok(changes);
    }

    let log = read_log(repository, file, &committed)?;
    let whole_file = LineRange { first: 1, last: usize::MAX, ..committed };
    let mut ids = Vec::new();
    let mut removals = Vec::new();
    for (id, patch) in log.split('\0').filter_map(|entry| entry.split_once('\n')) {
        let diffs = FileDiff::parse_all(patch);
        if let Some(lines) =
            diffs.first().and_then(|diff| ChangedLines::removed_in(diff, &whole_file))
        {
            ids.push(id);
            removals.push(Some(lines));
        }
    }

    let commits = CommitSummary::read_all(repository, &ids)?.into_iter().map(Some);
    changes.extend(commits.zip(removals).map(|(commit, lines)| CodeChange { commit, lines }));
    Ok(changes)
}

/// Returns each commit's id, and its patch of the range.
fn read_log(
    repository: &Repository,
    file: &FilePlace,
    range: &LineRange,
) -> Result<String, PlaceError> {
    // A setting could otherwise make git run a program that checks signatures.
    let flags = ["log", "--no-merges", "--no-show-signature", "--no-notes", "--format=%x00%H"];
    let mut command = git_command(repository, &flags)?;
    command.args(PATCH_FLAGS).arg(file.commit.as_deref().unwrap_or("HEAD"));
    // `-L` prints the whole range for each commit, which is too much for a file.
    if file.lines.is_some() {
        command.args([&format!("-L{},{}:{}", range.first, range.last, range.path), "--"]);
    } else {
        command.args(["--follow", "--", &range.path]);
    }
    Ok(repository.read_start(command, MAX_LOG_BYTES)?)
}
