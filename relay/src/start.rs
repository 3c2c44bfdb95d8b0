//! Why a relay did not start, and what to do about it.
//! Spec: §7

use std::fmt;
use std::io::ErrorKind;

use messaging_relay_engine::DirectoryRefused;
use messaging_store::{OpenError, StoreError};

use crate::directory::WitnessError;
use crate::tls::TlsError;

/// A start that was refused. Nothing keeps running, and the store is as it was.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StartError {
    /// The address cannot be listened on.
    Listen(ErrorKind),
    /// The address of the metrics cannot be listened on.
    Metrics(ErrorKind),
    /// The relay has no public origin, and is not on loopback.
    NoRelayId,
    /// Another relay serves the store.
    InUse,
    /// The store did not open.
    Store(OpenError),
    /// What the store holds could not be read.
    Load(StoreError),
    /// The witness file of a directory does not open.
    Witness(WitnessError),
    /// The directory does not stand: its store, its keys and its witness do not agree.
    Directory(DirectoryRefused),
    /// The system gave no thread.
    Thread(ErrorKind),
    /// The TLS certificate or its key cannot be used.
    Tls(TlsError),
}

impl StartError {
    /// The same failure, where the metrics are served.
    pub(crate) fn of_metrics(self) -> Self {
        match self {
            Self::Listen(kind) => Self::Metrics(kind),
            other => other,
        }
    }

    /// What failed, as logs show it.
    #[must_use]
    pub fn place(&self) -> &'static str {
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
        }
    }

    /// The error's name, as logs show it.
    #[must_use]
    pub fn name(&self) -> String {
        match self {
            Self::Listen(kind) | Self::Metrics(kind) | Self::Thread(kind) => kind.to_string(),
            Self::NoRelayId => "missing".to_owned(),
            Self::InUse => "in_use".to_owned(),
            Self::Store(OpenError::Refused(refusal)) => refusal.name().to_owned(),
            Self::Store(OpenError::Failed(error)) | Self::Load(error) => error.name().to_owned(),
            Self::Witness(WitnessError::Io(kind)) => kind.to_string(),
            Self::Witness(WitnessError::Unreadable { .. }) => "unreadable".to_owned(),
            Self::Witness(WitnessError::Mixed { .. }) => "mixed_realms".to_owned(),
            Self::Directory(refused) => refused.name().to_owned(),
            Self::Tls(error) => error.name().to_owned(),
        }
    }

    /// What a person can do next.
    #[must_use]
    pub fn next(&self) -> &'static str {
        match self {
            Self::Listen(ErrorKind::AddrInUse) => {
                "stop the program that listens there, or choose another address with --listen"
            }
            Self::Listen(ErrorKind::PermissionDenied) => {
                "choose a port of 1024 or above with --listen"
            }
            Self::Listen(_) => "give an address of this machine with --listen",
            Self::Metrics(_) => "give a free address of this machine with --metrics",
            Self::NoRelayId => {
                "name the public origin with --relay-id, such as wss://relay.example"
            }
            Self::InUse => "stop the relay that has it, or name another file with --db",
            Self::Store(OpenError::Refused(_)) => {
                "move the file, with its -wal and -shm, aside, or name another with --db"
            }
            Self::Store(OpenError::Failed(_)) => {
                "check that the file of --db and its folder can be written"
            }
            Self::Load(_) | Self::Directory(DirectoryRefused::Disagrees) => {
                "restore the file of --db from a copy"
            }
            Self::Witness(WitnessError::Io(_)) => {
                "check that the file of --sth-witness and its folder can be written"
            }
            Self::Witness(_) => "restore the file of --sth-witness from a copy",
            Self::Directory(DirectoryRefused::Store(_)) => {
                "check that the file of --db and its folder can be written"
            }
            Self::Directory(DirectoryRefused::OtherRealm(_)) => {
                "start it as before, with the same --relay-id, --issuer and --resource, or name another file with --db"
            }
            Self::Directory(DirectoryRefused::UsedKey) => {
                "give the newest epoch key, or a new one of `messaging-relay keygen`"
            }
            Self::Directory(DirectoryRefused::EpochKey) => {
                "give the epoch key before with --previous-epoch-key"
            }
            Self::Directory(DirectoryRefused::OtherWitness) => {
                "name this directory's own file with --sth-witness"
            }
            Self::Directory(DirectoryRefused::BehindWitness { .. }) => {
                "restore a newer copy of the database; without one every client would see a fork"
            }
            Self::Thread(_) => "allow this user more threads",
            Self::Tls(error) => error.next(),
        }
    }
}

impl fmt::Display for StartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Listen(kind) => write!(f, "cannot listen: {kind}"),
            Self::Metrics(kind) => write!(f, "cannot serve metrics: {kind}"),
            Self::NoRelayId => f.write_str("the relay has no public origin"),
            Self::InUse => f.write_str("another relay has the database"),
            Self::Store(error) => error.fmt(f),
            Self::Load(error) => write!(f, "cannot read the store: {error}"),
            Self::Witness(error) => error.fmt(f),
            Self::Directory(refused) => refused.fmt(f),
            Self::Thread(kind) => write!(f, "cannot start a thread: {kind}"),
            Self::Tls(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for StartError {}
