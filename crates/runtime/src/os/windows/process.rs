//! Finds and ends single processes. Windows has no signal that asks one to exit.
//! Spec: §8.1 "Windows"

use std::io;

use messaging_win32::process::ProcessHandle;

use crate::table::{ProcessTable as _, SystemProcessTable};

/// Whether a process of any user has this id.
#[must_use]
pub fn exists(pid: u32) -> bool {
    match ProcessHandle::open(pid) {
        Ok(process) => process.is_running(),
        Err(error) => error.kind() == io::ErrorKind::PermissionDenied,
    }
}

fn end(pid: u32, status: u32) -> io::Result<()> {
    ProcessHandle::terminate(pid, status)
        .or_else(|error| if exists(pid) { Err(error) } else { Ok(()) })
}

/// Ends a process at once, with status 0. Succeeds if it has already exited.
pub fn terminate(pid: u32) -> io::Result<()> {
    end(pid, 0)
}

/// Ends a process at once, with status 1. Succeeds if it has already exited.
pub fn kill(pid: u32) -> io::Result<()> {
    end(pid, 1)
}

/// Returns the id of this process's parent, or `None` once the parent has ended.
#[must_use]
pub fn parent_id() -> Option<i32> {
    Some(SystemProcessTable.own_entry()?.parent).filter(|pid| exists(*pid))?.try_into().ok()
}

/// Returns the shell commands that a user can run to inspect a process and to kill it.
#[must_use]
pub fn inspect_and_kill_commands(pid: u32) -> [String; 2] {
    [format!("tasklist /fi \"pid eq {pid}\""), format!("taskkill /f /pid {pid}")]
}

/// The variables that may name this user, by priority.
pub const USER_VARIABLES: &[&str] = &["USERNAME"];

/// Returns this computer's host name.
#[must_use]
pub fn host_name() -> String {
    std::env::var("COMPUTERNAME").unwrap_or_default()
}
