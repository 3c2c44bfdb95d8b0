//! A mock token issuer that signs with a fixed key, for tests, vectors and simulations.
//! Spec: §9 `signJellyToken`, §15.2

use alloc::format;
use alloc::string::String;

use serde_json::{Value, json};

use super::super::{DirectoryRealm, JellyKey, JellyKeyArchive, KeyWindow, person_id};
use crate::ids::{Hash, HostedPerson, MachineId};
use crate::jws;
use crate::keys::SigningKey;
use crate::time::Ms;

/// A mock account service that signs anything.
#[derive(Clone, Debug)]
pub struct Issuer {
    key: SigningKey,
    kid: String,
}

/// The `iss` value of tokens.
pub const ISSUER: &str = "https://id.example";
/// The resource that tokens are for.
pub const RESOURCE: &str = "https://messaging.example";

impl Issuer {
    /// Creates an issuer from a key seed and a key id.
    #[must_use]
    pub fn new(seed: [u8; 32], kid: &str) -> Self {
        Self { key: SigningKey::from_seed(&seed), kid: kid.into() }
    }

    /// Returns the key id.
    #[must_use]
    pub fn kid(&self) -> &str {
        &self.kid
    }

    /// Its public key.
    #[must_use]
    pub fn public(&self) -> MachineId {
        *self.key.machine()
    }

    /// Returns an archive of the issuer's key, valid since the Unix epoch.
    #[must_use]
    pub fn archive(&self) -> JellyKeyArchive {
        let key = JellyKey::new(self.public(), Some(KeyWindow::default()));
        JellyKeyArchive::new([(self.kid.clone(), key)])
    }

    /// Signs claims with the standard header.
    #[must_use]
    pub fn sign(&self, claims: &Value) -> String {
        self.sign_with(
            &json!({"alg": "EdDSA", "typ": "jelly-resource+jwt", "kid": self.kid}),
            claims,
        )
    }

    /// Signs claims with a custom header.
    #[must_use]
    pub fn sign_with(&self, header: &Value, claims: &Value) -> String {
        jws::sign(header, claims, &self.key)
    }

    /// Returns a host token for a device, issued at `at` and valid for 900 s.
    #[must_use]
    pub fn host_token(&self, account: &str, device: &MachineId, at: Ms) -> String {
        self.sign(&host_claims(account, device, at))
    }

    /// Returns a browser sign-in token for a device, issued at `at` and valid for 900 s.
    #[must_use]
    pub fn sign_in_token(&self, account: &str, device: &MachineId, at: Ms, jti: &str) -> String {
        let mut claims = host_claims(account, device, at);
        if let Some(claims) = claims.as_object_mut() {
            claims.remove("hst");
            claims.insert("src".into(), json!("device"));
            claims.insert("jti".into(), json!(jti));
        }
        self.sign(&claims)
    }
}

/// The claims of a host's token.
#[must_use]
pub fn host_claims(account: &str, device: &MachineId, at: Ms) -> Value {
    let iat = at.0 / 1_000;
    json!({
        "iss": ISSUER, "aud": RESOURCE, "sub": format!("acc_{account}"),
        "email": format!("{account}@example.org"), "email_verified": true, "name": account,
        "hst": "hst_1", "iat": iat, "exp": iat.saturating_add(900), "jti": format!("{account}-{at}"),
        "cnf": {"jwk": {"kty": "OKP", "crv": "Ed25519", "x": device}},
    })
}

/// A realm of this issuer.
#[must_use]
pub fn realm(id: Hash) -> DirectoryRealm {
    DirectoryRealm { realm: id, issuer: ISSUER.into(), resource: RESOURCE.into() }
}

/// Returns the person id for an account name given without its prefix.
///
/// # Panics
/// If the name is not a valid account name.
#[must_use]
pub fn person(account: &str) -> HostedPerson {
    person_id(ISSUER, &format!("acc_{account}")).expect("an account")
}
