//! `messaging team list`.
//! Spec: §11

use messaging_core::roster::Role;
use messaging_ipc::shapes::Member;

use crate::computer::status_report::ADD_AN_ADMIN;
use crate::context::CliContext;
use crate::error::CliError;
use crate::people::team::{self, role_name};
use crate::terminal::render::{
    CliOutput, OutputTable, TableCell, format_future_time, format_past_time,
};
use crate::terminal::screen::TextStyle;

/// List the team's devices and open invites
///
/// Examples:
///   messaging team list
///   messaging team list --json
///
/// See also: messaging team role, messaging team remove, messaging team card
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct TeamListArgs {}

impl TeamListArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        let team = team::list(&link).await?;
        let screen = &context.screen;

        let mut members = OutputTable::new(
            &["PERSON", "LABEL", "ROLE", "STATE", "JOINED", "DEVICE"],
            "No devices.",
        );
        // The roster is ordered by device id, so sort by person for readability.
        let mut listed_members: Vec<&Member> = team.members.iter().collect();
        listed_members
            .sort_by_cached_key(|member| (member.person.to_string(), member.label.to_string()));
        for member in listed_members {
            members.add_row(member_row(context, member));
        }

        let mut invites = OutputTable::new(&["INVITE", "PERSON", "ENDS", "BY"], "No open invites.");
        for invite in &team.invites {
            let inviter = team.members.iter().find(|member| member.machine == invite.by);
            invites.add_row([
                TableCell::id(invite.invite_id),
                TableCell::new(invite.person.as_str()),
                TableCell::new(format_future_time(screen, invite.expires)),
                TableCell::id(inviter.map_or_else(|| invite.by.to_string(), team::member_name)),
            ]);
        }

        let members = members.render(screen);
        let invites = invites.render(screen);
        let text = if screen.tty {
            let style_heading = |text| screen.paint(TextStyle::Strong, text);
            format!(
                "{}\n{members}\n{}\n{invites}",
                style_heading("MEMBERS"),
                style_heading("INVITES")
            )
        } else {
            format!("{members}\n{invites}")
        };

        let mut admins = team.members.iter().filter(|member| member.role == Role::Admin);
        let note = match (admins.next(), admins.next()) {
            (Some(admin), None) if team.members.len() > 1 => Some(format!(
                "Warning: {} is the only admin device. If it is lost, nobody can invite or remove anyone.\nNext: on it, {ADD_AN_ADMIN}",
                team::member_name(admin)
            )),
            _ => None,
        };
        Ok(CliOutput { note, ..CliOutput::of(&team, text) })
    }
}

fn member_row(context: &CliContext, member: &Member) -> [TableCell; 6] {
    let state = match (member.own.is_some(), member.online) {
        (true, _) => "this device",
        (false, true) => "online",
        (false, false) => "offline",
    };
    let style =
        if member.online || member.own.is_some() { TextStyle::Plain } else { TextStyle::Dim };
    [
        TableCell::id(&member.person).styled(style),
        TableCell::id(&member.label).styled(style),
        TableCell::new(role_name(member.role)).styled(style),
        TableCell::new(state).styled(style),
        TableCell::new(format_past_time(&context.screen, member.added_at)).styled(style),
        TableCell::id(member.machine).styled(style),
    ]
}
