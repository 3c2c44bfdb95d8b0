//! Registers this process with the daemon, and then becomes the worker's command.
//! Spec: §11 "Workers"
//!
//! The command never runs before the daemon has stored its process, so a keeper that dies at any
//! moment leaves nothing that the daemon cannot find.

use std::ffi::{OsStr, OsString};
use std::io::{self, Write as _};
use std::os::fd::AsFd as _;
use std::process::{Command, ExitCode, Stdio};

use messaging_ipc::call::WorkerStart;
use messaging_ipc::params::worker::Start;
use messaging_runtime::group;

use super::{Daemon, keeper};

/// The variable that carries the daemon's place and the keeper's secret. The command does not get it.
pub(super) const VARIABLE: &str = "MESSAGING_WORKER_GATE";
/// A shell's exit status for a command that cannot be run.
pub(super) const NOT_RUN: u8 = 126;

/// Runs the gate, and returns only if the command could not be started.
pub(super) fn run(program: &OsStr, args: &[OsString]) -> ExitCode {
    let error = match register() {
        Ok(()) => {
            let mut command = Command::new(program);
            group::replace_with(command.args(args).env_remove(VARIABLE).stdin(Stdio::null()))
        }
        Err(error) => error,
    };
    let _ = writeln!(io::stderr(), "cannot run {}: {error}", program.display());
    NOT_RUN.into()
}

/// Calls `worker.start`, and passes the answer to the keeper through the pipe that is standard input.
fn register() -> io::Result<()> {
    let text = std::env::var(VARIABLE).map_err(io::Error::other)?;
    let (daemon, start): (Daemon, Start) = serde_json::from_str(&text)?;
    let started =
        keeper::call_until_answered::<WorkerStart>(&daemon, &start, keeper::START_PATIENCE);
    let started = started.map_err(|error| io::Error::other(error.message()))?;
    let mut pipe = std::fs::File::from(io::stdin().as_fd().try_clone_to_owned()?);
    // This fails if the keeper is gone, and the command then does not run.
    pipe.write_all(&serde_json::to_vec(&started.worker)?)
}
