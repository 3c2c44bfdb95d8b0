//! Tells the person from where a relay can be reached, and who sees the traffic on the way.
//! Spec: §7 "Routes"

use std::net::IpAddr;

use messaging_core::ids::RelayUrl;
use messaging_core::route::{ROUTED_HOST_SUFFIX, RelayRoute, Rendezvous, RoutePath};
use messaging_core::url;

use crate::context::CliContext;
use crate::terminal::render::safe_line;

/// The command that opens a hosted relay to other networks.
pub(crate) const ADD_ROUTE: &str =
    "`messaging team host --rendezvous n0` (or the URL of your own iroh-relay)";

/// Names the servers, for use in a sentence.
pub(crate) fn server_name(rendezvous: &Rendezvous) -> String {
    match rendezvous.origins() {
        None => "the public rendezvous servers of the company n0".to_owned(),
        Some([origin]) => format!("the rendezvous server {origin}"),
        Some(origins) => format!("the rendezvous servers {}", origins.join(", ")),
    }
}

/// Returns what a person must know before this device contacts the servers.
pub(crate) fn consent_lines(rendezvous: &Rendezvous) -> Vec<String> {
    let mut lines = vec![
        format!("Connect through {}", server_name(rendezvous)),
        "The server sees IP addresses, times and amounts, but no names or messages.".to_owned(),
        "The host and each member learn each other's IP addresses.".to_owned(),
    ];
    if *rendezvous == Rendezvous::N0 {
        lines.push(
            "    n0's servers are free, are meant for development and hobby use, and promise no \
             uptime."
                .to_owned(),
        );
        lines.push(
            "    They limit the rate of traffic, and support only the latest iroh, so keep \
             messaging up to date."
                .to_owned(),
        );
        lines.push(
            "    The host can choose their own iroh-relay instead, with --rendezvous URL."
                .to_owned(),
        );
    }
    if cfg!(windows) {
        lines.push(
            "    Windows may show its firewall dialog, because a direct connection uses UDP."
                .to_owned(),
        );
    }
    lines
}

/// Names the servers of a route, in a command that shows no plan.
pub(crate) fn note_route(context: &CliContext, route: Option<&RelayRoute>) {
    if let Some(route) = route {
        context.print_note(&consent_lines(&route.rendezvous).join("\n"));
    }
}

/// Returns `direct` or `through HOST`.
pub(crate) fn describe_path(path: &RoutePath) -> String {
    match path {
        RoutePath::Direct => "direct".to_owned(),
        RoutePath::Through { server } => format!("through {}", safe_line(server)),
    }
}

/// Whether only a route leads to this relay.
pub(crate) fn has_no_address(relay: &RelayUrl) -> bool {
    host_of(relay).is_some_and(|host| host.ends_with(ROUTED_HOST_SUFFIX))
}

/// Says that a relay's address is of no use outside one network, if that is so.
pub(crate) fn private_address_warning(relay: &RelayUrl) -> Option<String> {
    let host = host_of(relay)?;
    let is_private = match host.parse() {
        Ok(IpAddr::V4(ip)) => {
            ip.is_private() || ip.is_link_local() || matches!(ip.octets(), [100, 64..128, ..])
        }
        Ok(IpAddr::V6(ip)) => ip.is_unique_local() || ip.is_unicast_link_local(),
        Err(_) if !host.contains('.') => host != "localhost",
        Err(_) => {
            [".local", ".lan", ".internal", ".home.arpa"].iter().any(|end| host.ends_with(end))
        }
    };
    is_private.then(|| {
        format!("{host} is a private address, which works only on the same network or VPN")
    })
}

fn host_of(relay: &RelayUrl) -> Option<String> {
    let origin = url::origin(relay.as_str())?;
    let (_, address) = origin.split_once("://")?;
    let host = match address.strip_prefix('[') {
        Some(ipv6) => ipv6.split(']').next(),
        None => address.split(':').next(),
    };
    host.map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_address_of_one_network_is_called_private() {
        let warns = |host| {
            private_address_warning(&RelayUrl::parse(&format!("wss://{host}/v1/connect")).unwrap())
                .is_some()
        };
        for host in [
            "192.168.1.20:8443",
            "172.31.0.1",
            "100.64.0.7",
            "[fd7a::1]:8443",
            "ada.local",
            "desk:8443",
        ] {
            assert!(warns(host), "{host}");
        }
        for host in [
            "203.0.113.5",
            "[2001:db8::1]",
            "relay.example",
            "localhost:1",
            "127.0.0.1",
            "x.iroh.invalid",
        ] {
            assert!(!warns(host), "{host}");
        }
    }

    #[test]
    fn the_terms_of_n0_are_shown_only_for_n0() {
        assert!(consent_lines(&Rendezvous::N0).concat().contains("no uptime"));
        assert!(!consent_lines(&"iroh.example".parse().unwrap()).concat().contains("n0"));
    }
}
