//! Finds unresolved conflicts, so that they are neither committed nor merged.
//! Spec: §11 "Workers"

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

/// Refuses a worktree in which git has stopped halfway, or an unmerged file still has markers.
pub(super) fn check_resolved(git: &Git<'_>, git_dir: &Path) -> io::Result<()> {
    let folder = git.folder();
    if let Some((_, command)) = UNFINISHED.iter().find(|(file, _)| git_dir.join(file).exists()) {
        let why = format!("a `git {command}` is unfinished in {}", folder.display());
        return Err(io::Error::other(why));
    }

    let entries = git.list(["ls-files", "-z", "--unmerged"])?;
    let mut open = Vec::from_iter(entries.iter().filter_map(|it| Some(it.split_once('\t')?.1)));
    open.dedup();
    open.retain(|name| {
        let path = folder.join(name);
        path.symlink_metadata().is_ok_and(|it| it.is_file())
            && fs::read(path).is_ok_and(|bytes| count(&bytes) > 0)
    });
    match open.is_empty() {
        true => Ok(()),
        false => Err(io::Error::other(format!(
            "the conflicts in {} are unresolved in {}",
            some_of(&open),
            folder.display()
        ))),
    }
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
