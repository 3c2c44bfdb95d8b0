//! File ownership and permissions.
//! Spec: §8.1
//!
//! Windows has access control lists instead. There a [`FileStatus`] is emulated: the owner is this
//! user, and the mode is 0700 for a private list, 0777 for one that lets others write, and 0755 for
//! any other.

use std::fs::Metadata;
use std::io;
use std::path::Path;

pub use crate::os::access::{
    HAS_MODES, is_in_group, is_protected, make_private_command, of_file, of_path, permissions,
    replace_umask, set_mode_and_group, set_private_umask, umask, user_id,
};

/// The type, owner and mode of a file or folder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileStatus {
    /// Its owner.
    pub uid: u32,
    /// Its group.
    pub gid: u32,
    /// Its permission bits, `0o777` and below.
    pub mode: u32,
    /// The sticky bit: whether entries in this folder may be removed only by their owners.
    pub sticky: bool,
    /// Its file type.
    pub kind: FileEntryKind,
}

/// The type of a file system entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileEntryKind {
    /// A folder.
    Directory,
    /// A regular file.
    Regular,
    /// A Unix socket.
    Socket,
    /// Anything else, such as a symbolic link.
    Other,
}

impl FileEntryKind {
    pub(crate) fn of(found: &Metadata) -> Self {
        match () {
            () if found.is_dir() => Self::Directory,
            () if found.is_file() => Self::Regular,
            () => Self::Other,
        }
    }
}

impl FileStatus {
    /// Whether it is a real folder.
    #[must_use]
    pub fn is_directory(self) -> bool {
        self.kind == FileEntryKind::Directory
    }

    /// Whether it is a regular file.
    #[must_use]
    pub fn is_regular(self) -> bool {
        self.kind == FileEntryKind::Regular
    }

    /// Whether this user owns it.
    #[must_use]
    pub fn is_mine(self) -> bool {
        self.uid == user_id()
    }

    /// Whether a group or anyone else may write it.
    #[must_use]
    pub const fn writable_by_others(self) -> bool {
        self.mode & 0o022 != 0
    }

    /// Whether a group or anyone else has any access.
    #[must_use]
    pub const fn open_to_others(self) -> bool {
        self.mode & 0o077 != 0
    }

    /// Whether this user owns it and no other user has access.
    #[must_use]
    pub fn is_private(self) -> bool {
        self.is_mine() && !self.open_to_others()
    }
}

/// Returns the status of a path without following a link, or `None` if it does not exist.
pub fn stat(path: &Path) -> io::Result<Option<FileStatus>> {
    match of_path(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        found => found.map(Some),
    }
}
