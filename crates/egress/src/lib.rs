//! Outgoing HTTP requests with time and size limits, and without redirects.
//! Spec: §2, §7 "TLS"
//!
//! This crate is internal. Programs should use `messaging-core`, `messaging-wire`, `messaging-ipc` and `messaging-client`.
//!
//! An [`EgressRequest`] uses one connection and follows no redirects. It uses TLS unless the account
//! service is local. The caller opens the connection, which may have to go through [`ProxySettings`].
//! [`TlsTrustStore`] holds the certificates that verify servers, for any protocol. [`connect`] opens a
//! direct connection, racing IPv6 and IPv4. [`SocketLimiter`] is the incoming side: the accept loop of
//! every HTTP server. [`EgressRequest::send_to_untrusted`] is for hosts that untrusted parties choose, and
//! connects only to addresses that are [public](is_public).
//!
//! ```
//! use messaging_egress::{EgressRequest, HttpRequestError, TlsTrustStore, WAIT, connect};
//!
//! async fn status(url: &str, trust: &TlsTrustStore) -> Result<u16, HttpRequestError> {
//!     let request = EgressRequest::get(url)?;
//!     let way = async {
//!         let stream = connect(request.host(), request.port()).await;
//!         stream.map_err(|_| HttpRequestError::Unreachable)
//!     };
//!     Ok(request.send(way, trust, WAIT).await?.status)
//! }
//! ```
#![forbid(unsafe_code)]

mod accept;
mod address;
mod certificate;
mod pin;
mod proxy;
mod race;
mod request;
mod trust;

pub use accept::SocketLimiter;
pub use address::{ClientAddress, IpRange, ParseIpRangeError, is_public};
pub use certificate::ServerCertError;
pub use pin::pin_of_pem;
pub use proxy::{ProxySettings, ProxyTunnelError};
pub use race::{connect, race};
pub use request::{EgressRequest, EgressResponse, HttpRequestError, WAIT, get_plain};
pub use trust::{TlsTrustStore, TrustStoreError};

/// The `User-Agent` header of every outgoing request.
pub const USER_AGENT: &str = concat!("messaging/", env!("CARGO_PKG_VERSION"));
