//! Opening a sealed body with this device's keys.
//! Spec: §5 step 9

use serde_json::Value;
use zeroize::Zeroizing;

use super::cipher;
use crate::b64;
use crate::code::{Code, Failure};
use crate::envelope::{Checked, Sealed};
use crate::ids::EncKey;
use crate::json;
use crate::keys::EncSecret;
use crate::limits::PLAINTEXT_BYTES;
use crate::meaning::{self, Ends, Meaning};
use crate::payload::Payload;
use crate::verify::Verified;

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
    /// Classifies a message, or returns `None` for other payload types. `checked` is the envelope
    /// that this was opened from.
    #[must_use]
    pub fn meaning<'a>(&'a self, checked: &'a Checked) -> Option<Meaning<'a>> {
        match (&self.payload, checked.envelope().sealed()) {
            (Payload::Message(message), Some(sealed)) => {
                meaning::check(ends(checked, sealed), message, &self.raw).ok()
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
}

/// Lets the sender decrypt its own envelope, so that the payload can be sealed again. The sender
/// must have kept the ephemeral secret and the recipient's public key.
///
/// Errors: `bad_signature` when these are not the envelope's keys.
pub fn reopen(
    checked: &Checked,
    ephemeral: [u8; 32],
    recipient: &EncKey,
) -> Result<Value, Failure> {
    let failure = Failure::new(Code::BadSignature, "body");
    let sealed = checked.envelope().sealed().ok_or(failure)?;
    let mut buffer = Zeroizing::new(b64::decode(checked.sealed_body().ok_or(failure)?)?);
    let key = cipher::sealing_key(&EncSecret::from_bytes(ephemeral), recipient)?;
    let nonce = sealed.nonce.to_bytes();
    let header = checked.header_text();
    if !cipher::decrypt(&key, &nonce, header.as_bytes(), &mut buffer) {
        return Err(failure);
    }
    json::parse(&buffer, PLAINTEXT_BYTES)
}

pub(super) fn open(checked: &Checked, keys: &[&EncSecret]) -> Result<Opened, Failure> {
    let sealed = checked.envelope().sealed().ok_or(Failure::invalid("enc"))?;
    let (plaintext, key) = decrypt(checked, sealed, keys)?;
    if plaintext.len() > PLAINTEXT_BYTES {
        return Err(Failure::new(Code::TooLarge, "body"));
    }
    let raw = json::parse(&plaintext, PLAINTEXT_BYTES)?;
    let payload = Payload::read(sealed.kind, &raw)?;
    if let Payload::Message(message) = &payload {
        meaning::check(ends(checked, sealed), message, &raw)?;
    }
    Ok(Opened { payload, raw, key })
}

fn ends<'a>(checked: &'a Checked, sealed: &'a Sealed) -> Ends<'a> {
    Ends { from: &checked.envelope().from, to: &sealed.to, class: sealed.class }
}

fn decrypt(
    checked: &Checked,
    sealed: &Sealed,
    keys: &[&EncSecret],
) -> Result<(Zeroizing<alloc::vec::Vec<u8>>, usize), Failure> {
    // Every decryption failure gives the same error, because the details would only help an
    // attacker.
    let failure = Failure::new(Code::BadSignature, "body");
    let mut buffer = Zeroizing::new(b64::decode(checked.sealed_body().ok_or(failure)?)?);
    let header = checked.header_text();
    let nonce = sealed.nonce.to_bytes();
    for (index, own) in keys.iter().enumerate() {
        let opens = cipher::opening_key(own, &sealed.epk)
            .is_some_and(|key| cipher::decrypt(&key, &nonce, header.as_bytes(), &mut buffer));
        if opens {
            return Ok((buffer, index));
        }
    }
    Err(failure)
}
