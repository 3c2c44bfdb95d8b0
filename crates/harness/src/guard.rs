//! Guarded turns: for a sender without trust, an agent may read tracked files and answer.
//! Spec: §11 "Guarded turns"
//!
//! - [`state`] has the files that guard a conversation and its turns, and `periods` those for its commands.
//! - [`worker_result`] keeps a guarded turn out of a worker's result.
//! - [`outdated_server`] finds the MCP servers that cannot be relied on.
//! - [`release`] starts the guard before a tool or a command returns the sender's text.
//! - [`schedule`] keeps the person's work and the sender's in separate turns.
//! - `rules` judges each tool call, with `shell_rules`, `strict_line` and `reading_line` for commands.
//! - `unjudged` finds the calls that a harness answered before the hook saw them.
//! - `text` has what the model is told.

pub mod outdated_server;
pub(crate) mod periods;
mod reading_line;
pub mod release;
pub(crate) mod rules;
pub mod schedule;
mod shell_rules;
pub mod state;
mod strict_line;
#[cfg(test)]
#[cfg(unix)]
mod tests;
pub(crate) mod text;
pub(crate) mod unjudged;
pub mod worker_result;

/// What the model is told about a denied call, before the person's reason.
pub const DENIED: &str = "Your person denied this call.";
