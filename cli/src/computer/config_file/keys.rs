//! Parses a typed setting name, and looks it up in the daemon's table of settings.
//! Spec: §8.5

use messaging_core::peer_text::one_line;
use messaging_daemon_engine::config::{AllowedSettingValues, DaemonConfig, SETTINGS, SettingSpec};
use serde_json::Value;

use crate::error::CliError;

const HOSTS: &str = "wake.hosts";

fn editable_settings() -> impl Iterator<Item = &'static SettingSpec> {
    SETTINGS.iter().filter(|setting| setting.values != AllowedSettingValues::Membership)
}

/// A known setting, a group of them, or one agent's entry in `wake.hosts`.
#[derive(Clone, Debug)]
pub(crate) struct SettingName(String);

impl SettingName {
    /// Parses a key. Errors: `invalid_request` for a key that this version does not know.
    pub(crate) fn parse(text: &str) -> Result<Self, CliError> {
        let key = Self(text.to_owned());
        if key.wake_host_agent().is_some()
            || DaemonConfig::KEYS.iter().any(|known| key.covers(known))
        {
            return Ok(key);
        }
        let normalize = |key: &str| key.to_lowercase().replace(['-', '_', '.'], "");
        let normalized_input = normalize(text);
        let meant = DaemonConfig::KEYS.iter().find(|known| {
            normalized_input.len() > 3 && normalize(known).ends_with(&normalized_input)
        });
        let suggested_key = meant.copied().or_else(|| {
            crate::input::typo::closest_match(text, DaemonConfig::KEYS.iter().copied())
        });
        let remedy = match suggested_key {
            Some(suggested_key) => format!("did you mean {suggested_key}?"),
            None => "run `messaging config get`, which lists every setting.".to_owned(),
        };
        Err(CliError::usage(format!("unknown setting \"{}\"", one_line(text, 100)), remedy))
    }

    /// Parses a key that is about to be changed.
    ///
    /// Errors: `invalid_request` for an unknown key, or for one that records the home's team,
    /// directory or host.
    pub(crate) fn parse_editable(text: &str) -> Result<Self, CliError> {
        let key = Self::parse(text)?;
        if key.wake_host_agent().is_some()
            || editable_settings().any(|setting| key.covers(setting.key))
        {
            return Ok(key);
        }
        let remedy = match text {
            "relayRoute" => "run the `messaging team relay` line that the relay's host printed.",
            "relayKey" => "run `messaging team relay URL --key PIN`, which checks the relay first.",
            "relay" => "run `messaging team relay URL`, which checks the relay first.",
            _ => "use another folder (--home) for another name, team or directory.",
        };
        Err(CliError::usage(
            format!("{text} is written when the device joins, and cannot be edited"),
            remedy,
        ))
    }

    /// Returns every key that is a single setting, not a group.
    pub(crate) fn all_leaf_keys() -> impl Iterator<Item = Self> {
        DaemonConfig::KEYS.iter().map(|key| Self((*key).to_owned()))
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the key's path of JSON member names. An agent's name may contain dots.
    pub(crate) fn path(&self) -> Vec<&str> {
        match self.wake_host_agent() {
            Some(agent) => vec!["wake", "hosts", agent],
            None => self.0.split('.').collect(),
        }
    }

    /// Whether `key` is this setting, or is in this group.
    pub(crate) fn covers(&self, key: &str) -> bool {
        key.strip_prefix(&self.0).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    }

    /// Returns the value that applies if the file does not set one.
    pub(crate) fn default_value(&self) -> Value {
        let setting = editable_settings().find(|setting| setting.key == self.0);
        setting.and_then(|setting| serde_json::from_str(setting.default).ok()).unwrap_or_default()
    }

    /// Describes the valid values.
    pub(crate) fn describe_valid_values(&self) -> String {
        let lookup_key = if self.wake_host_agent().is_some() { HOSTS } else { &self.0 };
        let setting = editable_settings().find(|setting| setting.key == lookup_key);
        setting.map_or_else(
            || "an object of valid settings".to_owned(),
            |setting| setting.values.describe(),
        )
    }

    fn wake_host_agent(&self) -> Option<&str> {
        self.0.strip_prefix("wake.hosts.")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_key_is_editable_unless_it_records_membership() {
        for key in DaemonConfig::KEYS {
            let is_fixed = ["relay", "relayKey", "relayRoute", "person", "label", "deployment"]
                .contains(key)
                || key.starts_with("realm.");
            assert_eq!(SettingName::parse_editable(key).is_err(), is_fixed, "{key}");
        }
        assert!(SettingName::parse_editable("realm").is_err());
    }

    #[test]
    fn a_misspelled_key_gets_a_suggestion() {
        for typed in ["log_level", "LOG.LEVEL", "level"] {
            assert_eq!(SettingName::parse(typed).unwrap_err().remedy, "did you mean log.level?");
        }
        for typed in ["", ".", "log.", "log.level.x", "colour"] {
            assert!(SettingName::parse(typed).is_err(), "{typed}");
        }
    }
}
