//! Reads `config.json`, and edits it without changing the rest of its text.
//! Spec: §8.5

pub(crate) mod check;
pub(crate) mod keys;

use std::fs::File;
use std::io::{self, ErrorKind, Read as _};
use std::path::Path;

use messaging_core::code::Code;
use messaging_core::{input, json as wire};
use messaging_daemon_engine::config::{CONFIG_BYTES, DaemonConfig};
use messaging_harness::setup::{SettingsEditError, SetupError, edit};
use messaging_runtime::files::{self as disk, PathError};
use serde_json::Value;

use crate::computer::harness_setup::errors::describe;
use crate::error::CliError;
use keys::SettingName;

/// The settings file of a home.
pub(crate) struct ConfigFile<'a> {
    home: &'a Path,
    text: String,
}

impl<'a> ConfigFile<'a> {
    /// Reads the file. A missing file counts as empty.
    pub(crate) fn read(home: &'a Path) -> Result<Self, CliError> {
        let mut bytes = Vec::new();
        let file = File::open(home.join(NAME));
        match file.and_then(|file| file.take(CONFIG_BYTES as u64 + 1).read_to_end(&mut bytes)) {
            Ok(length) if length > CONFIG_BYTES => Err(too_large_error()),
            Ok(_) => match input::text(&bytes) {
                Ok(text) => Ok(Self { home, text: text.into_owned() }),
                Err(_) => Err(io_error(home, "read", io::Error::other("not UTF-8 or UTF-16 text"))),
            },
            Err(error) if error.kind() == ErrorKind::NotFound => {
                Ok(Self { home, text: "{}\n".into() })
            }
            Err(error) => Err(io_error(home, "read", error)),
        }
    }

    /// Returns the value at a path of JSON member names.
    pub(crate) fn get(&self, path: &[&str]) -> Result<Option<Value>, CliError> {
        edit::get(&self.text, path).map_err(|refused| self.edit_error(refused))
    }

    /// Sets or removes one key, and returns whether the file changed. A lock serializes concurrent
    /// edits.
    ///
    /// Errors: the edit would turn a file that the daemon accepts into one that it refuses. Nothing was written.
    pub(crate) fn set_or_remove_key(
        home: &'a Path,
        key: &SettingName,
        value: Option<&Value>,
    ) -> Result<bool, CliError> {
        // Lock `run/` rather than the home folder, which the daemon keeps locked.
        let run_dir = home.join("run");
        let lock =
            disk::create_private_folders(&run_dir).and_then(|()| disk::folder_lock(&run_dir));
        let _turn = lock.and_then(|folder| folder.lock().map(|()| folder)).map_err(|error| {
            CliError::file_failure(Code::Forbidden, PathError::new("lock", &run_dir, error))
        })?;
        let file = Self::read(home)?;
        if file.get(&key.path())?.as_ref() == value {
            return Ok(false);
        }
        let text = match value {
            Some(value) => edit::set(&file.text, &key.path(), value),
            None => edit::remove(&file.text, &key.path()),
        };
        let text = text.map_err(|refused| file.edit_error(refused))?;
        if text.len() > CONFIG_BYTES {
            return Err(too_large_error());
        }
        // Refuse the edit only if the file was valid before, so that a file with several bad values
        // can be fixed one key at a time.
        if let (None, Some(rule)) = (violated_rule(&file.text), violated_rule(&text)) {
            let message =
                format!("the value conflicts with another setting ({rule}); nothing was changed");
            return Err(CliError::usage(
                message,
                "see the current settings with `messaging config get`.",
            ));
        }
        let write_result = disk::replace(&home.join(NAME), text.as_bytes());
        write_result.map(|()| true).map_err(|error| io_error(home, "write", error))
    }

    /// Sets a boolean setting to true.
    pub(crate) fn turn_on(home: &'a Path, key: &str) -> Result<(), CliError> {
        Self::set_or_remove_key(home, &SettingName::parse_editable(key)?, Some(&Value::Bool(true)))
            .map(drop)
    }

    /// Sets a setting to a word.
    pub(crate) fn set_word(home: &'a Path, key: &str, word: &str) -> Result<(), CliError> {
        Self::set_or_remove_key(home, &SettingName::parse_editable(key)?, Some(&word.into()))
            .map(drop)
    }

    /// Returns the text without the keys that identify the home's team, for use in a new home.
    pub(crate) fn without_names(&self) -> Result<String, CliError> {
        let text = TEAM_KEYS
            .into_iter()
            .try_fold(self.text.clone(), |text, key| edit::remove(&text, &[key]));
        text.map_err(|refused| self.edit_error(refused))
    }

    /// Returns a text with only these keys.
    pub(crate) fn with_only(&self, keys: &[&str]) -> Result<String, CliError> {
        let mut members = serde_json::Map::new();
        for key in keys {
            members.extend(self.get(&[key])?.map(|value| ((*key).to_owned(), value)));
        }
        Ok(format!("{:#}\n", Value::Object(members)))
    }

    /// Returns the text with the keys that identify `other`'s team instead of this home's.
    pub(crate) fn with_names_of(&self, other: &ConfigFile<'_>) -> Result<String, CliError> {
        let mut text = self.without_names()?;
        for key in TEAM_KEYS {
            if let Some(value) = other.get(&[key])? {
                text =
                    edit::set(&text, &[key], &value).map_err(|refused| self.edit_error(refused))?;
            }
        }
        Ok(text)
    }

    fn edit_error(&self, refused: SettingsEditError) -> CliError {
        let (message, next) = describe(SetupError::Text(self.home.join(NAME), refused));
        CliError::new(Code::InvalidState, message).with_remedy(next)
    }
}

/// Returns the key or rule for which the daemon would reject `text`, or `None` if it is valid.
fn violated_rule(text: &str) -> Option<&'static str> {
    match wire::parse(text.as_bytes(), CONFIG_BYTES).and_then(|value| DaemonConfig::read(&value)) {
        Ok(_) => None,
        Err(failure) => Some(failure.at),
    }
}

fn too_large_error() -> CliError {
    CliError::new(Code::TooLarge, "config.json is limited to 64 KiB")
        .with_remedy("shorten the settings.")
}

fn io_error(home: &Path, operation: &str, cause: io::Error) -> CliError {
    CliError::file_failure(Code::Forbidden, PathError::new(operation, home.join(NAME), cause))
}

const NAME: &str = "config.json";
/// The keys that identify a home's team.
const TEAM_KEYS: [&str; 7] =
    ["relay", "relayKey", "relayRoute", "person", "label", "teamId", "realm"];
