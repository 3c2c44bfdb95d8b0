//! `messaging config set`.
//! Spec: §8.5

use messaging_core::json as wire;
use messaging_core::peer_text::one_line;
use messaging_daemon_engine::config::{CONFIG_BYTES, Config};
use serde_json::{Value, json};

use super::file::ConfigFile;
use super::get::shown;
use super::keys::Key;
use crate::context::Context;
use crate::fault::Fault;
use crate::render::Report;

/// Change a setting
///
/// The value is checked first, and the rest of config.json is kept. The daemon reads the change at its next start.
///
/// Examples:
///   messaging config set log.level debug
///   messaging config set retention.transcriptDays 365
///   messaging config set presence.share '["repo", "branch"]'
///
/// See also: messaging config get, messaging daemon restart
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Set {
    /// The setting, such as log.level
    #[arg(value_name = "KEY")]
    key: String,
    /// JSON, or a string without quotes
    #[arg(value_name = "VALUE", allow_negative_numbers = true)]
    value: String,
}

impl Set {
    pub(crate) fn run(self, context: &Context) -> Result<Report, Fault> {
        context.speaker().require_person(context)?;
        let key = Key::editable(&self.key)?;
        let value = read(&key, &self.value)?;
        let changed = ConfigFile::change(&context.home()?, &key, Some(&value))?;
        Ok(report(&key, &value, changed))
    }
}

/// Reads a value as JSON, or else as a string, whichever the setting accepts.
fn read(key: &Key, typed: &str) -> Result<Value, Fault> {
    let is_valid = |value: &Value| {
        let alone =
            key.path().iter().rev().fold(value.clone(), |inner, name| json!({*name: inner}));
        Config::read(&alone).is_ok_and(|(_, unknown)| unknown.is_empty())
    };
    let as_json = wire::parse(typed.as_bytes(), CONFIG_BYTES).ok();
    as_json.into_iter().chain([json!(typed.trim())]).find(is_valid).ok_or_else(|| {
        let (name, typed) = (one_line(key.as_str(), 100), one_line(typed, 100));
        let message = format!("invalid {name} \"{typed}\": expected {}", key.expected());
        Fault::usage(message, "nothing was changed; run it again with a valid value.")
    })
}

/// Says what a setting is now.
pub(super) fn report(key: &Key, value: &Value, changed: bool) -> Report {
    let document = json!({"key": key.as_str(), "value": value, "changed": changed});
    let text = format!("{} = {}\n", one_line(key.as_str(), 100), shown(value));
    let report = Report::new(document, text);
    if changed {
        report.noting("Next: run `messaging daemon restart` to apply it.")
    } else {
        report
    }
}
