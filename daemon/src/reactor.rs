//! The runtime of the owner's thread, which serves the link and the engine's timer between two turns.
//!
//! Spec: §8.1

use std::io;

use tokio::runtime::{Builder, Runtime};

/// A single-threaded runtime that does not block when dropped. That matters because a DNS lookup
/// may still be running, and because a daemon that never ran is dropped inside another runtime.
pub(crate) struct EngineThreadRuntime(Option<Runtime>);

impl EngineThreadRuntime {
    /// Errors: the process is out of file descriptors.
    pub(crate) fn new() -> io::Result<Self> {
        Ok(Self(Some(Builder::new_current_thread().enable_all().build()?)))
    }

    /// Runs `work` and the tasks that it spawns on this thread, until `work` completes.
    pub(crate) fn run(self, work: impl Future<Output = ()>) {
        if let Some(runtime) = &self.0 {
            runtime.block_on(work);
        }
    }
}

impl Drop for EngineThreadRuntime {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}
