//! CPU, memory and open files, as the system reports them: zero where it does not.

use std::time::Duration;

use messaging_runtime::process;

/// What a process holds at a moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Held {
    /// Resident memory, bytes.
    pub(crate) resident: u64,
    /// Open files, sockets among them.
    pub(crate) files: usize,
}

/// A process of this machine.
#[derive(Clone, Debug)]
pub(crate) struct Process {
    pid: u32,
}

impl Process {
    /// The process of an id.
    pub(crate) fn of(pid: u32) -> Self {
        Self { pid }
    }

    /// CPU that its threads have used.
    pub(crate) fn cpu(&self) -> Duration {
        process::cpu_of(self.pid).unwrap_or_default()
    }

    /// What it holds now.
    pub(crate) fn held(&self) -> Held {
        let files = process::open_files_of(self.pid).and_then(|files| files.try_into().ok());
        Held { resident: self.resident(), files: files.unwrap_or(0) }
    }

    /// Resident memory, bytes.
    pub(crate) fn resident(&self) -> u64 {
        process::resident_bytes_of(self.pid).unwrap_or(0)
    }
}
