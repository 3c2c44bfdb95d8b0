//! Reads the logs of a worker's runs.
//! Spec: §11 "Workers"

use std::io::{self, Read as _, Seek as _, SeekFrom};

use messaging_client::Place;
use messaging_core::ids::Ulid;
use messaging_harness::folder;
use messaging_runtime::files::PathError;

use super::log_path;

/// The line between the logs of two runs.
pub const RUN_SEPARATOR: &str = "--- next run ---\n";

/// Reads the last `bytes` of one run's log.
///
/// Errors: the log is missing, or cannot be read.
pub fn read_log_end(place: &Place, task: &Ulid, bytes: usize) -> io::Result<String> {
    let path = log_path(place, task).unwrap_or_default();
    let mut file = folder::try_open(&path, false).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => io::Error::new(error.kind(), "the worker has no log"),
        _ => PathError::new("open", &path, error).into(),
    })?;
    file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(bytes as u64)))?;

    let mut tail_bytes = Vec::new();
    file.read_to_end(&mut tail_bytes)?;
    Ok(String::from_utf8_lossy(&tail_bytes).into_owned())
}
