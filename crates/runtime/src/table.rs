//! The system's process table behind one interface, so that the code above it is the same on every system.
//! Spec: §8.2 "Sessions"

#[cfg(any(target_os = "macos", windows))]
mod details;
#[cfg(target_os = "macos")]
mod macos;
#[cfg(not(any(target_os = "macos", windows)))]
mod procfs;
#[cfg(windows)]
mod windows;

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use crate::ancestry::ProcessIdentity;

/// The process table of the running system.
pub(crate) struct SystemProcessTable;

/// One row of the table.
#[derive(Clone, Debug)]
pub(crate) struct ProcessTableEntry {
    pub(crate) process: ProcessIdentity,
    /// The parent's id; 0 if there is none.
    pub(crate) parent: u32,
    /// The process group's id; 0 if it is unknown.
    #[cfg(unix)]
    pub(crate) group: u32,
    /// The session's id; 0 if it is unknown.
    pub(crate) session: u32,
    /// The program's name, truncated to 15 bytes on Linux and 16 on macOS. On Windows it is
    /// lowercase, without `.exe`.
    pub(crate) name: String,
    /// Whether the process has ended and is waiting to be reaped by its parent.
    pub(crate) is_zombie: bool,
}

/// Reads facts about processes. A fact is `None` or empty if the process is gone or the system hides it.
pub(crate) trait ProcessTable {
    /// Names the scope in which a [`ProcessIdentity`] is unique.
    fn world(&self) -> Option<String>;
    /// The ids of all processes.
    fn pids(&self) -> Vec<u32>;
    /// The row of the calling process.
    fn own_entry(&self) -> Option<ProcessTableEntry> {
        self.entry(std::process::id())
    }
    /// The row of any user's process.
    fn entry(&self, pid: u32) -> Option<ProcessTableEntry>;
    /// The program's file.
    fn program(&self, pid: u32) -> Option<PathBuf>;
    /// The command line, starting with the program's name.
    fn arguments(&self, pid: u32) -> Vec<OsString>;
    /// The environment that the process was started with, as `NAME=value`.
    fn environment(&self, pid: u32) -> Vec<OsString>;

    /// The file that is open under a descriptor.
    fn open_file(&self, pid: u32, descriptor: i32) -> Option<PathBuf>;
    /// Whether that file is a terminal.
    fn is_terminal(&self, pid: u32, descriptor: i32) -> bool {
        let file = self.open_file(pid, descriptor).unwrap_or_default();
        file.to_str()
            .is_some_and(|path| path.starts_with("/dev/pts/") || path.starts_with("/dev/tty"))
    }
    /// Whether standard input is a terminal.
    fn reads_terminal(&self, pid: u32) -> bool {
        self.is_terminal(pid, 0)
    }
    /// Whether the process belongs to its terminal's foreground job. True where the system has no
    /// job control.
    fn is_foreground(&self, _pid: u32) -> bool {
        true
    }

    /// The working folder.
    fn folder(&self, pid: u32) -> Option<PathBuf>;
}

/// Reads a process's resource usage, and the state of its program file.
pub(crate) trait ProcessUsageSource {
    /// Resident memory, in bytes.
    fn resident_bytes(&self, pid: u32) -> Option<u64>;
    /// Open files and sockets.
    fn open_files(&self, pid: u32) -> Option<u64>;
    /// CPU time.
    fn cpu(&self, pid: u32) -> Option<Duration>;
    /// Whether the program's file was deleted or replaced after the process started.
    fn is_replaced(&self, pid: u32) -> bool;
}
