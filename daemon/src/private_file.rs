//! Reads, replaces and erases the home's files, without following a link.
//!
//! Spec: §8.1, §3

use std::fs::File;
use std::io::{self, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};

use messaging_runtime::access::{self, FileStatus, stat};
use messaging_runtime::files;

/// Creates an empty file with mode 0600. An existing file is not even opened, because closing it
/// would drop the locks that this process holds on it through SQLite.
pub(crate) fn make_private_file(path: &Path) -> io::Result<()> {
    match files::create_new(path) {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => Err(error),
        _ => Ok(()),
    }
}

/// Reads a regular file of at most `max` bytes without following a symbolic link, and returns it
/// with its owner. Returns `None` if it does not exist. A longer file gives `max + 1` bytes, which
/// the caller must refuse.
///
/// Errors: `InvalidInput` when it is not a regular file (a link, a pipe, a folder).
pub(crate) fn read_private(path: &Path, max: usize) -> io::Result<Option<(Vec<u8>, FileStatus)>> {
    let file = match files::open_unfollowed(File::options().read(true), path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        opened => opened?,
    };
    let owner = access::of_file(&file)?;
    if !owner.is_regular() {
        return Err(ErrorKind::InvalidInput.into());
    }
    let mut bytes = Vec::new();
    file.take(u64::try_from(max).unwrap_or(u64::MAX).saturating_add(1)).read_to_end(&mut bytes)?;
    Ok(Some((bytes, owner)))
}

/// Replaces a file atomically: writes and syncs a 0600 staging file, renames it into place, and
/// syncs the folder. A crash leaves either the old content or the new.
pub(crate) fn write_private(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let folder = path.parent().ok_or(ErrorKind::InvalidInput)?;
    let staging_path = staging_name(path)?;
    // Remove a staging file left by a crash. That is safe, because the folder is private and
    // locked.
    match std::fs::remove_file(&staging_path) {
        Ok(()) => {}
        Err(error) if error.kind() == ErrorKind::NotFound => {}
        Err(error) => return Err(error),
    }
    let write_result =
        files::write_new(&staging_path, bytes).and_then(|()| files::rename(&staging_path, path));
    if let Err(error) = write_result {
        // The error that matters is the first one.
        let _ = std::fs::remove_file(&staging_path);
        return Err(error);
    }
    files::sync(folder)
}

/// Like [`write_private`], for a file of keys. After the replacement, the old file's bytes are
/// overwritten so that removed keys do not stay on disk. A staging file left by a crash is
/// overwritten too. On Windows the old file is only deleted.
pub(crate) fn write_secret(path: &Path, bytes: &[u8]) -> io::Result<()> {
    erase_staged(path)?;
    let old_file = if files::REPLACES_OPEN_FILES { open_own(path)? } else { None };
    write_private(path, bytes)?;
    match old_file {
        // Report a failure to overwrite, although the new content is in place.
        Some(mut old_file) => overwrite(&mut old_file),
        None => Ok(()),
    }
}

/// Overwrites and durably removes a file. Succeeds if it does not exist. Anything but a regular
/// file is only removed.
///
/// The file is first renamed to its staging name, so a crash never leaves zeros under the name that
/// the next start reads.
pub(crate) fn erase_private(path: &Path) -> io::Result<()> {
    let folder = path.parent().ok_or(ErrorKind::InvalidInput)?;
    erase_staged(path)?;
    if stat(path)?.is_none() {
        return Ok(());
    }
    files::rename(path, staging_name(path)?)?;
    files::sync(folder)?;
    erase_staged(path)
}

/// Erases the staging file left by an interrupted write or erasure of `path`.
pub(crate) fn erase_staged(path: &Path) -> io::Result<()> {
    let folder = path.parent().ok_or(ErrorKind::InvalidInput)?;
    let staging_path = staging_name(path)?;
    if stat(&staging_path)?.is_none() {
        return Ok(());
    }
    if let Some(mut file) = open_own(&staging_path)? {
        overwrite(&mut file)?;
    }
    std::fs::remove_file(staging_path)?;
    files::sync(folder)
}

/// Opens `path` for overwriting, or returns `None` unless it is a regular file.
fn open_own(path: &Path) -> io::Result<Option<File>> {
    match files::open_unfollowed(File::options().write(true), path) {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::InvalidInput) => {
            Ok(None)
        }
        opened => opened.and_then(|file| Ok(file.metadata()?.is_file().then_some(file))),
    }
}

fn overwrite(file: &mut File) -> io::Result<()> {
    let mut bytes_left = file.metadata()?.len();
    let zeros = [0; 4_096];
    while bytes_left > 0 {
        let part = bytes_left.min(zeros.len() as u64);
        let chunk_length = usize::try_from(part).unwrap_or(zeros.len());
        file.write_all(zeros.get(..chunk_length).unwrap_or(&zeros))?;
        bytes_left -= chunk_length as u64;
    }
    file.sync_all()
}

/// Returns the path of the staging file for a write to `path`.
fn staging_name(path: &Path) -> io::Result<PathBuf> {
    let mut name = path.file_name().ok_or(ErrorKind::InvalidInput)?.to_os_string();
    name.push(".new");
    Ok(path.with_file_name(name))
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use super::*;
    use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, symlink};

    fn mode_of(path: &Path) -> u32 {
        stat(path).unwrap().unwrap().mode
    }

    #[test]
    fn a_private_write_is_0600_and_replaces_in_one_step() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("config.json");
        write_private(&path, b"one").unwrap();
        assert_eq!(mode_of(&path), 0o600);
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o644)).unwrap();
        write_private(&path, b"two").unwrap();
        assert_eq!(mode_of(&path), 0o600);
        assert_eq!(std::fs::read(&path).unwrap(), b"two");
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 1, "no staging file is left");
    }

    #[test]
    fn the_bytes_of_a_replaced_or_erased_secret_are_gone() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("identity.json");
        write_secret(&path, &[b'o'; 5_000]).unwrap();
        // A handle to the old file shows what its blocks contain afterwards.
        let mut old = File::open(&path).unwrap();
        write_secret(&path, b"new").unwrap();
        assert_eq!(std::fs::read(&path).unwrap(), b"new");
        let mut held = Vec::new();
        old.read_to_end(&mut held).unwrap();
        assert_eq!(held, [0; 5_000]);
        let mut last = File::open(&path).unwrap();
        erase_private(&path).unwrap();
        erase_private(&path).unwrap();
        held.clear();
        last.read_to_end(&mut held).unwrap();
        assert_eq!(held, [0; 3]);
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0);
    }

    #[test]
    fn a_secrets_name_never_holds_overwritten_bytes() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("pairing.json");
        std::thread::scope(|scope| {
            let changes = scope.spawn(|| {
                for _ in 0..20 {
                    write_secret(&path, b"one").unwrap();
                    write_secret(&path, b"two").unwrap();
                    erase_private(&path).unwrap();
                }
            });
            // Each read sees what a daemon would find after a crash at that moment.
            while !changes.is_finished() {
                let Ok(mut file) = File::open(&path) else { continue };
                let mut held = Vec::new();
                file.read_to_end(&mut held).unwrap();
                let is_named = std::fs::metadata(&path)
                    .is_ok_and(|now| now.ino() == file.metadata().unwrap().ino());
                assert!(!is_named || !held.contains(&0));
            }
        });
    }

    #[test]
    fn symlink_is_removed_and_its_target_is_left_alone() {
        let folder = tempfile::tempdir().unwrap();
        let real = folder.path().join("real");
        std::fs::write(&real, b"x").unwrap();
        let link = folder.path().join("identity.json.new");
        symlink(&real, &link).unwrap();
        write_secret(&folder.path().join("identity.json"), b"keys").unwrap();
        assert!(stat(&link).unwrap().is_none());
        assert_eq!(std::fs::read(&real).unwrap(), b"x");
    }

    #[test]
    fn a_left_over_staging_file_does_not_stop_a_write() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("config.json");
        symlink("/dev/null", folder.path().join("config.json.new")).unwrap();
        write_private(&path, b"one").unwrap();
        assert_eq!(std::fs::read(&path).unwrap(), b"one");
    }

    #[test]
    fn reading_follows_no_link_and_waits_for_no_pipe() {
        let folder = tempfile::tempdir().unwrap();
        let real = folder.path().join("real");
        std::fs::write(&real, b"x").unwrap();
        let link = folder.path().join("link");
        symlink(&real, &link).unwrap();
        let pipe = folder.path().join("pipe");
        assert!(std::process::Command::new("mkfifo").arg(&pipe).status().unwrap().success());
        for path in [&link, &pipe, &folder.path().to_path_buf()] {
            assert_eq!(read_private(path, 10).unwrap_err().kind(), ErrorKind::InvalidInput);
        }
        assert!(read_private(&folder.path().join("none"), 10).unwrap().is_none());
        assert_eq!(read_private(&real, 10).unwrap().unwrap().0, b"x");
    }

    #[test]
    fn a_file_over_the_limit_reads_as_one_byte_too_many() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("big");
        std::fs::write(&path, vec![b'x'; 100]).unwrap();
        assert_eq!(read_private(&path, 100).unwrap().unwrap().0.len(), 100);
        assert_eq!(read_private(&path, 10).unwrap().unwrap().0.len(), 11);
    }
}
