//! `messaging agents`: the person's own agents and their conversations.
//! Spec: §11, §8.2 "Your agents"

mod describe;
mod files;
pub(super) mod list;
mod note;
mod peek;
mod read;

pub(super) use self::read::with_mail_of;

use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::CliOutput;

/// List your agents and read their conversations
///
/// These commands mark nothing as read and send no read receipts.
///
/// Examples:
///   messaging agents
///   messaging agents read api
///   messaging agents read api bob/web
///   messaging agents peek api
///
/// See also: messaging contact list, messaging request list
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment, args_conflicts_with_subcommands = true)]
pub(crate) struct AgentsArgs {
    #[command(subcommand)]
    verb: Option<AgentsCommand>,
    #[command(flatten)]
    list: list::AgentsListArgs,
}

#[derive(Debug, clap::Subcommand)]
enum AgentsCommand {
    #[command(alias = "ls")]
    List(list::AgentsListArgs),
    Read(read::AgentsReadArgs),
    Describe(describe::AgentsDescribeArgs),
    Note(note::AgentsNoteArgs),
    Peek(peek::AgentsPeekArgs),
    Files(files::AgentsFilesArgs),
}

impl AgentsArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        match self.verb {
            None => self.list.run(context).await,
            Some(AgentsCommand::List(command)) => command.run(context).await,
            Some(AgentsCommand::Read(command)) => command.run(context).await,
            Some(AgentsCommand::Describe(command)) => command.run(context).await,
            Some(AgentsCommand::Note(command)) => command.run(context).await,
            Some(AgentsCommand::Files(command)) => command.run(context).await,
            Some(AgentsCommand::Peek(command)) => command.run(context).await,
        }
    }
}
