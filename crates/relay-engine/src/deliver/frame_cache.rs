//! Caches frames that were committed while their sender's delivery window was full. Under load
//! nearly every delivery has to wait, and without the cache would be read back from the database.
//! Spec: §7

use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Maximum bytes of cached frames across all links. A frame that does not fit is read from the
/// database when its turn comes.
const ROOM: usize = 4 * 1_048_576;

/// The cache's capacity and usage. Clones share both.
#[derive(Clone, Debug)]
pub(crate) struct FrameCache {
    room: usize,
    held: Arc<AtomicUsize>,
}

/// A cached frame. Dropping it frees its space in the cache.
#[derive(Debug)]
pub(crate) struct CachedFrame {
    frame: Arc<str>,
    held: Arc<AtomicUsize>,
}

impl FrameCache {
    pub(crate) fn with_capacity(room: usize) -> Self {
        Self { room, held: Arc::default() }
    }

    /// Caches a frame, if there is room.
    pub(crate) fn try_cache(&self, frame: &Arc<str>) -> Option<CachedFrame> {
        // Only the engine's own thread adds frames.
        if self.held.load(Ordering::Relaxed).saturating_add(frame.len()) > self.room {
            return None;
        }
        self.held.fetch_add(frame.len(), Ordering::Relaxed);
        Some(CachedFrame { frame: Arc::clone(frame), held: Arc::clone(&self.held) })
    }

    #[cfg(test)]
    pub(crate) fn cached_bytes(&self) -> usize {
        self.held.load(Ordering::Relaxed)
    }
}

impl Default for FrameCache {
    fn default() -> Self {
        Self::with_capacity(ROOM)
    }
}

impl Deref for CachedFrame {
    type Target = Arc<str>;

    fn deref(&self) -> &Arc<str> {
        &self.frame
    }
}

impl Drop for CachedFrame {
    fn drop(&mut self) {
        self.held.fetch_sub(self.frame.len(), Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frame_cache_is_bounded_and_frees_dropped_frames() {
        let shelf = FrameCache::with_capacity(10);
        let frame = Arc::from("four");
        let first = shelf.try_cache(&frame).unwrap();
        let second = shelf.clone().try_cache(&frame).unwrap();
        assert!(shelf.try_cache(&frame).is_none());
        assert_eq!(&**first, "four");
        drop(first);
        assert!(shelf.try_cache(&frame).is_some());
        drop(second);
        assert_eq!(shelf.cached_bytes(), 0);
    }
}
