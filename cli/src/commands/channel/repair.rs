//! `messaging channel repair`.
//! Spec: §6.8 "Repair"

use clap_complete::ArgValueCompleter;
use messaging_actions::names::DisplayNames;
use messaging_core::ids::ChannelName;
use messaging_ipc::call;
use messaging_ipc::methods::channel::Repair;
use messaging_ipc::scalars::List;

use super::members::too_many_members_error;
use crate::context::CliContext;
use crate::error::CliError;
use crate::help::complete;
use crate::input::address::parse_channel_name;
use crate::mail::conversations;
use crate::terminal::prompt;
use crate::terminal::render::CliOutput;

/// Make a channel's members agree about who is in it
///
/// Member lists can differ after two changes at the same time. For each person about whom they differ, this asks whether
/// to add, remove or skip them, and then sends your list to every member. --yes removes nobody, and adds all except those
/// who had left or been removed.
/// Only the channel's creator and the team's admins can remove.
///
/// Examples:
///   messaging channel repair ops
///   messaging channel repair ops --yes
///
/// See also: messaging channel show, messaging channel remove
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct ChannelRepairArgs {
    /// Channel name
    #[arg(value_name = "NAME", value_parser = parse_channel_name, add = ArgValueCompleter::new(complete::channels))]
    name: ChannelName,
}

impl ChannelRepairArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        let channel = conversations::find(&link, &self.name).await?;
        let names = DisplayNames::of(&link, &channel).await;
        if !context.globals.yes && !prompt::can_ask() {
            return Err(CliError::usage(
                "there is no terminal to ask on; nothing was done",
                "run it in a terminal, or add the missing people with --yes.",
            ));
        }

        let mut add = Vec::new();
        let mut remove = Vec::new();
        for person in &channel.disputed {
            let is_listed = channel.persons.iter().flatten().any(|member| member == person);
            let was_removed = channel.removed.contains(person);
            let name = names.typeable_name(person);
            if was_removed {
                prompt::write(&format!(
                    "{name} left or was removed, so only your answer in a terminal adds them again.\n"
                ));
            }
            let choice = if !context.globals.yes {
                ask(&name, is_listed).await?
            } else if was_removed {
                RepairChoice::Skip
            } else {
                RepairChoice::Add
            };
            match choice {
                RepairChoice::Add => add.push(person.clone()),
                RepairChoice::Remove => remove.push(person.clone()),
                RepairChoice::Skip => {}
            }
        }

        // Another member may have removed somebody without this device knowing.
        let undisputed =
            channel.persons.iter().flatten().filter(|person| !channel.disputed.contains(person));
        let question = format!(
            "Make these people members on everyone's devices: {}.",
            names.list(undisputed.chain(&add))
        );
        if !context.confirm(&question).await? {
            return Ok(CliOutput::declined());
        }

        let to_list = |persons| List::new(persons).map_err(|_| too_many_members_error());
        let params = Repair::new(self.name, to_list(add)?, to_list(remove)?);
        let changed = link.call::<call::ChannelRepair>(&params).await?;
        let members = names.list(changed.channel.persons.iter().flatten());
        Ok(CliOutput::of(
            &changed,
            format!("sent the repair of #{}; your list is {members}\n", params.name),
        ))
    }
}

enum RepairChoice {
    Add,
    Remove,
    Skip,
}

async fn ask(name: &str, is_listed: bool) -> Result<RepairChoice, CliError> {
    let difference = if is_listed {
        "You list them, but another member does not"
    } else {
        "Another member lists them, but you do not"
    };
    prompt::write(&format!(
        "{name}: {difference}. Removing deletes the channel from their devices.\n"
    ));

    loop {
        match prompt::ask("Add, remove or skip? [a/r/S] ").await?.trim().to_lowercase().as_str() {
            "a" | "add" => return Ok(RepairChoice::Add),
            "r" | "remove" => return Ok(RepairChoice::Remove),
            "" | "s" | "skip" => return Ok(RepairChoice::Skip),
            _ => {}
        }
    }
}
