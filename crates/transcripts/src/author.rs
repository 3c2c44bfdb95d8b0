//! Finds the person behind a commit.
//! Spec: §11 "Answers"

use std::collections::BTreeMap;
use std::fmt;

use messaging_worktree::repository::Repository;

use crate::commit::CommitSummary;

/// A commit with more co-authors has no single one worth finding.
const MAX_CO_AUTHORS: usize = 20;
/// The words that mark a program in a name, or before the `@` of an address.
const BOT_WORDS: &[&str] = &[
    "actions",
    "automation",
    "bot",
    "buildbot",
    "cursoragent",
    "dependabot",
    "mergebot",
    "noreply",
    "robot",
];
/// The names that mark one only as a whole, because some are also people's surnames.
const BOT_NAMES: &[&str] =
    &["bors", "ci", "codex", "copilot", "homu", "jenkins", "mergify", "renovate"];

/// A name and an address in git, after `.mailmap`. Anybody can forge them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommitAuthor {
    /// The name.
    pub name: String,
    /// The email address.
    pub email: String,
}

impl CommitAuthor {
    /// Reads `Name <address>`, and applies the repository's `.mailmap`.
    #[must_use]
    pub fn mapped(repository: &Repository, contact: &str) -> Option<Self> {
        let mapped = repository.run(&["check-mailmap", "--", contact]);
        let (name, email) =
            mapped.as_deref().unwrap_or(contact).strip_suffix('>')?.split_once('<')?;
        Some(Self { name: name.trim().to_owned(), email: email.trim().to_owned() })
    }

    /// Whether the name or the address is typical of a merge bot or a coding agent.
    #[must_use]
    pub fn is_bot(&self) -> bool {
        let mailbox = self.email.split('@').next().unwrap_or_default();
        let text = format!("{} {mailbox}", self.name).to_lowercase().replace("no-reply", "noreply");
        BOT_NAMES.contains(&self.name.to_lowercase().as_str())
            || self.name.ends_with("Bot")
            || self.name.ends_with(" CI")
            || text
                .split(|character: char| !character.is_alphabetic())
                .any(|word| BOT_WORDS.contains(&word))
    }
}

impl fmt::Display for CommitAuthor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} <{}>", self.name, self.email)
    }
}

impl CommitSummary {
    /// Returns its author. For a bot's commit, that is its only human co-author, if it has one.
    #[must_use]
    pub fn human_author(&self, repository: &Repository) -> Option<CommitAuthor> {
        let author = CommitAuthor { name: self.author.clone(), email: self.email.clone() };
        if !author.is_bot() {
            return Some(author);
        }

        let trailers = self.body.lines().filter_map(|line| line.split_once(':'));
        let contacts: Vec<_> = trailers
            .filter(|(key, _)| key.trim().eq_ignore_ascii_case("co-authored-by"))
            .map(|(_, contact)| contact.trim())
            .collect();
        if contacts.len() > MAX_CO_AUTHORS {
            return None;
        }

        let humans: BTreeMap<_, _> = contacts
            .into_iter()
            .filter_map(|contact| CommitAuthor::mapped(repository, contact))
            .filter(|author| !author.is_bot())
            .map(|author| (author.email.to_lowercase(), author))
            .collect();
        if humans.len() == 1 { humans.into_values().next() } else { None }
    }
}
