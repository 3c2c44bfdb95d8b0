//! Ends a server when its parent process ends, even if the parent is killed. Used by the demo's
//! servers and by the daemon's hub for the tau protocol.
//! Spec: §11

/// The variable that holds the id of the parent process to follow.
pub const VARIABLE: &str = "MESSAGING_FOLLOW";

/// Arranges for this process to end with its parent, if the variable is set to a process id.
/// Returns whether it is.
pub fn parent_if_asked() -> bool {
    std::env::var(VARIABLE).ok().and_then(|text| text.parse().ok()).map(follow).is_some()
}

#[cfg(any(target_os = "linux", target_os = "freebsd"))]
fn follow(parent: i32) {
    use rustix::process::{Signal, getppid, set_parent_process_death_signal};
    // If this fails, the parent has to end its children itself.
    let _ = set_parent_process_death_signal(Some(Signal::TERM));
    if getppid().is_none_or(|pid| pid.as_raw_nonzero().get() != parent) {
        // The parent exited before the signal was set up.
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
