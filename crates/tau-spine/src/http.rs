//! Reads requests within limits, and builds responses.

use std::ops::RangeInclusive;
use std::time::Duration;

use http_body_util::{BodyExt as _, Full, LengthLimitError, Limited};
use hyper::body::{Body as _, Bytes, Incoming};
use hyper::header::{ALLOW, CONTENT_TYPE, HeaderName, HeaderValue};
use hyper::{Method, Response, StatusCode};
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::store::Failed;

/// How long a client may take to send a body.
pub(crate) const BODY_TIME: Duration = Duration::from_secs(30);

pub(crate) type Request = hyper::Request<Incoming>;
pub(crate) type Reply = Response<Full<Bytes>>;
pub(crate) type Handled = Result<Reply, Error>;

/// An error response of the form `{"error": code}`.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Error {
    Code(u16, &'static str),
    /// 400 with a detail.
    BadRequest(&'static str),
    /// 405 with the methods that the path has.
    Method(&'static str),
}

pub(crate) const NOT_FOUND: Error = Error::Code(404, "not_found");
const TOO_LARGE: Error = Error::Code(413, "too_large");

impl From<Failed> for Error {
    fn from(_: Failed) -> Self {
        Self::Code(500, "internal")
    }
}

impl From<Error> for Reply {
    fn from(error: Error) -> Self {
        match error {
            Error::Code(status, code) => reply(status, &json!({"error": code})),
            Error::BadRequest(detail) => {
                reply(400, &json!({"error": "bad_request", "detail": detail}))
            }
            Error::Method(allowed) => {
                with(reply(405, &json!({"error": "method_not_allowed"})), ALLOW, allowed)
            }
        }
    }
}

/// Checks the method against a list such as `GET, PUT`.
pub(crate) fn allow(method: &Method, allowed: &'static str) -> Result<(), Error> {
    if allowed.split(", ").any(|name| method == name) {
        Ok(())
    } else {
        Err(Error::Method(allowed))
    }
}

/// Answers with JSON.
pub(crate) fn reply(status: u16, body: &Value) -> Reply {
    raw(status, body.to_string())
}

/// Responds with already serialized JSON.
pub(crate) fn raw(status: u16, json: String) -> Reply {
    let mut reply = with(Response::new(json.into()), CONTENT_TYPE, "application/json");
    *reply.status_mut() = StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    reply
}

/// Answers `{name: [items…]}`, where each item is JSON.
pub(crate) fn list(name: &str, items: &[String]) -> Reply {
    raw(200, format!(r#"{{"{name}":[{}]}}"#, items.join(",")))
}

/// Answers with plain text.
pub(crate) fn text(body: impl Into<Bytes>) -> Reply {
    with(Response::new(Full::new(body.into())), CONTENT_TYPE, "text/plain; charset=utf-8")
}

/// Sets a header.
pub(crate) fn with(mut reply: Reply, name: HeaderName, value: &'static str) -> Reply {
    reply.headers_mut().insert(name, HeaderValue::from_static(value));
    reply
}

/// Returns a header that is text.
pub(crate) fn header(request: &Request, name: HeaderName) -> Option<&str> {
    request.headers().get(name)?.to_str().ok()
}

/// Reads a body of at most `limit` bytes. A body whose declared length is larger is refused without
/// being read.
pub(crate) async fn body(request: &mut Request, limit: usize) -> Result<Bytes, Error> {
    if request.body().size_hint().lower() > limit as u64 {
        return Err(TOO_LARGE);
    }
    match timeout(BODY_TIME, Limited::new(request.body_mut(), limit).collect()).await {
        Ok(Ok(body)) => Ok(body.to_bytes()),
        Ok(Err(error)) if error.is::<LengthLimitError>() => Err(TOO_LARGE),
        _ => Err(Error::BadRequest("the body is incomplete")),
    }
}

/// Reads a JSON body.
pub(crate) async fn json_body(request: &mut Request, limit: usize) -> Result<Value, Error> {
    serde_json::from_slice(&body(request, limit).await?)
        .map_err(|_| Error::BadRequest("the body is not JSON"))
}

/// Reads an integer from the query. A value outside the range is refused with `rule`, not clamped.
pub(crate) fn number(
    request: &Request,
    name: &str,
    range: RangeInclusive<i64>,
    rule: &'static str,
) -> Result<Option<i64>, Error> {
    let mut pairs = request
        .uri()
        .query()
        .unwrap_or_default()
        .split('&')
        .map(|pair| pair.split_once('=').unwrap_or((pair, "")));
    let value = pairs
        .find(|(key, _)| *key == name)
        .map(|(_, text)| digits(text).filter(|number| range.contains(number)));
    value.map(|number| number.ok_or(Error::BadRequest(rule))).transpose()
}

/// Reads a decimal number without a sign.
pub(crate) fn digits(text: &str) -> Option<i64> {
    if text.bytes().all(|byte| byte.is_ascii_digit()) { text.parse().ok() } else { None }
}
