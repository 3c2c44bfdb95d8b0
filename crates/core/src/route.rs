//! Routes: how a device reaches a relay that has no public address.
//! Spec: §7 "Routes"

use alloc::borrow::ToOwned as _;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::fmt;
use core::str::FromStr;

use ::url::Url;
use data_encoding::BASE32_NOPAD;
use serde::{Deserialize, Serialize};

use crate::ids::RelayUrl;
use crate::input;

/// The end of a host name that only a route leads to. Nothing may resolve it.
pub const ROUTED_HOST_SUFFIX: &str = ".iroh.invalid";

const MAX_SERVERS: usize = 4;
const MAX_TEXT_BYTES: usize = 512;
const BASE32: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
const Z_BASE32: &[u8] = b"ybndrfg8ejkmcpqxot1uwisza345h769";

/// The servers that introduce two computers to each other: `n0`, or up to four `https` origins.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Rendezvous {
    /// Empty for `n0`.
    origins: Vec<String>,
}

impl Rendezvous {
    /// The public servers of the company n0, as the iroh library lists them.
    pub const N0: Self = Self { origins: Vec::new() };

    /// Returns the servers' origins, or `None` for [`Self::N0`].
    #[must_use]
    pub fn origins(&self) -> Option<&[String]> {
        (!self.origins.is_empty()).then_some(&self.origins)
    }
}

impl FromStr for Rendezvous {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const EXPECTED: &str =
            "n0, or up to four URLs such as https://iroh.example, separated by commas";
        let text = input::value(text);
        if text.eq_ignore_ascii_case("n0") {
            return Ok(Self::N0);
        }
        if text.len() > MAX_TEXT_BYTES {
            return Err(EXPECTED);
        }

        let origins: Option<Vec<_>> = input::list(text).map(server_origin).collect();
        let fits = |origins: &Vec<String>| {
            (1..=MAX_SERVERS).contains(&origins.len()) && origins.join(",").len() <= MAX_TEXT_BYTES
        };
        origins.filter(fits).map(|origins| Self { origins }).ok_or(EXPECTED)
    }
}

/// Normalizes a server's URL. A bare name needs a dot, so that a mistyped `n0` names no host.
fn server_origin(text: &str) -> Option<String> {
    let is_bare_name = !text.contains("://") && text.contains('.');
    let url =
        Url::parse(&if is_bare_name { format!("https://{text}") } else { text.to_owned() }).ok()?;
    let origin = url.origin().ascii_serialization();

    // People paste a route into a shell, and a URL's host may contain `$` and `;`.
    let is_plain =
        origin.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_:/[]".contains(&byte));
    (url.scheme() == "https" && is_plain && url.as_str() == format!("{origin}/")).then_some(origin)
}

impl fmt::Display for Rendezvous {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.origins().map_or_else(|| "n0".to_owned(), |origins| origins.join(",")))
    }
}

/// The way to a relay: `ENDPOINT@n0` or `ENDPOINT@https://iroh.example`, with the iroh endpoint's id in z-base-32.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(try_from = "String", into = "String")]
pub struct RelayRoute {
    /// The Ed25519 public key of the relay's endpoint.
    pub endpoint: [u8; 32],
    /// Where that endpoint can be found.
    pub rendezvous: Rendezvous,
}

impl RelayRoute {
    /// Creates a route.
    #[must_use]
    pub const fn new(endpoint: [u8; 32], rendezvous: Rendezvous) -> Self {
        Self { endpoint, rendezvous }
    }

    /// Returns the URL of a relay that has no other address.
    ///
    /// Errors: none in practice, because the URL has a fixed length.
    pub fn relay_url(&self) -> Result<RelayUrl, crate::code::Failure> {
        RelayUrl::parse(&format!("wss://{}{ROUTED_HOST_SUFFIX}/v1/connect", self.endpoint_text()))
    }

    fn endpoint_text(&self) -> String {
        change_alphabet(&BASE32_NOPAD.encode(&self.endpoint), BASE32, Z_BASE32).unwrap_or_default()
    }
}

fn change_alphabet(text: &str, from: &[u8], to: &[u8]) -> Option<String> {
    text.bytes()
        .map(|byte| {
            to.get(from.iter().position(|symbol| *symbol == byte)?).copied().map(char::from)
        })
        .collect()
}

impl FromStr for RelayRoute {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parse = || {
            let (endpoint, rendezvous) = input::value(text).split_once('@')?;
            let endpoint = change_alphabet(&endpoint.to_ascii_lowercase(), Z_BASE32, BASE32)?;
            Some(Self::new(
                BASE32_NOPAD.decode(endpoint.as_bytes()).ok()?.try_into().ok()?,
                rendezvous.parse().ok()?,
            ))
        };
        parse().ok_or(
            "the route that the relay's host printed: 52 characters, then @n0 or @https://SERVER",
        )
    }
}

impl fmt::Display for RelayRoute {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.endpoint_text(), self.rendezvous)
    }
}

macro_rules! convert_as_text {
    ($($name:ident),*) => {$(
        impl TryFrom<String> for $name {
            type Error = &'static str;

            fn try_from(text: String) -> Result<Self, Self::Error> {
                text.parse()
            }
        }

        impl From<$name> for String {
            fn from(value: $name) -> Self {
                value.to_string()
            }
        }
    )*};
}
convert_as_text!(Rendezvous, RelayRoute);

/// How the packets of a routed connection travel.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum RoutePath {
    /// Straight between the two computers.
    Direct,
    /// Through a rendezvous server.
    Through {
        /// The server's host name.
        server: String,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rendezvous_servers_are_read_as_people_type_them() {
        for (typed, normal) in [
            (" N0 ", "n0"),
            ("HTTPS://Iroh.Example:443/", "https://iroh.example"),
            ("a.example, https://[fd00::1]:8443", "https://a.example,https://[fd00::1]:8443"),
        ] {
            let route = RelayRoute::new([7; 32], typed.parse().unwrap());
            assert_eq!(route.rendezvous.to_string(), normal);
            assert_eq!(route.to_string().parse(), Ok(route));
        }

        for bad in [
            "",
            "no",
            "n0,a.example",
            "http://a.example",
            "https://u:p@a.example",
            "https://a.example/x",
            "https://a.example?x",
            "https://$(id).example",
            "a.x,b.x,c.x,d.x,e.x",
        ] {
            assert!(bad.parse::<Rendezvous>().is_err(), "{bad}");
        }
    }

    #[test]
    fn a_cut_route_is_refused() {
        let text = RelayRoute::new([7; 32], Rendezvous::N0).to_string();
        for at in 1..text.len() {
            let (start, end) = text.split_at(at);
            assert!(start.parse::<RelayRoute>().is_err() && end.parse::<RelayRoute>().is_err());
        }
    }
}
