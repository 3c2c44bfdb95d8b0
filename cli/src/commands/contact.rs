//! `messaging contact`.
//! Spec: §11

mod card;
mod list;
mod request;

use crate::context::CliContext;
use crate::error::CliError;
use crate::render::CliOutput;

/// List agents and people with their addresses, and request contact
///
/// Examples:
///   messaging contact list
///   messaging contact list --json
///
/// See also: messaging send, messaging people, messaging team list
#[derive(Debug, clap::Subcommand)]
#[command(verbatim_doc_comment)]
pub(crate) enum ContactCommand {
    #[command(alias = "ls")]
    List(list::ContactListArgs),
    Request(request::ContactRequestArgs),
    Card(card::ContactCardArgs),
}

impl ContactCommand {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        match self {
            Self::List(command) => command.run(context).await,
            Self::Request(command) => command.run(context).await,
            Self::Card(command) => command.run(context).await,
        }
    }
}
