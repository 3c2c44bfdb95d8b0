//! Log lines: one JSON object each, `{ts, level, event, ...}`, to stderr or a rotated file.
//! Spec: §7, §8.1
//!
//! The engines' event tables decide what a line may contain; this module only writes.
//!
//! A program calls [`JsonLogger::install`] once; after that, `tracing` macros in our crates write to
//! that logger. Events from dependencies are dropped, because they may contain secrets.
//! [`JsonLogger::write`] writes to the logger it is called on, not the installed one, so tests can run
//! several servers in one process with separate logs.
//!
//! The subscriber is our own, because the JSON of `tracing-subscriber` is not the documented line. Nothing checks a
//! macro's values for secrets, so an event that operators rely on belongs in an event table.

pub mod diagnostics;
mod rotate;
mod subscriber;

use std::fmt::{self, Display};
use std::io::{self, Write};
use std::path::Path;
use std::sync::{Arc, Mutex, TryLockError};

use messaging_core::time::Ms;
use serde_json::Value;
use tracing::Dispatch;

use crate::clock;
use rotate::RotatingFile;
use subscriber::{JsonLogSubscriber, LogDestination, LogSink, TARGET};

/// The severity of an event, most severe first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LogSeverity {
    /// An internal error or a system failure.
    Error,
    /// Something a person should look at.
    Warn,
    /// Normal operation.
    Info,
    /// Detail for debugging.
    Debug,
}

impl LogSeverity {
    /// Every level, most important first.
    pub const ALL: [LogSeverity; 4] =
        [LogSeverity::Error, LogSeverity::Warn, LogSeverity::Info, LogSeverity::Debug];

    /// Returns the level's name.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            LogSeverity::Error => "error",
            LogSeverity::Warn => "warn",
            LogSeverity::Info => "info",
            LogSeverity::Debug => "debug",
        }
    }

    /// Parses a level's name, or returns `None`.
    #[must_use]
    pub fn parse(word: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|level| level.as_str() == word)
    }
}

/// A writer of log lines. Clones share the destination.
///
/// A line that cannot be written is lost: a full disk must not stop a server. Each line is one write, so the lines of
/// several threads do not mix.
#[derive(Clone)]
pub struct JsonLogger {
    level: LogSeverity,
    is_stderr: bool,
    sink: LogSink,
    dispatch: Dispatch,
}

impl JsonLogger {
    /// Returns a logger that writes events of `level` and above to stderr.
    #[must_use]
    pub fn stderr(level: LogSeverity) -> Self {
        Self { is_stderr: true, ..Self::to(level, io::stderr()) }
    }

    /// Returns a logger that writes to a file with mode 0600. The file is rotated to `<path>.1`
    /// before it would exceed 10 MiB, and five old files are kept.
    ///
    /// Errors: the file cannot be created, opened or made private.
    pub fn file(level: LogSeverity, path: &Path) -> io::Result<Self> {
        Ok(Self::to(level, RotatingFile::open(path)?))
    }

    /// Returns a logger that writes to any writer.
    #[must_use]
    pub fn to(level: LogSeverity, writer: impl Write + Send + 'static) -> Self {
        let sink: LogSink = Arc::new(Mutex::new(writer));
        let dispatch = Dispatch::new(JsonLogSubscriber::Own(LogDestination {
            level,
            sink: Arc::clone(&sink),
        }));
        Self { level, is_stderr: false, sink, dispatch }
    }

    /// Makes this logger the destination of the process's `tracing` events, replacing any earlier one.
    pub fn install(&self) {
        subscriber::install(LogDestination { level: self.level, sink: Arc::clone(&self.sink) });
    }

    /// Whether lines of `level` are written.
    #[must_use]
    pub fn wants(&self, level: LogSeverity) -> bool {
        level <= self.level
    }

    /// Whether the lines go to stderr.
    #[must_use]
    pub fn is_stderr(&self) -> bool {
        self.is_stderr
    }

    /// Writes one line, stamped with the wall clock.
    pub fn write(&self, level: LogSeverity, event: &'static str, fields: &[(&'static str, Value)]) {
        if !self.wants(level) {
            return;
        }
        let json_members = tracing::field::display(JsonLogFields(fields));
        tracing::dispatcher::with_default(&self.dispatch, || match level {
            LogSeverity::Error => tracing::error!(target: TARGET, event, json_members),
            LogSeverity::Warn => tracing::warn!(target: TARGET, event, json_members),
            LogSeverity::Info => tracing::info!(target: TARGET, event, json_members),
            LogSeverity::Debug => tracing::debug!(target: TARGET, event, json_members),
        });
    }

    /// Writes one line unless the sink is locked, even by this thread. Returns whether the line was
    /// written.
    pub(crate) fn write_without_waiting(
        &self,
        level: LogSeverity,
        event: &'static str,
        fields: &[(&'static str, Value)],
    ) -> bool {
        let mut sink = match self.sink.try_lock() {
            Ok(sink) => sink,
            Err(TryLockError::Poisoned(poisoned)) => poisoned.into_inner(),
            Err(TryLockError::WouldBlock) => return false,
        };
        let line = line(clock::wall(), level, event, fields);
        sink.write_all(line.as_bytes()).and_then(|()| sink.flush()).is_ok()
    }
}

impl fmt::Debug for JsonLogger {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Logger").field("level", &self.level).finish_non_exhaustive()
    }
}

/// Formats one line, including its line feed. `ts`, `level` and `event` come first, then the fields
/// in order.
#[must_use]
pub fn line(
    at: Ms,
    level: LogSeverity,
    event: &'static str,
    fields: &[(&'static str, Value)],
) -> String {
    format_line(at, level, event, JsonLogFields(fields))
}

fn format_line(at: Ms, level: LogSeverity, event: &str, members: impl Display) -> String {
    let event = Value::from(event);
    format!("{{\"ts\":{at},\"level\":\"{}\",\"event\":{event}{members}}}\n", level.as_str())
}

/// An event's fields as JSON members, each after a comma. They are passed as a single `tracing`
/// field, because `tracing` fixes field names per call site.
struct JsonLogFields<'a>(&'a [(&'static str, Value)]);

impl Display for JsonLogFields<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Field names are our own and need no escapes.
        for (name, value) in self.0 {
            write!(f, r#","{name}":{value}"#)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc;

    /// A writer that sends each line to a channel.
    struct LogChannelWriter(mpsc::Sender<String>);

    impl Write for LogChannelWriter {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.send(String::from_utf8(bytes.to_vec()).unwrap()).unwrap();
            Ok(bytes.len())
        }
        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn a_line_is_one_json_object_with_the_fixed_members_first() {
        let text = line(
            Ms(7),
            LogSeverity::Warn,
            "conn.slow",
            &[("reason", "socket".into()), ("n", 3.into())],
        );
        assert_eq!(
            text,
            "{\"ts\":7,\"level\":\"warn\",\"event\":\"conn.slow\",\"reason\":\"socket\",\"n\":3}\n"
        );
        let odd = line(Ms(7), LogSeverity::Info, "x", &[("text", "a\"b\nc".into())]);
        assert_eq!(odd.matches('\n').count(), 1);
        assert_eq!(serde_json::from_str::<Value>(&odd).unwrap()["text"], "a\"b\nc");
    }

    #[test]
    fn only_the_wanted_levels_are_written() {
        let (sender, lines) = mpsc::channel();
        let log = JsonLogger::to(LogSeverity::Warn, LogChannelWriter(sender));
        for level in LogSeverity::ALL {
            log.write(level, "x", &[]);
        }
        drop(log);
        let levels: Vec<Value> = lines
            .iter()
            .map(|line| serde_json::from_str::<Value>(&line).unwrap()["level"].clone())
            .collect();
        assert_eq!(levels, ["error", "warn"]);
    }

    #[test]
    fn each_logger_writes_its_own_events_and_none_of_a_dependency() {
        let [(first, firsts), (second, seconds)] = [(); 2].map(|()| {
            let (sender, lines) = mpsc::channel();
            (JsonLogger::to(LogSeverity::Debug, LogChannelWriter(sender)), lines)
        });
        let fields = [("text", "a\"b\n".into()), ("n", 3.into())];
        for level in LogSeverity::ALL {
            first.write(level, "x", &fields);
            let written = firsts.try_recv().unwrap();
            let at = serde_json::from_str::<Value>(&written).unwrap()["ts"].clone();
            assert_eq!(written, line(serde_json::from_value(at).unwrap(), level, "x", &fields));
        }
        let foreign = || tracing::error!(target: "rmcp", event = "secret");
        foreign();
        tracing::dispatcher::with_default(&second.dispatch, foreign);
        assert_eq!(firsts.try_iter().chain(seconds.try_iter()).count(), 0);
    }

    #[test]
    fn a_macro_on_any_thread_writes_to_the_installed_logger_unless_it_is_a_dependencys() {
        let (sender, lines) = mpsc::channel();
        JsonLogger::to(LogSeverity::Debug, io::sink()).install();
        JsonLogger::to(LogSeverity::Info, LogChannelWriter(sender)).install();
        let log = || {
            tracing::warn!(event = "a\"b", count = 3, offset = -1, is_on = true, name = "x\ny");
            tracing::info!(at = ?Ms(7).0, "two {}", "words");
            tracing::debug!("below the level");
            tracing::error!(target: "rmcp::service", token = "secret");
        };
        std::thread::spawn(log).join().unwrap();
        let after_time = |line: String| line.split_once(',').unwrap().1.trim_end().to_owned();
        assert_eq!(
            lines.try_iter().map(after_time).collect::<Vec<_>>(),
            [
                r#""level":"warn","event":"a\"b","count":3,"offset":-1,"is_on":true,"name":"x\ny"}"#,
                r#""level":"info","event":"messaging_runtime::log::tests","message":"two words","at":"7"}"#,
            ]
        );
    }

    #[test]
    fn every_level_reads_back_and_nothing_else_does() {
        for level in LogSeverity::ALL {
            assert_eq!(LogSeverity::parse(level.as_str()), Some(level));
        }
        assert_eq!(LogSeverity::parse("INFO"), None);
    }
}
