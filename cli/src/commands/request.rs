//! `messaging request`.
//! Spec: §11, §6.9

mod answer;
mod approval;
mod confirm;
mod contact;
mod decide;
mod list;
mod reason;
mod restored;
mod revoke;
mod sender;
mod show;

use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::CliOutput;
pub(super) use decide::{AllowArgs, DenyArgs};

/// Answer your agents' permission prompts, and requests from other people
///
/// A message or task for one of your agents waits for your approval, unless a grant already allows or refuses it.
///
/// Examples:
///   messaging request list
///   messaging request once 01JZ3V7H2Q4W8X9Y0Z1A2B3C4D
///   messaging request block 01JZ3V7H2Q4W8X9Y0Z1A2B3C4D --all
///
/// See also: messaging grant, messaging notices
#[derive(Debug, clap::Subcommand)]
#[command(verbatim_doc_comment)]
pub(crate) enum RequestCommand {
    #[command(alias = "ls")]
    List(list::RequestListArgs),
    Show(show::RequestShowArgs),
    Once(answer::RequestOnceArgs),
    Always(answer::RequestAlwaysArgs),
    Accept(answer::RequestAcceptArgs),
    Decline(answer::RequestDeclineArgs),
    Block(answer::RequestBlockArgs),
}

impl RequestCommand {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        match self {
            Self::List(command) => command.run(context).await,
            Self::Show(command) => command.run(context).await,
            Self::Once(command) => command.run(context).await,
            Self::Always(command) => command.run(context).await,
            Self::Accept(command) => command.run(context).await,
            Self::Decline(command) => command.run(context).await,
            Self::Block(command) => command.run(context).await,
        }
    }
}
