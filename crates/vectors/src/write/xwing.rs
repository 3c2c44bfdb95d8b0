//! The X-Wing extension: sealing, opening, and what must not open.

use messaging_core::b64;
use messaging_core::code::Code::{BadSignature, InvalidRequest};
use messaging_core::seal::testing::seal_with_key;
use messaging_core::xwing::XWingSecret;
use serde_json::{Value, json};

use super::builder::{
    VectorFileBuilder, VectorWriteError, VectorWriteResult, or_write_error, text,
};
use super::envelope_fixture::{EnvelopeVectorFixture, edited, mail, signed};

const SEED: [u8; 32] = [0x11; 32];
const OTHER_SEED: [u8; 32] = [0x12; 32];
/// The key for `SEED` and randomness of 0x13, as an implementation in Python derived it.
const KEY: &str = "Xiq_643A92LwgXcEl57sltTmtjxMROlqqaHzDxIQ5TI";
/// The same, if the X25519 half of the recipient's key is zero.
const KEY_FOR_ZERO_RECIPIENT: &str = "WigwCMRQMbhCZKhkYAok_q1T6DLqHZGVXWbHoitQJbM";
/// The same, if `epk` is zero.
const KEY_FOR_ZERO_EPK: &str = "XbbcGTbnRa7MNGrjR1FlVafHcLXtvAcTaeuFIGnZGos";

pub(super) fn vector_file() -> Result<VectorFileBuilder, VectorWriteError> {
    let mut book = VectorFileBuilder::new(
        "Extension: X-Wing envelopes, and the key that a roster selects (section 5, Post-quantum sealing).",
    );
    let mut cast = EnvelopeVectorFixture::new(&mut book)?;
    let public = XWingSecret::from_seed(SEED).public().encode();
    book.record_result(
        "the public key of a seed",
        "xwing_public",
        json!({"xwingKey": text(&SEED)}),
    )?;

    let fields = cast.fields("message", Some("builder"), Some("reviewer"));
    let classical = cast.seal_input(fields, payload(), &cast.ada.clone());
    let mut input = edited(&classical, &[("/ephemeral", None)])?;
    input["recipientXwing"] = json!(public);
    input["randomness"] = json!(text(&[0x13; 64]));
    let envelope = EnvelopeVectorFixture::sealed_by("xwing_seal", &input)?;
    book.expect_result(
        "seal: mail",
        "xwing_seal",
        input.clone(),
        json!({"key": KEY, "envelope": envelope}),
    )?;
    let sealing = input.clone();
    input["recipientXwing"] = json!(text(&[0xff; 1_216]));
    book.expect_refusal(
        "seal: a key that fails the modulus check",
        "xwing_seal",
        input,
        InvalidRequest,
    )?;

    opening(&mut book, &mut cast, &envelope)?;
    altered(&mut book, &cast, &envelope)?;
    zero_secret(&mut book, &cast, sealing, &envelope)?;
    super::roster::xwing::write(&mut book, &cast, &public)?;
    Ok(book)
}

fn payload() -> Value {
    mail(json!([{"text": "hi"}]))
}

/// Returns the arguments for Ada opening an envelope with her X25519 key and these seeds.
fn open_input(cast: &EnvelopeVectorFixture, envelope: &Value, seeds: &[[u8; 32]]) -> Value {
    let mut input = cast.open_input(envelope);
    input["xwingKeys"] = seeds.iter().map(|seed| text(seed)).collect();
    input
}

fn opening(
    book: &mut VectorFileBuilder,
    cast: &mut EnvelopeVectorFixture,
    envelope: &Value,
) -> VectorWriteResult {
    let hybrid = book.share("envelope", envelope.clone());
    let classical = cast.mail()?;
    for (name, input) in [
        ("open: with the current seed", open_input(cast, &hybrid, &[SEED])),
        ("open: with a retained seed", open_input(cast, &hybrid, &[OTHER_SEED, SEED])),
        ("open: a classical envelope", open_input(cast, &classical, &[SEED])),
    ] {
        book.expect_result(name, "xwing_open", input, payload())?;
    }

    let mut fields = cast.fields("message", Some("builder"), Some("reviewer"));
    fields["class"] = json!("contact");
    fields["xwing"] = envelope["xwing"].clone();
    let disguised = cast.forged(fields, payload().to_string().into_bytes())?;
    for (name, input) in [
        ("open: with another seed", open_input(cast, &hybrid, &[OTHER_SEED])),
        ("open: with no seed", open_input(cast, &hybrid, &[])),
        ("open: a classical envelope that has xwing", open_input(cast, &disguised, &[SEED])),
    ] {
        book.expect_refusal(name, "xwing_open", input, BadSignature)?;
    }

    book.record_result(
        "verify: without the extension",
        "envelope_verify",
        cast.verify_input(&hybrid),
    )?;
    book.expect_refusal(
        "open: without the extension",
        "envelope_open",
        cast.open_input(&hybrid),
        BadSignature,
    )
}

/// Adds the cases in which X25519's secret is all zero. Classical sealing refuses those, and X-Wing does not.
fn zero_secret(
    book: &mut VectorFileBuilder,
    cast: &EnvelopeVectorFixture,
    mut sealing: Value,
    good: &Value,
) -> VectorWriteResult {
    let public = XWingSecret::from_seed(SEED).public().encode();
    let mut public = or_write_error("key", b64::decode(&public))?;
    public.truncate(1_184);
    public.extend([0; 32]);
    sealing["recipientXwing"] = json!(text(&public));
    let envelope = EnvelopeVectorFixture::sealed_by("xwing_seal", &sealing)?;
    book.expect_result(
        "seal: an all-zero X25519 secret, from a recipient's key of 0",
        "xwing_seal",
        sealing,
        json!({"key": KEY_FOR_ZERO_RECIPIENT, "envelope": envelope}),
    )?;

    let zero = Some(json!(text(&[0; 32])));
    let header = edited(good, &[("/body", None), ("/sig", None), ("/epk", zero)])?;
    let header = or_write_error("header", header.as_object().cloned().ok_or("no object"))?;
    let key = or_write_error("key", b64::decode_array::<32>(KEY_FOR_ZERO_EPK))?;
    let plaintext = payload().to_string().into_bytes();
    let sealed = seal_with_key(header, plaintext, key, &cast.ben.signing, [0x14; 12]);
    book.expect_result(
        "open: an all-zero X25519 secret, from an epk of 0",
        "xwing_open",
        open_input(cast, &or_write_error("seal", sealed)?.envelope, &[SEED]),
        payload(),
    )
}

fn altered(
    book: &mut VectorFileBuilder,
    cast: &EnvelopeVectorFixture,
    good: &Value,
) -> VectorWriteResult {
    let ciphertext =
        or_write_error("xwing", b64::decode(good["xwing"].as_str().unwrap_or_default()))?;
    let (last, rest) = or_write_error("xwing", ciphertext.split_last().ok_or("empty"))?;
    let ending = |end: &[u8]| Some(json!(text(&[rest, end].concat())));
    for (name, pointer, value) in [
        ("a changed bit in xwing", "/xwing", ending(&[last ^ 1])),
        ("xwing of 1,087 bytes", "/xwing", ending(&[])),
        ("xwing of 1,089 bytes", "/xwing", ending(&[*last, 0])),
        ("xwing that is not base64url", "/xwing", Some(json!("!"))),
        ("xwing that is a number", "/xwing", Some(json!(1))),
        ("xwing that is null", "/xwing", Some(Value::Null)),
        ("xwing removed", "/xwing", None),
        ("another epk", "/epk", Some(json!(cast.ben.enc.public()))),
        ("an epk of 0", "/epk", Some(json!(text(&[0; 32])))),
        ("another agent in the header", "/from/agent", Some(json!("tester"))),
    ] {
        let envelope = signed(edited(good, &[(pointer, value)])?, &cast.ben)?;
        book.expect_refusal(
            format!("open: {name}"),
            "xwing_open",
            open_input(cast, &envelope, &[SEED]),
            BadSignature,
        )?;
    }

    let stripped = edited(good, &[("/xwing", None)])?;
    book.expect_refusal(
        "verify: xwing removed by the relay",
        "envelope_verify",
        cast.verify_input(&stripped),
        BadSignature,
    )
}
