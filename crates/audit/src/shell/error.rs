//! The program's errors and the next step for each. None of them is evidence against a directory.

use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::{fmt, io};

use messaging_core::code::{Code, Failure};
use messaging_core::time::Ms;

use crate::history::AuditFileError;

/// An error that prevents a command from completing.
#[derive(Debug)]
pub(super) enum AuditError {
    /// A file cannot be read or written.
    File(PathBuf, io::ErrorKind),
    /// An audit file is invalid or was modified.
    Torn(PathBuf, AuditFileError),
    /// A file is not an evidence file.
    NoEvidence(PathBuf, Failure),
    /// The file belongs to another directory.
    OtherDirectory,
    /// The directory's key differs from the one given.
    OtherKey,
    /// The relay cannot be reached.
    Unreachable(&'static str),
    /// The relay serves no directory.
    NoDirectory,
    /// The relay sent an answer that the auditor cannot parse.
    MalformedAnswer,
    /// The latest tree head's time is too far from this computer's.
    ImplausibleTime { signed_at: Ms, now: Ms },
    /// A folder of gaps has none within these epochs.
    NoGap(PathBuf, RangeInclusive<u64>),
    /// A saved map is damaged, or belongs to another directory.
    InvalidMap(PathBuf),
    /// A file is not an auditor's key.
    InvalidKey(PathBuf),
    /// The relay does not serve its change feed to this auditor.
    NoFeed,
    /// The relay refused.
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
            Self::NoFeed => {
                "ask the operator to add this auditor's key to --auditors (relay 0.4.0 or later)"
            }
            Self::MalformedAnswer => "if this lasts, upgrade the auditor and tell the operator",
            Self::ImplausibleTime { .. } => {
                "check this computer's clock; if it is right, ask the operator to check the relay's"
            }
            Self::NoGap(..) => "give the epochs that `follow` reported, and the same --file",
            Self::Refused(_) => "wait a minute and try again",
        }
    }
}

impl fmt::Display for AuditError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path, io::ErrorKind::NotFound) => {
                write!(f, "{}: there is no such file or folder", path.display())
            }
            Self::File(path, kind) => write!(f, "{}: {kind}", path.display()),
            Self::Torn(path, AuditFileError { line, failure }) => {
                write!(f, "{}: line {line} is invalid ({failure})", path.display())
            }
            Self::NoEvidence(path, failure) => {
                write!(f, "{}: not an evidence file ({failure})", path.display())
            }
            Self::OtherDirectory => f.write_str("the files belong to different directories"),
            Self::OtherKey => f.write_str("the directory's key differs from the one you gave"),
            Self::Unreachable(why) => write!(f, "the relay cannot be reached: {why}"),
            Self::NoDirectory => f.write_str("this relay does not serve a key directory"),
            Self::InvalidMap(path) => {
                write!(f, "{}: not a valid map of this directory", path.display())
            }
            Self::InvalidKey(path) => write!(f, "{}: not an auditor's key file", path.display()),
            Self::NoFeed => f.write_str("the relay does not serve its changes to this auditor"),
            Self::MalformedAnswer => f.write_str("the relay sent a malformed answer"),
            Self::ImplausibleTime { signed_at, now } => {
                let minutes = signed_at.0.abs_diff(now.0) / 60_000;
                let side = if signed_at > now { "ahead of" } else { "behind" };
                write!(f, "the latest tree head is {minutes} minutes {side} this computer's clock")
            }
            Self::NoGap(path, epochs) => write!(
                f,
                "{}: no gap lies within epochs {} to {}",
                path.display(),
                epochs.start(),
                epochs.end()
            ),
            Self::Refused(code) => write!(f, "the relay refused: {code}"),
        }
    }
}
