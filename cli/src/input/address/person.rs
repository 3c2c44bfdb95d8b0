//! Finds the mailbox at which a person is asked.
//! Spec: §11 "Answers"

use messaging_core::code::Code;
use messaging_core::ids::{Address, PersonId, SessionName};
use messaging_ipc::scalars::Target;

use super::{CliRecipient, check_known, own_person};
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::mail::mailbox;

/// Resolves a name to a person who exists.
pub(crate) async fn find_person(
    link: &DaemonLink<'_>,
    recipient: CliRecipient,
) -> Result<PersonId, CliError> {
    let person = recipient.resolve_person(link).await?;
    check_known(link, Some(&Target::Person(person.clone()))).await?;
    Ok(person)
}

/// Turns a colleague into their mailbox. Any other recipient stays as it is.
pub(crate) async fn to_colleagues_mailbox(
    context: &CliContext,
    recipient: CliRecipient,
) -> Result<CliRecipient, CliError> {
    if !recipient.is_person() {
        return Ok(recipient);
    }
    let link = context.connect().await?;
    match find_person(&link, recipient.clone()).await {
        Ok(person) if person != own_person(&link).await? => {
            Ok(CliRecipient::Named(Target::Agent(mailbox_of(person)?)))
        }
        Err(fault) if fault.code != Code::NotFound => Err(fault),
        _ => Ok(recipient),
    }
}

/// Returns the address that reaches a person on all their devices.
pub(crate) fn mailbox_of(person: PersonId) -> Result<Address, CliError> {
    Ok(Address { person, session: SessionName::parse(mailbox::DEFAULT)?, label: None })
}
