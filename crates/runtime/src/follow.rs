//! Ends a server with the process that started it, even one that was killed: the demo's servers, and the daemon's tau hub.
//! Spec: §11

/// The variable that names the process to follow.
pub const VARIABLE: &str = "MESSAGING_FOLLOW";

/// Ends this process when its parent goes, if the variable names the parent. Returns whether it does.
pub fn parent_if_asked() -> bool {
    std::env::var(VARIABLE).ok().and_then(|text| text.parse().ok()).map(follow).is_some()
}

#[cfg(any(target_os = "linux", target_os = "freebsd"))]
fn follow(parent: i32) {
    use rustix::process::{Signal, getppid, set_parent_process_death_signal};
    // A system that cannot do it leaves the parent to end its children itself.
    let _ = set_parent_process_death_signal(Some(Signal::TERM));
    if getppid().is_none_or(|pid| pid.as_raw_nonzero().get() != parent) {
        // It went before we asked.
        std::process::exit(0);
    }
}

/// macOS and Windows have no parent-death signal, so a thread watches the parent's id.
#[cfg(not(any(target_os = "linux", target_os = "freebsd")))]
fn follow(parent: i32) {
    use crate::process::{parent_id, terminate};
    // Without the thread, the parent still ends its children unless it is killed.
    let _ = std::thread::Builder::new().spawn(move || {
        while parent_id() == Some(parent) {
            std::thread::sleep(std::time::Duration::from_millis(200));
        }
        terminate(std::process::id())
    });
}
