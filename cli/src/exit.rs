//! Exit statuses, and their mapping from the error codes of §13.
//! Spec: §11

use std::process::ExitCode;

use messaging_core::code::Code;

/// The program's exit status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CliExitCode {
    /// Success. This includes a send that is still waiting for its recipient.
    Done = 0,
    /// A failure without a more specific status.
    Failed = 1,
    /// The command was invalid, or not confirmed.
    Usage = 2,
    /// No daemon of this version responds.
    NoDaemon = 3,
    /// This device is not set up, or not authorized.
    NotAllowed = 4,
    /// A policy refused the action.
    Refused = 5,
    /// The named item does not exist, or is ambiguous.
    NotFound = 6,
    /// A temporary failure: a retry may succeed.
    TryLater = 7,
    /// A wait timed out before the requested stage was reached.
    WaitEnded = 8,
    /// `doctor` found a problem.
    Unwell = 9,
    /// Ctrl-C.
    Interrupted = 130,
}

impl CliExitCode {
    /// Returns the exit status for an error code, from the daemon or from this program.
    pub(crate) const fn of(code: Code) -> Self {
        match code {
            Code::DaemonUnavailable | Code::DaemonMismatch => Self::NoDaemon,
            Code::NoIdentity
            | Code::UnknownDevice
            | Code::NotMember
            | Code::LoginDenied
            | Code::LoginUnsupported
            | Code::GrantRequired
            | Code::GrantInvalid
            | Code::TicketRequired
            | Code::TicketInvalid => Self::NotAllowed,
            Code::Refused
            | Code::Declined
            | Code::RequestRequired
            | Code::Forbidden
            | Code::SecretRefused
            | Code::LoopGuard
            | Code::InviteInvalid
            | Code::AdmissionRequired
            | Code::AdmissionInvalid => Self::Refused,
            Code::NotFound
            | Code::UnknownSession
            | Code::UnknownAddress
            | Code::NoRecipients
            | Code::AmbiguousAddress => Self::NotFound,
            Code::RateLimited
            | Code::RelayUnavailable
            | Code::DirectoryUnavailable
            | Code::JellyUnavailable
            | Code::LogConflict
            | Code::RosterConflict => Self::TryLater,
            Code::InvalidRequest
            | Code::BadSignature
            | Code::TooLarge
            | Code::Expired
            | Code::Duplicate
            | Code::InvalidState
            | Code::GuardedTurn
            | Code::BindingInvalid
            | Code::DeviceLimit
            | Code::DirectoryInconsistent
            | Code::Internal => Self::Failed,
        }
    }
}

impl From<CliExitCode> for ExitCode {
    fn from(exit: CliExitCode) -> Self {
        Self::from(exit as u8)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_error_code_maps_to_its_listed_exit_status() {
        let table = [
            (3, "daemon_unavailable daemon_mismatch"),
            (
                4,
                "no_identity unknown_device not_member login_denied login_unsupported grant_required grant_invalid \
                 ticket_required ticket_invalid",
            ),
            (
                5,
                "refused declined request_required forbidden secret_refused loop_guard invite_invalid \
                 admission_required admission_invalid",
            ),
            (6, "not_found unknown_session unknown_address no_recipients ambiguous_address"),
            (
                7,
                "rate_limited relay_unavailable directory_unavailable jelly_unavailable log_conflict roster_conflict",
            ),
        ];
        for code in Code::ALL {
            let row = table.iter().find(|(_, codes)| codes.split(' ').any(|c| c == code.as_str()));
            assert_eq!(CliExitCode::of(*code) as u8, row.map_or(1, |(exit, _)| *exit), "{code}");
        }
    }
}
