//! Has a read-only copy of an agent draft the answer to a colleague's question.
//!
//! This crate is internal. Programs should use `messaging-core`, `messaging-wire`, `messaging-ipc` and `messaging-client`.
//!
//! For example, Ada asks Bob's agent `shop` which port staging uses. A [`StorySearch`] finds the repository and the saved
//! conversations that her [`DraftQuestion`] is about. [`DraftPlan::prepare`] chooses the harness, and checks that it has
//! the provider that `shop` uses. Only after Bob has asked for a draft does [`DraftPlan::run`] start a model. The caller
//! gives the text to the daemon, which holds it until Bob has read it.
#![forbid(unsafe_code)]

mod error;
mod job;
mod plan;
mod provider;
mod question;
mod search;
#[cfg(test)]
#[cfg(unix)]
mod tests;

pub use error::DraftError;
pub use job::{DraftJob, RUNS_FOLDER, runs_folder};
pub use plan::{DraftEnvironment, DraftPlan};
pub use question::{DraftAgent, DraftQuestion};
pub use search::StorySearch;
