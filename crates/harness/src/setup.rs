//! Adds this program's settings to the files of coding harnesses, and removes them again.
//!
//! Spec: §11
//!
//! `jsonc`, `edit` and `toml` edit a text while preserving the rest. `formats` edits each file format,
//! and `hooks`, `options`, `hidden_home` and `generated` provide the content. `plan` computes the changes, `diff`
//! shows them, and `files` writes and undoes them. `installed`, `recorded_options`, `trust` and `managed` read a setup back for
//! `messaging doctor`.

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
mod recorded_options;
mod toml;
mod trust;

pub use edit::SettingsEditError;
pub use files::{SettingsBackup, SettingsFileError, sha256};
pub use formats::{DesiredSetup, SupportedSetupOptions};
pub use installed::InstalledHarnessSetup;
pub(crate) use managed::with_drop_ins;
pub use plan::{HarnessSetupPlan, SetupError, SetupFileAction, SetupFileChange};
pub use recorded_options::{RecordedSetupOptions, SetupEditedFiles};
pub use trust::HooksDisabledReason;
pub(crate) use trust::{get, text_of};

/// Returns the description of a file problem, worded to follow the file's name, and the next step.
pub const fn describe_file_error(
    problem: files::SettingsFileError,
) -> (&'static str, &'static str) {
    match problem {
        files::SettingsFileError::Unreadable => {
            ("cannot be read", "check its owner and permissions.")
        }
        files::SettingsFileError::NotText => {
            ("is not UTF-8 text", "save it as UTF-8 (not UTF-16), which the harness also needs.")
        }
        files::SettingsFileError::Unwritable => (
            "or its backup cannot be written",
            "check the permissions of its folder and of the home.",
        ),
        files::SettingsFileError::Changed => {
            ("keeps being changed by another program", "close the harness, then run this again.")
        }
        files::SettingsFileError::Dangling => {
            ("is a broken symbolic link", "create the link's target, or remove the link.")
        }
        files::SettingsFileError::Locked => {
            ("is read-only", "make it writable, or change the source that generates it.")
        }
    }
}
