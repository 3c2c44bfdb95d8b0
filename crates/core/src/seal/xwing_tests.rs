//! X-Wing sealing: its known answer, and what must not open.

use serde_json::json;

use super::*;
use crate::envelope::fixture::*;
use crate::limits::{BODY_CHARS, HEADER_BYTES};
use crate::xwing::XWingSecret;

fn seed(byte: u8) -> XWingSecret {
    XWingSecret::from_seed([byte; 32])
}

fn sealed(text: &str) -> (Value, [u8; 32]) {
    let [alice, bob] = [alice(), bob()];
    let payload = line(text);
    let request = message_request(&bob, &alice, &payload);
    let (sealed, key) = seal_xwing(&request, &seed(0x11).public(), [0x13; 64], [9; 12]).unwrap();
    assert_eq!(jcs::canonical(&sealed.envelope).unwrap(), sealed.text);
    (sealed.envelope, *key)
}

fn opened(envelope: Value, seeds: &[&XWingSecret]) -> Result<Value, Code> {
    let opened = open::open_hybrid(&checked(envelope), &[&alice().identity.enc], seeds);
    opened.map(|opened| opened.raw).map_err(|failure| failure.code)
}

#[test]
fn xwing_key_matches_the_test_vector_and_both_ends_open_the_envelope() {
    let (envelope, key) = sealed("hi");
    assert_eq!(b64::encode(&key), "Xiq_643A92LwgXcEl57sltTmtjxMROlqqaHzDxIQ5TI");
    assert_eq!(
        reopen(&checked(envelope.clone()), key, alice().identity.enc.public()),
        Ok(line("hi"))
    );

    assert_eq!(opened(envelope.clone(), &[&seed(1), &seed(0x11)]), Ok(line("hi")));
    assert_eq!(opened(envelope, &[&seed(1)]), Err(Code::BadSignature));
    assert_eq!(opened(sealed_line("hi").envelope, &[&seed(0x11)]), Ok(line("hi")));
}

#[test]
fn an_altered_or_malformed_ciphertext_fails_like_a_wrong_key() {
    let (good, _) = sealed("hi");
    let bytes = |len| json!(b64::encode(&alloc::vec![7; len]));
    let malformed =
        [bytes(1_088), bytes(1_087), bytes(1_089), json!(""), json!("!"), json!(1), Value::Null];
    for (member, value) in
        malformed.map(|value| ("xwing", value)).into_iter().chain([("epk", bytes(32))])
    {
        let altered = resigned(good.clone(), &bob(), |raw| raw[member] = value);
        assert_eq!(opened(altered, &[&seed(0x11)]), Err(Code::BadSignature));
    }

    let stripped = resigned(good, &bob(), |raw| drop(raw.as_object_mut().unwrap().remove("xwing")));
    assert_eq!(opened(stripped, &[&seed(0x11)]), Err(Code::BadSignature));
}

#[test]
fn the_largest_payload_fits_the_limits_of_a_relay() {
    let text = "x".repeat(PLAINTEXT_BYTES - jcs::canonical(&line("")).unwrap().len());
    let envelope = checked(sealed(&text).0);
    assert!(envelope.header_bytes() <= HEADER_BYTES);
    assert_eq!(envelope.body_len(), BODY_CHARS);
}
