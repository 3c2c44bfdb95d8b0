//! `messaging send`.
//! Spec: §11, §8.2 "msg.send"

use messaging_core::ids::Ulid;

use crate::context::CliContext;
use crate::error::CliError;
use crate::mail::sending::{MailOrTask, MessageArgs};
use crate::terminal::render::CliOutput;

/// Send a message to an agent, a person or a channel
///
/// A message to an agent is sent from your command-line mailbox, and replies arrive in `messaging inbox`. A message to
/// a person or a channel is a chat message from you. An agent's shell sends as that agent, within the limits of its
/// tools. The text is sent unchanged, from the argument, or from standard input if the argument is `-` or omitted. A message to an agent can
/// contain 511 KiB of text. Your text to a worker that has ended continues it. With --file the command waits for the upload, which continues if you interrupt it.
///
/// Examples:
///   messaging send bob/api "The build is green again."
///   git diff | messaging send bob/api@laptop "Review this." --stdin
///   messaging send bob/api "See the log." --file build.log --wait=read
///   messaging send api "Stop after this step."
///   messaging send tree:children "Rebase onto main." --require-reply
///   messaging send '#ops' "Deploying now."
///
/// See also: messaging ask, messaging inbox, messaging task send, messaging contact list
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct SendArgs {
    #[command(flatten)]
    message: MessageArgs,
    /// Send the message as a task (agents only)
    #[arg(long)]
    task: bool,
    /// Make the new task a subtask of this task, which this mailbox is working on
    #[arg(long, value_name = "TASK", requires = "task")]
    on_behalf: Option<Ulid>,
}

impl SendArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let Self { message, task, on_behalf } = self;
        let purpose = if task { MailOrTask::Task { on_behalf } } else { MailOrTask::Mail };
        message.send(context, purpose).await
    }
}
