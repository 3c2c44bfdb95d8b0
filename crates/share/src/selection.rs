//! Turns the folder, branch and paths that the owner typed into the files to share.
//! Spec: §11 "Shares"

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::path::{Component, Path, PathBuf};

use messaging_runtime::{files, variables};
use messaging_worktree::git::path_without_checkouts;
use messaging_worktree::repository::Repository;
use serde::{Deserialize, Serialize};

use crate::commit::SharedCommit;
use crate::{DeniedFiles, ShareError};

/// The committed files that a conversation can read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SharedFiles {
    /// The checkout's root.
    pub repository: PathBuf,
    /// Its git folder at set-up. A `.git` that later points elsewhere shares nothing.
    git_folder: String,
    /// A branch, tag or commit, which each question resolves again.
    pub git_ref: String,
    /// Files and folders, relative to the root. Empty for the whole repository.
    pub paths: Vec<String>,
}

impl SharedFiles {
    /// Selects `paths`, which are relative to `folder`, or else the folder itself.
    ///
    /// Errors: there is no repository or no commit, or a path has no committed file.
    pub fn select(
        folder: &Path,
        git_ref: Option<&str>,
        paths: &[String],
    ) -> Result<Self, ShareError> {
        let folder = files::real_folder(folder)?;
        let repository = Repository::containing(&folder)?;
        let root = repository.root();
        let git_folder = repository.git_folder()?;
        let git_ref = match git_ref {
            Some(name) => repository.full_ref(name.trim()),
            None => repository.current_ref()?,
        };

        let default_paths = [".".to_owned()];
        let typed_paths = if paths.is_empty() { &default_paths } else { paths };
        let mut selection =
            Self { repository: root.to_owned(), git_folder, git_ref, paths: Vec::new() };
        for typed in typed_paths {
            let path = path_in_repository(root, &folder, typed).ok_or_else(|| {
                ShareError::Invalid(format!(
                    "Invalid path {typed:?}: expected a file or folder in {}.",
                    root.display()
                ))
            })?;
            let single_path = Self { paths: vec![path.clone()], ..selection.clone() };
            if single_path.count()? == 0 {
                return Err(ShareError::Invalid(format!(
                    "Path {typed:?} has no committed file at {:?}. Links and submodules are not shared.",
                    selection.git_ref
                )));
            }
            selection.paths.push(path);
        }

        selection.paths.sort();
        selection.paths.dedup();
        if selection.paths.iter().any(|path| path == ".") {
            selection.paths.clear();
        }
        Ok(selection)
    }

    /// Counts the selected files, including those that a deny rule hides.
    pub fn count(&self) -> Result<usize, ShareError> {
        Ok(self.resolve(&path_without_checkouts())?.list_files()?.len())
    }

    pub(crate) fn resolve(&self, search_path: &OsStr) -> Result<SharedCommit, ShareError> {
        let repository = Repository::open(&self.repository, search_path)?;
        if repository.git_folder()? != self.git_folder {
            return Err(ShareError::Invalid(format!(
                "{} has another git folder than when it was shared.",
                self.repository.display()
            )));
        }

        let id = repository.resolve(&self.git_ref)?;
        let paths = self.paths.clone();
        Ok(SharedCommit {
            repository,
            id,
            paths,
            sources: BTreeMap::new(),
            denied: DeniedFiles::default(),
        })
    }
}

/// Returns a path as git spells it, or `.` for the root. Links are followed only up to the root.
fn path_in_repository(root: &Path, folder: &Path, typed: &str) -> Option<String> {
    let typed = variables::path(typed.into());
    // An unset shell variable must not share the whole folder.
    if typed.as_os_str().is_empty() {
        return None;
    }

    let mut path = PathBuf::new();
    for component in folder.join(typed).components() {
        if component == Component::ParentDir {
            path.pop();
        } else {
            path.push(component);
        }
        if path.is_absolute() && !path.starts_with(root) {
            path = files::destination(&path);
        }
    }

    let names: Vec<_> =
        path.strip_prefix(root).ok()?.iter().map(OsStr::to_str).collect::<Option<_>>()?;
    Some(if names.is_empty() { ".".to_owned() } else { names.join("/") })
}
