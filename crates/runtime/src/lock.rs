//! A file lock that is released as soon as it is dropped.
//! Spec: §7, §8.1
//!
//! Closing the file is not enough. A child that another thread is spawning holds a copy of every
//! descriptor until it calls `exec`, and the lock lasts as long as any copy does.

use std::fs::{File, TryLockError};

/// A file that is exclusively locked until this is dropped or the process ends.
#[derive(Debug)]
pub struct FileLockGuard(File);

impl FileLockGuard {
    /// Locks a file without waiting.
    ///
    /// Errors: [`TryLockError::WouldBlock`] if the file is already locked, or the system's error if
    /// locks are unsupported.
    pub fn take(file: File) -> Result<Self, TryLockError> {
        crate::os::files::lock(&file)?;
        Ok(Self(file))
    }

    /// Creates a lock file if it is missing, and locks it without waiting. Errors: as [`take`](Self::take).
    pub fn open(path: &std::path::Path) -> Result<Self, TryLockError> {
        Self::take(
            crate::files::private()
                .read(true)
                .write(true)
                .open(path)
                .map_err(TryLockError::Error)?,
        )
    }

    /// Returns the locked file, for reading and writing.
    pub fn file(&mut self) -> &mut File {
        &mut self.0
    }
}

impl Drop for FileLockGuard {
    fn drop(&mut self) {
        // If unlocking fails, the lock ends when the last descriptor is closed.
        let _ = crate::os::files::unlock(&self.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lock_is_released_on_drop_despite_a_duplicated_descriptor() {
        let named = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(named.path(), "content").unwrap();
        let take = || FileLockGuard::take(named.reopen().unwrap());
        let mut first = take().unwrap();
        assert_eq!(std::fs::read(named.path()).unwrap(), b"content", "others can still read it");
        let _inherited = first.file().try_clone().unwrap();
        assert!(matches!(take(), Err(TryLockError::WouldBlock)));
        drop(first);
        take().unwrap();
    }
}
