//! Classifies IP addresses: finds the client behind trusted proxies, and decides whether an address
//! is public.
//! Spec: §7 "Limits"

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

use hyper::HeaderMap;
use hyper::header::HeaderName;

/// The key for per-address limits: an IPv4 address, or the /64 network of an IPv6 address, because
/// one household can use a whole /64.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClientAddress(IpAddr);

impl ClientAddress {
    /// Returns the key for an address. An IPv4-mapped IPv6 address counts as IPv4.
    #[must_use]
    pub fn of(address: IpAddr) -> Self {
        Self(match address.to_canonical() {
            IpAddr::V6(v6) => {
                let [a, b, c, d, ..] = v6.segments();
                IpAddr::V6(Ipv6Addr::new(a, b, c, d, 0, 0, 0, 0))
            }
            v4 => v4,
        })
    }

    /// Returns the IPv4 address, or the first address of the IPv6 network.
    #[must_use]
    pub fn ip(self) -> IpAddr {
        self.0
    }

    /// Returns the key for the client behind a socket.
    ///
    /// An untrusted peer is the client, whatever its headers say. For a trusted proxy, the client
    /// is the rightmost `X-Forwarded-For` entry outside the trusted ranges. An invalid entry ends
    /// the search, and the last valid hop is used.
    #[must_use]
    pub fn from_forwarded_chain(peer: IpAddr, headers: &HeaderMap, trusted: &[IpRange]) -> Self {
        let is_trusted = |address: IpAddr| trusted.iter().any(|network| network.contains(address));
        let mut hop = peer.to_canonical();
        let lines = headers.get_all(FORWARDED_FOR).iter().rev();
        let entries = lines.flat_map(|line| line.to_str().unwrap_or(UNREADABLE).rsplit(','));
        for entry in entries {
            if !is_trusted(hop) {
                break;
            }
            match parse_entry(entry.trim()) {
                Some(address) => hop = address,
                None => break,
            }
        }
        Self::of(hop)
    }

    /// Returns the key for the peer or, if the peer is a trusted proxy, for the last value in
    /// `header`. Returns `None` if that proxy names no client.
    #[must_use]
    pub fn from_proxy_header(
        peer: IpAddr,
        headers: &HeaderMap,
        header: &HeaderName,
        trusted: &[IpRange],
    ) -> Option<Self> {
        if !trusted.iter().any(|network| network.contains(peer)) {
            return Some(Self::of(peer));
        }
        let last_header_value = headers
            .get_all(header)
            .iter()
            .next_back()?
            .to_str()
            .unwrap_or(UNREADABLE)
            .rsplit(',')
            .next()?;
        Some(Self::of(parse_entry(last_header_value.trim()).unwrap_or(peer)))
    }
}

impl fmt::Display for ClientAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A range of addresses, written `10.0.0.0/8`, `fd00::/8` or as one address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IpRange {
    base: IpAddr,
    bits: u8,
}

impl IpRange {
    /// Whether an address is in the range. An IPv4-mapped IPv6 address counts as IPv4.
    #[must_use]
    pub fn contains(&self, address: IpAddr) -> bool {
        match (self.base, address.to_canonical()) {
            (IpAddr::V4(base), IpAddr::V4(address)) => {
                (base.to_bits() ^ address.to_bits()) & mask_v4(self.bits) == 0
            }
            (IpAddr::V6(base), IpAddr::V6(address)) => {
                (base.to_bits() ^ address.to_bits()) & mask_v6(self.bits) == 0
            }
            _ => false,
        }
    }

    /// Whether the range covers every address of its family.
    #[must_use]
    pub fn covers_all_addresses(&self) -> bool {
        self.bits == 0
    }
}

/// The error for text that is not an address range.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected an address range such as 10.0.0.0/8")]
pub struct ParseIpRangeError;

impl FromStr for IpRange {
    type Err = ParseIpRangeError;

    fn from_str(text: &str) -> Result<Self, ParseIpRangeError> {
        let (base, bits) = match text.split_once('/') {
            Some((base, bits)) => (base, Some(bits)),
            None => (text, None),
        };
        let base: IpAddr = base.parse().map_err(|_| ParseIpRangeError)?;
        let max_prefix_len = if base.is_ipv4() { 32 } else { 128 };
        let prefix_len = match bits {
            Some(bits) => {
                bits.parse().ok().filter(|bits| *bits <= max_prefix_len).ok_or(ParseIpRangeError)?
            }
            None => max_prefix_len,
        };
        Ok(Self { base, bits: prefix_len })
    }
}

/// Whether an address is globally routable: in no private, loopback, link-local, multicast or other special-purpose range.
#[must_use]
pub fn is_public(address: IpAddr) -> bool {
    const SPECIAL: [&str; 18] = [
        "0.0.0.0/8",
        "10.0.0.0/8",
        "100.64.0.0/10",
        "127.0.0.0/8",
        "169.254.0.0/16",
        "172.16.0.0/12",
        "192.0.0.0/24",
        "192.0.2.0/24",
        "192.88.99.0/24",
        "192.168.0.0/16",
        "198.18.0.0/15",
        "198.51.100.0/24",
        "203.0.113.0/24",
        "224.0.0.0/3",
        "2001::/23",
        "2001:db8::/32",
        "2002::/16",
        "3fff::/20",
    ];
    let is_in_range =
        |range: &str| range.parse().is_ok_and(|network: IpRange| network.contains(address));
    match address.to_canonical() {
        // A NAT64 address stands for the IPv4 address in its last four bytes.
        IpAddr::V6(v6) if is_in_range("64:ff9b::/96") => {
            let [.., a, b, c, d] = v6.octets();
            is_public([a, b, c, d].into())
        }
        IpAddr::V6(_) if !is_in_range("2000::/3") => false,
        _ => !SPECIAL.into_iter().any(is_in_range),
    }
}

const FORWARDED_FOR: HeaderName = HeaderName::from_static("x-forwarded-for");

/// The placeholder for a header line that is not text. It never parses as an address.
const UNREADABLE: &str = "?";

/// Parses an address with or without a port: `1.2.3.4`, `1.2.3.4:5`, `::1`, `[::1]`, `[::1]:5`.
fn parse_entry(entry: &str) -> Option<IpAddr> {
    if let Ok(address) = entry.parse::<IpAddr>() {
        return Some(address.to_canonical());
    }
    if let Some(bracketed) = entry.strip_prefix('[') {
        let (address, _) = bracketed.split_once(']')?;
        return address.parse::<Ipv6Addr>().ok().map(|v6| IpAddr::V6(v6).to_canonical());
    }
    let (address, _) = entry.split_once(':')?;
    address.parse::<Ipv4Addr>().ok().map(IpAddr::V4)
}

fn mask_v4(bits: u8) -> u32 {
    u32::MAX.checked_shl(32 - u32::from(bits.min(32))).unwrap_or(0)
}

fn mask_v6(bits: u8) -> u128 {
    u128::MAX.checked_shl(128 - u32::from(bits.min(128))).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_globally_routable_addresses_are_public() {
        let special = "0.0.0.0 0.255.0.1 10.255.255.255 100.64.0.0 100.127.255.255 127.0.0.2 169.254.169.254 172.16.0.0 172.31.255.255 \
            192.0.0.8 192.0.2.1 192.88.99.1 192.168.1.1 198.19.255.255 198.51.100.1 203.0.113.1 224.0.0.1 240.0.0.1 255.255.255.255 \
            :: ::1 ::127.0.0.1 ::ffff:10.0.0.1 64:ff9b::7f00:1 64:ff9b:1::1 100::1 2001::1 2001:db8::1 2002:7f00:1::1 3fff::1 5f00::1 \
            fc00::1 fd00:ec2::254 fe80::1 fec0::1 ff02::1";
        let public = "1.1.1.1 9.255.255.255 11.0.0.0 100.63.255.255 100.128.0.0 172.15.255.255 172.32.0.0 192.169.0.0 198.20.0.0 \
            223.255.255.255 ::ffff:1.1.1.1 64:ff9b::101:101 2001:200::1 2606:4700::1111";
        for (addresses, expected) in [(special, false), (public, true)] {
            for address in addresses.split(' ') {
                assert_eq!(is_public(address.parse().unwrap()), expected, "{address}");
            }
        }
    }

    #[test]
    fn only_a_trusted_proxy_names_its_client() {
        let client = |peer: &str, value: Option<&str>| {
            let headers: HeaderMap =
                value.map(|value| (FORWARDED_FOR, value.parse().unwrap())).into_iter().collect();
            ClientAddress::from_proxy_header(
                peer.parse().unwrap(),
                &headers,
                &FORWARDED_FOR,
                &["10.0.0.0/8".parse().unwrap()],
            )
            .map(|address| address.to_string())
        };
        assert_eq!(client("192.0.2.1", Some("192.0.2.9")).unwrap(), "192.0.2.1");
        assert_eq!(client("10.0.0.1", Some("192.0.2.9, 2001:db8::7")).unwrap(), "2001:db8::");
        assert_eq!(client("10.0.0.1", Some("nonsense")).unwrap(), "10.0.0.1");
        assert_eq!(client("10.0.0.1", None), None);
    }

    fn behind(peer: &str, lines: &[&str], trusted: &[&str]) -> String {
        let mut headers = HeaderMap::new();
        for line in lines {
            headers.append(FORWARDED_FOR, line.parse().unwrap());
        }
        let trusted: Vec<IpRange> = trusted.iter().map(|text| text.parse().unwrap()).collect();
        ClientAddress::from_forwarded_chain(peer.parse().unwrap(), &headers, &trusted).to_string()
    }

    #[test]
    fn without_a_trusted_proxy_the_peer_is_the_client() {
        assert_eq!(behind("203.0.113.9", &["1.1.1.1"], &[]), "203.0.113.9");
        assert_eq!(behind("203.0.113.9", &["1.1.1.1"], &["10.0.0.0/8"]), "203.0.113.9");
        assert_eq!(behind("::ffff:203.0.113.9", &[], &[]), "203.0.113.9");
    }

    #[test]
    fn behind_a_trusted_proxy_the_rightmost_untrusted_entry_is_the_client() {
        let trusted = ["10.0.0.0/8", "fd00::/8"];
        assert_eq!(behind("10.0.0.1", &["6.6.6.6, 1.1.1.1, 10.9.9.9"], &trusted), "1.1.1.1");
        assert_eq!(
            behind("10.0.0.1", &["6.6.6.6", "1.1.1.1"], &trusted),
            "1.1.1.1",
            "lines join in order"
        );
        assert_eq!(behind("fd00::5", &["1.1.1.1:4711"], &trusted), "1.1.1.1");
        assert_eq!(behind("10.0.0.1", &["[2001:db8:1:2:3::4]:80"], &trusted), "2001:db8:1:2::");
        assert_eq!(
            behind("10.0.0.1", &["10.1.1.1"], &trusted),
            "10.1.1.1",
            "none untrusted: the farthest"
        );
        assert_eq!(behind("10.0.0.1", &[], &trusted), "10.0.0.1");
    }

    #[test]
    fn unparsable_forwarded_for_entries_are_not_trusted() {
        let trusted = ["10.0.0.0/8"];
        assert_eq!(behind("10.0.0.1", &["1.1.1.1, unknown"], &trusted), "10.0.0.1");
        assert_eq!(behind("10.0.0.1", &["1.1.1.1, unknown, 10.2.2.2"], &trusted), "10.2.2.2");
        assert_eq!(behind("10.0.0.1", &[""], &trusted), "10.0.0.1");
        let mut headers = HeaderMap::new();
        headers.append(FORWARDED_FOR, hyper::header::HeaderValue::from_bytes(b"\xff").unwrap());
        let trusted = ["10.0.0.0/8".parse().unwrap()];
        assert_eq!(
            ClientAddress::from_forwarded_chain("10.0.0.1".parse().unwrap(), &headers, &trusted)
                .to_string(),
            "10.0.0.1"
        );
    }

    #[test]
    fn ipv6_counts_by_its_64_bit_network() {
        let unit = |text: &str| ClientAddress::of(text.parse().unwrap());
        assert_eq!(unit("2001:db8:1:2:aaaa::1"), unit("2001:db8:1:2:bbbb::2"));
        assert_ne!(unit("2001:db8:1:2::"), unit("2001:db8:1:3::"));
        assert_ne!(unit("192.0.2.1"), unit("192.0.2.2"));
    }

    #[test]
    fn cidr_networks_parse_and_match_their_addresses() {
        let holds = |network: &str, address: &str| {
            network.parse::<IpRange>().unwrap().contains(address.parse().unwrap())
        };
        assert!(holds("10.0.0.0/8", "10.255.0.1") && !holds("10.0.0.0/8", "11.0.0.1"));
        assert!(holds("10.1.2.3", "10.1.2.3") && !holds("10.1.2.3", "10.1.2.4"));
        assert!(holds("0.0.0.0/0", "203.0.113.9") && !holds("0.0.0.0/0", "2001:db8::1"));
        assert!(holds("fd00::/8", "fdff::1") && !holds("fd00::/8", "fe80::1"));
        assert!(holds("::/0", "2001:db8::1") && !holds("::/0", "10.0.0.1"));
        assert!(holds("10.0.0.0/8", "::ffff:10.0.0.1"));
        for text in [
            "",
            "10.0.0.0/33",
            "::/129",
            "10.0.0.0/-1",
            "10.0.0/8",
            "localhost",
            "10.0.0.0/",
            "1.2.3.4/8/8",
        ] {
            assert_eq!(text.parse::<IpRange>(), Err(ParseIpRangeError), "{text}");
        }
    }
}
