//! `messaging team remove`.
//! Spec: §11

use clap_complete::ArgValueCompleter;
use messaging_core::code::Code;
use messaging_core::ids::{RosterPerson, Ulid};
use messaging_ipc::call;
use messaging_ipc::methods::team::{OneMachine, Revoke, TeamView};
use messaging_ipc::shapes::Member;
use serde_json::json;

use super::TeamDeviceRef;
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::help::complete;
use crate::people::team::{self, member_name};
use crate::terminal::render::CliOutput;

/// Remove a device from the team, or a person with all their devices
///
/// For a person, revokes their open invites first, then removes each device. A removed device can never rejoin with the
/// same keys. Data already on the device is not erased.
///
/// Examples:
///   messaging team remove bob
///   messaging team remove bob@laptop
///   messaging team remove 11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo --yes
///
/// See also: messaging team list, messaging team leave
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct TeamRemoveArgs {
    /// Person, device id, or <person>@<label>
    #[arg(value_name = "WHO", allow_hyphen_values = true, add = ArgValueCompleter::new(complete::machines))]
    who: TeamRemovalTarget,
}

/// The target of a removal: one device, or all of a person's devices and invites.
#[derive(Clone, Debug)]
enum TeamRemovalTarget {
    Machine(TeamDeviceRef),
    Person(RosterPerson),
}

impl std::str::FromStr for TeamRemovalTarget {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const DUE: &str =
            "a person, a device id or <person>@<label>, as shown by `messaging team list`";
        match crate::input::name(text) {
            Ok(person) => Ok(Self::Person(person)),
            Err(_) => text.parse().map(Self::Machine).map_err(|_| DUE),
        }
    }
}

impl TeamRemoveArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        if !team::host_wait::confirm_change(context, &link).await? {
            return Ok(CliOutput::declined());
        }

        match self.who {
            TeamRemovalTarget::Machine(machine) => remove_device(context, &link, &machine).await,
            TeamRemovalTarget::Person(person) => remove_person(context, &link, &person).await,
        }
    }
}

async fn remove_device(
    context: &CliContext,
    link: &DaemonLink<'_>,
    machine: &TeamDeviceRef,
) -> Result<CliOutput, CliError> {
    let member = machine.find(link).await?;
    let name = member_name(&member);
    let confirm_prompt =
        format!("Remove {name} from the team; mail still queued for it at the relay is lost.");
    if !context.confirm(&confirm_prompt).await? {
        return Ok(CliOutput::declined());
    }
    let remove_result =
        link.call::<call::TeamRemove>(&OneMachine { machine: member.machine }).await?;
    let report = CliOutput::of(&remove_result, format!("removed {name}\n"));
    // The removal succeeded, so ignore a failure to list: a device that removed itself can no
    // longer list the team.
    let access_note = match team::list(link).await {
        Ok(team) => remaining_access_note(&team, &member),
        Err(_) => None,
    };
    Ok(match access_note {
        Some(note) => report.with_note(note),
        None => report,
    })
}

/// Returns a note on the person's remaining devices and open invites, after one of their devices
/// was removed.
fn remaining_access_note(team: &TeamView, removed: &Member) -> Option<String> {
    let person = &removed.person;
    if devices_of_person(team, person).any(|member| member.own.is_some()) {
        return None;
    }

    let other_members = team.members.iter().filter(|member| member.machine != removed.machine);
    let mut remaining_devices: Vec<String> =
        other_members.filter(|member| member.person == *person).map(member_name).collect();
    remaining_devices.extend(
        invites_for_person(team, person).iter().map(|invite| format!("the open invite {invite}")),
    );
    (!remaining_devices.is_empty()).then(|| {
        format!(
            "{person} still has {}. To remove everything, run `messaging team remove {person}`.",
            remaining_devices.join(", ")
        )
    })
}

async fn remove_person(
    context: &CliContext,
    link: &DaemonLink<'_>,
    person: &RosterPerson,
) -> Result<CliOutput, CliError> {
    let team = team::list(link).await?;
    if devices_of_person(&team, person).any(|member| member.own.is_some()) {
        return Err(CliError::usage(
            "you cannot remove yourself, because that includes this device",
            "name one device as <person>@<label>, or run `messaging team leave`.",
        ));
    }

    let open_invites = invites_for_person(&team, person);
    let mut items_to_remove: Vec<String> =
        devices_of_person(&team, person).map(member_name).collect();
    items_to_remove.extend(open_invites.iter().map(|invite| format!("the open invite {invite}")));
    if items_to_remove.is_empty() {
        return Err(CliError::new(Code::NotFound, format!("unknown person \"{person}\""))
            .with_remedy("check `messaging team list`."));
    }

    let confirm_prompt = format!(
        "Remove {person} from the team with {}; mail still queued for them at the relay is lost.",
        items_to_remove.join(", ")
    );
    if !context.confirm(&confirm_prompt).await? {
        return Ok(CliOutput::declined());
    }

    let mut text = String::new();
    let mut revoked_invites = Vec::new();
    let mut removed_devices = Vec::new();
    // Revoke the invites first, so that a device that joins meanwhile appears in the list fetched
    // afterwards.
    for invite_id in open_invites {
        match link.call::<call::TeamRevoke>(&Revoke { invite_id }).await {
            Ok(_) => {
                text += &format!("revoked the invite {invite_id}\n");
                revoked_invites.push(invite_id);
            }
            Err(fault) if fault.code == Code::InviteInvalid => {}
            Err(fault) => return Err(fault),
        }
    }

    let team = team::list(link).await?;
    for member in devices_of_person(&team, person) {
        let remove_result =
            link.call::<call::TeamRemove>(&OneMachine { machine: member.machine }).await?;
        text += &format!("removed {}\n", member_name(member));
        removed_devices.push(remove_result.machine);
    }
    Ok(CliOutput::new(json!({"removed": removed_devices, "revoked": revoked_invites}), text))
}

fn devices_of_person<'a>(
    team: &'a TeamView,
    person: &'a RosterPerson,
) -> impl Iterator<Item = &'a Member> {
    team.members.iter().filter(move |member| member.person == *person)
}

fn invites_for_person(team: &TeamView, person: &RosterPerson) -> Vec<Ulid> {
    let person_invites = team.invites.iter().filter(|invite| invite.person == *person);
    person_invites.map(|invite| invite.invite_id).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn remove_target_parses_as_a_person_or_a_device() {
        assert!(matches!("bob".parse(), Ok(TeamRemovalTarget::Person(_))));
        for machine in ["bob@laptop", "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"] {
            assert!(matches!(machine.parse(), Ok(TeamRemovalTarget::Machine(_))), "{machine}");
        }
        for bad in ["", "b b", "bob@", "@"] {
            assert!(bad.parse::<TeamRemovalTarget>().is_err(), "{bad}");
        }
    }

    #[test]
    fn device_removal_reports_the_persons_remaining_devices_and_invites() {
        const DESK: &str = "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo";
        const LAPTOP: &str = "2qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURoI";
        const INVITE: &str = "01ARZ3NDEKTSV4RRFFQ69G5FAV";
        let member = |machine: &str, label: &str| {
            json!({"machine": machine, "enc": DESK, "person": "bob", "label": label, "role": "member",
                "online": false, "addedAt": 1})
        };
        let mut team = json!({"team": DESK, "name": "garden", "relay": "ws://127.0.0.1:1/v1/connect",
            "card": "x", "seq": 4, "hash": DESK, "invites": [],
            "members": [member(DESK, "desk"), member(LAPTOP, "laptop")]});
        let told = |team: &serde_json::Value| {
            let team: TeamView = serde_json::from_value(team.clone()).unwrap();
            remaining_access_note(&team, &team.members[0])
        };
        assert!(told(&team).unwrap().starts_with("bob still has bob@laptop. "));
        team["members"] = json!([member(DESK, "desk")]);
        assert_eq!(told(&team), None);
        team["invites"] = json!([{"inviteId": INVITE, "person": "bob", "expires": 1, "by": DESK}]);
        assert!(told(&team).unwrap().contains(INVITE));
    }
}
