//! Registers this process with the daemon, and then becomes the worker's command.
//! Spec: §11 "Workers"
//!
//! The command never runs before the daemon has recorded the command's process. So whenever the
//! keeper dies, the daemon can find everything that it left running.

use std::ffi::{OsStr, OsString};
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::process::{ExitCode, Stdio};

use messaging_core::code::Code;
use messaging_ipc::latest::Start;
use messaging_ipc::latest::call::WorkerStart;
use messaging_ipc::shapes::Worker;
use messaging_runtime::program;
use serde::{Deserialize, Serialize};

use super::WorkerError;
use super::daemon::{DaemonLocation, START_TIMEOUT};

/// The environment variable that carries the [`WorkerGateInput`]. It is removed before the command runs.
pub(super) const VARIABLE: &str = "MESSAGING_WORKER_GATE";
/// A shell's exit status for a command that cannot be run.
pub(super) const NOT_RUN: u8 = 126;

/// The gate's input, other than its arguments.
#[derive(Serialize, Deserialize)]
pub(super) struct WorkerGateInput {
    pub(super) daemon: DaemonLocation,
    pub(super) start: Start,
    /// A file for the command's standard input. The gate deletes it.
    pub(super) input: Option<PathBuf>,
    /// Whether the keeper writes to the command's standard input.
    #[serde(default)]
    pub(super) is_piped: bool,
}

/// Runs the gate, and returns only if the command could not be started.
///
/// Standard input is a pipe to the keeper, and the last line written to it is the outcome. When the
/// command starts, the pipe closes, or on Windows gets an empty line. A piped command needs that
/// stream itself, so its outcome is the first line of standard output.
pub(super) fn run(program: &OsStr, args: &[OsString]) -> ExitCode {
    let order = std::env::var(VARIABLE)
        .ok()
        .and_then(|text| serde_json::from_str::<WorkerGateInput>(&text).ok());
    let (Some(order), Ok(keeper)) = (order, program::input_file()) else {
        return NOT_RUN.into();
    };
    let is_piped = order.is_piped;
    let write = |line: &str| match is_piped {
        true => writeln!(io::stdout(), "{line}"),
        false => writeln!(&keeper, "{line}"),
    };
    let tell =
        |outcome: Result<&Worker, &WorkerError>| write(&serde_json::json!(outcome).to_string());
    // If the keeper is gone, the write fails and the command does not run.
    let refused = match register(order)
        .and_then(|(worker, input)| Ok(tell(Ok(&worker)).map(|()| input)?))
    {
        Ok(input) => {
            let mut command = program::command(program);
            command.args(args).env_remove(VARIABLE).stdin(input);
            let error = program::exec_command(&mut command, || drop(write("")));
            let hint =
                if error.kind() == io::ErrorKind::NotFound { "; check its #! line" } else { "" };
            WorkerError::new(
                Code::NotFound,
                format!("cannot run {}: {error}{hint}", program.display()),
            )
        }
        Err(refused) => refused,
    };
    let _ = writeln!(io::stderr(), "{}", refused.message);
    let _ = tell(Err(&refused));
    NOT_RUN.into()
}

/// Calls `worker.start`, and opens the command's input.
fn register(
    WorkerGateInput { daemon, start, input, is_piped }: WorkerGateInput,
) -> Result<(Worker, Stdio), WorkerError> {
    let file = input.as_ref().map(std::fs::File::open).transpose()?;
    // The keeper also deletes the file, if it is still running.
    let _ = input.map(std::fs::remove_file);
    let started = daemon.call_until_answered::<WorkerStart>(&start, START_TIMEOUT)?;
    let otherwise = if is_piped { Stdio::inherit } else { Stdio::null };
    Ok((started.worker, file.map_or_else(otherwise, Stdio::from)))
}
