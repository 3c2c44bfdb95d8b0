//! `messaging task`.
//! Spec: §11

mod apply;
mod cancel;
mod list;
mod reply;
mod send;
mod show;
mod wait;

use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::CliOutput;

/// Give agents tasks, follow them and cancel them
///
/// Examples:
///   messaging task send bob/api "Find out why the build is red."
///   messaging task wait
///   messaging task list
///   messaging task show 01JZ3V7H2Q4W8X9Y0Z1A2B3C4D --follow
///
/// See also: messaging send, messaging inbox
#[derive(Debug, clap::Subcommand)]
#[command(verbatim_doc_comment)]
pub(crate) enum TaskCommand {
    Send(send::TaskSendArgs),
    #[command(alias = "ls")]
    List(list::TaskListArgs),
    Show(show::TaskShowArgs),
    Wait(wait::TaskWaitArgs),
    Reply(reply::TaskReplyArgs),
    Cancel(cancel::TaskCancelArgs),
}

impl TaskCommand {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        match self {
            Self::Send(command) => command.run(context).await,
            Self::List(command) => command.run(context).await,
            Self::Show(command) => command.run(context).await,
            Self::Wait(command) => command.run(context).await,
            Self::Reply(command) => command.run(context).await,
            Self::Cancel(command) => command.run(context).await,
        }
    }
}
