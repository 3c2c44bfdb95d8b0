//! `messaging join`.
//! Spec: §11, §4 "Invites"

use messaging_core::ids::Label;

use super::init::InitStepsArgs;
use crate::context::CliContext;
use crate::error::CliError;
use crate::people::devices::confirming::ConfirmDevicesArgs;
use crate::people::team::membership::{InitTeamOptions, ParsedInviteTicket};
use crate::teams;
use crate::teams::further::{FurtherTeamArgs, label_of};
use crate::terminal::render::CliOutput;

/// Join a team with an invitation, and set up this device and your coding agents
///
/// Paste the line from `messaging invite`. Words, quotes and line breaks around the ticket do no harm. The command does
/// everything that `messaging init` does. It shows the plan, which names any server that it will contact, and asks once.
///
/// If you are in a team with other people already, you stay in it. The new team is for the agents in the current
/// repository, or in --folder.
///
/// If the team has other devices with your name, it asks whether they are yours. A script passes --confirm.
///
/// A personal team that you already have is archived with its keys, under archive/ in messaging's folder. So is a team
/// with a relay in which you are the only person, unless you give --yes.
///
/// If the invitation is to your own team on another relay, the device moves there. If that relay refuses it, your
/// membership is archived in the same way, with its chats and unsent mail, and you join anew.
///
/// Examples:
///   messaging join -
///   messaging join - --label laptop --yes < invitation
///
/// See also: messaging invite, messaging init, messaging teams
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct JoinArgs {
    /// The invitation; `-` reads it from standard input, where other users cannot see it
    #[arg(value_name = "LINE|-", default_value = "-")]
    invitation: Vec<String>,
    /// Set this device's label [default: the host name]
    #[arg(long, value_name = "LABEL")]
    label: Option<Label>,
    #[command(flatten)]
    own_devices: ConfirmDevicesArgs,
    #[command(flatten)]
    further: FurtherTeamArgs,
    #[command(flatten)]
    steps: InitStepsArgs,
}

impl JoinArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let invite = ParsedInviteTicket::read(&self.invitation.join(" "), self.own_devices).await?;
        let title = invite.ticket.name.as_ref().map(|name| name.as_str().to_owned());
        let member = find_member(context, &invite)?;
        if member.is_some() && self.further.is_given() {
            return Err(CliError::usage(
                "you are in that team already",
                "to give it a folder, see `messaging help teams`.",
            ));
        }
        let is_further = member.is_none()
            && (self.further.is_given()
                || teams::require_team(context).is_err()
                || (!context.has_named_home()
                    && context.globals.in_team.is_none()
                    && invite.needs_further_home(context).await?));
        let further = if is_further {
            Some(self.further.plan(context, title.as_deref()).await?)
        } else {
            None
        };
        let context =
            further.as_ref().map(|further| &further.context).or(member.as_ref()).unwrap_or(context);

        let invite = Some(invite);
        let options = InitTeamOptions {
            invite,
            may_rejoin: true,
            label: self.label.or_else(|| further.as_ref()?.first_label()),
            ..InitTeamOptions::default()
        };
        let output =
            self.steps.set_up(context, options, "messaging join -", further.as_ref()).await?;
        if member.is_none() && output.json["archive"].is_string() {
            rename_replaced_team(context, title.as_deref())?;
        }
        Ok(output)
    }
}

/// Returns the context of the team that the invitation is for, if the person is in it already.
fn find_member(
    context: &CliContext,
    invite: &ParsedInviteTicket,
) -> Result<Option<CliContext>, CliError> {
    for team in std::iter::once(context.clone())
        .chain(teams::others(context).into_iter().map(|(_, other)| other))
    {
        if invite.is_for_home(&team.home()?)? {
            return Ok(Some(team));
        }
    }
    Ok(None)
}

/// Keeps the old team's name from standing for the new one. If that has no free name, the old one stays.
fn rename_replaced_team(context: &CliContext, title: Option<&str>) -> Result<(), CliError> {
    let Some((chosen, name)) = context.team()?.zip(title.and_then(label_of)) else { return Ok(()) };
    let mut table = chosen.table.clone();
    if table.rename(&chosen.row, &name).is_ok() {
        table.replace(Some(&chosen.table)).map_err(teams::table_error)?;
    }
    Ok(())
}
