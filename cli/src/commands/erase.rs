//! `messaging erase`.
//! Spec: §11, §15.9, §15.10

use messaging_core::ids::PersonId;
use messaging_ipc::call;
use messaging_ipc::params::identity::Erase as Params;
use messaging_ipc::results::identity::{ErasePreview, Erased};
use messaging_ipc::shapes::LoginState;

use super::login::{PATIENCE, signed_in};
use super::status::counted;
use crate::context::Context;
use crate::fault::Fault;
use crate::prompt;
use crate::render::{Facts, Report};

/// Permanently erase your account from the directory
///
/// Every device of yours is removed and nobody can write to you any more. The same account can never come back there. What is on
/// your devices, and what others got from you, stays where it is.
///
/// You are asked twice, and sign in. --yes answers the first question only.
///
/// Examples:
///   messaging erase
///   messaging erase --yes-erase-my-account
///
/// See also: messaging export, messaging device remove
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Erase {
    /// Do it without asking
    #[arg(long)]
    yes_erase_my_account: bool,
}

impl Erase {
    pub(crate) async fn run(self, context: &Context) -> Result<Report, Fault> {
        let link = context.connect_for(PATIENCE).await?;
        let params = Params { token: None };
        let preview = link.call::<call::DirectoryErasePreview>(&params).await?;
        if !self.yes_erase_my_account && !is_sure(context, &preview).await? {
            return Ok(Report::declined());
        }
        let erased = link.call::<call::DirectoryErase>(&params).await?;
        let report = match &erased {
            Erased::Done { .. } => Report::of(&erased, "erased your account\n"),
            Erased::SignIn { login } => {
                let done: LoginState = signed_in(context, &link, login).await?;
                Report::of(&done, "erased your account\n")
            }
        };
        Ok(report.noting("What is on this machine can still be read with `messaging chat` and `messaging export`."))
    }
}

/// Shows what goes, and asks twice.
async fn is_sure(context: &Context, preview: &ErasePreview) -> Result<bool, Fault> {
    if !prompt::can_ask() {
        return Err(Fault::usage(
            "this has to be confirmed, and there is nobody to ask; nothing was done",
            "run it again with --yes-erase-my-account when you are sure; --yes is not enough.",
        ));
    }
    context.present(|_| facts(preview));
    if !context.confirm("Erase your account from this directory, for good.").await? {
        return Ok(false);
    }
    let question = format!("Type {} to erase it: ", preview.person);
    Ok(is_named(&preview.person, &prompt::ask(&question).await?))
}

fn is_named(person: &PersonId, typed: &str) -> bool {
    typed.trim() == person.as_str()
}

fn facts(preview: &ErasePreview) -> Facts {
    let mut facts = Facts::default();
    let count = u64::try_from(preview.devices.len()).unwrap_or(u64::MAX);
    let labels: Vec<&str> = preview.devices.iter().map(|device| device.label.as_str()).collect();
    facts.add("Removed", format!("{}: {}", counted(count, "device"), labels.join(", ")));
    facts.add("Lost", &preview.lost);
    facts.add("Kept", &preview.kept);
    facts
}
