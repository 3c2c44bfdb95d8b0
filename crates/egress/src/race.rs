//! Opens a TCP connection to addresses that the caller has checked, with hyper-util's "Happy Eyeballs" (RFC 6555).
//! Spec: §7 "Connecting"

use std::convert::Infallible;
use std::error::Error as _;
use std::future::{Ready, ready};
use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll};
use std::time::Duration;

use hyper::Uri;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::dns::Name;
use tokio::net::{TcpStream, lookup_host};
use tower_service::Service;

/// Resolves `host`, a name or an address without brackets, and [races](race) its addresses. The caller limits the time.
///
/// Errors: the resolver's error, or the same as [`race`].
pub async fn connect(host: &str, port: u16) -> io::Result<TcpStream> {
    let addresses: Vec<SocketAddr> = lookup_host((host, port)).await?.collect();
    race(&addresses).await
}

/// Connects to one of `addresses`, and to no other address. The caller limits the time.
///
/// The addresses of the first one's family, IPv6 or IPv4, are tried in order. Those of the other family start 250 ms later.
///
/// Errors: the error of one attempt, if all attempts fail.
pub async fn race(addresses: &[SocketAddr]) -> io::Result<TcpStream> {
    let mut connector = HttpConnector::new_with_resolver(FixedAddresses(addresses.to_vec()));
    connector.set_happy_eyeballs_timeout(Some(FAMILY_DELAY));
    connector.set_connect_timeout(Some(FAMILY_TIMEOUT));

    // The URI has no port, so each address keeps its own.
    match connector.call(Uri::from_static("http://resolved.invalid")).await {
        Ok(stream) => Ok(stream.into_inner()),
        Err(error) => {
            Err(match error.source().and_then(|cause| cause.downcast_ref::<io::Error>()) {
                Some(cause) => io::Error::new(cause.kind(), cause.to_string()),
                None => io::Error::other(error.to_string()),
            })
        }
    }
}

/// A resolver that always gives the same addresses. A second lookup could return one that the caller has not checked.
#[derive(Clone)]
struct FixedAddresses(Vec<SocketAddr>);

impl Service<Name> for FixedAddresses {
    type Response = std::vec::IntoIter<SocketAddr>;
    type Error = Infallible;
    type Future = Ready<Result<Self::Response, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Name) -> Self::Future {
        ready(Ok(self.0.clone().into_iter()))
    }
}

/// The head start of the first address family, as RFC 8305 recommends.
const FAMILY_DELAY: Duration = Duration::from_millis(250);
/// The time that the addresses of one family share equally. It is longer than the daemon's 15 s for connecting, so that a silent
/// host is reported as a timeout, and short enough that the second of two addresses is tried within [`WAIT`](crate::WAIT).
const FAMILY_TIMEOUT: Duration = Duration::from_secs(16);

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn a_refusal_starts_the_next_attempt_and_keeps_its_cause() {
        let closed = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let open = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addresses = [closed.local_addr().unwrap(), open.local_addr().unwrap()];
        drop(closed);

        assert_eq!(race(&addresses).await.unwrap().peer_addr().unwrap(), addresses[1]);
        let error = race(&addresses[..1]).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::ConnectionRefused);
        assert!(race(&[]).await.is_err());
    }

    /// Linux drops connection requests to a listener whose queue is full.
    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn a_silent_ipv6_address_delays_ipv4_by_one_step() {
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let silent = socket.listen(0).unwrap();
        let silent_address = silent.local_addr().unwrap();
        let _queued = TcpStream::connect(silent_address).await.unwrap();
        let open = TcpListener::bind("127.0.0.1:0").await.unwrap();

        // A mapped address counts as IPv6, and needs no IPv6 on the loopback interface.
        let mapped_ip = std::net::Ipv4Addr::LOCALHOST.to_ipv6_mapped();
        let addresses =
            [SocketAddr::from((mapped_ip, silent_address.port())), open.local_addr().unwrap()];
        let raced = tokio::time::timeout(FAMILY_TIMEOUT / 2, race(&addresses)).await;
        assert_eq!(raced.unwrap().unwrap().peer_addr().unwrap(), addresses[1]);
    }
}
