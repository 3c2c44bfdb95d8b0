//! Checks a hosted relay's public address and its route. The host's daemon connects to the listener, so it would not notice a broken one.
//! Spec: §7 "TLS"

use std::path::Path;
use std::time::{Duration, Instant};

use messaging_core::code::Code;
use messaging_core::url;
use messaging_egress::{EgressRequest, HttpRequestError, TlsTrustStore};
use messaging_runtime::hosting::{HostedRelayConfig, RendezvousFailure};

use crate::computer::config_file::ConfigFile;
use crate::computer::network::has_classical_tls;
use crate::context::CliContext;
use crate::error::CliError;
use crate::people::team::{hosted_relay, reach};

const WAIT: Duration = Duration::from_secs(3);
const RENDEZVOUS_WAIT: Duration = Duration::from_secs(12);

/// The next step for an unreachable address.
pub(crate) const REMEDY: &str = "check the tunnel or port forward from another device. Some routers forward only \
    from outside, and a new Funnel name can take ten minutes. If a firewall drops large TLS handshakes, see the setting tls.postQuantum.";

/// Describes the problem, if the relay with our key does not answer at its public address.
pub(crate) async fn check_public_reachability(
    home: &Path,
    hosting: &HostedRelayConfig,
) -> Option<String> {
    if reach::has_no_address(&hosting.relay) {
        return None;
    }

    let origin = url::origin(hosting.relay.as_str())?;
    let address =
        origin.strip_prefix("wss://").filter(|address| *address != hosting.listen.to_string())?;
    let trust = TlsTrustStore::default().with_post_quantum(!has_classical_tls(home));
    let trust = trust.with_optional_pin(Some(hosted_relay::hosted_relay_pin(home)?));
    let request = EgressRequest::get(&format!("https://{address}/healthz")).ok()?;

    let mut connect_error = None;
    let connect_future = async {
        messaging_egress::connect(request.host(), request.port()).await.map_err(|error| {
            connect_error = Some(error.to_string());
            HttpRequestError::Unreachable
        })
    };
    let error = request.send(connect_future, &trust, WAIT).await.err()?;

    let cause = connect_error.unwrap_or_else(|| error.to_string());
    Some(format!("this computer cannot reach its relay at {address} ({cause})"))
}

/// Checks that the team's route leads to the relay that this home hosts, if it has a route.
///
/// Errors: `relay_unavailable` while the relay has no server, and `invalid_state` if it has another route.
pub(crate) fn check_rendezvous(home: &Path) -> Result<(), CliError> {
    let Some(hosting) = HostedRelayConfig::read(home) else { return Ok(()) };
    let Some(rendezvous) = hosting.rendezvous else { return Ok(()) };
    let settings = ConfigFile::read(home)?;
    if settings.get(&["relay"])? != Some(hosting.relay.as_str().into()) {
        return Ok(());
    }

    let team_route = settings.get(&["relayRoute"])?;
    match HostedRelayConfig::endpoint(home).read_status() {
        Some(status) if team_route != Some(status.route.to_string().into()) => Err(CliError::new(
            Code::InvalidState,
            "the team's route no longer leads to this relay, which may have lost its endpoint key",
        )
        .with_remedy("run `messaging team host`, and send the members the line that it prints.")),
        Some(status) if status.server.is_some() => Ok(()),
        status => {
            let mut message = format!(
                "this computer is not connected to {}, so nobody can reach its relay that way",
                reach::server_name(&rendezvous)
            );
            let failure = status.and_then(|status| status.failure);
            message.extend(failure.map(|failure| format!(": {}", failure.describe().1)));
            Err(CliError::new(Code::RelayUnavailable, message).with_remedy(remedy_for(failure)))
        }
    }
}

const fn remedy_for(failure: Option<RendezvousFailure>) -> &'static str {
    match failure {
        Some(RendezvousFailure::Certificate) => crate::remedy::RENDEZVOUS_CERTIFICATE,
        Some(RendezvousFailure::Refused) => {
            "ask the server's operator for its token, and run `messaging team host --rendezvous-token-file FILE`."
        }
        Some(RendezvousFailure::Proxy) => {
            "check the address and password in HTTPS_PROXY, and that the proxy allows that server."
        }
        _ => {
            "check the internet connection, and the server's address. `messaging team host --rendezvous URL` chooses another server."
        }
    }
}

/// Whether a relay whose daemon has run for `uptime_ms` may still be making its first connection.
pub(crate) fn may_be_connecting(uptime_ms: u64) -> bool {
    Duration::from_millis(uptime_ms) < RENDEZVOUS_WAIT
}

/// Gives a relay that has just started the time to connect. Errors: as [`check_rendezvous`].
pub(crate) async fn await_rendezvous(context: &CliContext) -> Result<(), CliError> {
    let home = context.home()?;
    let deadline = Instant::now() + RENDEZVOUS_WAIT.min(context.timeout());
    let connected = async {
        while check_rendezvous(&home).is_err() && Instant::now() < deadline {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    context.with_progress("connecting to the rendezvous server", connected).await;
    check_rendezvous(&home)
}
