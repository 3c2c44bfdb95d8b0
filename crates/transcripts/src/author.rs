//! Finds the person behind a commit.
//! Spec: §11 "Answers"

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
    &["bors", "ci", "claude", "codex", "copilot", "homu", "jenkins", "mergify", "renovate"];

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
            || mailbox == "ci"
            || self.name.split_whitespace().any(|word| word == "CI")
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

        let last_paragraph = self.body.rsplit("\n\n").next().unwrap_or_default();
        let trailers = last_paragraph.lines().filter_map(|line| line.split_once(':'));
        let contacts: Vec<_> = trailers
            .filter(|(key, _)| key.eq_ignore_ascii_case("co-authored-by"))
            .map(|(_, contact)| contact.trim())
            .collect();
        if contacts.len() > MAX_CO_AUTHORS {
            return None;
        }

        // A co-author without an address may be a person too.
        let authors = contacts.into_iter().map(|contact| CommitAuthor::mapped(repository, contact));
        let mut humans = authors.collect::<Option<Vec<_>>>()?;
        humans.retain(|author| !author.is_bot());
        humans.dedup_by_key(|author| author.to_string().to_lowercase());
        if humans.len() == 1 { humans.pop() } else { None }
    }
}
