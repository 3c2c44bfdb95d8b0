//! `messaging task send`.
//! Spec: §11, §6.1

use messaging_core::ids::Ulid;

use crate::context::CliContext;
use crate::error::CliError;
use crate::mail::sending::{MailOrTask, MessageArgs};
use crate::terminal::render::CliOutput;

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
pub(crate) struct TaskSendArgs {
    #[command(flatten)]
    message: MessageArgs,
    /// Make the new task a subtask of this task, which this mailbox is working on
    #[arg(long, value_name = "TASK")]
    on_behalf: Option<Ulid>,
}

impl TaskSendArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        self.message.send(context, MailOrTask::Task { on_behalf: self.on_behalf }).await
    }
}
