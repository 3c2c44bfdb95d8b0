//! `messaging channel leave`.
//! Spec: §11, §6.8

use clap_complete::ArgValueCompleter;
use messaging_core::ids::ChannelName;
use messaging_ipc::call;
use messaging_ipc::methods::channel::OneChannel;

use crate::context::CliContext;
use crate::error::CliError;
use crate::help::complete;
use crate::input::address::parse_channel_name;
use crate::mail::conversations;
use crate::terminal::render::CliOutput;

/// Leave a channel
///
/// The channel's messages are deleted from your devices. That also clears a channel from which you were removed.
///
/// Examples:
///   messaging channel leave ops
///   messaging channel leave ops --yes
///
/// See also: messaging channel list, messaging grant set
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct ChannelLeaveArgs {
    /// Channel name
    #[arg(value_name = "NAME", value_parser = parse_channel_name, add = ArgValueCompleter::new(complete::channels))]
    name: ChannelName,
}

impl ChannelLeaveArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        // Look the channel up first, to avoid asking for confirmation about one that does not
        // exist.
        conversations::find(&link, &self.name).await?;
        let confirm_prompt =
            format!("Leave #{}. Its messages will be deleted from your devices.", self.name);
        if !context.confirm(&confirm_prompt).await? {
            return Ok(CliOutput::declined());
        }
        let leave_result =
            link.call::<call::ChannelLeave>(&OneChannel { name: self.name.clone() }).await?;
        Ok(CliOutput::of(&leave_result, format!("left #{}\n", self.name)))
    }
}
