//! The home's `files/` folder. `ID.part` is being written, `ID.up` is waiting to be uploaded, and
//! `ID.local` stays on this device.
//!
//! Spec: §8.2 "Files"

use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use messaging_core::code::Code;
use messaging_core::file::{FileId, Layout, size_text};
use messaging_core::limits::TTL_MS;
use messaging_ipc::files::Error;
use messaging_runtime::files;

pub(super) const PART: &str = "part";
const UP: &str = "up";
const LOCAL: &str = "local";
/// The bytes of disk space that stored files must leave free for the database.
pub(super) const RESERVE: u64 = 64 << 20;
/// How long a file is kept, which is the lifetime of its message.
pub(super) const KEPT: Duration = Duration::from_millis(TTL_MS);

/// Serializes file creation, from the quota check until the new file counts against the quota.
static CREATING: Mutex<()> = Mutex::new(());

/// The ciphertext that this device keeps.
pub(crate) struct FileSpool {
    pub(crate) folder: PathBuf,
    /// `files.localBytes`.
    pub(crate) limit: u64,
}

impl FileSpool {
    /// Creates the file for `size` bytes of plaintext. Errors: `too_large` if there is not enough
    /// space.
    pub(super) fn create(&self, id: FileId, size: u64) -> Result<File, Error> {
        files::create_private_folders(&self.folder).map_err(|why| unwritable_error(&why))?;
        let _turn = CREATING.lock().unwrap_or_else(PoisonError::into_inner);
        let used_bytes: u64 = self.entries().map(|(.., found)| found.len()).sum();
        let partial_files = self.entries().filter(|(_, state, _)| state == PART);
        let reserved_bytes: u64 = partial_files.map(|(.., found)| found.len()).sum();
        if used_bytes.saturating_add(size) > self.limit {
            let message = format!(
                "it has {}, and this device already keeps {} of at most {} of files",
                size_text(size),
                size_text(used_bytes),
                size_text(self.limit)
            );
            return Err(Error::new(
                Code::TooLarge,
                message,
                "raise `files.localBytes`, or delete old files from files/ in messaging's folder.",
            ));
        }
        if let Some(free) = files::free_bytes(&self.folder)
            .map(|free| free.saturating_sub(reserved_bytes))
            .filter(|free| *free < size.saturating_add(RESERVE))
        {
            let message = format!(
                "it has {}, and the disk of the daemon's home has {} free",
                size_text(size),
                size_text(free)
            );
            return Err(Error::new(Code::TooLarge, message, "free some disk space."));
        }
        files::private()
            .write(true)
            .create_new(true)
            .open(self.path(id, PART))
            // Setting the length now makes the file count against the quota while it is being
            // written.
            .and_then(|file| file.set_len(size).map(|()| file))
            .map_err(|why| unwritable_error(&why))
    }

    /// Makes a written file durable under its final name.
    pub(super) fn persist(&self, id: FileId, file: &File, upload: bool) -> io::Result<()> {
        file.sync_all()?;
        fs::rename(self.path(id, PART), self.path(id, if upload { UP } else { LOCAL }))?;
        for folder in [&self.folder, &self.folder.join("..")] {
            files::sync(folder)?;
        }
        Ok(())
    }

    /// Opens a complete file.
    pub(super) fn open(&self, id: FileId) -> Option<File> {
        [UP, LOCAL].into_iter().find_map(|state| File::open(self.path(id, state)).ok())
    }

    /// Deletes a file in any state.
    pub(super) fn remove(&self, id: FileId) {
        for state in [PART, UP, LOCAL] {
            let _ = fs::remove_file(self.path(id, state));
        }
    }

    /// Deletes a file that needs no upload.
    pub(super) fn remove_local(&self, id: FileId) {
        let _ = fs::remove_file(self.path(id, LOCAL));
    }

    /// Lists the files that the last run left, each with whether it is complete. Complete files are
    /// uploaded, and the others discarded.
    pub(super) fn leftovers(&self) -> Vec<(FileId, bool)> {
        self.entries()
            .filter(|(_, state, _)| state != LOCAL)
            .map(|(id, state, _)| (id, state == UP))
            .collect()
    }

    /// Deletes the local files that have expired. Uploads delete their own files.
    pub(super) fn sweep(&self, now: SystemTime) {
        for (id, state, found) in self.entries() {
            if state == LOCAL && found.modified().is_ok_and(|at| at + KEPT < now) {
                self.remove(id);
            }
        }
    }

    fn entries(&self) -> impl Iterator<Item = (FileId, String, fs::Metadata)> {
        list_files(&self.folder)
    }

    pub(super) fn upload_path(&self, id: FileId) -> PathBuf {
        self.path(id, UP)
    }

    fn path(&self, id: FileId, state: &str) -> PathBuf {
        self.folder.join(format!("{id}.{state}"))
    }
}

/// Lists the files of a folder that are named `ID.STATE`.
pub(super) fn list_files(folder: &Path) -> impl Iterator<Item = (FileId, String, fs::Metadata)> {
    fs::read_dir(folder).into_iter().flatten().flatten().filter_map(|entry| {
        let name = entry.file_name();
        let (id, state) = name.to_str()?.split_once('.')?;
        Some((FileId::parse(id)?, state.to_owned(), entry.metadata().ok()?))
    })
}

/// Reads one segment of ciphertext. The result is short if the file is truncated.
pub(super) fn read_segment(mut file: &File, layout: Layout, segment: u32) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::with_capacity(layout.sealed_length(segment));
    file.seek(SeekFrom::Start(Layout::sealed_offset(segment)))?;
    file.take(layout.sealed_length(segment) as u64).read_to_end(&mut bytes)?;
    Ok(bytes)
}

pub(super) fn unwritable_error(why: &io::Error) -> Error {
    Error::new(
        Code::Internal,
        format!("the daemon cannot use files/ in messaging's folder: {}", why.kind()),
        "check the free disk space.",
    )
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use messaging_core::file::Hex;

    use super::*;

    #[test]
    fn files_that_are_written_at_the_same_time_share_the_quota() {
        let home = tempfile::tempdir().unwrap();
        let spool = &FileSpool { folder: home.path().join("files"), limit: 100 };
        let created = std::thread::scope(|scope| {
            let writers: Vec<_> =
                (0..16).map(|id| scope.spawn(move || spool.create(Hex([id; 16]), 40))).collect();
            writers.into_iter().filter_map(|writer| writer.join().unwrap().ok()).count()
        });
        assert_eq!(created, 2);
    }

    #[test]
    fn a_local_file_counts_for_a_week_and_then_goes() {
        let home = tempfile::tempdir().unwrap();
        let spool = FileSpool { folder: home.path().join("files"), limit: 100 };
        for (id, upload) in [(1, false), (2, true)] {
            let mut file = spool.create(Hex([id; 16]), 40).unwrap();
            file.write_all(&[0; 40]).unwrap();
            spool.persist(Hex([id; 16]), &file, upload).unwrap();
        }
        spool.sweep(SystemTime::now() + KEPT / 2);
        assert_eq!(spool.create(Hex([3; 16]), 21).unwrap_err().code, Code::TooLarge);
        spool.sweep(SystemTime::now() + KEPT * 2);
        assert_eq!(
            (spool.leftovers(), spool.open(Hex([1; 16])).is_some()),
            (vec![(Hex([2; 16]), true)], false)
        );
        spool.create(Hex([3; 16]), 60).unwrap();
    }
}
