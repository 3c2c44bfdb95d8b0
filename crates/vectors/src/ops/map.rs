//! The map of persons: values, roots and proofs.

use messaging_core::code::Code;
use messaging_core::directory::{
    MapKey, MapLeaf, MapProof, MapValue, PersonMap, empty_subtree, map_root_from_proof, tombstone,
    verify_map_proof,
};
use messaging_core::ids::{Hash, HostedPerson};
use messaging_core::json;
use serde_json::{Value, json};

use super::VectorOpFn;
use super::persons::shape;
use crate::args::{VectorCaseArgs, VectorOpError, VectorOpResult};

pub(super) fn lookup(kind: &str) -> Option<VectorOpFn> {
    Some(match kind {
        "empty_subtree" => empty,
        "map_value" => value,
        "map_root" => root,
        "map_prove" => prove,
        "map_root_from_proof" => root_from_proof,
        "map_verify" => verify,
        _ => return None,
    })
}

fn empty(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    let height = usize::try_from(args.int("height")?).map_err(|_| VectorOpError::Case("height"))?;
    Ok(json!(Hash::from_bytes(empty_subtree(height))))
}

/// Returns the digest of a person's value, which is given as its preimage or as `"tombstone"`.
fn digest(value: &Value) -> Result<[u8; 32], VectorOpError> {
    if value.as_str() == Some("tombstone") {
        return Ok(tombstone());
    }
    Ok(shape(json::decode::<MapValue>(value), "value")?.digest()?)
}

fn value(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    Ok(json!(Hash::from_bytes(&digest(args.value("value")?)?)))
}

fn map(args: &VectorCaseArgs<'_>) -> Result<PersonMap, VectorOpError> {
    let values = args.value("values")?.as_object().ok_or(VectorOpError::Case("values"))?;
    let mut map = PersonMap::new();
    // Insert the persons one at a time, to check that the insertion order does not affect the map.
    for (person, value) in values {
        let person = HostedPerson::parse(person).map_err(|_| VectorOpError::Case("values"))?;
        map = map.update([(MapKey::of(&person), digest(value)?)]).map;
    }
    Ok(map)
}

fn root(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    Ok(json!(map(args)?.root()))
}

fn person(args: &VectorCaseArgs<'_>) -> Result<HostedPerson, VectorOpError> {
    Ok(HostedPerson::parse(args.text("person")?)?)
}

fn prove(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    Ok(json!(map(args)?.prove(&MapKey::of(&person(args)?))))
}

fn leaf(args: &VectorCaseArgs<'_>) -> Result<MapLeaf, VectorOpError> {
    args.opt("value").map_or(Ok(MapLeaf::Absent), |value| digest(value).map(MapLeaf::Holds))
}

fn proof(args: &VectorCaseArgs<'_>) -> Result<MapProof, VectorOpError> {
    shape(json::decode(args.value("proof")?), "proof")
}

fn root_from_proof(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    Ok(json!(map_root_from_proof(&person(args)?, leaf(args)?, &proof(args)?)))
}

fn verify(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    let holds = || -> Result<bool, VectorOpError> {
        let root = Hash::parse(args.text("root")?)?;
        Ok(verify_map_proof(&root, &person(args)?, leaf(args)?, &proof(args)?))
    };
    super::epochs::verifier_outcome(holds())
}

/// The code that represents a verifier's false result.
pub(super) const FALSE: Code = Code::DirectoryInconsistent;
