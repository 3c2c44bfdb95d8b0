//! Finds renames that change only the case of letters, which git misses on a disk that ignores it.
//! Spec: §11 "Workers"

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use messaging_runtime::files;

use crate::git::GitRunner;
use crate::git::changes::{self, GitTreeEntry};

/// Gives each entry of the index the spelling that its file has on the disk.
pub(crate) fn stage_renames(git: &GitRunner<'_>) -> io::Result<()> {
    let case_sensitive_git = git.clone().with_setting("core.ignoreCase", "false");
    let untracked_paths = case_sensitive_git
        .run_for_paths(["ls-files", "-z", "--others", "--exclude-standard"], &[])?;
    if untracked_paths.is_empty() {
        return Ok(());
    }

    let index = changes::index_entries(git)?;
    let entries_by_lowercase: BTreeMap<_, _> =
        index.iter().map(|entry| (lowercase(&entry.0), entry)).collect();
    let spellings: BTreeSet<_> = index.iter().flat_map(|(path, _)| path.ancestors()).collect();
    let stamp = |path: &Path| {
        git.folder().join(path).symlink_metadata().ok().map(|found| files::stamp(&found))
    };

    let mut removed = Vec::new();
    let mut added = Vec::new();
    for new in &untracked_paths {
        let Some((old, entry)) = entries_by_lowercase.get(&lowercase(new)) else { continue };
        // An index with both `Src/a` and `src/b` has one folder on such a disk, which nobody renamed.
        let pairs = new.ancestors().zip(old.ancestors());
        let is_new_spelling = pairs
            .filter(|(new, old)| new != old)
            .last()
            .is_some_and(|(new, _)| !spellings.contains(new));
        if is_new_spelling && stamp(old) == stamp(new) {
            removed.push((old.as_path(), GitTreeEntry::absent_like(entry)));
            added.push((new.as_path(), entry));
        }
    }

    let removed = removed.iter().map(|(path, entry)| (*path, entry));
    changes::stage(&case_sensitive_git, &removed.chain(added).collect::<Vec<_>>())
}

pub(crate) fn lowercase(path: &Path) -> PathBuf {
    path.to_string_lossy().to_lowercase().into()
}
