//! Reads and raises the number of days for which Claude Code keeps conversations.
//! Spec: §11 "Answers"
//!
//! Nothing here lowers it, and no undo data is kept, because a lower number makes Claude Code delete conversations.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::plan::SetupError;
use super::{SettingsFileError, edit, files, get, read_or_empty, with_drop_ins};
use crate::settings::UserSettingsDirs;
use crate::table::Harness;

const SETTING: &str = "cleanupPeriodDays";
/// Claude Code's own number of days.
pub const DEFAULT_DAYS: u64 = 30;
/// The number of days that we offer.
pub const KEPT_DAYS: u64 = 365;
/// How deep a subagent's transcript lies below `projects`.
const MAX_DEPTH: usize = 6;

/// How long Claude Code keeps one account's conversations.
#[derive(Debug)]
pub struct ClaudeRetention {
    /// The person's `settings.json`.
    pub file: PathBuf,
    /// What decides it.
    pub rule: RetentionRule,
    text: Option<String>,
}

/// What decides how long conversations are kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RetentionRule {
    /// The person has set nothing.
    Default,
    /// The person has set this many days.
    Days(u64),
    /// The person's setting is no number, so a change might lower what they meant.
    Invalid,
    /// An administrator's file has the setting, and overrides the person's.
    Managed(PathBuf),
}

impl ClaudeRetention {
    /// Errors: the person's settings cannot be read or parsed.
    pub fn read(places: &UserSettingsDirs) -> Result<Self, SetupError> {
        let row = Harness::ClaudeCode.row();
        let file = (row.folder)(places).join("settings.json");
        let text = files::read(&file).map_err(|problem| SetupError::File(file.clone(), problem))?;
        let value = edit::get(text.as_deref().unwrap_or_default(), &[SETTING]);
        let value = value.map_err(|problem| SetupError::Text(file.clone(), problem))?;

        let mut managed_files =
            row.managed.into_iter().flat_map(|managed| with_drop_ins(&managed.path(places)));
        let rule = match (
            managed_files.find(|path| !get(&read_or_empty(path), &[SETTING]).is_null()),
            value,
        ) {
            (Some(path), _) => RetentionRule::Managed(path),
            (None, None | Some(Value::Null)) => RetentionRule::Default,
            (None, Some(value)) => {
                whole_days(&value).map_or(RetentionRule::Invalid, RetentionRule::Days)
            }
        };
        Ok(Self { file, rule, text })
    }

    /// Returns the number of days, if it is the person's to raise and less than a year.
    #[must_use]
    pub const fn short_period(&self) -> Option<u64> {
        match self.rule {
            RetentionRule::Default => Some(DEFAULT_DAYS),
            RetentionRule::Days(days) if days < KEPT_DAYS => Some(days),
            _ => None,
        }
    }

    /// Returns the size of the saved conversations.
    #[must_use]
    pub fn saved_bytes(&self) -> u64 {
        transcript_bytes(&self.file.with_file_name("projects"), 0)
    }

    /// Sets a year, if the period is short.
    pub fn extend(&self) -> Result<(), SetupError> {
        if self.short_period().is_none() {
            return Ok(());
        }
        let file_error = |problem| SetupError::File(self.file.clone(), problem);
        if files::is_read_only(&self.file) {
            return Err(file_error(SettingsFileError::Locked));
        }

        let text =
            edit::set(self.text.as_deref().unwrap_or_default(), &[SETTING], &KEPT_DAYS.into());
        let text = text.map_err(|problem| SetupError::Text(self.file.clone(), problem))?;
        files::replace_if_unchanged(&self.file, self.text.as_deref(), Some(&text))
            .map(drop)
            .map_err(file_error)
    }
}

/// Also reads a number such as `1e5` or `90.0`.
fn whole_days(value: &Value) -> Option<u64> {
    let days = value.as_f64().filter(|days| *days >= 0.0)?;
    Some(format!("{:.0}", days.floor()).parse().unwrap_or(u64::MAX))
}

fn transcript_bytes(folder: &Path, depth: usize) -> u64 {
    let size = |entry: fs::DirEntry| match entry.metadata() {
        Ok(found) if found.is_dir() && depth < MAX_DEPTH => {
            transcript_bytes(&entry.path(), depth + 1)
        }
        Ok(found) if entry.path().extension().is_some_and(|end| end == "jsonl") => found.len(),
        _ => 0,
    };
    fs::read_dir(folder).into_iter().flatten().flatten().map(size).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_period_is_never_lowered_and_nothing_else_changes() {
        let shorter = ["0", "1", "30", "90.0", "364", "null"].map(|value| (value, true));
        let kept = ["365", "366", "1e5", "36500.5", "1e300", "\"99999\"", "-1", "true", "[]"]
            .map(|value| (value, false));
        for (value, is_raised) in shorter.into_iter().chain(kept) {
            for (start, end) in [("", "\n"), ("\u{feff}", "\r\n")] {
                let home = tempfile::tempdir().unwrap();
                let places = UserSettingsDirs {
                    user: home.path().to_owned(),
                    config: home.path().join(".config"),
                    moved: std::collections::BTreeMap::new(),
                    mac: false,
                    roaming: None,
                };
                let text = |value| {
                    format!(
                        "{start}{{{end}  \"model\": \"m\",{end}  \"{SETTING}\": {value}{end}}}{end}"
                    )
                };
                let file = home.path().join(".claude/settings.json");
                files::replace_if_unchanged(&file, None, Some(&text(value))).unwrap();

                ClaudeRetention::read(&places).unwrap().extend().unwrap();
                assert_eq!(
                    fs::read_to_string(&file).unwrap(),
                    text(if is_raised { "365" } else { value })
                );
            }
        }
    }
}
