//! `authors.json` in the home: who each author of a commit is. An author can be forged, so this grants nothing.
//! Spec: §11 "Answers"

use std::collections::BTreeMap;

use messaging_core::ids::PersonId;
use messaging_core::peer_text::one_line;
use messaging_ipc::scalars::Target;
use messaging_transcripts::CommitSummary;
use messaging_worker::home_file;
use messaging_worktree::repository::Repository;
use serde::{Deserialize, Serialize};

use crate::address::person::find_person;
use crate::address::{CliRecipient, own_person};
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::prompt;

pub(crate) const FILE: &str = "authors.json";

#[derive(Default, Serialize, Deserialize)]
struct AuthorsFile {
    /// The persons by email address, in lowercase.
    authors: BTreeMap<String, PersonId>,
}

/// Returns the colleague who made a commit, or `None` for the person. It asks once about an unknown author. `typed` overrides all that.
pub(crate) async fn find_colleague(
    context: &CliContext,
    repository: &Repository,
    commit: &CommitSummary,
    typed: Option<CliRecipient>,
) -> Result<Option<PersonId>, CliError> {
    let is_set_to = |key, value: &str| {
        repository.run(&["config", key]).is_ok_and(|own| own.eq_ignore_ascii_case(value))
    };
    // A forge may squash a change under another of the person's addresses.
    let is_own =
        || is_set_to("user.email", &commit.email) || is_set_to("user.name", &commit.author);
    if typed.as_ref().map_or_else(is_own, |typed| *typed == CliRecipient::Me) {
        return Ok(None);
    }

    let author = one_line(&format!("{} <{}>", commit.author, commit.email), 120);
    let no_team = |fault: CliError| CliError {
        message: format!("cannot ask {author}: {}", fault.message).into(),
        remedy: format!("{} If that is you, add `--to me`.", fault.remedy).into(),
        ..fault
    };
    let link = context.connect().await.map_err(no_team)?;
    let own = own_person(&link).await.map_err(no_team)?;

    let person = match typed {
        Some(typed) => find_person(&link, typed).await?,
        None => recall_or_ask(context, &link, commit.email.to_lowercase(), &author).await?,
    };
    Ok((person != own).then_some(person))
}

async fn recall_or_ask(
    context: &CliContext,
    link: &DaemonLink<'_>,
    email: String,
    author: &str,
) -> Result<PersonId, CliError> {
    let home = context.home()?;
    if let Some(person) = home_file::read::<AuthorsFile>(&home, FILE)?.authors.remove(&email)
        && let Ok(person) = find_person(link, CliRecipient::Named(Target::Person(person))).await
    {
        return Ok(person);
    }

    let unknown = || {
        CliError::usage(
            format!("unknown author {author}; nothing was sent"),
            "name the colleague with --to, or yourself with `--to me`.",
        )
    };
    if !context.prints_for_person() || !prompt::can_ask() {
        return Err(unknown());
    }
    let name =
        prompt::ask_for_choice(&format!("Who is {author}? Type their name in messaging, or me: "))
            .await?;
    if name.is_empty() {
        return Err(unknown());
    }

    let person = find_person(link, CliRecipient::parse(&name)?).await?;
    home_file::change(&home, FILE, |file: &mut AuthorsFile| {
        file.authors.insert(email, person.clone())
    })?;
    Ok(person)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn authors_of_version_99c3fbd2_open_intact() {
        let recorded = include_bytes!(
            "../../crates/daemon-engine/src/tests/released/99c3fbd2/answers/authors.json"
        );
        let home = tempfile::tempdir().unwrap();
        messaging_runtime::files::write_new(&home.path().join(FILE), recorded).unwrap();

        let file = home_file::read::<AuthorsFile>(home.path(), FILE).unwrap();
        assert_eq!(file.authors["alice@example.org"].as_str(), "alice");
    }
}
