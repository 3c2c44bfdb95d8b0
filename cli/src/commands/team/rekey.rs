//! `messaging team rekey`.
//! Spec: §11, §4 "Encryption-key rotation"

use clap_complete::ArgValueCompleter;
use messaging_ipc::call;
use messaging_ipc::methods::team::OneMachine;

use super::TeamDeviceRef;
use crate::context::CliContext;
use crate::error::CliError;
use crate::help::complete;
use crate::people::team;
use crate::terminal::render::CliOutput;

/// Revoke another device's encryption key, if you suspect that it was stolen
///
/// The key is replaced by one that nobody holds. Nobody can decrypt new messages to that device until it publishes a
/// new key with `messaging identity rotate-enc`. Removing the device is the safer option.
///
/// Examples:
///   messaging team rekey bob@laptop
///   messaging team rekey bob@laptop --yes
///
/// See also: messaging identity rotate-enc, messaging team remove
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct TeamRekeyArgs {
    /// Device id, or <person>@<label>
    #[arg(value_name = "DEVICE", allow_hyphen_values = true, add = ArgValueCompleter::new(complete::machines))]
    machine: TeamDeviceRef,
}

impl TeamRekeyArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        let member = self.machine.find(&link).await?;
        let member_name = team::member_name(&member);
        let confirm_prompt = format!(
            "Revoke the encryption key of {member_name}. Messages to that device cannot be decrypted until it publishes a new key."
        );
        if !context.confirm(&confirm_prompt).await? {
            return Ok(CliOutput::declined());
        }
        let machine = OneMachine { machine: member.machine };
        let rekey_result = link.call::<call::TeamRekey>(&machine).await?;
        let report =
            CliOutput::of(&rekey_result, format!("revoked the encryption key of {member_name}\n"));
        Ok(report.with_note("Next: on that device, run `messaging identity rotate-enc`."))
    }
}
