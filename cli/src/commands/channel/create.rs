//! `messaging channel create`.
//! Spec: §11, §6.8

use clap_complete::ArgValueCompleter;
use messaging_actions::names::DisplayNames;
use messaging_core::code::Code;
use messaging_core::ids::ChannelName;
use messaging_ipc::call;
use messaging_ipc::methods::channel::Create as Params;
use messaging_ipc::scalars::List;

use crate::context::CliContext;
use crate::error::CliError;
use crate::help::complete;
use crate::input::address::suggest::call_about_persons;
use crate::input::address::{self, parse_channel_name};
use crate::terminal::render::CliOutput;

/// Create a channel and add people to it
///
/// Examples:
///   messaging channel create ops bob carol
///   messaging channel create notes
///
/// See also: messaging channel invite, messaging chat
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct ChannelCreateArgs {
    /// Channel name: up to 32 letters, digits and dashes
    #[arg(value_name = "NAME", value_parser = parse_channel_name)]
    name: ChannelName,
    /// People to add besides you (up to 31)
    #[arg(value_name = "PERSON", add = ArgValueCompleter::new(complete::persons))]
    persons: Vec<String>,
}

impl ChannelCreateArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        let persons = address::resolve_persons(&link, &self.persons).await?;
        let persons = List::new(persons).map_err(|_| super::members::too_many_members_error())?;
        let create_params = Params { name: self.name, persons };
        let created = call_about_persons::<call::ChannelCreate>(
            &link,
            &create_params,
            create_params.persons.iter(),
        )
        .await
        .map_err(|fault| {
            fault.with_remedy_for_code(
                Code::InvalidRequest,
                "see your channels with `messaging channel list`.",
            )
        })?;
        let name = DisplayNames::default().format_room(&created.channel.conversation);
        Ok(CliOutput::of(&created, format!("created {name}\n"))
            .with_note(format!("Next: `messaging send '{name}' TEXT` posts to it.")))
    }
}
