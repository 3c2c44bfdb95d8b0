//! Why a relay did not start, and what to do about it.
//! Spec: §7

use std::io::ErrorKind;

use messaging_relay_engine::DirectoryStartError;
use messaging_runtime::log::{JsonLogger, LogSeverity};
use messaging_store::{StoreError, StoreOpenError};

use crate::config::RelayServerConfig;
use crate::directory::WitnessError;
use crate::tls::TlsError;

/// A startup error. Nothing keeps running, and the store is unchanged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RelayStartError {
    /// The address cannot be listened on.
    #[error("cannot listen: {0}")]
    Listen(ErrorKind),
    /// The metrics address cannot be listened on.
    #[error("cannot serve metrics: {0}")]
    Metrics(ErrorKind),
    /// The relay has no public origin, and is not on loopback.
    #[error("the relay has no public origin")]
    NoRelayId,
    /// Another relay is using the store.
    #[error("another relay is using the database")]
    InUse,
    /// The store did not open.
    #[error("{0}")]
    Store(StoreOpenError),
    /// The store's contents could not be read.
    #[error("cannot read the database: {0}")]
    Load(StoreError),
    /// A directory's witness could not be opened.
    #[error("{0}")]
    Witness(WitnessError),
    /// A directory's store, keys and witness disagree.
    #[error("{0}")]
    Directory(DirectoryStartError),
    /// A thread could not be spawned.
    #[error("cannot start a thread: {0}")]
    Thread(ErrorKind),
    /// The TLS certificate or its key cannot be used.
    #[error("{0}")]
    Tls(TlsError),
    /// The iroh endpoint's key or status file cannot be used.
    #[error("cannot use the file that ends in -iroh.key: {0}")]
    Endpoint(ErrorKind),
    /// The store for files cannot be used, for this reason.
    #[error("cannot store files: {0}")]
    Files(&'static str),
    /// No PostgreSQL session could be opened.
    #[error("{0}")]
    Postgres(messaging_postgres::PostgresError),
}

impl RelayStartError {
    /// Turns a listen error into the corresponding error for the metrics address.
    pub(crate) fn into_metrics_error(self) -> Self {
        match self {
            Self::Listen(kind) => Self::Metrics(kind),
            other => other,
        }
    }

    /// Whether a relay on PostgreSQL retries after this error, instead of refusing to start.
    pub(crate) fn is_temporary(self) -> bool {
        match self {
            Self::Postgres(error) => error.is_temporary(),
            Self::Store(StoreOpenError::Failed(_))
            | Self::Load(_)
            | Self::Directory(DirectoryStartError::Store(_)) => true,
            error => matches!(error, Self::Witness(WitnessError::Store(_))),
        }
    }

    /// Logs the error.
    pub(crate) fn log(self, log: &JsonLogger, config: &RelayServerConfig) {
        match self {
            Self::Store(StoreOpenError::Refused(refusal)) => {
                let db = config.db.display().to_string();
                let fields = [("db", db.into()), ("reason", refusal.name().into())];
                log.write(LogSeverity::Error, "relay.store_refused", &fields);
            }
            Self::Directory(DirectoryStartError::BehindWitness {
                held,
                witnessed,
                witnessed_at,
                fork,
            }) => {
                let fields = [
                    ("held", held.into()),
                    ("witnessed", witnessed.into()),
                    ("witnessedAt", witnessed_at.0.into()),
                    ("fork", fork.into()),
                ];
                log.write(LogSeverity::Error, "directory.behind_witness", &fields);
            }
            Self::Tls(error) => {
                if let Some(files) = &config.tls {
                    files.log(log, "tls.refused", error);
                }
            }
            error => {
                let fields = [
                    ("origin", "start".into()),
                    ("error", error.name().into()),
                    ("at", error.component().into()),
                ];
                log.write(LogSeverity::Error, "relay.fatal", &fields);
            }
        }
    }

    /// Returns the name of the component that failed, for logs.
    #[must_use]
    pub fn component(&self) -> &'static str {
        match self {
            Self::Listen(_) => "listen",
            Self::Metrics(_) => "metrics",
            Self::NoRelayId => "relay-id",
            Self::InUse | Self::Store(_) => "store",
            Self::Load(_) => "load",
            Self::Witness(_) => "witness",
            Self::Directory(_) => "directory",
            Self::Thread(_) => "thread",
            Self::Tls(_) => "tls",
            Self::Endpoint(_) => "iroh-key",
            Self::Files(_) => "files",
            Self::Postgres(_) => "postgres",
        }
    }

    /// The error's name, as logs show it.
    #[must_use]
    pub fn name(&self) -> String {
        match self {
            Self::Listen(kind)
            | Self::Metrics(kind)
            | Self::Endpoint(kind)
            | Self::Thread(kind) => kind.to_string(),
            Self::NoRelayId => "missing".to_owned(),
            Self::InUse => "in_use".to_owned(),
            Self::Store(StoreOpenError::Refused(refusal)) => refusal.name().to_owned(),
            Self::Store(StoreOpenError::Failed(error)) | Self::Load(error) => {
                error.name().to_owned()
            }
            Self::Witness(WitnessError::Io(kind)) => kind.to_string(),
            Self::Witness(WitnessError::Unreadable { .. }) => "unreadable".to_owned(),
            Self::Witness(WitnessError::Mixed { .. }) => "mixed_realms".to_owned(),
            Self::Directory(refused) => refused.name().to_owned(),
            Self::Tls(error) => error.name().to_owned(),
            Self::Files(why) | Self::Witness(WitnessError::Store(why)) => (*why).to_owned(),
            Self::Witness(WitnessError::Taken { .. }) => "taken".to_owned(),
            Self::Postgres(error) => error.name().to_owned(),
        }
    }

    /// Returns a suggested next step for the operator.
    #[must_use]
    pub fn remedy(&self) -> &'static str {
        match self {
            Self::Listen(ErrorKind::AddrInUse) => {
                "stop the program that listens there, or choose another address with --listen"
            }
            Self::Listen(ErrorKind::PermissionDenied) => {
                "choose a port of 1024 or above with --listen"
            }
            Self::Listen(_) => "give a local address with --listen",
            Self::Metrics(_) => "give a free local address with --metrics",
            Self::NoRelayId => "set the public origin with --relay-id, such as wss://relay.example",
            Self::InUse => "stop the other relay, or use another file with --db",
            Self::Store(StoreOpenError::Refused(_)) => {
                "move the file aside with its -wal and -shm files, or use another with --db"
            }
            Self::Store(StoreOpenError::Failed(_)) => {
                "check that the --db file and its folder are writable"
            }
            Self::Load(_) | Self::Directory(DirectoryStartError::Disagrees) => {
                "restore the --db file from a backup"
            }
            Self::Witness(WitnessError::Io(_)) => {
                "check that the --sth-witness file and its folder are writable"
            }
            Self::Witness(WitnessError::Store(_)) => "check --sth-witness and its storage",
            Self::Witness(WitnessError::Taken { .. }) => "restore a newer backup of the database",
            Self::Witness(_) => "restore the --sth-witness file from a backup",
            Self::Directory(DirectoryStartError::Store(_)) => {
                "check that the --db file and its folder are writable"
            }
            Self::Directory(DirectoryStartError::OtherRealm(_)) => {
                "start with the same --relay-id, --issuer and --resource as before, or use another file with --db"
            }
            Self::Directory(DirectoryStartError::UsedKey) => {
                "give the newest epoch key, or a new one from `messaging-relay keygen`"
            }
            Self::Directory(DirectoryStartError::EpochKey) => {
                "give the previous epoch key with --previous-epoch-key"
            }
            Self::Directory(DirectoryStartError::OtherWitness) => {
                "give this directory's own file with --sth-witness"
            }
            Self::Directory(DirectoryStartError::BehindWitness { .. }) => {
                "restore a newer backup of the database; otherwise every client would see a fork"
            }
            Self::Thread(_) => "raise this user's thread limit",
            Self::Tls(error) => error.remedy(),
            Self::Files(_) => "check --files",
            Self::Endpoint(_) => {
                "check that the folder of --db is writable, or restore the key from a backup; deleting it changes the route"
            }
            Self::Postgres(error) => error.remedy(),
        }
    }
}
