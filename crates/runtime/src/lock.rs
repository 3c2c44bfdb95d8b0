//! A lock on a file that is free the moment it is dropped.
//! Spec: §7, §8.1
//!
//! Closing the file is not enough. A child that another thread is just starting holds a copy of every descriptor until it runs its
//! program, and the lock lasts as long as any copy does.

use std::fs::{File, TryLockError};

/// A file that nobody else can lock, until this is dropped or the process ends.
#[derive(Debug)]
pub struct Locked(File);

impl Locked {
    /// Locks a file without waiting.
    ///
    /// Errors: [`TryLockError::WouldBlock`] while somebody else has it; the system's where it has no locks.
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

    /// The file, to read and to write.
    pub fn file(&mut self) -> &mut File {
        &mut self.0
    }
}

impl Drop for Locked {
    fn drop(&mut self) {
        // Failing that, it ends with the last copy.
        let _ = crate::os::files::unlock(&self.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_is_free_when_dropped_whoever_holds_a_copy_of_the_descriptor() {
        let named = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(named.path(), "content").unwrap();
        let take = || Locked::take(named.reopen().unwrap());
        let mut first = take().unwrap();
        assert_eq!(std::fs::read(named.path()).unwrap(), b"content", "others can still read it");
        let _inherited = first.file().try_clone().unwrap();
        assert!(matches!(take(), Err(TryLockError::WouldBlock)));
        drop(first);
        take().unwrap();
    }
}
