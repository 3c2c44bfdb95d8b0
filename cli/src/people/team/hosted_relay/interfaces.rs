//! Lists the addresses at which other devices may reach this computer.
//! Spec: §7 "TLS"

use std::net::{IpAddr, UdpSocket};
use std::path::Path;

/// How the names of containers' and virtual machines' networks start, for systems that do not say
/// which interface is a bridge.
const BRIDGE_NAMES: [&str; 8] =
    ["docker", "br-", "virbr", "bridge", "vmnet", "vboxnet", "vEthernet", "VMware"];

/// An address of a network interface.
pub(super) struct InterfaceAddress {
    pub(crate) ip: IpAddr,
    /// The interface's name.
    pub(crate) name: String,
    is_bridge: bool,
}

/// Returns this computer's addresses, the best one first.
pub(super) fn reachable_addresses() -> Vec<InterfaceAddress> {
    let interfaces = if_addrs::get_if_addrs().unwrap_or_default().into_iter();
    let usable_interfaces =
        interfaces.filter(|interface| !interface.is_loopback() && !interface.is_link_local());
    let addresses = usable_interfaces.map(|interface| InterfaceAddress {
        ip: interface.ip(),
        is_bridge: Path::new("/sys/class/net").join(&interface.name).join("bridge").exists(),
        name: interface.name,
    });

    let routed = [("0.0.0.0:0", "192.0.2.1:9"), ("[::]:0", "[2001:db8::1]:9")];
    let routed_ips: Vec<_> =
        routed.into_iter().filter_map(|(any, far)| source_ip_for(any, far)).collect();
    sort_by_preference(addresses.collect(), &routed_ips)
}

/// Returns the address that packets to `far` would come from. Connecting a UDP socket only looks
/// up the route, and sends nothing. An address for documentation has no route but the default one.
fn source_ip_for(any: &str, far: &str) -> Option<IpAddr> {
    let socket = UdpSocket::bind(any).ok()?;
    socket.connect(far).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

/// Puts Tailscale's addresses first, because they stay, and then those of the default routes.
/// Leaves out bridges, unless a default route uses one, as on a host of virtual machines.
fn sort_by_preference(
    mut found: Vec<InterfaceAddress>,
    routed: &[IpAddr],
) -> Vec<InterfaceAddress> {
    found.retain(|address| {
        let is_bridge =
            address.is_bridge || BRIDGE_NAMES.iter().any(|start| address.name.starts_with(start));
        !is_bridge || routed.contains(&address.ip)
    });
    found.sort_by_key(|address| {
        (!is_tailscale(address.ip), !routed.contains(&address.ip), address.ip.is_ipv6())
    });
    found
}

pub(super) fn is_tailscale(ip: IpAddr) -> bool {
    match ip {
        IpAddr::V4(ip) => matches!(ip.octets(), [100, 64..128, ..]),
        IpAddr::V6(ip) => matches!(ip.segments(), [0xfd7a, 0x115c, 0xa1e0, ..]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Ranks `NAME=IP` pairs, and returns the names. The system calls `lan0` and `cni0` bridges.
    fn ranked(interfaces: &str, routed: &[&str]) -> Vec<String> {
        let found = interfaces.split(' ').map(|pair| {
            let (name, ip) = pair.split_once('=').unwrap();
            let is_bridge = ["lan0", "cni0"].contains(&name);
            InterfaceAddress { ip: ip.parse().unwrap(), name: name.to_owned(), is_bridge }
        });
        let routed: Vec<IpAddr> = routed.iter().map(|ip| ip.parse().unwrap()).collect();
        sort_by_preference(found.collect(), &routed)
            .into_iter()
            .map(|address| address.name)
            .collect()
    }

    #[test]
    fn the_default_routes_address_comes_first_after_tailscales() {
        let all = "tun0=10.8.0.2 eth6=2001:db8::7 wlan0=192.168.1.7 tailscale0=100.64.0.7";
        let routed = ["192.168.1.7", "2001:db8::7"];
        assert_eq!(ranked(all, &routed), ["tailscale0", "wlan0", "eth6", "tun0"]);
        assert_eq!(ranked(all, &[]), ["tailscale0", "tun0", "wlan0", "eth6"]);
    }

    #[test]
    fn a_bridge_is_left_out_unless_the_default_route_uses_it() {
        for name in ["docker0", "br-1f2e", "virbr0", "bridge100", "vEthernet(WSL)", "cni0", "lan0"]
        {
            let all = format!("{name}=172.17.0.1 eth0=172.17.5.2");
            assert_eq!(ranked(&all, &[]), ["eth0"]);
            assert_eq!(ranked(&all, &["172.17.5.2"]), ["eth0"]);
            assert_eq!(ranked(&all, &["172.17.0.1"]), [name, "eth0"]);
        }
    }
}
