//! The process table on macOS, read through `libproc`. Arguments, working folder and CPU time come from `sysinfo`.
//! Spec: §8.2 "Sessions"

use std::ffi::{CStr, OsString};
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::time::Duration;

use libproc::bsd_info::BSDInfo;
use libproc::file_info::{ListFDs, PIDFDInfo, PIDFDInfoFlavor, pidfdinfo};
use libproc::kinfo::KProcInfo;
use libproc::proc_pid::{kproc_info_raw, listpidinfo, pidinfo, pidpath};
use libproc::processes::{ProcFilter, pids_by_type};
use libproc::task_info::TaskInfo;
use rustix::process::{Pid, getpgid, getsid};
use sysinfo::{ProcessRefreshKind, UpdateKind};

use super::{ProcessTable, ProcessTableEntry, ProcessUsageSource, SystemProcessTable, details};
use crate::ancestry::ProcessIdentity;

impl ProcessTable for SystemProcessTable {
    /// Start times are wall-clock times, so a process is unique across boots.
    fn world(&self) -> Option<String> {
        Some("macos".to_owned())
    }

    fn pids(&self) -> Vec<u32> {
        pids_by_type(ProcFilter::All).unwrap_or_default()
    }

    /// Uses `sysctl`: `proc_pidinfo` refuses root's processes, and a terminal's shell is a child of root's `login`.
    fn entry(&self, pid: u32) -> Option<ProcessTableEntry> {
        let id = i32::try_from(pid).ok()?;
        let process_info = kproc_info_raw(id).ok()?;
        let info = KProcInfo::from(&process_info);
        let start_timeval = process_info.kp_proc.p_un;
        let start_micros =
            start_timeval.tv_sec.checked_mul(MICROS)?.checked_add(start_timeval.tv_usec.into())?;
        let id = Some(Pid::from_raw(id)?);
        let raw_pid = |leader: Pid| leader.as_raw_nonzero().get().unsigned_abs();
        Some(ProcessTableEntry {
            process: ProcessIdentity { pid, start: u64::try_from(start_micros).ok()? },
            parent: u32::try_from(info.ppid).ok()?,
            group: getpgid(id).map_or(0, raw_pid),
            session: getsid(id).map_or(0, raw_pid),
            name: info.comm,
            is_zombie: info.status == SZOMB,
        })
    }

    fn program(&self, pid: u32) -> Option<PathBuf> {
        pidpath(i32::try_from(pid).ok()?).ok().map(PathBuf::from)
    }

    fn arguments(&self, pid: u32) -> Vec<OsString> {
        details::arguments(pid)
    }

    fn environment(&self, pid: u32) -> Vec<OsString> {
        details::environment(pid)
    }

    fn open_file(&self, pid: u32, descriptor: i32) -> Option<PathBuf> {
        let file: OpenFile = pidfdinfo(i32::try_from(pid).ok()?, descriptor).ok()?;
        Some(CStr::from_bytes_until_nul(&file.path).ok()?.to_str().ok()?.into())
    }

    fn is_foreground(&self, pid: u32) -> bool {
        let info = i32::try_from(pid).ok().and_then(|id| pidinfo::<BSDInfo>(id, 0).ok());
        info.is_some_and(|info| info.pbi_pgid == info.e_tpgid)
    }

    fn folder(&self, pid: u32) -> Option<PathBuf> {
        details::working_directory(pid)
    }
}

impl ProcessUsageSource for SystemProcessTable {
    fn resident_bytes(&self, pid: u32) -> Option<u64> {
        Some(pidinfo::<TaskInfo>(i32::try_from(pid).ok()?, 0).ok()?.pti_resident_size)
    }

    fn open_files(&self, pid: u32) -> Option<u64> {
        let id = i32::try_from(pid).ok()?;
        let fd_slots = usize::try_from(pidinfo::<BSDInfo>(id, 0).ok()?.pbi_nfiles).ok()?;
        u64::try_from(listpidinfo::<ListFDs>(id, fd_slots).ok()?.len()).ok()
    }

    fn cpu(&self, pid: u32) -> Option<Duration> {
        details::cpu_time(pid)
    }

    /// macOS does not mark a deleted program, so this looks at the path that the process was started with.
    fn is_replaced(&self, pid: u32) -> bool {
        let refresh_kind = ProcessRefreshKind::nothing().with_exe(UpdateKind::Always);
        let is_exe_replaced = |process: &sysinfo::Process| {
            let file = process.exe().filter(|file| file.is_absolute())?;
            let start_time = i64::try_from(process.start_time()).ok()?;
            Some(match file.metadata() {
                Ok(found) => found.ctime() > start_time,
                Err(error) => error.kind() == std::io::ErrorKind::NotFound,
            })
        };
        details::read(pid, refresh_kind, is_exe_replaced).unwrap_or(false)
    }
}

/// `struct vnode_fdinfowithpath` of `<sys/proc_info.h>`, which `libproc` does not export. The kernel checks its size.
#[repr(C)]
struct OpenFile {
    /// `proc_fileinfo` (24 bytes) and `vnode_info` (152 bytes).
    _info: [u64; 22],
    path: [u8; 1_024],
}

impl Default for OpenFile {
    fn default() -> Self {
        Self { _info: [0; 22], path: [0; 1_024] }
    }
}

impl PIDFDInfo for OpenFile {
    fn flavor() -> PIDFDInfoFlavor {
        PIDFDInfoFlavor::VNodePathInfo
    }
}

const MICROS: i64 = 1_000_000;
/// The state of a zombie in `<sys/proc.h>`.
const SZOMB: i32 = 5;
