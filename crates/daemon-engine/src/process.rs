//! Layer 8: start, stop, periodic work, status and backups of the daemon process.
//!
//! Owns `lifecycle`, `timers`, `health_cache` and `snapshot`.

pub(crate) mod feature_files;
pub(crate) mod lifecycle;
mod listed_folders;
pub(crate) mod restore;
pub(crate) mod snapshot;
pub(crate) mod status;
pub(crate) mod timers;
pub(crate) mod upgrade;
