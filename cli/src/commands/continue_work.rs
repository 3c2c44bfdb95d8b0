//! `messaging continue`.
//! Spec: §11 "Handoffs"

use std::ffi::OsString;

use messaging_harness::table::Harness;
use messaging_worker::WorkerHarness;

use crate::context::CliContext;
use crate::error::CliError;
use crate::handoff::receiving::{self, ContinueOptions};
use crate::handoff::waiting::ReceivedHandoff;
use crate::terminal::render::CliOutput;

/// Continue work that was handed over to you
///
/// Shows the handoff, and asks before anything runs. Then it puts the sender's commits and uncommitted changes into a new
/// worktree of your clone, and opens Claude Code or Codex there with the sender's conversation. No model is called
/// until you type. Your own checkout stays as it is.
///
/// `diff`, `check`, `merge`, `pr` and `discard` work on that worktree. To hand the work back, run `messaging handoff` in it.
///
/// Examples:
///   messaging continue
///   messaging continue ada --harness codex
///
/// See also: messaging handoff, messaging deny
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct ContinueArgs {
    /// The handoff's id, its last four or more characters, or its sender [default: you choose]
    #[arg(value_name = "ID")]
    id: Option<String>,
    /// The harness to continue with [default: the one that you last used in the clone]
    #[arg(long, value_name = "NAME", value_parser = parse_harness)]
    harness: Option<Harness>,
    /// Print the command that opens the harness, instead of running it
    #[arg(long)]
    no_open: bool,
    /// More arguments for the harness
    #[arg(last = true, value_name = "ARGUMENTS")]
    arguments: Vec<OsString>,
}

impl ContinueArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let Self { id, harness, no_open, arguments } = self;
        let Some(handoff) = ReceivedHandoff::choose(context, id.as_deref()).await? else {
            return Ok(CliOutput::declined());
        };
        receiving::run(context, &handoff, ContinueOptions { harness, no_open, arguments }).await
    }
}

fn parse_harness(name: &str) -> Result<Harness, String> {
    let preset = WorkerHarness::parse(&messaging_core::input::value(name).to_lowercase());
    preset
        .map(WorkerHarness::harness)
        .ok_or_else(|| format!("one of {}", WorkerHarness::names().join(", ")))
}
