//! The suggested next step for each error code.
//! Spec: §13

use messaging_actions::team_repair::describe_repair;
use messaging_core::code::Code;
use messaging_daemon_engine::RelayLinkError;
use messaging_ipc::methods::Method;
use messaging_ipc::shapes::Cause;
use messaging_ipc::shapes::TeamRepair;

/// Returns the next step after a failure, as a sentence without `Next: `.
pub(crate) const fn for_code(code: Code) -> &'static str {
    match code {
        Code::InvalidRequest => "fix the input and try again; --help lists the valid values.",
        Code::NotMember => {
            "check `messaging team list`, or `messaging device list` in a directory."
        }
        Code::BadSignature => "run `messaging doctor`.",
        Code::UnknownSession | Code::NoRecipients | Code::UnknownAddress => {
            "check `messaging contact list`."
        }
        Code::AmbiguousAddress => "add the device's label to the address, as in AGENT@LABEL.",
        Code::Refused => "contact the person another way.",
        Code::Declined => "do not resend; continue without it, or tell your person.",
        Code::RequestRequired => "run `messaging contact request EMAIL`.",
        Code::RateLimited => "wait for the time shown, then try again.",
        Code::LoopGuard => {
            "stop writing to that agent, and tell the person. Go on after their answer, and a pause of ten minutes."
        }
        Code::TooLarge => "shorten or split the message.",
        Code::SecretRefused => {
            "remove the credential and send the rest; never send it in another form."
        }
        Code::Expired => "start again; the request expired.",
        Code::Duplicate => "nothing to do; the message was already received.",
        Code::RelayUnavailable | Code::InvalidState => "check `messaging status`.",
        Code::NotFound => "check the id or name.",
        Code::Forbidden => {
            "the person can see what is allowed with `messaging grant list` and `messaging teams`."
        }
        Code::GuardedTurn => "reply only to the person who started this turn.",
        Code::RosterConflict => "run the command again.",
        Code::InviteInvalid => "ask the admin for a new invite.",
        Code::NoIdentity => "run `messaging init`; for a key directory, run `messaging login`.",
        Code::BindingInvalid => "sign in again with the account this device belongs to.",
        Code::JellyUnavailable | Code::DirectoryUnavailable => "try again in a few minutes.",
        Code::LogConflict => "try again in ten seconds.",
        Code::DeviceLimit => "run `messaging device list`, and remove a device.",
        Code::AdmissionRequired | Code::AdmissionInvalid => "run `messaging login`.",
        Code::DirectoryInconsistent => {
            "run `messaging doctor`, and contact the directory's operator."
        }
        Code::UnknownDevice => "run `messaging device status`.",
        Code::LoginUnsupported => "use `messaging link` with another device.",
        Code::LoginDenied => "run `messaging login` again.",
        Code::GrantRequired => "do this in the host application.",
        Code::GrantInvalid => "allow it again in the host.",
        Code::TicketRequired => "start this from the host.",
        Code::TicketInvalid => "start this from the host again.",
        Code::DaemonUnavailable => "run `messaging daemon start`.",
        Code::DaemonMismatch => {
            "run `messaging daemon restart`. That downgrades a newer daemon, so use the newer program if you have one."
        }
        Code::Internal => "run `messaging daemon logs`.",
    }
}

/// Returns the next step after a sent message was rejected.
pub(crate) const fn for_rejected_message(code: Code) -> &'static str {
    match code {
        Code::RateLimited => messaging_ipc::error::RETRY_REJECTED,
        Code::RequestRequired => {
            "ask them to run `messaging grant set YOUR-ADDRESS --ask request`. If they are no contact yet, run `messaging contact request EMAIL`."
        }
        Code::BadSignature => messaging_ipc::error::RETRY_UNDECRYPTED,
        _ => for_code(code),
    }
}

/// Returns the next step for a method's failure, where the default of its code would not help.
pub(crate) const fn for_method(method: Method, code: Code) -> Option<&'static str> {
    match code {
        Code::NotFound => not_found_remedy(method),
        Code::TooLarge => full_list_remedy(method),
        _ => None,
    }
}

/// Returns the command that makes room in a list that has reached its limit.
const fn full_list_remedy(method: Method) -> Option<&'static str> {
    Some(match method {
        Method::ShareSet => "remove one with `messaging share remove NAME`.",
        Method::ApproverSet => "remove one with `messaging device approver remove DEVICE`.",
        Method::HistorySet => "remove one with `messaging device history remove DEVICE`.",
        Method::WebPair => "remove one with `messaging web remove NAME`.",
        Method::ScopeAllow => "remove one with `messaging workers allow --remove`.",
        _ => return None,
    })
}

/// Returns the next step after a method found no such name or id: the command that lists the valid
/// ones.
const fn not_found_remedy(method: Method) -> Option<&'static str> {
    Some(match method {
        Method::PeopleGet | Method::CardGet => "search with `messaging people search`.",
        Method::GrantSet
        | Method::GrantSetPreview
        | Method::GrantList
        | Method::PersonSend
        | Method::ConvRead
        | Method::ConvMarkRead
        | Method::Search
        | Method::ChannelCreate
        | Method::ChannelInvite
        | Method::ChannelRemove
        | Method::ChannelLeave => {
            "find people with `messaging people search`, and your channels with `messaging channel list`."
        }
        Method::RequestAnswer | Method::RequestAnswerPreview => "check `messaging request list`.",
        Method::TaskGet | Method::TaskCancel | Method::TaskUpdate => "check `messaging task list`.",
        Method::AgentsTask | Method::AgentsCancelTask => "check `messaging task list --all`.",
        Method::AgentsRead | Method::AgentsMessage | Method::AgentsDescribe => {
            "check `messaging agents`."
        }
        Method::DeviceRemove | Method::DeviceRemovePreview | Method::DeviceLogin => {
            "check `messaging device list`."
        }
        Method::IdentityReplace | Method::IdentityReplacePreview => "run `messaging doctor`.",
        Method::ItemRead | Method::InboxGet | Method::InboxAck => {
            "check `messaging inbox --all` and `messaging sent`."
        }
        _ => return None,
    })
}

/// Returns the code, the description and the next step for a failure to reach the relay.
pub(crate) const fn explain_relay_failure(
    cause: Cause,
) -> (&'static str, &'static str, &'static str) {
    match cause {
        Cause::Clock => (
            "clock_skew",
            "this device's clock differs too much from the relay's",
            "set this device's date and time, for example with `timedatectl set-ntp true`.",
        ),
        Cause::TlsHelloDropped => (
            "tls_hello_dropped",
            RelayLinkError::LargeHello.as_str(),
            "ask the network's administrator to let large TLS handshakes pass. To use classical TLS instead, run `messaging config set tls.postQuantum false` and `messaging daemon restart`, and try again.",
        ),
        Cause::ProxyRefused => (
            "proxy_refused",
            "the proxy refused the connection",
            "allow the relay in the proxy, or add the relay to NO_PROXY, then run `messaging init`; if that changes nothing, run `messaging daemon restart`.",
        ),
        Cause::ProxyPassword => (
            "proxy_password",
            "the proxy requires a valid user name and password",
            "put them in HTTPS_PROXY (http://user:password@host:port), then run `messaging init`; if that changes nothing, run `messaging daemon restart`.",
        ),
        Cause::ProxyUnusable => (
            "proxy_unusable",
            "the proxy is not responding, or its address is invalid",
            "set HTTPS_PROXY to the http://host:port of a running proxy, or unset it, then run `messaging init`; if that changes nothing, run `messaging daemon restart`.",
        ),
        Cause::CertificateUnknown => (
            "certificate_unknown",
            "the relay's certificate has an unknown issuer",
            "for a self-signed relay, give its pin with `messaging team relay URL --key PIN`. Otherwise add the issuer's certificate to the system's trusted certificates, or name its file in SSL_CERT_FILE, then run `messaging init`; if that changes nothing, run `messaging daemon restart`.",
        ),
        Cause::CertificateWrong => (
            "certificate_wrong",
            "the relay's certificate is for another host name, or is invalid",
            "use the host name that is in the certificate, or ask the relay's operator for a certificate with this name in subjectAltName. If nothing was changed, do not trust this network.",
        ),
        Cause::CertificateExpired => (
            "certificate_expired",
            "the relay's certificate has expired",
            "check this device's date; if it is right, ask the relay's operator to renew the certificate.",
        ),
        Cause::CertificateIsCa => (
            "certificate_is_ca",
            "the relay uses a CA certificate as its server certificate",
            "ask the relay's operator for a certificate with CA:FALSE (for `openssl req -x509`, add `-addext basicConstraints=critical,CA:FALSE`).",
        ),
        Cause::OtherKey => (
            "relay_key_mismatch",
            "the server at the relay's address has another key than the pinned one",
            "ask the relay's host for its address and key over a channel that you trust, then run `messaging team relay URL --key PIN`. If nothing was changed, do not trust this network.",
        ),
        Cause::RendezvousUnreachable => (
            "rendezvous_unreachable",
            "the team's rendezvous server cannot be reached",
            "check this device's internet connection, and that it can open the server's address.",
        ),
        Cause::RendezvousCertificate => (
            "rendezvous_certificate",
            "the certificate of the team's rendezvous server is not accepted",
            RENDEZVOUS_CERTIFICATE,
        ),
        Cause::RendezvousRefused => (
            "rendezvous_refused",
            "the team's rendezvous server refuses this device",
            "if it needs an access token, ask for a new invitation and paste it into `messaging join -`.",
        ),
        Cause::TunnelFailed => (
            "tunnel_failed",
            "the process that connects to the relay's host has failed",
            "run `messaging daemon restart`, and check that security software lets `messaging` start and open sockets. The daemon's log has the cause.",
        ),
        Cause::RosterForked => (
            "roster_forked",
            "the relay has another history of the team than this device",
            describe_repair(TeamRepair::JoinAgain),
        ),
        Cause::HostedRelayLostTeam => {
            ("relay_database_lost", "the relay on this computer has lost the team", REBUILD_RELAY)
        }
        Cause::HostSilent => (
            "host_silent",
            "the computer that hosts the team's relay does not answer",
            "wait until that computer is awake and online. If it is, ask its owner to run `messaging doctor`.",
        ),
        Cause::OtherDirectory => (
            "directory_replaced",
            "a new key directory has replaced the one that this messaging folder joined",
            "ask its operator for the new fingerprint, then run `messaging login --rejoin`, which archives your history.",
        ),
        Cause::Suspended => (
            "suspended",
            "the directory's operator has suspended your account or this device",
            "ask the directory's operator. Your messages wait for up to 7 days.",
        ),
        Cause::SignInLapsed => (
            "sign_in_lapsed",
            "this device's sign-in has lapsed, so its mail waits",
            "run `messaging login`.",
        ),
        Cause::OtherRelay => (
            "relay_mismatch",
            "the relay calls itself by a different address than the one you connected to",
            "connect to the address that `messaging-relay check-config` shows as relay-id, or have the relay's operator set --relay-id to the address that you use.",
        ),
        Cause::TurnedAway => (
            "turned_away",
            "the relay does not know this device; an admin probably removed it, or the relay lost its database",
            "ask an admin. If the relay has lost its database, they restore the team with `messaging team relay`, or with `messaging doctor --fix` on the computer that hosts it. If the device was removed, run `messaging team leave`, which archives the team, and join again with a new invite.",
        ),
        Cause::NoTeamId => (
            "no_team_id",
            "this messaging folder has lost its database, and config.json does not name the team to recover",
            "run `messaging config set teamId -- ID` with the id that a teammate's `messaging status --verbose` shows, then `messaging daemon restart`.",
        ),
        Cause::Behind => (
            "relay_behind",
            "the relay is missing roster entries; mail is queued until the team's members restore them",
            "wait a minute; if this continues, ask the relay's operator to update it or to restore the team.",
        ),
    }
}

pub(crate) const REBUILD_RELAY: &str =
    "run `messaging doctor --fix`, which sets its database aside and rebuilds it.";

pub(crate) const RENDEZVOUS_CERTIFICATE: &str = "check the server's name and this computer's clock. For a company's own authority, set SSL_CERT_FILE, and run `messaging init`.";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn not_found_remedy_names_the_matching_list_command() {
        for method in Method::ALL {
            let Some(remedy) = not_found_remedy(*method) else { continue };
            assert!(remedy.ends_with('.') && remedy.contains("`messaging "), "{remedy}");
        }
        assert_eq!(not_found_remedy(Method::TaskGet), Some("check `messaging task list`."));
        assert_eq!(not_found_remedy(Method::DaemonStatus), None);
    }

    #[test]
    fn every_remedy_is_a_sentence() {
        for code in Code::ALL {
            let remedy = for_code(*code);
            assert!(remedy.ends_with('.') && remedy.starts_with(|c: char| c.is_ascii_lowercase()));
        }
    }
}
