//! Checks that an agent's shell can be told from the person's.
//! Spec: §11, §8.2 "Two sockets"

use super::Check;
use crate::speaker::Speaker;

/// Warns if the process table cannot be read.
pub(super) fn check(speaker: &Speaker) -> Option<Check> {
    matches!(speaker, Speaker::Unknown).then(|| {
        Check::warn(
            "ancestry",
            "the process table cannot be read: hooks deliver nothing, and the person's commands need --yes and \
             MESSAGING_AS_PERSON=1",
            "mount /proc, or run outside the sandbox that hides other processes.",
        )
        .coded("ancestry_unreadable")
    })
}
