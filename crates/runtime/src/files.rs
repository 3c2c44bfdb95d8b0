//! Creates, replaces and syncs files in the way that each system allows, and reads the process's
//! file limits.
//! Spec: §8.1, §7 "Limits" (raw sockets), "Store failures"

mod path_error;

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use tempfile::{NamedTempFile, TempDir};

pub use self::path_error::{IoResultExt, PathError};
pub use crate::os::files::{
    REPLACES_OPEN_FILES, allow, create_new, create_private_folder, folder_lock, free_bytes,
    has_size_limit, is_link_loop, is_on_read_only_disk, lock_against_sqlite, may_write,
    number_and_links, open_unfollowed, plain_name, private, rename, shared_kind, stamp,
    survive_size_limit, sync,
};
pub use crate::os::folder::{FolderHandle, open_without_links};

/// Whether a path is known not to exist. An error, such as from a disconnected disk, gives false.
#[must_use]
pub fn is_gone(path: &Path) -> bool {
    path.try_exists().is_ok_and(|exists| !exists)
}

/// Returns the folder that holds a path.
#[must_use]
pub fn folder_of(path: &Path) -> &Path {
    path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Resolves every link in a path. On Windows the result has the `\\?\` prefix only if the path
/// needs it, because other programs do not expect it.
pub fn real(path: impl AsRef<Path>) -> io::Result<PathBuf> {
    dunce::canonicalize(path)
}

/// Like [`real`], for a path that must be a folder.
pub fn real_folder(path: &Path) -> Result<PathBuf, PathError> {
    let folder = real(path).with_path("open the folder", path)?;
    if !folder.is_dir() {
        return Err(PathError::new("open the folder", path, io::ErrorKind::NotADirectory.into()));
    }
    Ok(folder)
}

/// Returns the file that a write to `path` would reach. Unlike [`real`], it accepts parts that do
/// not exist yet, and follows a link whose target is missing.
#[must_use]
pub fn destination(path: &Path) -> PathBuf {
    // Linux's limit. It also ends a cycle of links.
    const MOST_LINKS: usize = 40;

    let mut path = path.to_owned();
    for _ in 0..MOST_LINKS {
        let Some(existing_ancestor) =
            path.ancestors().find(|ancestor| ancestor.symlink_metadata().is_ok())
        else {
            break;
        };
        let missing_components = path.components().skip(existing_ancestor.components().count());
        if let Ok(found) = real(existing_ancestor) {
            return found.components().chain(missing_components).collect();
        }
        let Ok(target) = existing_ancestor.read_link() else { break };
        path = folder_of(existing_ancestor)
            .join(target)
            .components()
            .chain(missing_components)
            .collect();
    }
    path
}

/// Creates a folder and any missing parents, private to this user.
pub fn create_private_folders(path: &Path) -> io::Result<()> {
    let missing_parent =
        path.parent().filter(|above| !above.as_os_str().is_empty() && !above.exists());
    missing_parent.map_or(Ok(()), create_private_folders)?;
    create_private_folder(path).or_else(|error| match path.metadata() {
        Ok(existing) if existing.is_dir() => Ok(()),
        Err(cause) if is_link_loop(&cause) => Err(cause),
        _ => Err(error),
    })
}

/// The name and the content of the file that makes git ignore its whole folder.
pub const GIT_IGNORE: (&str, &[u8]) = (".gitignore", b"*\n");

/// Makes git ignore a folder of ours that holds private files, so that `git add -A` cannot stage them.
pub fn hide_from_git(folder: &Path) -> io::Result<()> {
    let (name, content) = GIT_IGNORE;
    match write_new(&folder.join(name), content) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
        written => written,
    }
}

/// Creates a temporary folder in `base`, private to this user.
pub fn private_temporary_folder(prefix: &str, base: &Path) -> io::Result<TempDir> {
    let mut builder = tempfile::Builder::new();
    crate::access::permissions(0o700).map(|mode| builder.permissions(mode));
    let folder = builder.prefix(prefix).tempdir_in(base)?;
    crate::access::set_mode_and_group(folder.path(), 0o700, None).map(|()| folder)
}

/// Returns the folder for temporary homes in tests. Its path has no link, and leaves room for the
/// paths of Unix sockets. A Mac's `TMPDIR` is too long for that, and its `/tmp` and `/var` are links.
#[must_use]
pub fn short_temp_dir() -> PathBuf {
    short_real_path(std::env::temp_dir())
}

fn short_real_path(usual: PathBuf) -> PathBuf {
    const MOST_BYTES: usize = 40;

    let real_temp_dir = real(&usual).unwrap_or(usual);
    if cfg!(windows) || real_temp_dir.as_os_str().len() <= MOST_BYTES {
        return real_temp_dir;
    }
    real("/tmp").unwrap_or(real_temp_dir)
}

/// Writes and syncs a new file that is private to this user. Fails if it exists.
pub fn write_new(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = create_new(path)?;
    file.write_all(bytes)?;
    file.sync_all()
}

/// Replaces a file atomically and durably. The new one has mode 0600, or on Windows the access list of its folder.
pub fn replace(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = NamedTempFile::new_in(folder_of(path))?;
    file.write_all(bytes)?;
    file.as_file().sync_all()?;
    persist(file, path)?;
    sync(folder_of(path))
}

/// Closes a temporary file and moves it to `path` with [`rename`].
pub fn persist(file: NamedTempFile, path: &Path) -> io::Result<()> {
    let temp_path = file.into_temp_path().keep()?;
    rename(&temp_path, path).inspect_err(|_| drop(std::fs::remove_file(&temp_path)))
}

/// Starts writing a range to the disk, so that the final sync of a large file has little left to do. It is only a hint.
pub fn start_writeback(file: &std::fs::File, offset: u64, length: usize) {
    #[cfg(target_os = "linux")]
    let _ = rustix::fs::fadvise(
        file,
        offset,
        std::num::NonZero::new(length as u64),
        rustix::fs::Advice::DontNeed,
    );
    #[cfg(not(target_os = "linux"))]
    let _ = (file, offset, length);
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::access;

    #[test]
    #[cfg(unix)]
    fn the_folder_for_temporary_homes_is_short_and_has_no_link() {
        let tmp = real("/tmp").unwrap();
        let root = tempfile::tempdir_in(&tmp).unwrap();
        let long = root.path().join("x".repeat(40));
        fs::create_dir(&long).unwrap();
        assert_eq!(short_real_path(long.clone()), tmp);

        for (name, target, expected) in [("a", root.path(), root.path()), ("b", &*long, &*tmp)] {
            let link = root.path().join(name);
            std::os::unix::fs::symlink(target, &link).unwrap();
            assert_eq!(short_real_path(link), expected);
        }
    }

    #[test]
    fn a_file_is_made_in_a_folder_that_is_there() {
        let folder = tempfile::tempdir().unwrap();
        assert!(may_write(&folder.path().join("new")));
        assert!(!may_write(&folder.path().join("missing/new")));
        fs::write(folder.path().join("file"), "").unwrap();
        assert!(may_write(&folder.path().join("file")));
        assert!(!may_write(&folder.path().join("file/new")));
    }

    #[test]
    fn a_private_file_is_replaced_and_synced_in_private_folders() {
        let root = tempfile::tempdir().unwrap();
        let folder = root.path().join("a/b");
        let file = root.path().join("a/b/c");
        for text in ["one", "two"] {
            create_private_folders(&folder).unwrap();
            replace(&file, text.as_bytes()).unwrap();
            sync(&file).unwrap();
            assert_eq!(fs::read_to_string(&file).unwrap(), text);
        }
        assert!(file.ancestors().take(3).all(|path| access::of_path(path).unwrap().is_private()));
        assert_eq!(fs::read_dir(&folder).unwrap().count(), 1);
        assert!(create_private_folders(&file).is_err() && create_new(&file).is_err());
        assert!(sync(&folder.join("missing")).is_err());
        assert!(free_bytes(&folder).unwrap() > 0);
        assert!(!real(&file).unwrap().to_str().unwrap().contains('?'));
    }

    #[test]
    fn a_held_folder_never_replaces_a_name() {
        let root = tempfile::tempdir().unwrap();
        let folder = FolderHandle::open(&root.path().join("a")).unwrap().child("b").unwrap();
        let one = folder.file("one").unwrap();
        let two = folder.file("two").unwrap();
        assert_eq!(
            folder.rename_new("one", "two").unwrap_err().kind(),
            io::ErrorKind::AlreadyExists
        );
        folder.rename_new("one", "three").and_then(|()| folder.sync()).unwrap();
        let three = open_without_links(root.path(), Path::new("a/b/three")).unwrap();
        assert_eq!(number_and_links(&three).unwrap(), number_and_links(&one).unwrap());
        assert_ne!(number_and_links(&three).unwrap(), number_and_links(&two).unwrap());
        drop(two);
        folder.remove("two").unwrap();
        assert!(folder.has("three") && !folder.has("two") && folder.child("three").is_err());
    }
}
