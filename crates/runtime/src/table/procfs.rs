//! The process table on Linux, read from `/proc`.
//! Spec: §8.2 "Sessions"

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::Read as _;
use std::path::PathBuf;
use std::time::Duration;

use super::{ProcessTable, ProcessTableEntry, ProcessUsageSource, SystemProcessTable};
use crate::ancestry::ProcessIdentity;

impl ProcessTable for SystemProcessTable {
    /// Combines the boot id and the pid namespace, because start times count from boot and each
    /// container has its own process ids.
    fn world(&self) -> Option<String> {
        let boot_id = fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
        let pid_namespace = fs::read_link("/proc/self/ns/pid").ok()?;
        Some(format!("{} {}", boot_id.trim(), pid_namespace.display()))
    }

    fn pids(&self) -> Vec<u32> {
        let entries = fs::read_dir("/proc").into_iter().flatten();
        entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok()).collect()
    }

    /// Reads `/proc/self`, because a sandbox may mount a `/proc` in which this process has another
    /// id.
    fn own_entry(&self) -> Option<ProcessTableEntry> {
        read_stat("self")
    }

    fn entry(&self, pid: u32) -> Option<ProcessTableEntry> {
        read_stat(&pid.to_string())
    }

    fn program(&self, pid: u32) -> Option<PathBuf> {
        fs::read_link(format!("/proc/{pid}/exe")).ok()
    }

    fn arguments(&self, pid: u32) -> Vec<OsString> {
        read_nul_separated(pid, "cmdline")
    }

    fn environment(&self, pid: u32) -> Vec<OsString> {
        read_nul_separated(pid, "environ")
    }

    fn open_file(&self, pid: u32, descriptor: i32) -> Option<PathBuf> {
        fs::read_link(format!("/proc/{pid}/fd/{descriptor}")).ok()
    }

    fn is_foreground(&self, pid: u32) -> bool {
        let line = fs::read(format!("/proc/{pid}/stat")).unwrap_or_default();
        let line = String::from_utf8_lossy(&line);
        let fields = line.rsplit_once(')').unwrap_or_default().1.split_ascii_whitespace();
        matches!(fields.into_iter().collect::<Vec<_>>()[..], [_, _, group, _, _, foreground, ..] if group == foreground)
    }

    fn folder(&self, pid: u32) -> Option<PathBuf> {
        fs::read_link(format!("/proc/{pid}/cwd")).ok()
    }
}

impl ProcessUsageSource for SystemProcessTable {
    fn resident_bytes(&self, pid: u32) -> Option<u64> {
        parse_resident_bytes(&fs::read_to_string(format!("/proc/{pid}/status")).ok()?)
    }

    fn open_files(&self, pid: u32) -> Option<u64> {
        let files = u64::try_from(fs::read_dir(format!("/proc/{pid}/fd")).ok()?.count()).ok()?;
        // Listing our own files opens one more.
        Some(files.saturating_sub(u64::from(pid == std::process::id())))
    }

    /// Threads that have ended are not counted.
    fn cpu(&self, pid: u32) -> Option<Duration> {
        let thread_cpu_nanos = |thread: fs::DirEntry| {
            let stat = fs::read_to_string(thread.path().join("schedstat")).ok()?;
            stat.split(' ').next()?.parse().ok()
        };
        let threads = fs::read_dir(format!("/proc/{pid}/task")).ok()?;
        Some(threads.flatten().filter_map(thread_cpu_nanos).map(Duration::from_nanos).sum())
    }

    fn is_replaced(&self, pid: u32) -> bool {
        self.program(pid).is_some_and(|file| file.to_string_lossy().ends_with(" (deleted)"))
    }
}

fn read_nul_separated(pid: u32, file: &str) -> Vec<OsString> {
    let bytes = fs::read(format!("/proc/{pid}/{file}")).unwrap_or_default();
    String::from_utf8_lossy(&bytes).split_terminator('\0').map(OsString::from).collect()
}

/// Reads `/proc/<who>/stat` in one call, because the kernel formats the line again for each read.
fn read_stat(who: &str) -> Option<ProcessTableEntry> {
    let mut line = [0; LINE_BYTES];
    let bytes_read = File::open(format!("/proc/{who}/stat")).ok()?.read(&mut line).ok()?;
    parse(&String::from_utf8_lossy(line.get(..bytes_read)?))
}

/// Enough for a `stat` line: 52 numbers of at most 20 digits, and a name of at most 64 bytes.
const LINE_BYTES: usize = 2_048;

fn parse(text: &str) -> Option<ProcessTableEntry> {
    let (pid, rest) = text.split_once(" (")?;
    // A program's name may contain any character, including parentheses.
    let (name, rest) = rest.rsplit_once(')')?;
    let mut fields = rest.split_ascii_whitespace();
    let is_zombie = matches!(fields.next()?, "Z" | "X" | "x");
    let parent = fields.next()?.parse().ok()?;
    let group = fields.next()?.parse().ok()?;
    let session = fields.next()?.parse().ok()?;
    // The start time is the 22nd field of the line. Four fields after the name are already
    // consumed.
    let start = fields.nth(15)?.parse().ok()?;
    let process = ProcessIdentity { pid: pid.parse().ok()?, start };
    Some(ProcessTableEntry { process, parent, group, session, name: name.to_owned(), is_zombie })
}

fn parse_resident_bytes(status: &str) -> Option<u64> {
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    let kib: u64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    kib.checked_mul(1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stat_line_parses_for_any_program_name() {
        let line = "12 (a) b (c) S 7 12 12 0 -1 4194560 1 0 0 0 0 0 0 0 20 0 1 0 9876 1 2 3";
        let read = parse(line).unwrap();
        assert_eq!(read.process, ProcessIdentity { pid: 12, start: 9_876 });
        assert_eq!((read.parent, read.name.as_str(), read.is_zombie), (7, "a) b (c", false));
        for bad in [
            "",
            "12",
            "12 (a) S",
            "12 (a) S 7 12",
            "x (a) S 7 12 12 0 -1 4 1 0 0 0 0 0 0 0 20 0 1 0 9876",
        ] {
            assert!(parse(bad).is_none(), "{bad}");
        }
    }

    #[test]
    fn the_resident_line_is_read_and_nothing_else_is() {
        assert_eq!(parse_resident_bytes("VmPeak:\t  900 kB\nVmRSS:\t    12 kB\n"), Some(12_288));
        for other in ["", "VmRSS:\t12", "VmRSS: x kB", "VmHWM:\t12 kB", "VmRSS: -1 kB"] {
            assert_eq!(parse_resident_bytes(other), None, "{other}");
        }
    }
}
