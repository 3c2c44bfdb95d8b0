//! The reasons why files cannot be shared, or a question gets no answer.
//! Spec: §11 "Shares"

use std::io;

use messaging_harness::provider::ProviderError;
use messaging_runtime::files::PathError;
use messaging_worktree::repository::RepositoryError;

use crate::MAX_CALLS;

/// A failure. Its text is for the owner, and never for the asker.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ShareError {
    /// The owner's arguments or settings cannot be used.
    #[error("{0}")]
    Invalid(String),
    /// Git or a file operation failed.
    #[error("{0}")]
    Io(String),
    /// The harness failed, with these words.
    #[error("The harness gave no answer: {0}")]
    Harness(String),
    /// The conversation may have other tools than ours.
    #[error("Cannot confirm that the harness has only the share's tools: {0}")]
    ToolsUnconfirmed(String),
    /// The harness denied a call of our tools.
    #[error(
        "The harness denied a call of the share's tools. Check its managed settings and hooks."
    )]
    CallDenied,
    /// The provider rejected the credentials, with this HTTP status.
    #[error("The provider rejected the key or sign-in (HTTP {0}).")]
    KeyRejected(u64),
    /// The model went over the limit on tool calls.
    #[error("The model gave no answer within {MAX_CALLS} tool calls.")]
    TooManyCalls,
}

impl From<io::Error> for ShareError {
    fn from(error: io::Error) -> Self {
        Self::Io(error.to_string())
    }
}

impl From<PathError> for ShareError {
    fn from(error: PathError) -> Self {
        io::Error::from(error).into()
    }
}

impl From<RepositoryError> for ShareError {
    fn from(error: RepositoryError) -> Self {
        match error {
            RepositoryError::Git { .. } | RepositoryError::Io(_) => Self::Io(error.to_string()),
            RepositoryError::NotInRepository(_)
            | RepositoryError::NoCommit { .. }
            | RepositoryError::NoProgram { .. } => Self::Invalid(error.to_string()),
        }
    }
}

impl From<ProviderError> for ShareError {
    fn from(error: ProviderError) -> Self {
        Self::Invalid(error.to_string())
    }
}
