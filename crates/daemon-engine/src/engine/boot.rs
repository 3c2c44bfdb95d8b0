//! The engine's startup parameters and errors.
//! Spec: §8.1

use messaging_store::StoreError;

use crate::config::{ComputerTeams, DaemonConfig};
use crate::events::ConfigKey;
use crate::identity::IdentityFile;
use crate::pairing::PairingFile;
use crate::process::restore::OfferKeys;
use crate::realm::host::SupervisingHost;
use crate::turn::input::ProcessId;

/// The values that the daemon's I/O layer passes to the engine at startup.
pub struct EngineStartParams {
    /// The configuration.
    pub config: DaemonConfig,
    /// The table that gives folders to the person's teams.
    pub teams: ComputerTeams,
    /// Configuration keys that this version does not know.
    pub unknown_keys: Vec<ConfigKey>,
    /// The private keys, if `identity.json` exists.
    pub identity: Option<IdentityFile>,
    /// Keys that await admission to the team, if `pairing.json` exists.
    pub pairing: Option<PairingFile>,
    /// The offers in `offers.json`, or `None` if that file is unreadable.
    pub offers: Option<OfferKeys>,
    /// The paths of the [`crate::FEATURE_FILES`] that the home has.
    pub feature_files: Vec<&'static str>,
    /// Tells whether a process still runs.
    pub is_running: fn(ProcessId) -> bool,
    /// The host that runs the daemon on the person's behalf, if any.
    pub host: Option<SupervisingHost>,
    /// The process id.
    pub pid: u32,
    /// The program's version.
    pub version: &'static str,
}

/// Why the engine does not start. Nothing was changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EngineStartError {
    /// The store cannot be read, or holds a roster that does not verify.
    #[error("{0}")]
    Store(StoreError),
    /// The keys in `identity.json` belong to a different device than the database does.
    #[error("the keys in identity.json belong to a different device than the database")]
    OtherMachine,
    /// The key directory in `config.json` differs from the database's realm.
    #[error("the realm in config.json differs from the database's")]
    OtherRealm,
}

impl From<StoreError> for EngineStartError {
    fn from(error: StoreError) -> Self {
        Self::Store(error)
    }
}
