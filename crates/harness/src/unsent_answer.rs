//! Keeps an answer that the person typed in a form and that was not sent, until `messaging answer` offers it again.
//! Spec: §11 "Requests in the window"
//!
//! An agent may be able to write this folder, so such a text is always shown before it is sent.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use messaging_client::Place;
use messaging_core::ids::Ulid;
use messaging_runtime::files;

use crate::folder;

const FOLDER: &str = "unsent-answers";
/// No question waits longer.
const KEPT: Duration = Duration::from_secs(90 * 86_400);

/// The file that has the unsent answer to one request.
#[derive(Debug)]
pub struct UnsentAnswer {
    /// Where it is, or would be.
    pub path: PathBuf,
}

impl UnsentAnswer {
    /// Returns `None` if this user has no folder for it.
    #[must_use]
    pub fn of(place: &Place, request: Ulid) -> Option<Self> {
        Some(Self { path: folder::state_dir(place)?.join(FOLDER).join(format!("{request}.txt")) })
    }

    /// Stores a text that only this user can read, and deletes those that are too old to be sent.
    pub fn save(&self, text: &str) -> io::Result<()> {
        let parent = self.path.parent().ok_or(io::ErrorKind::NotFound)?;
        files::create_private_folders(parent)?;
        files::replace(&self.path, text.as_bytes())?;

        for entry in std::fs::read_dir(parent)?.flatten() {
            let modified = entry.metadata().and_then(|metadata| metadata.modified());
            if modified.is_ok_and(|at| at.elapsed().is_ok_and(|age| age > KEPT)) {
                let _ = std::fs::remove_file(entry.path());
            }
        }
        Ok(())
    }

    /// Returns the text, if there is one.
    #[must_use]
    pub fn load(&self) -> Option<String> {
        folder::read(&self.path)
    }

    /// Deletes the text.
    pub fn delete(&self) {
        let _ = std::fs::remove_file(&self.path);
    }
}
