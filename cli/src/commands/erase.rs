//! `messaging erase`.
//! Spec: §11, §15.9, §15.10

use messaging_actions::wording::count_with_noun;
use messaging_core::ids::PersonId;
use messaging_ipc::call;
use messaging_ipc::methods::identity::{Erase as Params, ErasePreview, Erased};
use messaging_ipc::shapes::LoginState;

use crate::context::CliContext;
use crate::error::CliError;
use crate::people::account::sign_in::{POLL_TIMEOUT, wait_for_sign_in};
use crate::terminal::prompt;
use crate::terminal::render::{CliOutput, KeyValueList};

/// Permanently erase your account from the directory
///
/// All your devices are removed, and nobody can write to you any more. The account can never rejoin this directory.
/// Data on your devices, and messages that others received from you, are not erased.
///
/// You must confirm twice and sign in. --yes skips only the first confirmation.
///
/// Examples:
///   messaging erase
///   messaging erase --yes-erase-my-account
///
/// See also: messaging export, messaging device remove
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct EraseArgs {
    /// Skip the confirmation prompt
    #[arg(long)]
    yes_erase_my_account: bool,
}

impl EraseArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect_for(POLL_TIMEOUT).await?;
        let params = Params { token: None };
        let preview = link.call::<call::DirectoryErasePreview>(&params).await?;
        if !self.yes_erase_my_account && !confirm_twice(context, &preview).await? {
            return Ok(CliOutput::declined());
        }
        let erase_result = link.call::<call::DirectoryErase>(&params).await?;
        let report = match &erase_result {
            Erased::Done { .. } => CliOutput::of(&erase_result, "erased your account\n"),
            Erased::SignIn { login } => {
                let login_state: LoginState = wait_for_sign_in(context, &link, login).await?;
                CliOutput::of(&login_state, "erased your account\n")
            }
        };
        Ok(report.with_note(
            "You can still read the messages on this device with `messaging chat` and `messaging \
             export`.",
        ))
    }
}

/// Shows what will be erased, and asks for confirmation twice.
async fn confirm_twice(context: &CliContext, preview: &ErasePreview) -> Result<bool, CliError> {
    if !prompt::can_ask() {
        return Err(CliError::usage(
            "confirmation is required, but there is no terminal to prompt on; nothing was done",
            "run the command again with --yes-erase-my-account if you are sure; --yes is not \
             enough.",
        ));
    }
    context.print_required_facts(|_| describe_erase_preview(preview));
    if !context.confirm("Permanently erase your account from this directory.").await? {
        return Ok(false);
    }
    let question = format!("Type {} to confirm: ", preview.person);
    Ok(matches_person_id(&preview.person, &prompt::ask(&question).await?))
}

fn matches_person_id(person: &PersonId, typed: &str) -> bool {
    typed.trim() == person.as_str()
}

fn describe_erase_preview(preview: &ErasePreview) -> KeyValueList {
    let mut facts = KeyValueList::default();
    let device_count = u64::try_from(preview.devices.len()).unwrap_or(u64::MAX);
    let labels: Vec<&str> = preview.devices.iter().map(|device| device.label.as_str()).collect();
    facts.add(
        "Removed",
        format!("{}: {}", count_with_noun(device_count, "device"), labels.join(", ")),
    );
    facts.add("Lost", &preview.lost);
    facts.add("Kept", &preview.kept);
    facts
}
