//! The results of `worker.*`.
//! Spec: §11 "Workers"

use messaging_core::peer_text::PeerText;
use serde::{Deserialize, Serialize};

use crate::shapes::Worker;

/// One worker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct OneWorker {
    /// The worker.
    pub worker: Worker,
}

/// The result of `worker.spawn`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Spawned {
    /// The worker.
    pub worker: Worker,
    /// Whether an earlier call with the same idempotency key created it.
    pub repeated: bool,
}

/// The result of `worker.rest`. It is empty until the person has written.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default)]
#[non_exhaustive]
pub struct Rested {
    /// The new run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub worker: Option<Worker>,
    /// The person's message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prompt: Option<PeerText>,
}

/// Several workers, oldest first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Workers {
    /// The workers.
    pub workers: Vec<Worker>,
}

/// The result of `worker.wait`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct WaitedWorkers {
    /// The workers, ended or not.
    pub workers: Vec<Worker>,
    /// False if the wait timed out.
    pub done: bool,
}

/// Why `worker.awaitNews` returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "outcome", rename_all = "snake_case")]
pub enum WorkerNews {
    /// `news.list` has mail or a result from a worker.
    News,
    /// No worker is left to wait for.
    NoWorkers,
    /// The person sent a prompt.
    Prompt,
    /// The wait timed out.
    Timeout,
}
