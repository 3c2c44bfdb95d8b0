//! Describes relay failures in fixed texts, never in text from the relay.
//! Spec: §8.1

use messaging_core::code::Code;
use messaging_ipc::error::TURNED_AWAY;
pub use messaging_ipc::latest::Cause;
use messaging_wire::CloseCode;

use crate::turn::input::RelayLinkError;

/// Returns the cause for a `relay.lastError` text, or `None` if waiting is the only remedy.
#[must_use]
pub fn cause_of(words: &str) -> Option<Cause> {
    use RelayLinkError as Fault;
    let of = |fault: Fault| fault.as_str() == words;
    if words == FAR_APART || of(Fault::NotAtThisTime) {
        Some(Cause::Clock)
    } else if of(Fault::ProxyRefused) {
        Some(Cause::ProxyRefused)
    } else if of(Fault::ProxyPassword) {
        Some(Cause::ProxyPassword)
    } else if of(Fault::ProxySilent) || of(Fault::ProxyUnknown) {
        Some(Cause::ProxyUnusable)
    } else if of(Fault::UnknownIssuer) || of(Fault::NoRoots) {
        Some(Cause::CertificateUnknown)
    } else if of(Fault::OtherName) || of(Fault::BadCertificate) {
        Some(Cause::CertificateWrong)
    } else if of(Fault::Expired) {
        Some(Cause::CertificateExpired)
    } else if of(Fault::CaAsServer) {
        Some(Cause::CertificateIsCa)
    } else if of(Fault::OtherKey) {
        Some(Cause::OtherKey)
    } else if words == OTHER_DIRECTORY {
        Some(Cause::OtherDirectory)
    } else if words == SUSPENDED {
        Some(Cause::Suspended)
    } else if words == LAPSED {
        Some(Cause::SignInLapsed)
    } else if words == OTHER_ORIGIN {
        Some(Cause::OtherRelay)
    } else if words == TURNED_AWAY {
        Some(Cause::TurnedAway)
    } else if words == NO_TEAM_ID {
        Some(Cause::NoTeamId)
    } else if words == BEHIND {
        Some(Cause::Behind)
    } else {
        None
    }
}

/// The relay refused the hello's timestamp.
const FAR_APART: &str = "the relay's clock differs too much from this device's";
/// The relay's database was restored from an older backup.
pub(super) const BEHIND: &str = "the relay's roster is behind this device's";
/// The relay claims to be another relay's origin, so it could forward this device's hello to that
/// other relay.
pub(super) const OTHER_ORIGIN: &str =
    "the relay calls itself by a different address (its --relay-id) than the one you connected to";

pub(super) const FULL: &str = "the relay is full";
const OTHER_DIRECTORY: &str = "a new key directory has replaced the one that this home joined";
pub(super) const SUSPENDED: &str =
    "the directory's operator has suspended your account or this device";
const LAPSED: &str = "this device's sign-in has lapsed, so its mail waits";

/// Describes an error frame that has a meaning of its own in a key directory.
pub(super) fn of_directory(code: Code, is_hello: bool) -> Option<&'static str> {
    match code {
        Code::InvalidRequest if is_hello => Some(OTHER_DIRECTORY),
        Code::Forbidden => Some(SUSPENDED),
        Code::AdmissionRequired => Some(LAPSED),
        _ => None,
    }
}

/// Describes why a link ended.
pub(super) fn of_close(code: Option<CloseCode>, why: RelayLinkError) -> &'static str {
    match code {
        Some(CloseCode::AuthFailed) => "the relay refused this device",
        Some(CloseCode::Removed) => "the relay says that this device was removed",
        Some(CloseCode::Replaced) => "another process connected with this device's identity",
        Some(CloseCode::Full) => FULL,
        Some(CloseCode::TooLarge) => "the relay refused a frame as too large",
        Some(CloseCode::Protocol) => "the relay reported a protocol error",
        Some(CloseCode::Stopping) => "the relay stopped",
        None => why.as_str(),
    }
}

/// Describes why a hello was refused.
pub(crate) fn of_hello(code: Code) -> &'static str {
    match code {
        Code::NotMember => TURNED_AWAY,
        Code::Expired => FAR_APART,
        Code::BadSignature => "the relay rejected this device's signature",
        Code::RateLimited => FULL,
        _ => "the relay refused this device",
    }
}

/// Describes an error frame after the welcome.
pub(super) fn of_error(code: Code) -> &'static str {
    match code {
        Code::RateLimited => "the relay is rate-limiting this device",
        Code::Internal => "the relay had an internal error",
        _ => "the relay refused a frame",
    }
}

/// The `relay.lastError` of a home that cannot recover, because its settings predate the stored
/// team id.
pub(crate) const NO_TEAM_ID: &str = "config.json does not name the team";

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
            (Fault::Refused, None),
            (Fault::Silent, None),
            (Fault::Tls, None),
        ] {
            assert_eq!(cause_of(fault.as_str()), cause, "{fault:?}");
        }
        assert_eq!(cause_of(of_hello(Code::Expired)), Some(Cause::Clock));
        assert_eq!(cause_of(OTHER_ORIGIN), Some(Cause::OtherRelay));
        assert_eq!(cause_of(BEHIND), Some(Cause::Behind));
        assert_eq!(cause_of("the proxy"), None);
    }
}
