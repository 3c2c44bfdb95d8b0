//! Frames that are about to reach the owner: a commit waits a moment for them.
//! Spec: §7 "Group commit"
//!
//! A commit costs nearly the same for one envelope as for a hundred. While connections read and verify without a pause, the
//! owner would otherwise run for every few frames that are ready, and spend on commits the CPU that the next frames need. A
//! frame behind which nothing is at hand is not waited for, so one that comes alone is committed at once.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Counts the connections that have a frame in the making. Clones count together.
#[derive(Clone, Debug, Default)]
pub(crate) struct Coming(Arc<AtomicUsize>);

/// One frame in the making, until it is dropped.
#[derive(Debug)]
pub(crate) struct Made(Coming);

impl Coming {
    /// A frame is in the making.
    pub(crate) fn one(&self) -> Made {
        // The count is a hint: nothing else is read by it.
        self.0.fetch_add(1, Ordering::Relaxed);
        Made(self.clone())
    }

    /// Whether any frame is in the making.
    pub(crate) fn any(&self) -> bool {
        self.0.load(Ordering::Relaxed) > 0
    }
}

impl Drop for Made {
    fn drop(&mut self) {
        self.0.0.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whoever_gives_up_a_frame_is_not_waited_for() {
        let coming = Coming::default();
        let first = coming.one();
        let second = coming.clone().one();
        drop(first);
        assert!(coming.any());
        drop(second);
        assert!(!coming.any());
    }
}
