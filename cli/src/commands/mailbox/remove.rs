//! `messaging mailbox remove`.
//! Spec: §11

use clap_complete::ArgValueCompleter;
use messaging_core::code::Code;
use messaging_core::ids::SessionName;
use messaging_ipc::call;
use messaging_ipc::params::KeyOnly;

use crate::context::CliContext;
use crate::error::CliError;
use crate::help::complete;
use crate::mail::mailbox::CliMailbox;
use crate::terminal::render::CliOutput;

/// Remove a mailbox, ending its session and deleting its key
///
/// The mailbox's messages can no longer be read from the command line.
///
/// Examples:
///   messaging mailbox remove
///   messaging mailbox remove test --yes
///
/// See also: messaging mailbox list
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct MailboxRemoveArgs {
    /// Mailbox name
    #[arg(value_name = "NAME", default_value = "cli", add = ArgValueCompleter::new(complete::mailboxes))]
    name: SessionName,
}

impl MailboxRemoveArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let mailbox = CliMailbox::of(context, Some(&self.name))?;
        if !mailbox.exists() {
            return Err(CliError::new(
                Code::NotFound,
                format!("there is no mailbox \"{}\"", self.name),
            )
            .with_remedy("check `messaging mailbox list`."));
        }
        let confirm_prompt =
            format!("Remove the mailbox {}; its messages can no longer be read.", self.name);
        if !context.confirm(&confirm_prompt).await? {
            return Ok(CliOutput::declined());
        }
        let link = context.connect().await?;
        let mailbox_key = mailbox.open(&link).await?;
        let unregister_result =
            link.call::<call::SessionUnregister>(&KeyOnly { key: mailbox_key }).await?;
        // Delete the key last, because ending the session needs it.
        mailbox.delete()?;
        Ok(CliOutput::of(&unregister_result, format!("removed {}\n", self.name)))
    }
}
