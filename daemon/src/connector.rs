//! How this machine reaches others: directly or past a proxy, and by which certificates it knows them.
//!
//! Spec: §7 "TLS"; decision 0024

use std::net::SocketAddr;

use messaging_daemon_engine::LinkFault;
use messaging_egress::{Proxies, ProxyFault, Trust};
use tokio::net::TcpStream;

/// The ways out of an environment.
#[derive(Clone)]
pub(crate) struct Connector {
    pub(crate) proxies: Proxies,
    pub(crate) trust: Trust,
}

impl Connector {
    /// A bare connection to `host`, a name or an address without brackets. The caller bounds the time.
    pub(crate) async fn connect(
        &self,
        host: &str,
        port: u16,
        secure: bool,
    ) -> Result<TcpStream, LinkFault> {
        // Plain text never leaves this machine, and so never meets a proxy.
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
    // `localhost` is only a name: plain text must not leave this machine whatever it resolves to.
    if !secure && !addresses.iter().all(|address| address.ip().is_loopback()) {
        return Err(LinkFault::NotLoopback);
    }
    messaging_egress::race(&addresses).await.map_err(|_| LinkFault::Refused)
}

#[cfg(test)]
pub(crate) mod doubles;
