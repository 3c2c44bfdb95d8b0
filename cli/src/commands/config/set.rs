//! `messaging config set`.
//! Spec: §8.5

use messaging_core::input;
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
///   messaging config set presence.share repo,branch
///
/// See also: messaging config get, messaging daemon restart
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Set {
    /// Setting name, such as log.level
    #[arg(value_name = "KEY")]
    key: String,
    /// New value: JSON, a word, a duration in whole days, or a comma-separated list
    #[arg(value_name = "VALUE", allow_negative_numbers = true)]
    value: String,
}

impl Set {
    pub(crate) fn run(self, context: &Context) -> Result<Report, Fault> {
        let key = Key::editable(&self.key)?;
        let value = read(&key, &self.value)?;
        let changed = ConfigFile::change(&context.home()?, &key, Some(&value))?;
        Ok(report(&key, &value, changed))
    }
}

/// Parses a typed value. Tries JSON, a word, an on/off switch, a number of days and a list, and
/// returns the first that the setting accepts.
fn read(key: &Key, typed: &str) -> Result<Value, Fault> {
    let is_valid = |value: &Value| {
        let alone =
            key.path().iter().rev().fold(value.clone(), |inner, name| json!({*name: inner}));
        Config::read(&alone).is_ok_and(|(_, unknown)| unknown.is_empty())
    };
    let as_json = wire::parse(typed.as_bytes(), CONFIG_BYTES).ok();
    let text = input::value(typed);
    let keeps_case = std::path::Path::new(text).has_root() || key.as_str() == "teamId";
    let word = if keeps_case { text.to_owned() } else { text.to_lowercase() };
    let days = input::duration(text, None)
        .ok()
        .filter(|ms| key.as_str().ends_with("Days") && ms.is_multiple_of(input::DAY));
    let readings = [
        as_json,
        Some(json!(word)),
        input::switch(text).map(Value::from),
        days.map(|ms| json!(ms / input::DAY)),
        Some(json!(input::list(&word).collect::<Vec<_>>()))
            .filter(|_| key.as_str() == "presence.share"),
    ];
    readings.into_iter().flatten().find(is_valid).ok_or_else(|| {
        let name = one_line(key.as_str(), 100);
        let typed = one_line(typed, 100);
        let message = format!("invalid {name} \"{typed}\": expected {}", key.expected());
        Fault::usage(message, "nothing was changed; run it again with a valid value.")
    })
}

/// Builds the report of a setting's current value.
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_read_in_its_ordinary_forms() {
        let read = |key, typed| read(&Key::editable(key).unwrap(), typed).ok();
        assert_eq!(read("log.level", "DEBUG"), Some(json!("debug")));
        assert_eq!(read("wake.bridge", "Off"), Some(json!(false)));
        assert_eq!(read("retention.readDays", "2w"), Some(json!(14)));
        assert_eq!(read("presence.share", "repo, Branch"), Some(json!(["repo", "branch"])));
        assert_eq!(read("retention.readDays", "36h"), None);
    }
}
