//! Chooses between a direct connection and the proxy that the environment names.
//!
//! Spec: §7 "TLS"; decision 0024
//!
//! The proxy is `HTTPS_PROXY`, or else `ALL_PROXY`, in upper or lower case. Hosts in `NO_PROXY` and
//! loopback addresses are reached directly. An invalid value makes connections fail, because a
//! configured proxy must never be bypassed silently.

mod tunnel;

use std::fmt;
use std::net::IpAddr;

use messaging_core::b64;
use percent_encoding::percent_decode_str;
use tokio::net::TcpStream;

/// Why a proxy tunnel could not be opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProxyTunnelError {
    /// The proxy variable's value is invalid.
    Unknown,
    /// The proxy does not answer.
    Silent,
    /// The proxy requires a user and password, or rejected the ones given.
    Password,
    /// The proxy refused the connection.
    Refused,
}

/// The proxy settings of an environment.
#[derive(Clone, Debug, Default)]
pub struct ProxySettings {
    out: ProxyVariable,
    direct: Vec<NoProxyEntry>,
}

/// The parsed proxy variable.
#[derive(Clone, Debug, Default)]
enum ProxyVariable {
    #[default]
    None,
    At(HttpProxy),
    /// A value that is not an `http` proxy.
    Unknown,
}

/// An HTTP proxy. `Debug` prints only the host and port, because the rest may contain a password.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct HttpProxy {
    pub(crate) host: String,
    pub(crate) port: u16,
    /// The value of `proxy-authorization`.
    pub(crate) authorization: Option<String>,
    /// The whole URL, with its credentials.
    url: String,
}

impl fmt::Debug for HttpProxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

/// One `NO_PROXY` entry.
#[derive(Clone, Debug, PartialEq, Eq)]
enum NoProxyEntry {
    Everything,
    /// A domain and all its subdomains.
    Name(String),
    Net {
        net: IpAddr,
        bits: u8,
    },
}

impl ProxySettings {
    /// Reads the proxy settings from variables.
    pub fn read(variable: impl Fn(&str) -> Option<String>) -> Self {
        let variable_any_case =
            |upper: &str| variable(upper).or_else(|| variable(&upper.to_ascii_lowercase()));
        let outbound_proxy =
            match variable_any_case("HTTPS_PROXY").or_else(|| variable_any_case("ALL_PROXY")) {
                None => ProxyVariable::None,
                Some(text) => {
                    parse_proxy_url(text.trim()).map_or(ProxyVariable::Unknown, ProxyVariable::At)
                }
            };
        let no_proxy_list = variable_any_case("NO_PROXY").unwrap_or_default();
        Self {
            out: outbound_proxy,
            direct: no_proxy_list.split([',', ' ']).filter_map(NoProxyEntry::read).collect(),
        }
    }

    /// Returns the proxy as `host:port`, without its credentials. `None` if there is none, or it is invalid.
    #[must_use]
    pub fn address(&self) -> Option<String> {
        let ProxyVariable::At(proxy) = &self.out else { return None };
        Some(format!("{proxy:?}"))
    }

    /// Returns the URL of the proxy for `host`, with its password, for a library that opens its own connections.
    ///
    /// Errors: the configured proxy is invalid.
    pub fn url_for(&self, host: &str) -> Result<Option<url::Url>, ProxyTunnelError> {
        self.proxy_for(host)?
            .map(|proxy| proxy.url.parse().or(Err(ProxyTunnelError::Unknown)))
            .transpose()
    }

    /// Opens a tunnel to `host`, or returns `None` if it is reached directly. The caller must apply
    /// a timeout.
    pub async fn open_tunnel(
        &self,
        host: &str,
        port: u16,
    ) -> Result<Option<TcpStream>, ProxyTunnelError> {
        match self.proxy_for(host)? {
            Some(proxy) => tunnel::connect_through_proxy(proxy, host, port).await.map(Some),
            None => Ok(None),
        }
    }

    /// Returns the proxy for `host` (a name, or an address without brackets), or `None` if it is
    /// reached directly.
    ///
    /// Errors: the configured proxy is invalid.
    fn proxy_for(&self, host: &str) -> Result<Option<&HttpProxy>, ProxyTunnelError> {
        let name = host.trim_end_matches('.').to_ascii_lowercase();
        let address: Option<IpAddr> = name.parse().ok();
        let is_loopback =
            name == "localhost" || address.is_some_and(|address| address.is_loopback());
        if is_loopback || self.direct.iter().any(|direct| direct.matches(&name, address)) {
            return Ok(None);
        }
        match &self.out {
            ProxyVariable::None => Ok(None),
            ProxyVariable::At(proxy) => Ok(Some(proxy)),
            ProxyVariable::Unknown => Err(ProxyTunnelError::Unknown),
        }
    }
}

/// Parses `http://[user[:password]@]host[:port][/]`. The scheme is optional.
fn parse_proxy_url(text: &str) -> Option<HttpProxy> {
    let rest = match text.split_once("://") {
        None => text,
        Some((scheme, rest)) if scheme.eq_ignore_ascii_case("http") => rest,
        Some(_) => return None,
    };
    let rest = rest.strip_suffix('/').unwrap_or(rest);
    let (user, place) = match rest.rsplit_once('@') {
        Some((user, place)) => (Some(user), place),
        None => (None, rest),
    };

    let (host, port) = match place.strip_prefix('[') {
        Some(rest) => {
            let (host, port) = rest.split_once(']')?;
            host.parse::<std::net::Ipv6Addr>().ok()?;
            (host, if port.is_empty() { None } else { Some(port.strip_prefix(':')?) })
        }
        None => match place.split_once(':') {
            Some((host, port)) => (host, Some(port)),
            None => (place, None),
        },
    };
    let port = match port {
        None => USUAL_PORT,
        Some(digits) if digits.bytes().all(|byte| byte.is_ascii_digit()) => {
            digits.parse().ok().filter(|port| *port != 0)?
        }
        Some(_) => return None,
    };

    let is_host_byte =
        |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'-' | b'_' | b':');
    if host.is_empty() || !host.bytes().all(is_host_byte) {
        return None;
    }

    let authorization = match user {
        None => None,
        Some(user) => {
            let (name, password) = user.split_once(':').unwrap_or((user, ""));
            let credentials =
                [percent_decode(name)?, b":".to_vec(), percent_decode(password)?].concat();
            Some(format!("Basic {}", b64::encode_standard(&credentials)))
        }
    };
    let credentials = user
        .map(|user| {
            format!(
                "{}@",
                user.replace('/', "%2F")
                    .replace('?', "%3F")
                    .replace('#', "%23")
                    .replace('\\', "%5C")
            )
        })
        .unwrap_or_default();
    let url = if host.contains(':') {
        format!("http://{credentials}[{host}]:{port}")
    } else {
        format!("http://{credentials}{host}:{port}")
    };
    Some(HttpProxy { host: host.to_owned(), port, authorization, url })
}

/// Decodes percent-encoded text (`%XX`).
fn percent_decode(text: &str) -> Option<Vec<u8>> {
    let bytes: Vec<u8> = percent_decode_str(text).collect();
    // The library keeps a malformed escape, whereas each valid one shortens the text by two bytes.
    (bytes.len() + 2 * text.matches('%').count() == text.len()).then_some(bytes)
}

impl NoProxyEntry {
    fn read(text: &str) -> Option<Self> {
        let text = text.trim().to_ascii_lowercase();
        if text == "*" {
            return Some(Self::Everything);
        }
        let parse_ip = |text: &str| text.trim_matches(['[', ']']).parse::<IpAddr>().ok();
        if let Some(net) = parse_ip(&text) {
            return Some(Self::Net { net, bits: if net.is_ipv4() { 32 } else { 128 } });
        }
        if let Some((net, bits)) = text.split_once('/') {
            let net = parse_ip(net)?;
            let prefix_len = bits.parse().ok()?;
            return (prefix_len <= if net.is_ipv4() { 32 } else { 128 })
                .then_some(Self::Net { net, bits: prefix_len });
        }
        // Ignore the entry's port, because a relay is reached on only one port.
        let name = text.split(':').next().unwrap_or_default();
        let name = name.trim_start_matches("*.").trim_matches('.');
        (!name.is_empty()).then(|| Self::Name(name.to_owned()))
    }

    fn matches(&self, host: &str, address: Option<IpAddr>) -> bool {
        match self {
            Self::Everything => true,
            Self::Name(name) => host
                .strip_suffix(name.as_str())
                .is_some_and(|above| above.is_empty() || above.ends_with('.')),
            Self::Net { net, bits } => match (net, address) {
                (IpAddr::V4(net), Some(IpAddr::V4(address))) => has_same_prefix(
                    u128::from(net.to_bits()),
                    u128::from(address.to_bits()),
                    32,
                    *bits,
                ),
                (IpAddr::V6(net), Some(IpAddr::V6(address))) => {
                    has_same_prefix(net.to_bits(), address.to_bits(), 128, *bits)
                }
                _ => false,
            },
        }
    }
}

/// Whether two addresses, each `width` bits wide, share a prefix of length `bits`.
fn has_same_prefix(net: u128, address: u128, width: u8, bits: u8) -> bool {
    let host_bits = u32::from(width.saturating_sub(bits));
    (net ^ address).checked_shr(host_bits).unwrap_or(0) == 0
}

const USUAL_PORT: u16 = 80;

#[cfg(test)]
mod tests {
    use super::*;

    fn of(set: &[(&str, &str)]) -> ProxySettings {
        ProxySettings::read(|name| {
            set.iter().find(|(known, _)| *known == name).map(|(_, value)| (*value).to_owned())
        })
    }

    fn place(set: &[(&str, &str)], host: &str) -> String {
        match of(set).proxy_for(host) {
            Ok(None) => "direct".to_owned(),
            Ok(Some(proxy)) => format!("{proxy:?}"),
            Err(fault) => format!("{fault:?}"),
        }
    }

    #[test]
    fn https_proxy_takes_precedence_over_all_proxy() {
        assert_eq!(place(&[], "relay.example"), "direct");
        let all = ("ALL_PROXY", "http://all:1");
        assert_eq!(place(&[all], "relay.example"), "all:1");
        assert_eq!(place(&[all, ("HTTPS_PROXY", "https-one:2")], "relay.example"), "https-one:2");
        assert_eq!(place(&[("https_proxy", "http://[::1]:3/")], "relay.example"), "::1:3");
        assert_eq!(place(&[("all_proxy", "http://plain")], "relay.example"), "plain:80");
        // `HTTP_PROXY` is ignored, because plain HTTP is never used with a remote relay.
        assert_eq!(place(&[("HTTP_PROXY", "http://other:1")], "relay.example"), "direct");
    }

    #[test]
    fn loopback_and_no_proxy_hosts_are_reached_directly() {
        let through = |no: &str, host: &str| {
            place(&[("HTTPS_PROXY", "http://p:1"), ("NO_PROXY", no)], host) == "p:1"
        };

        for host in ["localhost", "127.0.0.1", "127.9.9.9", "::1", "LOCALHOST."] {
            assert!(!through("", host), "{host}");
        }

        for (no, host) in [
            ("*", "relay.example"),
            ("relay.example", "relay.example"),
            ("RELAY.example", "relay.EXAMPLE."),
            ("a, example ,b", "relay.example"),
            (".example", "relay.example"),
            ("*.example", "deep.relay.example"),
            ("relay.example:443", "relay.example"),
            ("192.0.2.7", "192.0.2.7"),
            ("192.0.2.0/24", "192.0.2.255"),
            ("0.0.0.0/0", "203.0.113.1"),
            ("2001:db8::/32", "2001:db8:1::1"),
            ("[2001:db8::1]", "2001:db8::1"),
        ] {
            assert!(!through(no, host), "{no} {host}");
        }

        for (no, host) in [
            ("", "relay.example"),
            ("lay.example", "relay.example"),
            ("relay.example", "example"),
            ("192.0.2.0/25", "192.0.2.255"),
            ("192.0.2.0/33", "192.0.2.0"),
            ("2001:db8::/32", "192.0.2.1"),
            ("192.0.2.0/24", "relay.example"),
            (",,", "relay.example"),
        ] {
            assert!(through(no, host), "{no} {host}");
        }
    }

    #[test]
    fn unparsable_proxy_setting_does_not_fall_back_to_a_direct_connection() {
        for bad in [
            "socks5://p:1",
            "https://p:1",
            "http://",
            "http://p:0",
            "http://p:x",
            "http://p:99999",
            "http://p q:1",
            "http://p/path",
            "http://[p]:1",
            "http://u%zz@p:1",
        ] {
            assert_eq!(place(&[("HTTPS_PROXY", bad)], "relay.example"), "Unknown");
        }
        assert_eq!(place(&[("HTTPS_PROXY", "socks5://p:1")], "localhost"), "direct");
    }

    #[test]
    fn a_password_goes_to_the_proxy_and_into_no_text() {
        let proxies = of(&[("HTTPS_PROXY", "http://us%40er:pass%2Fword@p:8080")]);
        let proxy = proxies.proxy_for("relay.example").unwrap().unwrap();
        // base64("us@er:pass/word")
        assert_eq!(proxy.authorization.as_deref(), Some("Basic dXNAZXI6cGFzcy93b3Jk"));
        let shown = format!("{proxies:?}");
        assert!(
            shown.contains("p:8080") && !shown.contains("pass") && !shown.contains("dXN"),
            "{shown}"
        );
        let bare = of(&[("HTTPS_PROXY", "http://user@p")]);
        let bare = bare.proxy_for("relay.example").unwrap().unwrap();
        assert_eq!(bare.authorization.as_deref(), Some("Basic dXNlcjo="));
    }
}
