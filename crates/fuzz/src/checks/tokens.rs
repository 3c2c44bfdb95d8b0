//! Round-trips tickets and compact JWS.
//!
//! Each input is tried as it is and base64url-encoded, so that mutations reach the JSON inside.

use std::sync::LazyLock;

use messaging_core::directory::LinkRequest;
use messaging_core::jws::{self, Jws};
use messaging_core::keys::{PublicKey, SigningKey};
use messaging_core::ticket::{AdmitCard, InviteTicket, TeamCard, TextForm};
use messaging_core::{b64, json};
use serde_json::Value;

/// A ticket or card that decodes holds the JSON that was encoded, and survives a round trip.
pub(super) fn ticket(input: &[u8]) -> bool {
    form::<InviteTicket>(input)
        | form::<TeamCard>(input)
        | form::<AdmitCard>(input)
        | form::<LinkRequest>(input)
}

fn form<T: TextForm>(input: &[u8]) -> bool {
    let encoded = format!("{}{}", T::PREFIX, b64::encode(input));
    [&String::from_utf8_lossy(input), encoded.as_str()].into_iter().any(|text| {
        let Ok((ticket, raw)) = T::decode_raw(text) else { return false };
        let bytes = b64::decode(text.trim().strip_prefix(T::PREFIX).unwrap()).unwrap();
        assert_eq!(raw, serde_json::from_slice::<Value>(&bytes).unwrap());
        let again = T::decode(&ticket.encode().unwrap()).unwrap();
        assert_eq!(serde_json::to_value(again).unwrap(), serde_json::to_value(ticket).unwrap());
        true
    })
}

/// A token has one spelling, and verifies only with the text that was signed.
///
/// The input is a token, or a header and claims on two lines.
pub(super) fn jws(input: &[u8]) -> bool {
    static KEY: LazyLock<SigningKey> = LazyLock::new(|| SigningKey::from_seed(&[7; 32]));
    let lines: Vec<String> = input.split(|byte| *byte == b'\n').map(b64::encode).collect();
    let encoded = format!("{}.{}", lines.join("."), b64::encode(&[0; 64]));
    [&String::from_utf8_lossy(input), encoded.as_str()].into_iter().any(|text| {
        let read = Jws::read(text, text.len());
        let parts = read.as_ref().map(|token| (token.header.clone(), token.claims.clone()));
        assert_eq!(parts, header_and_claims(text));
        let Some(token) = read else { return false };
        assert!(Jws::read(text, text.len() - 1).is_none());

        let public = PublicKey::of(KEY.machine()).unwrap();
        let signed = jws::sign(&token.header, &token.claims, &KEY);
        let again = Jws::read(&signed, usize::MAX).unwrap();
        assert_eq!((&again.header, &again.claims), (&token.header, &token.claims));
        assert!(again.is_signed_by(&public));
        let moved =
            format!("{}.{}", text.rsplit_once('.').unwrap().0, signed.rsplit_once('.').unwrap().1);
        assert_eq!(Jws::read(&moved, usize::MAX).unwrap().is_signed_by(&public), moved == signed);
        true
    })
}

fn header_and_claims(token: &str) -> Option<(Value, Value)> {
    let segments: Vec<Vec<u8>> =
        token.split('.').map(|segment| b64::decode(segment).ok()).collect::<Option<_>>()?;
    assert!(token.split('.').eq(segments.iter().map(|bytes| b64::encode(bytes))));
    let [header, claims, signature] = &segments[..] else { return None };
    let object = |bytes| json::parse(bytes, usize::MAX).ok().filter(Value::is_object);
    if signature.len() == 64 { object(header).zip(object(claims)) } else { None }
}
