//! Reads `bob@shop`, which people type for Bob's agent `bob/shop`.
//! Spec: §11

use std::collections::BTreeSet;

use messaging_ipc::call;
use messaging_ipc::params::Nothing;

use super::labels::confirmed_labels;
use super::{CliRecipient, own_person};
use crate::context::CliContext;
use crate::error::CliError;
use crate::input::typo::is_one_typo;
use crate::mail::mailbox;
use crate::terminal::render::safe_line;

/// Parses an address. In a typed command, a person's name and their agent's may stand on either side of an `@`.
///
/// Errors: usage, with the addresses that may be meant.
pub(super) async fn parse_or_correct(
    context: &CliContext,
    text: &str,
) -> Result<CliRecipient, CliError> {
    let recipient = CliRecipient::parse(text)?;
    let CliRecipient::Mailed(email, None) = &recipient else { return Ok(recipient) };
    let Some((left, right)) = email.as_str().split_once('@') else { return Ok(recipient) };
    // Without a daemon the names cannot be checked, and the caller reports that.
    let Ok(link) = context.connect().await else { return Ok(recipient) };
    let is_in_directory = link.is_in_directory().await;
    if right.contains('.') || (is_in_directory && !context.is_typed_command()) {
        return Ok(recipient);
    }

    let entries = link.call::<call::ContactsList>(&Nothing {}).await?.entries;
    let names = link.fetch_display_names(&entries).await;
    let mut agents = BTreeSet::new();
    let mut guesses = BTreeSet::new();
    for entry in &entries {
        let person = names.typeable_name(&entry.person);
        let pair = (person.as_str(), entry.agent.as_str());
        if pair == (left, right) || pair == (right, left) {
            agents.insert(format!("{person}/{}", entry.agent));
        } else if person == left && entry.label.as_str() == right {
            guesses.insert(format!("{person}/{}@{right}", mailbox::DEFAULT));
        }
    }

    if let (Some(meant), 1, true) = (agents.first(), agents.len(), guesses.is_empty())
        && context.is_typed_command()
    {
        context.print_note(&format!("Taking {left}@{right} as {meant}."));
        return CliRecipient::parse(meant);
    }

    guesses.append(&mut agents);
    if guesses.is_empty() {
        let me = own_person(&link).await?;
        for entry in &entries {
            let guess = if entry.person == me && entry.agent.as_str() == left {
                format!("{left}@{}", entry.label)
            } else if names.typeable_name(&entry.person) == left
                && is_one_typo(right, entry.label.as_str())
            {
                format!("{left}/{}@{}", mailbox::DEFAULT, entry.label)
            } else {
                continue;
            };
            if confirmed_labels(&link, &entry.person).await.contains(&entry.label) {
                guesses.insert(guess);
            }
        }
    }
    if guesses.is_empty()
        && !is_in_directory
        && entries.iter().any(|entry| entry.person.as_str() == left)
    {
        guesses.insert(safe_line(&format!("{left}/{right}")));
    }
    if guesses.is_empty() {
        return Ok(recipient);
    }
    let message = format!("invalid address \"{}\"", safe_line(email.as_str()));
    Err(CliError::usage(message, "").with_suggestions(guesses))
}
