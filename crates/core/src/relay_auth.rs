//! Relay authentication: the relay's challenge and the proofs that answer it.
//! Spec: §7 "Connecting", "Relay id", §2
//!
//! Every proof signs the relay's origin and the challenge's nonce, so a hostile relay cannot
//! forward it and it cannot be replayed on another connection. Signed fields that are already in
//! the challenge are not sent again.

mod hello;
#[cfg(test)]
mod tests;

use alloc::string::String;

use serde::{Deserialize, Serialize};

use crate::code::{Code, Failure};
use crate::domain::Domain;
use crate::ids::{Hash, MachineId, Nonce32, Sig};
use crate::jcs::{self, Canonical};
use crate::keys::{PublicKey, SigningKey};
use crate::version::Version;

pub use hello::{Hello, HostedHello, RosterHello};

/// The first frame that a relay sends on a connection. Every proof on that connection signs it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Challenge {
    /// The relay's id: its origin, without a path.
    pub relay: String,
    /// 32 random bytes, used for one connection.
    pub nonce: Nonce32,
}

/// The proof with which a device authenticates to read the directory before `hello`. Spec: §7
/// "Directory frames"
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct DirReadProof {
    /// The device.
    pub device: MachineId,
    /// Its signature.
    pub sig: Sig,
}

impl DirReadProof {
    /// Signs a proof for one connection.
    ///
    /// Errors: none for a challenge that was received as a frame.
    pub fn sign(challenge: &Challenge, realm: &Hash, key: &SigningKey) -> Result<Self, Failure> {
        let device = *key.machine();
        let text = Self::text(challenge, realm, &device)?;
        Ok(Self { device, sig: key.sign(Domain::DirRead, &text) })
    }

    /// Checks the signature. The caller must check that the device is in the realm.
    ///
    /// Errors: `bad_signature`.
    pub fn verify(&self, challenge: &Challenge, realm: &Hash) -> Result<(), Failure> {
        verify_signature(
            &self.device,
            Domain::DirRead,
            &Self::text(challenge, realm, &self.device)?,
            &self.sig,
        )
    }

    /// Returns the text that the proof signs.
    ///
    /// Errors: none for a challenge that was received as a frame.
    pub fn text(
        challenge: &Challenge,
        realm: &Hash,
        device: &MachineId,
    ) -> Result<Canonical, Failure> {
        #[derive(Serialize)]
        struct Signed<'a> {
            proto: Version,
            relay: &'a str,
            realm: &'a Hash,
            device: &'a MachineId,
            nonce: &'a Nonce32,
        }
        let Challenge { relay, nonce } = challenge;
        canonical(&Signed { proto: Version, relay, realm, device, nonce })
    }
}

/// The canonical form of what a proof signs.
fn canonical(signed: &impl Serialize) -> Result<Canonical, Failure> {
    jcs::canonical(&jcs::to_value(signed)?)
}

/// Checks that `id` is a usable key and made the signature.
fn verify_signature(
    id: &MachineId,
    domain: Domain,
    text: &Canonical,
    sig: &Sig,
) -> Result<(), Failure> {
    match PublicKey::of(id) {
        Some(key) if key.verify(domain, text, sig) => Ok(()),
        _ => Err(Failure::new(Code::BadSignature, "sig")),
    }
}
