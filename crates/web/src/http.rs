//! Accepts connections, checks each request's host, origin and size, and serves the page's files.

use std::convert::Infallible;
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::{Bytes, Incoming};
use hyper::header::{self, HeaderName, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use serde_json::json;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

use crate::api::{WebApi, WebApiError};
use crate::settings::{WebListenAddress, WebSettings};

const CONNECTIONS: usize = 64;
const HEAD_BYTES: usize = 16 * 1_024;
const BODY_BYTES: usize = 128 * 1_024;
/// How long a request's head may take to arrive, and then its body.
const READ_TIME: Duration = Duration::from_secs(10);

/// The page's files: path, media type and content.
const FILES: [(&str, &str, &[u8]); 10] = [
    ("/", "text/html; charset=utf-8", include_bytes!("../assets/index.html")),
    ("/app.css", "text/css; charset=utf-8", include_bytes!("../assets/app.css")),
    ("/app.js", JAVASCRIPT, include_bytes!("../assets/app.js")),
    ("/draw.js", JAVASCRIPT, include_bytes!("../assets/draw.js")),
    ("/seen.js", JAVASCRIPT, include_bytes!("../assets/seen.js")),
    ("/unsent.js", JAVASCRIPT, include_bytes!("../assets/unsent.js")),
    ("/worker.js", JAVASCRIPT, include_bytes!("../assets/worker.js")),
    ("/manifest.json", "application/manifest+json", include_bytes!("../assets/manifest.json")),
    ("/icon.svg", "image/svg+xml", include_bytes!("../assets/icon.svg")),
    ("/icon.png", "image/png", include_bytes!("../assets/icon.png")),
];
const JAVASCRIPT: &str = "text/javascript; charset=utf-8";

/// The headers of every response.
const HEADERS: [(HeaderName, &str); 4] = [
    (
        header::CONTENT_SECURITY_POLICY,
        "default-src 'self'; object-src 'none'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
    ),
    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (header::REFERRER_POLICY, "same-origin"),
    (header::CACHE_CONTROL, "no-store"),
];

/// The HTTP server.
pub(crate) struct WebServer {
    origins: Vec<String>,
    hosts: Vec<String>,
    api: WebApi,
}

impl WebServer {
    pub(crate) fn new(settings: &WebSettings, api: WebApi) -> Self {
        let origins = settings.origins();
        let hosts =
            origins.iter().filter_map(|origin| Some(origin.split_once("://")?.1.to_owned()));
        // `tailscale serve` sends this host to a socket.
        let proxy_host =
            matches!(settings.listen, WebListenAddress::Socket(_)).then(|| "localhost".to_owned());
        Self { hosts: hosts.chain(proxy_host).collect(), origins, api }
    }

    /// Serves the connections that `next` yields, and never returns.
    pub(crate) async fn accept<S>(self: &Rc<Self>, next: impl AsyncFn() -> io::Result<S>)
    where
        S: AsyncRead + AsyncWrite + Unpin + 'static,
    {
        let connection_permits = Arc::new(Semaphore::new(CONNECTIONS));
        while let Ok(permit) = Arc::clone(&connection_permits).acquire_owned().await {
            let Ok(stream) = next().await else {
                // The process is probably out of file descriptors.
                sleep(Duration::from_millis(100)).await;
                continue;
            };
            let server = Rc::clone(self);
            tokio::task::spawn_local(async move {
                let service = service_fn(|request| async {
                    Ok::<_, Infallible>(server.respond(request).await)
                });
                let mut builder = http1::Builder::new();
                builder
                    .timer(TokioTimer::new())
                    .header_read_timeout(READ_TIME)
                    .max_buf_size(HEAD_BYTES);
                // An error here is the client's.
                let _ = builder.serve_connection(TokioIo::new(stream), service).await;
                drop(permit);
            });
        }
    }

    async fn respond(&self, request: Request<Incoming>) -> Response<Full<Bytes>> {
        let (status, media_type, body) = match self.route(request).await {
            Ok((media_type, body)) => (StatusCode::OK, media_type, body),
            Err(WebApiError(status, why)) => {
                (status, "application/json", json!({"error": why}).to_string().into())
            }
        };
        let mut response = Response::new(Full::new(body));
        *response.status_mut() = status;
        for (name, value) in HEADERS.into_iter().chain([(header::CONTENT_TYPE, media_type)]) {
            response.headers_mut().insert(name, HeaderValue::from_static(value));
        }
        response
    }

    async fn route(
        &self,
        request: Request<Incoming>,
    ) -> Result<(&'static str, Bytes), WebApiError> {
        let (head, body) = request.into_parts();
        let is_among = |value: &HeaderValue, allowed: &[String]| {
            allowed.iter().any(|name| name.as_bytes().eq_ignore_ascii_case(value.as_bytes()))
        };
        // These stop another site from reaching the page, also by rebinding its DNS name.
        if !head.headers.get(header::HOST).is_some_and(|host| is_among(host, &self.hosts))
            || head
                .headers
                .get(header::ORIGIN)
                .is_some_and(|origin| !is_among(origin, &self.origins))
        {
            let error_message = "this is not the page's address; name a tunnel's with `messaging web start --origin URL`";
            return Err(WebApiError::new(StatusCode::FORBIDDEN, error_message));
        }
        let path = head.uri.path();
        if head.method == Method::GET || head.method == Method::HEAD {
            let file = FILES.iter().find(|(known, ..)| *known == path);
            let (_, media_type, content) = file.ok_or_else(WebApiError::not_found)?;
            return Ok((media_type, Bytes::from_static(content)));
        }
        let name = if head.method == Method::POST { path.strip_prefix("/api/") } else { None };
        let name = name.ok_or_else(WebApiError::not_found)?;
        let body = timeout(READ_TIME, Limited::new(body, BODY_BYTES).collect()).await;
        let body = body.map_err(|_| {
            WebApiError::new(StatusCode::REQUEST_TIMEOUT, "the request took too long")
        })?;
        let body = body.map_err(|_| {
            WebApiError::new(StatusCode::PAYLOAD_TOO_LARGE, "a request has at most 128 KiB")
        })?;
        let token = head.headers.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
        let token = token.and_then(|value| value.strip_prefix("Bearer "));
        let result = self.api.call(name, token, &body.to_bytes()).await?;
        Ok(("application/json", result.to_string().into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_is_under_100_kb_and_never_parses_text_as_markup() {
        assert!(FILES.iter().map(|(.., content)| content.len()).sum::<usize>() < 100_000);
        for (path, _, content) in FILES {
            let text = String::from_utf8_lossy(content);
            for sink in
                ["innerHTML", "outerHTML", "insertAdjacentHTML", "document.write", "DOMParser"]
            {
                assert!(!text.contains(sink), "{path} uses {sink}");
            }
        }
    }
}
