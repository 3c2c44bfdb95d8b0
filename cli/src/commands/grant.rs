//! `messaging grant`: permissions for what other people may send.
//! Spec: §11, §6.9

pub(super) mod agents;
pub(super) mod change;
mod list;
mod review;
mod set;
mod simple;

use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::CliOutput;

/// Allow, trust, mute or block people and channels
///
/// A grant is a permission that is signed on this device and synced to your other devices. Each command previews the
/// result first, and changes only the levels that you give.
///
/// Examples:
///   messaging grant list
///   messaging grant set bob --ask open
///   messaging grant block mallory
///   messaging consent ls
///
/// See also: messaging request, messaging people show
#[derive(Debug, clap::Subcommand)]
#[command(verbatim_doc_comment)]
pub(crate) enum GrantCommand {
    #[command(alias = "ls")]
    List(list::GrantListArgs),
    Review(review::GrantReviewArgs),
    Set(set::GrantSetArgs),
    Clear(simple::GrantClearArgs),
    Mute(simple::GrantMuteArgs),
    Block(simple::GrantBlockArgs),
    Unblock(simple::GrantUnblockArgs),
    Trust(simple::GrantTrustArgs),
    Untrust(simple::GrantUntrustArgs),
    Discoverable(simple::GrantDiscoverableArgs),
}

impl GrantCommand {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        match self {
            Self::List(command) => command.run(context).await,
            Self::Review(command) => command.run(context).await,
            Self::Set(command) => command.run(context).await,
            Self::Clear(command) => command.run(context).await,
            Self::Mute(command) => command.run(context).await,
            Self::Block(command) => command.run(context).await,
            Self::Unblock(command) => command.run(context).await,
            Self::Trust(command) => command.run(context).await,
            Self::Untrust(command) => command.run(context).await,
            Self::Discoverable(command) => command.run(context).await,
        }
    }
}
