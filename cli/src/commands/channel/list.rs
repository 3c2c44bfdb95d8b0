//! `messaging channel list`.
//! Spec: §11

use messaging_actions::names::DisplayNames;
use messaging_ipc::methods::conv::Conversations;

use crate::context::CliContext;
use crate::error::CliError;
use crate::mail::conversations;
use crate::terminal::render::{CliOutput, OutputTable, TableCell, format_past_time};

/// List the channels that you are in
///
/// Examples:
///   messaging channel list
///   messaging channel list --json
///
/// See also: messaging channel show, messaging chat
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct ChannelListArgs {}

impl ChannelListArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        let mut conversations = conversations::list_channels(&link).await?;
        // A list of channels ends up in logs, so it has no message's text.
        for view in &mut conversations {
            view.last = None;
        }
        let mut table =
            OutputTable::new(&["CHANNEL", "MEMBERS", "CREATOR", "UNREAD", "LAST"], "No channels.");
        let names = DisplayNames::of(&link, &conversations).await;
        for view in &conversations {
            table.add_row([
                TableCell::id(names.format_room(&view.conversation)),
                TableCell::new(view.persons.as_ref().map_or(0, Vec::len).to_string()),
                view.creator
                    .as_ref()
                    .map_or_else(TableCell::empty, |one| TableCell::new(names.typeable_name(one))),
                TableCell::new(view.unread.to_string()),
                view.last_at.map_or_else(TableCell::empty, |at| {
                    TableCell::new(format_past_time(&context.screen, at))
                }),
            ]);
        }
        Ok(CliOutput::of(&Conversations { conversations }, table.render(&context.screen)))
    }
}
