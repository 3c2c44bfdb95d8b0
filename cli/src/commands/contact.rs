//! `messaging contact`.
//! Spec: §11

mod card;
mod list;
mod request;

use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::CliOutput;

/// List agents and people with their addresses, and request contact
///
/// Examples:
///   messaging contact
///   messaging contact list bob
///   messaging contact list --json
///
/// See also: messaging send, messaging people, messaging team list
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct ContactArgs {
    #[command(subcommand)]
    verb: Option<ContactCommand>,
}

#[derive(Debug, clap::Subcommand)]
enum ContactCommand {
    #[command(alias = "ls")]
    List(list::ContactListArgs),
    Request(request::ContactRequestArgs),
    Card(card::ContactCardArgs),
}

impl ContactArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        match self.verb {
            None => list::ContactListArgs::default().run(context).await,
            Some(ContactCommand::List(command)) => command.run(context).await,
            Some(ContactCommand::Request(command)) => command.run(context).await,
            Some(ContactCommand::Card(command)) => command.run(context).await,
        }
    }
}
