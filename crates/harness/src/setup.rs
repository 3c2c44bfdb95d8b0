//! Adds this program's settings to the files of coding harnesses, and removes them again.
//!
//! Spec: §11
//!
//! `jsonc`, `edit` and `toml` edit a text while preserving the rest. `formats` edits each file format,
//! and `hooks`, `options`, `hidden_home` and `generated` provide the content. `plan` computes the changes, `diff`
//! shows them, and `files` writes and undoes them. `installed`, `recorded_options`, `trust`, `managed`, `qwen_trust` and
//! `claude_validation` read a setup back for `messaging doctor`.

mod accounts;
mod claude_validation;
mod diff;
pub mod edit;
mod files;
mod formats;
mod generated;
pub mod hidden_home;
mod hooks;
mod installed;
pub(crate) mod jsonc;
mod managed;
mod options;
mod plan;
mod qwen_trust;
mod recorded_options;
pub mod retention;
mod toml;
mod trust;

pub use accounts::OtherAccount;
pub use claude_validation::RejectedClaudeSettings;
pub use edit::SettingsEditError;
pub use files::{SettingsBackup, SettingsFileError, sha256};
pub use formats::{DesiredSetup, SupportedSetupOptions};
pub use installed::InstalledHarnessSetup;
pub(crate) use managed::with_drop_ins;
pub use plan::{HarnessSetupPlan, SetupError, SetupFileAction, SetupFileChange};
pub use recorded_options::{RecordedSetupOptions, SetupEditedFiles};
pub use trust::{HooksDisabledReason, ProjectSetupPart};
pub(crate) use trust::{get, read_or_empty};

/// Returns the description of a file problem, and the next step.
pub fn describe_file_error(file: &str, problem: &SettingsFileError) -> (String, &'static str) {
    let (description, next) = match problem {
        SettingsFileError::Io(error) => return (error.to_string(), error.remedy()),
        SettingsFileError::NotRegular => {
            ("is not a regular file", "move it away, then run this again.")
        }
        SettingsFileError::TooLarge => {
            ("is larger than 64 MiB", "shorten it, then run this again.")
        }
        SettingsFileError::NotText => {
            ("is not UTF-8 text", "save it as UTF-8 (not UTF-16), which the harness also needs.")
        }
        SettingsFileError::Changed => {
            ("keeps being changed by another program", "close the harness, then run this again.")
        }
        SettingsFileError::Dangling => {
            ("is a broken symbolic link", "create the link's target, or remove the link.")
        }
        SettingsFileError::Locked => {
            ("is read-only", "make it writable, or change the source that generates it.")
        }
    };
    (format!("{file} {description}"), next)
}
