//! The runtime of the owner's thread, which serves the link and the engine's timer between two turns.
//!
//! Spec: §8.1

use std::io;

use tokio::runtime::{Builder, Runtime};

/// A runtime of one thread that waits for nothing when it is dropped: a name may still be resolving, and a daemon that never
/// ran is dropped inside another runtime.
pub(crate) struct Reactor(Option<Runtime>);

impl Reactor {
    /// Errors: the system gives no more files.
    pub(crate) fn new() -> io::Result<Self> {
        Ok(Self(Some(Builder::new_current_thread().enable_all().build()?)))
    }

    /// Runs `work` on this thread, and what it spawns until it ends.
    pub(crate) fn run(self, work: impl Future<Output = ()>) {
        if let Some(runtime) = &self.0 {
            runtime.block_on(work);
        }
    }
}

impl Drop for Reactor {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}
