//! Finds unresolved conflicts, so that they are neither committed nor merged.
//! Spec: §11 "Workers"

use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

use crate::git::attributes::TreeAttributes;
use crate::git::checkout::{GitCheckout, read_text};
use crate::git::{GitRunner, is_object_id};
use crate::{MergeError, Worktree, abbreviate_list};

/// The files and references that mark an unfinished command, each with that command.
const UNFINISHED: [(&str, &str); 5] = [
    ("rebase-apply/applying", "am"),
    ("rebase-merge", "rebase"),
    ("rebase-apply", "rebase"),
    ("CHERRY_PICK_HEAD", "cherry-pick"),
    ("REVERT_HEAD", "revert"),
];
/// The attribute that lengthens a file's markers, so that it can contain shorter ones as text.
const MARKER_SIZE: &str = "conflict-marker-size";
/// Makes git search for a conflict's first line.
const SEARCH: &str = "-G^<<<<<<<+ ";

/// Returns the command that has stopped halfway in a git folder, other than a merge. `git` runs in
/// any checkout of that repository.
pub(crate) fn interrupted_command(
    git: &GitRunner<'_>,
    checkout: &GitCheckout,
) -> Option<&'static str> {
    let has_reftable = checkout.common.join("reftable").exists();
    let is_set = |name: &str| {
        checkout.git_dir.join(name).exists()
            || (has_reftable
                && name.ends_with("_HEAD")
                && git.resolve(&checkout.qualified_reference(name)).is_some())
    };
    UNFINISHED.iter().find(|(name, _)| is_set(name)).map(|(_, command)| *command)
}

/// Returns the command that has stopped halfway.
pub(crate) fn open_command(git: &GitRunner<'_>, checkout: &GitCheckout) -> Option<&'static str> {
    interrupted_command(git, checkout)
        .or_else(|| checkout.git_dir.join("MERGE_HEAD").exists().then_some("merge"))
}

impl Worktree {
    /// Returns the command that has stopped halfway in it, other than a merge.
    pub(crate) fn unfinished_command(&self) -> Option<&'static str> {
        interrupted_command(&self.checkout.git(), &self.as_checkout())
    }

    /// Returns the commit that is being merged into it.
    #[must_use]
    pub fn merge_head(&self) -> Option<String> {
        let text = read_text(&self.git_dir().join("MERGE_HEAD"))?;
        text.lines().next().filter(|id| is_object_id(id)).map(str::to_owned)
    }

    /// Refuses a worktree in which git has stopped halfway, or an unmerged file is not resolved. A file
    /// that was handed back only has to be free of markers, because the worker may be unable to run git.
    pub(crate) fn check_resolved(
        &self,
        git: &GitRunner<'_>,
        handed_back: &BTreeMap<String, bool>,
    ) -> Result<(), MergeError> {
        if let Some(command) = self.unfinished_command() {
            return Err(MergeError::Conflict(format!(
                "a `git {command}` is unfinished in its worktree"
            )));
        }

        // Each entry is `MODE BLOB STAGE\tNAME`. Git leaves our side in the folder, or else theirs.
        let entries = git.list(["ls-files", "-z", "--unmerged"])?;
        let mut left_by_git = BTreeMap::new();
        for (head, name) in entries.iter().filter_map(|entry| entry.split_once('\t')) {
            if let [_, blob, "2" | "3"] = head.split(' ').collect::<Vec<_>>()[..] {
                left_by_git.entry(name).or_insert(blob);
            }
        }
        left_by_git.retain(|name, blob| {
            if handed_back.contains_key(*name) {
                has_markers(git, name)
            } else {
                !is_resolved(git, name, blob)
            }
        });

        match &left_by_git.into_keys().collect::<Vec<_>>()[..] {
            [] => Ok(()),
            open => Err(MergeError::Conflict(format!(
                "the conflicts in {} are unresolved in its worktree",
                abbreviate_list(open)
            ))),
        }
    }
}

/// Whether somebody has deleted an unmerged file, or edited it and left no marker. A binary file and
/// one that a side deleted never have markers, so they must differ from the blob that git left.
fn is_resolved(git: &GitRunner<'_>, name: &str, blob: &str) -> bool {
    let path = git.folder().join(name);
    let Ok(metadata) = path.symlink_metadata() else { return true };
    metadata.is_file()
        && !has_markers(git, name)
        && git.run(["hash-object", "--", name]).is_ok_and(|now| now != blob)
}

/// Whether a regular file of the folder that `git` runs in has a conflict marker.
pub(crate) fn has_markers(git: &GitRunner<'_>, name: &str) -> bool {
    let path = git.folder().join(name);
    let attribute = git.list(["check-attr", "-z", MARKER_SIZE, "--", name]).unwrap_or_default();
    path.is_file() && !fs::read(path).is_ok_and(|bytes| count(&bytes, attribute.last()) == 0)
}

/// Lists the files that have more conflict markers in the tree `new` than in `old`.
pub(crate) fn with_added_markers(
    git: &GitRunner<'_>,
    old: &str,
    new: &str,
) -> io::Result<Vec<String>> {
    let diff_args = ["diff-tree", "-r", "-z", "--name-status", "--find-renames", "--no-textconv"];
    let mut fields = git.list(diff_args.into_iter().chain([SEARCH, old, new, "--"]))?.into_iter();
    let mut pairs = Vec::new();
    while let (Some(status), Some(before)) = (fields.next(), fields.next()) {
        let renamed_path = status.starts_with('R').then(|| fields.next()).flatten();
        pairs.push((renamed_path.unwrap_or_else(|| before.clone()), before));
    }
    if pairs.is_empty() {
        return Ok(Vec::new());
    }

    let paths: Vec<_> = pairs.iter().map(|(after, _)| Path::new(after)).collect();
    let marker_sizes = TreeAttributes::of(git, new, &paths)?.values(MARKER_SIZE)?;
    pairs.retain(|(after, before)| {
        let count_markers = |tree: &str, name: &str| {
            let text = git
                .run_for_bytes(["cat-file", "blob", &format!("{tree}:{name}")], &[])
                .unwrap_or_default();
            count(&text, marker_sizes.get(Path::new(after)))
        };
        count_markers(new, after) > count_markers(old, before)
    });
    Ok(pairs.into_iter().map(|(after, _)| after).collect())
}

/// Counts the first lines of conflicts, given the file's [`MARKER_SIZE`].
fn count(text: &[u8], size: Option<&String>) -> usize {
    let size = size.and_then(|size| size.parse().ok()).filter(|size| *size > 0).unwrap_or(7);
    let is_marker = |line: &&[u8]| {
        line.iter()
            .position(|byte| *byte != b'<')
            .is_some_and(|end| end >= size && line.get(end) == Some(&b' '))
    };
    text.split(|byte| *byte == b'\n').filter(is_marker).count()
}
