//! What the process may do with files: how many it may hold open, how large they may grow, which it may write.
//! Spec: §7 "Limits" (raw sockets), "Store failures"

use std::fs::OpenOptions;
use std::path::Path;

/// Returns options that create a missing file with mode 0600.
#[must_use]
pub fn private() -> OpenOptions {
    let mut options = OpenOptions::new();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    options.create(true);
    options
}

/// Asks the system for `wanted` open files, and says how many are allowed now.
///
/// The soft limit is raised as far as the hard one lets it and never lowered. Where the system has no such limit, or does not
/// tell, the answer is `wanted`.
#[must_use]
pub fn allow(wanted: u64) -> u64 {
    #[cfg(unix)]
    {
        use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
        let held = getrlimit(Resource::Nofile);
        let Some(current) = held.current else { return wanted };
        if current >= wanted {
            return current;
        }
        let raised = held.maximum.map_or(wanted, |most| wanted.min(most));
        let limit = Rlimit { current: Some(raised), maximum: held.maximum };
        match setrlimit(Resource::Nofile, limit) {
            Ok(()) => raised,
            Err(_) => current,
        }
    }
    #[cfg(not(unix))]
    wanted
}

/// Makes a write past the process's file size limit fail like one on a full disk, which a store survives. Without it, the
/// system ends the process there.
///
/// Call it inside a tokio runtime. Errors: the signal cannot be taken over.
pub fn survive_size_limit() -> std::io::Result<()> {
    #[cfg(unix)]
    {
        use rustix::process::Signal;
        use tokio::signal::unix::{SignalKind, signal};
        // That somebody listens is enough, and it stays so when the listener is dropped.
        signal(SignalKind::from_raw(Signal::XFSZ.as_raw())).map(drop)
    }
    #[cfg(not(unix))]
    Ok(())
}

/// Whether this user may write the file at `path`, or make it where there is none, with others beside it.
///
/// Nothing is touched. Where the system cannot tell, the answer is yes.
#[must_use]
pub fn may_write(path: &Path) -> bool {
    #[cfg(unix)]
    {
        use rustix::fs::{Access, access};
        let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
        let folder = folder.unwrap_or(Path::new("."));
        access(folder, Access::WRITE_OK | Access::EXEC_OK).is_ok()
            && (!path.exists() || access(path, Access::READ_OK | Access::WRITE_OK).is_ok())
    }
    #[cfg(not(unix))]
    {
        let _ = path;
        true
    }
}

/// Returns the bytes that this user may still write to the file system of `path`.
pub fn free_bytes(path: &Path) -> Option<u64> {
    rustix::fs::statvfs(path).ok().map(|disk| disk.f_bavail.saturating_mul(disk.f_frsize))
}

/// Starts writing a range to the disk, so that the final sync of a large file has little left to do. It is only a hint.
pub fn start_writeback(file: &std::fs::File, offset: u64, length: usize) {
    #[cfg(target_os = "linux")]
    let _ = rustix::fs::fadvise(
        file,
        offset,
        std::num::NonZero::new(length as u64),
        rustix::fs::Advice::DontNeed,
    );
    #[cfg(not(target_os = "linux"))]
    let _ = (file, offset, length);
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_made_in_a_folder_that_is_there() {
        let folder = tempfile::tempdir().unwrap();
        assert!(may_write(&folder.path().join("new")));
        assert!(!may_write(&folder.path().join("missing/new")));
        std::fs::write(folder.path().join("file"), "").unwrap();
        assert!(may_write(&folder.path().join("file")));
        assert!(!may_write(&folder.path().join("file/new")));
    }

    #[test]
    fn the_limit_is_raised_and_never_lowered() {
        let now = allow(0);
        assert!(now > 0);
        assert!(allow(now + 1) >= now);
        assert!(allow(1) >= now);
    }
}
