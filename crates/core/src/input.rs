//! Readers for values as people type, paste and save them, shared by every program.
//! Spec: §11
//!
//! Common variants parse to the same result as the clean form, and ambiguous input gives an error
//! that names the cause. These readers never handle socket input: the protocol's own parsers stay
//! strict.

mod duration;
mod pasted;
mod text;

use alloc::format;
use alloc::string::String;
use core::fmt;

use crate::ids::RelayUrl;
use crate::url::{dialled, is_loopback_url};

pub use duration::{DAY, DurationError, SECOND, duration, duration_within, seconds};
pub use pasted::{PasteError, pasted};
pub use text::{NotText, has_byte_order_mark, lossy_text, text};

/// Removes what copying adds around one value: white space, a byte-order mark, zero-width spaces, and one pair of quotes,
/// backticks or angle brackets.
#[must_use]
pub fn value(text: &str) -> &str {
    let text = text.trim_matches(is_padding);
    let quote_pairs = [('"', '"'), ('\'', '\''), ('`', '`'), ('<', '>'), ('“', '”'), ('‘', '’')];
    let inner =
        quote_pairs.iter().find_map(|&(open, end)| text.strip_prefix(open)?.strip_suffix(end));
    inner.map_or(text, |inner| inner.trim_matches(is_padding))
}

fn is_padding(c: char) -> bool {
    c.is_whitespace()
        || matches!(c, '\u{feff}' | '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{202a}' | '\u{202c}')
}

/// Normalizes a typed address, email address, or name of a person, agent, device or channel.
/// Converts it to lowercase, and removes a leading `@` or `mailto:` and any trailing comma or
/// colon. The caller checks the grammar.
#[must_use]
pub fn address(text: &str) -> String {
    let text = value(text).trim_end_matches([',', ':']).to_ascii_lowercase();
    String::from(text.strip_prefix('@').or_else(|| text.strip_prefix("mailto:")).unwrap_or(&text))
}

/// Splits a list at commas, semicolons and white space. Empty items are left out.
pub fn list(text: &str) -> impl Iterator<Item = &str> {
    let is_separator = |c: char| c == ',' || c == ';' || c.is_whitespace();
    let text = value(text);
    let text = text.strip_prefix('[').and_then(|inner| inner.strip_suffix(']')).unwrap_or(text);
    let is_quote = |c: char| c == '"' || c == '\'';
    text.split(is_separator)
        .map(move |word| word.trim_matches(is_quote))
        .filter(|word| !word.is_empty())
}

/// Reads `true`, `on`, `yes` or `1`, and their opposites, in any case.
#[must_use]
pub fn switch(text: &str) -> Option<bool> {
    match value(text).to_ascii_lowercase().as_str() {
        "true" | "on" | "yes" | "1" => Some(true),
        "false" | "off" | "no" | "0" => Some(false),
        _ => None,
    }
}

/// Why a text is not a relay's address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UrlError {
    /// `ws://` or `http://` to another computer.
    Unencrypted,
    /// Anything else.
    Malformed,
}

impl fmt::Display for UrlError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Unencrypted => {
                "an address with wss:// or https://; ws:// and http:// work only for localhost"
            }
            Self::Malformed => {
                "a relay's host name or URL without a user name, such as relay.example or wss://relay.example:8443"
            }
        })
    }
}

impl core::error::Error for UrlError {}

/// Returns a relay's address with a WebSocket scheme: `https` becomes `wss` and `http` becomes `ws`. A bare host gets `wss`,
/// or `ws` if it is a loopback address.
#[must_use]
pub fn websocket_url(text: &str) -> String {
    let text = value(text);
    let Some((scheme, rest)) = text.split_once("://") else {
        let ws_url = format!("ws://{text}");
        return if is_loopback_url(&ws_url) { ws_url } else { format!("wss://{text}") };
    };
    match scheme.to_ascii_lowercase().as_str() {
        "https" => format!("wss://{rest}"),
        "http" => format!("ws://{rest}"),
        scheme => format!("{scheme}://{rest}"),
    }
}

/// Reads a relay's connect URL from a host, an origin or a whole URL.
pub fn relay_url(text: &str) -> Result<RelayUrl, UrlError> {
    let url = websocket_url(text);
    let url = url.strip_suffix('/').filter(|bare| bare.ends_with("/v1/connect")).unwrap_or(&url);
    // `https//host` and `wss:/host` would otherwise be read as a host named after the scheme.
    let host = url.split_once("://").and_then(|(_, rest)| rest.split(['/', ':']).next());
    if matches!(host, Some("" | "ws" | "wss" | "http" | "https")) {
        return Err(UrlError::Malformed);
    }
    RelayUrl::parse(&dialled(url)).map_err(|_| match url.strip_prefix("ws://") {
        Some(rest) if RelayUrl::parse(&format!("wss://{rest}")).is_ok() => UrlError::Unencrypted,
        _ => UrlError::Malformed,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec::Vec;

    #[test]
    fn an_address_is_read_as_chat_programs_write_it() {
        for typed in ["bob", "Bob", "@bob", " @BOB: ", "`bob`", "\u{feff}bob\r\n", "bob,"] {
            assert_eq!(address(typed), "bob", "{typed:?}");
        }
        assert_eq!(address("@Bob/API@Desk"), "bob/api@desk");
        assert_eq!(address("<mailto:Bob@Example.org>"), "bob@example.org");
        assert_eq!(address("b\u{200b}ob"), "b\u{200b}ob");
    }

    #[test]
    fn a_list_has_no_empty_or_padded_items() {
        for typed in ["a,b", "a, b", " a ,b,\r", "a b", "a;b", "a\nb\n", "\"a\", \"b\"", "[a, b]"] {
            assert_eq!(list(typed).collect::<Vec<_>>(), ["a", "b"], "{typed:?}");
        }
    }

    #[test]
    fn a_relay_is_named_by_its_host_or_its_address() {
        for (typed, url) in [
            ("relay.example", "wss://relay.example/v1/connect"),
            ("relay.example:8443", "wss://relay.example:8443/v1/connect"),
            ("HTTPS://relay.example/", "wss://relay.example/v1/connect"),
            (" <wss://relay.example/v1/connect/>\r", "wss://relay.example/v1/connect"),
            ("wss://relay.example/other", "wss://relay.example/other"),
            ("127.0.0.1:8080", "ws://127.0.0.1:8080/v1/connect"),
            ("http://localhost:8080", "ws://localhost:8080/v1/connect"),
            ("[::1]:8080", "ws://[::1]:8080/v1/connect"),
        ] {
            assert_eq!(relay_url(typed).unwrap().as_str(), url);
        }
        assert_eq!(relay_url("http://relay.example"), Err(UrlError::Unencrypted));
        for bad in ["", "ftp://relay.example", "a b", "me@relay.example", "https//relay.example"] {
            assert_eq!(relay_url(bad), Err(UrlError::Malformed), "{bad}");
        }
    }
}
