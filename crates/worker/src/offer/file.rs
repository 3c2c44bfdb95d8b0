//! `offers.json` in the home: what each offer runs.
//! Spec: §11 "Offers"
//!
//! The daemon runs `messaging offer serve` while the file exists.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use messaging_core::ids::{MachineId, SessionName};
use messaging_core::time::Ms;
use messaging_ipc::scalars::SessionKey;
use messaging_ipc::shapes::WorkerScope;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use messaging_runtime::home_file::{self, HomeFileError};

const FILE: &str = "offers.json";

/// The whole file.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct OffersFile {
    /// The offers, by name.
    pub offers: BTreeMap<SessionName, OfferConfig>,
}

/// One offer. The daemon enforces its own copy of `from`, `agents` and `max`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct OfferConfig {
    /// The key of the offer's session.
    pub key: SessionKey,
    /// The harness's name.
    pub harness: String,
    /// Whether the harness runs as an agent of the Agent Client Protocol.
    #[serde(default)]
    pub acp: bool,
    /// More arguments for the harness.
    pub arguments: Vec<String>,
    /// Where the workers run.
    pub cwd: PathBuf,
    /// Whether each worker gets a worktree.
    pub worktree: bool,
    /// The workers' scope.
    pub scope: WorkerScope,
    /// A worker's time limit.
    pub limit_seconds: u64,
    /// The workers' `PATH`.
    pub path: String,
    /// The workers' umask. Without it, their files are private.
    #[serde(default)]
    pub umask: Option<u16>,
    /// The devices that may send tasks.
    pub from: Vec<OfferRequester>,
    /// Whether those devices' agents may send tasks.
    pub agents: bool,
    /// How many workers run at once.
    pub max: u64,
    /// When the person last gave it a task, if it does an agent's tasks in a copy. No device can use such an offer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copied_at: Option<Ms>,
    /// That agent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copied_agent: Option<SessionName>,
}

/// A device that may use an offer.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct OfferRequester {
    /// Its id.
    pub device: MachineId,
    /// `PERSON@LABEL`, for display only.
    pub name: String,
}

impl OfferConfig {
    /// Returns the offer for JSON output, without its key.
    pub fn to_public_json(&self, name: &SessionName) -> Map<String, Value> {
        let mut public_fields = json!(self).as_object().cloned().unwrap_or_default();
        public_fields.remove("key");
        public_fields.insert("name".to_owned(), json!(name));
        public_fields
    }
}

impl OffersFile {
    /// Reads the file. A missing file holds no offers.
    pub fn read(home: &Path) -> Result<Self, HomeFileError> {
        home_file::read(home, FILE)
    }

    /// Reads the offers that the person has added.
    pub fn read_added(home: &Path) -> Result<Self, HomeFileError> {
        let mut file = Self::read(home)?;
        file.offers.retain(|_, offer| offer.copied_at.is_none());
        Ok(file)
    }

    /// Changes the file under a lock, and deletes it with its last offer.
    pub fn change<T>(
        home: &Path,
        change: impl FnOnce(&mut BTreeMap<SessionName, OfferConfig>) -> T,
    ) -> Result<T, HomeFileError> {
        home_file::change(home, FILE, |file: &mut Self| change(&mut file.offers))
    }
}
