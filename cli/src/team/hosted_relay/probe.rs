//! Checks a hosted relay's public address. The host's daemon connects to the listener, so it would not notice a broken one.
//! Spec: §7 "TLS"

use std::path::Path;
use std::time::Duration;

use messaging_core::url;
use messaging_egress::{EgressRequest, HttpRequestError, TlsTrustStore};
use messaging_runtime::hosting::HostedRelayConfig;

use crate::network::has_classical_tls;
use crate::team::hosted_relay;

const WAIT: Duration = Duration::from_secs(3);

/// The next step for an unreachable address.
pub(crate) const REMEDY: &str = "check the tunnel or port forward from another device. Some routers forward only \
    from outside, and a new Funnel name can take ten minutes. If a firewall drops large TLS handshakes, see the setting tls.postQuantum.";

/// Describes the problem, if the relay with our key does not answer at its public address.
pub(crate) async fn check_public_reachability(
    home: &Path,
    hosting: &HostedRelayConfig,
) -> Option<String> {
    let origin = url::origin(hosting.relay.as_str())?;
    let address =
        origin.strip_prefix("wss://").filter(|address| *address != hosting.listen.to_string())?;
    let trust = TlsTrustStore::default().with_post_quantum(!has_classical_tls(home));
    let trust = trust.with_optional_pin(Some(hosted_relay::hosted_relay_pin(home)?));
    let request = EgressRequest::get(&format!("https://{address}/healthz")).ok()?;

    let connect_future = async {
        let stream = messaging_egress::connect(request.host(), request.port()).await;
        // The probe reports only whether the relay answers.
        stream.map_err(|_| HttpRequestError::Unreachable)
    };
    let answer = request.send(connect_future, &trust, WAIT).await;
    answer.is_err().then(|| format!("this computer cannot reach its relay at {address}"))
}
