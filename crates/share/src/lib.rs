//! Answers a question in a new conversation that can only read one git commit.
//!
//! This crate is internal. Programs should use `messaging-core`, `messaging-wire`, `messaging-ipc` and `messaging-client`.
//!
//! The owner's command calls [`SharedFiles::select`] and [`RunnerSettings::capture`]. For each question, [`answer()`] runs the
//! harness, which starts [`serve_files`] as its only MCP server. `docs/reference/share-runner.md` lists the flags and limits.
//!
//! A run is no worker, because every view would have to hide its session, task and log. It ends with the daemon, and the
//! next daemon starts it again.
#![forbid(unsafe_code)]

mod answer;
mod claude_code;
mod codex;
mod commit;
mod credentials;
mod denied;
mod draft;
mod encoding;
mod environment;
mod error;
mod file_names;
mod harness;
mod prefilter;
mod process;
mod prompt;
mod selection;
mod server;
mod settings;
#[cfg(test)]
#[cfg(unix)]
mod tests;
mod text;

pub use answer::answer;
pub use denied::DeniedFiles;
pub use draft::{DraftSources, draft};
pub use error::ShareError;
pub use messaging_harness::table::ShareHarness;
pub use prompt::{Exchange, Question};
pub use selection::SharedFiles;
pub use server::serve_files;
pub use settings::RunnerSettings;

/// How many tool calls one question may take.
const MAX_CALLS: usize = 40;
