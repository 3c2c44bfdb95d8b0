//! `messaging team invite`.
//! Spec: §11, §4 "Invites"

use crate::context::CliContext;
use crate::error::CliError;
use crate::people::team::invitee::InviteeArgs;
use crate::terminal::render::CliOutput;

/// Create an invite ticket that lets one device of a person join the team
///
/// The ticket is printed once and not stored. Anyone who has it can join as that person, once, until it expires, so
/// share it privately. If the name is in the team already, it asks first; a script passes --yes.
///
/// Examples:
///   messaging team invite bob
///   messaging team invite bob --expires 2h
///
/// See also: messaging team join, messaging team revoke
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct TeamInviteArgs {
    #[command(flatten)]
    invitee: InviteeArgs,
}

impl TeamInviteArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        self.invitee.check_name()?;
        let instruction = "\nThey run `messaging join -` and paste it.";
        self.invitee.create_ticket(context, &context.connect().await?, instruction).await
    }
}
