//! Reads the sentences that versions before 0.6.0 use in place of fields.
//! Spec: §8.2

use crate::shapes::TaskStatus;

/// Whether an older daemon's status text says that a cancel is unconfirmed.
pub(crate) fn says_cancel_pending(text: &str) -> bool {
    text.ends_with(TaskStatus::CANCEL_PENDING)
}
