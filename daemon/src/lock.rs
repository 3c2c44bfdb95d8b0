//! Limits a home to one daemon, with an exclusive SQLite transaction that the kernel releases when
//! the process ends.
//!
//! Spec: §8.1
//!
//! If a host puts the sockets in a folder outside the home, the daemon locks that folder too, so
//! that two homes cannot share sockets.
//!
//! The home folder itself is locked too, because a sandbox may hide `run/` while leaving the
//! database visible.
//!
//! Only SQLite may open the lock database in this process. Closing any other handle on the file
//! would drop the lock, because POSIX locks belong to the process and not to the handle.

mod claim;

use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};
use std::time::Duration;

use messaging_runtime::access;
use rusqlite::{Connection, ErrorCode, OpenFlags};

use crate::exit::DaemonStartError;
use crate::home::DaemonHome;
use crate::private_file;

/// The home's lock, held until it is dropped or the process ends.
#[derive(Debug)]
pub struct HomeLock {
    // Declared first, so that it is dropped while the locks are still held.
    _claim: claim::HomeClaimFile,
    held: Vec<FolderLock>,
    folder: File,
}

/// The lock of one folder.
#[derive(Debug)]
struct FolderLock {
    pid_file: PathBuf,
    // Keeps the transaction open; never used again.
    _transaction: Connection,
}

impl HomeLock {
    /// Takes the lock and writes the pid file.
    ///
    /// Errors: [`DaemonStartError::Owned`] when another process holds it; nothing was written then.
    pub fn take(home: &DaemonHome) -> Result<HomeLock, DaemonStartError> {
        let folder = messaging_runtime::files::folder_lock(home.root()).map_err(lock_io_error)?;
        // Any other error means that the file system cannot lock folders. The locks below still
        // work there.
        if let Err(TryLockError::WouldBlock) = folder.try_lock() {
            return Err(DaemonStartError::Owned {
                pid: read_pid(&home.root().join("run/messagingd.lock")),
            });
        }
        let held = home.folders_to_lock().into_iter().map(|folder| FolderLock::take(&folder));
        let folder_locks: Vec<FolderLock> = held.collect::<Result<_, _>>()?;
        let claim = claim::HomeClaimFile::take(home.root())?;
        for FolderLock { pid_file, .. } in &folder_locks {
            private_file::write_private(pid_file, format!("{}\n", std::process::id()).as_bytes())
                .map_err(lock_io_error)?;
        }
        Ok(HomeLock { _claim: claim, held: folder_locks, folder })
    }
}

impl Drop for HomeLock {
    /// Removes the pid file, also after a refused start, because `doctor` takes a stale one for a crash.
    fn drop(&mut self) {
        for held in &self.held {
            // Ignore errors, because clients already expect stale pid files.
            let _ = std::fs::remove_file(&held.pid_file);
        }
        // Closing is not enough while a child that is being started shares the descriptor.
        let _ = self.folder.unlock();
    }
}

impl FolderLock {
    fn take(folder: &Path) -> Result<FolderLock, DaemonStartError> {
        let database = folder.join("messagingd.lock.db");
        let pid_file = folder.join("messagingd.lock");
        if access::stat(&database).map_err(lock_io_error)?.is_some_and(|owner| !owner.is_regular())
        {
            return Err(DaemonStartError::NotPrivate {
                what: "run/messagingd.lock.db",
                rule: crate::exit::PrivacyRule::NotRegular,
            });
        }
        private_file::make_private_file(&database).map_err(lock_io_error)?;
        let transaction = match begin_exclusive(&database) {
            Ok(transaction) => transaction,
            Err(error) if is_busy(&error) => {
                return Err(DaemonStartError::Owned { pid: read_pid(&pid_file) });
            }
            Err(error) => return Err(lock_io_error(std::io::Error::other(error))),
        };
        Ok(FolderLock { pid_file, _transaction: transaction })
    }
}

/// Reads a pid file. It never determines who owns the home, so anything but a plain decimal pid
/// gives `None`.
#[must_use]
pub fn read_pid(path: &Path) -> Option<u32> {
    let (bytes, _) = private_file::read_private(path, 16).ok()??;
    let text = std::str::from_utf8(&bytes).ok()?;
    let digits = text.strip_suffix('\n').unwrap_or(text);
    let is_canonical_number =
        digits.bytes().all(|byte| byte.is_ascii_digit()) && !digits.starts_with('0');
    let pid: u32 = is_canonical_number.then_some(digits)?.parse().ok()?;
    (pid <= i32::MAX.unsigned_abs()).then_some(pid)
}

fn begin_exclusive(path: &Path) -> rusqlite::Result<Connection> {
    let flags = OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_NO_MUTEX;
    let connection = Connection::open_with_flags(path, flags)?;
    connection.busy_timeout(Duration::ZERO)?;
    connection.execute_batch("BEGIN EXCLUSIVE")?;
    Ok(connection)
}

fn is_busy(error: &rusqlite::Error) -> bool {
    matches!(error.sqlite_error_code(), Some(ErrorCode::DatabaseBusy | ErrorCode::DatabaseLocked))
}

fn lock_io_error(error: std::io::Error) -> DaemonStartError {
    DaemonStartError::System { what: "run/messagingd.lock.db", error }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::home::temporary_home;

    #[test]
    fn the_second_owner_is_refused_and_told_the_pid() {
        let (_base, home) = temporary_home();
        let first = HomeLock::take(&home).unwrap();
        let before = std::fs::read(home.run().join("messagingd.lock")).unwrap();
        assert_eq!(before, format!("{}\n", std::process::id()).as_bytes());
        for _ in 0..3 {
            match HomeLock::take(&home) {
                Err(DaemonStartError::Owned { pid }) => assert_eq!(pid, Some(std::process::id())),
                other => panic!("{other:?}"),
            }
        }
        assert_eq!(std::fs::read(home.run().join("messagingd.lock")).unwrap(), before);
        drop(first);
        assert!(!home.run().join("messagingd.lock").exists());
        HomeLock::take(&home).unwrap();
    }

    #[test]
    fn a_home_stays_owned_when_its_run_folder_is_hidden() {
        let (base, home) = temporary_home();
        let first = HomeLock::take(&home).unwrap();
        std::fs::rename(home.run(), base.path().join("hidden")).unwrap();
        let second = DaemonHome::open(home.root()).unwrap();
        assert!(matches!(HomeLock::take(&second), Err(DaemonStartError::Owned { pid: None })));
        drop(first);
        HomeLock::take(&second).unwrap();
    }

    #[test]
    fn sockets_elsewhere_share_neither_the_home_nor_their_folder() {
        let base = tempfile::tempdir().unwrap();
        let one = base.path().join("one");
        let two = base.path().join("two");
        let run = base.path().join("run");
        let first = HomeLock::take(&DaemonHome::open_with_run(&one, Some(&run)).unwrap()).unwrap();
        let same_home = DaemonHome::open(&one).unwrap();
        let same_sockets = DaemonHome::open_with_run(&two, Some(&run)).unwrap();
        for home in [&same_home, &same_sockets] {
            assert_eq!(HomeLock::take(home).unwrap_err().exit_status(), 69);
        }
        drop(first);
        assert!(!run.join("messagingd.lock").exists());
        HomeLock::take(&same_sockets).unwrap();
        HomeLock::take(&same_home).unwrap();
    }

    #[test]
    fn the_lock_database_is_private_and_stays_empty() {
        let (_base, home) = temporary_home();
        let _lock = HomeLock::take(&home).unwrap();
        let path = home.run().join("messagingd.lock.db");
        assert!(access::of_path(&path).unwrap().is_private());
        assert_eq!(std::fs::symlink_metadata(&path).unwrap().len(), 0);
    }

    #[test]
    fn a_home_is_free_although_a_child_still_has_the_locks_descriptor() {
        let (_base, home) = temporary_home();
        let first = HomeLock::take(&home).unwrap();
        let _inherited = first.folder.try_clone().unwrap();
        drop(first);
        HomeLock::take(&home).unwrap();
    }

    #[test]
    fn no_pid_file_decides_ownership() {
        let (_base, home) = temporary_home();
        let init = "1\n";
        let cases = [
            init,
            "",
            "\n",
            "-5\n",
            "0\n",
            "00012\n",
            "99999999999999999999\n",
            "2147483648\n",
            "12 34\n",
            "abc\n",
            "0x10\n",
            "\u{0}\n",
            "12\n12\n",
            "1.5\n",
            "+7\n",
        ];

        for text in cases {
            std::fs::write(home.run().join("messagingd.lock"), text).unwrap();
            assert_eq!(read_pid(&home.run().join("messagingd.lock")), (text == init).then_some(1));
            // The home can be locked whatever the pid file contains.
            drop(HomeLock::take(&home).unwrap());
        }

        std::fs::write(home.run().join("messagingd.lock"), vec![0xff; 1 << 20]).unwrap();
        assert_eq!(read_pid(&home.run().join("messagingd.lock")), None);
        drop(HomeLock::take(&home).unwrap());

        std::fs::create_dir(home.run().join("messagingd.lock")).unwrap();
        assert_eq!(read_pid(&home.run().join("messagingd.lock")), None);
    }

    #[test]
    #[cfg(unix)]
    fn a_link_or_a_foreign_file_in_the_locks_place_is_refused() {
        let (base, home) = temporary_home();
        let path = home.run().join("messagingd.lock.db");
        std::os::unix::fs::symlink(base.path().join("elsewhere"), &path).unwrap();
        assert_eq!(HomeLock::take(&home).unwrap_err().exit_status(), 77);
        assert!(!base.path().join("elsewhere").exists());
        std::fs::remove_file(&path).unwrap();
        std::fs::write(&path, b"this is no database, and long enough to have a header ..........")
            .unwrap();
        assert_eq!(HomeLock::take(&home).unwrap_err().exit_status(), 70);
    }
}
