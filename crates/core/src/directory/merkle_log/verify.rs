//! Verifies inclusion and consistency proofs.
//! Spec: §15.6

use super::super::map::{NodeHash, hash_node};

/// Whether the leaf at `index` of the tree of `size` leaves with `root` has this hash.
///
/// Cost: one hash per path element, for at most 64 elements.
#[must_use]
pub fn verify_inclusion(
    index: u64,
    size: u64,
    leaf: &NodeHash,
    path: &[NodeHash],
    root: &NodeHash,
) -> bool {
    if index >= size {
        return false;
    }
    let mut at = index;
    let mut last = size.saturating_sub(1);
    let mut hash = *leaf;
    for sibling in path {
        if last == 0 {
            return false;
        }
        if at & 1 == 1 || at == last {
            hash = hash_node(sibling, &hash);
            // Skip levels on the right edge, where the path has no sibling.
            while at & 1 == 0 && at != 0 {
                at >>= 1;
                last >>= 1;
            }
        } else {
            hash = hash_node(&hash, sibling);
        }
        at >>= 1;
        last >>= 1;
    }
    last == 0 && hash == *root
}

/// Computes the root that the log had when the leaf at `index` was its last, from the leaf's path
/// in a later tree.
///
/// The left siblings of a path cover all earlier leaves. The result is trustworthy only if the path
/// [verifies](verify_inclusion). Returns `None` if the path is longer than the tree's height. Cost:
/// as `verify_inclusion`.
#[must_use]
pub fn root_through(index: u64, size: u64, leaf: &NodeHash, path: &[NodeHash]) -> Option<NodeHash> {
    let mut at = index;
    let mut last = size.checked_sub(1)?;
    let mut hash = *leaf;
    for sibling in path {
        if last == 0 {
            return None;
        }
        if at & 1 == 1 || at == last {
            hash = hash_node(sibling, &hash);
            while at & 1 == 0 && at != 0 {
                at >>= 1;
                last >>= 1;
            }
        }
        at >>= 1;
        last >>= 1;
    }
    Some(hash)
}

/// Whether the tree of `first` leaves with `first_root` is a prefix of the tree of `second` leaves
/// with `second_root`.
///
/// For equal sizes, the proof must be empty and the roots equal. An empty first tree always fails.
/// Cost: two hashes per proof element, for at most 65 elements.
#[must_use]
pub fn verify_consistency(
    first: u64,
    second: u64,
    first_root: &NodeHash,
    second_root: &NodeHash,
    proof: &[NodeHash],
) -> bool {
    if first == 0 || first > second {
        return false;
    }
    if first == second {
        return proof.is_empty() && first_root == second_root;
    }

    // If the first tree's size is a power of two, it is a subtree of the second, so the proof omits
    // its root.
    let (start, rest) = match proof.split_first() {
        None => return false,
        Some(_) if first.is_power_of_two() => (first_root, proof),
        Some((start, rest)) => (start, rest),
    };
    let mut at = first.saturating_sub(1);
    let mut last = second.saturating_sub(1);
    while at & 1 == 1 {
        at >>= 1;
        last >>= 1;
    }

    let mut of_first = *start;
    let mut of_second = *start;
    for sibling in rest {
        if last == 0 {
            return false;
        }
        if at & 1 == 1 || at == last {
            of_first = hash_node(sibling, &of_first);
            of_second = hash_node(sibling, &of_second);
            while at & 1 == 0 && at != 0 {
                at >>= 1;
                last >>= 1;
            }
        } else {
            of_second = hash_node(&of_second, sibling);
        }
        at >>= 1;
        last >>= 1;
    }
    last == 0 && of_first == *first_root && of_second == *second_root
}
