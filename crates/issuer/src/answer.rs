//! The service's request and response types.

use std::collections::BTreeMap;

use serde_json::{Value, json};

/// The parts of a request that the service uses.
#[derive(Clone, Copy, Debug)]
pub struct IssuerServiceRequest<'a> {
    /// Whether it is a `POST`; anything else is read as a `GET`.
    pub post: bool,
    /// The path, without a query.
    pub path: &'a str,
    /// The fields of a form; empty for a `GET`.
    pub form: &'a BTreeMap<String, String>,
}

impl<'a> IssuerServiceRequest<'a> {
    /// Returns a form field, or an empty string if it is missing.
    #[must_use]
    pub fn field(&self, name: &str) -> &'a str {
        self.form.get(name).map_or("", String::as_str)
    }
}

/// The service's response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IssuerServiceResponse {
    /// The HTTP status.
    pub status: u16,
    /// The response body.
    pub body: IssuerResponseBody,
    /// `Retry-After`, seconds.
    pub retry_after_s: Option<u64>,
    /// An injected delay before the response is sent, in ms.
    pub delay_ms: u64,
}

/// A response body.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum IssuerResponseBody {
    /// A JSON document.
    Json(Value),
    /// An HTML page.
    Page(String),
    /// A redirect to this path, which shows the result of a form.
    See(&'static str),
}

impl IssuerServiceResponse {
    /// Creates a JSON response.
    #[must_use]
    pub fn json(status: u16, value: Value) -> Self {
        Self { status, body: IssuerResponseBody::Json(value), retry_after_s: None, delay_ms: 0 }
    }

    /// Creates an HTML response.
    #[must_use]
    pub fn page(text: String) -> Self {
        Self { status: 200, body: IssuerResponseBody::Page(text), retry_after_s: None, delay_ms: 0 }
    }

    /// Creates a redirect to a path of this service.
    #[must_use]
    pub fn redirect(path: &'static str) -> Self {
        Self { status: 303, body: IssuerResponseBody::See(path), retry_after_s: None, delay_ms: 0 }
    }

    /// Creates an OAuth-style error response.
    #[must_use]
    pub fn refusal(status: u16, error: &str) -> Self {
        Self::json(status, json!({"error": error}))
    }
}
