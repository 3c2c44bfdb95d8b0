//! Runs the real programs as processes, so that tests can start them, call their sockets and kill
//! them.
//!
//! [`TestChildProcess`] wraps any program. [`RelayProcess`] and [`DaemonProcess`] also wait for readiness and can restart
//! in place. [`DirectoryProcess`] is a relay with its account service, and [`MockOpenCodeService`] is a mock service
//! that the daemon calls. [`BlockingAdminClient`] is a blocking daemon client for sequential tests. [`PtyProcess`]
//! runs a program in a pseudo-terminal. [`TauSpineProcess`] is a tau spine, and [`TauPeer`] sends to it. Each
//! process is killed on drop. [`CommandOutput`] is the result of a command that ran to its end.

mod command;
mod daemon;
mod directory;
mod ipc;
mod opencode;
mod process;
mod relay;
mod tau;
mod terminal;

pub use command::CommandOutput;
pub use daemon::DaemonProcess;
pub use directory::DirectoryProcess;
pub use ipc::{AdminCallError, BlockingAdminClient};
pub use opencode::{MockOpenCodeResponse, MockOpenCodeService, WakeCall};
pub use process::TestChildProcess;
pub use relay::RelayProcess;
pub use tau::{BlockingHttpClient, TauPeer, TauSpineProcess, TestHttpResponse};
pub use terminal::PtyProcess;

use std::time::{Duration, Instant};

/// An error that aborts a run.
pub type TestRunError = Box<dyn std::error::Error + Send + Sync>;

/// A timeout long enough for any host. Reaching it means failure.
pub const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// The pause between two polls doubles from the first to the longest, because most polls start a program.
const FIRST_PAUSE: Duration = Duration::from_millis(5);
const LONGEST_PAUSE: Duration = Duration::from_millis(160);

/// Returns the command lines that contain `text`, of all running processes.
///
/// Errors: the processes cannot be listed.
pub fn command_lines(text: &str) -> Result<Vec<String>, TestRunError> {
    let mut lines: Vec<String> = if cfg!(target_os = "linux") {
        std::fs::read_dir("/proc")?
            .filter_map(|entry| std::fs::read(entry.ok()?.path().join("cmdline")).ok())
            .map(|line| String::from_utf8_lossy(&line).replace('\0', " "))
            .collect()
    } else {
        let listed =
            std::process::Command::new("ps").args(["-A", "-ww", "-o", "args="]).output()?;
        String::from_utf8_lossy(&listed.stdout).lines().map(str::to_owned).collect()
    };
    lines.retain(|line| line.contains(text));
    Ok(lines)
}

/// Polls `look` until it returns a value.
///
/// Errors: waiting for `what` exceeded `patience`, or `look` failed.
pub fn until<T>(
    what: &str,
    patience: Duration,
    mut look: impl FnMut() -> Result<Option<T>, TestRunError>,
) -> Result<T, TestRunError> {
    let end = Instant::now() + patience;
    let mut pause = FIRST_PAUSE;
    loop {
        if let Some(seen) = look()? {
            return Ok(seen);
        }
        if Instant::now() >= end {
            return Err(format!("{what}: not within {} s", patience.as_secs()).into());
        }
        std::thread::sleep(pause);
        pause = LONGEST_PAUSE.min(pause * 2);
    }
}
