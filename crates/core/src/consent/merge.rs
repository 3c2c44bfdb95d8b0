//! Picks the winner between two copies of the grant for one subject.
//! Spec: §6.9 "Merging" `preferGrant`
//!
//! The order is total for a given set of current devices. Devices that saw the same copies
//! therefore keep the same grant, regardless of arrival order or duplicates.

use core::cmp::{Ordering, Reverse};

use super::ConsentGrant;
use crate::ids::MachineId;

/// Compares two copies for one subject. Returns [`Greater`](Ordering::Greater) if the first wins.
///
/// The later `ts` wins, then the larger id. A tie means that one grant was signed twice: the copy
/// whose signer is `current` wins, then the smaller `by`, then the smaller signature. Copies that
/// tie on all of these are identical.
#[must_use]
pub fn prefer(
    a: &ConsentGrant,
    b: &ConsentGrant,
    current: impl Fn(&MachineId) -> bool,
) -> Ordering {
    let rank = |grant: &ConsentGrant| {
        (grant.ts, grant.id, current(&grant.by), Reverse(grant.by), Reverse(grant.sig))
    };
    rank(a).cmp(&rank(b))
}

/// Returns the winning copy for one subject, or `None` if there are no copies.
#[must_use]
pub fn merge<'a, G: core::ops::Deref<Target = ConsentGrant>>(
    copies: impl IntoIterator<Item = &'a G>,
    current: impl Fn(&MachineId) -> bool,
) -> Option<&'a G> {
    copies.into_iter().reduce(|held, next| {
        if prefer(next, held, &current) == Ordering::Greater { next } else { held }
    })
}
