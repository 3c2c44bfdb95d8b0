//! Checks that an agent's shell can be distinguished from the person's.
//! Spec: §11, §8.2 "Two sockets"

use messaging_harness::caller::ProcessCallerKind;

use crate::computer::health::DoctorCheck;

/// Warns if the process table cannot be read.
pub(super) fn check(caller: &ProcessCallerKind) -> Option<DoctorCheck> {
    matches!(caller, ProcessCallerKind::Unknown).then(|| {
        DoctorCheck::warn(
            "ancestry",
            "the process table cannot be read: hooks deliver nothing, and the person's commands \
             need --yes and MESSAGING_AS_PERSON=1",
            "mount /proc, or run outside the sandbox that hides other processes.",
        )
        .with_code("ancestry_unreadable")
    })
}
