//! Makes a harness treat a worktree beside the checkout as it treats the checkout.
//! Spec: §11 "Workers"
//!
//! Distrust is passed on too, because the folder above a distrusted checkout may be trusted.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::{fs, io};

use messaging_runtime::files;
use serde_json::{Map, Value};

use crate::settings::UserSettingsDirs;
use crate::setup::jsonc;

/// What a harness would lose outside the checkout.
#[derive(Debug)]
pub struct SiblingWorktreeRules {
    /// The untracked files that it reads from the folders above its own.
    pub copies: &'static [&'static str],
    /// Passes on what the harness's own file says about the checkout, if it says anything.
    pub trust: fn(&SiblingWorktreeLaunch<'_>) -> io::Result<Option<FolderTrustOverride>>,
}

impl SiblingWorktreeRules {
    pub(super) const SAME: Self = Self { copies: &[], trust: |_| Ok(None) };
}

/// A worker that is about to start beside the checkout.
#[derive(Debug)]
pub struct SiblingWorktreeLaunch<'a> {
    /// Where the harnesses keep their settings.
    pub places: &'a UserSettingsDirs,
    /// The folder in the checkout that matches the worker's.
    pub from: PathBuf,
    /// The worker's folder.
    pub to: &'a Path,
    /// A folder for files that the harness must read, which is removed with the worktree.
    pub state: PathBuf,
}

/// How a harness is told whether to trust its folder.
#[derive(Debug)]
pub enum FolderTrustOverride {
    /// An argument before the caller's, which can override it.
    Argument(&'static str),
    /// An environment variable.
    Variable(&'static str, OsString),
}

/// Reads a file of rules by folder. A missing or broken file has none.
pub(super) fn read_trust_rules(file: &Path) -> Map<String, Value> {
    let text = fs::read_to_string(file).unwrap_or_default();
    match jsonc::parse(&text).ok().flatten().map(|root| root.value()) {
        Some(Value::Object(rules)) => rules,
        _ => Map::new(),
    }
}

/// Reads `trustedFolders.json` in a settings folder, or the file that a variable names.
pub(crate) fn trusted_folders(variable: &str, folder: &Path) -> Map<String, Value> {
    let path_override = std::env::var_os(variable).filter(|value| !value.is_empty());
    read_trust_rules(
        &path_override.map_or_else(|| folder.join("trustedFolders.json"), PathBuf::from),
    )
}

/// Whether the nearest rule above a folder trusts it. Distrust wins a tie.
pub(crate) fn is_trusted(rules: &Map<String, Value>, folder: &Path) -> Option<bool> {
    let matching_rules = rules.iter().filter_map(|(path, level)| {
        let path = Path::new(path);
        let (path, trusts) = match level.as_str() {
            Some("TRUST_PARENT") => (path.parent()?, true),
            Some("TRUST_FOLDER") => (path, true),
            Some("DO_NOT_TRUST") => (path, false),
            _ => (path, level.as_bool()?),
        };
        let real_path =
            files::real(path).ok().filter(|real| path.is_absolute() && folder.starts_with(real))?;
        Some((real_path.components().count(), !trusts))
    });
    matching_rules.max().map(|(_, distrusts)| !distrusts)
}
