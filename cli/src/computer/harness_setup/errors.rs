//! Explains why a harness's settings cannot be edited.
//! Spec: §11

use messaging_core::code::Code;
use messaging_harness::setup::{SettingsEditError, SetupError, describe_file_error};

use crate::error::CliError;
use crate::terminal::render::path::display_path;

pub(crate) fn to_cli_error(error: SetupError) -> CliError {
    let (message, next) = describe(error);
    CliError::new(Code::InvalidState, format!("{message}; nothing was changed")).with_remedy(next)
}

/// Returns a description of a file's problem, and the next step.
pub(crate) fn describe(error: SetupError) -> (String, &'static str) {
    let (path, what, next) = match error {
        SetupError::File(path, problem) => {
            return describe_file_error(&display_path(&path), &problem);
        }
        SetupError::Text(path, refused) => {
            let (what, next) = match refused {
                SettingsEditError::Malformed(line, column) => (
                    format!("cannot be read at line {line}, column {column}"),
                    "fix it, then run this again.",
                ),
                SettingsEditError::Kind(key) if key.is_empty() => {
                    ("does not contain an object".to_owned(), "fix it, then run this again.")
                }
                SettingsEditError::Kind(key) => {
                    (format!("has an unexpected value at {key}"), "fix it, then run this again.")
                }
                SettingsEditError::Twice(key) => {
                    (format!("has {key} twice"), "remove one of the two, then run this again.")
                }
                SettingsEditError::Taken(key) => (
                    format!("has another program's server at {key}"),
                    "rename that server, then run this again.",
                ),
                SettingsEditError::Bare(key) => (
                    format!("lists servers outside \"{key}\", and adding that key would hide them"),
                    "move them into that key, then run this again.",
                ),
                SettingsEditError::Foreign => (
                    "exists and was not written by `messaging setup`".to_owned(),
                    "rename the file, then run this again.",
                ),
                SettingsEditError::Widens => (
                    "cannot hide messaging's folder without changing what your Codex sandbox \
                     allows"
                        .to_owned(),
                    "if you have no sandbox settings, add --project. Otherwise select a \
                     permission profile with default_permissions in your own config.toml first.",
                ),
                SettingsEditError::ByHand(key) => (
                    format!("has a permission profile in which setup cannot write {key}"),
                    "add the path of messaging's folder to that table with the value \"deny\", \
                     and omit --hide-home.",
                ),
                SettingsEditError::Unfaithful => (
                    "cannot be edited without changing other content".to_owned(),
                    "add a table [mcp_servers.messaging] with command = \"messaging-mcp\" by hand.",
                ),
            };
            (path, what, next)
        }
    };
    (format!("{} {what}", display_path(&path)), next)
}
