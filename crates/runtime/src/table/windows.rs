//! The process table on Windows. Arguments, working folder and usage come from `sysinfo`.
//! Spec: §8.2 "Sessions"

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use messaging_win32::process::ProcessHandle as Open;
use sysinfo::{ProcessRefreshKind, ProcessesToUpdate};

use super::{ProcessTable, ProcessTableEntry, ProcessUsageSource, SystemProcessTable, details};
use crate::ancestry::ProcessIdentity;

/// 1970, in units of 100 ns since 1601.
const UNIX_EPOCH: u64 = 116_444_736_000_000_000;

impl ProcessTable for SystemProcessTable {
    /// Start times are wall-clock times, so a process is unique across boots.
    fn world(&self) -> Option<String> {
        Some("windows".to_owned())
    }

    fn pids(&self) -> Vec<u32> {
        let mut system = sysinfo::System::new();
        system.refresh_processes_specifics(
            ProcessesToUpdate::All,
            false,
            ProcessRefreshKind::nothing(),
        );
        system.processes().keys().map(|pid| pid.as_u32()).collect()
    }

    fn entry(&self, pid: u32) -> Option<ProcessTableEntry> {
        let process = Open::open(pid).ok()?;
        let start = process.start().ok()?;
        // A process keeps its parent's id after the parent has ended, and a newer process may have
        // reused that id.
        let is_older = |id: &u32| {
            Open::open(*id).and_then(|process| process.start()).is_ok_and(|at| at <= start)
        };
        let name = process
            .program()
            .ok()
            .and_then(|file| Some(file.file_stem()?.to_str()?.to_lowercase()));
        Some(ProcessTableEntry {
            // Microseconds, because JSON numbers are exact only up to 2^53.
            process: ProcessIdentity { pid, start: start.saturating_sub(UNIX_EPOCH) / 10 },
            parent: process.parent().filter(is_older).unwrap_or(0),
            session: 0,
            name: name.unwrap_or_default(),
            is_zombie: !process.is_running(),
        })
    }

    fn program(&self, pid: u32) -> Option<PathBuf> {
        Open::open(pid).and_then(|process| process.program()).ok()
    }

    fn arguments(&self, pid: u32) -> Vec<OsString> {
        details::arguments(pid)
    }

    fn environment(&self, pid: u32) -> Vec<OsString> {
        details::environment(pid)
    }

    fn open_file(&self, _: u32, _: i32) -> Option<PathBuf> {
        None
    }

    /// Always true, because Windows does not report this. There, only the arguments of a harness
    /// (the program that runs an agent) show that it runs without a terminal.
    fn is_terminal(&self, _: u32, _: i32) -> bool {
        true
    }

    fn folder(&self, pid: u32) -> Option<PathBuf> {
        details::working_directory(pid)
    }
}

impl ProcessUsageSource for SystemProcessTable {
    fn resident_bytes(&self, pid: u32) -> Option<u64> {
        details::read(pid, ProcessRefreshKind::nothing().with_memory(), |process| {
            Some(process.memory())
        })
    }

    fn open_files(&self, pid: u32) -> Option<u64> {
        details::read(pid, ProcessRefreshKind::nothing(), |process| {
            process.open_files()?.try_into().ok()
        })
    }

    fn cpu(&self, pid: u32) -> Option<Duration> {
        details::cpu_time(pid)
    }

    /// The file of a running program cannot be overwritten or deleted.
    fn is_replaced(&self, _: u32) -> bool {
        false
    }
}
