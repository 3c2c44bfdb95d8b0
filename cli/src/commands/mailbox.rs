//! `messaging mailbox`.
//! Spec: §11

mod list;
mod remove;

use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::CliOutput;

/// Manage the mailboxes that you use from a terminal
///
/// `send`, `inbox` and `read` use the mailbox `cli`, or the one given with --as. A mailbox is created on first use, and
/// kept until you remove it.
///
/// Examples:
///   messaging mailbox list
///   messaging mailbox remove test
///
/// See also: messaging inbox, messaging send
#[derive(Debug, clap::Subcommand)]
#[command(verbatim_doc_comment)]
pub(crate) enum MailboxCommand {
    #[command(alias = "ls")]
    List(list::MailboxListArgs),
    #[command(alias = "rm")]
    Remove(remove::MailboxRemoveArgs),
}

impl MailboxCommand {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        match self {
            Self::List(command) => command.run(context),
            Self::Remove(command) => command.run(context).await,
        }
    }
}
