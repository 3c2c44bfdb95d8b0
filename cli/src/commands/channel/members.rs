//! `messaging channel invite` and `remove`.
//! Spec: §11, §6.8

use clap_complete::ArgValueCompleter;
use messaging_actions::names::DisplayNames;
use messaging_core::code::Code;
use messaging_core::ids::ChannelName;
use messaging_ipc::call;
use messaging_ipc::methods::channel::{ChannelChanged, Members};
use messaging_ipc::scalars::List;

use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::help::complete;
use crate::input::address::suggest::call_about_persons;
use crate::input::address::{self, parse_channel_name};
use crate::mail::conversations;
use crate::terminal::render::CliOutput;

/// Add people to a channel
///
/// New members see only later messages. A person who left or was removed can be added again after eight days.
///
/// Examples:
///   messaging channel invite ops dave
///   messaging channel invite '#ops' dave erin
///
/// See also: messaging channel show, messaging channel remove
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct ChannelInviteArgs {
    #[command(flatten)]
    who: ChannelMembersArgs,
}

/// Remove people from a channel
///
/// Only the channel's creator and the team's admins can do this. The removed people keep the earlier messages, but get no
/// new ones and cannot post.
///
/// Examples:
///   messaging channel remove ops dave
///   messaging channel rm ops dave erin --yes
///
/// See also: messaging channel leave, messaging channel invite
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct ChannelRemoveArgs {
    #[command(flatten)]
    who: ChannelMembersArgs,
}

#[derive(Debug, clap::Args)]
struct ChannelMembersArgs {
    /// Channel name
    #[arg(value_name = "NAME", value_parser = parse_channel_name, add = ArgValueCompleter::new(complete::channels))]
    name: ChannelName,
    /// People to add or remove
    #[arg(value_name = "PERSON", required = true, add = ArgValueCompleter::new(complete::persons))]
    persons: Vec<String>,
}

impl ChannelMembersArgs {
    async fn resolve_members(self, link: &DaemonLink<'_>) -> Result<Members, CliError> {
        let persons = address::resolve_persons(link, &self.persons).await?;
        let persons = List::new(persons).map_err(|_| too_many_members_error())?;
        Ok(Members { name: self.name, persons })
    }
}

/// Returns the error for too many members. A channel's limit is the person and 31 others.
pub(super) fn too_many_members_error() -> CliError {
    CliError::usage("too many people: the maximum is 31", "name fewer people.")
}

impl ChannelInviteArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        let members = self.who.resolve_members(&link).await?;
        let names = DisplayNames::of(&link, &members.persons).await;
        let changed =
            call_about_persons::<call::ChannelInvite>(&link, &members, members.persons.iter())
                .await;
        let change_result = changed.map_err(|fault| {
            fault.with_remedy_for_code(
                Code::InvalidRequest,
                "list the members with `messaging channel show`.",
            )
        })?;
        Ok(report_member_change(&change_result, "added", "to", &names.list(members.persons.iter())))
    }
}

impl ChannelRemoveArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        let members = self.who.resolve_members(&link).await?;
        let names = DisplayNames::of(&link, &members.persons).await;
        // Look the channel up first, to avoid asking for confirmation about one that does not
        // exist.
        conversations::find(&link, &members.name).await?;
        let confirm_prompt = format!(
            "Remove {} from #{}. They keep the earlier messages, but get no new ones.",
            names.list(members.persons.iter()),
            members.name
        );
        if !context.confirm(&confirm_prompt).await? {
            return Ok(CliOutput::declined());
        }
        let changed = link.call::<call::ChannelRemove>(&members).await;
        let change_result = changed.map_err(|fault| {
            fault.with_remedy_for_code(
                Code::Forbidden,
                "ask the channel's creator, shown by `messaging channel show`.",
            )
        })?;
        Ok(report_member_change(
            &change_result,
            "removed",
            "from",
            &names.list(members.persons.iter()),
        ))
    }
}

fn report_member_change(
    changed: &ChannelChanged,
    done: &str,
    way: &str,
    persons: &str,
) -> CliOutput {
    let channel = DisplayNames::default().format_room(&changed.channel.conversation);
    CliOutput::of(changed, format!("{done} {persons} {way} {channel}\n"))
}
