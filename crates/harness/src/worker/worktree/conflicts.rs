//! Finds unresolved conflicts, so that they are neither committed nor merged.
//! Spec: §11 "Workers"

use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

use super::some_of;
use crate::git::Git;

/// The files in a git folder that mark an unfinished command, each with that command.
const UNFINISHED: [(&str, &str); 4] = [
    ("rebase-merge", "rebase"),
    ("rebase-apply", "rebase"),
    ("CHERRY_PICK_HEAD", "cherry-pick"),
    ("REVERT_HEAD", "revert"),
];
/// The start of a conflict's first line.
const MARKER: &str = "<<<<<<< ";

/// Refuses a worktree in which git has stopped halfway, or an unmerged file is not resolved.
pub(super) fn check_resolved(git: &Git<'_>, git_dir: &Path) -> io::Result<()> {
    if let Some((_, command)) = UNFINISHED.iter().find(|(file, _)| git_dir.join(file).exists()) {
        return Err(io::Error::other(format!(
            "a `git {command}` is unfinished in its worktree; end it with `--continue` or `--abort`"
        )));
    }

    // Each entry is `MODE BLOB STAGE\tNAME`. Git leaves our side in the folder, or else theirs.
    let entries = git.list(["ls-files", "-z", "--unmerged"])?;
    let mut left_by_git = BTreeMap::new();
    for (head, name) in entries.iter().filter_map(|entry| entry.split_once('\t')) {
        if let [_, blob, "2" | "3"] = Vec::from_iter(head.split(' '))[..] {
            left_by_git.entry(name).or_insert(blob);
        }
    }
    left_by_git.retain(|name, blob| !is_resolved(git, name, blob));

    match &Vec::from_iter(left_by_git.into_keys())[..] {
        [] => Ok(()),
        open => Err(io::Error::other(format!(
            "the conflicts in {} are unresolved in its worktree; edit them, or choose with `git add` or `git rm`",
            some_of(open)
        ))),
    }
}

/// Whether somebody has deleted an unmerged file, or edited it and left no marker. A binary file and
/// one that a side deleted never have markers, so they must differ from the blob that git left.
fn is_resolved(git: &Git<'_>, name: &str, blob: &str) -> bool {
    let path = git.folder().join(name);
    let Ok(found) = path.symlink_metadata() else { return true };
    found.is_file()
        && fs::read(path).is_ok_and(|bytes| count(&bytes) == 0)
        && git.run(["hash-object", "--", name]).is_ok_and(|now| now != blob)
}

/// Whether any commit of a range adds or removes a conflict marker.
pub(super) fn is_in_history(git: &Git<'_>, range: &[&str]) -> io::Result<bool> {
    let search = format!("-G^{MARKER}");
    let log = ["log", "--no-show-signature", "--no-textconv", "-m", "-s", "--format=%H", &search];
    Ok(!git.run(log.iter().chain(range))?.is_empty())
}

/// Lists the files that have more conflict markers in the tree `new` than in `old`.
pub(super) fn with_added_markers(git: &Git<'_>, old: &str, new: &str) -> io::Result<Vec<String>> {
    let search = format!("-G^{MARKER}");
    let changed = ["diff-tree", "-r", "-z", "--name-status", "--find-renames", "--no-textconv"];
    let mut fields = git.list(changed.into_iter().chain([&search, old, new, "--"]))?.into_iter();
    let markers = |tree: &str, name: &str| {
        git.bytes(["cat-file", "blob", &format!("{tree}:{name}")], &[]).map_or(0, |it| count(&it))
    };

    let mut found = Vec::new();
    while let (Some(status), Some(before)) = (fields.next(), fields.next()) {
        let after = status.starts_with('R').then(|| fields.next()).flatten();
        let after = after.unwrap_or_else(|| before.clone());
        if markers(new, &after) > markers(old, &before) {
            found.push(after);
        }
    }
    Ok(found)
}

fn count(text: &[u8]) -> usize {
    text.split(|byte| *byte == b'\n').filter(|line| line.starts_with(MARKER.as_bytes())).count()
}
