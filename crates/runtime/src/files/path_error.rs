//! The error of a local file operation: what was tried, on which path, and the system's reason.
//! Spec: §13

use std::io::{self, ErrorKind};
use std::path::Path;

use messaging_core::peer_text::one_line;

/// A failed file operation, shown as one terminal-safe line: `cannot read PATH: REASON`.
///
/// Do not use it for a path that a peer chose.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct PathError {
    kind: ErrorKind,
    has_broken_link: bool,
    message: String,
}

impl PathError {
    /// Describes a failure. `operation` is a verb, such as `read`.
    pub fn new(operation: &str, path: impl AsRef<Path>, cause: io::Error) -> Self {
        let message = format!("cannot {operation} {}: {cause}", path.as_ref().display());
        let is_dangling = cause.kind() == ErrorKind::NotFound && path.as_ref().is_symlink();
        let has_broken_link = is_dangling || super::is_link_loop(&cause);
        Self { kind: cause.kind(), has_broken_link, message: one_line(&message, usize::MAX) }
    }

    /// Returns the next step that fits the system's reason.
    #[must_use]
    pub const fn remedy(&self) -> &'static str {
        match self.kind {
            _ if self.has_broken_link => "fix or remove the symbolic link, which leads nowhere.",
            ErrorKind::InvalidFilename => "use a shorter name, without special characters.",
            ErrorKind::PermissionDenied => {
                "check the owner and permissions of the path and its folders."
            }
            ErrorKind::NotFound => "check the path's spelling, and that its folder exists.",
            ErrorKind::IsADirectory => "use a file instead of a folder.",
            ErrorKind::NotADirectory | ErrorKind::AlreadyExists => {
                "move the file that is in the way, or use another path."
            }
            ErrorKind::StorageFull | ErrorKind::QuotaExceeded => "check the free disk space.",
            ErrorKind::ReadOnlyFilesystem => "use a disk that is writable.",
            _ => "fix the cause, then try again.",
        }
    }
}

impl From<PathError> for io::Error {
    fn from(error: PathError) -> Self {
        Self::new(error.kind, error)
    }
}

/// Adds the operation and the path to an I/O result.
pub trait IoResultExt<T> {
    /// Turns an error into a [`PathError`].
    fn with_path(self, operation: &str, path: impl AsRef<Path>) -> Result<T, PathError>;
}

impl<T> IoResultExt<T> for io::Result<T> {
    fn with_path(self, operation: &str, path: impl AsRef<Path>) -> Result<T, PathError> {
        self.map_err(|cause| PathError::new(operation, path, cause))
    }
}
