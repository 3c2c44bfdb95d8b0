//! `messaging team`.
//! Spec: §11

mod add;
mod cancel;
mod card;
mod claim;
mod create;
mod finish_move;
pub(super) mod host;
mod invite;
pub(super) mod join;
mod leave;
mod list;
mod pair;
mod prepare;
mod rekey;
pub(super) mod relay;
mod remove;
mod revoke;
mod role;

use messaging_core::code::Code;
use messaging_core::ids::{Label, MachineId, RosterPerson};
use messaging_core::input;
use messaging_ipc::shapes::Member;

use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::people::team::list;
use crate::terminal::render::CliOutput;

/// Create or join a team, and manage its members and its relay
///
/// A team is a signed list of devices, which each device verifies. Admins change it.
///
/// Examples:
///   messaging team create --relay wss://relay.example/v1/connect --name garden --person alice
///   messaging team invite bob
///   messaging team join < ticket
///
/// See also: messaging status, messaging contact list
#[derive(Debug, clap::Subcommand)]
#[command(verbatim_doc_comment)]
pub(crate) enum TeamCommand {
    Create(create::TeamCreateArgs),
    Join(join::TeamJoinArgs),
    Host(host::TeamHostArgs),
    Relay(relay::TeamRelayArgs),
    FinishMove(finish_move::TeamFinishMoveArgs),
    Invite(invite::TeamInviteArgs),
    Revoke(revoke::TeamRevokeArgs),
    #[command(alias = "ls")]
    List(list::TeamListArgs),
    Card(card::TeamCardArgs),
    Role(role::TeamRoleArgs),
    #[command(alias = "rm")]
    Remove(remove::TeamRemoveArgs),
    Leave(leave::TeamLeaveArgs),
    Rekey(rekey::TeamRekeyArgs),
    Prepare(prepare::TeamPrepareArgs),
    Pair(pair::TeamPairArgs),
    Add(add::TeamAddArgs),
    Claim(claim::TeamClaimArgs),
    Cancel(cancel::TeamCancelArgs),
}

impl TeamCommand {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        match self {
            Self::Create(command) => command.run(context).await,
            Self::Join(command) => command.run(context).await,
            Self::Host(command) => command.run(context).await,
            Self::Relay(command) => command.run(context).await,
            Self::FinishMove(command) => command.run(context).await,
            Self::Invite(command) => command.run(context).await,
            Self::Revoke(command) => command.run(context).await,
            Self::List(command) => command.run(context).await,
            Self::Card(command) => command.run(context).await,
            Self::Role(command) => command.run(context).await,
            Self::Remove(command) => command.run(context).await,
            Self::Leave(command) => command.run(context).await,
            Self::Rekey(command) => command.run(context).await,
            Self::Prepare(command) => command.run(context).await,
            Self::Pair(command) => command.run(context).await,
            Self::Add(command) => command.run(context).await,
            Self::Claim(command) => command.run(context).await,
            Self::Cancel(command) => command.run(context).await,
        }
    }
}

/// A device given by id or as `<person>@<label>`.
#[derive(Clone, Debug)]
enum TeamDeviceRef {
    Id(MachineId),
    Place(RosterPerson, Label),
}

impl std::str::FromStr for TeamDeviceRef {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const DUE: &str = "a device id or <person>@<label>, as shown by `messaging team list`";
        if let Some((person, label)) = input::address(text).split_once('@') {
            return match (RosterPerson::parse(person), Label::parse(label)) {
                (Ok(person), Ok(label)) => Ok(Self::Place(person, label)),
                _ => Err(DUE),
            };
        }
        MachineId::parse(input::value(text)).map(Self::Id).map_err(|_| DUE)
    }
}

impl TeamDeviceRef {
    /// Finds the matching team member.
    async fn find(&self, link: &DaemonLink<'_>) -> Result<Member, CliError> {
        let matching_member = list(link).await?.members.into_iter().find(|member| match self {
            Self::Id(id) => member.machine == *id,
            Self::Place(person, label) => member.person == *person && member.label == *label,
        });
        matching_member.ok_or_else(|| {
            CliError::new(Code::NotFound, "no device in the team has that id or name")
                .with_remedy("check `messaging team list`.")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn device_parses_as_person_at_label_or_as_an_id() {
        assert!(matches!("bob@laptop".parse(), Ok(TeamDeviceRef::Place(..))));
        assert!(matches!(
            "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo".parse(),
            Ok(TeamDeviceRef::Id(_))
        ));
        for bad in ["", "bob", "bob@", "@x", "b b@x"] {
            assert!(bad.parse::<TeamDeviceRef>().is_err(), "{bad}");
        }
    }
}
