//! Our entries in Tailscale's serve configuration, and how to tell them from others.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use messaging_runtime::hosting::HostedRelayConfig;
use messaging_web::{WebListenAddress, WebSettings};
use serde::Deserialize;

/// A port of this computer's Tailscale name, and the listener that it leads to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum TailscaleRoute {
    /// HTTPS inside the tailnet, to this proxy target.
    Page(String),
    /// TCP from the internet. TLS still ends in the relay.
    Relay(SocketAddr),
}

impl TailscaleRoute {
    /// The relay's public port. Funnel allows only 443, 8443 and 10000.
    pub(crate) const RELAY_PORT: u16 = 8_443;

    /// Returns the page's route, if we manage it.
    pub(crate) fn of_page(settings: &WebSettings) -> Option<Self> {
        settings.tailscale.then(|| Self::to_page(&settings.listen))
    }

    /// Returns the route to a listener of the page.
    pub(crate) fn to_page(listen: &WebListenAddress) -> Self {
        Self::Page(match listen {
            WebListenAddress::Port(port) => format!("http://127.0.0.1:{port}"),
            WebListenAddress::Socket(path) => format!("unix:{}", path.display()),
        })
    }

    /// Returns a hosted relay's route, if we manage it.
    pub(crate) fn of_relay(hosting: &HostedRelayConfig) -> Option<Self> {
        hosting.funnel.then_some(Self::Relay(hosting.listen))
    }

    /// Returns the port that Tailscale opens.
    pub(crate) const fn port(&self) -> u16 {
        match self {
            Self::Page(_) => 443,
            Self::Relay(_) => Self::RELAY_PORT,
        }
    }

    /// Returns the arguments that add the entry.
    pub(super) fn enable_args(&self) -> Vec<String> {
        let port = self.port().to_string();
        match self {
            Self::Page(target) => to_owned_strings(&["serve", "--bg", "--https", &port, target]),
            Self::Relay(listen) => {
                to_owned_strings(&["funnel", "--bg", "--tcp", &port, &format!("tcp://{listen}")])
            }
        }
    }

    /// Returns the arguments that remove the entry.
    pub(super) fn disable_args(&self) -> Vec<String> {
        let port = self.port().to_string();
        match self {
            // Without a path, Tailscale removes every handler of the port.
            Self::Page(_) => {
                to_owned_strings(&["serve", "--https", &port, "--set-path", "/", "off"])
            }
            Self::Relay(_) => to_owned_strings(&["funnel", "--tcp", &port, "off"]),
        }
    }
}

fn to_owned_strings(words: &[&str]) -> Vec<String> {
    words.iter().map(|&word| word.to_owned()).collect()
}

/// The output of `tailscale serve status --json`: Tailscale's `ipn.ServeConfig`.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct TailscaleServeConfig {
    #[serde(rename = "TCP")]
    ports: BTreeMap<u16, TailscalePortConfig>,
    /// By `NAME:PORT`, like `allow_funnel`.
    web: BTreeMap<String, TailscaleWebConfig>,
    allow_funnel: BTreeMap<String, bool>,
    /// The entries of commands that run without `--bg`.
    foreground: BTreeMap<String, TailscaleServeConfig>,
}

#[derive(Default, PartialEq, Deserialize)]
#[serde(default)]
struct TailscalePortConfig {
    #[serde(rename = "HTTPS")]
    https: bool,
    #[serde(rename = "TCPForward")]
    forward: String,
    #[serde(rename = "TerminateTLS")]
    terminate_tls: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct TailscaleWebConfig {
    /// By path.
    handlers: BTreeMap<String, TailscaleHttpHandler>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct TailscaleHttpHandler {
    proxy: String,
}

impl TailscaleWebConfig {
    fn proxies_to(&self, target: &str) -> bool {
        self.handlers.get("/").is_some_and(|handler| handler.proxy == target)
    }
}

impl TailscaleServeConfig {
    /// Whether Funnel opens a port to the internet.
    pub(super) fn is_public(&self, port: u16) -> bool {
        entries_for_port(&self.allow_funnel, port).any(|allowed| *allowed)
    }

    /// Whether the route's port leads to its listener.
    pub(super) fn forwards_route(&self, route: &TailscaleRoute) -> bool {
        self.ports.get(&route.port()).is_some_and(|port| match route {
            TailscaleRoute::Page(target) => {
                port.https
                    && entries_for_port(&self.web, route.port()).any(|site| site.proxies_to(target))
            }
            TailscaleRoute::Relay(listen) => {
                *port
                    == TailscalePortConfig {
                        forward: listen.to_string(),
                        ..TailscalePortConfig::default()
                    }
            }
        })
    }

    /// Whether the route's port serves nothing else. Another path would share the page's origin, and so its tokens.
    pub(super) fn has_room_for(&self, route: &TailscaleRoute) -> bool {
        let port = route.port();
        let is_ours = |site: &TailscaleWebConfig| {
            site.handlers.len() == 1
                && matches!(route, TailscaleRoute::Page(target) if site.proxies_to(target))
        };

        (!self.ports.contains_key(&port) || self.forwards_route(route))
            && entries_for_port(&self.web, port).all(is_ours)
            && !self.foreground.values().any(|other| other.ports.contains_key(&port))
    }

    /// Whether the route works under the computer's present name.
    pub(super) fn is_route_active(&self, name: &str, route: &TailscaleRoute) -> bool {
        let address = format!("{name}:{}", route.port());
        self.forwards_route(route)
            && match route {
                TailscaleRoute::Page(_) => self.web.contains_key(&address),
                TailscaleRoute::Relay(_) => self.allow_funnel.get(&address) == Some(&true),
            }
    }
}

fn entries_for_port<T>(entries: &BTreeMap<String, T>, port: u16) -> impl Iterator<Item = &T> {
    let suffix = format!(":{port}");
    entries.iter().filter(move |(address, _)| address.ends_with(&suffix)).map(|(_, entry)| entry)
}
