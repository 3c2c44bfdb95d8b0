//! `shares.json` in the home: the repository, harness and key of each share.
//! Spec: §11 "Shares"
//!
//! An entry never changes, and the daemon knows it by its id. So a restored database cannot combine an old list of people with
//! new files.

use std::collections::BTreeMap;
use std::path::Path;

use messaging_core::ids::{SessionName, Ulid};
use messaging_core::random;
use messaging_harness::provider::own_variables;
use messaging_runtime::clock;
use messaging_runtime::entropy::SystemRandom;
use messaging_runtime::home_file::{self, HomeFileError};
use messaging_share::{RunnerSettings, ShareError, ShareHarness, SharedFiles};
use serde::{Deserialize, Serialize};

const FILE: &str = "shares.json";

/// The whole file.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct SharesFile {
    pub shares: BTreeMap<Ulid, ShareEntry>,
}

/// How questions are answered.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ShareEntry {
    /// The share's name. Versions before 0.8.0 also stored entries without one.
    pub name: Option<SessionName>,
    pub runner: RunnerSettings,
}

impl SharesFile {
    pub fn read(home: &Path) -> Result<Self, HomeFileError> {
        home_file::read(home, FILE)
    }

    /// Lists the shares' names. An unreadable file has none, and answers nothing.
    pub fn names(home: &Path) -> Vec<SessionName> {
        Self::read(home)
            .unwrap_or_default()
            .shares
            .into_values()
            .filter_map(|entry| entry.name)
            .collect()
    }

    /// Adds an entry, and returns its id.
    pub fn add(home: &Path, entry: ShareEntry) -> Result<Ulid, HomeFileError> {
        let id = Ulid::from_parts(clock::wall(), random::bytes(&mut SystemRandom));
        home_file::change(home, FILE, |file: &mut Self| file.shares.insert(id, entry))?;
        Ok(id)
    }

    /// Deletes every entry, if there is any.
    pub fn clear(home: &Path) -> Result<(), HomeFileError> {
        if !Self::read(home)?.shares.is_empty() {
            home_file::change(home, FILE, |file: &mut Self| file.shares.clear())?;
        }
        Ok(())
    }

    /// Deletes the selected entries with their keys, and those without a name. Returns whether any was selected.
    pub fn remove(
        home: &Path,
        is_selected: impl Fn(Ulid, &ShareEntry) -> bool,
    ) -> Result<bool, HomeFileError> {
        home_file::change(home, FILE, |file: &mut Self| {
            file.shares.retain(|_, entry| entry.name.is_some());

            let count = file.shares.len();
            file.shares.retain(|id, entry| !is_selected(*id, entry));
            file.shares.len() < count
        })
    }
}

/// Finds the harness and its provider through this process's variables. Without a key, it uses the person's sign-in.
pub fn capture_runner(
    harness: ShareHarness,
    files: SharedFiles,
    model: Option<String>,
    key: Option<String>,
) -> Result<RunnerSettings, ShareError> {
    RunnerSettings::capture(harness, files, model, key, &own_variables())
}
