//! The home's `chat-files/` folder, which holds the ciphertext of the chats' files.
//!
//! Spec: §6.10 "Kept files"
//!
//! `ID.part` is being written, `ID.kept` is complete, and `ID.sent` is a finished upload, which a chat message
//! may yet name, or another relay may need. It is empty if there was no room.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use messaging_core::file::{FileId, Layout};
use messaging_runtime::files;

use super::spool::{PART, RESERVE, list_files};

const KEPT: &str = "kept";
const SENT: &str = "sent";
/// How long a file that is being written may stay unchanged.
const PART_LIFETIME: Duration = Duration::from_secs(600);

/// The files that stay as long as their chat messages.
pub(crate) struct KeptFileFolder {
    pub(crate) folder: PathBuf,
    /// `files.keepBytes`.
    pub(crate) limit: u64,
}

impl KeptFileFolder {
    /// Lists the complete files, with their plaintext sizes.
    pub(crate) fn list(&self) -> Vec<(FileId, u64)> {
        let complete = list_files(&self.folder).filter(|(_, state, _)| state == KEPT);
        complete.map(|(id, _, found)| (id, Layout::of_sealed(found.len()).0)).collect()
    }

    pub(super) fn open(&self, id: FileId) -> Option<File> {
        File::open(self.path(id, KEPT)).ok()
    }

    pub(super) fn open_upload(&self, id: FileId) -> Option<File> {
        File::open(self.path(id, SENT))
            .ok()
            .filter(|file| file.metadata().is_ok_and(|found| found.len() > 0))
    }

    /// Lists the finished uploads whose messages may still be unread.
    pub(super) fn uploads(&self) -> Vec<FileId> {
        list_files(&self.folder).filter(|(_, state, _)| state == SENT).map(|(id, ..)| id).collect()
    }

    /// Moves a finished upload away. Returns false if only its name was kept.
    pub(super) fn take_upload(&self, id: FileId, to: &Path) -> bool {
        let was_moved =
            self.open_upload(id).is_some() && fs::rename(self.path(id, SENT), to).is_ok();
        self.remove_upload(id);
        was_moved
    }

    /// Takes over a finished upload, or only its name if there is no room. A kept file is held too, because mail stops
    /// keeping its files at delivery, when the recipient may not have fetched them yet.
    pub(super) fn hold_upload(&self, id: FileId, from: &Path) -> io::Result<()> {
        let size = Layout::of_sealed(from.metadata()?.len()).0;
        let held = list_files(&self.folder).filter(|(_, state, _)| state == SENT);
        let held_bytes: u64 = held.map(|(.., found)| found.len()).sum();
        files::create_private_folders(&self.folder)?;
        if held_bytes + size >= self.limit / 4 {
            return files::replace(&self.path(id, SENT), &[]);
        }
        fs::rename(from, self.path(id, SENT))
    }

    /// Starts a file, unless it would leave too little room for the database.
    pub(super) fn create(&self, id: FileId, size: u64) -> io::Result<File> {
        files::create_private_folders(&self.folder)?;
        if files::free_bytes(&self.folder).is_some_and(|free| free < RESERVE + size) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        files::private().write(true).create(true).truncate(true).open(self.path(id, PART))
    }

    /// Makes a started file complete and durable.
    pub(super) fn persist(&self, id: FileId, file: File) -> io::Result<()> {
        file.sync_all()?;
        drop(file);
        fs::rename(self.path(id, PART), self.path(id, KEPT))?;
        files::sync(&self.folder)
    }

    /// Records a new upload. The modification time of an own file is that of its last one.
    pub(super) fn mark_uploaded(&self, id: FileId) -> io::Result<()> {
        File::options().write(true).open(self.path(id, KEPT))?.set_modified(SystemTime::now())
    }

    pub(crate) fn remove_upload(&self, id: FileId) {
        let _ = fs::remove_file(self.path(id, SENT));
    }

    /// Stops keeping a file. Deleting its message calls [`Self::remove_upload`] too.
    pub(crate) fn remove(&self, id: FileId) {
        let _ = fs::remove_file(self.path(id, KEPT));
    }

    /// Deletes the uploads whose messages have expired, and what a crash has left.
    pub(super) fn sweep(&self, now: SystemTime) {
        for (id, state, found) in list_files(&self.folder) {
            let lifetime = if state == SENT { super::spool::KEPT } else { PART_LIFETIME };
            if matches!(&*state, PART | SENT)
                && found.modified().is_ok_and(|at| at + lifetime < now)
            {
                let _ = fs::remove_file(self.path(id, &state));
            }
        }
    }

    fn path(&self, id: FileId, state: &str) -> PathBuf {
        self.folder.join(format!("{id}.{state}"))
    }
}
