//! Sets a team's relay, and waits for the connection.
//! Spec: §11, §4

use messaging_core::code::Code;
use messaging_core::ids::{Hash, RelayUrl};
use messaging_core::route::RelayRoute;
use messaging_core::time::Ms;
use messaging_ipc::call;
use messaging_ipc::methods::team::{RelaySet, SetRelay};
use messaging_ipc::params::Nothing;
use messaging_ipc::shapes::{DaemonStatus, Member, RelayState};
use messaging_runtime::hosting::HostedRelayConfig;

use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;

const CONNECTING: &str = "connecting to the relay";

/// Parses the pin of a relay's key. Also accepts the formats of curl and openssl.
pub(crate) fn parse_pin(text: &str) -> Result<Hash, &'static str> {
    let text =
        messaging_core::input::value(text).trim_start_matches("sha256//").trim_end_matches('=');
    Hash::parse(&text.replace('+', "-").replace('/', "_"))
        .map_err(|_| "the 43 characters that the relay or `messaging team host` printed")
}

/// Makes a URL use TLS if there is a pin. A local address otherwise defaults to `ws://`, where no key can be checked.
pub(crate) fn with_tls_if_pinned(url: RelayUrl, key: Option<Hash>) -> RelayUrl {
    let plaintext_address = key.and(url.as_str().strip_prefix("ws://"));
    plaintext_address.and_then(|rest| RelayUrl::parse(&format!("wss://{rest}")).ok()).unwrap_or(url)
}

/// Changes the team's relay, and waits a moment for the new connection.
pub(crate) async fn set(
    link: &DaemonLink<'_>,
    relay: RelayUrl,
    key: Option<Hash>,
    route: Option<RelayRoute>,
) -> Result<RelaySet, CliError> {
    let params = SetRelay { relay, relay_key: key, route };
    let set = link.call_with_progress::<call::TeamSetRelay>(CONNECTING, &params).await;
    let set_result = match set {
        Ok(set) => set,
        Err(fault) => {
            return Err(add_relay_remedy(link, fault).await.with_relay_address(&params.relay));
        }
    };
    await_connection(link).await;
    Ok(set_result)
}

/// Waits up to five seconds for the daemon to connect or fail, so that the next command finds it online.
pub(crate) async fn await_connection(link: &DaemonLink<'_>) {
    await_connection_after(link, None).await;
}

/// Waits as [`await_connection`] does, but ignores an earlier attempt's failure.
pub(crate) async fn await_connection_after(link: &DaemonLink<'_>, old_error_at: Option<Ms>) {
    for _ in 0..200 {
        let relay = link.call::<call::DaemonStatus>(&Nothing {}).await.map(|status| status.relay);
        if !relay.is_ok_and(|relay| {
            relay.state != RelayState::Connected && relay.last_error_at <= old_error_at
        }) {
            return;
        }
        tokio::time::sleep(std::time::Duration::from_millis(25)).await;
    }
}

/// Gives a daemon that has just started a moment to connect. Returns whether it waited.
pub(crate) async fn await_first_connection(
    context: &CliContext,
    link: &DaemonLink<'_>,
    status: &DaemonStatus,
) -> bool {
    let settled_at = status.started_at.plus(5_000);
    if context.screen.now >= settled_at || status.relay.state == RelayState::Connected {
        return false;
    }

    // A host's first attempt fails, because its own relay does not listen yet.
    let is_host = context.home().is_ok_and(|home| HostedRelayConfig::read(&home).is_some());
    let is_connecting = is_host || status.relay.state == RelayState::Connecting;
    if is_connecting {
        await_connection_after(link, is_host.then_some(settled_at)).await;
    }
    is_connecting
}

/// Returns the members that must move to the new relay before this device may change the roster.
pub(crate) async fn awaited_members(link: &DaemonLink<'_>) -> Result<Vec<Member>, CliError> {
    let status = link.call::<call::DaemonStatus>(&Nothing {}).await?;
    let awaited = status.awaited_devices.unwrap_or_default();
    let mut members = super::list(link).await?.members;
    members.retain(|member| awaited.contains(&member.machine));
    Ok(members)
}

/// Adds the next step to an error from the relay.
async fn add_relay_remedy(link: &DaemonLink<'_>, fault: CliError) -> CliError {
    match fault.code {
        Code::Forbidden => {
            let status = link.call::<call::DeviceStatus>(&Nothing {}).await;
            match status.ok().and_then(|status| status.device) {
                Some(device) => fault.with_remedy(format!(
                    "ask the relay's operator to add {device} to --genesis-allow, and to run this \
                     version."
                )),
                None => fault,
            }
        }
        Code::NotMember => fault.with_remedy(
            "check the address. If the relay is a new server, run this first on the device that \
             created the team. If another device took over as host, try again after an up-to-date \
             member has moved. Otherwise ask for a new invitation, and run `messaging join -`.",
        ),
        Code::RosterConflict => fault.with_remedy(
            "check the address, and tell the relay's operator. If another device took over as \
             host, ask an admin to remove this device and invite you again, and run `messaging \
             join -`.",
        ),
        Code::RelayUnavailable if fault.remedy == crate::remedy::for_code(fault.code) => {
            fault.with_remedy("check the address, and that a relay is running there.")
        }
        _ => fault,
    }
}
