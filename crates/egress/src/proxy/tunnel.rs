//! A tunnel through an HTTP proxy: sends CONNECT, checks the response, and returns the raw socket.
//!
//! Spec: §7 "Connecting"; decision 0024
//!
//! hyper-util's `Tunnel` does not fit. Its error type is private, and it takes Tinyproxy's 401 for any other refusal,
//! so `doctor` could not tell a wrong password from a blocked host.

use http_body_util::Empty;
use hyper::body::Bytes;
use hyper::client::conn::http1;
use hyper::header::{HOST, PROXY_AUTHORIZATION, USER_AGENT};
use hyper::{Request, StatusCode};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;

use super::{HttpProxy, ProxyTunnelError};

/// Connects to the proxy and requests a tunnel to `host` (a name, or an address without brackets)
/// at `port`. The proxy resolves the name. The caller must apply a timeout.
///
/// Errors: a `ProxyTunnelError`, which never quotes the proxy's response.
pub(super) async fn connect_through_proxy(
    proxy: &HttpProxy,
    host: &str,
    port: u16,
) -> Result<TcpStream, ProxyTunnelError> {
    let stream = crate::connect(proxy.host().trim_matches(['[', ']']), proxy.port())
        .await
        .map_err(|_| ProxyTunnelError::Silent)?;
    let host_and_port =
        if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
    let mut request = Request::connect(&host_and_port)
        .header(HOST, &host_and_port)
        .header(USER_AGENT, crate::USER_AGENT);
    if let Some(authorization) = &proxy.authorization {
        request = request.header(PROXY_AUTHORIZATION, authorization.clone());
    }
    let request = request.body(Empty::<Bytes>::new()).map_err(|_| ProxyTunnelError::Unknown)?;
    let (mut sender, connection) = http1::Builder::new()
        .max_buf_size(HEAD_BYTES)
        .handshake(TokioIo::new(stream))
        .await
        .map_err(|_| ProxyTunnelError::Silent)?;
    let connect_future = async {
        let answer = sender.send_request(request).await.map_err(|_| ProxyTunnelError::Refused)?;
        match answer.status() {
            status if status.is_success() => {
                hyper::upgrade::on(answer).await.map_err(|_| ProxyTunnelError::Refused)
            }
            // Tinyproxy answers a wrong password with 401.
            StatusCode::PROXY_AUTHENTICATION_REQUIRED | StatusCode::UNAUTHORIZED => {
                Err(ProxyTunnelError::Password)
            }
            _ => Err(ProxyTunnelError::Refused),
        }
    };
    // The connection makes progress only while it is polled.
    let (tunnel, _) = tokio::join!(connect_future, connection.with_upgrades());
    let parts = tunnel?.downcast::<TokioIo<TcpStream>>().map_err(|_| ProxyTunnelError::Refused)?;
    if !parts.read_buf.is_empty() {
        // The relay never sends first, so these bytes came from the proxy.
        return Err(ProxyTunnelError::Refused);
    }
    Ok(parts.io.into_inner())
}

/// The size limit for a response's headers, in bytes.
const HEAD_BYTES: usize = 16_384;
