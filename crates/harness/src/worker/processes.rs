//! Ends a command with all its descendants.
//! Spec: §11 "Workers"

use std::time::{Duration, Instant};

use messaging_runtime::group::Group;

/// How long a command has between the request to exit and being killed.
pub(super) const GRACE: Duration = Duration::from_secs(5);

/// Asks every member to exit, and kills those that are left after `grace`.
pub(crate) fn end(group: Group, grace: Duration) {
    group.terminate();
    if !until(grace, || !group.has_members()) {
        until(GRACE, || {
            group.kill();
            !group.has_members()
        });
    }
}

/// Waits for a condition. Returns false on timeout.
pub(crate) fn until(within: Duration, mut holds: impl FnMut() -> bool) -> bool {
    let deadline = Instant::now() + within;
    while !holds() {
        if Instant::now() >= deadline {
            return false;
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    true
}
