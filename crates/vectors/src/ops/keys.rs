//! Keys and signatures: checking that a key is usable, deriving keys, and signing and verifying
//! with a domain prefix.

use messaging_core::code::{Code, Failure};
use messaging_core::domain::Domain;
use messaging_core::ids::{EncKey, MachineId, Sig};
use messaging_core::keys::{EncSecret, Identity, PublicKey, SigningKey, fingerprint, signed_text};
use messaging_core::{b64, jcs};
use serde_json::json;

use super::VectorOpFn;
use crate::args::{VectorCaseArgs, VectorOpError, VectorOpResult};

pub(super) fn lookup(kind: &str) -> Option<VectorOpFn> {
    Some(match kind {
        "sign_value" => sign_value,
        "verify_value" => verify_value,
        "usable_key" => usable_key,
        "signing_key" => signing_key,
        "encryption_key" => encryption_key,
        "key_exchange" => key_exchange,
        "import_identity" => import_identity,
        "key_fingerprint" => key_fingerprint,
        _ => return None,
    })
}

/// The signing key of the argument `seed`.
pub(super) fn seed(args: &VectorCaseArgs<'_>) -> Result<SigningKey, VectorOpError> {
    Ok(SigningKey::from_seed(&args.bytes("seed")?))
}

/// Returns the text that a signature under `domain` covers.
pub(super) fn signed(domain: Domain, text: &jcs::Canonical) -> Result<String, VectorOpError> {
    String::from_utf8(signed_text(domain, text)).map_err(|_| VectorOpError::Code(Code::Internal))
}

fn domain(args: &VectorCaseArgs<'_>) -> Result<Option<Domain>, VectorOpError> {
    let prefix = args.text("prefix")?;
    Ok(Domain::ALL.iter().copied().find(|domain| domain.prefix() == prefix))
}

fn sign_value(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    let key = seed(args)?;
    let value = args.value("value")?;
    let domain = domain(args)?.ok_or(VectorOpError::Case("prefix"))?;
    let text = jcs::canonical(value)?;
    Ok(json!({
        "public": key.machine(),
        "signed": signed(domain, &text)?,
        "sig": key.sign_value(domain, value)?,
    }))
}

/// Verifies a signed value. Any problem with the key, prefix, value or signature gives
/// `bad_signature`.
fn verify_value(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    let key = args.text("key")?;
    let value = args.value("value")?;
    let sig = args.text("sig")?;
    let holds = || -> Option<bool> {
        let domain = domain(args).ok()??;
        let key = PublicKey::of(&MachineId::parse(key).ok()?)?;
        Some(key.verify(domain, &jcs::canonical(value).ok()?, &Sig::parse(sig).ok()?))
    };
    if holds() == Some(true) { Ok(json!(true)) } else { Err(Code::BadSignature.into()) }
}

fn usable_key(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    let id = MachineId::parse(args.text("key")?)?;
    match PublicKey::of(&id) {
        Some(key) if key.id() == id => Ok(json!(true)),
        _ => Err(Failure::invalid("key").into()),
    }
}

fn signing_key(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    Ok(json!({"public": seed(args)?.machine()}))
}

fn encryption_key(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    Ok(json!({"public": EncSecret::from_bytes(args.bytes("private")?).public()}))
}

fn key_exchange(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    let public = EncKey::parse(args.text("public")?)?;
    let shared = EncSecret::from_bytes(args.bytes("private")?)
        .agree(&public)
        .ok_or(Failure::invalid("public"))?;
    Ok(json!({"shared": b64::encode(shared.as_ref())}))
}

fn import_identity(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    let file = args.object("identity")?;
    let identity = Identity::import(
        &MachineId::parse(file.text("machine")?)?,
        &EncKey::parse(file.text("enc")?)?,
        b64::decode_array(file.text("signingKey")?)?,
        b64::decode_array(file.text("encKey")?)?,
    )?;
    Ok(json!({"machine": identity.machine(), "enc": identity.enc.public()}))
}

fn key_fingerprint(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    Ok(json!(fingerprint(&MachineId::parse(args.text("key")?)?)))
}
