//! This crate's error type.

use std::fmt;
use std::path::Path;

use messaging_client::ClientError;
use messaging_core::code::Code;
use messaging_store::StoreError;

/// A failure. It never contains a message's text, a key or a token.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct TauHubError {
    /// The kind of failure.
    pub code: Code,
    /// What happened.
    pub message: String,
    /// What the person can do, if the code does not say it.
    pub next: Option<String>,
}

impl TauHubError {
    pub(crate) fn new(code: Code, message: impl Into<String>) -> Self {
        Self { code, message: message.into(), next: None }
    }

    pub(crate) fn with_remedy(self, next: impl Into<String>) -> Self {
        Self { next: Some(next.into()), ..self }
    }

    /// Creates the error for a file that cannot be read or written.
    pub(crate) fn file_error(path: &Path, why: impl fmt::Display) -> Self {
        Self::new(Code::Internal, format!("cannot use {}: {why}", path.display()))
            .with_remedy("check the file and the free disk space.")
    }

    /// Creates the error for a value that the person has to correct.
    pub(crate) fn invalid(message: impl Into<String>, next: impl Into<String>) -> Self {
        Self::new(Code::InvalidRequest, message).with_remedy(next)
    }
}

impl From<StoreError> for TauHubError {
    fn from(error: StoreError) -> Self {
        Self::file_error(Path::new("tau/tau.db"), error)
    }
}

impl From<ClientError> for TauHubError {
    fn from(error: ClientError) -> Self {
        Self::new(error.code(), error.message())
    }
}
