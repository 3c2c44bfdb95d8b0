//! A look at one of a store's files that does not slow its next commit.
//! Spec: §7 "Group commit"
//!
//! Once somebody has asked for a file's times, Linux (since 6.13) stamps the next write to it to the nanosecond, and a file
//! system may write that down with the next sync: a second trip to the disk. The standard library always asks for them.

use std::path::Path;

/// What is known of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stat {
    pub(crate) identity: Identity,
    pub(crate) bytes: u64,
}

/// What tells a file from another one of the same name: its device and its number there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Identity(u64, u64);

/// None where there is no file to be seen.
pub(crate) fn stat(path: &Path) -> Option<Stat> {
    #[cfg(target_os = "linux")]
    {
        use rustix::fs::{AtFlags, CWD, StatxFlags, makedev, statx};
        // An old kernel or a sandbox may not know the call.
        if let Ok(found) = statx(CWD, path, AtFlags::empty(), StatxFlags::INO | StatxFlags::SIZE) {
            let device = makedev(found.stx_dev_major, found.stx_dev_minor);
            return Some(Stat { identity: Identity(device, found.stx_ino), bytes: found.stx_size });
        }
    }
    portable(path)
}

/// Bytes that are free on the disk of a file; none where the system does not tell.
pub(crate) fn free_bytes(path: &Path) -> Option<u64> {
    #[cfg(unix)]
    return rustix::fs::statvfs(path).ok().map(|disk| disk.f_bavail.saturating_mul(disk.f_frsize));
    #[cfg(not(unix))]
    {
        let _ = path;
        None
    }
}

fn portable(path: &Path) -> Option<Stat> {
    let found = std::fs::metadata(path).ok()?;
    #[cfg(unix)]
    let identity = {
        use std::os::unix::fs::MetadataExt as _;
        Identity(found.dev(), found.ino())
    };
    // Elsewhere a file that is open cannot be deleted.
    #[cfg(not(unix))]
    let identity = Identity(0, 0);
    Some(Stat { identity, bytes: found.len() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_ways_see_the_same_file() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("x");
        assert_eq!(stat(&path), None);
        std::fs::write(&path, "abc").unwrap();
        assert_eq!(stat(&path).unwrap().bytes, 3);
        assert_eq!(stat(&path), portable(&path));
    }
}
