//! Finds the mailbox at which a person is asked.
//! Spec: §11 "Answers"

use messaging_core::ids::{Address, PersonId, SessionName};
use messaging_ipc::scalars::Target;

use super::{CliRecipient, check_known};
use crate::context::DaemonLink;
use crate::error::CliError;
use crate::mailbox;

/// Resolves a name to a person who exists.
pub(crate) async fn find_person(
    link: &DaemonLink<'_>,
    recipient: CliRecipient,
) -> Result<PersonId, CliError> {
    let person = recipient.resolve_person(link).await?;
    check_known(link, Some(&Target::Person(person.clone()))).await?;
    Ok(person)
}

/// Returns the address that reaches a person on all their devices.
pub(crate) fn mailbox_of(person: PersonId) -> Result<Address, CliError> {
    Ok(Address { person, session: SessionName::parse(mailbox::DEFAULT)?, label: None })
}
