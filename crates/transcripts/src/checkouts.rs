//! Decides whether a conversation's folder, or an edited file, belongs to a repository.
//! Spec: §11 "Answers"

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};

use messaging_runtime::files;
use messaging_worktree::repository::Repository;

use crate::catalog::is_network_path;

/// Where a folder is, as seen from the repository.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FolderRelation {
    /// In one of its checkouts, worktrees or clones.
    Inside,
    /// Around its checkout, as `~/acme` is around `~/acme/api`.
    Above,
    /// It no longer exists, so it may have been a worktree, or another project.
    Gone,
    Unrelated,
}

/// How sure it is that an edit was of a certain file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum PathMatch {
    /// It may have been renamed since.
    OtherPath,
    /// It has the same path, in a checkout that is gone.
    GoneCheckout,
    SamePath,
}

pub(crate) struct CheckoutFinder<'a> {
    repository: &'a Repository,
    /// Asking git about a checkout takes a few milliseconds.
    is_ours: RefCell<BTreeMap<PathBuf, bool>>,
    relations: RefCell<BTreeMap<PathBuf, FolderRelation>>,
}

impl<'a> CheckoutFinder<'a> {
    pub(crate) fn new(repository: &'a Repository) -> Self {
        Self { repository, is_ours: RefCell::default(), relations: RefCell::default() }
    }

    pub(crate) fn relation_of(&self, folder: &Path) -> FolderRelation {
        if let Some(relation) = self.relations.borrow().get(folder) {
            return *relation;
        }

        let relation = if is_network_path(&folder.to_string_lossy()) {
            FolderRelation::Unrelated
        } else if Repository::root_of(folder).is_some_and(|root| self.is_ours(root)) {
            FolderRelation::Inside
        } else if files::is_gone(folder) {
            FolderRelation::Gone
        } else if self.repository.root().starts_with(files::destination(folder)) {
            FolderRelation::Above
        } else {
            FolderRelation::Unrelated
        };
        self.relations.borrow_mut().insert(folder.to_owned(), relation);
        relation
    }

    /// Says whether `edited` is the repository's file `path`, in a conversation that began at `start`.
    pub(crate) fn match_same_path(
        &self,
        edited: &Path,
        path: &str,
        start: FolderRelation,
    ) -> Option<PathMatch> {
        if !edited.ends_with(path) {
            return None;
        }

        let root = edited.ancestors().nth(Path::new(path).components().count())?;
        match self.relation_of(root) {
            // A worktree that was removed leaves a folder that seems to be in the main checkout.
            FolderRelation::Inside => {
                let checkout = Repository::root_of(root)?;
                let below = root.strip_prefix(checkout).ok()?.to_string_lossy();
                let is_root =
                    below.is_empty() || (below.contains("worktree") && files::is_gone(root));
                is_root.then_some(PathMatch::SamePath)
            }
            FolderRelation::Gone if start == FolderRelation::Inside => Some(PathMatch::SamePath),
            FolderRelation::Gone => Some(PathMatch::GoneCheckout),
            FolderRelation::Above | FolderRelation::Unrelated => None,
        }
    }

    /// Whether a file may later have been moved to another path of the repository. Another project's file does not count.
    pub(crate) fn may_have_moved(&self, edited: &Path, start: FolderRelation) -> bool {
        let folder = files::folder_of(edited);
        match self.relation_of(folder) {
            FolderRelation::Inside => true,
            FolderRelation::Gone => start != FolderRelation::Unrelated,
            _ if is_network_path(&folder.to_string_lossy()) => false,
            // A scratch folder is in no repository.
            FolderRelation::Above | FolderRelation::Unrelated => {
                start == FolderRelation::Inside && Repository::root_of(folder).is_none()
            }
        }
    }

    fn is_ours(&self, root: &Path) -> bool {
        let mut known = self.is_ours.borrow_mut();
        *known.entry(root.to_owned()).or_insert_with(|| self.repository.shares_history_with(root))
    }
}

/// Joins a path to a folder, and removes each `..` without looking at the disk.
pub(crate) fn absolute(folder: &Path, path: &str) -> PathBuf {
    let mut absolute = PathBuf::new();
    for component in folder.join(path).components() {
        match component {
            Component::ParentDir => _ = absolute.pop(),
            component => absolute.push(component),
        }
    }
    absolute
}
