//! Finds worktrees by our records, also after their checkout has moved.
//! Spec: §11 "Workers"

use std::path::{Path, PathBuf};
use std::{fs, io};

use messaging_runtime::files;
use serde::{Deserialize, Serialize};

use crate::create::location;
use crate::git::checkout::GitCheckout;
use crate::records::{self, WorktreeRecordFile};
use crate::{BRANCH_PREFIX, FOLDER, Worktree};

/// The worktrees of one home's workers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorktreeRegistry {
    /// The folder of our records, which no sandboxed worker can write.
    pub(crate) state: PathBuf,
    pub(crate) harness_settings: Vec<String>,
}

/// Where a worktree is, and whose it is.
#[derive(Serialize, Deserialize)]
pub(crate) struct WorktreeLocation {
    pub(crate) path: PathBuf,
    pub(crate) checkout: GitCheckout,
}

impl WorktreeRegistry {
    /// Takes a private folder for the records, and the paths in a project that make a harness run
    /// commands. A folder among those ends with `/`.
    #[must_use]
    pub const fn new(state: PathBuf, harness_settings: Vec<String>) -> Self {
        Self { state, harness_settings }
    }

    /// Finds the worktree that contains a worker's folder. Returns `None` if there is none, it was
    /// removed or moved, or the person made it.
    #[must_use]
    pub fn containing(&self, folder: &Path) -> Option<Worktree> {
        let mut candidates = folder
            .ancestors()
            .filter_map(|path| Some((path, crate::git::checkout_of(path.parent()?)?)));
        let (path, named) = candidates.next()?;
        let id = path.file_name()?.to_str()?;
        let with_checkout = |checkout| Worktree {
            all: self.clone(),
            checkout,
            path: path.to_owned(),
            id: id.to_owned(),
        };

        let recorded_location = records::read::<WorktreeLocation>(
            &self.records_folder(id),
            WorktreeRecordFile::Location,
        );
        if let Some(location) = recorded_location {
            if location.path != path {
                return None;
            }
            let worktree = with_checkout(location.checkout);
            if worktree.has_checkout() {
                return worktree.owns_git_entry().then_some(worktree);
            }
            // Without its repository it stays listed, so that its work is not forgotten.
            return Some(worktree.relocate().unwrap_or(worktree));
        }

        // Earlier versions nested the worktrees of a worker's own workers inside its worktree.
        let checkout_path = candidates.last().map_or(named, |(_, outer)| outer);
        let worktree = match GitCheckout::at(&checkout_path) {
            Some(checkout) => with_checkout(checkout),
            None => with_checkout(GitCheckout {
                common: checkout_path.join(".git"),
                git_dir: checkout_path.join(".git"),
                folder: checkout_path,
            })
            .find_moved_checkout()?,
        };
        worktree.owns_git_entry().then_some(worktree)
    }

    /// Lists the worktrees of the checkout that `folder` is in. Only those with our record count,
    /// because a name alone may be the person's.
    #[must_use]
    pub fn all_of_checkout(&self, folder: &Path) -> Vec<Worktree> {
        let worker_checkout = self.containing(folder).map(|worktree| worktree.checkout);
        let Some(checkout) = worker_checkout.or_else(|| GitCheckout::containing(folder)) else {
            return Vec::new();
        };

        let parent_folders =
            [location::sibling_folder(&checkout.folder), checkout.folder.join(FOLDER)];
        let mut paths: Vec<_> =
            parent_folders.iter().flat_map(|place| list_folder(place)).collect();
        paths.extend(self.locations().map(|(_, location)| location.path));
        paths.sort();
        paths.dedup();

        let worktrees = paths.iter().filter_map(|path| self.containing(path));
        worktrees
            .filter(|worktree| worktree.checkout == checkout && worktree.has_creation_marker())
            .collect()
    }

    /// Lists the worktrees that have our record, in every repository.
    pub fn recorded_worktrees(&self) -> impl Iterator<Item = Worktree> {
        self.locations().filter_map(|(_, location)| self.containing(&location.path))
    }

    /// Lists the branches whose worktree was moved or deleted, each with its checkout.
    pub fn branches_without_worktree(&self) -> impl Iterator<Item = (String, PathBuf)> {
        let missing_locations = self.locations().filter(|(_, location)| !location.path.exists());
        missing_locations.filter_map(|(_, WorktreeLocation { path, checkout })| {
            let branch = format!("{BRANCH_PREFIX}{}", path.file_name()?.to_str()?);
            checkout.git().resolve(&format!("refs/heads/{branch}"))?;
            Some((branch, checkout.folder))
        })
    }

    pub(crate) fn records_folder(&self, id: &str) -> PathBuf {
        self.state.join("worktrees").join(id)
    }

    /// Deletes the records of worktrees that the person has removed with git.
    pub(crate) fn prune_records(&self) {
        for (records, location) in self.locations() {
            if files::is_gone(&location.path) && self.containing(&location.path).is_none() {
                // The next spawn tries again.
                let _ = fs::remove_dir_all(records);
            }
        }
    }

    pub(crate) fn locations(&self) -> impl Iterator<Item = (PathBuf, WorktreeLocation)> {
        let folders = list_folder(&self.state.join("worktrees"));
        folders.filter_map(|folder| {
            records::read(&folder, WorktreeRecordFile::Location).map(|location| (folder, location))
        })
    }
}

impl Worktree {
    /// Whether its checkout is still where we recorded it.
    #[must_use]
    pub fn has_checkout(&self) -> bool {
        self.checkout.folder.exists() && self.checkout.git_dir.exists()
    }

    /// Errors: its checkout has moved. The message says where the work is.
    pub(crate) fn require_checkout(&self) -> io::Result<()> {
        if self.has_checkout() {
            return Ok(());
        }
        Err(io::Error::other(format!(
            "its checkout {} was moved or deleted; run this in the checkout's new folder, or merge the branch {} with git",
            self.checkout.folder.display(),
            self.own_branch()
        )))
    }

    /// Finds its checkout again, and records that.
    fn relocate(&self) -> Option<Self> {
        let moved_worktree = self.find_moved_checkout()?;
        // If either step fails, the next command looks again.
        let _ = moved_worktree.restore_link();
        let _ = moved_worktree.record_location();
        Some(moved_worktree)
    }

    /// Looks for a checkout that has this worktree's entry: the current one, the repository's main
    /// one, and those beside the old one.
    fn find_moved_checkout(&self) -> Option<Self> {
        let cwd = std::env::current_dir().unwrap_or_default();
        let nearby_folders =
            cwd.ancestors().chain(self.checkout.common.parent()).map(Path::to_owned);
        let candidates = nearby_folders.chain(list_folder(files::folder_of(&self.checkout.folder)));

        let checkouts = candidates
            .filter(|folder| !crate::git::is_among_worktrees(folder))
            .filter_map(|folder| GitCheckout::at(&folder));
        let mut moved = checkouts.map(|checkout| Self { checkout, ..self.clone() });
        moved.find(|moved| {
            moved.owns_git_entry() && GitCheckout::discover(&moved.checkout.folder).is_ok()
        })
    }
}

pub(crate) fn list_folder(folder: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path())
}
