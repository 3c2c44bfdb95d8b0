//! Tests that each verification step rejects invalid tokens, and that tokens are never printed.

use alloc::format;
use alloc::string::String;

use serde_json::{Value, json};

use super::*;
use crate::directory::JellyKeyArchive;
use crate::directory::testing::{self, Issuer, host_claims};
use crate::ids::Hash;
use crate::keys::SigningKey;

const AT: Ms = Ms(1_700_000_000_000);

struct Fixture {
    issuer: Issuer,
    realm: DirectoryRealm,
    keys: JellyKeyArchive,
    device: MachineId,
}

fn fixture() -> Fixture {
    let issuer = Issuer::new([7; 32], "k1");
    Fixture {
        keys: issuer.archive(),
        issuer,
        realm: testing::realm(Hash::from_bytes(&[9; 32])),
        device: *SigningKey::from_seed(&[1; 32]).machine(),
    }
}

impl Fixture {
    fn claims(&self) -> Value {
        host_claims("alice", &self.device, AT)
    }

    fn judge(&self, token: &str, now: Option<Ms>) -> Result<(), Failure> {
        let token = JellyToken::decode(token)?;
        token.verify(&self.realm, &self.keys, Some(&self.device), now).map(drop)
    }

    fn with(&self, member: &str, value: Value) -> Result<(), Failure> {
        let mut claims = self.claims();
        claims[member] = value;
        self.judge(&self.issuer.sign(&claims), None)
    }
}

#[test]
fn a_good_token_says_whose_device_it_is() {
    let f = fixture();
    let text = f.issuer.host_token("alice", &f.device, AT);
    let token = JellyToken::decode(&text).unwrap();
    let claims = token.verify(&f.realm, &f.keys, Some(&f.device), Some(AT)).unwrap();
    assert_eq!(claims.person().unwrap(), testing::person("alice"));
    assert_eq!(claims.device(), Some(&f.device));
    assert_eq!(claims.minted_by(), Some(MintedBy::Host(&HostId::parse("hst_1").unwrap())));

    let printed = format!("{token:?} {claims:?}");
    let payload = crate::b64::decode(text.split('.').nth(1).unwrap()).unwrap();
    assert!(core::str::from_utf8(&payload).unwrap().contains("alice"));
    assert!(text.split('.').chain(["alice"]).all(|part| !printed.contains(part)), "{printed}");
}

#[test]
fn live_token_is_neither_expired_nor_future_dated() {
    let f = fixture();
    let text = f.issuer.host_token("alice", &f.device, AT);
    for (now, good) in [
        (AT, true),
        (AT.plus(899_999), true),
        (AT.plus(900_000), false),
        (AT.minus(60_000), true),
        (AT.minus(60_001), false),
    ] {
        assert_eq!(f.judge(&text, Some(now)).is_ok(), good, "{now}");
    }
    assert!(f.judge(&text, None).is_ok(), "a token in a log is judged by no clock");
}

#[test]
fn token_lifetime_is_1_to_900_seconds() {
    let f = fixture();
    let iat = AT.0 / 1_000;
    for (exp, good) in [(iat, false), (iat - 1, false), (iat + 1, true), (iat + 901, false)] {
        assert_eq!(f.with("exp", json!(exp)).is_ok(), good, "{exp}");
    }
}

#[test]
fn a_token_names_a_host_or_a_sign_in_and_not_both() {
    let f = fixture();
    assert!(f.with("src", json!("device")).is_err(), "both");
    let sign_in = f.issuer.sign_in_token("alice", &f.device, AT, "j1");
    assert!(f.judge(&sign_in, None).is_ok());
    assert_eq!(JellyToken::decode(&sign_in).unwrap().claims().minted_by(), Some(MintedBy::SignIn));
    let without = |member: &str| {
        let mut claims = f.claims();
        claims.as_object_mut().unwrap().remove(member);
        f.judge(&f.issuer.sign(&claims), None)
    };
    assert!(without("hst").is_err(), "neither");
    assert!(without("cnf").is_err(), "not bound to the device");
}

#[test]
fn an_unknown_or_retired_key_and_another_signer_are_refused() {
    let f = fixture();
    let other = Issuer::new([8; 32], "k1").host_token("alice", &f.device, AT);
    assert_eq!(f.judge(&other, None), Err(invalid_binding_error("token.sig")));
    let unknown = Issuer::new([7; 32], "k2").host_token("alice", &f.device, AT);
    assert_eq!(f.judge(&unknown, None), Err(invalid_binding_error("token.kid")));
}

#[test]
fn every_flipped_character_is_refused_and_nothing_panics() {
    let f = fixture();
    let text = f.issuer.host_token("alice", &f.device, AT);
    for at in 0..text.len() {
        let mut bytes = text.clone().into_bytes();
        bytes[at] = if bytes[at] == b'A' { b'B' } else { b'A' };
        let changed = String::from_utf8(bytes).unwrap();
        assert!(f.judge(&changed, None).is_err(), "character {at}");
    }
}

#[test]
fn a_signed_token_with_a_mutated_header_or_binding_claim_is_refused() {
    let f = fixture();
    let header = json!({"alg": "EdDSA", "typ": "jelly-resource+jwt", "kid": "k1"});
    let claims = f.claims();
    f.judge(&f.issuer.sign_with(&header, &claims), Some(AT)).unwrap();
    for mutation in crate::testing::mutations(&header) {
        assert!(f.judge(&f.issuer.sign_with(&mutation, &claims), Some(AT)).is_err(), "{mutation}");
    }
    for mutation in crate::testing::mutations(&claims) {
        if f.judge(&f.issuer.sign(&mutation), Some(AT)).is_ok() {
            for claim in ["iss", "aud", "cnf", "iat"] {
                assert_eq!(mutation[claim], claims[claim]);
            }
        }
    }
}
