//! JSON-RPC frames: reads a request from a line, and writes responses and notifications.

use serde::Serialize;
use serde_json::Value;

use crate::error::{Error, Kind, Result};
use crate::methods;

const PARSE_ERROR: i64 = -32_700;
const INVALID_REQUEST: i64 = -32_600;

pub(crate) struct Request {
    /// `None` for a notification, which gets no response.
    pub(crate) id: Option<Value>,
    pub(crate) method: String,
    pub(crate) params: Value,
}

impl Request {
    /// Errors: the response to a line that is not a request.
    pub(crate) fn parse(line: &[u8]) -> std::result::Result<Self, String> {
        let Ok(frame) = serde_json::from_slice::<Value>(line) else {
            return Err(failure(
                &Value::Null,
                PARSE_ERROR,
                &Error::invalid("the line is not JSON"),
            ));
        };
        let malformed = Error::invalid("a request is an object with a method");
        let Value::Object(mut members) = frame else { return Err(bad_line(&malformed)) };
        let id = members.remove("id");
        match (&id, members.remove("method")) {
            (Some(Value::Object(_) | Value::Array(_) | Value::Bool(_)), _) => {
                Err(bad_line(&malformed))
            }
            (_, Some(Value::String(method))) => {
                Ok(Self { id, method, params: members.remove("params").unwrap_or_default() })
            }
            _ => Err(failure(&id.unwrap_or_default(), INVALID_REQUEST, &malformed)),
        }
    }
}

/// Checks a request line without a server: its frame, its method and the types of its parameters.
///
/// Errors: the response line with which a server refuses it.
pub fn check_line(line: &[u8]) -> std::result::Result<(), String> {
    let Request { id, method, params } = Request::parse(line)?;
    methods::check(&method, params).map_err(|error| response(&id.unwrap_or_default(), &Err(error)))
}

#[derive(Serialize)]
#[serde(untagged)]
enum Frame<'a, T> {
    Success { id: &'a Value, result: T },
    Failure { id: &'a Value, error: T },
    Notification { method: &'static str, params: T },
}

impl<T: Serialize> Frame<'_, T> {
    fn line(self) -> String {
        #[derive(Serialize)]
        struct Versioned<F> {
            jsonrpc: &'static str,
            #[serde(flatten)]
            frame: F,
        }
        // Every map has string keys, so this cannot fail.
        serde_json::to_string(&Versioned { jsonrpc: "2.0", frame: self }).unwrap_or_default() + "\n"
    }
}

#[derive(Serialize)]
struct ErrorObject<'a> {
    code: i64,
    message: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    data: Option<ErrorData<'a>>,
}

#[derive(Serialize)]
struct ErrorData<'a> {
    code: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    retry_after: Option<u64>,
    #[serde(flatten)]
    verdict: Option<Verdict<'a>>,
}

#[derive(Serialize)]
struct Verdict<'a> {
    side: &'static str,
    categories: [&'static str; 0],
    reason: &'a str,
}

pub(crate) fn response(id: &Value, result: &Result<Value>) -> String {
    let error = match result {
        Ok(result) => return Frame::Success { id, result }.line(),
        Err(error) => error,
    };
    let number = match error.kind {
        Kind::MethodNotFound => -32_601,
        Kind::InvalidParams | Kind::NameTaken => -32_602,
        Kind::Internal => -32_603,
        _ => -32_000,
    };
    failure(id, number, error)
}

/// Returns the response to a line that has no usable id.
pub(crate) fn bad_line(error: &Error) -> String {
    failure(&Value::Null, INVALID_REQUEST, error)
}

pub(crate) fn notification(params: impl Serialize) -> String {
    Frame::Notification { method: "fleet", params }.line()
}

fn failure(id: &Value, code: i64, Error { kind, message, retry_after, .. }: &Error) -> String {
    let verdict = (*kind == Kind::JudgeRefused).then_some(Verdict {
        side: "egress",
        categories: [],
        reason: message,
    });
    let data = (*kind != Kind::Internal).then_some(ErrorData {
        code: kind.code(),
        retry_after: *retry_after,
        verdict,
    });
    Frame::Failure { id, error: ErrorObject { code, message, data } }.line()
}
