//! `messaging team role`.
//! Spec: §11

use clap::ValueEnum;
use clap_complete::ArgValueCompleter;
use messaging_core::roster::Role;
use messaging_ipc::call;
use messaging_ipc::methods::team::SetRole as Params;

use super::TeamDeviceRef;
use crate::context::CliContext;
use crate::error::CliError;
use crate::help::complete;
use crate::people::team;
use crate::terminal::render::CliOutput;

/// Change a device's role to admin or member
///
/// Admins can invite, remove and change roles. When an admin becomes a member, that device's open invites are revoked.
///
/// Examples:
///   messaging team role bob@laptop admin
///   messaging team role bob@laptop member
///
/// See also: messaging team list, messaging team remove
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct TeamRoleArgs {
    /// Device id, or <person>@<label>
    #[arg(value_name = "DEVICE", allow_hyphen_values = true, add = ArgValueCompleter::new(complete::machines))]
    machine: TeamDeviceRef,
    /// New role
    #[arg(value_name = "ROLE")]
    role: MemberRoleArg,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum MemberRoleArg {
    Admin,
    Member,
}

impl TeamRoleArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        let machine = self.machine.find(&link).await?.machine;
        if !team::host_wait::confirm_change(context, &link).await? {
            return Ok(CliOutput::declined());
        }

        let role = match self.role {
            MemberRoleArg::Admin => Role::Admin,
            MemberRoleArg::Member => Role::Member,
        };
        let role_result = link.call::<call::TeamRole>(&Params { machine, role }).await?;
        let role = team::role_name(role_result.member.role);
        let text = format!("{} is now {role}\n", team::member_name(&role_result.member));
        Ok(CliOutput::of(&role_result, text))
    }
}
