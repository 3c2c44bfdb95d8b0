//! Why the relay cannot be reached.
//! Spec: §8.2

use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::error::{Refusal, RpcError};

/// A reason for not reaching the relay that waiting does not fix.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Cause {
    /// The two clocks are too far apart, or a certificate is not valid at this device's current
    /// time.
    Clock,
    /// The proxy refused the connection.
    ProxyRefused,
    /// The proxy requires credentials, or rejected the given ones.
    ProxyPassword,
    /// The proxy is unreachable, or its address is invalid.
    ProxyUnusable,
    /// The relay's certificate has an unknown issuer.
    CertificateUnknown,
    /// The relay's certificate is for another host name, or is invalid.
    CertificateWrong,
    /// The relay's certificate has expired.
    CertificateExpired,
    /// The relay uses a CA certificate as its server certificate.
    CertificateIsCa,
    /// The relay reports a different identity.
    OtherRelay,
    /// The relay does not count this device as a member: it was probably removed while it was offline.
    TurnedAway,
    /// The home has lost its database, and its settings do not say which team to recover.
    NoTeamId,
    /// The relay is missing roster entries, and refuses mail from members who have them.
    Behind,
    /// The server at the relay's address does not have the pinned key.
    OtherKey,
    /// The directory at this address is not the one that the home joined.
    OtherDirectory,
    /// The directory's operator has suspended this person or this device.
    Suspended,
    /// The directory withholds this device's mail until the device signs in again.
    SignInLapsed,
    /// The network drops the large hello of post-quantum TLS.
    TlsHelloDropped,
    /// None of the route's rendezvous servers can be reached.
    RendezvousUnreachable,
    /// A rendezvous server is reached, but the relay's host does not answer.
    HostSilent,
    /// The certificate of the rendezvous server is not accepted.
    RendezvousCertificate,
    /// The rendezvous server refuses this device, for example without its access token.
    RendezvousRefused,
    /// The process that follows the route did not start or answer.
    TunnelFailed,
    /// The relay's roster contradicts this device's.
    RosterForked,
    /// The relay that this device hosts does not know the team, because its database was lost.
    HostedRelayLostTeam,
}

impl Cause {
    /// Returns the name on the wire.
    const fn as_str(self) -> &'static str {
        match self {
            Self::Clock => "clock",
            Self::ProxyRefused => "proxy_refused",
            Self::ProxyPassword => "proxy_password",
            Self::ProxyUnusable => "proxy_unusable",
            Self::CertificateUnknown => "certificate_unknown",
            Self::CertificateWrong => "certificate_wrong",
            Self::CertificateExpired => "certificate_expired",
            Self::CertificateIsCa => "certificate_is_ca",
            Self::OtherRelay => "other_relay",
            Self::TurnedAway => "turned_away",
            Self::NoTeamId => "no_team_id",
            Self::Behind => "behind",
            Self::OtherKey => "other_key",
            Self::OtherDirectory => "other_directory",
            Self::Suspended => "suspended",
            Self::SignInLapsed => "sign_in_lapsed",
            Self::TlsHelloDropped => "tls_hello_dropped",
            Self::RendezvousUnreachable => "rendezvous_unreachable",
            Self::RendezvousCertificate => "rendezvous_certificate",
            Self::RendezvousRefused => "rendezvous_refused",
            Self::TunnelFailed => "tunnel_failed",
            Self::RosterForked => "roster_forked",
            Self::HostedRelayLostTeam => "hosted_relay_lost_team",
            Self::HostSilent => "host_silent",
        }
    }
}

impl Refusal {
    /// Adds a cause, unless the refusal has a reason already.
    #[must_use]
    pub fn caused_by(mut self, cause: Cause) -> Self {
        if let Self::Call { kind, .. } = &mut self {
            kind.get_or_insert(cause.as_str());
        }
        self
    }
}

impl RpcError {
    /// Returns why the relay cannot be reached, if this error says so in `data.kind`.
    #[must_use]
    pub fn cause(&self) -> Option<Cause> {
        let kind = json!(self.data.as_ref()?.kind);
        Cause::deserialize(kind).ok()
    }

    /// Adds a cause, unless the error has a reason already.
    #[must_use]
    pub fn caused_by(mut self, cause: Cause) -> Self {
        if let Some(data) = self.data.as_mut().filter(|data| data.kind.is_none()) {
            data.kind = Some(cause.as_str().to_owned());
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_cause_has_the_same_name_in_a_refusal_and_in_the_status() {
        let schema = json!(crate::schema::of::<Cause>());
        for variant in schema["oneOf"].as_array().unwrap() {
            let name = &variant["const"];
            assert_eq!(Cause::deserialize(name).unwrap().as_str(), name.as_str().unwrap());
        }
    }
}
