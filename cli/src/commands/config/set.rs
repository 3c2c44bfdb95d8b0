//! `messaging config set`.
//! Spec: §8.5

use messaging_core::peer_text::one_line;
use messaging_core::{input, json as wire};
use messaging_daemon_engine::config::{CONFIG_BYTES, DaemonConfig};
use serde_json::{Value, json};

use super::get::format_value;
use crate::computer::config_file::ConfigFile;
use crate::computer::config_file::keys::SettingName;
use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::CliOutput;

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
pub(crate) struct ConfigSetArgs {
    /// Setting name, such as log.level
    #[arg(value_name = "KEY")]
    key: String,
    /// New value: JSON, a word, a duration such as 10m, a size such as 5GB, or a comma-separated list
    #[arg(value_name = "VALUE", allow_negative_numbers = true)]
    value: String,
}

impl ConfigSetArgs {
    pub(crate) fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let key = SettingName::parse_editable(&self.key)?;
        let value = read(&key, &self.value)?;
        let changed = ConfigFile::set_or_remove_key(&context.home()?, &key, Some(&value))?;
        Ok(report_setting(&key, &value, changed))
    }
}

/// Parses a typed value. Tries JSON, a word, an on/off switch, an amount with a unit and a list, and
/// returns the first that the setting accepts.
fn read(key: &SettingName, typed: &str) -> Result<Value, CliError> {
    let is_valid = |value: &Value| {
        let single_setting_config =
            key.path().iter().rev().fold(value.clone(), |inner, name| json!({*name: inner}));
        DaemonConfig::read(&single_setting_config).is_ok_and(|(_, unknown)| unknown.is_empty())
    };
    let as_json = wire::parse(typed.as_bytes(), CONFIG_BYTES).ok();
    let text = input::value(typed);
    let keeps_case = std::path::Path::new(text).has_root() || key.as_str() == "teamId";
    let normalized_text = if keeps_case { text.to_owned() } else { text.to_lowercase() };
    let candidate_values = [
        as_json,
        Some(json!(normalized_text)),
        input::switch(text).map(Value::from),
        parse_amount(key.as_str(), &normalized_text).map(Value::from),
        (key.as_str() == "presence.share")
            .then(|| json!(input::list(&normalized_text).collect::<Vec<_>>())),
    ];
    candidate_values.into_iter().flatten().find(is_valid).ok_or_else(|| {
        let name = one_line(key.as_str(), 100);
        let displayed_input = one_line(typed, 100);
        let message = format!(
            "invalid {name} \"{displayed_input}\": expected {}",
            key.describe_valid_values()
        );
        CliError::usage(message, "nothing was changed; run it again with a valid value.")
    })
}

/// Converts a duration or a size to the unit in which a setting's name ends.
fn parse_amount(key: &str, text: &str) -> Option<u64> {
    let unit = match key {
        _ if key.ends_with("Days") => input::DAY,
        _ if key.ends_with("Seconds") => input::SECOND,
        _ if key.to_lowercase().ends_with("bytes") => return parse_size(text),
        _ => return None,
    };
    input::duration(text, None).ok().filter(|ms| ms.is_multiple_of(unit)).map(|ms| ms / unit)
}

/// Parses a size in lower case, such as `5gb` or `1.5 gib`.
fn parse_size(text: &str) -> Option<u64> {
    let (number, unit) = text.split_at(text.find(char::is_alphabetic)?);
    let prefix = unit.strip_suffix('b').unwrap_or(unit);
    let (prefix, base) =
        prefix.strip_suffix('i').map_or((prefix, 1_000_u64), |symbol| (symbol, 1_024));
    let (_, power) =
        ["", "k", "m", "g", "t"].into_iter().zip(0..).find(|(symbol, _)| *symbol == prefix)?;

    let (whole, fraction) = number.trim().split_once('.').unwrap_or((number.trim(), ""));
    let digits: u64 = format!("{whole}{fraction}").parse().ok()?;
    let scale = 10_u64.checked_pow(fraction.len().try_into().ok()?)?;
    Some(digits.checked_mul(base.pow(power))? / scale)
}

/// Builds the report of a setting's current value.
pub(super) fn report_setting(key: &SettingName, value: &Value, changed: bool) -> CliOutput {
    let document = json!({"key": key.as_str(), "value": value, "changed": changed});
    let text = format!("{} = {}\n", one_line(key.as_str(), 100), format_value(value));
    let report = CliOutput::new(document, text);
    if changed {
        report.with_note("Next: run `messaging daemon restart` to apply it.")
    } else {
        report
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_read_in_its_ordinary_forms() {
        let read = |key, typed| read(&SettingName::parse_editable(key).unwrap(), typed).ok();
        assert_eq!(read("log.level", "DEBUG"), Some(json!("debug")));
        assert_eq!(read("wake.bridge", "Off"), Some(json!(false)));
        assert_eq!(read("retention.readDays", "2w"), Some(json!(14)));
        assert_eq!(read("presence.share", "repo, Branch"), Some(json!(["repo", "branch"])));
        assert_eq!(read("retention.readDays", "36h"), None);
        assert_eq!(read("approvals.waitSeconds", "10m"), Some(json!(600)));
        assert_eq!(read("files.localBytes", "5GB"), Some(json!(5_000_000_000_u64)));
        assert_eq!(read("inbound.quota.bytes", "1.5 MiB"), Some(json!(1_572_864)));
        for typed in ["5 apples", "GB", "-5GB", "1,5GB", "99999999999TB"] {
            assert_eq!(read("files.localBytes", typed), None, "{typed}");
        }
        assert_eq!(read("local.perMinute", "1k"), None);
    }
}
