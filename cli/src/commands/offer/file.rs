//! `offers.json` in the home: what each offer runs.
//! Spec: §11 "Offers"
//!
//! The daemon runs `messaging offer serve` while the file exists.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use messaging_core::ids::{MachineId, SessionName};
use messaging_core::input;
use messaging_ipc::scalars::SessionKey;
use messaging_ipc::shapes::WorkerScope;
use messaging_runtime::files;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::fault::Fault;

const FILE: &str = "offers.json";

/// The whole file.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Offers {
    pub(super) offers: BTreeMap<SessionName, Offer>,
}

/// One offer. The daemon enforces its own copy of `from`, `agents` and `max`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Offer {
    /// The key of the offer's session.
    pub(super) key: SessionKey,
    pub(super) harness: String,
    /// Whether the harness runs as an agent of the Agent Client Protocol.
    #[serde(default)]
    pub(super) acp: bool,
    pub(super) arguments: Vec<String>,
    pub(super) cwd: PathBuf,
    pub(super) worktree: bool,
    pub(super) scope: WorkerScope,
    pub(super) limit_seconds: u64,
    /// The workers' `PATH`.
    pub(super) path: String,
    pub(super) from: Vec<Requester>,
    pub(super) agents: bool,
    pub(super) max: u64,
}

/// A device that may use an offer.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Requester {
    pub(super) device: MachineId,
    /// `PERSON@LABEL`, for display only.
    pub(super) name: String,
}

impl Offer {
    /// Returns the offer for JSON output, without its key.
    pub(super) fn shown(&self, name: &SessionName) -> Map<String, Value> {
        let mut shown = json!(self).as_object().cloned().unwrap_or_default();
        shown.remove("key");
        shown.insert("name".to_owned(), json!(name));
        shown
    }
}

impl Offers {
    /// Reads the file. A missing file holds no offers.
    pub(super) fn read(home: &Path) -> Result<Self, Fault> {
        let bytes = match std::fs::read(home.join(FILE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Self::default()),
            read => read.map_err(|error| unusable(home, &error))?,
        };
        let text = input::text(&bytes).map_err(|_| unusable(home, &"it is not text"))?;
        // serde's own message could quote a key.
        serde_json::from_str(&text)
            .map_err(|error| unusable(home, &format!("line {} is invalid", error.line())))
    }

    /// Changes the file under a lock, and deletes it with its last offer.
    pub(super) fn change<T>(
        home: &Path,
        change: impl FnOnce(&mut BTreeMap<SessionName, Offer>) -> T,
    ) -> Result<T, Fault> {
        let locked =
            files::folder_lock(&home.join("run")).and_then(|file| file.lock().map(|()| file));
        let _lock = locked.map_err(|error| unusable(home, &error))?;
        let mut all = Self::read(home)?;
        let outcome = change(&mut all.offers);
        let path = home.join(FILE);
        let written = match all.offers.is_empty() {
            true if files::is_gone(&path) => Ok(()),
            true => std::fs::remove_file(path),
            false => files::replace(&path, format!("{:#}\n", json!(all)).as_bytes()),
        };
        written.map(|()| outcome).map_err(|error| unusable(home, &error))
    }
}

fn unusable(home: &Path, why: &dyn std::fmt::Display) -> Fault {
    Fault::local(
        format!("cannot use {}: {why}", home.join(FILE).display()),
        "repair the file, or delete it and add the offers again.",
    )
}
