//! Reads the logs of a worker's runs.
//! Spec: §11 "Workers"

use std::io::{self, Read as _, Seek as _, SeekFrom};

use messaging_client::Place;
use messaging_core::ids::Ulid;
use messaging_harness::folder;

use super::log_path;

/// The line between the logs of two runs.
pub const RUN_SEPARATOR: &str = "--- next run ---\n";

/// Reads the last `bytes` of one run's log.
///
/// Errors: the log is missing, or cannot be read.
pub fn read_log_end(place: &Place, task: &Ulid, bytes: usize) -> io::Result<String> {
    let file = log_path(place, task).and_then(|path| folder::open(&path, false));
    let mut file = file.ok_or_else(|| io::Error::other("the worker has no log"))?;
    file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(bytes as u64)))?;

    let mut end = Vec::new();
    file.read_to_end(&mut end)?;
    Ok(String::from_utf8_lossy(&end).into_owned())
}
