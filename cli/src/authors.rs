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

/// The person's name and address in git, as they have set them and after `.mailmap`.
#[derive(Debug, Default)]
pub(crate) struct GitIdentity {
    names: Vec<String>,
    emails: Vec<String>,
}

impl GitIdentity {
    pub(crate) fn of(repository: &Repository) -> Self {
        let setting = |key| repository.run(&["config", key]).unwrap_or_default();
        let name = setting("user.name");
        let email = setting("user.email");
        let mapped = repository.run(&["check-mailmap", "--", &format!("{name} <{email}>")]);
        let mapped = mapped.unwrap_or_default();
        let (mapped_name, mapped_email) =
            mapped.trim_end_matches('>').split_once('<').unwrap_or_default();
        Self {
            names: vec![name, mapped_name.trim().to_owned()],
            emails: vec![email, mapped_email.to_owned()],
        }
    }

    /// Returns "you", or else `name`. Somebody who calls themselves that gets their address instead.
    pub(crate) fn label_author(&self, commit: &CommitSummary, name: &str) -> String {
        if self.is_author_of(commit) {
            "you".to_owned()
        } else if name.trim().eq_ignore_ascii_case("you") {
            format!("<{}>", one_line(&commit.email, 28))
        } else {
            one_line(name, 28)
        }
    }

    /// The name is enough, because a forge may squash a change under another of the person's addresses.
    pub(crate) fn is_author_of(&self, commit: &CommitSummary) -> bool {
        let has = |own: &[String], value: &str| {
            !value.is_empty() && own.iter().any(|own| own.eq_ignore_ascii_case(value))
        };
        has(&self.emails, &commit.email)
            || has(&self.emails, &commit.recorded_email)
            || has(&self.names, &commit.author)
    }
}

/// Returns the colleague who made a commit, or `None` for the person. It asks once about an unknown author. `typed` overrides all that.
pub(crate) async fn find_colleague(
    context: &CliContext,
    repository: &Repository,
    commit: &CommitSummary,
    typed: Option<CliRecipient>,
) -> Result<Option<PersonId>, CliError> {
    let is_own = || GitIdentity::of(repository).is_author_of(commit);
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
        None => recall_or_ask(context, &link, commit, &author).await?,
    };
    Ok((person != own).then_some(person))
}

async fn recall_or_ask(
    context: &CliContext,
    link: &DaemonLink<'_>,
    commit: &CommitSummary,
    author: &str,
) -> Result<PersonId, CliError> {
    let home = context.home()?;
    let email = commit.email.to_lowercase();
    let mut known = home_file::read::<AuthorsFile>(&home, FILE)?.authors;
    // Version 0.6.0 did not use `.mailmap`.
    if let Some(person) =
        known.remove(&email).or(known.remove(&commit.recorded_email.to_lowercase()))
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
