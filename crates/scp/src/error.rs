//! SCP's errors, and which of them each refusal of the daemon becomes.

use messaging_client::ClientError;
use messaging_core::code::Code;
use messaging_store::StoreError;
use serde_json::{Value, json};

pub(crate) type Result<T = Value> = std::result::Result<T, Error>;

#[derive(Clone, Debug)]
pub(crate) struct Error {
    /// SCP's code; empty for a fault of ours.
    pub(crate) code: &'static str,
    pub(crate) message: String,
    retry_after: Option<u64>,
}

impl Error {
    pub(crate) fn new(code: &'static str, message: impl Into<String>) -> Self {
        Self { code, message: message.into(), retry_after: (code == "unavailable").then_some(5) }
    }

    pub(crate) fn invalid(message: impl Into<String>) -> Self {
        Self::new("invalid_params", message)
    }

    pub(crate) fn unauthorized(message: impl Into<String>) -> Self {
        Self::new("unauthorized", message)
    }

    /// One text for what is missing and for what is out of scope, so that neither can be told from the other.
    pub(crate) fn not_found() -> Self {
        Self::new("not_found", "no such endpoint, or it cannot be reached")
    }

    pub(crate) fn unavailable() -> Self {
        Self::new(
            "unavailable",
            "the messaging daemon is not running or not set up; run `messaging doctor`",
        )
    }

    /// Translates a code of the daemon.
    pub(crate) fn of(code: Code, message: &str) -> Self {
        let code = match code.as_str() {
            "refused" | "forbidden" if message.contains("judge") => "judge_refused",
            "forbidden" if message.contains("does not allow this message") => {
                return Self::not_found();
            }
            "unknown_address" | "unknown_session" | "no_recipients" | "not_found" | "refused"
            | "declined" | "request_required" => return Self::not_found(),
            "forbidden" => "scope_refused",
            "invalid_request" | "ambiguous_address" | "invalid_state" => "invalid_params",
            "rate_limited" | "too_large" | "queue_full" if message.contains("inbox") => {
                "inbox_full"
            }
            same @ ("secret_refused" | "too_large" | "rate_limited" | "loop_guard") => same,
            "daemon_unavailable" | "daemon_mismatch" | "no_identity" | "directory_unavailable" => {
                return Self::unavailable();
            }
            _ => "",
        };
        Self::new(code, message)
    }

    /// Returns the error object. `frame` is the number for a line that is no request.
    pub(crate) fn json(&self, frame: Option<i64>) -> Value {
        let number = match self.code {
            "" => return json!({"code": -32603, "message": self.message}),
            "method_not_found" => -32601,
            "invalid_params" => -32602,
            _ => -32000,
        };
        let mut data = json!({"code": self.code});
        if let Some(seconds) = self.retry_after {
            data["retry_after"] = json!(seconds);
        }
        if self.code == "judge_refused" {
            (data["side"], data["categories"], data["reason"]) =
                (json!("egress"), json!([]), json!(self.message));
        }
        json!({"code": frame.unwrap_or(number), "message": self.message, "data": data})
    }
}

impl From<ClientError> for Error {
    fn from(error: ClientError) -> Self {
        let mut found = Self::of(error.code(), &error.message());
        if let ClientError::Refused(refused) = &error {
            found.retry_after = refused
                .data
                .as_ref()
                .and_then(|data| data.retry_after_ms)
                .map(|ms| ms.div_ceil(1_000).max(1))
                .or(found.retry_after);
        }
        found
    }
}

impl From<StoreError> for Error {
    fn from(error: StoreError) -> Self {
        Self::new("", error.to_string())
    }
}
