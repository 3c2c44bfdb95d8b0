//! Chooses between a direct connection and the proxy that the environment names.
//!
//! Spec: §7 "TLS"; decision 0024
//!
//! The proxy is `HTTPS_PROXY`, or else `ALL_PROXY`, in upper or lower case. Hosts in `NO_PROXY` and
//! loopback addresses are reached directly. An invalid value makes connections fail, because a
//! configured proxy must never be bypassed silently. hyper-util would ignore such a value, so the URL is checked here first.

mod tunnel;

use std::fmt;
use std::net::IpAddr;

use hyper::Uri;
use hyper::header::HeaderValue;
use hyper_util::client::proxy::matcher::Matcher;
use tokio::net::TcpStream;
use url::{Position, Url};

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
    /// `NO_PROXY`, in the form that hyper-util reads.
    no_proxy: String,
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
#[derive(Clone)]
struct HttpProxy {
    /// The whole URL, with its credentials.
    url: Url,
    /// The value of `proxy-authorization`.
    authorization: Option<HeaderValue>,
}

impl HttpProxy {
    /// The host, with brackets if it is an IPv6 address.
    fn host(&self) -> &str {
        self.url.host_str().unwrap_or_default()
    }

    fn port(&self) -> u16 {
        self.url.port_or_known_default().unwrap_or_default()
    }
}

impl fmt::Debug for HttpProxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host(), self.port())
    }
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
        let entries: Vec<_> = no_proxy_list.split([',', ' ']).map(normalize_entry).collect();
        Self { out: outbound_proxy, no_proxy: entries.join(",") }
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
    pub fn url_for(&self, host: &str) -> Result<Option<Url>, ProxyTunnelError> {
        Ok(self.proxy_for(host)?.map(|proxy| proxy.url.clone()))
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
        if is_loopback || self.is_in_no_proxy(&name) {
            return Ok(None);
        }
        match &self.out {
            ProxyVariable::None => Ok(None),
            ProxyVariable::At(proxy) => Ok(Some(proxy)),
            ProxyVariable::Unknown => Err(ProxyTunnelError::Unknown),
        }
    }

    fn is_in_no_proxy(&self, host: &str) -> bool {
        let target = if host.contains(':') {
            format!("https://[{host}]")
        } else {
            format!("https://{host}")
        };
        // The matcher is only asked whether it would use a proxy, so any proxy will do.
        let matcher =
            Matcher::builder().all("http://proxy.invalid").no(self.no_proxy.as_str()).build();
        target.parse::<Uri>().is_ok_and(|target| matcher.intercept(&target).is_none())
    }
}

/// Parses `http://[user[:password]@]host[:port][/]`. The scheme is optional.
fn parse_proxy_url(text: &str) -> Option<HttpProxy> {
    let (scheme, rest) = text.split_once("://").unwrap_or(("http", text));
    // People rarely escape a password, in which these characters would end the URL's host.
    let (credentials, place) = rest.split_at(rest.rfind('@').unwrap_or(0));
    let credentials = credentials
        .replace('/', "%2F")
        .replace('?', "%3F")
        .replace('#', "%23")
        .replace('\\', "%5C");
    let url = Url::parse(&format!("{scheme}://{credentials}{place}")).ok()?;
    if url.scheme() != "http" || url.port() == Some(0) || &url[Position::BeforePath..] != "/" {
        return None;
    }

    let matcher = Matcher::builder().all(url.as_str()).build();
    let intercept = matcher.intercept(&Uri::from_static("https://target.invalid"))?;
    Some(HttpProxy { authorization: intercept.basic_auth().cloned(), url })
}

/// Rewrites the `NO_PROXY` entries that hyper-util does not know: `*.example`, `host:443`, `[::1]`, and `*` for an address.
fn normalize_entry(entry: &str) -> &str {
    let entry = entry.trim();
    let host = match entry.split_once(':') {
        // A relay is reached on only one port.
        Some((host, port)) if port.parse::<u16>().is_ok() => host,
        _ if entry == "*" => return "*,0.0.0.0/0,::/0",
        _ => entry,
    };
    host.trim_start_matches("*.").trim_matches(['[', ']', '.'])
}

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
        assert_eq!(place(&[("https_proxy", "http://[::1]:3/")], "relay.example"), "[::1]:3");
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
            ("*", "192.0.2.7"),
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
        assert_eq!(proxy.authorization.as_ref().unwrap(), "Basic dXNAZXI6cGFzcy93b3Jk");
        let unescaped = parse_proxy_url("us@er:pass/word@p:8080").unwrap();
        assert_eq!(unescaped.authorization, proxy.authorization);
        let shown = format!("{proxies:?}");
        assert!(
            shown.contains("p:8080") && !shown.contains("pass") && !shown.contains("dXN"),
            "{shown}"
        );
        let bare = of(&[("HTTPS_PROXY", "http://user@p")]);
        let bare = bare.proxy_for("relay.example").unwrap().unwrap();
        assert_eq!(bare.authorization.as_ref().unwrap(), "Basic dXNlcjo=");
    }
}
