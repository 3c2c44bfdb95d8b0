//! The program's errors and the next step for each. None of them is evidence against a directory.

use std::io;
use std::ops::RangeInclusive;
use std::path::PathBuf;

use messaging_core::code::{Code, Failure};
use messaging_core::time::Ms;

use crate::history::AuditFileError;

/// An error that prevents a command from completing.
#[derive(Debug, thiserror::Error)]
pub(super) enum AuditError {
    /// A file cannot be read or written.
    #[error("{0}: {cause}", cause = match .1 {
        io::ErrorKind::NotFound => "there is no such file or folder".to_owned(),
        kind => kind.to_string(),
    })]
    File(PathBuf, io::ErrorKind),
    /// An audit file is invalid or was modified.
    #[error("{0}: line {line} is invalid ({failure})", line = .1.line, failure = .1.failure)]
    Torn(PathBuf, AuditFileError),
    /// A file is not an evidence file.
    #[error("{0}: not an evidence file ({1})")]
    NoEvidence(PathBuf, Failure),
    /// The file belongs to another directory.
    #[error("the files belong to different directories")]
    OtherDirectory,
    /// The directory's key differs from the one given.
    #[error("the directory's key differs from the one you gave")]
    OtherKey,
    /// The relay cannot be reached.
    #[error("the relay cannot be reached: {0}")]
    Unreachable(&'static str),
    /// The relay serves no directory.
    #[error("this relay does not serve a key directory")]
    NoDirectory,
    /// The relay sent an answer that the auditor cannot parse.
    #[error("the relay sent a malformed answer")]
    MalformedAnswer,
    /// The latest tree head's time is too far from this computer's.
    #[error("the latest tree head is {} minutes {} this computer's clock",
        signed_at.0.abs_diff(now.0) / 60_000,
        if signed_at > now { "ahead of" } else { "behind" })]
    ImplausibleTime { signed_at: Ms, now: Ms },
    /// A folder of gaps has none within these epochs.
    #[error("{0}: no gap lies within epochs {first} to {last}", first = .1.start(), last = .1.end())]
    NoGap(PathBuf, RangeInclusive<u64>),
    /// A saved map is damaged, or belongs to another directory.
    #[error("{0}: not a valid map of this directory")]
    InvalidMap(PathBuf),
    /// A file is not an auditor's key.
    #[error("{0}: not an auditor's key file")]
    InvalidKey(PathBuf),
    /// The relay does not serve its change feed to this auditor.
    #[error("the relay does not serve its changes to this auditor")]
    NoFeed,
    /// The relay refused.
    #[error("the relay refused: {0}")]
    Refused(Code),
}

impl AuditError {
    /// Whether another try later may help.
    pub(super) fn is_transient(&self) -> bool {
        matches!(
            self,
            Self::Unreachable(_)
                | Self::Refused(_)
                | Self::NoFeed
                | Self::MalformedAnswer
                | Self::ImplausibleTime { .. }
        )
    }

    /// Returns the closest error code of §13.
    pub(super) fn code(&self) -> Code {
        match self {
            Self::File(_, io::ErrorKind::NotFound) | Self::NoGap(..) => Code::NotFound,
            Self::File(..) => Code::Internal,
            Self::Torn(_, torn) => torn.failure.code,
            Self::NoEvidence(_, failure) => failure.code,
            Self::OtherDirectory | Self::OtherKey | Self::InvalidMap(_) | Self::InvalidKey(_) => {
                Code::InvalidRequest
            }
            Self::NoFeed => Code::Forbidden,
            Self::Unreachable(_) => Code::RelayUnavailable,
            Self::NoDirectory | Self::MalformedAnswer | Self::ImplausibleTime { .. } => {
                Code::DirectoryUnavailable
            }
            Self::Refused(code) => *code,
        }
    }

    /// Returns the next step to suggest to the user.
    pub(super) fn remedy(&self) -> &'static str {
        match self {
            Self::File(..) => "check the path and its permissions",
            Self::Torn(..) => "restore the file from a backup, or move it away to start a new one",
            Self::NoEvidence(..) => "give an evidence file written by messaging-audit",
            Self::OtherDirectory => {
                "give an audit file for this directory, or start a new one with --file"
            }
            Self::OtherKey => {
                "compare the key with the one your client pins; do not trust this directory"
            }
            Self::Unreachable(_) => "check the URL and the network, and try again",
            Self::NoDirectory => "ask the operator whether this relay runs with --directory on",
            Self::InvalidMap(_) => {
                "restore the file from a backup, or delete it to start from a snapshot"
            }
            Self::InvalidKey(_) => "give --auditor-key a new path, and the key is created there",
            Self::NoFeed => "ask the operator to add this auditor's key to --auditors",
            Self::MalformedAnswer => "if this lasts, upgrade the auditor and tell the operator",
            Self::ImplausibleTime { .. } => {
                "check this computer's clock; if it is right, ask the operator to check the relay's"
            }
            Self::NoGap(..) => "give the epochs that `follow` reported, and the same --file",
            Self::Refused(_) => "wait a minute and try again",
        }
    }
}
