//! The JSON-RPC error object, and the conversion that gives each refusal its number and message.
//! Spec: §8.2, §13

mod reason;

use std::borrow::Cow;

use messaging_core::code::{Code, Failure};
use messaging_core::json::Misshape;
use serde::{Deserialize, Serialize};

pub use reason::Reason;

/// The maximum message length, in characters.
pub const MESSAGE_CHARS: usize = 300;

/// The error in a response. Clients must match on `data.code` and [`reason`](Self::reason), never
/// on the message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RpcError {
    /// The JSON-RPC number.
    pub code: i64,
    /// A one-line message written by the daemon. It contains no value, key, token, body or peer
    /// text.
    pub message: String,
    /// Machine-readable details.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data: Option<ErrorData>,
}

/// The message for a non-agent method on the agent socket.
pub const AGENT_METHODS_ONLY: &str = "this socket serves only agent methods";

/// The machine-readable details of an error.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ErrorData {
    /// The code of §13.
    pub code: Code,
    /// The parameter at fault, for example `parts[1].text`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub field: Option<String>,
    /// With `rate_limited` or `loop_guard`, the milliseconds to wait before retrying (at least 1).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retry_after_ms: Option<u64>,
    /// With `secret_refused`, the detector that found a credential. With another code, the name of a [`Reason`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
}

/// The words that precede the retry delay in a `rate_limited` message.
pub const RETRY_IN: &str = "try again in";
/// The suggested next step after a `rate_limited` refusal that gives no retry delay.
pub const RETRY_UNTIMED: &str =
    "wait a minute, then try again. If you reached a maximum count, remove an item first.";
/// The suggested next step after the recipient's device refused a message as `rate_limited`. That
/// refusal arrives in a receipt, which carries no retry delay.
pub const RETRY_REJECTED: &str =
    "wait a minute, then send it again. If the recipient's limit refuses it again, wait an hour.";
/// The suggested next step after the recipient's device refused a message as `bad_signature`.
pub const RETRY_UNDECRYPTED: &str = "send it again as a new message, because that device could not decrypt it. \
    If that fails too, its owner must run `messaging doctor`.";
/// The refusal of a message that its recipient could not decrypt.
pub const KEY_REVOKED: &str = "nothing was sent: an admin revoked the key of the recipient's device, which can read nothing new \
    until `messaging identity rotate-enc` runs there";
/// The message for an action on a device that was restored from a backup.
pub const RESTORED: &str = "this device was restored from an older backup; replace its keys first";
/// The refusal of a call that needs the key directory while its relay is down.
pub const RELAY_DOWN: &str = "the relay is unreachable, so the key directory is unavailable";

/// The reason for refusing a call, before conversion to a JSON-RPC error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The line is not valid wire JSON.
    NotJson,
    /// The value is not a JSON-RPC request.
    NotARequest,
    /// The line exceeds the length limit, which closes the connection.
    LineTooLong,
    /// The method is unknown.
    UnknownMethod,
    /// The parameters are invalid for the method.
    Params(Misshape),
    /// Anything that §13 has a code for.
    Call {
        /// The code.
        code: Code,
        /// The error message. If empty, the code's default description is used.
        message: Cow<'static, str>,
        /// The parameter at fault.
        field: Option<String>,
        /// The milliseconds to wait before retrying.
        retry_after_ms: Option<u64>,
        /// The detector that found a credential, or the name of a [`Reason`].
        kind: Option<&'static str>,
    },
}

impl Refusal {
    /// Creates a refusal with a code and a message.
    pub fn new(code: Code, message: impl Into<Cow<'static, str>>) -> Self {
        Self::Call { code, message: message.into(), field: None, retry_after_ms: None, kind: None }
    }

    /// Creates a refusal with the code's default message.
    pub fn code(code: Code) -> Self {
        Self::new(code, "")
    }

    /// Adds a reason.
    #[must_use]
    pub fn because(mut self, reason: Reason) -> Self {
        if let Self::Call { kind, .. } = &mut self {
            *kind = Some(reason.as_str());
        }
        self
    }

    /// Creates a `rate_limited` refusal with a retry delay.
    pub fn rate_limited(retry_after_ms: u64) -> Self {
        let retry_after_ms = retry_after_ms.max(1);
        let seconds = retry_after_ms.div_ceil(1_000);
        let duration_hint = match seconds {
            0..120 => String::new(),
            120..7_200 => format!(" (about {} minutes)", seconds.div_ceil(60)),
            7_200..172_800 => format!(" (about {} hours)", seconds.div_ceil(3_600)),
            _ => format!(" (about {} days)", seconds.div_ceil(86_400)),
        };
        Self::Call {
            code: Code::RateLimited,
            message: format!("rate limit exceeded; {RETRY_IN} {seconds} s{duration_hint}").into(),
            field: None,
            retry_after_ms: Some(retry_after_ms),
            kind: None,
        }
    }

    /// Creates a `secret_refused` refusal with the field that contains a credential and the
    /// detector that found it. `message` describes both, without the value.
    pub fn secret(field: String, kind: &'static str, message: String) -> Self {
        Self::Call {
            code: Code::SecretRefused,
            message: message.into(),
            field: Some(field),
            retry_after_ms: None,
            kind: Some(kind),
        }
    }

    /// Creates an `invalid_request` refusal for a parameter that is well formed but not acceptable.
    pub fn field(field: impl Into<String>, message: impl Into<Cow<'static, str>>) -> Self {
        Self::Call {
            code: Code::InvalidRequest,
            message: message.into(),
            field: Some(field.into()),
            retry_after_ms: None,
            kind: None,
        }
    }

    /// The code of §13.
    pub fn as_code(&self) -> Code {
        match self {
            Self::LineTooLong => Code::TooLarge,
            Self::NotJson | Self::NotARequest | Self::UnknownMethod | Self::Params(_) => {
                Code::InvalidRequest
            }
            Self::Call { code, .. } => *code,
        }
    }
}

impl From<Failure> for Refusal {
    /// Expands a bare field name into a readable message.
    fn from(failure: Failure) -> Self {
        let is_field = failure.words() != failure.at && !failure.at.is_empty();
        match failure.code {
            Code::InvalidRequest if is_field => {
                Self::new(failure.code, format!("invalid value for {}", failure.at))
            }
            code => Self::new(code, failure.words()),
        }
    }
}

impl From<Misshape> for Refusal {
    fn from(misshape: Misshape) -> Self {
        Self::Params(misshape)
    }
}

impl From<Refusal> for RpcError {
    fn from(refusal: Refusal) -> Self {
        let code = refusal.as_code();
        let plain_error =
            |number: i64, message: &str| (number, message.to_owned(), None, None, None);
        let (number, message, field, retry_after_ms, kind) = match refusal {
            Refusal::NotJson => plain_error(
                -32_700,
                "the line is not strict JSON; check its syntax, its depth, duplicate names, and numbers of 2^53 or more",
            ),
            Refusal::NotARequest => plain_error(-32_600, "the line is not a JSON-RPC request"),
            Refusal::UnknownMethod => plain_error(-32_601, "unknown method"),
            Refusal::LineTooLong => plain_error(-32_000, "the line is longer than 4 MiB"),
            Refusal::Params(Misshape { path }) if path.is_empty() => plain_error(
                -32_602,
                "invalid parameters: expected an object with only this method's members",
            ),
            Refusal::Params(Misshape { path }) => (
                -32_602,
                format!("parameter {path} is missing, unknown or not allowed"),
                Some(path),
                None,
                None,
            ),
            Refusal::Call { code: Code::Internal, kind: Some(kind), .. }
                if kind == Reason::DiskFull.as_str() =>
            {
                (-32_603, Reason::DiskFull.message().to_owned(), None, None, Some(kind.to_owned()))
            }
            // Clients get no details of other internal errors. Those stay in local logs.
            Refusal::Call { code: Code::Internal, .. } => plain_error(-32_603, "internal error"),
            Refusal::Call { code, message, field, retry_after_ms, kind } => {
                let message = if message.is_empty() { code.meaning().into() } else { message };
                (-32_000, message.into_owned(), field, retry_after_ms, kind.map(str::to_owned))
            }
        };
        Self {
            code: number,
            message: messaging_core::peer_text::one_line(&message, MESSAGE_CHARS),
            data: Some(ErrorData { code, field, retry_after_ms, kind }),
        }
    }
}

/// The message of `no_identity` when a home (a device's data directory) that was set up has lost
/// its keys.
pub const KEYS_MISSING: &str = "this device's keys are missing";

/// The message of `not_member` on a device that left its team or was removed from it.
pub const REMOVED: &str = "this device was removed from its team";

/// The message of `no_identity` on a key directory device that has never had an account.
pub const NOT_BOUND: &str =
    "this device has no account yet; sign in, or approve it from another device";

/// The message for a key directory device that was removed by its person or by account deletion.
pub const UNBOUND: &str = "this device was removed from its account";

/// The message of `no_recipients` or `not_found` when a call identifies a key directory's person by
/// name rather than by id.
pub const BY_ID: &str = "in a key directory, an address starts with the person's id (p_ and 26 characters), not their name";

/// The error shown while a duplicate instance runs.
pub const TWIN: &str = "another copy of this home is running with the same keys";

/// The message of `forbidden` when a person-only method is called from an agent's shell.
pub const AGENTS_SHELL: &str = "only the person can do this, and this shell belongs to an agent";

/// The message of `invalid_state` for a late answer to a permission prompt.
pub const ALREADY_ANSWERED: &str =
    "that prompt was already answered, or its agent has stopped waiting";

/// The message of `unknown_session` for mail to a worker that has ended.
pub const WORKER_ENDED: &str =
    "that worker has ended; `messaging spawn --resume NAME PROMPT` continues its conversation";

/// The message of `forbidden` when a non-admin calls a method that only team admins may call.
pub const ADMINS_ONLY: &str = "only a team admin can do this";

/// The message of `forbidden` for an action that would leave a team without an admin.
pub const LAST_ADMIN: &str = "a team must keep at least one admin";

/// `relay.lastError`, and the message of `not_member` for a send, while the relay does not accept this device as a member.
pub const TURNED_AWAY: &str = "the relay does not recognize this device as a member";

/// The message of `invalid_state` for creating or joining a team in a home whose keys already
/// belong to a team.
pub const HAS_KEYS: &str = "this home has the keys of a team, but not its database";

/// The message of `invalid_state` when a personal team is asked for something that needs a relay.
pub const NO_RELAY: &str = "this is a personal team, which has no relay yet";

/// The message of `forbidden` for a new device whose label another of the person's devices already
/// has.
pub const LABEL_TAKEN: &str = "this person already has a device with that label";

/// The message of `refused` for a task sent to a person's command-line mailbox.
pub const NO_TASKS: &str =
    "the address is a person's command-line mailbox, which does not accept tasks";

impl RpcError {
    /// Returns the reason, if the daemon gave one that this version knows.
    #[must_use]
    pub fn reason(&self) -> Option<Reason> {
        Reason::parse(self.data.as_ref()?.kind.as_deref()?)
    }

    /// Returns the §13 code from `data`, or else the one that the JSON-RPC number implies.
    pub fn as_code(&self) -> Code {
        match &self.data {
            Some(data) => data.code,
            None if self.code == -32_602 => Code::InvalidRequest,
            None => Code::Internal,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_follow_the_table() {
        for (refusal, number, code) in [
            (Refusal::NotJson, -32_700, Code::InvalidRequest),
            (Refusal::NotARequest, -32_600, Code::InvalidRequest),
            (Refusal::UnknownMethod, -32_601, Code::InvalidRequest),
            (Refusal::Params(Misshape { path: "key".into() }), -32_602, Code::InvalidRequest),
            (Refusal::code(Code::Internal), -32_603, Code::Internal),
            (Refusal::LineTooLong, -32_000, Code::TooLarge),
            (Refusal::code(Code::NotFound), -32_000, Code::NotFound),
        ] {
            let error = RpcError::from(refusal);
            assert_eq!((error.code, error.as_code()), (number, code));
            assert!(!error.message.is_empty() && !error.message.contains(": "));
        }
    }

    #[test]
    fn every_error_code_round_trips() {
        for code in Code::ALL {
            let error = RpcError::from(Refusal::code(*code));
            let back: RpcError =
                serde_json::from_str(&serde_json::to_string(&error).unwrap()).unwrap();
            assert_eq!(back.as_code(), *code);
        }
    }

    #[test]
    fn failure_with_only_a_field_name_gets_a_descriptive_message() {
        for code in Code::ALL {
            for at in ["", "realm", "view.sth", "to.agent"] {
                let message = RpcError::from(Refusal::from(Failure::new(*code, at))).message;
                assert!(message.contains(' ') && message != at, "{code} {at}: {message}");
            }
            let told = Refusal::from(Failure::new(*code, "the task has ended"));
            assert_eq!(told, Refusal::new(*code, "the task has ended"));
        }
    }

    #[test]
    fn internal_error_reveals_no_details() {
        let error = RpcError::from(Refusal::new(Code::Internal, "disk /home/ada is full"));
        assert_eq!(error.message, "internal error");
    }

    #[test]
    fn rate_limit_error_includes_the_retry_time() {
        let error = RpcError::from(Refusal::rate_limited(1_001));
        assert_eq!(error.message, "rate limit exceeded; try again in 2 s");
        assert_eq!(error.data.unwrap().retry_after_ms, Some(1_001));
        let error = RpcError::from(Refusal::rate_limited(0));
        assert_eq!(error.data.unwrap().retry_after_ms, Some(1));
    }

    #[test]
    fn an_error_without_data_maps_by_its_number() {
        let error = |code| RpcError { code, message: String::new(), data: None };
        assert_eq!(error(-32_602).as_code(), Code::InvalidRequest);
        assert_eq!(error(-32_000).as_code(), Code::Internal);
    }
}
