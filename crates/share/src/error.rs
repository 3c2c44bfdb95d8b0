//! The reasons why files cannot be shared, or a question gets no answer.
//! Spec: §11 "Shares"

use std::{fmt, io};

use messaging_harness::provider::ProviderError;
use messaging_runtime::files::PathError;

use crate::MAX_CALLS;

/// A failure. Its text is for the owner, and never for the asker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ShareError {
    /// The owner's arguments or settings cannot be used.
    Invalid(String),
    /// Git or a file operation failed.
    Io(String),
    /// The harness failed, with these words.
    Harness(String),
    /// The conversation may have other tools than ours.
    ToolsUnconfirmed(String),
    /// The harness denied a call of our tools.
    CallDenied,
    /// The provider rejected the credentials, with this HTTP status.
    KeyRejected(u64),
    /// The model went over the limit on tool calls.
    TooManyCalls,
}

impl fmt::Display for ShareError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Invalid(message) | Self::Io(message) => f.write_str(message),
            Self::Harness(words) => write!(f, "The harness gave no answer: {words}"),
            Self::ToolsUnconfirmed(reason) => {
                write!(f, "Cannot confirm that the harness has only the share's tools: {reason}")
            }
            Self::CallDenied => f.write_str("The harness denied a call of the share's tools. Check its managed settings and hooks."),
            Self::KeyRejected(status) => write!(f, "The provider rejected the key or sign-in (HTTP {status})."),
            Self::TooManyCalls => {
                write!(f, "The model gave no answer within {MAX_CALLS} tool calls.")
            }
        }
    }
}

impl std::error::Error for ShareError {}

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

impl From<ProviderError> for ShareError {
    fn from(error: ProviderError) -> Self {
        Self::Invalid(error.to_string())
    }
}
