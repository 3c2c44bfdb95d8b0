//! The whole map, as a persistent value: an old map stays what it was, and shares what did not change.
//! Spec: §15.5, §15.10 "Epochs"
//!
//! Paths without a fork are folded: the tree holds one leaf a person and one branch less, and beside each child the
//! hash that stands in the branch's own hash. So a proof of a person is read off the path and hashes nothing, and a
//! batch of changes hashes each node above them once.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::hash::{self, DEPTH, MapKey, NodeHash, climb, empty_subtree, node};
use super::proof::MapProof;
use crate::ids::Hash;

/// A map of persons to values.
#[derive(Clone, Debug)]
pub struct PersonMap {
    top: Option<Link>,
    root: NodeHash,
    len: usize,
}

/// A map after a batch of changes.
#[derive(Clone, Debug)]
pub struct Changed {
    /// The map.
    pub map: PersonMap,
    /// The edges of the leaves that the batch wrote or moved, in no particular order.
    pub edges: Vec<LeafEdge>,
}

/// The hash of the folded path above a leaf: all but one in twenty of a map's hashes are in these.
///
/// A store that keeps them starts without making them again: see [`PersonMap::resume`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeafEdge {
    /// The leaf's key.
    pub key: MapKey,
    /// The leaf's value.
    pub value: NodeHash,
    /// The hash of the subtree that holds the leaf alone, where it meets a branch.
    pub hash: NodeHash,
}

/// How two independent halves of a batch are done: one after the other, or on two threads that the caller lends.
pub trait Split: Sync {
    /// Does both.
    fn both<A: Send, B: Send>(
        &self,
        left: impl FnOnce() -> A + Send,
        right: impl FnOnce() -> B + Send,
    ) -> (A, B);
}

/// One after the other.
#[derive(Clone, Copy, Debug, Default)]
pub struct InOrder;

impl Split for InOrder {
    fn both<A: Send, B: Send>(
        &self,
        left: impl FnOnce() -> A + Send,
        right: impl FnOnce() -> B + Send,
    ) -> (A, B) {
        (left(), right())
    }
}

/// A subtree on its own: one person, or a fork.
#[derive(Clone, Debug)]
enum Link {
    Leaf(Leaf),
    Branch(Branch),
}

#[derive(Clone, Copy, Debug)]
struct Leaf {
    key: MapKey,
    value: NodeHash,
}

/// A fork, by what hangs below it.
///
/// Leaves stand in the node itself: an allocation, its counts and a pointer for each would be a fifth of the map.
#[derive(Clone, Debug)]
enum Branch {
    Leaves(Arc<Node<Leaf, Leaf>>),
    LeafLeft(Arc<Node<Leaf, Branch>>),
    LeafRight(Arc<Node<Branch, Leaf>>),
    Branches(Arc<Node<Branch, Branch>>),
}

#[derive(Debug)]
struct Node<L, R> {
    /// The bit on which its persons differ first.
    at: u8,
    left: L,
    right: R,
    /// The children's hashes one level below.
    left_hash: NodeHash,
    right_hash: NodeHash,
}

/// A subtree in its place.
#[derive(Clone, Copy, Debug)]
enum Below<'a> {
    Leaf(&'a Leaf),
    Branch(&'a Branch),
}

/// A node, whatever it holds.
#[derive(Clone, Copy, Debug)]
struct Fork<'a> {
    at: usize,
    left: Below<'a>,
    right: Below<'a>,
    left_hash: &'a NodeHash,
    right_hash: &'a NodeHash,
}

/// A change: the person's key and their new value.
type Change = (MapKey, NodeHash);

impl Default for PersonMap {
    fn default() -> Self {
        Self::new()
    }
}

impl PersonMap {
    /// The empty map.
    #[must_use]
    pub fn new() -> Self {
        Self { top: None, root: *empty_subtree(DEPTH), len: 0 }
    }

    /// How many persons it holds, erased ones included.
    #[must_use]
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether it holds nobody.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Its root, which commits to everybody.
    #[must_use]
    pub fn root(&self) -> Hash {
        hash::as_text(&self.root)
    }

    /// A person's value.
    #[must_use]
    pub fn get(&self, key: &MapKey) -> Option<NodeHash> {
        let leaf = self.nearest(key, |_| ())?;
        (leaf.key == *key).then_some(leaf.value)
    }

    /// This map with these changes; of two for one person the later one counts. Nobody ever leaves a map.
    ///
    /// Cost: about 256 hashes a change, less one for each level that changes share.
    #[must_use]
    pub fn update(&self, changes: impl IntoIterator<Item = (MapKey, NodeHash)>) -> Changed {
        self.update_split(changes, &InOrder)
    }

    /// As [`update`](Self::update), with the halves of large batches done as `split` does them.
    #[must_use]
    pub fn update_split(
        &self,
        changes: impl IntoIterator<Item = (MapKey, NodeHash)>,
        split: &impl Split,
    ) -> Changed {
        let mut sorted: Vec<Change> = changes.into_iter().collect();
        sorted.reverse();
        sorted.sort_by_key(|(key, _)| *key);
        sorted.dedup_by_key(|(key, _)| *key);
        let mut edges = Vec::with_capacity(sorted.len());
        let old = self.top.as_ref().map(Link::below);
        let Some((top, root, new)) = put(old, &sorted, 0, &mut edges, split) else {
            return Changed { map: self.clone(), edges };
        };
        Changed { map: Self { top: Some(top), root, len: self.len.saturating_add(new) }, edges }
    }

    /// The proof of what this map holds for a key. A person's own proof is read and not hashed; that a person is
    /// absent may cost up to 256 hashes.
    #[must_use]
    pub fn prove(&self, key: &MapKey) -> MapProof {
        let mut path: Vec<Fork<'_>> = Vec::with_capacity(32);
        let Some(leaf) = self.nearest(key, |fork| path.push(fork)) else {
            return MapProof::of(core::iter::empty());
        };
        let shared = key.shared(&leaf.key);
        // Below the bit on which the path is left, the neighbours are no longer the person's.
        let below = path.iter().position(|fork| fork.at > shared).unwrap_or(path.len());
        let (on, off) = path.split_at(below);
        let left_at = (shared < DEPTH).then(|| {
            let height = DEPTH.saturating_sub(1).saturating_sub(shared);
            let subtree = match off.first() {
                Some(fork) => climb(&leaf.key, fork.hash(), fork.height(), height),
                None => climb(&leaf.key, hash::leaf(&leaf.key, &leaf.value), 0, height),
            };
            (height, subtree)
        });
        let siblings = on.iter().rev().map(|fork| {
            let sibling = if key.bit(fork.at) { fork.left_hash } else { fork.right_hash };
            (fork.height().saturating_sub(1), *sibling)
        });
        MapProof::of(left_at.into_iter().chain(siblings))
    }

    /// The map of leaves whose edges a store kept, in the order of their keys.
    ///
    /// `None` unless it has this root: a stored edge is believed for no other reason. Cost: about one hash a person,
    /// against 245 for making the map anew.
    #[must_use]
    pub fn resume(leaves: &[LeafEdge], root: &Hash) -> Option<Self> {
        if !leaves.is_sorted_by(|a, b| a.key < b.key) {
            return None;
        }
        let map = match gather(leaves, 0) {
            None => Self::new(),
            Some((top, root)) => Self { top: Some(top), root, len: leaves.len() },
        };
        (map.root() == *root).then_some(map)
    }

    /// Every leaf and its edge, in the order of the keys: what [`resume`](Self::resume) takes.
    #[must_use]
    pub fn leaves(&self) -> Vec<LeafEdge> {
        let mut leaves = Vec::with_capacity(self.len);
        if let Some(top) = &self.top {
            top.below().visit(self.root, &mut leaves);
        }
        leaves
    }

    /// The leaf that a walk by the bits of `key` ends at: the key's own if the map holds it.
    fn nearest<'a>(&'a self, key: &MapKey, mut pass: impl FnMut(Fork<'a>)) -> Option<&'a Leaf> {
        let mut below = self.top.as_ref()?.below();
        loop {
            match below {
                Below::Leaf(leaf) => return Some(leaf),
                Below::Branch(branch) => {
                    let fork = branch.fork();
                    pass(fork);
                    below = if key.bit(fork.at) { fork.right } else { fork.left };
                }
            }
        }
    }
}

impl Fork<'_> {
    fn height(&self) -> usize {
        DEPTH.saturating_sub(self.at)
    }

    fn hash(&self) -> NodeHash {
        node(self.left_hash, self.right_hash)
    }
}

impl<L, R> Node<L, R> {
    fn fork<'a>(&'a self, left: Below<'a>, right: Below<'a>) -> Fork<'a> {
        let Self { at, left_hash, right_hash, .. } = self;
        Fork { at: usize::from(*at), left, right, left_hash, right_hash }
    }
}

impl Branch {
    /// The fork at bit `at` of two subtrees with their hashes one level below it.
    fn new(
        at: u8,
        (left, left_hash): (Link, NodeHash),
        (right, right_hash): (Link, NodeHash),
    ) -> Self {
        match (left, right) {
            (Link::Leaf(left), Link::Leaf(right)) => {
                Self::Leaves(Arc::new(Node { at, left, right, left_hash, right_hash }))
            }
            (Link::Leaf(left), Link::Branch(right)) => {
                Self::LeafLeft(Arc::new(Node { at, left, right, left_hash, right_hash }))
            }
            (Link::Branch(left), Link::Leaf(right)) => {
                Self::LeafRight(Arc::new(Node { at, left, right, left_hash, right_hash }))
            }
            (Link::Branch(left), Link::Branch(right)) => {
                Self::Branches(Arc::new(Node { at, left, right, left_hash, right_hash }))
            }
        }
    }

    fn fork(&self) -> Fork<'_> {
        match self {
            Self::Leaves(node) => node.fork(Below::Leaf(&node.left), Below::Leaf(&node.right)),
            Self::LeafLeft(node) => node.fork(Below::Leaf(&node.left), Below::Branch(&node.right)),
            Self::LeafRight(node) => node.fork(Below::Branch(&node.left), Below::Leaf(&node.right)),
            Self::Branches(node) => {
                node.fork(Below::Branch(&node.left), Below::Branch(&node.right))
            }
        }
    }
}

impl Link {
    fn below(&self) -> Below<'_> {
        match self {
            Self::Leaf(leaf) => Below::Leaf(leaf),
            Self::Branch(branch) => Below::Branch(branch),
        }
    }
}

impl Below<'_> {
    /// It on its own: a copy of a leaf, a share of a branch.
    fn link(self) -> Link {
        match self {
            Self::Leaf(leaf) => Link::Leaf(*leaf),
            Self::Branch(branch) => Link::Branch(branch.clone()),
        }
    }

    /// A key in it: its leading bits are those of the folded path.
    fn key(self) -> MapKey {
        let mut below = self;
        loop {
            match below {
                Below::Leaf(leaf) => return leaf.key,
                Below::Branch(branch) => below = branch.fork().left,
            }
        }
    }

    /// The bit on which it forks.
    fn place(self) -> usize {
        match self {
            Self::Leaf(_) => DEPTH,
            Self::Branch(branch) => branch.fork().at,
        }
    }

    /// Its hash at a height to which its path was not folded before; a leaf's edge is written down.
    fn hash_at(self, height: usize, edges: &mut Vec<LeafEdge>) -> NodeHash {
        match self {
            Self::Leaf(leaf) => edge(leaf, height, edges),
            Self::Branch(branch) => {
                let fork = branch.fork();
                climb(&self.key(), fork.hash(), fork.height(), height)
            }
        }
    }

    fn visit(self, hash: NodeHash, leaves: &mut Vec<LeafEdge>) {
        match self {
            Self::Leaf(leaf) => leaves.push(LeafEdge { key: leaf.key, value: leaf.value, hash }),
            Self::Branch(branch) => {
                let fork = branch.fork();
                fork.left.visit(*fork.left_hash, leaves);
                fork.right.visit(*fork.right_hash, leaves);
            }
        }
    }
}

fn edge(leaf: &Leaf, height: usize, edges: &mut Vec<LeafEdge>) -> NodeHash {
    let hash = climb(&leaf.key, hash::leaf(&leaf.key, &leaf.value), 0, height);
    edges.push(LeafEdge { key: leaf.key, value: leaf.value, hash });
    hash
}

/// A subtree, its hash at a height, and how many persons are new in it.
type Put = (Link, NodeHash, usize);

/// Batches of this size are split: below it, a thread costs more than it brings.
const SPLIT_FROM: usize = 512;

/// The subtree of `old` and `changes`, whose keys share their first `depth` bits; its hash is that at their end.
///
/// `None` when there is neither. `changes` are in order, one a key. The recursion is at most 256 deep.
fn put(
    old: Option<Below<'_>>,
    changes: &[Change],
    depth: usize,
    edges: &mut Vec<LeafEdge>,
    split: &impl Split,
) -> Option<Put> {
    let height = DEPTH.saturating_sub(depth);
    let (Some((first, value)), Some((last, _))) = (changes.first(), changes.last()) else {
        return old.map(|old| (old.link(), old.hash_at(height, edges), 0));
    };
    let old_fork = old.map_or(DEPTH, |old| old.place().min(old.key().shared(first)));
    let at = old_fork.min(first.shared(last));
    let Ok(place) = u8::try_from(at) else {
        // One person: new, or with another value.
        let leaf = Leaf { key: *first, value: *value };
        let hash = edge(&leaf, height, edges);
        return Some((Link::Leaf(leaf), hash, usize::from(old.is_none())));
    };
    let (left, right) = changes.split_at(changes.partition_point(|(key, _)| !key.bit(at)));
    let below = at.saturating_add(1);
    // What hangs to either side so far, with its hash where that is known.
    let (old_left, old_right) = match old {
        Some(Below::Branch(branch)) if branch.fork().at == at => {
            let Fork { left, right, left_hash, right_hash, .. } = branch.fork();
            (Some((left, Some(*left_hash))), Some((right, Some(*right_hash))))
        }
        Some(old) if old.key().bit(at) => (None, Some((old, None))),
        old => (old.map(|old| (old, None)), None),
    };
    let side = |old: Option<(Below<'_>, Option<NodeHash>)>,
                changes: &[Change],
                edges: &mut Vec<LeafEdge>| match old {
        Some((old, Some(hash))) if changes.is_empty() => Some((old.link(), hash, 0)),
        old => put(old.map(|(old, _)| old), changes, below, edges, split),
    };
    let (left, right) = if left.len().min(right.len()) >= SPLIT_FROM {
        let mut more = Vec::with_capacity(right.len());
        let done = split.both(|| side(old_left, left, edges), || side(old_right, right, &mut more));
        edges.append(&mut more);
        done
    } else {
        let left = side(old_left, left, edges);
        (left, side(old_right, right, edges))
    };
    // Always: a fork has persons on both sides.
    let ((left, left_hash, left_new), (right, right_hash, right_new)) = left.zip(right)?;
    let branch = Branch::new(place, (left, left_hash), (right, right_hash));
    let fork = branch.fork();
    let hash = climb(first, fork.hash(), fork.height(), height);
    Some((Link::Branch(branch), hash, left_new.saturating_add(right_new)))
}

/// The subtree of leaves with known edges, which share their first `depth` bits.
fn gather(leaves: &[LeafEdge], depth: usize) -> Option<(Link, NodeHash)> {
    let first = leaves.first()?;
    let last = leaves.last()?;
    let at = first.key.shared(&last.key);
    let Ok(place) = u8::try_from(at) else {
        return Some((Link::Leaf(Leaf { key: first.key, value: first.value }), first.hash));
    };
    let (left, right) = leaves.split_at(leaves.partition_point(|leaf| !leaf.key.bit(at)));
    let below = at.saturating_add(1);
    let branch = Branch::new(place, gather(left, below)?, gather(right, below)?);
    let fork = branch.fork();
    let hash = climb(&first.key, fork.hash(), fork.height(), DEPTH.saturating_sub(depth));
    Some((Link::Branch(branch), hash))
}

#[cfg(test)]
mod tests;
