//! Numeric owners and mode bits.
//! Spec: §8.1

use std::fs::{File, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _, PermissionsExt as _};
use std::path::Path;

use rustix::fs::{Gid, Mode, RawMode};
use rustix::process::{getegid, geteuid, getgroups};

use crate::access::{FileEntryKind, FileStatus};

/// Whether users and groups have numbers, and files have modes.
pub const HAS_MODES: bool = true;

fn status(found: &Metadata) -> FileStatus {
    let kind = if found.file_type().is_socket() {
        FileEntryKind::Socket
    } else {
        FileEntryKind::of(found)
    };
    let mode = found.mode() & 0o777;
    let sticky = found.mode() & 0o1000 != 0;
    FileStatus { uid: found.uid(), gid: found.gid(), mode, sticky, kind }
}

/// Returns the status of a path, without following a symbolic link.
pub fn of_path(path: &Path) -> io::Result<FileStatus> {
    path.symlink_metadata().map(|found| status(&found))
}

/// Returns the status of an open file.
pub fn of_file(file: &File) -> io::Result<FileStatus> {
    file.metadata().map(|found| status(&found))
}

/// Whether only this user and root can change a program's file.
pub(crate) fn is_safe_program(path: &Path) -> bool {
    let found = path.metadata().map(|found| status(&found));
    found.is_ok_and(|found| (found.is_mine() || found.uid == 0) && !found.writable_by_others())
}

/// Returns the effective user id.
#[must_use]
pub fn user_id() -> u32 {
    geteuid().as_raw()
}

/// Whether this process's user is a member of a group.
#[must_use]
pub fn is_in_group(gid: u32) -> bool {
    getegid().as_raw() == gid
        || getgroups().is_ok_and(|groups| groups.iter().any(|group| group.as_raw() == gid))
}

/// Sets the umask so that new files are private to this user. Call it before any thread is spawned.
pub fn set_private_umask() {
    replace_umask(0o077);
}

/// Sets the umask, and returns the previous one.
pub fn replace_umask(mask: u16) -> u16 {
    let previous = rustix::process::umask(Mode::from_bits_truncate(RawMode::from(mask & 0o777)));
    u16::try_from(u64::from(previous.bits())).unwrap_or(0o077)
}

/// Returns the umask. A file that another thread creates meanwhile is private.
#[must_use]
pub fn umask() -> u16 {
    let mask = replace_umask(0o077);
    replace_umask(mask);
    mask
}

/// Sets the exact mode, and the group if one is given.
pub fn set_mode_and_group(path: &Path, mode: u32, group: Option<u32>) -> io::Result<()> {
    if let Some(gid) = group {
        rustix::fs::chown(path, None, Some(Gid::from_raw(gid)))?;
    }
    std::fs::set_permissions(path, Permissions::from_mode(mode))
}

/// Whether a folder kept the protection that it was given. Always true, because a mode needs no
/// verification.
#[must_use]
pub fn is_protected(_: &Path) -> bool {
    true
}

/// Returns a mode as permissions; `None` where files have no modes.
#[must_use]
pub fn permissions(mode: u32) -> Option<Permissions> {
    Some(Permissions::from_mode(mode))
}

/// Returns the command, in backticks, that makes a file or folder private. `mode` is the argument
/// of `chmod`.
#[must_use]
pub fn make_private_command(mode: &str, path: &Path) -> String {
    format!("`chmod {mode} '{}'`", path.display())
}
