//! `messaging agents files`.
//! Spec: §11 "Collisions"

use std::time::Duration;

use clap_complete::ArgValueCompleter;
use messaging_core::code::Code;
use messaging_core::ids::SessionName;
use messaging_core::peer_text::PeerText;
use messaging_core::time::Ms;
use messaging_harness::collision::Inspector;
use messaging_ipc::latest::call;
use messaging_ipc::params::activity::ListEdits;
use serde::Serialize;

use crate::complete;
use crate::context::Context;
use crate::fault::Fault;
use crate::render::{Cell, Report, Table, when};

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
pub(crate) struct Files {
    /// Only this agent or worker
    #[arg(value_name = "NAME", add = ArgValueCompleter::new(complete::own_agents))]
    agent: Option<SessionName>,
}

#[derive(Serialize)]
struct Listed {
    files: Vec<File>,
}

#[derive(Serialize)]
struct File {
    agent: SessionName,
    path: PeerText,
    worktree: PeerText,
    at: Ms,
}

impl Files {
    pub(super) async fn run(self, context: &Context) -> Result<Report, Fault> {
        let link = context.connect().await?;
        let found = link.call::<call::AgentsFiles>(&ListEdits { agent: self.agent }).await;
        let mut edits =
            found.map_err(|fault| fault.next_if(Code::NotFound, "see `messaging agents`."))?.edits;
        Inspector::within(Duration::from_secs(10)).retain_uncommitted(&mut edits);
        let files = Vec::from_iter(edits.into_iter().map(|edit| File {
            agent: edit.agent,
            path: edit.file.path.into_string().into(),
            worktree: edit.file.worktree.into_string().into(),
            at: edit.at,
        }));
        let mut table = Table::new(&["AGENT", "EDITED"], "No running agent has uncommitted edits.");
        for file in &files {
            table.row([Cell::id(&file.agent), Cell::new(when(&context.screen, file.at))]);
        }
        table.column("FILE", files.iter().map(|file| Some(&file.path)));
        table.column("WORKTREE", files.iter().map(|file| Some(&file.worktree)));
        Ok(Report::of(&Listed { files }, table.render(&context.screen)))
    }
}
