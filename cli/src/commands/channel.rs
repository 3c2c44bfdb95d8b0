//! `messaging channel`.
//! Spec: §11, §6.8

mod create;
mod leave;
mod list;
mod members;
mod rename;
mod repair;
mod show;

use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::CliOutput;

/// Create and manage group chats
///
/// Refer to a channel by its name on this device. Quote the `#` or omit it, because a shell treats it as the start of a
/// comment.
///
/// Examples:
///   messaging channel create ops bob carol
///   messaging channel list
///   messaging channel invite ops dave
///
/// See also: messaging chat, messaging send, messaging grant set
#[derive(Debug, clap::Subcommand)]
#[command(verbatim_doc_comment)]
pub(crate) enum ChannelCommand {
    #[command(alias = "ls")]
    List(list::ChannelListArgs),
    Show(show::ChannelShowArgs),
    Create(create::ChannelCreateArgs),
    Invite(members::ChannelInviteArgs),
    #[command(alias = "rm")]
    Remove(members::ChannelRemoveArgs),
    Repair(repair::ChannelRepairArgs),
    Rename(rename::ChannelRenameArgs),
    Leave(leave::ChannelLeaveArgs),
}

impl ChannelCommand {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        match self {
            Self::List(command) => command.run(context).await,
            Self::Show(command) => command.run(context).await,
            Self::Create(command) => command.run(context).await,
            Self::Invite(command) => command.run(context).await,
            Self::Remove(command) => command.run(context).await,
            Self::Rename(command) => command.run(context).await,
            Self::Repair(command) => command.run(context).await,
            Self::Leave(command) => command.run(context).await,
        }
    }
}
