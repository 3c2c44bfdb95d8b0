//! `messaging contact card`.
//! Spec: §11, §6.9 "Contact cards"

use clap_complete::ArgValueCompleter;
use messaging_actions::names::DisplayNames;
use messaging_ipc::call;
use messaging_ipc::methods::people::OnePerson;

use crate::context::CliContext;
use crate::error::CliError;
use crate::help::complete;
use crate::input::address::CliRecipient;
use crate::input::address::suggest::call_about_persons;
use crate::terminal::render::CliOutput;

/// Refresh the permissions that a contact has given you
///
/// Works at most once a day per person. The result appears in `messaging contact list`.
///
/// Examples:
///   messaging contact card bob
///   messaging contact card bob --json
///
/// See also: messaging people show, messaging contact list
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct ContactCardArgs {
    /// Person's name, email or id
    #[arg(value_name = "PERSON", add = ArgValueCompleter::new(complete::persons))]
    person: String,
}

impl ContactCardArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let recipient = CliRecipient::parse(&self.person)?;
        let link = context.connect().await?;
        let person = recipient.resolve_person(&link).await?;
        let card_result = call_about_persons::<call::CardGet>(
            &link,
            &OnePerson { person: person.clone() },
            [&person],
        )
        .await?;
        let person_name = DisplayNames::of(&link, &person).await.typeable_name(&person);
        let text = if card_result.sent {
            format!("asked {person_name} for their current permissions\n")
        } else {
            format!("{person_name} was asked within the last day\n")
        };
        Ok(CliOutput::of(&card_result, text))
    }
}
