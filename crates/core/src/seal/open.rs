//! Opening a sealed body with this device's keys.
//! Spec: §5 step 9

use serde_json::Value;
use zeroize::Zeroizing;

use super::cipher::{self, SealKey};
use crate::b64;
use crate::code::{Code, Failure};
use crate::envelope::{Checked, Sealed};
use crate::history;
use crate::ids::EncKey;
use crate::json;
use crate::keys::EncSecret;
use crate::limits::PLAINTEXT_BYTES;
use crate::meaning::{self, Ends, Meaning};
use crate::payload::Payload;
use crate::verify::Verified;
use crate::xwing::{self, Ciphertext, XWingSecret};

/// The error of every failed decryption. Details would only help an attacker.
const UNOPENED: Failure = Failure::new(Code::BadSignature, "body");

/// The decrypted and validated payload of a sealed envelope.
#[derive(Clone, Debug, PartialEq)]
pub struct Opened {
    /// The payload.
    pub payload: Payload,
    /// The payload as it was sealed, unknown members included.
    pub raw: Value,
    /// The index of the key that decrypted it. The current key is 0.
    pub key: usize,
}

impl Opened {
    /// Classifies a message, or returns `None` for other payload types and for a [history signal](history). `checked` is the envelope
    /// that this was opened from.
    #[must_use]
    pub fn meaning<'a>(&'a self, checked: &'a Checked) -> Option<Meaning<'a>> {
        match (&self.payload, checked.envelope().sealed()) {
            (Payload::Message(message), Some(sealed)) if !history::is_signal(&self.raw) => {
                meaning::check(envelope_endpoints(checked, sealed), message, &self.raw).ok()
            }
            _ => None,
        }
    }
}

impl Verified<'_> {
    /// Decrypts the body with this device's private keys. Tries the current key, then replaced keys
    /// from newest to oldest.
    ///
    /// Cost: one X25519 operation per key tried, plus time linear in the body. Errors:
    /// `bad_signature` if no key decrypts it, for any reason; `too_large` for a payload over
    /// [`PLAINTEXT_BYTES`]; `invalid_request` for a payload that is not strict JSON, does not match
    /// its type, or breaks the rules of its meaning, and for presence, which is not encrypted.
    pub fn open(&self, keys: &[&EncSecret]) -> Result<Opened, Failure> {
        open(self.checked(), keys)
    }

    /// Like [`open`](Self::open), but tries only `seeds` if the envelope has the member `xwing`.
    ///
    /// Errors: as [`open`](Self::open). A malformed `xwing` is `bad_signature` too.
    pub fn open_hybrid(
        &self,
        keys: &[&EncSecret],
        seeds: &[&XWingSecret],
    ) -> Result<Opened, Failure> {
        open_hybrid(self.checked(), keys, seeds)
    }
}

/// Lets the sender decrypt its own envelope, so that the payload can be sealed again. The sender
/// must have kept the ephemeral secret and the recipient's public key. For an envelope from
/// [`seal_xwing`](super::seal_xwing), its key takes the place of the ephemeral secret.
///
/// Errors: `bad_signature` when these are not the envelope's keys.
pub fn reopen(
    checked: &Checked,
    ephemeral: [u8; 32],
    recipient: &EncKey,
) -> Result<Value, Failure> {
    let sealed = checked.envelope().sealed().ok_or(UNOPENED)?;
    let key = match checked.raw().get(xwing::MEMBER) {
        Some(_) => Zeroizing::new(ephemeral),
        None => cipher::sealing_key(&EncSecret::from_bytes(ephemeral), recipient)?,
    };
    let (plaintext, _) = decrypt(checked, sealed, [Some(key)])?;
    json::parse(&plaintext, PLAINTEXT_BYTES)
}

pub(super) fn open(checked: &Checked, keys: &[&EncSecret]) -> Result<Opened, Failure> {
    let sealed = checked.envelope().sealed().ok_or(Failure::invalid("enc"))?;
    open_with(checked, sealed, keys.iter().map(|own| cipher::opening_key(own, &sealed.epk)))
}

pub(super) fn open_hybrid(
    checked: &Checked,
    keys: &[&EncSecret],
    seeds: &[&XWingSecret],
) -> Result<Opened, Failure> {
    let Some((member, sealed)) = checked.raw().get(xwing::MEMBER).zip(checked.envelope().sealed())
    else {
        return open(checked, keys);
    };

    let mut ciphertext = member.as_str().and_then(|text| b64::decode(text).ok()).ok_or(UNOPENED)?;
    ciphertext.extend(sealed.epk.to_bytes());
    let ciphertext = Ciphertext::try_from(ciphertext).map_err(|_| UNOPENED)?;
    open_with(
        checked,
        sealed,
        seeds.iter().map(|own| cipher::xwing_key(&own.decapsulate(&ciphertext)).ok()),
    )
}

fn open_with(
    checked: &Checked,
    sealed: &Sealed,
    keys: impl IntoIterator<Item = Option<SealKey>>,
) -> Result<Opened, Failure> {
    let (plaintext, key) = decrypt(checked, sealed, keys)?;
    if plaintext.len() > PLAINTEXT_BYTES {
        return Err(Failure::new(Code::TooLarge, "body"));
    }
    let raw = json::parse(&plaintext, PLAINTEXT_BYTES)?;
    let payload = history::read_payload(sealed.kind, &raw)?;
    if let Payload::Message(message) = &payload {
        history::check_message(envelope_endpoints(checked, sealed), message, &raw)?;
    }
    Ok(Opened { payload, raw, key })
}

fn envelope_endpoints<'a>(checked: &'a Checked, sealed: &'a Sealed) -> Ends<'a> {
    Ends { from: &checked.envelope().from, to: &sealed.to, class: sealed.class }
}

/// Returns the plaintext, and the index of the first key that fits.
fn decrypt(
    checked: &Checked,
    sealed: &Sealed,
    keys: impl IntoIterator<Item = Option<SealKey>>,
) -> Result<(Zeroizing<alloc::vec::Vec<u8>>, usize), Failure> {
    let mut buffer = Zeroizing::new(b64::decode(checked.sealed_body().ok_or(UNOPENED)?)?);
    let header = checked.header_text();
    let nonce = sealed.nonce.to_bytes();

    let index = keys.into_iter().position(|key| {
        key.is_some_and(|key| cipher::decrypt(&key, &nonce, header.as_bytes(), &mut buffer))
    });
    Ok((buffer, index.ok_or(UNOPENED)?))
}
