//! Explains a send that failed after the daemon may have accepted it.
//! Spec: §11

use messaging_core::code::Code;
use messaging_ipc::error::Reason;

use crate::error::CliError;

/// The hint for checking whether mail was sent.
pub(crate) const CHECK_SENT: &str = "look for it with `messaging sent`";

/// Rewrites a send failure if the daemon may have completed the call. The suggested next step is to
/// retry with the same idempotency `key`. Without a key, it is to follow the `check` hint before
/// retrying.
pub(crate) fn explain_unknown_outcome(fault: CliError, key: Option<&str>, check: &str) -> CliError {
    let first_step = match fault.code {
        Code::DaemonUnavailable => "run `messaging daemon start`",
        _ if fault.reason() == Some(Reason::DiskFull) => "free some disk space",
        Code::Internal => "run `messaging doctor`",
        _ => return fault,
    };
    let remedy = match key {
        Some(key) => {
            format!(
                "{first_step}, then repeat the command with --key {key}; nothing is sent twice."
            )
        }
        None => format!("{first_step}, then {check} before you repeat the command."),
    };
    let message = format!("outcome unknown ({}): the message may have been sent", fault.message);
    CliError { message: message.into(), ..fault }.with_remedy(remedy)
}
