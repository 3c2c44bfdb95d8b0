//! The log: the engine's events as lines of `logs/messagingd.log`.
//!
//! Spec: §8.1

use std::io;

use messaging_daemon_engine::events::{DaemonLogLevel, LogEvent};
use messaging_runtime::log::{self as lines, Logger};

use crate::home::Home;

/// Opens the log of a home at `level`.
pub(crate) fn open(home: &Home, level: DaemonLogLevel) -> io::Result<Logger> {
    Logger::file(line_level(level), &home.logs().join("messagingd.log"))
}

/// Writes one event.
pub(crate) fn write(log: &Logger, event: &LogEvent) {
    log.write(line_level(event.level()), event.name(), &event.fields());
}

/// Whether the event says that the engine has begun to stop.
pub(crate) fn is_stopping(event: &LogEvent) -> bool {
    matches!(event, LogEvent::DaemonStopping { .. })
}

fn line_level(level: DaemonLogLevel) -> lines::Level {
    match level {
        DaemonLogLevel::Error => lines::Level::Error,
        DaemonLogLevel::Warn => lines::Level::Warn,
        DaemonLogLevel::Info => lines::Level::Info,
        DaemonLogLevel::Debug => lines::Level::Debug,
    }
}
