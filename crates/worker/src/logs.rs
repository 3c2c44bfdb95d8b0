//! Reads the logs of a worker's runs.
//! Spec: §11 "Workers"

use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::path::PathBuf;

use messaging_client::Place;
use messaging_core::ids::Ulid;
use messaging_harness::folder;
use messaging_runtime::files::PathError;

use super::{guarded_log_path, log_path};

/// The line between the logs of two runs.
pub const RUN_SEPARATOR: &str = "--- next run ---\n";

/// Reads the last `bytes` of one run's log.
///
/// Errors: the log is missing, or cannot be read.
pub fn read_log_end(place: &Place, task: &Ulid, bytes: usize) -> io::Result<String> {
    read_end(log_path(place, task), bytes)
}

/// Reads the last `bytes` of the plain output that a guarded turn kept out of a run's log, below a
/// heading. It can have a guarded sender's text, so show it only to the person.
#[must_use]
pub fn read_guarded_log_end(place: &Place, task: &Ulid, bytes: usize) -> Option<String> {
    let text = read_end(guarded_log_path(place, task), bytes).ok()?;
    Some(format!("--- during and after a guarded turn; your agents do not see this ---\n{text}"))
}

fn read_end(path: Option<PathBuf>, bytes: usize) -> io::Result<String> {
    let path = path.unwrap_or_default();
    let mut file = folder::try_open(&path, false).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => io::Error::new(error.kind(), "the worker has no log"),
        _ => PathError::new("open", &path, error).into(),
    })?;
    file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(bytes as u64)))?;

    let mut tail_bytes = Vec::new();
    file.read_to_end(&mut tail_bytes)?;
    Ok(String::from_utf8_lossy(&tail_bytes).into_owned())
}
