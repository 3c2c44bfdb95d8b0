//! Collects the rules with which the person keeps files from Claude Code and from Codex.
//! Spec: §11 "Shares"
//!
//! A share and a draft read git's objects through our own tools, which no rule of a harness covers. So we apply the rules
//! of both harnesses ourselves. A project's files may be an agent's work, but a rule can only hide more.

use std::path::{Path, PathBuf};

use crate::settings::UserSettingsDirs;
use crate::table::{claude_code, codex};

/// A pattern in the syntax of `.gitignore`. It denies the files that it matches, and those below them.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
pub struct ReadDenial {
    /// The folder from which the pattern starts.
    pub folder: PathBuf,
    /// The pattern, without a leading slash.
    pub pattern: String,
}

impl ReadDenial {
    pub(crate) fn new(folder: &Path, pattern: &str) -> Self {
        Self { folder: folder.to_owned(), pattern: pattern.trim_matches('/').to_owned() }
    }

    /// Reads a pattern that is absolute, or starts in the home folder.
    pub(crate) fn outside_project(places: &UserSettingsDirs, pattern: &str) -> Option<Self> {
        if let Some(rest) =
            pattern.strip_prefix('~').filter(|rest| rest.is_empty() || rest.starts_with('/'))
        {
            return Some(Self::new(&places.user, rest));
        }
        let root = Path::new(pattern).ancestors().last().filter(|root| root.has_root())?;
        Some(Self::new(root, &pattern[root.as_os_str().len()..]))
    }
}

/// Lists the rules that would apply to a window in any of these folders.
#[must_use]
pub fn in_folders(places: &UserSettingsDirs, folders: &[PathBuf]) -> Vec<ReadDenial> {
    let mut denials = Vec::new();
    for folder in folders {
        denials.extend(claude_code::settings::read_denials(places, folder));
        denials.extend(codex::sandbox::read_denials(places, folder));
    }
    denials.sort();
    denials.dedup();
    denials
}
