//! `messaging channel show`.
//! Spec: §11

use clap_complete::ArgValueCompleter;
use messaging_actions::names::DisplayNames;
use messaging_core::ids::ChannelName;
use messaging_ipc::shapes::ConversationView;

use crate::context::CliContext;
use crate::error::CliError;
use crate::help::complete;
use crate::input::address::parse_channel_name;
use crate::mail::conversations;
use crate::terminal::render::{CliOutput, KeyValueList, format_past_time};
use crate::terminal::screen::OutputSettings;

/// Show a channel's members
///
/// Examples:
///   messaging channel show ops
///   messaging channel show '#ops' --json
///
/// See also: messaging channel list, messaging channel invite
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct ChannelShowArgs {
    /// Channel name
    #[arg(value_name = "NAME", value_parser = parse_channel_name, add = ArgValueCompleter::new(complete::channels))]
    name: ChannelName,
}

impl ChannelShowArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        let view = conversations::find(&link, &self.name).await?;
        let names = DisplayNames::of(&link, &view).await;
        let text = describe_channel(&context.screen, &names, &view).render(&context.screen);
        Ok(CliOutput::of(&view, text))
    }
}

fn describe_channel(
    screen: &OutputSettings,
    names: &DisplayNames,
    view: &ConversationView,
) -> KeyValueList {
    let mut facts = KeyValueList::default();
    facts.add("Channel", names.format_room(&view.conversation));
    facts.add_optional("Original name", view.name.as_ref().map(|name| format!("#{name}")));
    facts.add_optional("Id", view.id);
    facts.add_optional("Creator", view.creator.as_ref().map(|person| names.full_name(person)));
    match &view.persons {
        Some(persons) if persons.is_empty() => {
            facts.add("Members", "unknown: you were removed, and can only read its messages")
        }
        persons => facts.add("Members", names.list(persons.iter().flatten())),
    };
    facts.add("Unread", view.unread);
    facts.add_optional("Last message", view.last_at.map(|at| format_past_time(screen, at)));
    facts
}
