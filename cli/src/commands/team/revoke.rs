//! `messaging team revoke`.
//! Spec: §11

use clap_complete::ArgValueCompleter;
use messaging_core::code::Code;
use messaging_core::ids::Ulid;
use messaging_ipc::call;
use messaging_ipc::methods::team::Revoke as Params;

use crate::context::CliContext;
use crate::error::CliError;
use crate::help::complete;
use crate::terminal::render::CliOutput;

/// Revoke an invite, so that its ticket no longer works
///
/// Examples:
///   messaging team revoke 01JZ3V7H2Q4W8X9Y0Z1A2B3C4D
///   messaging team revoke 01JZ3V7H2Q4W8X9Y0Z1A2B3C4D --json
///
/// See also: messaging team list, messaging team invite
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct TeamRevokeArgs {
    /// Invite id, from `messaging team list`
    #[arg(value_name = "INVITE", add = ArgValueCompleter::new(complete::invites))]
    invite: Ulid,
}

impl TeamRevokeArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        if !crate::people::team::host_wait::confirm_change(context, &link).await? {
            return Ok(CliOutput::declined());
        }

        let call_result = link.call::<call::TeamRevoke>(&Params { invite_id: self.invite }).await;
        let revoke_response = call_result.map_err(|fault| {
            fault.with_remedy_for_code(Code::InviteInvalid, "check `messaging team list`.")
        })?;
        Ok(CliOutput::of(&revoke_response, "revoked\n"))
    }
}
