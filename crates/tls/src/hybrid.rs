//! The key exchange `X25519MLKEM768` of TLS 1.3.
//! Spec: §7 "TLS"
//!
//! Both shares and the secret are ML-KEM-768's bytes, followed by X25519's. `ring` refuses an
//! all-zero X25519 secret.

use ml_kem::ml_kem_768::{Ciphertext, DecapsulationKey, EncapsulationKey};
use ml_kem::{Decapsulate as _, KeyExport as _, SharedKey, TryKeyInit as _};
use rustls::crypto::ring::{self, kx_group::X25519};
use rustls::crypto::{ActiveKeyExchange, CompletedKeyExchange, SharedSecret, SupportedKxGroup};
use rustls::ffdhe_groups::FfdheGroup;
use rustls::{Error, NamedGroup, PeerMisbehaved, ProtocolVersion};
use zeroize::Zeroizing;

const X25519_BYTES: usize = 32;
pub(crate) const INVALID_SHARE: Error = Error::PeerMisbehaved(PeerMisbehaved::InvalidKeyShare);

#[derive(Debug)]
pub(crate) struct X25519MlKem768;

impl SupportedKxGroup for X25519MlKem768 {
    /// Creates the client's share.
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        let ml_kem = DecapsulationKey::from_seed((*random::<64>()?).into());
        let x25519 = X25519.start()?;
        let share = [ml_kem.encapsulation_key().to_bytes().as_slice(), x25519.pub_key()].concat();
        Ok(Box::new(HybridKeyExchange { ml_kem, x25519, share }))
    }

    /// Answers the client's share.
    fn start_and_complete(&self, share: &[u8]) -> Result<CompletedKeyExchange, Error> {
        let (key, point) = share.split_last_chunk::<X25519_BYTES>().ok_or(INVALID_SHARE)?;
        let key = EncapsulationKey::new_from_slice(key).map_err(|_| INVALID_SHARE)?;

        let x25519 = X25519.start_and_complete(point)?;
        let randomness = random::<32>()?;
        let (ciphertext, shared) = key.encapsulate_deterministic((&*randomness).into());
        Ok(CompletedKeyExchange {
            group: self.name(),
            pub_key: [ciphertext.as_slice(), x25519.pub_key.as_slice()].concat(),
            secret: combine(shared, &x25519.secret),
        })
    }

    fn name(&self) -> NamedGroup {
        NamedGroup::X25519MLKEM768
    }

    fn usable_for_version(&self, version: ProtocolVersion) -> bool {
        version == ProtocolVersion::TLSv1_3
    }

    /// The default would link the tables of every finite-field group.
    fn ffdhe_group(&self) -> Option<FfdheGroup<'static>> {
        None
    }
}

/// The client's secrets, until the server answers.
struct HybridKeyExchange {
    ml_kem: DecapsulationKey,
    x25519: Box<dyn ActiveKeyExchange>,
    share: Vec<u8>,
}

impl ActiveKeyExchange for HybridKeyExchange {
    fn complete(self: Box<Self>, share: &[u8]) -> Result<SharedSecret, Error> {
        let (ciphertext, point) = share.split_last_chunk::<X25519_BYTES>().ok_or(INVALID_SHARE)?;
        let ciphertext = Ciphertext::try_from(ciphertext).map_err(|_| INVALID_SHARE)?;

        let x25519 = self.x25519.complete(point)?;
        Ok(combine(self.ml_kem.decapsulate(&ciphertext), &x25519))
    }

    /// Also offers X25519 alone, which saves a round trip with a classical server.
    fn hybrid_component(&self) -> Option<(NamedGroup, &[u8])> {
        Some((self.x25519.group(), self.x25519.pub_key()))
    }

    fn complete_hybrid_component(self: Box<Self>, point: &[u8]) -> Result<SharedSecret, Error> {
        self.x25519.complete(point)
    }

    fn pub_key(&self) -> &[u8] {
        &self.share
    }

    fn group(&self) -> NamedGroup {
        NamedGroup::X25519MLKEM768
    }

    fn ffdhe_group(&self) -> Option<FfdheGroup<'static>> {
        None
    }
}

fn combine(ml_kem: SharedKey, x25519: &SharedSecret) -> SharedSecret {
    let ml_kem = Zeroizing::new(ml_kem.0);
    [ml_kem.as_slice(), x25519.secret_bytes()].concat().into()
}

fn random<const N: usize>() -> Result<Zeroizing<[u8; N]>, Error> {
    let mut bytes = Zeroizing::new([0; N]);
    ring::default_provider().secure_random.fill(bytes.as_mut_slice())?;
    Ok(bytes)
}
