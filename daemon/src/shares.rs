//! Runs `messaging share answer` for each question to a share.
//! Spec: §11 "Shares"
//!
//! That command ends its harness when its standard input closes, so no run outlives the daemon.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use messaging_core::ids::Ulid;
use messaging_daemon_engine::{DaemonInput, ShareJob, ShareJobResult};
use messaging_runtime::program;
use tokio::io::AsyncWriteExt as _;
use tokio::process::Command;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;

use crate::engine_thread::EngineInbox;

/// The shares' running commands.
pub(crate) struct ShareRunner {
    runtime: Handle,
    inbox: EngineInbox,
    home: PathBuf,
    runs: BTreeMap<Ulid, JoinHandle<()>>,
}

impl ShareRunner {
    pub(crate) fn new(runtime: Handle, inbox: EngineInbox, home: PathBuf) -> Self {
        Self { runtime, inbox, home, runs: BTreeMap::new() }
    }

    /// Starts a run. Its result arrives as [`DaemonInput::ShareRunEnded`].
    pub(crate) fn start(&mut self, run: Ulid, job: Box<ShareJob>) {
        let inbox = self.inbox.clone();
        let home = self.home.clone();
        let task = self.runtime.spawn(async move {
            let result = run_command(&home, &job).await;
            let result = result.unwrap_or_else(|error| {
                Err(format!("`messaging share answer` failed: {error}").into())
            });
            // If the daemon has stopped, the next one starts the run again.
            let _ = inbox.put(DaemonInput::ShareRunEnded(run, result)).await;
        });
        self.runs.insert(run, task);
    }

    pub(crate) fn stop(&mut self, run: Ulid) {
        if let Some(task) = self.runs.remove(&run) {
            task.abort();
        }
    }
}

async fn run_command(home: &Path, job: &ShareJob) -> io::Result<ShareJobResult> {
    let mut child = build_command(home)?.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;

    let mut input = child.stdin.take().ok_or(io::ErrorKind::BrokenPipe)?;
    input.write_all(format!("{}\n", serde_json::json!(job)).as_bytes()).await?;

    let output = child.wait_with_output().await?;
    serde_json::from_slice(&output.stdout).map_err(|_| io::Error::other(output.status.to_string()))
}

fn build_command(home: &Path) -> io::Result<Command> {
    let own_program = program::this_program()?;
    let mut command =
        Command::from(program::named(own_program.get_program().as_ref(), "messaging"));
    command.args(["share", "answer", "--home"]).arg(home).stderr(Stdio::null());
    Ok(command)
}
