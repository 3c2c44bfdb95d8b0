//! Operator configuration for a directory, and the reasons why startup can fail.
//! Spec: §15.10 "The realm", "Restores", §7

use messaging_core::keys::SigningKey;
use messaging_core::time::Ms;
use messaging_store::StoreError;

/// A directory's startup configuration.
#[derive(Clone, Debug)]
pub struct DirectoryConfig {
    /// The URL that clients connect to, as `/.well-known/messaging.json` shows it. Its origin is
    /// the relay's.
    pub url: String,
    /// The account service, exactly as its tokens write `iss`.
    pub issuer: String,
    /// The `aud` value of the account service's tokens.
    pub resource: String,
    /// The email domains whose verified addresses form an organisation.
    pub org_domains: Vec<String>,
    /// The key that signs tree heads from now on.
    pub epoch_key: SigningKey,
    /// The key that signed the last tree head, if it differs from the current key.
    pub previous_epoch_key: Option<SigningKey>,
    /// The keys that authenticate the relay to the account service; the first one is used. Empty if
    /// the deletion feed is off.
    pub service_keys: Vec<ServiceKey>,
    /// Whether to poll the account service's feed of deleted accounts.
    pub deletion_feed: bool,
}

/// A key that authenticates the relay to the account service.
#[derive(Clone, Debug)]
pub struct ServiceKey {
    /// Its name in the key set.
    pub kid: String,
    /// The key.
    pub key: SigningKey,
}

/// Why a directory did not start. The database is unchanged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DirectoryStartError {
    /// The database could not be read, or a new directory's first tree head could not be written.
    #[error("{0}")]
    Store(StoreError),
    /// The database belongs to a directory with another origin, issuer, resource or first key. The
    /// value names the one that differs.
    #[error("the database belongs to a directory with a different {0}")]
    OtherRealm(&'static str),
    /// The stored rows do not match the last tree head.
    #[error("the database does not match its own latest tree head")]
    Disagrees,
    /// Another key signed the last tree head, and that key was not given as the previous one.
    #[error("the latest tree head was signed by a different epoch key")]
    EpochKey,
    /// The epoch key was used earlier and has since been replaced.
    #[error("this epoch key has already been replaced")]
    UsedKey,
    /// The witness file belongs to another realm.
    #[error("the witness file belongs to another realm")]
    OtherWitness,
    /// The database was restored from a backup older than a published tree head.
    #[error("{}", match fork {
        false => format!("the database has {held} epochs, but {witnessed} were published"),
        true => format!("the database's {held} epochs differ from the published ones"),
    })]
    BehindWitness {
        /// Epochs in the store.
        held: u64,
        /// The size, in epochs, of the largest tree head in the witness file.
        witnessed: u64,
        /// When that head was signed.
        witnessed_at: Ms,
        /// The database has enough epochs, but they differ from the published ones.
        fork: bool,
    },
}

impl DirectoryStartError {
    /// Returns the name used in logs.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Store(error) => error.name(),
            Self::OtherRealm(record) => record,
            Self::Disagrees => "tree_head",
            Self::EpochKey => "epoch_key",
            Self::UsedKey => "used_epoch_key",
            Self::OtherWitness => "other_witness",
            Self::BehindWitness { .. } => "behind_witness",
        }
    }
}

impl From<StoreError> for DirectoryStartError {
    fn from(error: StoreError) -> Self {
        Self::Store(error)
    }
}
