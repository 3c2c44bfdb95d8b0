//! The tables `dir_epochs`, `dir_map` and `dir_rotations`: the epoch log, the map's contents, and
//! the key rotations.
//! Spec: §15.10 "Epochs", "Key rotation", "Store", §7

use messaging_core::directory::{EpochLeaf, KeyRotation, LeafEdge, MapKey, NodeHash, TreeHead};
use messaging_core::ids::Hash;
use messaging_core::json;
use messaging_core::time::Ms;
use messaging_store::{StoreError, StoreReader, StoreTx, params};

use super::saturating_i64;

/// Largest stored tree head or rotation, bytes.
const TEXT_BYTES: usize = 4_096;

/// The leaves' hashes, from an epoch on, in order.
pub(crate) fn leaf_hashes(view: &StoreReader<'_>, from: u64) -> Result<Vec<NodeHash>, StoreError> {
    view.rows(
        "SELECT leaf FROM dir_epochs WHERE epoch >= ?1 ORDER BY epoch",
        [saturating_i64(from)],
        |row| row.get(0),
    )
}

/// Returns an epoch's leaf and tree head.
pub(crate) fn get(
    view: &StoreReader<'_>,
    epoch: u64,
) -> Result<Option<(EpochLeaf, TreeHead)>, StoreError> {
    let row = view.row(
        "SELECT ts, map_root, prev_map_root, sth FROM dir_epochs WHERE epoch = ?1",
        [saturating_i64(epoch)],
        |row| {
            let read_hash =
                |index| row.get::<_, NodeHash>(index).map(|root| Hash::from_bytes(&root));
            let ts = Ms::from_i64(row.get(0)?);
            let leaf =
                EpochLeaf { epoch, ts, map_root: read_hash(1)?, prev_map_root: read_hash(2)? };
            Ok((leaf, row.get::<_, String>(3)?))
        },
    )?;
    let Some((leaf, sth)) = row else { return Ok(None) };
    let sth = json::parse(sth.as_bytes(), TEXT_BYTES).and_then(|sth| TreeHead::read(&sth));
    Ok(Some((leaf, sth.map_err(|_| StoreError::Corrupt)?)))
}

/// Stores an epoch's leaf, whose hash is `hash`, and its tree head.
pub(crate) fn put(
    tx: &mut StoreTx<'_>,
    leaf: &EpochLeaf,
    hash: &NodeHash,
    sth: &str,
) -> Result<(), StoreError> {
    tx.execute(
        "INSERT INTO dir_epochs(epoch, ts, map_root, prev_map_root, leaf, sth) VALUES (?1, ?2, \
         ?3, ?4, ?5, ?6)",
        params![
            saturating_i64(leaf.epoch),
            leaf.ts.as_i64(),
            leaf.map_root.to_bytes(),
            leaf.prev_map_root.to_bytes(),
            hash,
            sth,
        ],
    )?;
    Ok(())
}

/// XORs a leaf's cached hash (its edge) with its value for storage. A damaged value then also
/// corrupts the edge, so checking the map's root reveals damage to either. Applying it twice
/// restores the edge.
fn xor_edge_with_value(edge: &NodeHash, value: &NodeHash) -> NodeHash {
    let mut xored_hash = *edge;
    for (byte, value) in xored_hash.iter_mut().zip(value) {
        *byte ^= value;
    }
    xored_hash
}

/// Returns all leaves of the map, ordered by key.
pub(crate) fn map_leaves(view: &StoreReader<'_>) -> Result<Vec<LeafEdge>, StoreError> {
    view.rows("SELECT map_key, value, edge FROM dir_map ORDER BY map_key", (), |row| {
        let value = row.get(1)?;
        let hash = xor_edge_with_value(&row.get(2)?, &value);
        Ok(LeafEdge { key: MapKey::from_bytes(row.get(0)?), value, hash })
    })
}

/// Stores a person's map leaf as of an epoch.
pub(crate) fn put_leaf(
    tx: &mut StoreTx<'_>,
    leaf: &LeafEdge,
    epoch: u64,
) -> Result<(), StoreError> {
    tx.execute(
        "INSERT INTO dir_map(map_key, value, edge, epoch) VALUES (?1, ?2, ?3, ?4)
         ON CONFLICT(map_key) DO UPDATE SET value = excluded.value, edge = excluded.edge, epoch = excluded.epoch",
        params![
            leaf.key.to_bytes(),
            leaf.value,
            xor_edge_with_value(&leaf.hash, &leaf.value),
            saturating_i64(epoch)
        ],
    )?;
    Ok(())
}

/// Every change of the epoch key, oldest first.
pub(crate) fn rotations(view: &StoreReader<'_>) -> Result<Vec<KeyRotation>, StoreError> {
    let texts = view.rows("SELECT stmt FROM dir_rotations ORDER BY from_size", (), |row| {
        row.get::<_, String>(0)
    })?;
    let parse_rotation = |text: String| {
        let rotation = json::parse(text.as_bytes(), TEXT_BYTES);
        rotation.and_then(|rotation| KeyRotation::read(&rotation)).map_err(|_| StoreError::Corrupt)
    };
    texts.into_iter().map(parse_rotation).collect()
}

/// Stores a change of the epoch key.
pub(crate) fn put_rotation(
    tx: &mut StoreTx<'_>,
    from_size: u64,
    statement: &str,
) -> Result<(), StoreError> {
    tx.execute(
        "INSERT INTO dir_rotations(from_size, stmt) VALUES (?1, ?2)",
        params![saturating_i64(from_size), statement],
    )?;
    Ok(())
}

/// The size of the latest tree head.
pub(crate) fn size(view: &StoreReader<'_>) -> Result<u64, StoreError> {
    let last =
        view.row("SELECT MAX(epoch) FROM dir_epochs", (), |row| row.get::<_, Option<i64>>(0))?;
    Ok(last
        .flatten()
        .and_then(|last| u64::try_from(last).ok())
        .map_or(0, |last| last.saturating_add(1)))
}

/// Returns a record from `meta`.
pub(crate) fn meta_record(
    view: &StoreReader<'_>,
    name: &str,
) -> Result<Option<String>, StoreError> {
    view.row("SELECT value FROM meta WHERE key = ?1", [name], |row| row.get(0))
}
