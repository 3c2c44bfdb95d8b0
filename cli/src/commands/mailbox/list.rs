//! `messaging mailbox list`.
//! Spec: §11

use serde_json::json;

use crate::context::CliContext;
use crate::error::CliError;
use crate::mail::mailbox::CliMailbox;
use crate::terminal::render::{CliOutput, OutputTable, TableCell};

/// List the command line's mailboxes in this messaging folder
///
/// Examples:
///   messaging mailbox list
///   messaging mailbox list --json
///
/// See also: messaging mailbox remove, messaging inbox
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct MailboxListArgs {}

impl MailboxListArgs {
    pub(crate) fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let mailboxes = CliMailbox::all(context)?;
        let mut table = OutputTable::new(&["NAME"], "No mailboxes.");
        for mailbox in &mailboxes {
            table.add_row([TableCell::id(&mailbox.name)]);
        }
        let names: Vec<&str> = mailboxes.iter().map(|mailbox| mailbox.name.as_str()).collect();
        Ok(CliOutput::new(json!({"mailboxes": names}), table.render(&context.screen)))
    }
}
