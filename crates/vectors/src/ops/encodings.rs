//! Encodings: strict JSON, canonical JSON, base64url, ULIDs and addresses.

use messaging_core::code::Failure;
use messaging_core::ids::{Address, Ulid};
use messaging_core::jcs::{self, Canonical};
use messaging_core::time::Ms;
use messaging_core::{b64, json};
use serde_json::json;

use super::VectorOpFn;
use crate::args::{VectorCaseArgs, VectorOpError, VectorOpResult, hex_encode};

pub(super) fn lookup(kind: &str) -> Option<VectorOpFn> {
    Some(match kind {
        "canonicalize_text" => canonicalize_text,
        "parse_wire_text" => parse_wire_text,
        "base64url_decode" => base64url_decode,
        "base64url_encode" => base64url_encode,
        "ulid_make" => ulid_make,
        "ulid_time" => ulid_time,
        "address_parse" => address_parse,
        _ => return None,
    })
}

fn canonicalize_text(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    let text = canonical_of_text(args, usize::MAX)?;
    Ok(json!({"canonical": text.as_str(), "hash": text.hash()}))
}

fn parse_wire_text(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    let max_bytes = match args.opt_int("maxBytes")? {
        None => usize::MAX,
        Some(max) => usize::try_from(max).map_err(|_| VectorOpError::Case("maxBytes"))?,
    };
    let text = canonical_of_text(args, max_bytes)?;
    Ok(json!({"canonical": text.as_str()}))
}

/// Canonicalizes the JSON in `text`, or in `bytes` for input that a string cannot represent.
fn canonical_of_text(
    args: &VectorCaseArgs<'_>,
    max_bytes: usize,
) -> Result<Canonical, VectorOpError> {
    let bytes = match args.opt("bytes") {
        None => args.text("text")?.as_bytes().to_vec(),
        Some(_) => b64::decode(args.text("bytes")?).map_err(|_| VectorOpError::Case("bytes"))?,
    };
    let value = json::parse(&bytes, max_bytes)?;
    Ok(jcs::canonical(&value)?)
}

fn base64url_decode(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    let bytes = b64::decode(args.text("text")?)?;
    match args.opt_int("size")? {
        Some(size) if usize::try_from(size) != Ok(bytes.len()) => {
            Err(Failure::invalid("size").into())
        }
        _ => Ok(json!({"hex": hex_encode(&bytes)})),
    }
}

fn base64url_encode(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    Ok(json!({"text": b64::encode(&args.hex("hex")?)}))
}

fn ulid_make(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    let random = args.hex("random")?.try_into().map_err(|_| VectorOpError::Case("random"))?;
    Ok(json!({"ulid": Ulid::try_from_parts(Ms(args.int("ms")?), random)?}))
}

fn ulid_time(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    Ok(json!({"ms": Ulid::parse(args.text("ulid")?)?.time()}))
}

fn address_parse(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    let address = Address::parse(args.text("text")?)?;
    let mut parts = json!({"person": address.person, "session": address.session});
    if let (Some(label), Some(parts)) = (address.label, parts.as_object_mut()) {
        parts.insert("label".to_owned(), json!(label));
    }
    Ok(parts)
}
