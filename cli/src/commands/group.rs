//! `messaging group`.
//! Spec: §11 "Groups, notes and peek"

use clap_complete::ArgValueCompleter;
use messaging_core::code::Code;
use messaging_core::ids::{GroupName, SessionName};
use messaging_ipc::call;
use messaging_ipc::methods::group::{ChangeGroup, GroupAction};
use messaging_ipc::params::KeyOnly;
use messaging_ipc::scalars::List;

use crate::context::CliContext;
use crate::error::CliError;
use crate::help::complete;
use crate::mail::mailbox::CliMailbox;
use crate::terminal::render::{CliOutput, OutputTable, TableCell};

/// Group your agents, to send one message to all of them
///
/// A group is a list of agents on this device, and exists while it has members. You can add any agent. An agent can add
/// itself and its workers.
///
/// Examples:
///   messaging group add backend api db
///   messaging send group:backend "The schema has changed."
///
/// See also: messaging send, messaging agents
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct GroupArgs {
    #[command(subcommand)]
    verb: Option<GroupCommand>,
}

#[derive(Debug, clap::Subcommand)]
enum GroupCommand {
    /// Add agents to a group, and create it if needed
    ///
    /// Examples:
    ///   messaging group add backend api db
    ///   messaging group add reviewers docs --json
    ///
    /// See also: messaging group list, messaging spawn
    #[command(verbatim_doc_comment)]
    Add(GroupMembersArgs),
    /// Remove agents from a group
    ///
    /// Examples:
    ///   messaging group remove backend db
    ///   messaging group remove backend api db --json
    ///
    /// See also: messaging group list
    #[command(verbatim_doc_comment, alias = "rm")]
    Remove(GroupMembersArgs),
    /// List the groups and their members
    ///
    /// Examples:
    ///   messaging group list
    ///   messaging group list --json
    ///
    /// See also: messaging group add
    #[command(verbatim_doc_comment, alias = "ls")]
    List,
}

#[derive(Debug, clap::Args)]
struct GroupMembersArgs {
    /// The group
    #[arg(value_name = "GROUP")]
    group: GroupName,
    /// Agents on this device
    #[arg(value_name = "AGENT", required = true, add = ArgValueCompleter::new(complete::own_agents))]
    agents: Vec<SessionName>,
}

impl GroupArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        let mailbox_key = CliMailbox::of(context, None)?.open(&link).await?;
        let change = match self.verb {
            None | Some(GroupCommand::List) => None,
            Some(GroupCommand::Add(members)) => Some((GroupAction::Add, members)),
            Some(GroupCommand::Remove(members)) => Some((GroupAction::Remove, members)),
        };
        let group_list = match change {
            None => link.call::<call::GroupList>(&KeyOnly { key: mailbox_key }).await?,
            Some((action, GroupMembersArgs { group, agents })) => {
                let agents = List::new(agents)
                    .map_err(|_| CliError::usage("too many names", "name at most 200 agents."))?;
                let change_result = link
                    .call::<call::GroupChange>(&ChangeGroup {
                        key: mailbox_key,
                        action,
                        group,
                        agents,
                    })
                    .await;
                change_result.map_err(|fault| {
                    fault
                        .with_remedy_for_code(
                            Code::NotFound,
                            "list the agents with `messaging agents`.",
                        )
                        .with_remedy_for_code(
                            Code::Forbidden,
                            "ask your person to change the group.",
                        )
                        .with_remedy_for_code(
                            Code::TooLarge,
                            "remove the agent from another group first.",
                        )
                })?
            }
        };
        let mut table = OutputTable::new(
            &["GROUP", "MEMBERS"],
            "No groups. Create one with `messaging group add`.",
        );
        for group in &group_list.groups {
            let members: Vec<&str> = group.members.iter().map(SessionName::as_str).collect();
            table.add_row([TableCell::id(&group.name), TableCell::id(members.join(", "))]);
        }
        Ok(CliOutput::of(&group_list, table.render(&context.screen)))
    }
}
