//! Runs a program as a child process and captures its stderr.

use std::ffi::OsStr;
use std::io::{BufRead as _, BufReader, Read};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use super::{TestRunError, WAIT_TIMEOUT, until};

/// A running program. It is killed on drop.
#[derive(Debug)]
pub struct TestChildProcess {
    child: Child,
    words: Arc<Mutex<Vec<String>>>,
    listener: Option<JoinHandle<()>>,
}

impl TestChildProcess {
    /// Builds a command that runs the multi-call executable as `program` (such as `messagingd`),
    /// without inheriting this process's settings.
    pub fn command(executable: &Path, program: &str) -> Command {
        let mut command = Command::new(executable);
        for (variable, _) in std::env::vars_os() {
            let name = variable.to_string_lossy();
            if name.starts_with("MESSAGING_") || name.starts_with("JELLY_") {
                command.env_remove(&variable);
            }
        }
        command.arg0(program).stdin(Stdio::null()).envs(Self::persons_variables());
        command
    }

    /// Returns the variables with which a command counts as the person's, also if an agent runs the tests.
    #[must_use]
    pub fn persons_variables() -> [(&'static str, String); 2] {
        [(AS_PERSON, "1".to_owned()), Self::runner_variable()]
    }

    /// Returns the variable with which a program disregards who runs the tests.
    #[must_use]
    pub fn runner_variable() -> (&'static str, String) {
        (RUNNER, std::process::id().to_string())
    }

    /// Starts a program with its wall clock `ahead_ms` ahead of the system's. Works only in debug
    /// builds. On Linux the program also exits when the starting thread does, so that a killed run
    /// leaves no processes behind.
    ///
    /// Errors: an OS error.
    pub fn start_ahead(
        executable: &Path,
        program: &str,
        arguments: &[&OsStr],
        ahead_ms: u64,
    ) -> Result<Self, TestRunError> {
        Self::start_in(executable, program, arguments, ahead_ms, &[])
    }

    /// Starts a program with a clock offset and additional environment variables.
    ///
    /// Errors: as [`start_ahead`](Self::start_ahead).
    pub fn start_in(
        executable: &Path,
        program: &str,
        arguments: &[&OsStr],
        ahead_ms: u64,
        variables: &[(&'static str, String)],
    ) -> Result<Self, TestRunError> {
        let mut child = Self::command(executable, program)
            .env_remove(AS_PERSON)
            .args(arguments)
            .envs(variables.iter().map(|(name, value)| (name, value)))
            .env(AHEAD, ahead_ms.to_string())
            .env(FOLLOW, std::process::id().to_string())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()?;
        let words = Arc::new(Mutex::new(Vec::new()));
        let heard = Arc::clone(&words);
        let listener =
            child.stderr.take().map(|stderr| std::thread::spawn(move || listen(stderr, &heard)));
        Ok(Self { child, words, listener })
    }

    /// Waits until a server logs `event`, and returns its port. `None` if it was given a port that is taken.
    pub(super) fn listening(
        mut self,
        event: &str,
        wished: u16,
    ) -> Result<Option<(Self, u16)>, TestRunError> {
        let port_in = |line: &String| {
            let line =
                serde_json::from_str::<Value>(line).ok().filter(|line| line["event"] == event)?;
            line["address"].as_str()?.rsplit_once(':')?.1.parse().ok()
        };
        let port = until(event, WAIT_TIMEOUT, || {
            if let Some(port) = self.stderr_lines().iter().find_map(port_in) {
                return Ok(Some(Some(port)));
            }
            if self.is_running()? {
                return Ok(None);
            }
            self.ended()?;
            let words = self.stderr_lines().join("\n");
            let is_taken = wished != 0 && words.contains("in use");
            if is_taken { Ok(Some(None)) } else { Err(format!("the server ended: {words}").into()) }
        })?;
        Ok(port.map(|port| (self, port)))
    }

    /// Returns the process ID.
    #[must_use]
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Whether the process is still running.
    ///
    /// Errors: an OS error.
    pub fn is_running(&mut self) -> Result<bool, TestRunError> {
        Ok(self.child.try_wait()?.is_none())
    }

    /// Returns the lines written to stderr so far.
    #[must_use]
    pub fn stderr_lines(&self) -> Vec<String> {
        self.words.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Kills the process as `kill -9` does, and reaps it.
    ///
    /// Errors: the process had already exited (the error includes its output), or an OS error.
    pub fn kill(&mut self) -> Result<(), TestRunError> {
        if let Some(status) = self.child.try_wait()? {
            return Err(format!(
                "it had ended by itself, {status}: {}",
                self.stderr_lines().join("\n")
            )
            .into());
        }
        self.child.kill()?;
        self.child.wait()?;
        Ok(())
    }

    /// Sends a signal.
    ///
    /// Errors: an OS error.
    pub fn signal(&self, signal: Signal) -> Result<(), TestRunError> {
        let pid = i32::try_from(self.child.id()).ok().and_then(Pid::from_raw).ok_or("no pid")?;
        // An unreaped process keeps its PID even after it exits.
        Ok(kill_process(pid, signal)?)
    }

    /// Sends SIGTERM and waits for the process to exit.
    ///
    /// Errors: the process does not exit, or an OS error.
    pub fn stop(&mut self) -> Result<ExitStatus, TestRunError> {
        self.signal(Signal::TERM)?;
        self.ended()
    }

    /// Waits for the process to exit and for its remaining output.
    ///
    /// Errors: the process does not exit, or an OS error.
    pub fn ended(&mut self) -> Result<ExitStatus, TestRunError> {
        let child = &mut self.child;
        let status = until("the program's end", WAIT_TIMEOUT, || Ok(child.try_wait()?))?;
        if let Some(listener) = self.listener.take() {
            let _ = listener.join();
        }
        Ok(status)
    }
}

impl Drop for TestChildProcess {
    fn drop(&mut self) {
        // Make sure that the process does not outlive this value. Killing fails harmlessly if it
        // has exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Drains a program's stderr, so that the program never blocks on a write.
fn listen(stderr: impl Read, words: &Mutex<Vec<String>>) {
    for line in BufReader::new(stderr).lines() {
        let Ok(line) = line else { return };
        words.lock().unwrap_or_else(PoisonError::into_inner).push(line);
    }
}

/// The environment variable that sets a debug build's clock ahead, in ms.
const AHEAD: &str = "MESSAGING_DEBUG_AHEAD_MS";

/// The environment variable that holds a PID. The program exits when that process does.
const FOLLOW: &str = "MESSAGING_FOLLOW";

/// The environment variable with which a script acts for the person.
const AS_PERSON: &str = "MESSAGING_AS_PERSON";

/// The environment variable that holds the PID of the test.
const RUNNER: &str = "MESSAGING_RUNNER_PID";
