//! Helpers for the map benchmarks: the lower bound on an update's cost, and a two-thread splitter.

use std::thread;

use messaging_core::directory::{MapKey, NodeHash, Split};

/// Counts the distinct nodes on the paths of these keys, which an update of the keys must hash.
pub(crate) fn nodes(changes: &[(MapKey, NodeHash)]) -> usize {
    let mut keys: Vec<NodeHash> = changes.iter().map(|(key, _)| key.to_bytes()).collect();
    keys.sort_unstable();
    let shared = |a: &NodeHash, b: &NodeHash| {
        let same = a.iter().zip(b).take_while(|(a, b)| a == b).count();
        let bits = a.get(same).zip(b.get(same)).map_or(0, |(a, b)| (a ^ b).leading_zeros());
        same * 8 + bits as usize
    };
    let first = keys.len().min(1) * 257;
    keys.iter().zip(keys.iter().skip(1)).map(|(a, b)| 256 - shared(a, b)).sum::<usize>() + first
}

/// A splitter that runs the two halves on two threads.
pub(crate) struct Threads;

impl Split for Threads {
    fn both<A: Send, B: Send>(
        &self,
        left: impl FnOnce() -> A + Send,
        right: impl FnOnce() -> B + Send,
    ) -> (A, B) {
        thread::scope(|scope| {
            let right = scope.spawn(right);
            (left(), right.join().expect("a half"))
        })
    }
}
