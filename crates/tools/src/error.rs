//! Tool errors: a code, a message, and one next step.
//! Spec: §11 "Errors", §13

use messaging_core::code::Code;
use messaging_core::json::Misshape;
use messaging_ipc::error::{RETRY_UNTIMED, Reason};
use serde_json::Value;

use crate::link::LinkError;
use crate::results::{ErrorDetails, ErrorOutput, to_json};

/// A tool's error. Its message never contains an argument's value, a message body or peer text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ToolError {
    /// The code of §13.
    pub code: Code,
    /// What happened, without the code.
    pub message: String,
    /// A next step that overrides the code's default: a sentence without the `Next: ` prefix.
    pub step: Option<&'static str>,
    /// The reason of the daemon's refusal.
    pub reason: Option<Reason>,
}

impl ToolError {
    pub(crate) fn new(code: Code, message: impl Into<String>) -> Self {
        Self { code, message: message.into(), step: None, reason: None }
    }

    /// Creates an `invalid_request` error for a field.
    #[must_use]
    pub fn invalid_field(field: &str, rule: &str) -> Self {
        Self::new(Code::InvalidRequest, format!("{field}: {rule}"))
    }

    /// Rewrites the error of a mutating call if the daemon may have executed it. `what` describes
    /// what may have happened, and `step` explains how to continue without doing it twice.
    pub(crate) fn warn_if_maybe_executed(self, what: &str, step: &'static str) -> Self {
        if !matches!(self.code, Code::DaemonUnavailable | Code::Internal) {
            return self;
        }
        let message = format!("outcome unknown ({}): {what}", self.message);
        Self { message, step: Some(step), ..self }
    }

    /// The error as a tool returns it.
    pub fn to_value(&self) -> Value {
        let error = ErrorDetails {
            code: self.code,
            message: format!("{}: {}", self.code, self.message),
            remedy: format!("Next: {}", self.step.unwrap_or_else(|| remedy(self.code))),
        };
        to_json(ErrorOutput { error })
    }
}

impl From<LinkError> for ToolError {
    fn from(error: LinkError) -> Self {
        let lacks_retry_time = error.code == Code::RateLimited && error.retry_after_ms.is_none();
        let remedy = match error.reason {
            Some(Reason::NoTasks) => Some("send it without ask."),
            Some(Reason::OnlyTasks) => Some(
                "to start a worker there, send it with ask and wait: the offer may reject an agent's task.",
            ),
            Some(Reason::AskNotGranted) => Some(
                "do not retry; tell your person that the recipient must run `messaging grant set EMAIL --ask request`, with your person's email address.",
            ),
            Some(Reason::RequestEnded | Reason::RequestWithheld) => {
                Some("stop working on it, and send nothing more about it.")
            }
            Some(Reason::HeldForPerson) => {
                Some("do not send it again, or in another way; tell your person that it waits.")
            }
            Some(Reason::KeyRevoked) => Some("do not retry; tell your person."),
            _ => lacks_retry_time.then_some(RETRY_UNTIMED),
        };
        Self { step: remedy, reason: error.reason, ..Self::new(error.code, error.message) }
    }
}

impl From<Misshape> for ToolError {
    fn from(misshape: Misshape) -> Self {
        let message = if misshape.path.is_empty() {
            "invalid arguments: expected an object with only this tool's arguments".to_owned()
        } else {
            format!("{} is missing, unknown or not allowed", misshape.path)
        };
        Self::new(Code::InvalidRequest, message)
    }
}

/// Returns the agent's default next step for a code, as a sentence without the `Next: ` prefix.
pub const fn remedy(code: Code) -> &'static str {
    match code {
        Code::InvalidRequest => "fix the named field and call again.",
        Code::NotMember => "ask your person whether the other side is still on the team.",
        Code::BadSignature => "do not use it; tell your person.",
        Code::UnknownSession => {
            "call messaging_contacts to check the name; do not guess another agent."
        }
        Code::AmbiguousAddress => "add @label, with a label from messaging_contacts.",
        Code::NoRecipients | Code::UnknownAddress => {
            "call messaging_contacts. If it lacks the one you mean, tell your person, who may have to add this folder to a team."
        }
        Code::Refused => "do not send it again; tell your person the recipient does not accept it.",
        Code::Declined => "do not resend; continue without it, or tell your person.",
        Code::RequestRequired => {
            "ask your person to send a message request; send to \"me\" with request.contact where that is offered. \
             Mail to a contact's agent needs that contact to run `messaging grant set EMAIL --ask request`, with your person's email address."
        }
        Code::RateLimited => "wait for the time shown, then try again.",
        Code::LoopGuard => "stop writing to this agent until a person asks you to continue.",
        Code::TooLarge => "shorten or split the message.",
        Code::SecretRefused => {
            "remove the credential and send the rest; never send it in another form."
        }
        Code::Expired => "send it again as a new message.",
        Code::Duplicate => "nothing to do; the message was already received.",
        Code::RelayUnavailable => "nothing; it is queued and goes out when the relay is back.",
        Code::NotFound => "check the id with messaging_inbox or messaging_tasks.",
        Code::InvalidState => "read the item with messaging_read and act on its state.",
        Code::Forbidden => "do not retry; ask your person to do it or to allow it.",
        Code::GuardedTurn => "write only to the person who started this turn, or to me/cli.",
        Code::RosterConflict => "try again in a minute.",
        Code::InviteInvalid => "tell your person to ask for a new invite.",
        Code::NoIdentity => "tell your person to set up messaging on this device.",
        Code::BindingInvalid => "tell your person to run messaging doctor.",
        Code::JellyUnavailable | Code::DirectoryUnavailable => "try again in a few minutes.",
        Code::LogConflict => "try again in ten seconds.",
        Code::DeviceLimit => "tell your person to remove a device.",
        Code::AdmissionRequired | Code::AdmissionInvalid => {
            "tell your person to sign this device in again."
        }
        Code::DirectoryInconsistent => {
            "stop and tell your person: the directory showed two histories."
        }
        Code::UnknownDevice => "tell your person that a device was removed or replaced.",
        Code::LoginUnsupported => "tell your person this account service offers no device sign-in.",
        Code::LoginDenied => "tell your person the sign-in was denied.",
        Code::GrantRequired => "ask your person to approve it in the host.",
        Code::GrantInvalid => "ask your person to approve it again in the host.",
        Code::TicketRequired | Code::TicketInvalid => {
            "tell your person to restart this agent from its host."
        }
        Code::DaemonUnavailable => "tell your person to start it with `messaging daemon start`.",
        Code::DaemonMismatch => {
            "tell your person to stop the running daemon and start this version's."
        }
        Code::Internal => "try once more; if it repeats, tell your person.",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusal_reason_overrides_the_codes_default_remedy() {
        let refused =
            |reason| LinkError { reason: Some(reason), ..LinkError::new(Code::Refused, "x") };
        for (error, words) in [
            (refused(Reason::NoTasks), "without ask"),
            (refused(Reason::OnlyTasks), "with ask"),
            (
                LinkError {
                    reason: Some(Reason::KeyRevoked),
                    ..LinkError::new(Code::InvalidState, "revoked")
                },
                "do not retry",
            ),
        ] {
            assert!(ToolError::from(error).to_value().to_string().contains(words), "{words}");
        }
    }

    #[test]
    fn a_tool_error_is_a_code_a_message_that_begins_with_it_and_one_step() {
        for code in Code::ALL {
            let error = ToolError::new(*code, "x").to_value();
            let error = &error["error"];
            assert_eq!(error["code"], code.as_str());
            assert_eq!(error["message"], format!("{code}: x"));
            let step = error["remedy"].as_str().unwrap().strip_prefix("Next: ").unwrap();
            assert!(step.ends_with('.') && step.starts_with(|c: char| c.is_ascii_lowercase()));
        }
    }
}
