//! One HTTP request and its response, from connecting to the last byte.
//! Spec: §2, §7 "TLS"
//!
//! hyper's client speaks HTTP, and this module adds our limits. `reqwest` and hyper-util's pooled client open their own
//! connections, whereas ours come from the caller: through a proxy or iroh, or to an address that has been checked.

use std::fmt;
use std::net::IpAddr;
use std::time::{Duration, SystemTime};

use http_body_util::{BodyExt as _, Full};
use hyper::body::{Body as _, Bytes};
use hyper::client::conn::http1;
use hyper::header::{
    AUTHORIZATION, CONNECTION, CONTENT_TYPE, DATE, HOST, HeaderValue, RETRY_AFTER, USER_AGENT,
};
use hyper_util::rt::TokioIo;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use url::{Host, Position, Url, form_urlencoded};

use crate::{ServerCertError, TlsTrustStore};

/// An HTTP request. [`get`](Self::get) and [`post`](Self::post) accept only a URL that
/// [`is_issuer_url`](messaging_core::url::is_issuer_url) allows.
#[derive(Clone)]
pub struct EgressRequest {
    host: String,
    port: u16,
    /// The name that the certificate must match. `None` for plaintext.
    name: Option<ServerName<'static>>,
    message: hyper::Request<Full<Bytes>>,
    /// The size limit for the response body, in bytes.
    limit: usize,
}

/// An HTTP response.
#[derive(Clone, PartialEq, Eq)]
pub struct EgressResponse {
    /// The status. Redirects are returned, not followed.
    pub status: u16,
    /// The `Retry-After` header (seconds or a date), converted to ms from now.
    pub retry_after_ms: Option<u64>,
    /// The server's clock, from `Date`.
    pub date: Option<SystemTime>,
    /// The headers.
    pub headers: hyper::HeaderMap,
    /// The body, at most 262,144 bytes unless the request has another [limit](EgressRequest::with_response_limit).
    pub body: Vec<u8>,
}

/// Why a request got no response. It never contains text from the peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.name())]
pub enum HttpRequestError {
    /// The URL is invalid or not allowed.
    Url,
    /// The host has no public address, so it was not contacted.
    NotPublic,
    /// The connection failed.
    Unreachable,
    /// TLS failed, or no trusted certificates are installed.
    Tls,
    /// The server's certificate was refused.
    Certificate(ServerCertError),
    /// The response is not HTTP, or ended early.
    Broken,
    /// The response body exceeds the limit.
    TooLarge,
    /// The request timed out.
    Late,
}

/// The timeout for a request, from the DNS lookup to the last byte.
pub const WAIT: Duration = Duration::from_secs(10);

impl EgressRequest {
    /// Builds a `GET`.
    ///
    /// Errors: [`HttpRequestError::Url`].
    pub fn get(url: &str) -> Result<Self, HttpRequestError> {
        Self::new(url, None)
    }

    /// Builds a `POST` with a form body.
    ///
    /// Errors: [`HttpRequestError::Url`].
    pub fn post<N: AsRef<str>, V: AsRef<str>>(
        url: &str,
        form: impl IntoIterator<Item = (N, V)>,
    ) -> Result<Self, HttpRequestError> {
        let form = form_urlencoded::Serializer::new(String::new()).extend_pairs(form).finish();
        Self::new(url, Some(form))
    }

    fn new(url: &str, form: Option<String>) -> Result<Self, HttpRequestError> {
        if !messaging_core::url::is_issuer_url(url) {
            return Err(HttpRequestError::Url);
        }
        match form {
            None => Self::with_method_and_url("GET", url),
            Some(form) => Ok(Self::with_method_and_url("POST", url)?
                .with_body("application/x-www-form-urlencoded", form)),
        }
    }

    /// Builds a request with any method to any HTTP or HTTPS URL. The caller decides whether
    /// plaintext is acceptable.
    ///
    /// Errors: [`HttpRequestError::Url`].
    pub fn with_method_and_url(method: &str, url: &str) -> Result<Self, HttpRequestError> {
        let url = Url::parse(url).map_err(|_| HttpRequestError::Url)?;
        let port = url.port_or_known_default().ok_or(HttpRequestError::Url)?;
        let (host, name) = match url.host().ok_or(HttpRequestError::Url)? {
            Host::Domain(name) => (name.to_owned(), ServerName::try_from(name.to_owned())),
            Host::Ipv4(ip) => (ip.to_string(), Ok(IpAddr::from(ip).into())),
            Host::Ipv6(ip) => (ip.to_string(), Ok(IpAddr::from(ip).into())),
        };
        let name = match url.scheme() {
            "http" => None,
            "https" => Some(name.map_err(|_| HttpRequestError::Url)?),
            _ => return Err(HttpRequestError::Url),
        };
        let message = hyper::Request::builder()
            .uri(&url[Position::BeforePath..Position::AfterQuery])
            .header(HOST, &url[Position::BeforeHost..Position::AfterPort])
            .header(USER_AGENT, crate::USER_AGENT)
            .header(CONNECTION, "close");
        let message =
            message.method(method).body(Full::default()).map_err(|_| HttpRequestError::Url)?;
        Ok(Self { host, port, name, message, limit: BODY_BYTES })
    }

    /// Sets a body that is JSON.
    #[must_use]
    pub fn with_json_body(self, text: String) -> Self {
        self.with_body("application/json", text)
    }

    /// Sets a body of bytes.
    #[must_use]
    pub fn with_bytes_body(mut self, body: impl Into<Bytes>) -> Self {
        *self.message.body_mut() = Full::new(body.into());
        self
    }

    /// Adds headers, which replace those of the same names.
    #[must_use]
    pub fn with_headers(mut self, headers: hyper::HeaderMap) -> Self {
        self.message.headers_mut().extend(headers);
        self
    }

    /// Adds a bearer token.
    ///
    /// Errors: [`HttpRequestError::Url`] if the token is not a valid header value.
    pub fn with_bearer_token(mut self, token: &str) -> Result<Self, HttpRequestError> {
        let value = format!("Bearer {token}").parse().map_err(|_| HttpRequestError::Url)?;
        self.message.headers_mut().insert(AUTHORIZATION, value);
        Ok(self)
    }

    /// Sets the size limit for the response body, in bytes.
    #[must_use]
    pub fn with_response_limit(self, limit: usize) -> Self {
        Self { limit, ..self }
    }

    fn with_body(mut self, media_type: &'static str, body: String) -> Self {
        self.message.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(media_type));
        self.with_bytes_body(body)
    }

    /// The host to connect to: a name, or an address without brackets.
    #[must_use]
    pub fn host(&self) -> &str {
        &self.host
    }

    /// The port to connect to.
    #[must_use]
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Whether the request uses TLS. `get` and `post` allow plaintext only to a local address.
    #[must_use]
    pub fn is_secure(&self) -> bool {
        self.name.is_some()
    }

    /// Sends the request over the connection that `way` opens to [`host`](Self::host) and
    /// [`port`](Self::port). The timeout `wait` includes connecting.
    ///
    /// Errors: [`HttpRequestError`].
    pub async fn send(
        &self,
        way: impl Future<Output = Result<TcpStream, HttpRequestError>>,
        trust: &TlsTrustStore,
        wait: Duration,
    ) -> Result<EgressResponse, HttpRequestError> {
        timeout(wait, self.exchange(way, trust)).await.unwrap_or(Err(HttpRequestError::Late))
    }

    /// Sends the request directly to a host that an untrusted party chose. The name is resolved
    /// once, and only its public addresses are tried. With `is_local`, only its loopback addresses
    /// are tried instead.
    ///
    /// Errors: [`HttpRequestError`].
    pub async fn send_to_untrusted(
        &self,
        is_local: bool,
        trust: &TlsTrustStore,
        wait: Duration,
    ) -> Result<EgressResponse, HttpRequestError> {
        let connect_future = async {
            let resolved_addresses = tokio::net::lookup_host((self.host(), self.port))
                .await
                .map_err(|_| HttpRequestError::Unreachable)?;
            let allowed_addresses: Vec<_> = resolved_addresses
                .filter(|address| {
                    if is_local {
                        address.ip().is_loopback()
                    } else {
                        crate::is_public(address.ip())
                    }
                })
                .collect();
            if allowed_addresses.is_empty() {
                return Err(HttpRequestError::NotPublic);
            }
            crate::race(&allowed_addresses).await.map_err(|_| HttpRequestError::Unreachable)
        };
        self.send(connect_future, trust, wait).await
    }

    async fn exchange(
        &self,
        way: impl Future<Output = Result<TcpStream, HttpRequestError>>,
        trust: &TlsTrustStore,
    ) -> Result<EgressResponse, HttpRequestError> {
        let stream = way.await?;
        let message = self.message.clone();
        let Some(name) = &self.name else { return send_over(stream, message, self.limit).await };
        let config = trust.config().await.map_err(|_| HttpRequestError::Tls)?;
        let stream = TlsConnector::from(config).connect(name.clone(), stream).await;
        let handshake_error = |error| {
            ServerCertError::of(&error).map_or(HttpRequestError::Tls, HttpRequestError::Certificate)
        };
        send_over(stream.map_err(handshake_error)?, message, self.limit).await
    }
}

/// Sends a `GET` without TLS over an open connection, for endpoints that need no secret, such as a relay's health and metrics.
/// The caller limits the time.
///
/// Errors: [`HttpRequestError`].
pub async fn get_plain(
    stream: TcpStream,
    host: &str,
    path: &str,
) -> Result<EgressResponse, HttpRequestError> {
    let message = hyper::Request::get(path).header(HOST, host).header(CONNECTION, "close");
    send_over(stream, message.body(Full::default()).map_err(|_| HttpRequestError::Url)?, BODY_BYTES)
        .await
}

async fn send_over(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    message: hyper::Request<Full<Bytes>>,
    limit: usize,
) -> Result<EgressResponse, HttpRequestError> {
    let (mut sender, connection) = http1::Builder::new()
        .max_header_size(HEAD_BYTES)
        .handshake(TokioIo::new(stream))
        .await
        .map_err(|_| HttpRequestError::Broken)?;
    // Dropping the set aborts the connection task on every return path.
    let mut connection_task = JoinSet::new();
    connection_task.spawn(connection);
    let answer = sender.send_request(message).await.map_err(|_| HttpRequestError::Broken)?;
    let (head, mut incoming) = answer.into_parts();
    let mut body =
        Vec::with_capacity(usize::try_from(incoming.size_hint().lower()).unwrap_or(0).min(limit));
    while let Some(frame) = incoming.frame().await {
        let data = frame.map_err(|_| HttpRequestError::Broken)?.into_data().unwrap_or_default();
        if data.len() > limit - body.len() {
            return Err(HttpRequestError::TooLarge);
        }
        body.extend_from_slice(&data);
    }
    let retry_after = head.headers.get(RETRY_AFTER).and_then(|value| value.to_str().ok());
    Ok(EgressResponse {
        status: head.status.as_u16(),
        retry_after_ms: retry_after.and_then(|text| wait_of(text, SystemTime::now())),
        date: head
            .headers
            .get(DATE)
            .and_then(|value| httpdate::parse_http_date(value.to_str().ok()?).ok()),
        headers: head.headers,
        body,
    })
}

/// Converts a `Retry-After` value (seconds or a date) to ms from now.
fn wait_of(text: &str, now: SystemTime) -> Option<u64> {
    let text = text.trim();
    if let Ok(seconds) = text.parse::<u64>() {
        return Some(seconds.saturating_mul(1_000));
    }
    let retry_at = httpdate::parse_http_date(text).ok()?;
    let wait = retry_at.duration_since(now).unwrap_or_default();
    Some(u64::try_from(wait.as_millis()).unwrap_or(u64::MAX))
}

impl HttpRequestError {
    /// Returns the error's name for logs.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Url => "url",
            Self::NotPublic => "not_public",
            Self::Unreachable => "unreachable",
            Self::Tls => "tls",
            Self::Certificate(fault) => fault.name(),
            Self::Broken => "broken",
            Self::TooLarge => "too_large",
            Self::Late => "late",
        }
    }

    /// Describes the error as a clause about the server.
    #[must_use]
    pub const fn description(self) -> &'static str {
        match self {
            Self::Url => "its URL is invalid",
            Self::NotPublic => "its host has no public IP address",
            Self::Unreachable => "its host cannot be reached",
            Self::Tls => "the TLS handshake failed",
            Self::Certificate(_) => "its certificate is not valid",
            Self::Broken => "its answer is not complete HTTP",
            Self::TooLarge => "its answer is too large",
            Self::Late => "it did not answer in time",
        }
    }
}

impl fmt::Debug for EgressRequest {
    // Omit the body, because a form may contain a ticket or a code that can be exchanged for a
    // token.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Request({}:{})", self.host, self.port)
    }
}

impl fmt::Debug for EgressResponse {
    // Omit the body, because it may contain a token.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reply").field("status", &self.status).finish_non_exhaustive()
    }
}

/// The default size limit for a response body, in bytes.
const BODY_BYTES: usize = 262_144;
/// The size limit for a response's headers, in bytes.
const HEAD_BYTES: usize = 16_384;

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    /// Serves one request with this response. Returns the server's URL, and a task that yields the
    /// request.
    async fn answering(answer: String) -> (String, tokio::task::JoinHandle<String>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let served = tokio::spawn(async move {
            let (mut socket, _) = listener.accept().await.unwrap();
            let mut request = vec![0; 4_096];
            let read = socket.read(&mut request).await.unwrap();
            request.truncate(read);
            // Ignore errors, because the client disconnects once it has read enough.
            let _ = socket.write_all(answer.as_bytes()).await;
            String::from_utf8(request).unwrap()
        });
        (url, served)
    }

    /// Sends a request over a direct connection.
    async fn send(
        request: Result<EgressRequest, HttpRequestError>,
    ) -> Result<EgressResponse, HttpRequestError> {
        let request = request?;
        let way = async {
            let stream = crate::connect(request.host(), request.port()).await;
            stream.map_err(|_| HttpRequestError::Unreachable)
        };
        request.send(way, &TlsTrustStore::default(), WAIT).await
    }

    #[tokio::test]
    async fn a_form_goes_out_encoded_and_the_answer_comes_back_whole() {
        let text = "HTTP/1.1 429 Too Many\r\nretry-after: 90\r\ncontent-length: 4\r\n\r\nbody";
        let (url, served) = answering(text.to_owned()).await;
        let form = [("ticket", "a+b&c"), ("n", "1")];
        let reply = send(EgressRequest::post(&format!("{url}/x/y"), form)).await.unwrap();
        assert_eq!((reply.status, reply.retry_after_ms), (429, Some(90_000)));
        assert_eq!(reply.body, b"body");
        let request = served.await.unwrap();
        assert!(request.starts_with("POST /x/y HTTP/1.1\r\n"), "{request}");
        let agent = format!("\r\nuser-agent: messaging/{}\r\n", env!("CARGO_PKG_VERSION"));
        assert!(request.contains(&agent), "{request}");
        assert!(request.ends_with("\r\n\r\nticket=a%2Bb%26c&n=1"), "{request}");
    }

    #[tokio::test]
    async fn a_redirect_is_an_answer_and_is_not_followed() {
        let text =
            "HTTP/1.1 302 Found\r\nlocation: http://127.0.0.1:1/\r\ncontent-length: 0\r\n\r\n";
        let (url, _served) = answering(text.to_owned()).await;
        assert_eq!(send(EgressRequest::get(&url)).await.unwrap().status, 302);
    }

    #[tokio::test]
    async fn oversized_truncated_and_unreachable_responses_have_distinct_errors() {
        let head = |length: usize| format!("HTTP/1.1 200 OK\r\ncontent-length: {length}\r\n\r\n");
        let long = BODY_BYTES + 1;
        for (answer, expected) in [
            (format!("{}{}", head(long), "x".repeat(long)), HttpRequestError::TooLarge),
            (format!("{}x", head(2)), HttpRequestError::Broken),
            ("SSH-2.0-x\r\n".to_owned(), HttpRequestError::Broken),
        ] {
            let (url, _served) = answering(answer).await;
            assert_eq!(send(EgressRequest::get(&url)).await.unwrap_err(), expected);
        }
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        drop(listener);
        assert_eq!(
            send(EgressRequest::get(&url)).await.unwrap_err(),
            HttpRequestError::Unreachable
        );
        assert_eq!(
            send(EgressRequest::get("http://id.example/")).await.unwrap_err(),
            HttpRequestError::Url
        );
    }

    #[tokio::test(start_paused = true)]
    async fn an_answer_that_never_comes_ends_after_ten_seconds() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let began = tokio::time::Instant::now();
        assert_eq!(send(EgressRequest::get(&url)).await.unwrap_err(), HttpRequestError::Late);
        assert_eq!(began.elapsed().as_secs(), 10);
    }

    #[test]
    fn retry_after_parses_as_seconds_or_a_date() {
        let now = SystemTime::UNIX_EPOCH + Duration::from_secs(784_111_777);
        for (text, expected) in [
            ("120", Some(120_000)),
            (" 7 ", Some(7_000)),
            ("Sun, 06 Nov 1994 08:50:07 GMT", Some(30_000)),
            ("Sun, 06 Nov 1994 08:49:07 GMT", Some(0)),
            ("soon", None),
            ("-1", None),
        ] {
            assert_eq!(wait_of(text, now), expected, "{text}");
        }
    }
}
