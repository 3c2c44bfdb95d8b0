//! The parts of a key directory outside the engine: flags, key files, requests to the account
//! service, and the witness file.
//! Spec: §15.10, §7
//!
//! The engine emits `RelayBackgroundJob`s. [`BackgroundJobRunner`] runs them and returns
//! each answer through the inbox:
//!
//! ```text
//! engine thread ─ job ─▶ runner ────┬─ egress: key documents, feed, wakes ─┐
//!      ▲                            ├─ witness: append, fsync              ├─ answer ─▶ inbox
//!      └────────────────────────────┴─ an epoch's hashing ─────────────────┘
//! ```

mod background_jobs;
mod egress;
pub(crate) mod flags;
mod key_file;
mod shared_witness;
mod witness;

pub use background_jobs::TwoThreadSplitter;
pub(crate) use background_jobs::{BackgroundJobResources, BackgroundJobRunner};
pub(crate) use flags::DirectoryFlags;
pub use flags::DirectorySettings;
pub use key_file::KeyFile;
pub(crate) use shared_witness::TreeHeadWitness;
pub use witness::WitnessError;
