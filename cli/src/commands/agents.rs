//! `messaging agents`: the person's own agents and their conversations.
//! Spec: §11, §8.2 "Your agents"

mod files;
pub(super) mod list;
mod note;
mod peek;
mod read;

use crate::context::Context;
use crate::fault::Fault;
use crate::render::Report;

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
pub(crate) struct Agents {
    #[command(subcommand)]
    verb: Option<Verb>,
    #[command(flatten)]
    list: list::List,
}

#[derive(Debug, clap::Subcommand)]
enum Verb {
    #[command(alias = "ls")]
    List(list::List),
    Read(read::Read),
    Note(note::Note),
    Peek(peek::Peek),
    Files(files::Files),
}

impl Agents {
    pub(crate) async fn run(self, context: &Context) -> Result<Report, Fault> {
        match self.verb {
            None => self.list.run(context).await,
            Some(Verb::List(command)) => command.run(context).await,
            Some(Verb::Read(command)) => command.run(context).await,
            Some(Verb::Note(command)) => command.run(context).await,
            Some(Verb::Files(command)) => command.run(context).await,
            Some(Verb::Peek(command)) => command.run(context).await,
        }
    }
}
