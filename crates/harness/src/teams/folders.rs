//! Finds the team of a folder.
//! Spec: §11 "Several teams"

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use messaging_ipc::methods::folders::{FolderPlace, LinkedWorktree};
use messaging_runtime::files;
use messaging_runtime::home_file::HomeFileError;

use super::{ListedTeam, TeamTable};
use crate::workspace::GitCheckoutInfo;

impl TeamTable {
    /// Returns the team of the nearest listed folder. A worktree counts as its repository, unless it is listed itself.
    #[must_use]
    pub fn of_folder(&self, folder: &Path) -> &ListedTeam {
        self.nearest_listed(&place_of(folder)).unwrap_or(self.first())
    }

    /// Returns the row that lists a place. An agent in any other starts in the first team, where colleagues do not see it.
    #[must_use]
    pub fn nearest_listed(&self, place: &FolderPlace) -> Option<&ListedTeam> {
        place.nearest(self.rows().flat_map(|team| team.folders().map(move |listed| (team, listed))))
    }

    /// Returns the team of a folder that may have been deleted. That of a deleted worktree may be unknown.
    fn of_past_folder(&self, folder: &Path) -> Option<&ListedTeam> {
        let folder = files::destination(folder);
        if folder.is_dir() {
            return Some(self.of_folder(&folder));
        }
        let of_worker = folder.ancestors().find_map(|root| {
            let main = messaging_git::checkout_of(root.parent()?).filter(|main| main.is_dir())?;
            Some(self.of_folder(&rebase(&folder, root, &main)))
        });
        // A repository of the whole home folder, as for dotfiles, says nothing about a project in it.
        let is_in_project = GitCheckoutInfo::containing(&folder).is_some_and(|checkout| {
            std::env::home_dir().is_none_or(|user| !user.starts_with(checkout.root))
        });
        let is_known = is_in_project || self.nearest_listed(&FolderPlace::plain(&folder)).is_some();
        of_worker.or_else(|| is_known.then(|| self.of_folder(&folder)))
    }

    /// Whether a folder belongs to another team than that of `home`, or to none.
    pub fn is_foreign(home: &Path, folder: &Path) -> Result<bool, HomeFileError> {
        Ok(Self::around(home)?.is_some_and(|(table, own)| *table.of_folder(folder) != own))
    }

    /// Returns those of `folders` that belong, or may have belonged, to another team than that of `home`.
    pub fn foreign_folders<'a>(
        home: &Path,
        folders: impl Iterator<Item = &'a Path>,
    ) -> Result<BTreeSet<PathBuf>, HomeFileError> {
        let Some((table, own)) = Self::around(home)? else { return Ok(BTreeSet::new()) };
        let is_foreign = |folder: &&Path| table.of_past_folder(folder) != Some(&own);
        Ok(folders.filter(is_foreign).map(Path::to_owned).collect())
    }
}

/// Finds the repository around a folder. A repository of the whole home folder, as for dotfiles, is no project.
#[must_use]
pub fn place_of(folder: &Path) -> FolderPlace {
    let path = files::destination(folder);
    let is_project = |root: &PathBuf| {
        std::env::home_dir().is_none_or(|user| !files::destination(&user).starts_with(root))
    };
    let worktree = linked_worktree(&path).map(|(root, main)| LinkedWorktree { root, main });
    let main = worktree.as_ref().map(|worktree| worktree.main.clone());
    let root = main.or_else(|| Some(GitCheckoutInfo::containing(&path)?.root));
    FolderPlace { project: root.filter(is_project).unwrap_or_else(|| path.clone()), path, worktree }
}

/// Returns the place as JSON can carry it. A path that is not Unicode is no team's, because no list can hold it.
pub(crate) fn registered_place(folder: &Path) -> FolderPlace {
    let place = place_of(folder);
    let is_unicode = serde_json::to_vec(&place).is_ok();
    if is_unicode { place } else { FolderPlace::plain(&*place.path.to_string_lossy()) }
}

/// Returns the root of the linked worktree around a folder, and its main checkout. It looks past a submodule.
fn linked_worktree(folder: &Path) -> Option<(PathBuf, PathBuf)> {
    let checkouts = std::iter::successors(GitCheckoutInfo::containing(folder), |inner| {
        GitCheckoutInfo::containing(inner.root.parent()?)
    });
    checkouts
        .into_iter()
        .find_map(|checkout| Some((checkout.root.clone(), checkout.main_checkout()?)))
}

fn rebase(folder: &Path, from: &Path, to: &Path) -> PathBuf {
    to.join(folder.strip_prefix(from).unwrap_or(Path::new("")))
}
