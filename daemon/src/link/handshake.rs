//! Opens TLS to the relay, and finds out whether a failure is due to the size of the post-quantum hello.
//!
//! Spec: §7 "TLS"; decision 0024
//!
//! That hello takes two packets, and some firewalls drop or reset it. A dead relay behind a port
//! forward looks the same, so a classical handshake tells the two apart. Its connection is closed
//! unused: using it would let anyone on the network turn off the post-quantum key exchange.

use std::io::ErrorKind;
use std::time::Duration;

use messaging_core::ids::Hash;
use messaging_daemon_engine::RelayLinkError;
use messaging_egress::{ServerCertError, TlsTrustStore};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use tokio_rustls::Connect;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::pki_types::ServerName;

use crate::connector::OutboundConnector;
use crate::tls;

/// How long a handshake may take before the classical one is tried beside it, and how long that one may take.
pub(super) const PATIENCE: Duration = Duration::from_secs(5);

/// A relay that is reached over TLS.
pub(super) struct RelayTlsTarget<'a> {
    pub(super) connector: &'a OutboundConnector,
    /// A name, or an address without brackets.
    pub(super) host: &'a str,
    pub(super) port: u16,
    pub(super) pin: Option<Hash>,
}

impl RelayTlsTarget<'_> {
    /// Opens the connection. A handshake is examined if it fails, or takes longer than `patience`.
    /// The caller must apply a timeout.
    pub(super) async fn open(
        &self,
        patience: Duration,
    ) -> Result<TlsStream<TcpStream>, RelayLinkError> {
        let handshake = self.start(&self.connector.trust).await?;
        let detect_dropped_hello = async {
            sleep(patience).await;
            self.classical_handshake_works().await
        };
        let error = tokio::select! {
            biased;
            ended = handshake => match ended {
                Ok(stream) => return Ok(stream),
                Err(error) => error,
            },
            true = detect_dropped_hello => return Err(RelayLinkError::LargeHello),
        };

        if ServerCertError::of(&error).is_some() {
            let is_pinned = self.pin.is_some();
            return Err(if is_pinned { RelayLinkError::OtherKey } else { tls::link_error(&error) });
        }
        if self.classical_handshake_works().await {
            return Err(RelayLinkError::LargeHello);
        }
        // rustls reports its own errors as I/O errors of this kind.
        let is_tls = error.kind() == ErrorKind::InvalidData;
        Err(if is_tls { RelayLinkError::Tls } else { RelayLinkError::Io })
    }

    /// Connects, and returns the pending handshake.
    async fn start(&self, trust: &TlsTrustStore) -> Result<Connect<TcpStream>, RelayLinkError> {
        let stream = super::dial::connect(self.connector, self.host, self.port, true).await?;
        let name = ServerName::try_from(self.host.to_owned()).map_err(|_| RelayLinkError::Tls)?;
        let trust = trust.with_optional_pin(self.pin);
        Ok(tls::connector(&trust).await?.connect(name, stream))
    }

    /// Whether a classical handshake gets as far as the server's certificate. False if the failed
    /// one was classical too.
    async fn classical_handshake_works(&self) -> bool {
        // No firewall sees the hello inside a route.
        if !self.connector.trust.is_post_quantum() || self.connector.route.is_some() {
            return false;
        }

        let trust = self.connector.trust.with_post_quantum(false);
        let attempt = async {
            let Ok(handshake) = self.start(&trust).await else { return false };
            handshake.await.err().is_none_or(|error| ServerCertError::of(&error).is_some())
        };
        timeout(PATIENCE, attempt).await.unwrap_or(false)
    }
}
