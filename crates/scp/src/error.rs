//! SCP's errors, and the mapping from the daemon's refusals to them.

use messaging_client::ClientError;
use messaging_core::code::{Code, Failure};
use messaging_ipc::error::Reason;
use messaging_ipc::scalars::Rule;
use messaging_store::StoreError;

pub(crate) type ScpResult<T> = std::result::Result<T, ScpError>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ScpErrorKind {
    InvalidParams,
    /// Another agent has the name. A claim then tries the next one.
    NameTaken,
    MethodNotFound,
    Unauthorized,
    NotFound,
    /// A scope excludes the recipient. Only the audit log distinguishes this from `NotFound`.
    OutOfScope,
    /// The person has limited the recipient to other agents.
    NotOnAgentList,
    ScopeRefused,
    PolicyRefused,
    SecretRefused,
    JudgeRefused,
    DataClassRefused,
    TooLarge,
    RateLimited,
    LoopGuard,
    InboxFull,
    Unavailable,
    Internal,
}

impl ScpErrorKind {
    /// Returns SCP's code.
    pub(crate) fn code(self) -> &'static str {
        match self {
            Self::InvalidParams | Self::NameTaken => "invalid_params",
            Self::MethodNotFound => "method_not_found",
            Self::Unauthorized => "unauthorized",
            Self::NotFound | Self::OutOfScope | Self::NotOnAgentList => "not_found",
            Self::ScopeRefused => "scope_refused",
            Self::PolicyRefused => "policy_refused",
            Self::SecretRefused => "secret_refused",
            Self::JudgeRefused => "judge_refused",
            Self::DataClassRefused => "data_class_refused",
            Self::TooLarge => "too_large",
            Self::RateLimited => "rate_limited",
            Self::LoopGuard => "loop_guard",
            Self::InboxFull => "inbox_full",
            Self::Unavailable => "unavailable",
            Self::Internal => "internal",
        }
    }

    /// Returns the audit event, if a guard refused the call.
    pub(crate) fn audit_event(self) -> Option<&'static str> {
        match self {
            Self::InvalidParams
            | Self::NameTaken
            | Self::MethodNotFound
            | Self::NotFound
            | Self::Unavailable
            | Self::Internal => None,
            Self::OutOfScope | Self::NotOnAgentList => Some(Self::ScopeRefused.code()),
            guard => Some(guard.code()),
        }
    }

    pub(crate) fn error(self, message: impl Into<String>) -> ScpError {
        let retry_after = (self == Self::Unavailable).then_some(5);
        ScpError { kind: self, message: message.into(), retry_after, recipient: None }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct ScpError {
    pub(crate) kind: ScpErrorKind,
    pub(crate) message: String,
    /// In seconds.
    pub(crate) retry_after: Option<u64>,
    /// The recipient of a refused message, for the audit log.
    pub(crate) recipient: Option<String>,
}

impl ScpError {
    pub(crate) fn invalid(message: impl Into<String>) -> Self {
        ScpErrorKind::InvalidParams.error(message)
    }

    pub(crate) fn unauthorized(message: impl Into<String>) -> Self {
        ScpErrorKind::Unauthorized.error(message)
    }

    pub(crate) fn not_found() -> Self {
        ScpErrorKind::NotFound.error("no such endpoint, or it cannot be reached")
    }

    /// Has the text of [`not_found`](Self::not_found), so that a client cannot tell the two apart.
    pub(crate) fn out_of_scope() -> Self {
        Self { kind: ScpErrorKind::OutOfScope, ..Self::not_found() }
    }

    pub(crate) fn no_terminal() -> Self {
        ScpErrorKind::ScopeRefused.error("no terminal: the person can do this only at a terminal")
    }

    pub(crate) fn no_message() -> Self {
        ScpErrorKind::NotFound.error("no such message")
    }

    pub(crate) fn unavailable() -> Self {
        ScpErrorKind::Unavailable
            .error("the messaging daemon is not running or not set up; run `messaging doctor`")
    }

    pub(crate) fn with_recipient(self, recipient: String) -> Self {
        Self { recipient: Some(recipient), ..self }
    }

    /// Translates the code of a message that `msg.send` rejected at once.
    pub(crate) fn rejected(code: Code) -> Self {
        match code {
            // A refusal by another device arrives later, so this one must be from this device's
            // judge (an optional message check).
            Code::Refused => {
                ScpErrorKind::JudgeRefused.error("this device's judge refused the message")
            }
            Code::RateLimited => ScpErrorKind::InboxFull.error(Reason::InboxFull.message()),
            code => Self::from_daemon_error(code, None, code.meaning()),
        }
    }

    fn from_daemon_error(code: Code, reason: Option<Reason>, message: &str) -> Self {
        let kind = match (code, reason) {
            (_, Some(Reason::NotOnAgentList)) => {
                return Self { kind: ScpErrorKind::NotOnAgentList, ..Self::not_found() };
            }
            (_, Some(Reason::OutOfScope)) => return Self::out_of_scope(),
            (_, Some(Reason::InboxFull)) => ScpErrorKind::InboxFull,
            (_, Some(Reason::NameTaken)) => ScpErrorKind::NameTaken,
            (
                Code::UnknownAddress
                | Code::UnknownSession
                | Code::NoRecipients
                | Code::NotFound
                | Code::Refused
                | Code::Declined
                | Code::RequestRequired,
                _,
            ) => return Self::not_found(),
            (
                Code::DaemonUnavailable
                | Code::DaemonMismatch
                | Code::NoIdentity
                | Code::NotMember
                | Code::DirectoryUnavailable,
                _,
            ) => return Self::unavailable(),
            (Code::Forbidden, _) => ScpErrorKind::ScopeRefused,
            (Code::InvalidRequest | Code::AmbiguousAddress | Code::InvalidState, _) => {
                ScpErrorKind::InvalidParams
            }
            (Code::SecretRefused, _) => ScpErrorKind::SecretRefused,
            (Code::TooLarge, _) => ScpErrorKind::TooLarge,
            (Code::RateLimited, _) => ScpErrorKind::RateLimited,
            (Code::LoopGuard, _) => ScpErrorKind::LoopGuard,
            _ => ScpErrorKind::Internal,
        };
        kind.error(message)
    }
}

/// Turns `not_found` into `None`.
pub(crate) fn not_found_as_none<T>(result: ScpResult<T>) -> ScpResult<Option<T>> {
    match result {
        Err(error) if error.kind == ScpErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

impl From<ClientError> for ScpError {
    fn from(error: ClientError) -> Self {
        let translated = Self::from_daemon_error(error.code(), error.reason(), &error.message());
        let retry_after = error.retry_after_ms().map(|ms| ms.div_ceil(1_000).max(1));
        Self { retry_after: retry_after.or(translated.retry_after), ..translated }
    }
}

impl From<StoreError> for ScpError {
    fn from(error: StoreError) -> Self {
        ScpErrorKind::Internal.error(error.to_string())
    }
}

impl From<serde_json::Error> for ScpError {
    fn from(_: serde_json::Error) -> Self {
        ScpErrorKind::Internal.error("a value could not be written as JSON")
    }
}

/// A value does not fit the daemon's parameter.
impl From<Failure> for ScpError {
    fn from(failure: Failure) -> Self {
        Self::invalid(failure.words())
    }
}

impl From<Rule> for ScpError {
    fn from(rule: Rule) -> Self {
        Self::invalid(format!("expected {rule}"))
    }
}

#[cfg(test)]
mod tests {
    use messaging_ipc::error::Refusal;

    use super::*;

    fn translated(refusal: Refusal) -> ScpError {
        ClientError::Refused(Box::new(refusal.into())).into()
    }

    #[test]
    fn error_kind_follows_the_reason_and_not_the_message() {
        let words = "the judge says that the inbox is in use, which does not allow this message";
        for (code, reason, plain, explained) in [
            (
                Code::Forbidden,
                Reason::OutOfScope,
                ScpErrorKind::ScopeRefused,
                ScpErrorKind::OutOfScope,
            ),
            (
                Code::RateLimited,
                Reason::InboxFull,
                ScpErrorKind::RateLimited,
                ScpErrorKind::InboxFull,
            ),
            (
                Code::InvalidState,
                Reason::NameTaken,
                ScpErrorKind::InvalidParams,
                ScpErrorKind::NameTaken,
            ),
        ] {
            assert_eq!(translated(Refusal::new(code, words)).kind, plain);
            assert_eq!(translated(Refusal::new(code, "").because(reason)).kind, explained);
        }
        assert_eq!(translated(Refusal::rate_limited(1_001)).retry_after, Some(2));
    }
}
