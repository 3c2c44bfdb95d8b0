//! HTTP requests to the account service, and its answers.
//! Spec: §2, §15.9

use std::fmt;

/// Identifies one [`IssuerHttpRequest`] until it is answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct WebRequestId(pub u64);

/// A request to the account service: a `GET`, or a `POST` of a form. It times out after ten
/// seconds, follows no redirects, and reads at most 262,144 bytes.
#[derive(Clone, PartialEq, Eq)]
pub struct IssuerHttpRequest {
    /// The URL, which must satisfy [`is_issuer_url`](messaging_core::url::is_issuer_url).
    pub url: String,
    /// The form's fields; none for a `GET`.
    pub form: Option<Vec<(&'static str, String)>>,
}

impl fmt::Debug for IssuerHttpRequest {
    // A form may contain a code that can be exchanged for a token.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WebAsk").field("url", &self.url).finish_non_exhaustive()
    }
}

/// An HTTP response. A request that got no response has no `IssuerHttpResponse`.
#[derive(Clone, PartialEq, Eq)]
pub struct IssuerHttpResponse {
    /// The HTTP status.
    pub status: u16,
    /// `Retry-After`, ms.
    pub retry_after_ms: Option<u64>,
    /// The body.
    pub body: Vec<u8>,
}

impl fmt::Debug for IssuerHttpResponse {
    // A body may be a token.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WebAnswer").field("status", &self.status).finish_non_exhaustive()
    }
}
