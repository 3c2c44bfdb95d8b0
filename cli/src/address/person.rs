//! Finds the mailbox at which a person is asked.
//! Spec: §11 "Answers"

use std::path::Path;

use messaging_core::code::Code;
use messaging_core::ids::{Address, PersonId, SessionName};
use messaging_ipc::current::call;
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::Target;
use messaging_ipc::shapes::DirectoryEntry;
use messaging_worktree::repository::Repository;

use super::{CliRecipient, check_known};
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::{mailbox, prompt};

/// Resolves a name to a person who exists.
pub(crate) async fn find_person(
    link: &DaemonLink<'_>,
    recipient: CliRecipient,
) -> Result<PersonId, CliError> {
    let person = recipient.resolve_person(link).await?;
    check_known(link, Some(&Target::Person(person.clone()))).await?;
    Ok(person)
}

/// Returns a person's mailbox. Among several devices, an online one with an agent named like the current repository wins.
/// Otherwise a terminal asks.
pub(crate) async fn mailbox_of(
    context: &CliContext,
    link: &DaemonLink<'_>,
    person: PersonId,
) -> Result<Address, CliError> {
    let mut entries = link.call::<call::ContactsList>(&Nothing {}).await?.entries;
    entries.retain(|entry| entry.person == person);
    let mailboxes: Vec<_> =
        entries.iter().filter(|entry| entry.agent.as_str() == mailbox::DEFAULT).collect();
    let mut address =
        Address { person, session: SessionName::parse(mailbox::DEFAULT)?, label: None };
    if mailboxes.len() < 2 {
        return Ok(address);
    }

    let repository = Repository::containing(Path::new("."))
        .ok()
        .map(|repository| repository.name().to_lowercase());
    let works_there = |agent: &DirectoryEntry| {
        let suffix = repository.as_ref().and_then(|name| agent.agent.as_str().strip_prefix(name));
        agent.online
            && suffix.is_some_and(|suffix| suffix.is_empty() || suffix.parse::<i32>().is_ok())
    };
    let mut chosen = mailboxes.iter().position(|mailbox| {
        entries.iter().any(|agent| agent.device == mailbox.device && works_there(agent))
    });
    if chosen.is_none() && context.prints_for_person() && prompt::can_ask() {
        let labels: Vec<_> = mailboxes
            .iter()
            .map(|entry| {
                format!("{} ({})", entry.label, if entry.online { "online" } else { "offline" })
            })
            .collect();
        let picked = prompt::pick("Which of their devices gets the question?", &labels).await?;
        chosen = Some(picked.ok_or(CliError::usage(
            "no device was chosen, so nothing was sent",
            "run the command again.",
        ))?);
    }
    if chosen.is_none() {
        let names = link.fetch_display_names(&mailboxes).await;
        let choices: Vec<_> =
            mailboxes.iter().map(|entry| names.with_person_name(entry.address.as_str())).collect();
        return Err(CliError::new(Code::AmbiguousAddress, "that person has several devices")
            .with_remedy(format!("name one of {}.", choices.join(", "))));
    }
    address.label = chosen.map(|index| mailboxes[index].label.clone());
    Ok(address)
}
