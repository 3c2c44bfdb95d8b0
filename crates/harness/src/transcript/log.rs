//! A worker's log: its cleaned output and tool calls, in a private file that can be read while it grows.
//! Spec: §11 "Workers"

use std::fs::{self, File};
use std::io::Write as _;
use std::path::PathBuf;
use std::time::Duration;

use messaging_client::Place;
use messaging_core::ids::Ulid;
use messaging_core::output::OutputCleaner;
use messaging_runtime::log::diagnostics::LogFailure as _;

use crate::folder;

/// The size limit of a log.
const LOG_BYTES: usize = 8 << 20;
/// How long a log is kept after its last line.
const KEPT: Duration = Duration::from_secs(30 * 86_400);

/// Returns the path of the log of a worker's task.
#[must_use]
pub fn path(place: &Place, task: &Ulid) -> Option<PathBuf> {
    Some(folder::state_dir(place)?.join("logs").join(format!("{task}.log")))
}

/// Deletes the logs whose last line is older than 30 days.
pub fn remove_old(place: &Place) {
    let logs = folder::state_dir(place)
        .map(|folder| folder.join("logs"))
        .filter(|logs| folder::is_usable(logs));
    for entry in logs.and_then(|logs| fs::read_dir(logs).ok()).into_iter().flatten().flatten() {
        let modified_at = entry.metadata().and_then(|metadata| metadata.modified());
        if is_log(&entry.path())
            && modified_at.is_ok_and(|at| at.elapsed().is_ok_and(|age| age > KEPT))
        {
            let _ = fs::remove_file(entry.path());
        }
    }
}

/// Whether a file has the name of a task's log. Versions before 0.8.0 kept a second one.
fn is_log(path: &std::path::Path) -> bool {
    let parts = path.file_name().and_then(|name| name.to_str()?.split_once('.'));
    parts.is_some_and(|(task, end)| matches!(end, "log" | "guarded") && Ulid::parse(task).is_ok())
}

/// One of the two streams that a log interleaves by lines.
#[derive(Clone, Copy, Debug)]
pub enum WorkerOutputStream {
    /// Standard output.
    Output,
    /// Standard error.
    Errors,
}

/// A log that is being written. Without a file it drops everything.
#[derive(Debug, Default)]
pub struct WorkerLogWriter {
    file: Option<File>,
    written: usize,
    cleaners: [OutputCleaner; 2],
}

impl WorkerLogWriter {
    /// Creates a task's log, and deletes the logs that are too old.
    pub fn create(place: &Place, task: &Ulid) -> Self {
        let create = || {
            let path = path(place, task)?;
            path.parent().filter(|logs| folder::prepare(logs))?;
            remove_old(place);
            folder::open(&path, true)
        };
        Self { file: create(), ..Self::default() }
    }

    /// Adds bytes. Only whole lines are written.
    pub(crate) fn push(&mut self, stream: WorkerOutputStream, bytes: &[u8]) {
        if self.file.is_some() {
            let text = self.cleaners[stream as usize].push(bytes);
            self.write(text);
        }
    }

    /// Ends an unfinished line.
    pub(crate) fn end_line(&mut self, stream: WorkerOutputStream) {
        let text = self.cleaners[stream as usize].end_line();
        self.write(text);
    }

    /// Writes the remaining buffered text.
    pub fn flush(&mut self) {
        let text = self.cleaners.iter_mut().map(OutputCleaner::finish).collect();
        self.write(text);
    }

    fn write(&mut self, mut text: String) {
        let Some(file) = &mut self.file else { return };
        self.written += text.len();
        let is_full = self.written > LOG_BYTES;
        if is_full {
            text.push_str("\n[The log is full. The result will have the end of the output.]\n");
        }
        // A full disk must not stop the worker.
        if file.write_all(text.as_bytes()).ok_or_log("write the worker's log").is_none() || is_full
        {
            self.file = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use messaging_core::output;
    use messaging_core::secrets::testing;

    use super::*;

    #[test]
    fn no_credential_reaches_the_log_however_its_bytes_arrive() {
        let body = format!("{}\n", "QUJDREVG".repeat(8)).repeat(3);
        let key =
            ["-----BEGIN ", "PRIVATE KEY-----\n", &body, "-----END PRIVATE KEY-----"].concat();
        let secrets = testing::table().into_iter().map(|(_, [secret, _], _)| secret);
        for text in secrets.chain([key]).map(|secret| format!("before\n{secret}\nafter\n")) {
            for size in [1, 7, 4_096] {
                let file = tempfile::NamedTempFile::new().unwrap();
                let mut log =
                    WorkerLogWriter { file: file.reopen().ok(), ..WorkerLogWriter::default() };
                for chunk in text.as_bytes().chunks(size) {
                    log.push(WorkerOutputStream::Output, chunk);
                }
                log.flush();
                assert_eq!(fs::read_to_string(&file).unwrap(), output::clean(&text));
            }
        }
    }
}
