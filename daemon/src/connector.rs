//! Outgoing connections: direct or through a proxy, and the certificates that verify them.
//!
//! Spec: §7 "TLS"; decision 0024

use std::net::SocketAddr;
use std::path::PathBuf;

use messaging_daemon_engine::LinkFault;
use messaging_egress::{Proxies, ProxyFault, Trust};
use messaging_runtime::hosting::Hosting;
use tokio::net::TcpStream;

/// The proxy and certificate settings for outgoing connections.
#[derive(Clone, Default)]
pub(crate) struct Connector {
    pub(crate) proxies: Proxies,
    pub(crate) trust: Trust,
    /// The home, which may host a relay.
    pub(crate) home: Option<PathBuf>,
}

impl Connector {
    /// Opens a TCP connection to `host`, a name or an address without brackets. The caller must
    /// apply a timeout.
    pub(crate) async fn connect(
        &self,
        host: &str,
        port: u16,
        secure: bool,
    ) -> Result<TcpStream, LinkFault> {
        // A host connects to its own listener, because many cannot reach their public address.
        let hosting = if secure { self.home.as_deref().and_then(Hosting::read) } else { None };
        if let Some(listener) = hosting.and_then(|hosting| hosting.shortcut(host, port)) {
            return messaging_egress::race(&[listener]).await.map_err(|_| LinkFault::Refused);
        }

        // Plaintext never leaves this device, so it never uses a proxy.
        let tunnel = if secure { self.proxies.tunnel(host, port).await } else { Ok(None) };
        match tunnel {
            Ok(Some(stream)) => Ok(stream),
            Ok(None) => direct(host, port, secure).await,
            Err(ProxyFault::Unknown) => Err(LinkFault::ProxyUnknown),
            Err(ProxyFault::Silent) => Err(LinkFault::ProxySilent),
            Err(ProxyFault::Password) => Err(LinkFault::ProxyPassword),
            Err(ProxyFault::Refused) => Err(LinkFault::ProxyRefused),
        }
    }
}

async fn direct(host: &str, port: u16, secure: bool) -> Result<TcpStream, LinkFault> {
    let addresses: Vec<SocketAddr> =
        tokio::net::lookup_host((host, port)).await.map_err(|_| LinkFault::Unresolved)?.collect();
    // Check the resolved addresses: plaintext must not leave this device, whatever `localhost`
    // resolves to.
    if !secure && !addresses.iter().all(|address| address.ip().is_loopback()) {
        return Err(LinkFault::NotLoopback);
    }
    messaging_egress::race(&addresses).await.map_err(|_| LinkFault::Refused)
}

#[cfg(test)]
pub(crate) mod doubles;
