//! What a key directory has outside the brain: its flags and key files, requests to the account service, the witness file.
//! Spec: §15.10, §7
//!
//! The brain sends [`Errand`](messaging_relay_engine::Errand)s and is answered through the inbox; [`Errands`] does them:
//!
//! ```text
//! owner thread ─ errand ─▶ Errands ─┬─ egress: key documents, feed, wakes ─┐
//!      ▲                            ├─ witness: append, fsync              ├─ answer ─▶ inbox
//!      └────────────────────────────┴─ an epoch's hashing ─────────────────┘
//! ```

mod egress;
mod errands;
pub(crate) mod flags;
mod key_file;
mod shared_witness;
mod witness;

pub use errands::TwoThreads;
pub(crate) use errands::{Errands, Outside};
pub(crate) use flags::DirectoryFlags;
pub use flags::DirectorySettings;
pub use key_file::KeyFile;
pub(crate) use shared_witness::Witness;
pub use witness::WitnessError;
