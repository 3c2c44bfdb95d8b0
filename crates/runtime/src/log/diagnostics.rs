//! The debug log of commands, hooks and keepers, which `MESSAGING_LOG=debug` turns on.
//! Spec: §8.1
//!
//! An event has only our own names, numbers and error codes: never a body, a prompt, an argument or a credential.

use std::io::{self, IsTerminal};
use std::path::Path;
use std::time::Instant;

use super::{JsonLogger, LogSeverity};
use crate::files;

/// The variable that sets the level.
pub const LEVEL_VARIABLE: &str = "MESSAGING_LOG";
/// The log's name in a home's `logs` folder.
pub const FILE_NAME: &str = "debug.log";

/// Returns the level that [`LEVEL_VARIABLE`] names, if it names one.
#[must_use]
pub fn requested_level() -> Option<LogSeverity> {
    LogSeverity::parse(&std::env::var(LEVEL_VARIABLE).ok()?.trim().to_ascii_lowercase())
}

/// Sends debug events to the home's file, for a process whose standard error is not for a log.
///
/// If the file cannot be opened, they go only to a terminal, because a harness may show a hook's standard error to its model.
pub fn redirect_to_file(home: Option<&Path>) {
    let Some(level @ LogSeverity::Debug) = requested_level() else { return };
    match home.and_then(open_log) {
        Some(log) => log.install(),
        _ if io::stderr().is_terminal() => JsonLogger::stderr(level).install(),
        _ => JsonLogger::stderr(LogSeverity::Error).install(),
    }
}

/// Opens the log, unless that could keep a hook from printing its denial: a pipe blocks, a link can
/// lead to standard output, and a write past `ulimit -f` ends the process.
fn open_log(home: &Path) -> Option<JsonLogger> {
    let folder = home.join("logs");
    let path = folder.join(FILE_NAME);
    if files::has_size_limit() || path.symlink_metadata().is_ok_and(|file| !file.is_file()) {
        return None;
    }

    // The folder usually exists, and any other failure repeats when the file is opened.
    let _ = files::create_private_folder(&folder);
    JsonLogger::file(LogSeverity::Debug, &path).ok()
}

/// Returns the milliseconds since `start`, for an event's `ms`.
#[must_use]
pub fn elapsed_ms(start: Instant) -> u64 {
    u64::try_from(start.elapsed().as_millis()).unwrap_or(u64::MAX)
}

/// Keeps the cause of a failure that nobody can be told about, as in a hook.
pub trait LogFailure<T> {
    /// Returns the value, or logs why `step` failed.
    fn ok_or_log(self, step: &'static str) -> Option<T>;
}

impl<T, E: Into<io::Error>> LogFailure<T> for Result<T, E> {
    fn ok_or_log(self, step: &'static str) -> Option<T> {
        self.map_err(|error| log_failure(step, &error.into())).ok()
    }
}

fn log_failure(step: &str, error: &io::Error) {
    match error.kind() {
        // A parser's message can quote its input.
        kind @ io::ErrorKind::InvalidData => {
            tracing::debug!(event = "step.failed", step, cause = %kind)
        }
        _ => tracing::debug!(event = "step.failed", step, cause = %error),
    }
}
