//! Reads and raises the number of days for which Claude Code keeps conversations.
//! Spec: §11 "Answers"
//!
//! Nothing here lowers it, and no undo data is kept, because a lower number makes Claude Code delete conversations.

use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead as _, BufReader, Read as _};
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::plan::SetupError;
use super::trust::rejected_line;
use super::{SettingsFileError, edit, files, get, read_or_empty, with_drop_ins};
use crate::settings::{SettingsFileFormat, SetupScope, UserSettingsDirs};
use crate::table::Harness;

pub(super) const SETTING: &str = "cleanupPeriodDays";
/// Claude Code's own number of days.
pub const DEFAULT_DAYS: u64 = 30;
/// The number of days that we offer.
pub const KEPT_DAYS: u64 = 365;
/// How deep a subagent's transcript lies below `projects`.
const MAX_DEPTH: usize = 6;
/// The highest number that Claude Code accepts, which is JavaScript's highest safe integer.
const MAX_DAYS: u64 = (1 << 53) - 1;
/// How much of a transcript is searched for its folder.
const TRANSCRIPT_START_BYTES: u64 = 1 << 20;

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
    /// Claude Code rejects the person's value, such as 0. A change might lower what they meant.
    Invalid,
    /// An administrator's file overrides the person's and every project's.
    Managed(RetentionOverride),
}

/// A period in a file that overrides the person's.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RetentionOverride {
    /// The period.
    pub days: u64,
    /// The settings file.
    pub file: PathBuf,
}

impl RetentionOverride {
    fn read(file: PathBuf) -> Option<Self> {
        let text = read_or_empty(&file);
        let days = valid_days(&get(&text, &[SETTING]))?;
        rejected_line(SettingsFileFormat::Claude, &text).is_none().then_some(Self { days, file })
    }

    /// Returns the period that applies while Claude Code runs in `folder`, if the project sets one.
    fn of_project(folder: &Path) -> Option<Self> {
        const LOCAL: &str = ".claude/settings.local.json";
        let repository = folder.ancestors().find(|above| above.join(".git").exists());
        let files = [folder.join(LOCAL), folder.join(".claude/settings.json")];
        repository.map(|top| top.join(LOCAL)).into_iter().chain(files).find_map(Self::read)
    }
}

impl ClaudeRetention {
    /// Errors: the person's settings cannot be read or parsed.
    pub fn read(places: &UserSettingsDirs) -> Result<Self, SetupError> {
        let row = Harness::ClaudeCode.row();
        let file = (row.folder)(places).join("settings.json");
        let text = files::read(&file).map_err(|problem| SetupError::File(file.clone(), problem))?;
        let value = edit::get(text.as_deref().unwrap_or_default(), &[SETTING]);
        let value = value.map_err(|problem| SetupError::Text(file.clone(), problem))?;

        let managed_files =
            row.managed.into_iter().flat_map(|managed| with_drop_ins(&managed.path(places)));
        let rule = match (managed_files.rev().find_map(RetentionOverride::read), value) {
            (Some(managed), _) => RetentionRule::Managed(managed),
            (None, None) => RetentionRule::Default,
            (None, Some(value)) => {
                valid_days(&value).map_or(RetentionRule::Invalid, RetentionRule::Days)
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

    /// Lists the projects' periods that are shorter than the person's, the shortest first. While
    /// Claude Code runs in such a project, it applies that period to the conversations of all projects.
    #[must_use]
    pub fn shorter_project_periods(
        &self,
        places: &UserSettingsDirs,
        here: &Path,
    ) -> BTreeSet<RetentionOverride> {
        let own_days = match self.rule {
            RetentionRule::Default | RetentionRule::Invalid => DEFAULT_DAYS,
            RetentionRule::Days(days) => days,
            RetentionRule::Managed(_) => return BTreeSet::new(),
        };

        let mut folders = BTreeSet::from([here.to_owned()]);
        // `.claude.json` lists the folders of windows, even once their transcripts are deleted.
        for target in (Harness::ClaudeCode.row().targets)(places, &SetupScope::User) {
            if let Value::Object(projects) = get(&read_or_empty(&target.path), &["projects"]) {
                folders.extend(projects.keys().map(PathBuf::from));
            }
        }
        // Only its transcript names the folder of a headless run.
        let transcript_folders = list_folder(&self.file.with_file_name("projects"));
        folders.extend(transcript_folders.filter_map(|folder| {
            list_folder(&folder.path()).find_map(|entry| working_folder(&entry.path()))
        }));

        let periods = folders.iter().filter_map(|folder| RetentionOverride::of_project(folder));
        periods.filter(|period| period.days < own_days).collect()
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

/// Returns a period that Claude Code accepts: a whole number from 1, also written as `1e5` or `90.0`.
pub(super) fn valid_days(value: &Value) -> Option<u64> {
    let days = value.as_f64()?.to_string().parse().ok()?;
    (1..=MAX_DAYS).contains(&days).then_some(days)
}

/// Returns the folder in which a conversation began.
fn working_folder(transcript: &Path) -> Option<PathBuf> {
    if transcript.extension()? != "jsonl" {
        return None;
    }
    let start = BufReader::new(fs::File::open(transcript).ok()?.take(TRANSCRIPT_START_BYTES));
    start.lines().map_while(Result::ok).find_map(|line| {
        serde_json::from_str::<Value>(&line).ok()?.get("cwd")?.as_str().map(PathBuf::from)
    })
}

fn list_folder(folder: &Path) -> impl Iterator<Item = fs::DirEntry> + use<> {
    fs::read_dir(folder).into_iter().flatten().flatten()
}

fn transcript_bytes(folder: &Path, depth: usize) -> u64 {
    let size = |entry: fs::DirEntry| match entry.metadata() {
        Ok(found) if found.is_dir() && depth < MAX_DEPTH => {
            transcript_bytes(&entry.path(), depth + 1)
        }
        Ok(found) if entry.path().extension().is_some_and(|end| end == "jsonl") => found.len(),
        _ => 0,
    };
    list_folder(folder).map(size).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_period_is_never_lowered_and_nothing_else_changes() {
        let shorter = ["1", "30", "90.0", "364"].map(|value| (value, true));
        let kept =
            ["365", "366", "1e5", "0", "null", "1.5", "1e300", "\"99999\"", "-1", "true", "[]"]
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
