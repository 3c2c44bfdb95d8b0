//! The protocol's error codes, and the error type that carries them.
//! Spec: §13

use alloc::string::String;
use core::fmt;

#[cfg(feature = "schema")]
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

macro_rules! codes {
    ($($name:ident $text:literal $wire:literal $doc:literal;)*) => {
        /// Why something was refused: one of the 42 codes of §13.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Code { $(#[doc = $doc] $name,)* }

        impl Code {
            /// Every code, wire codes first.
            pub const ALL: &'static [Code] = &[$(Code::$name,)*];

            /// Returns the code's string form.
            #[must_use]
            pub const fn as_str(self) -> &'static str {
                match self { $(Code::$name => $text,)* }
            }

            /// Whether the code may appear in a nack, an error frame or a receipt.
            #[must_use]
            pub const fn on_wire(self) -> bool {
                match self { $(Code::$name => $wire,)* }
            }

            /// Returns a one-sentence description of the code.
            #[must_use]
            pub const fn meaning(self) -> &'static str {
                match self { $(Code::$name => $doc,)* }
            }

            /// Parses a code. Returns `None` if it is unknown.
            #[must_use]
            pub fn parse(text: &str) -> Option<Code> {
                match text { $($text => Some(Code::$name),)* _ => None }
            }
        }
    };
}

codes! {
    InvalidRequest "invalid_request" true "A value is malformed or not allowed.";
    NotMember "not_member" true "Not a current member of the realm.";
    UnknownDevice "unknown_device" true "Not a current device of the directory realm.";
    BadSignature "bad_signature" true "A signature or an encrypted body failed verification.";
    UnknownSession "unknown_session" true "No such agent session on that device.";
    Refused "refused" true "The recipient does not accept this.";
    Declined "declined" true "The person declined the request.";
    RequestRequired "request_required" true "The sender must send a message request first.";
    RateLimited "rate_limited" true "A rate limit was exceeded; try again later.";
    LoopGuard "loop_guard" true "Too many messages between two agents.";
    TooLarge "too_large" true "A size limit was exceeded.";
    Expired "expired" true "Expired, or not valid yet.";
    NotFound "not_found" true "The id or name was not found.";
    InvalidState "invalid_state" true "Not possible in the current state.";
    Forbidden "forbidden" true "The caller does not have permission.";
    RosterConflict "roster_conflict" true "The team's roster has changed or diverged.";
    InviteInvalid "invite_invalid" true "The invite is unknown, used, revoked or expired, or its proof is invalid.";
    BindingInvalid "binding_invalid" true "A device binding is invalid.";
    JellyUnavailable "jelly_unavailable" true "The account service is not responding.";
    LogConflict "log_conflict" true "The device log changed concurrently.";
    DeviceLimit "device_limit" true "The person has the maximum number of devices.";
    AdmissionRequired "admission_required" true "The device must be signed in again.";
    AdmissionInvalid "admission_invalid" true "The sign-in is not valid for this device.";
    DirectoryInconsistent "directory_inconsistent" true "The directory contradicts itself.";
    Internal "internal" true "An internal error occurred.";
    AmbiguousAddress "ambiguous_address" false "The address matches several devices.";
    NoRecipients "no_recipients" false "The address matches no recipient.";
    UnknownAddress "unknown_address" false "No such person, agent or channel.";
    SecretRefused "secret_refused" false "The text contains a credential.";
    Duplicate "duplicate" false "Already received; counts as success.";
    RelayUnavailable "relay_unavailable" false "The relay cannot be reached.";
    GuardedTurn "guarded_turn" false "A guarded turn may reply only to the person who started it.";
    NoIdentity "no_identity" false "This device is not set up.";
    DirectoryUnavailable "directory_unavailable" false "The directory cannot be reached or is stale.";
    LoginUnsupported "login_unsupported" false "The account service offers no device sign-in.";
    LoginDenied "login_denied" false "The sign-in was denied.";
    GrantRequired "grant_required" false "The host must approve this call.";
    GrantInvalid "grant_invalid" false "The host's approval is invalid.";
    TicketRequired "ticket_required" false "The session needs a ticket.";
    TicketInvalid "ticket_invalid" false "The session's ticket is invalid.";
    DaemonUnavailable "daemon_unavailable" false "The daemon is not running.";
    DaemonMismatch "daemon_mismatch" false "The daemon is a different version.";
}

impl fmt::Display for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl Serialize for Code {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}

impl<'de> Deserialize<'de> for Code {
    /// An unknown but well-formed code from a later version is parsed as `internal`. Spec: §2
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        Code::parse(&text)
            .or_else(|| is_code_shaped(&text).then_some(Code::Internal))
            .ok_or_else(|| serde::de::Error::custom("code"))
    }
}

#[cfg(feature = "schema")]
impl JsonSchema for Code {
    fn schema_name() -> alloc::borrow::Cow<'static, str> {
        "ErrorCode".into()
    }
    fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
        schemars::json_schema!({ "type": "string", "pattern": "^[a-z][a-z_]{0,31}$" })
    }
}

fn is_code_shaped(text: &str) -> bool {
    text.len() <= 32
        && text.starts_with(|c: char| c.is_ascii_lowercase())
        && text.bytes().all(|b| b.is_ascii_lowercase() || b == b'_')
}

/// A refusal: its code, and the name of the field or rule that was broken.
///
/// It cannot contain external input, so it is safe to log and send.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The code of §13.
    pub code: Code,
    /// The field or rule that was violated, as a static string.
    pub at: &'static str,
}

impl Failure {
    /// Creates a failure with `code` for the field or rule `at`.
    #[must_use]
    pub const fn new(code: Code, at: &'static str) -> Self {
        Self { code, at }
    }

    /// Creates an `invalid_request` failure for a field or rule.
    #[must_use]
    pub const fn invalid(at: &'static str) -> Self {
        Self::new(Code::InvalidRequest, at)
    }

    /// Returns a human-readable message: the rule's text, or the code's description if `at` is only
    /// a field name.
    #[must_use]
    pub fn words(&self) -> &'static str {
        if self.at.contains(' ') { self.at } else { self.code.meaning() }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.code, self.at)
    }
}

impl core::error::Error for Failure {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_42_error_codes_round_trip() {
        assert_eq!(Code::ALL.len(), 42);
        assert_eq!(Code::ALL.iter().filter(|c| c.on_wire()).count(), 25);
        for code in Code::ALL {
            assert_eq!(Code::parse(code.as_str()), Some(*code));
        }
    }

    #[test]
    fn unknown_code_parses_as_internal_and_a_malformed_code_fails() {
        assert_eq!(serde_json::from_str::<Code>("\"too_shy\"").ok(), Some(Code::Internal));
        assert!(serde_json::from_str::<Code>("\"Too shy\"").is_err());
    }
}
