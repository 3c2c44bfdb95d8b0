//! `messaging channel rename`.
//! Spec: §6.8 "Receiver rules"

use clap_complete::ArgValueCompleter;
use messaging_core::ids::ChannelName;
use messaging_ipc::call;
use messaging_ipc::methods::channel::RenameChannel;

use crate::context::CliContext;
use crate::error::CliError;
use crate::help::complete;
use crate::input::address::parse_channel_name;
use crate::terminal::render::CliOutput;

/// Choose a channel's name on this device
///
/// If two people add you to channels with the same name, you cannot write to that name until you have renamed one
/// of them. To keep the names as they are, give the same name twice. The other members notice nothing.
///
/// Examples:
///   messaging channel rename dev-2 bob-dev
///   messaging channel rename dev dev
///
/// See also: messaging channel list, messaging channel show
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct ChannelRenameArgs {
    /// Current name
    #[arg(value_name = "NAME", value_parser = parse_channel_name, add = ArgValueCompleter::new(complete::channels))]
    name: ChannelName,
    /// New name
    #[arg(value_name = "NEW", value_parser = parse_channel_name)]
    to: ChannelName,
}

impl ChannelRenameArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let params = RenameChannel::new(self.name, self.to);
        let changed = context.connect().await?.call::<call::ChannelRename>(&params).await?;
        Ok(CliOutput::of(
            &changed,
            format!("#{} is called #{} on this device\n", params.name, params.to),
        ))
    }
}
