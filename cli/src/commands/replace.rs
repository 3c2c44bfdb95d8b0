//! `messaging replace`.
//! Spec: §11, §15.9, §8.9

use messaging_core::code::Code;
use messaging_core::ids::Label;
use messaging_ipc::call;
use messaging_ipc::methods::identity::{Replace as Params, Replaced};

use crate::context::CliContext;
use crate::error::CliError;
use crate::people::account::sign_in::{POLL_TIMEOUT, describe_identity, wait_for_sign_in};
use crate::terminal::render::CliOutput;

/// Replace this device's keys
///
/// Use this for a messaging folder that was restored from a backup, if its keys are missing or another device may still use them.
/// Your conversations, tasks and grants carry over to the new keys. You may have to sign in twice. If the command is
/// interrupted, run it again to resume.
///
/// Examples:
///   messaging replace
///   messaging replace --label laptop
///
/// See also: messaging login, messaging device remove, messaging doctor
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct ReplaceArgs {
    /// Set a new label for this device [default: the current label]
    #[arg(long, value_name = "LABEL")]
    label: Option<Label>,
}

impl ReplaceArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect_for(POLL_TIMEOUT).await?;
        let params = Params { token: None, label: self.label };
        let preview =
            link.call::<call::IdentityReplacePreview>(&params).await.map_err(with_next_steps)?;
        let confirm_prompt = match preview.sign_ins {
            0 => preview.sentence,
            1 => format!("{} You will be asked to sign in once.", preview.sentence),
            count => format!("{} You will be asked to sign in {count} times.", preview.sentence),
        };
        if !context.confirm(&confirm_prompt).await? {
            return Ok(CliOutput::declined());
        }
        loop {
            let replace_result =
                link.call::<call::IdentityReplace>(&params).await.map_err(with_next_steps)?;
            match &replace_result {
                Replaced::Done { .. } => {
                    let text = describe_identity(context, &link).await?;
                    return Ok(CliOutput::of(&replace_result, text));
                }
                Replaced::SignIn { login, .. } => {
                    wait_for_sign_in(context, &link, login).await?;
                }
                Replaced::Token { .. } => {
                    let waiting_message =
                        "the new keys are waiting for this device's host to sign in";
                    return Err(CliError::new(Code::TicketRequired, waiting_message));
                }
            }
        }
    }
}

/// Adds next steps to errors: a device that never signed in has no keys to replace, and an account
/// has a device limit.
fn with_next_steps(fault: CliError) -> CliError {
    fault
        .with_remedy_for_code(
            Code::NoIdentity,
            "run `messaging login`: this device has no keys to replace yet.",
        )
        .with_remedy_for_code(
            Code::DeviceLimit,
            "on another device, run `messaging device remove DEVICE` for a device that you no \
             longer use.",
        )
}
