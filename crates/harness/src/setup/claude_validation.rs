//! Finds out whether Claude Code rejects a settings file. One wrong value makes it ignore the whole file.
//! Spec: §11
//!
//! Its schema has hundreds of keys and changes with each version, so the installed program is asked.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use messaging_core::peer_text::one_line;
use messaging_runtime::command::{self, CommandInvocation};
use messaging_runtime::log::diagnostics::LogFailure as _;
use messaging_runtime::{files, program};
use serde::Deserialize;
use serde_json::{Value, json};

use super::retention::{SETTING, valid_days};
use super::trust::rejected_line;
use super::{get, read_or_empty};
use crate::settings::SettingsFileFormat;
use crate::table::Harness;
use crate::version::HarnessVersion;

/// The setting to which the copy gives a wrong value, so that Claude Code applies nothing of it.
/// The file may come with a repository, and name commands.
const INVALIDATED_SETTING: &str = "apiKeyHelper";
/// Makes Claude Code read requests from standard input, without hooks, servers or the keychain.
const ARGUMENTS: [&str; 6] = [
    "--print",
    "--bare",
    "--input-format=stream-json",
    "--output-format=stream-json",
    "--verbose",
    "--no-session-persistence",
];
const TIMEOUT: Duration = Duration::from_secs(10);
const OUTPUT_BYTES: u64 = 1 << 20;
const REASON_LENGTH: usize = 400;

/// A settings file that Claude Code ignores.
#[derive(Debug)]
pub struct RejectedClaudeSettings {
    /// The file.
    pub file: PathBuf,
    /// The first wrong line or setting, and what is wrong with it.
    pub reason: String,
}

/// An entry of `errors` in Claude Code's answer. A rule or a hook that it only skips has none.
#[derive(Deserialize)]
struct ClaudeSettingsError {
    file: PathBuf,
    path: String,
    message: String,
}

impl RejectedClaudeSettings {
    /// Checks a file. Without a Claude Code on `search_path` that answers, only the syntax and
    /// `cleanupPeriodDays` are checked.
    pub async fn find(file: &Path, search_path: Option<&OsStr>) -> Option<Self> {
        let text = read_or_empty(file);
        let settings = get(&text, &[]);
        settings.as_object()?;

        let reason = if let Some(line) = rejected_line(SettingsFileFormat::Claude, &text) {
            format!("line {line} has a comment or a trailing comma")
        } else if settings.get(SETTING).is_some_and(|days| valid_days(days).is_none()) {
            format!("{SETTING} is {}, but must be a whole number from 1", settings[SETTING])
        } else {
            let error = ask_claude_code(settings, search_path?).await?;
            format!("{}: {}", error.path, error.message)
        };
        Some(Self { file: file.to_owned(), reason: one_line(&reason, REASON_LENGTH) })
    }
}

/// Has Claude Code load a copy of the settings in an empty account. No model is asked.
async fn ask_claude_code(mut settings: Value, search_path: &OsStr) -> Option<ClaudeSettingsError> {
    let row = Harness::ClaudeCode.row();
    // A program that tells no version may be anything else of that name.
    HarnessVersion::installed(Harness::ClaudeCode, search_path).await?;
    let program = program::on_path(search_path, row.command)?;

    let original = settings.as_object_mut()?.insert(INVALIDATED_SETTING.to_owned(), json!(0));
    let was_valid = original.is_none_or(|value| value.is_string());
    let account = tempfile::tempdir().ok_or_log("create a temporary folder")?;
    let copy = files::real(account.path()).ok()?.join("settings.json");
    files::replace(&copy, settings.to_string().as_bytes()).ok_or_log("copy the settings")?;

    let mut variables = command::inherited(|name| std::env::var_os(name));
    variables.push((row.folder_variable?.into(), copy.parent()?.into()));
    variables.push(("CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC".into(), "1".into()));
    let argv: Vec<_> =
        [program.to_str()?].into_iter().chain(ARGUMENTS).map(str::to_owned).collect();
    let request = json!({"type": "control_request", "request_id": "1", "request": {"subtype": "get_settings"}});
    let invocation = CommandInvocation {
        argv: &argv,
        variables: &variables,
        folder: account.path(),
        input: &format!("{request}\n"),
        time: TIMEOUT,
        output_bytes: OUTPUT_BYTES,
        drains: false,
    };
    let output = invocation
        .run()
        .await
        .inspect_err(|cause| {
            tracing::debug!(event = "step.failed", step = "validate the settings", ?cause)
        })
        .ok()?;

    let errors = String::from_utf8_lossy(&output).lines().find_map(|line| {
        let answer: Value = serde_json::from_str(line).ok()?;
        answer.pointer("/response/response/errors")?.as_array().cloned()
    })?;
    errors
        .iter()
        .filter_map(|error| ClaudeSettingsError::deserialize(error).ok())
        .find(|error| error.file == copy && !(was_valid && error.path == INVALIDATED_SETTING))
}
