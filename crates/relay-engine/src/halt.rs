//! Why a frame is not carried out: it is refused, or the store failed.
//! Spec: §13, §7

use messaging_core::code::{Code, Failure};
use messaging_store::StoreError;

/// A refusal to send to the client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Refusal {
    pub(crate) failure: Failure,
    pub(crate) retry_after_ms: Option<u64>,
}

impl Refusal {
    /// Creates a `rate_limited` refusal that may be retried after this many ms.
    pub(crate) fn after(retry_after_ms: u64, at: &'static str) -> Self {
        let failure = Failure::new(Code::RateLimited, at);
        Self { failure, retry_after_ms: Some(retry_after_ms) }
    }
}

impl From<Failure> for Refusal {
    fn from(failure: Failure) -> Self {
        Self { failure, retry_after_ms: None }
    }
}

/// Why a frame is not carried out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Halt {
    /// A rule refuses it.
    Refused(Refusal),
    /// The database failed. The engine's loop sends the error reply.
    Store(StoreError),
}

impl From<Failure> for Halt {
    fn from(failure: Failure) -> Self {
        Self::Refused(failure.into())
    }
}

impl From<Refusal> for Halt {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl From<StoreError> for Halt {
    fn from(error: StoreError) -> Self {
        Self::Store(error)
    }
}

/// Converts the outcome of background work. There is no client to refuse, so a rule violation means
/// that the database is corrupt.
pub(crate) fn unasked(done: Result<(), Halt>) -> Result<(), StoreError> {
    done.map_err(|halt| match halt {
        Halt::Refused(_) => StoreError::Corrupt,
        Halt::Store(error) => error,
    })
}

/// A refusal with `code`, naming the field or rule `at`.
pub(crate) fn refuse<T>(code: Code, at: &'static str) -> Result<T, Halt> {
    Err(Failure::new(code, at).into())
}
