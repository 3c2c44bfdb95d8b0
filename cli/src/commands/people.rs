//! `messaging people`.
//! Spec: §11

mod search;
mod show;

use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::CliOutput;

/// Search for people and show their details
///
/// Examples:
///   messaging people search bo
///   messaging people show bob
///
/// See also: messaging contact list, messaging grant list
#[derive(Debug, clap::Subcommand)]
#[command(verbatim_doc_comment)]
pub(crate) enum PeopleCommand {
    Search(search::PeopleSearchArgs),
    Show(show::PeopleShowArgs),
}

impl PeopleCommand {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        match self {
            Self::Search(command) => command.run(context).await,
            Self::Show(command) => command.run(context).await,
        }
    }
}
