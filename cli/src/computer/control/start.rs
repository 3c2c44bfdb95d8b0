//! Starts a daemon if none is running.
//! Spec: §8.2 "Hello", §11

use std::borrow::Cow;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use messaging_client::{ClientError, Place, Socket, hello};
use messaging_core::code::Code;
use messaging_core::peer_text::one_line;
use messaging_runtime::files::IoResultExt as _;
use messaging_runtime::program::{in_background, named};
use tokio::io::AsyncReadExt as _;
use tokio::process::{Child, Command};
use tokio::time::{Instant, sleep};

use crate::context::CliContext;
use crate::error::CliError;

/// The polling interval while a daemon starts.
const POLL: Duration = Duration::from_millis(25);
/// The retry interval while another daemon owns the home.
const OWNED_POLL: Duration = Duration::from_millis(100);
/// The exit status of a daemon whose home another daemon owns (§8.1).
const OWNED: i32 = 69;
/// The maximum output read from a repair, in bytes.
const REPAIR_OUTPUT_BYTES: u64 = 65_536;
/// The maximum error output read from a failed start, in bytes.
const WORDS: u64 = 8_192;

/// The result of starting the daemon.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DaemonStartOutcome {
    /// The daemon's process id.
    pub(crate) pid: u32,
    /// False if a daemon was already running.
    pub(crate) started: bool,
}

/// Starts this executable as the home's daemon, unless one is running, and waits for its hello.
///
/// Errors: `daemon_mismatch` for a daemon of another version that may not be restarted; the daemon's
/// own error if it fails to start.
pub(crate) async fn start(
    context: &CliContext,
    wait: Duration,
) -> Result<DaemonStartOutcome, CliError> {
    Box::pin(super::restart_if_older(context)).await?;
    start_if_stopped(context, wait).await
}

/// Does the same as [`start`], but leaves any running daemon alone.
pub(super) async fn start_if_stopped(
    context: &CliContext,
    wait: Duration,
) -> Result<DaemonStartOutcome, CliError> {
    let socket_location = own_socket_location(context)?;
    let home = context.home()?;
    if let Some(pid) = running_pid(&socket_location).await? {
        return Ok(DaemonStartOutcome { pid, started: false });
    }
    let deadline = Instant::now() + wait;
    let mut child = spawn(&home)?;
    // The last attempt gets extra time to exit, so that its error is reported.
    let mut extended_deadline = deadline;
    loop {
        let exit_status = child.try_wait().ok().flatten();
        if let Some(pid) = running_pid(&socket_location).await? {
            return Ok(DaemonStartOutcome { pid, started: child.id() == Some(pid) });
        }
        let is_past_deadline = Instant::now() >= deadline;
        match exit_status {
            // Another daemon owns the home. Either it has just started and will respond, or it is
            // stopping and will release the home.
            Some(status) if status.code() == Some(OWNED) && !is_past_deadline => {
                sleep(OWNED_POLL).await;
                if running_pid(&socket_location).await?.is_none() {
                    child = spawn(&home)?;
                    extended_deadline = deadline + Duration::from_secs(2);
                }
            }
            Some(status) => return Err(start_error(&mut child, status.code()).await),
            None if Instant::now() >= extended_deadline => {
                return Err(CliError::new(
                    Code::DaemonUnavailable,
                    format!("the daemon did not answer within {} s", wait.as_secs()),
                )
                .with_remedy("run `messaging daemon logs`, or wait longer with --wait."));
            }
            None => sleep(POLL).await,
        }
    }
}

/// Whether a daemon of any version answers in the home.
///
/// Errors: the daemon is not this user's to start, or its socket cannot be used.
pub(crate) async fn is_running(context: &CliContext) -> Result<bool, CliError> {
    match hello(&own_socket_location(context)?, Socket::Admin).await {
        Ok(_) => Ok(true),
        Err(ClientError::Unavailable(_)) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// Returns the socket location for a daemon that this user starts.
pub(super) fn own_socket_location(context: &CliContext) -> Result<Place, CliError> {
    crate::teams::require_team(context)?;
    if context.globals.run.is_some()
        || (context.globals.home.is_none() && context.environment.run.is_some())
    {
        return Err(CliError::usage(
            "a daemon with a separate socket folder must be started by its host",
            "use --home instead.",
        ));
    }
    context.socket_location()
}

/// Runs this executable as `messagingd` with maintenance `flags`, while the daemon is stopped. Returns its output, one JSON line.
///
/// Errors: `invalid_state` if a daemon is running; any error that `messagingd` reports.
pub(crate) async fn run_offline_maintenance(
    context: &CliContext,
    flags: &[String],
) -> Result<Vec<u8>, CliError> {
    let home = context.home()?;
    match hello(&context.socket_location()?, Socket::Admin).await {
        Err(ClientError::Unavailable(_)) => {}
        Err(error @ ClientError::Untrusted(_)) => return Err(error.into()),
        _ => {
            return Err(CliError::new(
                Code::InvalidState,
                "the daemon is running and has the database open",
            )
            .with_remedy("run `messaging daemon stop` first."));
        }
    }
    run_daemon_program(&home, flags).await
}

/// Runs this executable as `messagingd` with `flags` that make it exit. Returns its output.
///
/// Errors: any error that `messagingd` reports.
pub(super) async fn run_daemon_program(home: &Path, flags: &[String]) -> Result<Vec<u8>, CliError> {
    let mut command = daemon_command(home)?;
    command.args(flags).stdout(Stdio::piped());
    let mut child = spawn_command(command)?;
    let mut output_bytes = Vec::new();
    if let Some(stdout) = child.stdout.take() {
        // Ignore read errors, and use the output received so far.
        let _ = stdout.take(REPAIR_OUTPUT_BYTES).read_to_end(&mut output_bytes).await;
    }
    match child.wait().await {
        Ok(status) if status.success() => Ok(output_bytes),
        ended => {
            let status = ended.ok().and_then(|status| status.code());
            Err(start_error(&mut child, status).await)
        }
    }
}

/// Starts this executable as a home's daemon.
fn spawn(home: &Path) -> Result<Child, CliError> {
    spawn_command(daemon_command(home)?)
}

fn spawn_command(command: std::process::Command) -> Result<Child, CliError> {
    let mut command = Command::from(command);
    let child = command.spawn().with_path("run", command.as_std().get_program());
    child.map_err(|error| CliError::from(error).with_remedy("start messagingd yourself."))
}

/// Builds the command that runs this executable as a home's daemon.
fn daemon_command(home: &Path) -> Result<std::process::Command, CliError> {
    let program = std::env::current_exe().map_err(|error| {
        CliError::local_failure(
            format!("cannot find the path of this program: {error}"),
            "start messagingd yourself.",
        )
    })?;
    let mut command = named(&program, "messagingd");
    // An agent may start the daemon, but the daemon's children must not be identified as that
    // agent.
    for name in messaging_harness::caller::agent_marker_variables() {
        command.env_remove(name);
    }
    in_background(&mut command)
        .arg("--home")
        .arg(home)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::piped());
    Ok(command)
}

/// Returns the pid of the running daemon, if any. Fails if it is another version.
async fn running_pid(place: &Place) -> Result<Option<u32>, CliError> {
    match hello(place, Socket::Admin).await {
        Ok(hello) => {
            let hello = hello.admit().map_err(ClientError::Mismatch)?;
            Ok(Some(hello.pid))
        }
        Err(ClientError::Unavailable(_)) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// Builds the error from the daemon's stderr (`<code>: <message>` and `Next: <step>`), or else from
/// its exit status.
async fn start_error(child: &mut Child, status: Option<i32>) -> CliError {
    let mut words = Vec::new();
    if let Some(stderr) = child.stderr.take() {
        // Ignore read errors, and use the output received so far.
        let _ = stderr.take(WORDS).read_to_end(&mut words).await;
    }
    let stderr_text = String::from_utf8_lossy(&words);
    parse_daemon_error(&stderr_text).unwrap_or_else(|| {
        let exit_description =
            status.map_or_else(|| "was killed".to_owned(), |s| format!("exited with status {s}"));
        CliError::new(
            Code::DaemonUnavailable,
            format!("the daemon {exit_description} during startup"),
        )
        .with_remedy("run `messaging daemon logs`.")
    })
}

fn parse_daemon_error(words: &str) -> Option<CliError> {
    let (code, message) = words.lines().find_map(|line| {
        let (code, message) = line.split_once(": ")?;
        Some((Code::parse(code)?, message))
    })?;
    let remedy = words.lines().find_map(|line| line.strip_prefix("Next: "));
    let fault = CliError::new(code, one_line(message, 400));
    Some(match remedy {
        Some(remedy) => fault.with_remedy(Cow::Owned(one_line(remedy, 400))),
        None => fault,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn daemon_startup_error_keeps_its_code_message_and_remedy() {
        let fault =
            parse_daemon_error("noise\nforbidden: the home is open\nNext: run chmod.\n").unwrap();
        assert_eq!(
            (fault.code, &*fault.message, &*fault.remedy),
            (Code::Forbidden, "the home is open", "run chmod.")
        );
        assert_eq!(parse_daemon_error("thread panicked at x: y"), None);
        assert_eq!(parse_daemon_error(""), None);
    }
}
