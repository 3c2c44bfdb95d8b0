//! Errors between a client and its daemon.
//! Spec: §8.2

use std::borrow::Cow;
use std::fmt;

use messaging_core::code::Code;
use messaging_ipc::error::{Reason, RpcError};
use messaging_ipc::hello::{Mismatch, release};

/// Why a call gave no result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientError {
    /// No daemon answers on the socket, or the daemon stopped answering.
    Unavailable(&'static str),
    /// The socket was opened but sent no hello. The daemon hangs or is suspended, or another
    /// program has the socket.
    Silent,
    /// The socket is served by a daemon of another version, or by another program.
    Mismatch(Mismatch),
    /// The folder or the socket is not private enough to be trusted.
    Untrusted(&'static str),
    /// The call cannot be made, because a path or the request is too long.
    Unfit {
        /// `invalid_request` or `too_large`.
        code: Code,
        /// What is wrong.
        message: &'static str,
    },
    /// The daemon refused the call.
    Refused(Box<RpcError>),
    /// The daemon's answer does not match the method's result type.
    Unreadable,
}

impl ClientError {
    /// A sandbox or the socket's mode denies access. A daemon may be running all the same.
    pub const DENIED: Self = Self::Untrusted(
        "permission denied on the daemon's socket, by a sandbox or by the socket's mode",
    );
    /// The home does not exist.
    pub const NO_HOME: Self =
        Self::Unavailable("messaging is not set up yet: its folder is missing");

    /// Returns the reason of the daemon's refusal.
    #[must_use]
    pub fn reason(&self) -> Option<Reason> {
        let Self::Refused(error) = self else { return None };
        error.reason()
    }

    /// Returns how long to wait before a rate-limited call is allowed, in ms.
    #[must_use]
    pub fn retry_after_ms(&self) -> Option<u64> {
        let Self::Refused(error) = self else { return None };
        error.data.as_ref()?.retry_after_ms
    }

    /// The code of §13.
    pub fn code(&self) -> Code {
        match self {
            Self::Unavailable(_) => Code::DaemonUnavailable,
            Self::Silent | Self::Mismatch(_) => Code::DaemonMismatch,
            Self::Untrusted(_) => Code::Forbidden,
            Self::Unfit { code, .. } => *code,
            Self::Refused(error) => error.as_code(),
            Self::Unreadable => Code::Internal,
        }
    }

    /// Returns the error's message, without the code.
    pub fn message(&self) -> Cow<'_, str> {
        match self {
            Self::Unavailable(why) | Self::Untrusted(why) => Cow::Borrowed(why),
            Self::Unfit { message, .. } => Cow::Borrowed(message),
            Self::Silent => {
                Cow::Borrowed("a process has the daemon's socket open but is not responding")
            }
            Self::Mismatch(Mismatch::NotAHello) => {
                Cow::Borrowed("the process on the socket did not identify itself as a daemon")
            }
            Self::Mismatch(Mismatch::Release { daemon }) => Cow::Owned(format!(
                "the daemon is version {daemon}, but this program is version {}",
                release()
            )),
            Self::Refused(error) => Cow::Borrowed(&error.message),
            Self::Unreadable => Cow::Borrowed("the daemon's answer could not be read"),
        }
    }
}

impl fmt::Display for ClientError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.code(), self.message())
    }
}

impl std::error::Error for ClientError {}
