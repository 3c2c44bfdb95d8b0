//! `messaging team list`.
//! Spec: §11

use messaging_core::roster::Role;
use messaging_ipc::shapes::Member;

use crate::commands::status::{ADD_AN_ADMIN, role};
use crate::context::Context;
use crate::fault::Fault;
use crate::render::{Cell, Report, Table, until, when};
use crate::screen::Style;

/// List the team's devices and open invites
///
/// Examples:
///   messaging team list
///   messaging team list --json
///
/// See also: messaging team role, messaging team remove, messaging team card
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct List {}

impl List {
    pub(crate) async fn run(self, context: &Context) -> Result<Report, Fault> {
        let link = context.connect().await?;
        let team = super::list(&link).await?;
        let screen = &context.screen;

        let mut members =
            Table::new(&["PERSON", "LABEL", "ROLE", "STATE", "JOINED", "DEVICE"], "No devices.");
        // The roster is ordered by device id, so sort by person for readability.
        let mut listed: Vec<&Member> = team.members.iter().collect();
        listed.sort_by_cached_key(|member| (member.person.to_string(), member.label.to_string()));
        for member in listed {
            members.row(row(context, member));
        }

        let mut invites = Table::new(&["INVITE", "PERSON", "ENDS", "BY"], "No open invites.");
        for invite in &team.invites {
            let by = team.members.iter().find(|member| member.machine == invite.by);
            invites.row([
                Cell::id(invite.invite_id),
                Cell::new(invite.person.as_str()),
                Cell::new(until(screen, invite.expires)),
                Cell::id(by.map_or_else(|| invite.by.to_string(), super::place)),
            ]);
        }

        let members = members.render(screen);
        let invites = invites.render(screen);
        let text = if screen.tty {
            let title = |text| screen.paint(Style::Strong, text);
            format!("{}\n{members}\n{}\n{invites}", title("MEMBERS"), title("INVITES"))
        } else {
            format!("{members}\n{invites}")
        };

        let mut admins = team.members.iter().filter(|member| member.role == Role::Admin);
        let note = match (admins.next(), admins.next()) {
            (Some(admin), None) if team.members.len() > 1 => Some(format!(
                "Warning: {} is the only admin device. If it is lost, nobody can invite or remove anyone.\nNext: on it, {ADD_AN_ADMIN}",
                super::place(admin)
            )),
            _ => None,
        };
        Ok(Report { note, ..Report::of(&team, text) })
    }
}

fn row(context: &Context, member: &Member) -> [Cell; 6] {
    let state = match (member.own.is_some(), member.online) {
        (true, _) => "this device",
        (false, true) => "online",
        (false, false) => "offline",
    };
    let style = if member.online || member.own.is_some() { Style::Plain } else { Style::Dim };
    [
        Cell::id(&member.person).styled(style),
        Cell::id(&member.label).styled(style),
        Cell::new(role(member.role)).styled(style),
        Cell::new(state).styled(style),
        Cell::new(when(&context.screen, member.added_at)).styled(style),
        Cell::id(member.machine).styled(style),
    ]
}
