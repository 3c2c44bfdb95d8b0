//! Describes relay failures in fixed texts, never in text from the relay.
//! Spec: §8.1

use messaging_core::code::Code;
use messaging_ipc::error::{Refusal, TURNED_AWAY};
use messaging_ipc::shapes::Cause;
use messaging_wire::CloseCode;

use crate::turn::input::RelayLinkError;

/// A failure of the relay connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RelayFailure {
    /// The socket, the proxy or TLS failed.
    Connection(RelayLinkError),
    /// The relay refused the hello's timestamp.
    ClockSkew,
    /// The relay's database was restored from an older backup.
    RosterBehind,
    /// The relay claims to be another relay's origin, so it could forward this device's hello to that other relay.
    OtherOrigin,
    Full,
    OtherDirectory,
    Suspended,
    SignInLapsed,
    NotMember,
    /// The relay has applied this device's removal. After a fork, the device never accepts that entry.
    Removed,
    /// The relay that this home hosts does not know the team.
    OwnRelayLostTeam,
    /// The home cannot recover, because its settings predate the stored team id.
    NoTeamId,
    /// The relay has another history of the team.
    Forked(&'static str),
    /// A failure that is only shown: no decision depends on it.
    Other(&'static str),
}

impl RelayFailure {
    /// Returns the text for `relay.lastError` and the log.
    pub(crate) const fn message(self) -> &'static str {
        match self {
            Self::Connection(error) => error.as_str(),
            Self::ClockSkew => "the relay's clock differs too much from this device's",
            Self::RosterBehind => "the relay's roster is behind this device's",
            Self::OtherOrigin => {
                "the relay calls itself by a different address (its --relay-id) than the one you connected to"
            }
            Self::Full => "the relay is full",
            Self::OtherDirectory => {
                "a new key directory has replaced the one that this device joined"
            }
            Self::Suspended => "the directory's operator has suspended your account or this device",
            Self::SignInLapsed => "this device's sign-in has lapsed, so its mail waits",
            Self::NotMember => TURNED_AWAY,
            Self::Removed => "the relay says that this device was removed",
            Self::OwnRelayLostTeam => "the relay on this computer has lost the team",
            Self::NoTeamId => "config.json does not name the team",
            Self::Forked(message) | Self::Other(message) => message,
        }
    }

    /// Returns the cause for clients, or `None` if waiting is the only remedy.
    pub(crate) const fn cause(self) -> Option<Cause> {
        Some(match self {
            Self::Connection(error) => return connection_cause(error),
            Self::ClockSkew => Cause::Clock,
            Self::RosterBehind => Cause::Behind,
            Self::OtherOrigin => Cause::OtherRelay,
            Self::OtherDirectory => Cause::OtherDirectory,
            Self::Suspended => Cause::Suspended,
            Self::SignInLapsed => Cause::SignInLapsed,
            Self::NotMember | Self::Removed => Cause::TurnedAway,
            Self::OwnRelayLostTeam => Cause::HostedRelayLostTeam,
            Self::NoTeamId => Cause::NoTeamId,
            Self::Forked(_) => Cause::RosterForked,
            Self::Full | Self::Other(_) => return None,
        })
    }
}

impl From<&'static str> for RelayFailure {
    fn from(message: &'static str) -> Self {
        Self::Other(message)
    }
}

impl From<RelayFailure> for Refusal {
    fn from(failure: RelayFailure) -> Self {
        let refusal = Self::new(Code::RelayUnavailable, failure.message());
        match failure.cause() {
            Some(cause) => refusal.caused_by(cause),
            None => refusal,
        }
    }
}

const fn connection_cause(error: RelayLinkError) -> Option<Cause> {
    Some(match error {
        RelayLinkError::NotAtThisTime => Cause::Clock,
        RelayLinkError::ProxyRefused => Cause::ProxyRefused,
        RelayLinkError::ProxyPassword => Cause::ProxyPassword,
        RelayLinkError::ProxySilent | RelayLinkError::ProxyUnknown => Cause::ProxyUnusable,
        RelayLinkError::UnknownIssuer | RelayLinkError::NoRoots => Cause::CertificateUnknown,
        RelayLinkError::OtherName | RelayLinkError::BadCertificate => Cause::CertificateWrong,
        RelayLinkError::Expired => Cause::CertificateExpired,
        RelayLinkError::CaAsServer => Cause::CertificateIsCa,
        RelayLinkError::OtherKey => Cause::OtherKey,
        RelayLinkError::LargeHello => Cause::TlsHelloDropped,
        RelayLinkError::RendezvousCertificate => Cause::RendezvousCertificate,
        RelayLinkError::RendezvousRefused => Cause::RendezvousRefused,
        RelayLinkError::TunnelFailed => Cause::TunnelFailed,
        RelayLinkError::RendezvousUnresolved
        | RelayLinkError::RendezvousBehindProxy
        | RelayLinkError::RendezvousPortClosed
        | RelayLinkError::RendezvousUnreachable => Cause::RendezvousUnreachable,
        RelayLinkError::HostSilent => Cause::HostSilent,
        _ => return None,
    })
}

/// Describes an error frame that has a meaning of its own in a key directory.
pub(super) fn from_directory_error(code: Code, is_hello: bool) -> Option<RelayFailure> {
    match code {
        Code::InvalidRequest if is_hello => Some(RelayFailure::OtherDirectory),
        Code::Forbidden => Some(RelayFailure::Suspended),
        Code::AdmissionRequired => Some(RelayFailure::SignInLapsed),
        _ => None,
    }
}

/// Describes why a link ended.
pub(super) fn of_close(code: Option<CloseCode>, why: RelayLinkError) -> RelayFailure {
    match code {
        Some(CloseCode::AuthFailed) => "the relay refused this device".into(),
        Some(CloseCode::Removed) => RelayFailure::Removed,
        Some(CloseCode::Replaced) => "another process connected with this device's identity".into(),
        Some(CloseCode::Full) => RelayFailure::Full,
        Some(CloseCode::TooLarge) => "the relay refused a frame as too large".into(),
        Some(CloseCode::Protocol) => "the relay reported a protocol error".into(),
        Some(CloseCode::Stopping) => "the relay stopped".into(),
        None => RelayFailure::Connection(why),
    }
}

/// Describes why a hello was refused.
pub(crate) fn from_refused_hello(code: Code) -> RelayFailure {
    match code {
        Code::NotMember => RelayFailure::NotMember,
        Code::Expired => RelayFailure::ClockSkew,
        Code::BadSignature => "the relay rejected this device's signature".into(),
        Code::RateLimited => RelayFailure::Full,
        _ => "the relay refused this device".into(),
    }
}

/// Describes an error frame after the welcome.
pub(super) fn from_error_frame(code: Code) -> RelayFailure {
    match code {
        Code::RateLimited => "the relay is rate-limiting this device".into(),
        Code::Internal => "the relay had an internal error".into(),
        _ => "the relay refused a frame".into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_persistent_connection_fault_maps_to_a_cause() {
        use RelayLinkError as Fault;
        for (fault, cause) in [
            (Fault::NotAtThisTime, Some(Cause::Clock)),
            (Fault::ProxyRefused, Some(Cause::ProxyRefused)),
            (Fault::ProxyPassword, Some(Cause::ProxyPassword)),
            (Fault::ProxySilent, Some(Cause::ProxyUnusable)),
            (Fault::ProxyUnknown, Some(Cause::ProxyUnusable)),
            (Fault::UnknownIssuer, Some(Cause::CertificateUnknown)),
            (Fault::NoRoots, Some(Cause::CertificateUnknown)),
            (Fault::OtherName, Some(Cause::CertificateWrong)),
            (Fault::BadCertificate, Some(Cause::CertificateWrong)),
            (Fault::Expired, Some(Cause::CertificateExpired)),
            (Fault::CaAsServer, Some(Cause::CertificateIsCa)),
            (Fault::LargeHello, Some(Cause::TlsHelloDropped)),
            (Fault::Refused, None),
            (Fault::Silent, None),
            (Fault::Tls, None),
        ] {
            assert_eq!(RelayFailure::Connection(fault).cause(), cause, "{fault:?}");
        }
        assert_eq!(from_refused_hello(Code::Expired).cause(), Some(Cause::Clock));
        assert_eq!(RelayFailure::OtherOrigin.cause(), Some(Cause::OtherRelay));
        assert_eq!(RelayFailure::RosterBehind.cause(), Some(Cause::Behind));
        assert_eq!(RelayFailure::from(TURNED_AWAY).cause(), None);
    }
}
