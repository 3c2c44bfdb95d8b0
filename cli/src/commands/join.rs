//! `messaging join`.
//! Spec: §11, §4 "Invites"

use messaging_core::ids::Label;

use super::init::InitStepsArgs;
use crate::context::CliContext;
use crate::error::CliError;
use crate::people::devices::confirming::ConfirmDevicesArgs;
use crate::people::team::membership::{InitTeamOptions, ParsedInviteTicket};
use crate::terminal::render::CliOutput;

/// Join a team with an invitation, and set up this device and your coding agents
///
/// Paste the line from `messaging invite`. Words, quotes and line breaks around the ticket do no harm. The command does
/// everything that `messaging init` does. It shows the plan, which names any server that it will contact, and asks once.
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
/// See also: messaging invite, messaging init, messaging status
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
    steps: InitStepsArgs,
}

impl JoinArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let invite =
            Some(ParsedInviteTicket::read(&self.invitation.join(" "), self.own_devices).await?);
        let options = InitTeamOptions {
            invite,
            may_rejoin: true,
            label: self.label,
            ..InitTeamOptions::default()
        };
        self.steps.set_up(context, options, "messaging join -").await
    }
}
