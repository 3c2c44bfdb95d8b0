//! Map proofs and their verification.
//! Spec: §15.5 "map proof"
//!
//! Verification takes one hash per level, so its cost is the same for every proof.

use alloc::string::String;
use alloc::vec::Vec;

#[cfg(feature = "schema")]
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use super::hash::{self, DEPTH, MapKey, NodeHash, empty_subtree};
use super::value::MapLeaf;
use crate::b64;
use crate::code::Failure;
use crate::ids::{Hash, HostedPerson};

/// The non-empty siblings on a person's path, from the leaf up.
///
/// A value of this type is always well formed: it has one sibling per set bit, and no sibling is
/// empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MapProof {
    /// Bit `h` is set when the sibling at height `h` is not empty.
    bitmap: NodeHash,
    /// The non-empty siblings, bottom up.
    siblings: Vec<NodeHash>,
}

impl MapProof {
    /// Builds a proof from `(height, sibling)` pairs in ascending order of height.
    pub(super) fn of(siblings: impl Iterator<Item = (usize, NodeHash)>) -> Self {
        let mut bitmap = [0; 32];
        let siblings = siblings
            .map(|(height, sibling)| {
                if let Some(byte) = bitmap.get_mut(height >> 3) {
                    *byte |= 0x80 >> (height & 7);
                }
                sibling
            })
            .collect();
        Self { bitmap, siblings }
    }

    /// Builds a proof from its parts and validates it.
    ///
    /// Errors: `invalid_request` if the number of siblings differs from the number of set bits, or
    /// a sibling is the empty subtree of its height.
    pub fn new(bitmap: NodeHash, siblings: Vec<NodeHash>) -> Result<Self, Failure> {
        let proof = Self { bitmap, siblings };
        let set_bit_count: u32 = proof.bitmap.iter().map(|byte| byte.count_ones()).sum();
        if usize::try_from(set_bit_count) != Ok(proof.siblings.len()) {
            return Err(Failure::invalid("mapProof.siblings"));
        }
        let mut listed_siblings = proof.siblings.iter();
        for height in (0..DEPTH).filter(|height| proof.has_sibling_at(*height)) {
            if listed_siblings.next() == Some(empty_subtree(height)) {
                return Err(Failure::invalid("mapProof.siblings"));
            }
        }
        Ok(proof)
    }

    fn has_sibling_at(&self, height: usize) -> bool {
        self.bitmap.get(height >> 3).is_some_and(|byte| byte & (0x80 >> (height & 7)) != 0)
    }

    /// Computes the root of the map that has `leaf` at `key`. Cost: 257 hashes.
    #[must_use]
    pub fn root(&self, key: &MapKey, leaf: MapLeaf) -> NodeHash {
        let leaf_hash = leaf.hash(key);
        self.siblings_by_height().enumerate().fold(leaf_hash, |below, (height, sibling)| {
            hash::parent_hash(key, height, &below, sibling)
        })
    }

    /// The sibling at every height, empty ones included.
    fn siblings_by_height(&self) -> impl Iterator<Item = &NodeHash> {
        let mut siblings = self.siblings.iter();
        (0..DEPTH).map(move |height| {
            let empty_hash = empty_subtree(height);
            if self.has_sibling_at(height) {
                siblings.next().unwrap_or(empty_hash)
            } else {
                empty_hash
            }
        })
    }
}

/// Computes the map root that a proof implies. Cost: 257 hashes.
#[must_use]
pub fn map_root_from_proof(person: &HostedPerson, leaf: MapLeaf, proof: &MapProof) -> Hash {
    hash::as_text(&proof.root(&MapKey::of(person), leaf))
}

/// Whether the map with `root` contains `leaf` for a person. Cost: 257 hashes.
#[must_use]
pub fn verify_map_proof(
    root: &Hash,
    person: &HostedPerson,
    leaf: MapLeaf,
    proof: &MapProof,
) -> bool {
    map_root_from_proof(person, leaf, proof) == *root
}

/// Computes the map root after exactly these changes. Returns `None` if there are no changes.
///
/// Each change is a person's key, their proof in the previous map, and their new value. Given all
/// of an epoch's changes, this recomputes its map root without the map. The proofs must have been
/// verified against the same root. Only one change per key is used. Cost: at most 257 hashes per
/// change.
#[must_use]
pub fn map_root_after(changes: &[(MapKey, &MapProof, MapLeaf)]) -> Option<NodeHash> {
    let mut nodes: Vec<_> = changes
        .iter()
        .map(|(key, proof, leaf)| (*key, proof.siblings_by_height(), leaf.hash(key)))
        .collect();
    nodes.sort_by_key(|(key, ..)| *key);
    nodes.dedup_by_key(|(key, ..)| *key);
    for height in 0..DEPTH {
        let parent_depth = DEPTH.saturating_sub(1).saturating_sub(height);
        let mut parent_nodes = Vec::with_capacity(nodes.len());
        let mut remaining_nodes = nodes.into_iter().peekable();
        while let Some((key, mut beside, below)) = remaining_nodes.next() {
            let old_sibling = beside.next()?;
            // If the sibling changed too, use its new hash.
            let sibling = match remaining_nodes
                .next_if(|(next, ..)| key.common_prefix_bits(next) >= parent_depth)
            {
                Some((_, _, changed)) => changed,
                None => *old_sibling,
            };
            parent_nodes.push((key, beside, hash::parent_hash(&key, height, &below, &sibling)));
        }
        nodes = parent_nodes;
    }
    nodes.first().map(|(_, _, root)| *root)
}

#[derive(Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
struct Wire {
    bitmap: Hash,
    siblings: Siblings,
}

/// Sibling hashes, decoded directly to bytes because a proof may have 256 of them.
struct Siblings(Vec<NodeHash>);

impl Serialize for MapProof {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let siblings = Siblings(self.siblings.clone());
        Wire { bitmap: Hash::from_bytes(&self.bitmap), siblings }.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for MapProof {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let Wire { bitmap, siblings } = Wire::deserialize(deserializer)?;
        Self::new(bitmap.to_bytes(), siblings.0).map_err(de::Error::custom)
    }
}

#[cfg(feature = "schema")]
impl JsonSchema for MapProof {
    fn schema_name() -> alloc::borrow::Cow<'static, str> {
        "MapProof".into()
    }
    fn json_schema(generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
        Wire::json_schema(generator)
    }
}

#[cfg(feature = "schema")]
impl JsonSchema for Siblings {
    fn inline_schema() -> bool {
        true
    }
    fn schema_name() -> alloc::borrow::Cow<'static, str> {
        "Siblings".into()
    }
    fn json_schema(generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
        let hash = generator.subschema_for::<Hash>();
        schemars::json_schema!({ "type": "array", "items": hash, "maxItems": DEPTH })
    }
}

impl Serialize for Siblings {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0.iter().map(|sibling| b64::encode(sibling)))
    }
}

impl<'de> Deserialize<'de> for Siblings {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Read;
        impl<'de> de::Visitor<'de> for Read {
            type Value = Siblings;
            fn expecting(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
                f.write_str("hashes")
            }
            fn visit_seq<A: de::SeqAccess<'de>>(self, mut items: A) -> Result<Siblings, A::Error> {
                let mut siblings = Vec::with_capacity(items.size_hint().unwrap_or(0).min(DEPTH));
                while let Some(Sibling(sibling)) = items.next_element()? {
                    if siblings.len() >= DEPTH {
                        return Err(de::Error::custom("siblings"));
                    }
                    siblings.push(sibling);
                }
                Ok(Siblings(siblings))
            }
        }
        deserializer.deserialize_seq(Read)
    }
}

struct Sibling(NodeHash);

impl<'de> Deserialize<'de> for Sibling {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Read;
        impl de::Visitor<'_> for Read {
            type Value = Sibling;
            fn expecting(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
                f.write_str("a hash")
            }
            fn visit_str<E: de::Error>(self, text: &str) -> Result<Sibling, E> {
                b64::decode_array(text).map(Sibling).map_err(E::custom)
            }
            fn visit_string<E: de::Error>(self, text: String) -> Result<Sibling, E> {
                self.visit_str(&text)
            }
        }
        deserializer.deserialize_str(Read)
    }
}
