//! The reasons why there is no draft.
//! Spec: §11 "Answers"

use std::io;

use messaging_core::ids::SessionName;
use messaging_share::ShareError;

/// A failure. Its text is for the owner, and never for the asker.
#[derive(Debug, thiserror::Error)]
pub enum DraftError {
    /// No harness that can draft belongs to the question.
    #[error(
        "a draft needs an agent or a saved conversation of Claude Code or Codex in a git repository"
    )]
    NoHarness,
    /// The question could be about several repositories.
    #[error("the question names no repository, so choose one in `messaging answer`")]
    NoRepository,
    /// The table of teams cannot say which conversations belong to the question's team.
    #[error("{0}")]
    TeamTable(String),
    /// No record says where the window's requests go.
    #[error("the provider of the agent {0} is unknown, so a draft might use another")]
    UnknownProvider(SessionName),
    /// The draft would show the person's work to a provider that has not seen it.
    #[error("your own settings use {own}, but {user} used {other}")]
    OtherProvider {
        /// The draft's provider.
        own: String,
        /// The agent, window or conversation.
        user: String,
        /// Its provider.
        other: String,
    },
    /// The repository, the harness or its settings cannot be used.
    #[error(transparent)]
    Share(#[from] ShareError),
    /// The runner reported a failure, with these words.
    #[error("{0}")]
    Run(String),
    /// The runner could not be started.
    #[error("cannot start the runner: {0}")]
    Io(#[from] io::Error),
}
