//! Offers: addresses at which each task starts a worker.
//! Spec: §11 "Offers"
//!
//! `file` stores what each offer runs. `serve` reads the daemon's state, `decide` turns that into
//! actions, and `result` sends a worker's work back. `resume` continues a finished worker, and
//! `expiry` removes its worktree. `start` starts a worker, and `copy` does that for a task that was sent to an agent.

mod copy;
mod decide;
mod expiry;
mod extension;
mod file;
mod result;
mod resume;
mod serve;
mod start;

pub use copy::{COPY_LIMIT_SECONDS, CopiedAgent, revise_result, start_copy};
pub use extension::{BASE_COMMIT, OMITTED_FILES, OfferArtifactMetadata, build_reply, first_task};
pub use file::{OfferConfig, OfferRequester, OffersFile};
pub use serve::run;
