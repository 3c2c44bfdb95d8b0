//! Stops the running daemon, and never another process.
//! Spec: §8.1

use std::path::Path;
use std::time::Duration;

use messaging_client::{Client, ClientError, Place, Socket, hello};
use messaging_core::code::Code;
use messaging_ipc::call;
use messaging_ipc::hello::{Hello, Mismatch};
use messaging_ipc::methods::Method;
use messaging_ipc::params::Nothing;
use messaging_runtime::process::{inspect_and_kill_commands, terminate};
use tokio::time::{Instant, sleep};

use super::lock::{is_alive, locked_pid};
use crate::context::CliContext;
use crate::error::CliError;

/// The timeout for the daemon's response to a stop request.
const ANSWER: Duration = Duration::from_secs(10);
/// The interval for checking whether the process has exited.
const POLL: Duration = Duration::from_millis(20);

/// The result of stopping the daemon.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DaemonStopOutcome {
    /// No daemon was running.
    NotRunning,
    /// The process with this pid has exited.
    Ended(u32),
}

/// Stops the daemon of the home and waits until its process is gone.
///
/// A daemon of this version gets a stop request. A daemon of another version, or one that does not
/// respond, gets SIGTERM, but only while the lock file contains the pid from the daemon's hello. A
/// pid that is known only from a file is never signalled.
///
/// Errors: `forbidden` in an agent's shell.
pub(crate) async fn stop(context: &CliContext) -> Result<DaemonStopOutcome, CliError> {
    let socket_location = context.socket_location()?;
    crate::invocation::access::check_call_access(context, Method::DaemonStop)?;
    let initial_locked_pid = locked_pid(socket_location.folder());
    let daemon_hello = match hello(&socket_location, Socket::Admin).await {
        Ok(found) => found,
        Err(ClientError::Unavailable(_)) => return Ok(DaemonStopOutcome::NotRunning),
        Err(ClientError::Silent | ClientError::Mismatch(Mismatch::NotAHello)) => {
            return Err(unresponsive_error(initial_locked_pid));
        }
        Err(error) => return Err(error.into()),
    };
    let pid = daemon_hello.pid;
    if daemon_hello.clone().admit().is_ok() {
        match request_shutdown(&socket_location, &daemon_hello).await {
            Ok(()) => {}
            Err(error) => {
                terminate_unanswered(socket_location.folder(), pid, initial_locked_pid, error)?
            }
        }
    } else {
        terminate_other_release(socket_location.folder(), pid)?;
    }
    context
        .with_progress(
            "waiting for the daemon to exit",
            wait_for_exit(context, socket_location.folder(), pid, initial_locked_pid),
        )
        .await
}

/// Returns the error for a peer that accepted the connection but sent no hello: a hung or suspended
/// daemon, or another program. The lock file alone does not justify a signal, so the person must
/// check first.
fn unresponsive_error(locked: Option<u32>) -> CliError {
    let fault = CliError::from(ClientError::Mismatch(Mismatch::NotAHello));
    match locked.filter(|pid| is_alive(*pid)).map(inspect_and_kill_commands) {
        Some([inspect, kill]) => fault.with_remedy(format!(
            "inspect the process with `{inspect}`; if it is the daemon, run `{kill}`, then \
             `messaging daemon start`."
        )),
        None => {
            fault.with_remedy("find the program that has messaging's admin.sock open, and stop it.")
        }
    }
}

async fn request_shutdown(socket_location: &Place, found: &Hello) -> Result<(), ClientError> {
    let (client, _) = Client::connect(socket_location, Socket::Admin).await?;
    let client = client.with_timeout(ANSWER);
    if client.hello().pid != found.pid {
        // Another daemon replaced it between the two connections, and must not be stopped.
        return Ok(());
    }
    client.call::<call::DaemonStop>(&Nothing {}).await.map(|_| ())
}

fn terminate_other_release(run: &Path, pid: u32) -> Result<(), CliError> {
    // Read the lock just before signalling, because a freed pid may have been reused.
    if locked_pid(run) != Some(pid) {
        return Err(CliError::new(
            Code::DaemonMismatch,
            format!(
                "the daemon is another version, and its lock file does not contain its process id \
                 {pid}"
            ),
        )
        .with_remedy("stop that process yourself, after making sure that it is the daemon."));
    }
    send_terminate_signal(pid)
}

fn terminate_unanswered(
    run: &Path,
    pid: u32,
    at_start: Option<u32>,
    error: ClientError,
) -> Result<(), CliError> {
    if matches!(error, ClientError::Refused(_)) {
        // The daemon responded and refused to stop.
        return Err(error.into());
    }
    match locked_pid(run) {
        // The daemon removes its lock file last, so it must have stopped during the request.
        None if at_start.is_some() || !is_alive(pid) => Ok(()),
        now if at_start.is_none_or(|named| named == pid)
            && now.is_none_or(|named| named == pid) =>
        {
            send_terminate_signal(pid)
        }
        _ => Err(CliError::new(
            Code::DaemonUnavailable,
            "the daemon is not responding, and its lock file names another process",
        )
        .with_remedy("run `messaging daemon status`.")),
    }
}

fn send_terminate_signal(pid: u32) -> Result<(), CliError> {
    terminate(pid).map_err(|error| match error.kind() {
        std::io::ErrorKind::InvalidInput => {
            CliError::new(Code::DaemonMismatch, "the daemon did not report a process id")
        }
        std::io::ErrorKind::PermissionDenied => {
            CliError::new(Code::Forbidden, "the daemon belongs to another user")
        }
        _ => CliError::new(Code::Forbidden, format!("cannot stop process {pid}: {error}"))
            .with_remedy("stop the process yourself."),
    })
}

/// Waits until the process exits, or the lock file names a new daemon.
async fn wait_for_exit(
    context: &CliContext,
    run: &Path,
    pid: u32,
    at_start: Option<u32>,
) -> Result<DaemonStopOutcome, CliError> {
    let deadline = Instant::now() + context.timeout();
    loop {
        let has_new_lock_holder =
            locked_pid(run).is_some_and(|named| named != pid && Some(named) != at_start);
        if has_new_lock_holder || !is_alive(pid) {
            return Ok(DaemonStopOutcome::Ended(pid));
        }
        if Instant::now() >= deadline {
            return Err(CliError::new(Code::DaemonUnavailable, "the daemon is still stopping")
                .with_remedy("wait a moment, then run `messaging daemon status`."));
        }
        sleep(POLL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hung_daemon_error_suggests_kill_only_for_a_live_pid() {
        let own = std::process::id();
        let fault = unresponsive_error(Some(own));
        assert!(
            fault.remedy.contains(&format!("`{}`", inspect_and_kill_commands(own)[1])),
            "{}",
            fault.remedy
        );
        for locked in [None, Some(u32::MAX)] {
            let fault = unresponsive_error(locked);
            assert!(!fault.remedy.contains("kill") && !fault.remedy.contains("restart"));
        }
    }
}
