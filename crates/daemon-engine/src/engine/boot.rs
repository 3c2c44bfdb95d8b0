//! The values with which the engine starts, and the reasons why it does not.
//! Spec: §8.1

use messaging_store::StoreError;

use crate::config::Config;
use crate::events::ConfigKey;
use crate::identity::IdentityFile;
use crate::pairing::PairingFile;
use crate::realm::host::Host;

/// The values with which the shell starts the engine.
pub struct Boot {
    /// The configuration.
    pub config: Config,
    /// Keys of the configuration that this release does not know.
    pub unknown_keys: Vec<ConfigKey>,
    /// The private keys, when `identity.json` is there.
    pub identity: Option<IdentityFile>,
    /// Keys that wait for a place, when `pairing.json` is there.
    pub pairing: Option<PairingFile>,
    /// The host that runs the daemon in the person's place, when one does.
    pub host: Option<Host>,
    /// This process.
    pub pid: u32,
    /// This release.
    pub version: &'static str,
}

/// Why the engine does not start. Nothing was changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StartError {
    /// The store cannot be read, or holds a roster that does not verify.
    Store(StoreError),
    /// `identity.json` holds the keys of another machine than the store's.
    OtherMachine,
    /// `config.json` names another key directory than the store's realm.
    OtherRealm,
}

impl std::fmt::Display for StartError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Store(error) => error.fmt(f),
            Self::OtherMachine => f.write_str(
                "the keys in identity.json belong to a different device than the database",
            ),
            Self::OtherRealm => f.write_str("the realm in config.json differs from the database's"),
        }
    }
}

impl std::error::Error for StartError {}

impl From<StoreError> for StartError {
    fn from(error: StoreError) -> Self {
        Self::Store(error)
    }
}
