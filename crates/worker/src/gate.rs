//! Registers this process with the daemon, and then becomes the worker's command.
//! Spec: §11 "Workers"
//!
//! The command never runs before the daemon has recorded the command's process. So whenever the
//! keeper dies, the daemon can find everything that it left running.

use std::ffi::{OsStr, OsString};
use std::io::{self, BufRead as _, Read, Write as _};
use std::path::{Path, PathBuf};
use std::process::{ExitCode, Stdio};

use messaging_core::code::Code;
use messaging_ipc::call::WorkerStart;
use messaging_ipc::methods::worker::Start;
use messaging_ipc::shapes::Worker;
use messaging_runtime::lock::FileLockGuard;
use messaging_runtime::{group, program};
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
    /// For a piped command, an empty file that gets the outcome if the command cannot start.
    #[serde(default)]
    pub(super) failure_file: Option<PathBuf>,
}

/// The started worker, or the reason why its command does not run.
pub(super) type WorkerGateOutcome = Result<Worker, WorkerError>;

/// Runs the gate, and returns only if the command could not be started.
///
/// Standard input is a pipe to the keeper, and the last line written to it is the outcome. When the
/// command starts, the pipe closes, or on Windows gets an empty line. A piped command needs that
/// stream itself, so its outcome is the first line of standard output. A later failure goes to the
/// failure file, which is locked until the command starts.
pub(super) fn run(program: &OsStr, args: &[OsString]) -> ExitCode {
    let order = std::env::var(VARIABLE)
        .ok()
        .and_then(|text| serde_json::from_str::<WorkerGateInput>(&text).ok());
    let (Some(order), Ok(keeper)) = (order, program::input_file()) else {
        return NOT_RUN.into();
    };
    let is_piped = order.is_piped;
    let write = |line: &str| {
        if is_piped { writeln!(io::stdout(), "{line}") } else { writeln!(&keeper, "{line}") }
    };
    let report_outcome =
        |outcome: Result<&Worker, &WorkerError>| write(&serde_json::json!(outcome).to_string());

    // If the keeper is gone, the write fails and the command does not run.
    let registered =
        register(order).and_then(|ready| Ok(report_outcome(Ok(&ready.worker)).map(|()| ready)?));
    let (refused, failure_file) = match registered {
        Ok(RegisteredCommand { input, mut failure_file, .. }) => {
            let mut command = program::command(program);
            command.args(args).env_remove(VARIABLE).stdin(input);
            let error = program::exec_command(&mut command, || {
                failure_file = None;
                let _ = write("");
            });
            let hint =
                if error.kind() == io::ErrorKind::NotFound { "; check its #! line" } else { "" };
            let message = format!("cannot run {}: {error}{hint}", program.display());
            (WorkerError::new(Code::NotFound, message), failure_file)
        }
        Err(refused) => (refused, None),
    };

    let _ = writeln!(io::stderr(), "{}", refused.message);
    match failure_file {
        Some(mut locked) => {
            drop(serde_json::to_writer(locked.file(), &WorkerGateOutcome::Err(refused)))
        }
        None => drop(report_outcome(Err(&refused))),
    }
    NOT_RUN.into()
}

/// Reads the outcome from the pipe that is the gate's standard input. A killed gate has none.
pub(super) fn read_outcome(pipe: impl Read) -> Option<WorkerGateOutcome> {
    let lines = io::BufReader::new(pipe).lines().map_while(Result::ok);
    serde_json::from_str(&lines.take_while(|line| !line.is_empty()).last()?).ok()
}

/// Reads the outcome of a piped command from its standard output and its failure file.
pub(super) fn read_piped_outcome(
    output: impl Read,
    failure_file: &Path,
) -> Option<WorkerGateOutcome> {
    // Without a larger buffer, this takes none of the agent's output.
    let line = io::BufReader::with_capacity(1, output).lines().next()?.ok()?;

    group::wait_until(START_TIMEOUT, || FileLockGuard::open(failure_file).is_ok());
    let failure = std::fs::read_to_string(failure_file).ok().filter(|text| !text.is_empty());
    serde_json::from_str(&failure.unwrap_or(line)).ok()
}

/// A command that the daemon has recorded, with its open files.
struct RegisteredCommand {
    worker: Worker,
    input: Stdio,
    failure_file: Option<FileLockGuard>,
}

/// Opens the command's files, and calls `worker.start`.
fn register(
    WorkerGateInput { daemon, start, input, is_piped, failure_file }: WorkerGateInput,
) -> Result<RegisteredCommand, WorkerError> {
    let file = input.as_ref().map(std::fs::File::open).transpose()?;
    // The keeper also deletes the file, if it is still running.
    let _ = input.map(std::fs::remove_file);
    let failure_file =
        failure_file.as_deref().map(FileLockGuard::open).transpose().map_err(io::Error::from)?;

    let started = daemon.call_until_answered::<WorkerStart>(&start, START_TIMEOUT)?;
    let default_stdio = if is_piped { Stdio::inherit } else { Stdio::null };
    let input = file.map_or_else(default_stdio, Stdio::from);
    Ok(RegisteredCommand { worker: started.worker, input, failure_file })
}
