//! Recognises the folders that hold workers' worktrees, in which nothing is trusted.
//! Spec: §11 "Workers"

use std::path::{Path, PathBuf};

/// The end of the name of the folder for worktrees beside a checkout, and the whole name inside one.
pub const WORKTREES_FOLDER: &str = ".messaging-worktrees";

/// Returns the checkout whose worktrees a folder holds, judging by its name.
#[must_use]
pub fn checkout_of(folder: &Path) -> Option<PathBuf> {
    match folder.file_name()?.to_str()?.strip_suffix(WORKTREES_FOLDER)? {
        "" => folder.parent().map(Path::to_owned),
        name => Some(folder.with_file_name(name)),
    }
}

/// Whether a path is in a folder of worktrees, judging by its name.
#[must_use]
pub fn is_among_worktrees(path: &Path) -> bool {
    path.iter().any(|name| name.as_encoded_bytes().ends_with(WORKTREES_FOLDER.as_bytes()))
}
