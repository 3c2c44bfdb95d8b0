//! Chooses a hosted relay's public address and its local listen address.
//! Spec: §7 "TLS"

use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr, TcpListener, ToSocketAddrs as _};

use messaging_core::code::Code;
use messaging_core::ids::RelayUrl;
use messaging_core::{input, url};

use crate::context::CliContext;
use crate::error::CliError;
use crate::people::team::hosted_relay::interfaces::{self, InterfaceAddress, is_tailscale};
use crate::terminal::{prompt, render};

const PORT: u16 = 8_443;

/// Returns the port for an address without one. Each further team has the next.
pub(super) fn default_port(context: &CliContext) -> Result<u16, CliError> {
    Ok(PORT + context.team()?.map_or(0, |chosen| u16::from(chosen.row.number.saturating_sub(1))))
}

/// Checks an address, whose default port is not known yet.
pub(super) fn check(text: &str) -> Result<String, &'static str> {
    parse(text, PORT).map(|_| text.to_owned())
}

/// Parses `HOST[:PORT]`, with an optional `wss://` or `https://` prefix.
pub(super) fn parse(text: &str, port: u16) -> Result<RelayUrl, &'static str> {
    let text = input::value(text).trim_start_matches("wss://").trim_start_matches("https://");
    let text = text.trim_end_matches("/v1/connect").trim_end_matches('/');
    let address = match text.parse::<IpAddr>() {
        Ok(ip) => SocketAddr::new(ip, port).to_string(),
        Err(_) if text.contains(':') && !text.ends_with(']') => text.to_owned(),
        Err(_) => format!("{text}:{port}"),
    };
    let is_wildcard = address.parse().is_ok_and(|socket: SocketAddr| socket.ip().is_unspecified());
    let is_usable = !is_wildcard && !address.contains(['/', '?']) && !address.ends_with(":0");
    let relay = if is_usable { input::relay_url(&format!("wss://{address}")).ok() } else { None };
    relay.ok_or(
        "a host name or an IP address that others can reach, such as 100.64.0.7 or \
         laptop.example:8443",
    )
}

/// Lists this computer's addresses, and asks for one.
pub(super) async fn prompt_for_address(port: u16) -> Result<RelayUrl, CliError> {
    let local_addresses = interfaces::reachable_addresses();
    if !prompt::can_ask() {
        let ip_strings: Vec<_> =
            local_addresses.iter().map(|address| address.ip.to_string()).collect();
        let address_list_text = if ip_strings.is_empty() {
            "none but loopback".to_owned()
        } else {
            ip_strings.join(", ")
        };
        let message = "an address is required, but there is no terminal to prompt on";
        return Err(CliError::usage(
            message,
            format!("add --address HOST[:PORT]. This computer has: {address_list_text}."),
        ));
    }
    prompt::write("Which address can the other devices reach?\n");
    for (InterfaceAddress { ip, name, .. }, number) in local_addresses.iter().zip(1..) {
        let note = if is_tailscale(*ip) { "Tailscale" } else { "likely to change" };
        prompt::write(&format!("  {number}  {ip}  ({}, {note})\n", render::safe_line(name)));
    }
    prompt::write(
        "If the devices are on different networks, press Ctrl-C and add `--rendezvous n0` to the \
         command.\n",
    );
    let answer = prompt::ask(if local_addresses.is_empty() {
        "Address: "
    } else {
        "Number or address [1]: "
    })
    .await?;
    let address =
        match if answer.trim().is_empty() { Ok(1) } else { answer.trim().parse::<usize>() } {
            Ok(number) => local_addresses
                .get(number.wrapping_sub(1))
                .map(|chosen| chosen.ip.to_string())
                .unwrap_or_default(),
            Err(_) => answer,
        };
    parse(&address, port).map_err(|expected| {
        CliError::usage(format!("invalid address: expected {expected}"), "run the command again.")
    })
}

/// Whether a program listens on this address.
pub(crate) fn is_address_in_use(address: SocketAddr) -> bool {
    TcpListener::bind(address).is_err_and(|error| error.kind() == ErrorKind::AddrInUse)
}

/// Returns a local address that can be bound. `own` is the hosted relay's current listen address.
pub(super) fn find_bindable_address(
    relay: &RelayUrl,
    given: Option<SocketAddr>,
    own: Option<SocketAddr>,
) -> Result<SocketAddr, CliError> {
    let origin = url::origin(relay.as_str()).unwrap_or_default();
    let address = origin.trim_start_matches("wss://");
    let resolve_host =
        || address.to_socket_addrs().or_else(|_| format!("{address}:443").to_socket_addrs());
    // A failed lookup leaves no candidates, and is reported as an unknown host name.
    let mut candidates =
        given.map_or_else(|| resolve_host().into_iter().flatten().collect(), |given| vec![given]);
    // A computer's own name often has a loopback address too, which nobody else can reach.
    candidates.sort_by_key(|socket| (socket.ip().is_loopback(), socket.is_ipv6()));
    let mut failure =
        CliError::usage(format!("the host name of {address} was not found"), "check --address.");
    for candidate in candidates {
        let error = match TcpListener::bind(candidate) {
            Ok(_) => return Ok(candidate),
            Err(error) => error,
        };
        let remedy = match error.kind() {
            ErrorKind::AddrInUse if own.is_some_and(|own| own.port() == candidate.port()) => {
                return Ok(candidate);
            }
            ErrorKind::AddrInUse => "choose another port, or stop the program that uses it.",
            ErrorKind::PermissionDenied => "choose a port of 1024 or above.",
            _ => "use an address of this computer, or name the local one with --listen IP:PORT.",
        };
        failure =
            CliError::new(Code::InvalidState, format!("cannot listen on {candidate}: {error}"))
                .with_remedy(remedy);
    }
    Err(failure)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_read_as_people_type_it() {
        for (typed, origin) in [
            (" 100.64.0.7 ", "100.64.0.7:8443"),
            ("fd7a::1", "[fd7a::1]:8443"),
            ("[fd7a::1]", "[fd7a::1]:8443"),
            ("https://Laptop.example:9000/", "laptop.example:9000"),
            ("wss://localhost:8443/v1/connect", "localhost:8443"),
        ] {
            assert_eq!(
                url::origin(parse(typed, PORT).unwrap().as_str()).unwrap(),
                format!("wss://{origin}")
            );
        }
        for bad in ["", "0.0.0.0", "[::]:1", "ws://localhost", "a:b", "a:0", "a/b", "a b"] {
            assert!(parse(bad, PORT).is_err(), "{bad}");
        }
    }
}
