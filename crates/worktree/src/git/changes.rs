//! Compares trees with each other and with the files on disk, at a cost that grows only with the change.
//! Spec: §11 "Workers"

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::git::{GitRunner, path_from_bytes};

/// The command that lists the changes of the commits in its input.
const EACH_COMMIT: [&str; 8] = [
    "diff-tree",
    "--stdin",
    "--no-commit-id",
    "--root",
    "-r",
    "-z",
    "--raw",
    "--ignore-submodules=none",
];

/// A file's mode and object in a tree. The mode is all zeros if the tree lacks the file.
#[derive(Clone, Debug)]
pub(crate) struct GitTreeEntry {
    mode: String,
    pub(crate) id: String,
}

impl GitTreeEntry {
    pub(crate) fn file(id: &str) -> Self {
        Self { mode: "100644".to_owned(), id: id.to_owned() }
    }

    /// Returns the entry that removes a path, in the same repository as `other`.
    pub(crate) fn absent_like(other: &Self) -> Self {
        Self { mode: "000000".to_owned(), id: "0".repeat(other.id.len()) }
    }

    pub(crate) fn is_link(&self) -> bool {
        self.mode == "120000"
    }

    pub(crate) fn is_submodule(&self) -> bool {
        self.mode == "160000"
    }

    pub(crate) fn is_absent(&self) -> bool {
        self.mode == "000000"
    }

    /// Whether it is a file or a link, and not a submodule.
    pub(crate) fn is_blob(&self) -> bool {
        !self.is_absent() && !self.is_submodule()
    }
}

/// A file that differs between two trees.
#[derive(Clone, Debug)]
pub(crate) struct GitFileChange {
    pub(crate) path: PathBuf,
    pub(crate) old: GitTreeEntry,
    pub(crate) new: GitTreeEntry,
}

impl GitFileChange {
    pub(crate) fn name(&self) -> String {
        self.path.to_string_lossy().into_owned()
    }
}

/// Lists the files that differ between two trees.
pub(crate) fn between(git: &GitRunner<'_>, old: &str, new: &str) -> io::Result<Vec<GitFileChange>> {
    let diff_args = ["diff-tree", "-r", "-z", "--raw", "--ignore-submodules=none", old, new, "--"];
    Ok(parse(&git.run_for_bytes(diff_args, &[])?))
}

/// Lists the changes of each commit that `range` selects for `rev-list`, oldest first. Merges are left out.
pub(crate) fn of_commit_range(
    git: &GitRunner<'_>,
    range: &[&str],
) -> io::Result<Vec<GitFileChange>> {
    let commits =
        git.run_for_bytes(["rev-list", "--reverse", "--topo-order"].iter().chain(range), &[])?;
    Ok(parse(&git.run_for_bytes(EACH_COMMIT, &commits)?))
}

/// Lists the changes of these commits. Those of a merge are the files that differ from all its parents.
pub(crate) fn of_listed_commits<'a>(
    git: &GitRunner<'_>,
    commits: impl IntoIterator<Item = &'a String>,
) -> io::Result<Vec<GitFileChange>> {
    let input: String = commits.into_iter().map(|id| format!("{id}\n")).collect();
    Ok(parse(&git.run_for_bytes(EACH_COMMIT.into_iter().chain(["-c"]), input.as_bytes())?))
}

/// Lists the files that differ between a tree and the index.
pub(crate) fn staged(git: &GitRunner<'_>, tree: &str) -> io::Result<Vec<GitFileChange>> {
    let diff_args =
        ["diff-index", "--cached", "-z", "--raw", "--ignore-submodules=none", tree, "--"];
    Ok(parse(&git.run_for_bytes(diff_args, &[])?))
}

/// Lists the index.
pub(crate) fn index_entries(git: &GitRunner<'_>) -> io::Result<Vec<(PathBuf, GitTreeEntry)>> {
    let parse_entry = |line: &[u8]| {
        let (head, path) = line.split_at(line.iter().position(|byte| *byte == b'\t')?);
        let [mode, id, _] = str::from_utf8(head).ok()?.split(' ').collect::<Vec<_>>()[..] else {
            return None;
        };
        Some((
            path_from_bytes(path.get(1..)?),
            GitTreeEntry { mode: mode.to_owned(), id: id.to_owned() },
        ))
    };
    Ok(git
        .run_for_bytes(["ls-files", "--stage", "-z"], &[])?
        .split(|byte| *byte == 0)
        .filter_map(parse_entry)
        .collect())
}

fn parse(raw: &[u8]) -> Vec<GitFileChange> {
    let entry = |mode: &str, id: &str| GitTreeEntry { mode: mode.to_owned(), id: id.to_owned() };
    let parse_change = |fields: &[&[u8]]| {
        // A mode for each parent and for the result, then their ids, and then the status.
        let header = str::from_utf8(fields.first()?).ok()?.strip_prefix(':')?;
        let words: Vec<_> = header.trim_start_matches(':').split(' ').collect();
        let ([old_mode, .., new_mode], [old, .., new, _]) = words.split_at(words.len() / 2) else {
            return None;
        };
        let path = path_from_bytes(fields.get(1)?);
        Some(GitFileChange { path, old: entry(old_mode, old), new: entry(new_mode, new) })
    };
    raw.split(|byte| *byte == 0).collect::<Vec<_>>().chunks(2).filter_map(parse_change).collect()
}

/// Writes entries into the index. An absent entry removes its path.
pub(crate) fn stage(git: &GitRunner<'_>, entries: &[(&Path, &GitTreeEntry)]) -> io::Result<()> {
    if entries.is_empty() {
        return Ok(());
    }

    let mut lines = Vec::new();
    for (path, GitTreeEntry { mode, id }) in entries {
        lines.extend(format!("{mode} {id}\t").bytes());
        lines.extend(path.as_os_str().as_encoded_bytes());
        lines.push(0);
    }
    git.run_with_input(["update-index", "-z", "--index-info"], &lines).map(drop)
}

/// Returns `tree` with the new side of each change.
pub(crate) fn apply_to_tree(
    git: &GitRunner<'_>,
    tree: &str,
    changes: &[GitFileChange],
) -> io::Result<String> {
    let scratch = tempfile::tempdir()?;
    let git = git.clone().with_new_index(&scratch.path().join("index"));
    git.run(["read-tree", tree])?;
    stage(&git, &new_entries(changes))?;
    git.run(["write-tree", "--missing-ok"])
}

/// Runs `work` with a temporary index that has only the files among these entries.
pub(crate) fn with_only<T: Default>(
    git: &GitRunner<'_>,
    entries: &[(&Path, &GitTreeEntry)],
    work: impl FnOnce(&GitRunner<'_>) -> io::Result<T>,
) -> io::Result<T> {
    let blobs: Vec<_> = entries.iter().copied().filter(|(_, entry)| entry.is_blob()).collect();
    if blobs.is_empty() {
        return Ok(T::default());
    }

    let folder = tempfile::tempdir()?;
    let git = git.clone().with_new_index(&folder.path().join("index"));
    stage(&git, &blobs)?;
    work(&git)
}

/// Lists the paths whose files are not as these entries say. It reads the files, because the real
/// index may be told to assume that they are unchanged.
pub(crate) fn differing_paths(
    git: &GitRunner<'_>,
    entries: &[(&Path, &GitTreeEntry)],
) -> io::Result<BTreeSet<PathBuf>> {
    let edited = with_only(git, entries, |git| {
        git.run(["update-index", "-q", "--refresh"])?;
        git.run_for_bytes(["diff-files", "--raw", "-z"], &[])
    })?;
    let extra =
        entries.iter().filter(|(path, entry)| !entry.is_blob() && has_file(git.folder(), path));
    let extra_paths = extra.map(|(path, _)| path.to_path_buf());
    Ok(parse(&edited).into_iter().map(|change| change.path).chain(extra_paths).collect())
}

/// Whether there is anything but a folder at a path, without following any link.
pub(crate) fn has_file(top: &Path, path: &Path) -> bool {
    top.join(path).symlink_metadata().is_ok_and(|metadata| !metadata.is_dir())
        && !path.ancestors().skip(1).any(|folder| top.join(folder).is_symlink())
}

/// Names the staged, edited, untracked and ignored files that checking out `changes` would touch.
pub(crate) fn blocking_files(
    git: &GitRunner<'_>,
    changes: &[GitFileChange],
    staged: &[GitFileChange],
) -> io::Result<Vec<String>> {
    let checkout_root = git.folder();
    let touched_paths: BTreeSet<_> = changes.iter().map(|change| change.path.as_path()).collect();
    let folders: BTreeSet<_> =
        touched_paths.iter().flat_map(|path| path.ancestors().skip(1)).collect();

    let mut blocking_paths = differing_paths(git, &old_entries(changes))?;
    if !blocking_paths.is_empty() {
        drop_harmless_files(git, changes, &mut blocking_paths)?;
    }

    let overlaps_changes = |path: &&PathBuf| {
        folders.contains(&***path) || path.ancestors().any(|above| touched_paths.contains(above))
    };
    blocking_paths
        .extend(staged.iter().map(|change| &change.path).filter(overlaps_changes).cloned());

    // A file is where a folder must go, or the reverse.
    let files = folders.difference(&touched_paths).filter(|folder| has_file(checkout_root, folder));
    blocking_paths.extend(files.map(PathBuf::from));
    let written_changes = changes.iter().filter(|change| change.new.is_blob());
    let mut pending: Vec<_> = written_changes.map(|change| change.path.clone()).collect();
    while let Some(path) = pending.pop() {
        if has_file(checkout_root, &path) {
            blocking_paths.extend(Some(path).filter(|path| !touched_paths.contains(&**path)));
        } else if !path.ancestors().any(|above| checkout_root.join(above).is_symlink()) {
            let entries = fs::read_dir(checkout_root.join(&path)).into_iter().flatten().flatten();
            pending.extend(entries.map(|entry| path.join(entry.file_name())));
        }
    }
    Ok(blocking_paths.iter().map(|path| path.to_string_lossy().into_owned()).collect())
}

/// Drops the files that a sparse checkout omits, and those whose name only changes its case.
pub(crate) fn drop_harmless_files(
    git: &GitRunner<'_>,
    changes: &[GitFileChange],
    found: &mut BTreeSet<PathBuf>,
) -> io::Result<()> {
    let tagged_files = git.list(["ls-files", "-t", "-z"])?;
    let omitted = tagged_files.iter().filter_map(|line| line.strip_prefix("S "));
    let omitted_paths: BTreeSet<_> = omitted.map(Path::new).collect();
    found.retain(|path| !omitted_paths.contains(&**path) || has_file(git.folder(), path));

    if git.run(["config", "--bool", "core.ignoreCase"]).is_ok_and(|value| value == "true") {
        let deleted = changes.iter().filter(|change| change.new.is_absent());
        let deleted_names: BTreeSet<_> =
            deleted.map(|change| change.name().to_lowercase()).collect();
        for added in changes.iter().filter(|change| change.old.is_absent()) {
            if deleted_names.contains(&added.name().to_lowercase()) {
                found.remove(&added.path);
            }
        }
    }
    Ok(())
}

/// Changes the index and the files from one tree to another. Ask [`blocking_files`] first, because git
/// overwrites ignored files.
pub(crate) fn check_out(git: &GitRunner<'_>, old: &str, new: &str) -> io::Result<()> {
    let switch_tree = || git.run(["read-tree", "-m", "-u", old, new]).map(drop);
    // Git refuses a file whose times have changed. Refreshing looks at every file, so it comes second.
    switch_tree().or_else(|error| {
        git.run(["update-index", "-q", "--ignore-submodules", "--refresh"])
            .and_then(|_| switch_tree())
            // The first error names the file that git refused.
            .map_err(|_| error)
    })
}

pub(crate) fn old_entries<'a>(
    changes: impl IntoIterator<Item = &'a GitFileChange>,
) -> Vec<(&'a Path, &'a GitTreeEntry)> {
    changes.into_iter().map(|change| (&*change.path, &change.old)).collect()
}

pub(crate) fn new_entries<'a>(
    changes: impl IntoIterator<Item = &'a GitFileChange>,
) -> Vec<(&'a Path, &'a GitTreeEntry)> {
    changes.into_iter().map(|change| (&*change.path, &change.new)).collect()
}

/// Gives these files of a worktree their old contents, and removes the new ones. It replaces no other file.
pub(crate) fn write_back(git: &GitRunner<'_>, changes: &[GitFileChange]) -> io::Result<()> {
    let checkout_root = git.folder();
    for GitFileChange { path, old, .. } in changes {
        if has_file(checkout_root, path) {
            fs::remove_file(checkout_root.join(path))?;
        }
        if old.is_absent() {
            // Only an empty folder is removed.
            for folder in path.ancestors().skip(1) {
                drop(fs::remove_dir(checkout_root.join(folder)));
            }
        }
    }

    let is_free = |change: &&GitFileChange| {
        !checkout_root.join(&change.path).exists()
            && !change.path.ancestors().any(|path| has_file(checkout_root, path))
    };
    with_only(git, &old_entries(changes.iter().filter(is_free)), |git| {
        git.run(["checkout-index", "--all"]).map(drop)
    })
}
