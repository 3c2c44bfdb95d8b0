//! `messaging task send`.
//! Spec: §11, §6.1

use messaging_core::ids::Ulid;

use crate::commands::send::{Letter, Purpose};
use crate::context::Context;
use crate::fault::Fault;
use crate::render::Report;

/// Give an agent a task
///
/// Works like `messaging send --task`, and prints the task id. Use `messaging task wait` to get the agent's result
/// or question.
///
/// Examples:
///   messaging task send bob/api "Find out why the build is red."
///   messaging task send bob/api - --file trace.log < task.md
///
/// See also: messaging task show, messaging task reply, messaging task cancel
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Send {
    #[command(flatten)]
    letter: Letter,
    /// Make the new task a subtask of this task, which this mailbox is working on
    #[arg(long, value_name = "TASK")]
    on_behalf: Option<Ulid>,
}

impl Send {
    pub(super) async fn run(self, context: &Context) -> Result<Report, Fault> {
        self.letter.send(context, Purpose::Task { on_behalf: self.on_behalf }).await
    }
}
