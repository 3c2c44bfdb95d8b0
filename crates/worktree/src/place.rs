//! Chooses and prepares the folder that holds a checkout's worktrees.
//! Spec: §11 "Workers"
//!
//! It lies beside the checkout, where the person's test runners and file watchers do not find it.

use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use messaging_runtime::files;

use crate::{FOLDER, Worktree};

/// The packages that Node.js looks for in every folder above a script.
pub(crate) const PACKAGES: &str = "node_modules";

/// Returns the folder beside a checkout.
pub(crate) fn beside(checkout: &Path) -> PathBuf {
    let mut path = checkout.as_os_str().to_owned();
    path.push(FOLDER);
    path.into()
}

/// Returns the checkout whose worktrees a folder holds, judging by its name.
pub(crate) fn checkout_of(folder: &Path) -> Option<PathBuf> {
    match folder.file_name()?.to_str()?.strip_suffix(FOLDER)? {
        "" => folder.parent().map(Path::to_owned),
        name => Some(folder.with_file_name(name)),
    }
}

/// Whether a path is in a folder of worktrees, judging by its name.
#[must_use]
pub fn is_among_worktrees(path: &Path) -> bool {
    path.iter().any(|name| name.as_encoded_bytes().ends_with(FOLDER.as_bytes()))
}

/// Says why worktrees cannot lie beside a checkout.
pub(crate) fn obstacle(checkout: &Path) -> Option<&'static str> {
    let folder = beside(checkout);
    let Some(parent) = checkout.parent() else { return Some("it has no parent folder") };
    if parent.ancestors().any(is_repository) {
        return Some("its parent folder is in a repository");
    }

    // Try a write, because permissions do not show a sandbox.
    let nearest = if folder.exists() { &folder } else { parent };
    let probe = tempfile::tempfile_in(nearest).and_then(|file| file.metadata());
    if probe.is_err() || folder.is_symlink() {
        return Some("the folder beside it is not writable");
    }
    #[cfg(unix)]
    if let Ok(probe) = probe {
        use std::os::unix::fs::MetadataExt as _;
        let device = |path: &Path| path.metadata().ok().map(|it| it.dev());
        if device(parent) != device(checkout) {
            return Some("its parent folder is on another file system");
        }
        if folder.metadata().is_ok_and(|it| it.uid() != probe.uid()) {
            return Some("the folder beside it belongs to another user");
        }
    }
    None
}

/// Whether a folder is a checkout. Codex's sandbox puts an empty `.git` in each writable folder while it runs.
fn is_repository(folder: &Path) -> bool {
    let git = folder.join(".git");
    git.join("HEAD").exists() || git.metadata().is_ok_and(|it| it.is_file() && it.len() > 0)
}

impl Worktree {
    fn is_beside(&self) -> bool {
        !self.path.starts_with(&self.checkout.folder)
    }

    /// Creates the folder that holds it.
    pub(crate) fn prepare_place(&self) -> io::Result<()> {
        let folder = files::folder_of(&self.path);
        fs::create_dir_all(folder)?;
        if files::real(folder)? != folder {
            return Err(io::Error::other(format!("{} is a link", folder.display())));
        }
        if !self.is_beside() {
            return self.exclude_place();
        }

        let packages = self.checkout.folder.join(PACKAGES);
        if packages.is_dir() {
            #[cfg(unix)]
            use std::os::unix::fs::symlink;
            #[cfg(windows)]
            use std::os::windows::fs::symlink_dir as symlink;
            // The link may exist. If it cannot be made, `spawn` names the packages as missing.
            let _ = symlink(packages, folder.join(PACKAGES));
        }
        Ok(())
    }

    /// Makes git ignore the folder. A `.gitignore` in it would hide the worker's files from its own tools.
    fn exclude_place(&self) -> io::Result<()> {
        let file = self.checkout.common.join("info/exclude");
        let pattern = format!("/{FOLDER}/");
        let known = fs::read(&file).unwrap_or_default();
        if String::from_utf8_lossy(&known).lines().any(|line| line == pattern) {
            return Ok(());
        }
        fs::create_dir_all(files::folder_of(&file))?;
        write!(fs::File::options().append(true).create(true).open(file)?, "\n{pattern}\n")
    }

    /// Whether the folder that held it has nothing left but our own files.
    pub(crate) fn is_place_empty(&self) -> bool {
        let is_ours = |path: PathBuf| {
            path.ends_with(".gitignore") || (path.ends_with(PACKAGES) && path.is_symlink())
        };
        fs::read_dir(files::folder_of(&self.path))
            .is_ok_and(|mut all| all.all(|it| it.is_ok_and(|it| is_ours(it.path()))))
    }
}
