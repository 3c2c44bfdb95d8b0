//! The append-only Merkle tree of RFC 9162, and its verifiers.
//! Spec: §15.6, §2
//!
//! A leaf is `H(00 ‖ data)`, a node is `H(01 ‖ left ‖ right)`, and the empty tree's root is `H()`.
//! The verifiers return false for malformed input, and never read more hashes than a path in the
//! tree has.

mod verify;

use alloc::vec::Vec;

use sha2::{Digest as _, Sha256};

use super::map::{NodeHash, hash_node};

pub use verify::{root_through, verify_consistency, verify_inclusion};

/// The hash of a leaf's data.
#[must_use]
pub fn leaf_hash(data: &[u8]) -> NodeHash {
    let mut hash = Sha256::new();
    hash.update([0x00]);
    hash.update(data);
    hash.finalize().into()
}

/// A log of leaf hashes that caches the roots of its full subtrees. It can generate proofs for any
/// past size.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MerkleLog {
    /// `levels[l][i]` is the root of the full subtree of the `2^l` leaves from `i · 2^l` on.
    levels: Vec<Vec<NodeHash>>,
}

impl MerkleLog {
    /// The empty log.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Creates a log from these leaf hashes.
    pub fn of(leaves: impl IntoIterator<Item = NodeHash>) -> Self {
        let mut log = Self::new();
        for leaf in leaves {
            log.push(leaf);
        }
        log
    }

    /// Returns the number of leaves.
    #[must_use]
    pub fn size(&self) -> u64 {
        self.levels.first().map_or(0, |leaves| leaves.len() as u64)
    }

    /// Appends a leaf's hash. Cost: two hashes on average.
    pub fn push(&mut self, leaf: NodeHash) {
        let mut hash = leaf;
        let mut level = 0;
        loop {
            if self.levels.len() <= level {
                self.levels.push(Vec::new());
            }
            let Some(row) = self.levels.get_mut(level) else { return };
            row.push(hash);
            // If this level now has an even number of hashes, its last two complete a subtree,
            // whose root goes on the next level.
            match row.as_slice() {
                [.., left, right] if row.len().is_multiple_of(2) => hash = hash_node(left, right),
                _ => return,
            }
            level = level.saturating_add(1);
        }
    }

    /// A leaf's hash.
    #[must_use]
    pub fn leaf(&self, index: u64) -> Option<&NodeHash> {
        self.levels.first()?.get(usize::try_from(index).ok()?)
    }

    /// The root of the first `size` leaves; `None` past the end.
    #[must_use]
    pub fn root_at(&self, size: u64) -> Option<NodeHash> {
        if size == 0 {
            return Some(Sha256::digest([]).into());
        }
        (size <= self.size()).then(|| self.subtree_root(0, size)).flatten()
    }

    /// The root of all leaves.
    #[must_use]
    pub fn root(&self) -> NodeHash {
        self.root_at(self.size()).unwrap_or_default()
    }

    /// Returns the root that the log would have with one more leaf. Used to plan an epoch before
    /// storing it.
    #[must_use]
    pub fn root_with(&self, leaf: NodeHash) -> NodeHash {
        // Fold in the existing full subtrees, smallest first, each as the left child.
        let mut remaining_size = self.size();
        let mut hash = leaf;
        for row in &self.levels {
            if remaining_size & 1 == 1
                && !row.len().is_multiple_of(2)
                && let Some(left) = row.last()
            {
                hash = hash_node(left, &hash);
            }
            remaining_size >>= 1;
        }
        hash
    }

    /// The audit path of a leaf in the tree of the first `size` leaves, the leaf's sibling first; `None` past the end.
    #[must_use]
    pub fn prove_inclusion(&self, index: u64, size: u64) -> Option<Vec<NodeHash>> {
        if index >= size || size > self.size() {
            return None;
        }
        let mut path = Vec::with_capacity(32);
        let mut range_start = 0u64;
        let mut range_end = size;
        let mut top_down_path = Vec::with_capacity(32);
        while range_end.saturating_sub(range_start) > 1 {
            let middle = range_start
                .saturating_add(left_subtree_size(range_end.saturating_sub(range_start)));
            if index < middle {
                top_down_path.push((middle, range_end));
                range_end = middle;
            } else {
                top_down_path.push((range_start, middle));
                range_start = middle;
            }
        }
        for (range_start, range_end) in top_down_path.into_iter().rev() {
            path.push(self.subtree_root(range_start, range_end)?);
        }
        Some(path)
    }

    /// Proves that the tree of `first` leaves is a prefix of the tree of `size` leaves. Returns
    /// `None` if a size is out of range or `first` is 0.
    #[must_use]
    pub fn prove_consistency(&self, first: u64, size: u64) -> Option<Vec<NodeHash>> {
        if first == 0 || first > size || size > self.size() {
            return None;
        }
        let mut range_start = 0u64;
        let mut range_end = size;
        let mut top_down_path = Vec::with_capacity(32);
        // Descend along the right edge of the first tree until a subtree lies entirely within it.
        while first < range_end {
            let middle = range_start
                .saturating_add(left_subtree_size(range_end.saturating_sub(range_start)));
            if first <= middle {
                top_down_path.push((middle, range_end));
                range_end = middle;
            } else {
                top_down_path.push((range_start, middle));
                range_start = middle;
            }
        }
        let mut proof = Vec::with_capacity(top_down_path.len().saturating_add(1));
        if range_start > 0 {
            proof.push(self.subtree_root(range_start, range_end)?);
        }
        for (range_start, range_end) in top_down_path.into_iter().rev() {
            proof.push(self.subtree_root(range_start, range_end)?);
        }
        Some(proof)
    }

    /// Returns the root of the leaves from `from` up to but excluding `to`, which must form a
    /// subtree at some size of the log.
    fn subtree_root(&self, from: u64, to: u64) -> Option<NodeHash> {
        let mut range_start = from;
        let mut full_subtree_roots = Vec::with_capacity(32);
        // Collect the largest full subtrees that fit, from left to right.
        while range_start < to {
            let level = to.saturating_sub(range_start).ilog2();
            let index = usize::try_from(range_start >> level).ok()?;
            full_subtree_roots.push(*self.levels.get(usize::try_from(level).ok()?)?.get(index)?);
            range_start = range_start.saturating_add(1 << level);
        }
        full_subtree_roots.into_iter().rev().reduce(|right, left| hash_node(&left, &right))
    }
}

/// Returns the size of the left subtree of `count` leaves (at least 2): the largest power of two
/// below `count`.
fn left_subtree_size(count: u64) -> u64 {
    1 << count.saturating_sub(1).max(1).ilog2()
}

#[cfg(test)]
mod tests;
