//! `messaging config get`.
//! Spec: §8.5

use serde_json::{Map, Value, json};

use crate::computer::config_file::ConfigFile;
use crate::computer::config_file::keys::SettingName;
use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::{self, CliOutput};

/// Print one setting, a group of settings, or all settings
///
/// A setting that is not in the file is shown with its default.
///
/// Examples:
///   messaging config get
///   messaging config get log.level
///   messaging config get retention
///
/// See also: messaging config set, messaging config unset
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct ConfigGetArgs {
    /// Setting name, such as log.level
    #[arg(value_name = "KEY")]
    key: Option<String>,
}

impl ConfigGetArgs {
    pub(crate) fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let requested_key = self.key.as_deref().map(SettingName::parse).transpose()?;
        let home = context.home()?;
        let file = ConfigFile::read(&home)?;
        let is_in_requested_group = |key: &SettingName| {
            let is_parent_group =
                |group: &SettingName| group.covers(key.as_str()) && group.as_str() != key.as_str();
            requested_key.as_ref().is_none_or(is_parent_group)
        };
        let group_keys: Vec<SettingName> =
            SettingName::all_leaf_keys().filter(is_in_requested_group).collect();
        if group_keys.is_empty()
            && let Some(key) = requested_key
        {
            let configured_value = file.get(&key.path())?;
            let is_default = configured_value.is_none();
            let value = configured_value.unwrap_or_else(|| key.default_value());
            let text = if value.is_null() { String::new() } else { format_value(&value) + "\n" };
            let document = json!({"key": key.as_str(), "value": value, "default": is_default});
            return Ok(CliOutput::new(document, text));
        }
        let mut settings = Map::new();
        let mut text = String::new();
        for key in group_keys {
            let value = file.get(&key.path())?.unwrap_or_else(|| key.default_value());
            if !value.is_null() || SettingName::parse_editable(key.as_str()).is_ok() {
                text += &format!("{} = {}\n", key.as_str(), format_value(&value));
                settings.insert(key.as_str().to_owned(), value);
            }
        }
        Ok(CliOutput::new(json!({"settings": settings}), text))
    }
}

/// Formats a value on one terminal-safe line: a string unquoted, anything else as JSON.
pub(super) fn format_value(value: &Value) -> String {
    render::safe_line(&value.as_str().map_or_else(|| value.to_string(), str::to_owned))
}
