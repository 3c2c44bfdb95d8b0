//! The epoch log: Merkle proofs, tree heads and their adoption.

use core::num::NonZeroU64;

use messaging_core::code::Code;
use messaging_core::directory::{
    EpochLeaf, EpochProof, KeyRotation, MerkleLog, Path, TreeHead, adopt_tree_head, leaf_hash,
    verify_consistency, verify_inclusion,
};
use messaging_core::ids::{Hash, MachineId};
use messaging_core::json;
use messaging_core::time::Ms;
use serde_json::{Value, json};

use super::map::FALSE;
use super::persons::shape;
use super::{VectorOpFn, keys};
use crate::args::{VectorCaseArgs, VectorOpError, VectorOpResult, hex_decode};

pub(super) fn lookup(kind: &str) -> Option<VectorOpFn> {
    Some(match kind {
        "merkle_root" => merkle_root,
        "merkle_prove_inclusion" => prove_inclusion,
        "merkle_prove_consistency" => prove_consistency,
        "merkle_verify_inclusion" => inclusion,
        "merkle_verify_consistency" => consistency,
        "epoch_leaf_hash" => epoch_leaf_hash,
        "sth_sign" => sth_sign,
        "sth_verify" => sth_verify,
        "epoch_proof_verify" => epoch_proof_verify,
        "adopt_sth" => adopt_sth,
        _ => return None,
    })
}

/// Converts a verifier's result to an outcome. Both false and malformed input become a refusal.
pub(super) fn verifier_outcome(answer: Result<bool, VectorOpError>) -> VectorOpResult {
    match answer {
        Ok(true) => Ok(json!(true)),
        Ok(false) | Err(VectorOpError::Code(_)) => Err(FALSE.into()),
        Err(broken) => Err(broken),
    }
}

fn log(args: &VectorCaseArgs<'_>) -> Result<MerkleLog, VectorOpError> {
    let mut log = MerkleLog::new();
    for leaf in args.list("leaves")? {
        let data = leaf.as_str().and_then(hex_decode).ok_or(VectorOpError::Case("leaves"))?;
        log.push(leaf_hash(&data));
    }
    Ok(log)
}

fn merkle_root(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    Ok(json!(Hash::from_bytes(&log(args)?.root())))
}

fn path(hashes: Option<Vec<[u8; 32]>>) -> VectorOpResult {
    let hashes = hashes.ok_or(FALSE)?;
    Ok(hashes.iter().map(|hash| json!(Hash::from_bytes(hash))).collect())
}

fn prove_inclusion(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    let log = log(args)?;
    path(log.prove_inclusion(args.int("index")?, log.size()))
}

fn prove_consistency(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    let log = log(args)?;
    path(log.prove_consistency(args.int("first")?, log.size()))
}

fn hash(args: &VectorCaseArgs<'_>, name: &'static str) -> Result<[u8; 32], VectorOpError> {
    Ok(Hash::parse(args.text(name)?)?.to_bytes())
}

fn proof(args: &VectorCaseArgs<'_>) -> Result<Vec<[u8; 32]>, VectorOpError> {
    let hashes = args.list("proof")?.iter().map(|hash| {
        Ok(Hash::parse(hash.as_str().ok_or(VectorOpError::Case("proof"))?)?.to_bytes())
    });
    hashes.collect()
}

fn inclusion(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    let index = args.int("index")?;
    let size = args.int("size")?;
    let answer = || -> Result<bool, VectorOpError> {
        let leaf = hash(args, "leafHash")?;
        let root = hash(args, "root")?;
        Ok(verify_inclusion(index, size, &leaf, &proof(args)?, &root))
    };
    verifier_outcome(answer())
}

fn consistency(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    let first = args.int("size1")?;
    let second = args.int("size2")?;
    let answer = || -> Result<bool, VectorOpError> {
        let old = hash(args, "root1")?;
        let new = hash(args, "root2")?;
        Ok(verify_consistency(first, second, &old, &new, &proof(args)?))
    };
    verifier_outcome(answer())
}

fn epoch_leaf_hash(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    let leaf: EpochLeaf = shape(json::decode(args.value("leaf")?), "leaf")?;
    let data = leaf.data()?;
    Ok(json!({"data": data.as_str(), "hash": Hash::from_bytes(&leaf.hash()?)}))
}

fn sth_sign(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    let realm = Hash::parse(args.text("realm")?)?;
    let root = Hash::parse(args.text("root")?)?;
    let size = NonZeroU64::new(args.int("size")?).ok_or(VectorOpError::Case("size"))?;
    let ts = Ms(args.int("ts")?);
    Ok(json!(TreeHead::sign(&realm, size, &root, ts, &keys::seed(args)?)?))
}

fn sth_verify(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    let key = MachineId::parse(args.text("key")?);
    match (TreeHead::read(args.value("sth")?), key) {
        (Ok(sth), Ok(key)) if sth.is_signed_by(&key) => Ok(json!(true)),
        _ => Err(Code::BadSignature.into()),
    }
}

fn epoch_proof_verify(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    let sth = TreeHead::read(args.value("sth")?).map_err(|_| VectorOpError::Case("sth"))?;
    EpochProof::read(args.value("proof")?)?.verify(&sth)?;
    Ok(json!(true))
}

fn adopt_sth(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    let realm = Hash::parse(args.text("realm")?).map_err(|_| VectorOpError::Case("realm"))?;
    let trusted = MachineId::parse(args.text("trustedKey")?)
        .map_err(|_| VectorOpError::Case("trustedKey"))?;
    let held = args.opt("held").map(TreeHead::read).transpose()?;
    let sth = TreeHead::read(args.value("sth")?)?;
    let consistency: Option<Path> =
        shape(args.opt("consistency").map(json::decode).transpose(), "consistency")?;
    let rotations: Result<Vec<KeyRotation>, _> = match args.opt("rotations") {
        None => Ok(Vec::new()),
        Some(Value::Array(rotations)) => rotations.iter().map(KeyRotation::read).collect(),
        Some(_) => return Err(VectorOpError::Case("rotations")),
    };
    let adopted =
        adopt_tree_head(&realm, &trusted, held.as_ref(), &sth, consistency.as_ref(), &rotations?)?;
    Ok(json!({"sth": adopted.sth, "key": adopted.key}))
}
