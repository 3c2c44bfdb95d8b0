//! What is asked of the service, and what it says.

use std::collections::BTreeMap;

use serde_json::{Value, json};

/// A request, as far as the service looks at one.
#[derive(Clone, Copy, Debug)]
pub struct Ask<'a> {
    /// Whether it is a `POST`; anything else is read as a `GET`.
    pub post: bool,
    /// The path, without a query.
    pub path: &'a str,
    /// The fields of a form; empty for a `GET`.
    pub form: &'a BTreeMap<String, String>,
}

impl<'a> Ask<'a> {
    /// A field of the form; empty when it is missing.
    #[must_use]
    pub fn field(&self, name: &str) -> &'a str {
        self.form.get(name).map_or("", String::as_str)
    }
}

/// What the service answers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    /// The HTTP status.
    pub status: u16,
    /// What it says.
    pub body: Body,
    /// `Retry-After`, seconds.
    pub retry_after_s: Option<u64>,
    /// How long the answer is held back, ms: a fault.
    pub delay_ms: u64,
}

/// What an answer says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Body {
    /// A document.
    Json(Value),
    /// A page for a person.
    Page(String),
    /// Go to this path: what a form did is shown there.
    See(&'static str),
}

impl Answer {
    /// A document.
    #[must_use]
    pub fn json(status: u16, value: Value) -> Self {
        Self { status, body: Body::Json(value), retry_after_s: None, delay_ms: 0 }
    }

    /// A page for a person.
    #[must_use]
    pub fn page(text: String) -> Self {
        Self { status: 200, body: Body::Page(text), retry_after_s: None, delay_ms: 0 }
    }

    /// A redirect to a path of this service.
    #[must_use]
    pub fn see(path: &'static str) -> Self {
        Self { status: 303, body: Body::See(path), retry_after_s: None, delay_ms: 0 }
    }

    /// A refusal by its name, as OAuth writes one.
    #[must_use]
    pub fn refusal(status: u16, error: &str) -> Self {
        Self::json(status, json!({"error": error}))
    }
}
