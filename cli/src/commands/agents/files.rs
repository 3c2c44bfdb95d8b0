//! `messaging agents files`.
//! Spec: §11 "Collisions"

use std::time::Duration;

use clap_complete::ArgValueCompleter;
use messaging_core::code::Code;
use messaging_core::ids::SessionName;
use messaging_core::peer_text::PeerText;
use messaging_core::time::Ms;
use messaging_harness::collision::EditCollisionInspector;
use messaging_ipc::call;
use messaging_ipc::methods::activity::ListEdits;
use serde::Serialize;

use crate::context::CliContext;
use crate::error::CliError;
use crate::help::complete;
use crate::terminal::render::{CliOutput, OutputTable, TableCell, format_past_time};

/// List the files in which your running agents have uncommitted work
///
/// Only edits by a harness's editing tools in a git repository are listed, newest first.
///
/// Examples:
///   messaging agents files
///   messaging agents files api --json
///
/// See also: messaging agents peek, messaging config get collisions
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct AgentsFilesArgs {
    /// Only this agent or worker
    #[arg(value_name = "NAME", add = ArgValueCompleter::new(complete::own_agents))]
    agent: Option<SessionName>,
}

#[derive(Serialize)]
struct AgentFilesOutput {
    files: Vec<AgentEditedFile>,
}

#[derive(Serialize)]
struct AgentEditedFile {
    agent: SessionName,
    path: PeerText,
    worktree: PeerText,
    at: Ms,
}

impl AgentsFilesArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        let edits_result = link.call::<call::AgentsFiles>(&ListEdits { agent: self.agent }).await;
        let mut edits = edits_result
            .map_err(|fault| fault.with_remedy_for_code(Code::NotFound, "see `messaging agents`."))?
            .edits;
        EditCollisionInspector::with_timeout(Duration::from_secs(10))
            .retain_uncommitted(&mut edits);
        let files: Vec<_> = edits
            .into_iter()
            .map(|edit| AgentEditedFile {
                agent: edit.agent,
                path: edit.file.path.into_string().into(),
                worktree: edit.file.worktree.into_string().into(),
                at: edit.at,
            })
            .collect();
        let mut table =
            OutputTable::new(&["AGENT", "EDITED"], "No running agent has uncommitted edits.");
        for file in &files {
            table.add_row([
                TableCell::id(&file.agent),
                TableCell::new(format_past_time(&context.screen, file.at)),
            ]);
        }
        table.add_optional_column("FILE", files.iter().map(|file| Some(&file.path)));
        table.add_optional_column("WORKTREE", files.iter().map(|file| Some(&file.worktree)));
        Ok(CliOutput::of(&AgentFilesOutput { files }, table.render(&context.screen)))
    }
}
