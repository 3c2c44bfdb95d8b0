//! Configures iroh so that it contacts only the chosen rendezvous servers and the other computer.
//! Spec: §7 "Routes"

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use futures_util::future::BoxFuture;
use iroh::dns::{BoxIter, DnsError, DnsResolver, Resolver, TxtRecordData};
use iroh::endpoint::{Builder, QuicTransportConfig, RelayStatus, VarInt, presets};
use iroh::tls::CaTlsConfig;
use iroh::{Endpoint, NetReportConfig, RelayMode, RelayUrl};
use messaging_core::route::Rendezvous;
use messaging_egress::{ProxySettings, TlsTrustStore};
use messaging_runtime::network::NetworkVariables;

/// Names our protocol in the QUIC handshake.
pub(crate) const ALPN: &[u8] = b"messaging/1";

/// A small window keeps an upload from delaying the chat on a slow path.
const STREAM_WINDOW_BYTES: u32 = 128 * 1024;
const IDLE_TIMEOUT_MS: u32 = 15_000;

/// Lists the servers' URLs.
pub(crate) fn server_urls(rendezvous: &Rendezvous) -> Vec<RelayUrl> {
    match rendezvous.origins() {
        Some(origins) => origins.iter().filter_map(|origin| origin.parse().ok()).collect(),
        None => RelayMode::Default.relay_map().urls(),
    }
}

/// Returns a server's name for people.
pub(crate) fn server_name(url: &RelayUrl) -> String {
    url.host_str().unwrap_or_default().trim_matches(['.', '[', ']']).to_owned()
}

/// Returns the name of the server that an endpoint is connected to.
pub(crate) fn connected_server(servers: &[RelayStatus]) -> Option<String> {
    servers.iter().find(|server| server.is_connected()).map(|server| server_name(server.url()))
}

/// Returns the settings of an endpoint, or `None` if the proxy is invalid. A proxy is never bypassed.
pub(crate) fn builder(servers: &[RelayUrl], network: &NetworkVariables) -> Option<Builder> {
    // A caller gets one stream until it has shown the pin.
    let transport = QuicTransportConfig::builder()
        .max_concurrent_bidi_streams(1_u32.into())
        .max_concurrent_uni_streams(0_u32.into())
        .datagram_receive_buffer_size(None)
        .stream_receive_window(STREAM_WINDOW_BYTES.into())
        .max_idle_timeout(Some(VarInt::from_u32(IDLE_TIMEOUT_MS).into()));
    let mut probes = NetReportConfig::default();
    probes.captive_portal_check = false;
    let (file, folder) = network.certificates();

    // The other presets publish this computer's addresses in n0's DNS.
    let builder = Endpoint::builder(presets::Minimal)
        .relay_mode(RelayMode::custom(servers.iter().cloned()))
        .transport_config(transport.build())
        .net_report_config(probes)
        .dns_resolver(DnsResolver::custom(SystemResolver))
        .ca_tls_config(CaTlsConfig::custom_roots(
            TlsTrustStore::of(file, folder).read_certificates(),
        ));

    let proxies = ProxySettings::read(|name| network.get(name));
    match servers.iter().find_map(|url| proxies.url_for(&server_name(url)).transpose()) {
        Some(proxy) => on_loopback(builder.proxy_url(proxy.ok()?)),
        None => Some(builder),
    }
}

/// Keeps UDP on this computer. With no socket at all, iroh would wake 20 times a second.
pub(crate) fn on_loopback(builder: Builder) -> Option<Builder> {
    builder.clear_ip_transports().bind_addr(SocketAddr::from((Ipv4Addr::LOCALHOST, 0))).ok()
}

/// Resolves names as every other program does. iroh's own resolver falls back to public DNS servers.
#[derive(Debug)]
struct SystemResolver;

type Lookup<T> = BoxFuture<'static, Result<BoxIter<T>, DnsError>>;

fn look_up<T: 'static>(host: String, select: fn(IpAddr) -> Option<T>) -> Lookup<T> {
    Box::pin(async move {
        let addresses =
            tokio::net::lookup_host((host, 0)).await.map_err(n0_error::AnyError::from_std)?;
        let selected: BoxIter<T> =
            Box::new(addresses.filter_map(move |address| select(address.ip())));
        Ok(selected)
    })
}

impl Resolver for SystemResolver {
    fn lookup_ipv4(&self, host: String) -> Lookup<Ipv4Addr> {
        look_up(host, |ip| if let IpAddr::V4(ip) = ip { Some(ip) } else { None })
    }

    fn lookup_ipv6(&self, host: String) -> Lookup<Ipv6Addr> {
        look_up(host, |ip| if let IpAddr::V6(ip) = ip { Some(ip) } else { None })
    }

    /// Finds nothing. Only DNS discovery, which is off, asks for these records.
    fn lookup_txt(&self, _: String) -> Lookup<TxtRecordData> {
        let none: BoxIter<TxtRecordData> = Box::new(std::iter::empty());
        Box::pin(std::future::ready(Ok(none)))
    }

    fn clear_cache(&self) {}

    fn reset(&self) -> Box<dyn Resolver> {
        Box::new(Self)
    }
}
