//! Chooses and prepares the folder that holds a checkout's worktrees.
//! Spec: §11 "Workers"
//!
//! It lies outside every checkout. There the person's test runners and file watchers do not find it,
//! and `git clean`, `git worktree remove` and `git submodule deinit` do not delete it.

use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use data_encoding::HEXLOWER;
use messaging_runtime::files::{self, IoResultExt as _};
use sha2::{Digest as _, Sha256};

use crate::git::checkout::GitCheckout;
use crate::{FOLDER, Worktree};

/// The packages that Node.js looks for in every folder above a script.
pub(crate) const PACKAGES: &str = "node_modules";

/// The name of the stage. No worktree's name has a dot.
const STAGE: &str = "messaging.stage";

/// Returns the folder beside a checkout.
pub(crate) fn sibling_folder(checkout: &Path) -> PathBuf {
    let mut path = checkout.as_os_str().to_owned();
    path.push(FOLDER);
    path.into()
}

/// Returns the folder for a checkout's new worktrees, and why it is not the one beside the checkout.
pub(crate) fn choose_folder(checkout: &GitCheckout) -> (PathBuf, Option<&'static str>) {
    let data_dir = data_folder();
    let Some(obstacle) = sibling_obstacle(checkout, &data_dir) else {
        return (sibling_folder(&checkout.folder), None);
    };

    let name = checkout.folder.file_name().unwrap_or_default().display();
    let folder = format!("messaging/{name}-{}{FOLDER}", short_hash(&checkout.folder));
    (files::destination(&data_dir.join(folder)), Some(obstacle))
}

/// Returns the person's folder for the data of programs.
pub(crate) fn data_folder() -> PathBuf {
    let data =
        std::env::var_os("XDG_DATA_HOME").map(PathBuf::from).filter(|folder| folder.is_absolute());
    let data = data.or_else(|| Some(std::env::home_dir()?.join(".local/share")));
    files::destination(&data.unwrap_or_else(std::env::temp_dir))
}

/// Returns a file name that tells paths apart.
pub(crate) fn short_hash(path: &Path) -> String {
    let hash = Sha256::digest(path.as_os_str().as_encoded_bytes());
    HEXLOWER.encode(&hash[..6])
}

/// Says why worktrees cannot lie beside a checkout. `data` is the other place.
fn sibling_obstacle(
    GitCheckout { folder: checkout, common, .. }: &GitCheckout,
    data: &Path,
) -> Option<&'static str> {
    let folder = sibling_folder(checkout);
    let Some(parent) = checkout.parent() else { return Some("it has no parent folder") };
    // A repository of the whole home folder, as for dotfiles, contains both places.
    let is_repository = |above: &Path| GitCheckout::at(above).is_some() && !data.starts_with(above);
    if parent.starts_with(common) || parent.ancestors().any(is_repository) {
        return Some("its parent folder is in a repository");
    }

    // Try a write, because permissions do not show a sandbox. The cause is dropped, because
    // any failure only selects the other location.
    let existing_folder = if folder.exists() { &folder } else { parent };
    let probe = tempfile::tempfile_in(existing_folder).and_then(|file| file.metadata());
    if probe.is_err() || folder.is_symlink() {
        return Some("the folder beside it is not writable");
    }
    #[cfg(unix)]
    if let Ok(probe) = probe {
        use std::os::unix::fs::MetadataExt as _;
        let device = |path: &Path| path.metadata().ok().map(|metadata| metadata.dev());
        if device(parent) != device(checkout) {
            return Some("its parent folder is on another file system");
        }
        if folder.metadata().is_ok_and(|metadata| metadata.uid() != probe.uid()) {
            return Some("the folder beside it belongs to another user");
        }
    }
    None
}

/// Whether a checkout's packages include its own folders, as in an npm workspace. Through a link to
/// them, a worker's tests would load the person's code instead of its own.
pub(crate) fn has_workspace_links(checkout: &Path) -> bool {
    let packages = checkout.join(PACKAGES);
    let entries = |folder: &Path| {
        fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path())
    };
    let is_scope = |path: &PathBuf| {
        path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"@"))
    };
    let is_workspace_link = |path: PathBuf| {
        path.is_symlink()
            && files::real(path)
                .is_ok_and(|real| real.starts_with(checkout) && !real.starts_with(&packages))
    };

    let scoped_packages = entries(&packages).filter(is_scope).flat_map(|scope| entries(&scope));
    entries(&packages).chain(scoped_packages).any(is_workspace_link)
}

pub(crate) fn link_folder(target: &Path, link: &Path) -> io::Result<()> {
    #[cfg(unix)]
    return std::os::unix::fs::symlink(target, link);
    #[cfg(windows)]
    return std::os::windows::fs::symlink_dir(target, link);
}

impl Worktree {
    /// Creates the folder that holds it.
    pub(crate) fn prepare_place(&self) -> io::Result<()> {
        let folder = files::folder_of(&self.path);
        fs::create_dir_all(folder).with_path("create", folder)?;
        if files::real(folder)? != folder {
            return Err(io::Error::other(format!("{} is a link", folder.display())));
        }
        if self.path.starts_with(&self.checkout.folder) {
            return self.exclude_worktrees_folder();
        }

        let packages = self.checkout.folder.join(PACKAGES);
        let link = folder.join(PACKAGES);
        // If the link cannot be changed, `spawn` names the packages as missing or the next one tries again.
        if has_workspace_links(&self.checkout.folder) {
            let _ = fs::remove_file(link);
        } else if packages.is_dir() {
            let _ = link_folder(&packages, &link);
        }
        Ok(())
    }

    /// Makes git ignore the folder. A `.gitignore` in it would hide the worker's files from its own tools.
    fn exclude_worktrees_folder(&self) -> io::Result<()> {
        let file = self.checkout.common.join("info/exclude");
        let pattern = format!("*{FOLDER}/");
        let existing_excludes = fs::read(&file).unwrap_or_default();
        if String::from_utf8_lossy(&existing_excludes).lines().any(|line| line == pattern) {
            return Ok(());
        }
        fs::create_dir_all(files::folder_of(&file))?;
        write!(fs::File::options().append(true).create(true).open(file)?, "\n{pattern}\n")
    }

    /// Returns the folder of the stage, which its checkout's worktrees share.
    pub(crate) fn stage_folder(&self) -> PathBuf {
        if self.path.starts_with(&self.checkout.folder) {
            choose_folder(&self.checkout).0.join(STAGE)
        } else {
            self.path.with_file_name(STAGE)
        }
    }
}

/// Whether a folder of worktrees has nothing left but our own files.
pub(crate) fn is_unused(place: &Path) -> bool {
    let is_ours = |path: PathBuf| {
        path.ends_with(".gitignore")
            || path.ends_with(STAGE)
            || (path.ends_with(PACKAGES) && path.is_symlink())
    };
    fs::read_dir(place)
        .is_ok_and(|mut all| all.all(|entry| entry.is_ok_and(|entry| is_ours(entry.path()))))
}
