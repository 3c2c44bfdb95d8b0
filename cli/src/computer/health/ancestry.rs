//! Checks that an agent's shell can be distinguished from the person's.
//! Spec: §11, §8.2 "Two sockets"

use messaging_runtime::ancestry::ProcessAncestry;

use crate::computer::health::DoctorCheck;

/// Warns if the process table cannot be read.
pub(super) fn check() -> Option<DoctorCheck> {
    ProcessAncestry::current().is_none().then(|| {
        DoctorCheck::warn(
            "ancestry",
            "the process table cannot be read: hooks deliver nothing, and the person's commands \
             ask who started them",
            "mount /proc, or run outside the sandbox that hides other processes.",
        )
        .with_code("ancestry_unreadable")
    })
}
