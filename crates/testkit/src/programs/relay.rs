//! A relay process on a free local port. It restarts on the same port.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use super::{TestChildProcess, TestRunError, WAIT_TIMEOUT, until};

/// The flag that sets who may create a team.
const GENESIS_ALLOW: &str = "--genesis-allow";

/// A relay's process, database and port.
#[derive(Debug)]
pub struct RelayProcess {
    executable: PathBuf,
    db: PathBuf,
    flags: Vec<String>,
    port: u16,
    process: Option<TestChildProcess>,
    ahead_ms: u64,
}

impl RelayProcess {
    /// Starts a relay on the store `db` and waits until it listens. Anyone may create a team unless
    /// `flags` restrict it.
    ///
    /// Errors: the relay failed to start. The error includes its output.
    pub fn start(executable: &Path, db: &Path, flags: &[&str]) -> Result<Self, TestRunError> {
        let mut relay = Self {
            executable: executable.to_owned(),
            db: db.to_owned(),
            flags: flags.iter().map(|flag| (*flag).to_owned()).collect(),
            port: 0,
            process: None,
            ahead_ms: 0,
        };
        relay.restart()?;
        Ok(relay)
    }

    /// Sets the relay's wall clock `ms` ahead of the system's from its next start on. Works only in
    /// debug builds.
    pub fn set_ahead(&mut self, ms: u64) {
        self.ahead_ms = ms;
    }

    /// The port it listens on.
    #[must_use]
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Returns the relay's host and port.
    #[must_use]
    pub fn host(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// Returns the URL that clients connect to.
    #[must_use]
    pub fn url(&self) -> String {
        format!("ws://{}/v1/connect", self.host())
    }

    /// Returns the relay's process.
    ///
    /// Errors: the relay was stopped or killed.
    pub fn process(&mut self) -> Result<&mut TestChildProcess, TestRunError> {
        self.process.as_mut().ok_or_else(|| "the relay does not run".into())
    }

    /// Kills the relay with SIGKILL. Errors: as [`TestChildProcess::kill`].
    pub fn kill(&mut self) -> Result<(), TestRunError> {
        self.process()?.kill()?;
        self.process = None;
        Ok(())
    }

    /// Stops the relay gracefully.
    ///
    /// Errors: the relay does not exit, or exits with a failure.
    pub fn stop(&mut self) -> Result<(), TestRunError> {
        let status = self.process()?.stop()?;
        self.process = None;
        if status.success() { Ok(()) } else { Err(format!("the relay's stop: {status}").into()) }
    }

    /// Restarts the relay on the same store and port, after a stop or a kill.
    ///
    /// Errors: the relay failed to start. The error includes its output.
    pub fn restart(&mut self) -> Result<(), TestRunError> {
        self.process = None;
        // Another connection may briefly occupy the port.
        let (process, port) = until("a relay that listens", WAIT_TIMEOUT, || self.try_start())?;
        self.port = port;
        self.process = Some(process);
        Ok(())
    }

    /// Makes one attempt to start. Returns `None` if the port is in use.
    fn try_start(&self) -> Result<Option<(TestChildProcess, u16)>, TestRunError> {
        let listen = format!("127.0.0.1:{}", self.port);
        let mut arguments: Vec<&OsStr> = ["--listen", &listen, "--db"].map(OsStr::new).to_vec();
        arguments.push(self.db.as_os_str());
        if !self.flags.iter().any(|flag| flag == GENESIS_ALLOW) {
            arguments.extend([GENESIS_ALLOW, "any"].map(OsStr::new));
        }
        arguments.extend(self.flags.iter().map(OsStr::new));
        let process = TestChildProcess::start_ahead(
            &self.executable,
            "messaging-relay",
            &arguments,
            self.ahead_ms,
        )?;
        process.listening("relay.listening", self.port)
    }
}
