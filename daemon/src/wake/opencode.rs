//! Wakes a local OpenCode service: reads its registration file, then sends one request.
//!
//! Spec: §8.6

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::pin::pin;

use bytes::Bytes;
use http_body_util::Full;
use hyper::Request;
use hyper::client::conn::http1;
use hyper::header::{AUTHORIZATION, CONNECTION, CONTENT_TYPE, HOST, HeaderValue};
use hyper_util::rt::TokioIo;
use messaging_core::ids::Ulid;
use messaging_daemon_engine::wake::{
    REGISTRATION_BYTES, Registration, WakeEnd, wake_body, wake_path,
};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::LIMIT;
use crate::private_file;

/// Asks the service registered in `file` to load the session's location, provided that the service
/// is process `pid`.
pub(super) async fn call(
    file: Option<&Path>,
    pid: u32,
    location: &str,
    session_id: &str,
    ids: &[Ulid],
) -> WakeEnd {
    let file = file.map(Path::to_path_buf);
    let attempt = async {
        // Use a blocking thread, because a file on an unreachable server must not block the
        // runtime.
        let found = tokio::task::spawn_blocking(move || registered(file, pid)).await;
        let registration = found.unwrap_or(Err(WakeEnd::NoRegistration))?;
        let stream = connect(&registration).await?;
        ask(stream, &registration, &wake_path(location), wake_body(session_id, ids)).await
    };
    match timeout(LIMIT, attempt).await {
        Ok(Ok(end) | Err(end)) => end,
        Err(_) => WakeEnd::TimedOut,
    }
}

/// Reads the registration, and checks that no other user could have written it and that it belongs
/// to the live process `pid`.
fn registered(file: Option<PathBuf>, pid: u32) -> Result<Registration, WakeEnd> {
    let file = file.ok_or(WakeEnd::NoRegistration)?;
    let (bytes, owner) = match private_file::read_private(&file, REGISTRATION_BYTES) {
        Ok(Some(found)) => found,
        Err(error) if error.kind() == io::ErrorKind::InvalidInput => {
            return Err(WakeEnd::NotPrivate);
        }
        Ok(None) | Err(_) => return Err(WakeEnd::NoRegistration),
    };
    if !owner.is_mine() || owner.writable_by_others() {
        return Err(WakeEnd::NotPrivate);
    }
    let registration = Registration::read(&bytes)?;
    if !registration.is_of(pid) || !messaging_runtime::process::exists(pid) {
        return Err(WakeEnd::OtherProcess);
    }
    Ok(registration)
}

async fn connect(registration: &Registration) -> Result<TcpStream, WakeEnd> {
    let port = registration.port();
    let addresses: Vec<SocketAddr> = match registration.host() {
        "127.0.0.1" => vec![(IpAddr::from(Ipv4Addr::LOCALHOST), port).into()],
        "[::1]" => vec![(IpAddr::from(Ipv6Addr::LOCALHOST), port).into()],
        name => {
            tokio::net::lookup_host((name, port)).await.map_err(|_| WakeEnd::Unreachable)?.collect()
        }
    };
    // Check the resolved addresses: the password must not leave this device, whatever `localhost`
    // resolves to.
    if !addresses.iter().all(|address| address.ip().is_loopback()) {
        return Err(WakeEnd::NotLoopback);
    }
    messaging_egress::race(&addresses).await.map_err(|_| WakeEnd::Unreachable)
}

/// Sends one request. Only the response's status is used: the body is never read, and redirects are
/// not followed.
async fn ask(
    stream: TcpStream,
    registration: &Registration,
    path: &str,
    body: String,
) -> Result<WakeEnd, WakeEnd> {
    let host = format!("{}:{}", registration.host(), registration.port());
    let mut request = Request::post(path)
        .header(HOST, host)
        .header(CONTENT_TYPE, "application/json")
        .header(CONNECTION, "close");
    if let Some(words) = registration.authorization() {
        let mut value = HeaderValue::from_str(&words).map_err(|_| WakeEnd::Malformed)?;
        value.set_sensitive(true);
        request = request.header(AUTHORIZATION, value);
    }
    let request = request.body(Full::new(Bytes::from(body))).map_err(|_| WakeEnd::Malformed)?;
    let (mut sender, connection) = http1::Builder::new()
        .max_buf_size(HEAD_BYTES)
        .handshake(TokioIo::new(stream))
        .await
        .map_err(|_| WakeEnd::Unreachable)?;
    let mut answer = pin!(sender.send_request(request));
    let mut connection = pin!(connection);
    let answer = tokio::select! {
        biased;
        answer = &mut answer => answer,
        // The connection has closed, so the response has either arrived or never will.
        _ = &mut connection => answer.await,
    };
    Ok(match answer {
        Ok(answer) if answer.status().is_success() => WakeEnd::Done,
        Ok(answer) if answer.status().is_server_error() => WakeEnd::ServerError,
        Ok(_) => WakeEnd::Refused,
        // The response is not HTTP.
        Err(error) if error.is_parse() => WakeEnd::Refused,
        Err(_) => WakeEnd::Unreachable,
    })
}

/// The size limit for a response's headers, in bytes.
const HEAD_BYTES: usize = 16_384;
