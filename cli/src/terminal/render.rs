//! Results as text: tables, facts, times, JSON.
//! Spec: §11

pub(crate) mod agents;
pub(crate) mod approval;
pub(crate) mod detail;
mod json;
mod key_value;
pub(crate) mod message;
pub(crate) mod path;
pub(crate) mod question;
mod table;
pub(crate) mod task;
mod time;
pub(crate) mod workers;

pub(crate) use messaging_actions::text::{safe_line, truncate_to_width, width, wrap_with_prefix};
pub(crate) use messaging_actions::time::LocalTimeFormatter;
use messaging_core::jcs;
use serde::Serialize;
use serde_json::Value;

use crate::exit::CliExitCode;
pub(crate) use json::format_json;
pub(crate) use key_value::KeyValueList;
pub(crate) use table::{OutputTable, TableCell};
pub(crate) use time::{date, format_future_time, format_past_time, format_since, timestamp};

/// A command's result, as JSON and as text.
#[derive(Clone, Debug)]
pub(crate) struct CliOutput {
    /// The document that `--json` prints.
    pub(crate) json: Value,
    /// The output without `--json`, including line feeds. Peer text in it is already sanitized.
    pub(crate) text: String,
    /// A note for stderr, omitted in JSON mode.
    pub(crate) note: Option<String>,
    /// The exit status.
    pub(crate) exit: CliExitCode,
}

impl CliOutput {
    /// Creates a successful report.
    pub(crate) fn new(json: Value, text: impl Into<String>) -> Self {
        Self { json, text: text.into(), note: None, exit: CliExitCode::Done }
    }

    /// Creates a report of a method's result.
    pub(crate) fn of(result: &impl Serialize, text: impl Into<String>) -> Self {
        // The result arrived as JSON, so serializing it cannot fail.
        Self::new(jcs::to_value(result).unwrap_or_default(), text)
    }

    /// Adds a note for stderr.
    pub(crate) fn with_note(self, note: impl Into<String>) -> Self {
        Self { note: Some(note.into()), ..self }
    }

    /// Creates the report for a declined confirmation.
    pub(crate) fn declined() -> Self {
        Self {
            exit: CliExitCode::Failed,
            ..Self::new(serde_json::json!({"done": false}), "Nothing was done.\n")
        }
    }

    /// Creates an empty report, for a command that has already printed its output.
    pub(crate) fn already_printed() -> Self {
        Self::new(Value::Null, "")
    }
}
