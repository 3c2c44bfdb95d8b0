//! The daemon of one home.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use messaging_daemon_engine::LAYOUT;
use messaging_runtime::files;
use messaging_store::SqlStore;

use super::{BlockingAdminClient, TestChildProcess, TestRunError, WAIT_TIMEOUT, until};

/// A daemon's process and its home.
#[derive(Debug)]
pub struct DaemonProcess {
    executable: PathBuf,
    home: PathBuf,
    process: Option<TestChildProcess>,
    ahead_ms: u64,
    variables: Vec<(&'static str, String)>,
}

impl DaemonProcess {
    /// Starts the daemon of a home and waits for its hello.
    ///
    /// Errors: the daemon failed to start. The error includes its output.
    pub fn start(executable: &Path, home: &Path) -> Result<Self, TestRunError> {
        let executable = executable.to_owned();
        let home = home.to_owned();
        let ahead_ms = 0;
        let variables = Vec::new();
        let mut daemon = Self { executable, home, process: None, ahead_ms, variables };
        daemon.restart()?;
        Ok(daemon)
    }

    /// Does the same in a new home, which gets a copy of an empty database. Creating one is most of a first start.
    pub fn start_with_empty_database(executable: &Path, home: &Path) -> Result<Self, TestRunError> {
        static EMPTY: OnceLock<Vec<u8>> = OnceLock::new();
        let path = home.join("messaging.db");
        files::create_private_folders(home)?;
        match EMPTY.get() {
            Some(bytes) => files::replace(&path, bytes)?,
            None => {
                drop(SqlStore::open(&path, &LAYOUT, &[])?);
                _ = EMPTY.set(std::fs::read(&path)?);
            }
        }
        Self::start(executable, home)
    }

    /// Replaces the environment variables used from the next start on.
    pub fn set_variables(&mut self, variables: &[(&'static str, String)]) {
        self.variables = variables.to_vec();
    }

    /// Returns the home directory.
    #[must_use]
    pub fn home(&self) -> &Path {
        &self.home
    }

    /// Returns the daemon's process.
    ///
    /// Errors: the daemon was stopped or killed.
    pub fn process(&mut self) -> Result<&mut TestChildProcess, TestRunError> {
        self.process.as_mut().ok_or_else(|| "the daemon does not run".into())
    }

    /// Connects to the daemon's admin socket.
    ///
    /// Errors: the daemon does not respond.
    pub fn ipc(&self) -> Result<BlockingAdminClient, TestRunError> {
        BlockingAdminClient::connect(&self.home)?.ok_or_else(|| "the daemon does not answer".into())
    }

    /// Kills the daemon with SIGKILL. Errors: as [`TestChildProcess::kill`].
    pub fn kill(&mut self) -> Result<(), TestRunError> {
        self.process()?.kill()?;
        self.process = None;
        Ok(())
    }

    /// Stops the daemon gracefully.
    ///
    /// Errors: the daemon does not exit, or exits with a failure.
    pub fn stop(&mut self) -> Result<(), TestRunError> {
        let process = self.process()?;
        let status = process.stop()?;
        let words = process.stderr_lines().join("\n");
        self.process = None;
        if status.success() && words.is_empty() {
            Ok(())
        } else {
            Err(format!("the daemon's stop: {status}: {words}").into())
        }
    }

    /// Sets the daemon's wall clock `ms` ahead of the system's from its next start on. Works only
    /// in debug builds.
    pub fn set_ahead(&mut self, ms: u64) {
        self.ahead_ms = ms;
    }

    /// Restarts the daemon after a stop or a kill. Errors: as [`DaemonProcess::start`].
    pub fn restart(&mut self) -> Result<(), TestRunError> {
        self.process = None;
        let arguments = [OsStr::new("--home"), self.home.as_os_str()];
        let mut process = TestChildProcess::start_in(
            &self.executable,
            "messagingd",
            &arguments,
            self.ahead_ms,
            &self.variables,
        )?;
        until("the daemon's hello", WAIT_TIMEOUT, || {
            if !process.is_running()? {
                process.ended()?;
                return Err(
                    format!("the daemon ended: {}", process.stderr_lines().join("\n")).into()
                );
            }
            BlockingAdminClient::connect(&self.home)
        })?;
        self.process = Some(process);
        Ok(())
    }
}
