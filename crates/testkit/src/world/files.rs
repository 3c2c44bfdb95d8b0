//! A home's simulated files, with a disk's durability semantics.

use messaging_daemon_engine::SaveToken;
use messaging_daemon_engine::config::DaemonConfig;
use messaging_daemon_engine::identity::IdentityFile;
use messaging_daemon_engine::pairing::PairingFile;
use serde_json::{Map, Value};

/// How the next write of a file fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileFault {
    /// Nothing is written.
    Lost,
    /// The write succeeds but is reported as failed.
    AppliedButReportedLost,
}

/// `identity.json`, `pairing.json` and `config.json`.
#[derive(Debug, Default)]
pub struct SimHomeFiles {
    identity: Option<Value>,
    pairing: Option<Value>,
    config: Map<String, Value>,
    /// The writes in progress, in order.
    pending: Vec<(SaveToken, SimFileWrite)>,
    /// How the next write fails.
    pub fault: Option<FileFault>,
}

/// The contents of a file write.
#[derive(Debug)]
pub(super) enum SimFileWrite {
    Identity(Value),
    Pairing(Option<Value>),
    Config(Map<String, Value>),
}

impl SimHomeFiles {
    /// The keys, when there are any.
    #[must_use]
    pub fn identity(&self) -> Option<IdentityFile> {
        self.identity.as_ref().and_then(|value| IdentityFile::read(value).ok())
    }

    /// Returns the keys that the device has prepared for joining a team, if any.
    #[must_use]
    pub fn pairing(&self) -> Option<PairingFile> {
        self.pairing.as_ref().and_then(|value| PairingFile::read(value).ok())
    }

    /// The configuration.
    #[must_use]
    pub fn config(&self) -> DaemonConfig {
        let value = Value::Object(self.config.clone());
        DaemonConfig::read(&value).map(|(config, _)| config).unwrap_or_default()
    }

    /// Copies the files as they are on disk, without pending writes.
    pub(super) fn copy(&self) -> Self {
        Self {
            identity: self.identity.clone(),
            pairing: self.pairing.clone(),
            config: self.config.clone(),
            pending: Vec::new(),
            fault: None,
        }
    }

    /// Replaces the home's keys with those of `from`, or deletes them.
    pub(super) fn set_identity(&mut self, from: Option<&Self>) {
        self.identity = from.and_then(|from| from.identity.clone());
    }

    /// Overwrites the given configuration keys.
    pub(super) fn configure(&mut self, change: &Value) {
        for (name, value) in change.as_object().into_iter().flatten() {
            self.config.insert(name.clone(), value.clone());
        }
    }

    pub(super) fn config_map(&self) -> &Map<String, Value> {
        &self.config
    }

    pub(super) fn queue_write(&mut self, token: SaveToken, write: SimFileWrite) {
        self.pending.push((token, write));
    }

    /// Completes the oldest write. Returns its token and whether it is reported as successful.
    pub(super) fn end_write(&mut self) -> Option<(SaveToken, bool)> {
        if self.pending.is_empty() {
            return None;
        }
        let (token, write) = self.pending.remove(0);
        match self.fault.take() {
            None => {
                self.apply(write);
                Some((token, true))
            }
            Some(FileFault::Lost) => Some((token, false)),
            Some(FileFault::AppliedButReportedLost) => {
                self.apply(write);
                Some((token, false))
            }
        }
    }

    /// Simulates a crash in which only the first `kept` pending writes reach the disk.
    pub(super) fn crash(&mut self, kept: usize) {
        for (index, (_, write)) in std::mem::take(&mut self.pending).into_iter().enumerate() {
            if index < kept {
                self.apply(write);
            }
        }
    }

    pub(super) fn pending(&self) -> usize {
        self.pending.len()
    }

    pub(super) fn apply(&mut self, write: SimFileWrite) {
        match write {
            SimFileWrite::Identity(value) => self.identity = Some(value),
            SimFileWrite::Pairing(value) => self.pairing = value,
            SimFileWrite::Config(config) => self.config = config,
        }
    }
}
