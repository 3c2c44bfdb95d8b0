//! Signals to single processes.
//! Spec: §8.1

use std::io;

use rustix::io::Errno;
use rustix::process::{Pid, Signal, getppid, kill_process, test_kill_process};

/// Converts a process id. The result is never 0 or negative, because such ids address whole process
/// groups.
fn id(pid: u32) -> Option<Pid> {
    Pid::from_raw(i32::try_from(pid).ok()?)
}

/// Whether a process of any user has this id.
#[must_use]
pub fn exists(pid: u32) -> bool {
    id(pid).is_some_and(|pid| test_kill_process(pid) != Err(Errno::SRCH))
}

fn signal(pid: u32, signal: Signal) -> io::Result<()> {
    match kill_process(id(pid).ok_or(io::ErrorKind::InvalidInput)?, signal) {
        Err(Errno::SRCH) => Ok(()),
        sent => Ok(sent?),
    }
}

/// Asks a process to exit. Succeeds if it has already exited.
pub fn terminate(pid: u32) -> io::Result<()> {
    signal(pid, Signal::TERM)
}

/// Kills a process. Succeeds if it has already exited.
pub fn kill(pid: u32) -> io::Result<()> {
    signal(pid, Signal::KILL)
}

/// Returns the id of this process's parent. It changes when the parent ends.
#[must_use]
pub fn parent_id() -> Option<i32> {
    getppid().map(|pid| pid.as_raw_nonzero().get())
}

/// Returns the shell commands that a user can run to inspect a process and to kill it.
#[must_use]
pub fn inspect_and_kill_commands(pid: u32) -> [String; 2] {
    [format!("ps -p {pid}"), format!("kill -9 {pid}")]
}

/// The variables that may name this user, by priority.
pub const USER_VARIABLES: &[&str] = &["USER", "LOGNAME"];

/// Returns this computer's host name.
#[must_use]
pub fn host_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}
