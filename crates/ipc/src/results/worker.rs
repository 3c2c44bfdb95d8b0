//! The results of `worker.*`.
//! Spec: §11 "Workers"

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::shapes::Worker;

/// One worker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct OneWorker {
    /// The worker.
    pub worker: Worker,
}

/// The result of `worker.spawn`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Spawned {
    /// The worker.
    pub worker: Worker,
    /// Whether an earlier call with the same idempotency key created it.
    pub repeated: bool,
}

/// Several workers, oldest first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Workers {
    /// The workers.
    pub workers: Vec<Worker>,
}

/// The result of `worker.wait`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct WaitedWorkers {
    /// The workers, ended or not.
    pub workers: Vec<Worker>,
    /// False if the wait timed out.
    pub done: bool,
}

/// Why `worker.awaitNews` returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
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
