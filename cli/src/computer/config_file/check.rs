//! Checks the configuration file, and explains what is wrong with it.
//! Spec: §11, §8.5

use std::fs::File;
use std::io::{ErrorKind, Read as _};

use messaging_core::code::Code;
use messaging_core::peer_text::one_line;
use messaging_daemon_engine::config::{self, CONFIG_BYTES, ConfigFileError, DaemonConfig};
use messaging_daemon_engine::events::LogSafe as _;
use messaging_runtime::files::PathError;
use serde_json::Value;

use crate::computer::config_file::keys::SettingName;
use crate::error::CliError;

/// The result of reading a configuration file.
pub(crate) enum ConfigCheckOutcome {
    /// The file does not exist.
    Missing(PathError),
    /// The file is valid, apart from any unknown keys.
    Valid {
        /// The unknown keys.
        unknown: Vec<String>,
        /// Whether credentials in messages are refused.
        refuse_secrets: bool,
        /// Whether windows show lines about requests.
        shows_window_lines: bool,
        /// Whether windows ask about requests in a form.
        shows_window_forms: bool,
    },
}

/// Reads a configuration file as the daemon does at startup.
pub(crate) fn check_file(path: &std::path::Path) -> Result<ConfigCheckOutcome, CliError> {
    let next = "correct the file, then run `messaging config check`.";
    let read_limit = u64::try_from(CONFIG_BYTES).unwrap_or(u64::MAX).saturating_add(1);
    let mut text = Vec::new();
    if let Err(cause) =
        File::open(path).and_then(|file| file.take(read_limit).read_to_end(&mut text))
    {
        let is_missing = cause.kind() == ErrorKind::NotFound;
        let error = PathError::new("read", path, cause);
        return if is_missing {
            Ok(ConfigCheckOutcome::Missing(error))
        } else {
            Err(CliError::file_failure(Code::Forbidden, error))
        };
    }

    let config_json = Value::Object(config::parse(&text).map_err(|error| {
        let (message, next) = match error {
            ConfigFileError::NotJson(line, column) => (
                format!("the file is not JSON: line {line}, column {column}"),
                "fix the syntax (JSON has no comments or trailing commas), then run `messaging \
                 config check`.",
            ),
            ConfigFileError::Duplicate(key) => (
                format!("the file has the key \"{}\" twice", one_line(&key, 100)),
                "merge the two into one, then run `messaging config check`.",
            ),
            ConfigFileError::Rule(failure) => (failure.at.to_owned(), next),
        };
        CliError::new(Code::InvalidRequest, message).with_remedy(next)
    })?);
    let (config, unknown) = DaemonConfig::read(&config_json).map_err(|failure| {
        CliError::new(failure.code, describe_invalid_file(&config_json, failure.at))
            .with_remedy(next)
    })?;
    Ok(ConfigCheckOutcome::Valid {
        unknown: unknown
            .iter()
            .filter_map(|key| key.logged().as_str().map(str::to_owned))
            .collect(),
        refuse_secrets: config.refuse_secrets,
        shows_window_lines: config.shows_window_lines,
        shows_window_forms: config.shows_window_forms,
    })
}

/// Describes why `file` is invalid. `at` names the invalid setting or the broken rule. A value is
/// shown only for an editable setting, because the others include URLs, which may hold a password.
fn describe_invalid_file(file: &Value, at: &str) -> String {
    match SettingName::parse_editable(at) {
        Ok(key) => {
            let found = file.pointer(&format!("/{}", key.path().join("/")));
            let value_suffix = found.map(|value| format!(" {}", one_line(&value.to_string(), 60)));
            format!(
                "invalid {at}{}: expected {}",
                value_suffix.unwrap_or_default(),
                key.describe_valid_values()
            )
        }
        Err(_) if at.contains(' ') => at.to_owned(),
        Err(_) => {
            format!("invalid {at}: restore the value that was written when this device joined")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(text: &str) -> Result<Vec<String>, CliError> {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("config.json");
        std::fs::write(&path, text).unwrap();
        match check_file(&path)? {
            ConfigCheckOutcome::Missing(_) => panic!("it is there"),
            ConfigCheckOutcome::Valid { unknown, .. } => Ok(unknown),
        }
    }

    #[test]
    fn wrong_values_are_named_and_unknown_keys_listed() {
        assert!(check("\u{feff}{\"log\": {\"level\": \"DEBUG\"}}").unwrap().is_empty());
        assert_eq!(check(r#"{"wake":{"bridge":false},"colour":1}"#).unwrap(), ["colour"]);
        assert_eq!(check(r#"{"log.level":"warn"}"#).unwrap(), ["log.level"]);
        for (text, word) in [
            (r#"{"wake":{"bridge":"no"}}"#, "wake.bridge"),
            (
                r#"{"log":{"level":"loud"}}"#,
                "log.level \"loud\": expected error, warn, info or debug",
            ),
            ("[]", "object"),
            ("{", "JSON: line 1"),
            (r#"{"a":1,"a":2}"#, "key \"a\" twice"),
        ] {
            let fault = check(text).unwrap_err();
            assert!(fault.message.contains(word), "{text}: {}", fault.message);
        }
    }

    #[test]
    fn a_missing_file_is_all_defaults() {
        let folder = tempfile::tempdir().unwrap();
        assert!(matches!(
            check_file(&folder.path().join("none")),
            Ok(ConfigCheckOutcome::Missing(_))
        ));
    }
}
