//! `messaging mail`.
//! Spec: §11

mod search;

use clap::Subcommand;

use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::CliOutput;
pub(super) use search::MailSearchArgs;

/// Search your agents' mail on this device
///
/// Examples:
///   messaging mail search "build green"
///   messaging mail search migration --with bob --since 7d
///
/// See also: messaging export, messaging inbox
#[derive(Debug, Subcommand)]
#[command(verbatim_doc_comment)]
pub(crate) enum MailCommand {
    Search(MailSearchArgs),
}

impl MailCommand {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        match self {
            Self::Search(command) => command.run(context).await,
        }
    }
}
