//! The folder in which one user's programs share session state. It is used only if it is private.
//! Spec: §8.1

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use messaging_client::Place;
use messaging_runtime::access::{self, FileStatus};
use messaging_runtime::files::{self, IoResultExt as _, PathError};
use messaging_runtime::log::diagnostics::LogFailure as _;

/// The folder's name, in a home or in the user's state folder.
const NAME: &str = "harness";
/// The size limit for reading a file.
const FILE_BYTES: u64 = 65_536;

/// Returns the folder that records the sessions of a daemon's clients. It is in the daemon's home
/// if this user owns that. Otherwise it is in the user's state folder, where file names are scoped
/// per daemon.
#[must_use]
pub fn state_dir(place: &Place) -> Option<PathBuf> {
    state_dir_with_env(place, std::env::var_os("XDG_STATE_HOME"), std::env::home_dir())
}

fn state_dir_with_env(
    place: &Place,
    state: Option<OsString>,
    user: Option<PathBuf>,
) -> Option<PathBuf> {
    let is_owned_by_user = |home: &&Path| access::of_path(home).is_ok_and(FileStatus::is_mine);
    if let Some(home) = place.home_folder().filter(is_owned_by_user) {
        return Some(home.join(NAME));
    }
    let state = state.map(PathBuf::from).filter(|state| state.is_absolute());
    let state = state.or_else(|| Some(user?.join(".local/state")))?;
    Some(state.join("messaging").join(NAME))
}

/// Creates the folder if it is missing. Returns whether it is usable: a real directory that is
/// private to this user.
#[must_use]
pub fn prepare(folder: &Path) -> bool {
    create(folder).ok_or_log("prepare the session folder").is_some()
}

/// Like [`prepare`], but says why the folder is not usable.
pub fn create(folder: &Path) -> Result<(), PathError> {
    files::create_private_folders(folder).with_path("create", folder)?;
    require_private(folder).with_path("use", folder)
}

/// Whether a folder is a real directory that is private to this user.
#[must_use]
pub fn is_usable(folder: &Path) -> bool {
    match require_private(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => false,
        checked => checked.with_path("use", folder).ok_or_log("open the session folder").is_some(),
    }
}

fn require_private(folder: &Path) -> io::Result<()> {
    let found = access::of_path(folder)?;
    if !found.is_directory() || !found.is_private() {
        return Err(io::Error::other("not a private folder"));
    }
    Ok(())
}

/// Reads a private file in the folder. Returns `None` if it is missing, not private or too long.
#[must_use]
pub fn read(path: &Path) -> Option<String> {
    read_open(&mut open(path, false)?)
}

/// Opens a private file in the folder. With `write`, also opens it for writing and creates it if
/// needed.
#[must_use]
pub fn open(path: &Path, write: bool) -> Option<File> {
    match try_open(path, write) {
        Err(error) if error.kind() == io::ErrorKind::NotFound && !write => None,
        opened => opened.with_path("open", path).ok_or_log("open a session file"),
    }
}

/// Like [`open`], but says why the file is not usable.
pub fn try_open(path: &Path, write: bool) -> io::Result<File> {
    let file = files::open_unfollowed(files::private().read(true).write(write).create(write), path)
        .map_err(|error| match error.kind() {
            io::ErrorKind::InvalidInput => {
                io::Error::other("a link or a socket, instead of a file")
            }
            _ => error,
        })?;
    let file_status = access::of_file(&file)?;
    if !file_status.is_regular() || !file_status.is_private() {
        return Err(io::Error::other("not a private file"));
    }
    Ok(file)
}

/// Reads an open file from its current position.
#[must_use]
pub fn read_open(file: &mut File) -> Option<String> {
    let mut text = String::new();
    let bytes_read =
        file.take(FILE_BYTES + 1).read_to_string(&mut text).ok_or_log("read a session file")?;
    (u64::try_from(bytes_read).ok()? <= FILE_BYTES).then_some(text)
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use super::*;
    use messaging_client::testing::private_home;
    use std::os::unix::fs::{PermissionsExt as _, symlink};

    #[test]
    fn harness_folder_is_in_the_own_home_or_else_the_users_state_folder() {
        let home = private_home();
        let user = || Some(PathBuf::from("/u"));
        let at = |place: &Place, state: Option<&str>| {
            state_dir_with_env(place, state.map(Into::into), user())
        };
        assert_eq!(at(&Place::home(home.path()), None), Some(home.path().join("harness")));
        let elsewhere = Place::run(&home.path().join("run"));
        assert_eq!(at(&elsewhere, None), Some("/u/.local/state/messaging/harness".into()));
        assert_eq!(at(&elsewhere, Some("/s")), Some("/s/messaging/harness".into()));
        assert_eq!(at(&elsewhere, Some("s")), Some("/u/.local/state/messaging/harness".into()));
        assert_eq!(state_dir_with_env(&elsewhere, None, None), None);
    }

    #[test]
    fn harness_folder_and_files_accessible_to_others_are_not_used() {
        let root = tempfile::tempdir().unwrap();
        let folder = root.path().join("a/b");
        assert!(!is_usable(&folder));
        assert!(prepare(&folder) && prepare(&folder));
        let chmod = |path: &Path, mode| {
            std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode)).unwrap();
        };
        let file = folder.join("x");
        assert_eq!(read(&file), None);
        open(&file, true).unwrap();
        assert_eq!(read(&file).as_deref(), Some(""));
        chmod(&file, 0o640);
        assert_eq!(read(&file), None);
        symlink("/etc/hostname", folder.join("y")).unwrap();
        assert_eq!(read(&folder.join("y")), None);
        chmod(&folder, 0o750);
        assert!(!prepare(&folder));
    }
}
