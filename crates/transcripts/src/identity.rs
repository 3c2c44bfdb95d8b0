//! Recognises the person's own commits.
//! Spec: §11 "Answers"

use messaging_core::peer_text::one_line;
use messaging_worktree::repository::Repository;

use crate::author::CommitAuthor;
use crate::commit::CommitSummary;

/// The person's name and address in git, as they have set them and after `.mailmap`.
#[derive(Debug, Default)]
pub struct GitIdentity(Vec<CommitAuthor>);

impl GitIdentity {
    /// Reads it from git's settings.
    #[must_use]
    pub fn of(repository: &Repository) -> Self {
        let setting = |key| repository.run(&["config", key]).unwrap_or_default();
        let own = CommitAuthor { name: setting("user.name"), email: setting("user.email") };
        Self(CommitAuthor::mapped(repository, &own.to_string()).into_iter().chain([own]).collect())
    }

    /// Returns "you", or else `name`. Somebody who calls themselves that gets their address instead.
    #[must_use]
    pub fn label_author(&self, commit: &CommitSummary, name: &str) -> String {
        if self.is_author_of(commit) {
            "you".to_owned()
        } else if name.trim().eq_ignore_ascii_case("you") {
            format!("<{}>", one_line(&commit.email, 28))
        } else {
            one_line(name, 28)
        }
    }

    /// Whether the person is a commit's author, or the only human co-author of a bot's.
    #[must_use]
    pub fn has_made(&self, commit: &CommitSummary, repository: &Repository) -> bool {
        self.is_author_of(commit)
            || commit
                .human_author(repository)
                .is_some_and(|human| self.matches(&human.name, &human.email))
    }

    /// Whether the person is a commit's author.
    #[must_use]
    pub fn is_author_of(&self, commit: &CommitSummary) -> bool {
        self.matches(&commit.author, &commit.email) || self.matches("", &commit.recorded_email)
    }

    /// The name is enough, because a forge may squash a change under another of the person's addresses.
    fn matches(&self, name: &str, email: &str) -> bool {
        let is_same = |own: &str, value: &str| !value.is_empty() && own.eq_ignore_ascii_case(value);
        self.0.iter().any(|own| is_same(&own.name, name) || is_same(&own.email, email))
    }
}
