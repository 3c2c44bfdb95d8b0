//! The service's signing keys, and the two documents that publish them.
//! Spec: §15.2

use messaging_core::directory::testing::Issuer;
use messaging_core::random::{self, Random};
use serde_json::{Value, json};

use crate::faults::SignsWith;

/// Every key that ever signed, the newest last.
#[derive(Debug)]
pub(crate) struct KeyChain {
    past: Vec<Key>,
    current: Key,
    /// Signs what nobody can verify.
    unknown: [u8; 32],
}

#[derive(Debug)]
struct Key {
    signer: Issuer,
    nbf: u64,
    retired_at: Option<u64>,
    revoked_at: Option<u64>,
}

impl Key {
    fn new(number: usize, nbf: u64, random: &mut impl Random) -> Self {
        let signer = Issuer::new(random::bytes(random), &format!("dev-{number}"));
        Self { signer, nbf, retired_at: None, revoked_at: None }
    }

    fn document(&self) -> Value {
        json!({
            "kty": "OKP", "crv": "Ed25519", "x": self.signer.public(), "kid": self.signer.kid(),
            "alg": "EdDSA", "use": "sig",
        })
    }
}

impl KeyChain {
    pub(crate) fn new(random: &mut impl Random) -> Self {
        Self { past: Vec::new(), current: Key::new(1, 0, random), unknown: random::bytes(random) }
    }

    /// Replaces the key at `now`, Unix seconds. A revoked key vouches for nothing that it signs from now on.
    pub(crate) fn replace(&mut self, revoke: bool, now: u64, random: &mut impl Random) {
        let next = Key::new(self.past.len().saturating_add(2), now, random);
        let mut old = std::mem::replace(&mut self.current, next);
        // It may have signed within this very second.
        old.retired_at = Some(now.saturating_add(1));
        old.revoked_at = revoke.then_some(now);
        self.past.push(old);
    }

    /// Whether a revoked key is there to sign with.
    pub(crate) fn has_revoked(&self) -> bool {
        self.past.iter().any(|key| key.revoked_at.is_some())
    }

    pub(crate) fn sign(&self, with: SignsWith, claims: &Value) -> String {
        let revoked = || self.past.iter().rfind(|key| key.revoked_at.is_some());
        match with {
            SignsWith::Current => self.current.signer.sign(claims),
            SignsWith::Unknown => Issuer::new(self.unknown, self.current.signer.kid()).sign(claims),
            SignsWith::Revoked => revoked().unwrap_or(&self.current).signer.sign(claims),
        }
    }

    /// The keys that sign now.
    pub(crate) fn key_set(&self) -> Value {
        json!({"keys": [self.current.document()]})
    }

    /// Every key that ever signed, and when.
    pub(crate) fn history(&self) -> Value {
        let keys = self.past.iter().chain([&self.current]).map(|key| {
            let mut document = key.document();
            document["nbf"] = json!(key.nbf);
            document["retired_at"] = json!(key.retired_at);
            document["revoked_at"] = json!(key.revoked_at);
            document
        });
        json!({"keys": keys.collect::<Vec<_>>()})
    }
}
