//! Reads and writes this device's private keys.
//! Spec: §3, §4 "Encryption-key rotation"

mod own_keys;
mod xwing;

use std::collections::BTreeMap;
use std::fmt;

use messaging_core::b64;
use messaging_core::code::Failure;
use messaging_core::ids::{EncKey, MachineId};
use messaging_core::keys::{EncSecret, Identity, SigningKey};
use messaging_core::limits::RETAINED_KEYS;
use messaging_core::random::Random;
use messaging_core::time::Ms;
use messaging_core::version::Version;
use messaging_core::xwing::XWingSecret;
use serde::{Deserialize, Serialize};
use serde_json::Value;

pub use own_keys::PrivateKeyScanner;

/// The maximum size of `identity.json`, in bytes.
pub const IDENTITY_BYTES: usize = 65_536;

/// The contents of `identity.json`: all of this device's private keys.
///
/// Its `Debug` output shows only public keys. The daemon's I/O layer reads and writes the file, and
/// the private keys leave this process in no other way.
#[derive(Clone)]
pub struct IdentityFile {
    /// The signing key and the current encryption key.
    pub identity: Identity,
    /// Retired encryption keys, newest first.
    pub retained: Vec<RetainedKey>,
    /// A new encryption key whose publication is not yet confirmed.
    pub pending: Option<PendingKey>,
    /// The X-Wing key of each encryption key that has one.
    pub xwing: BTreeMap<EncKey, XWingSecret>,
    /// A key that is stored as `pending` between rotations, and that this version never publishes.
    /// A version without X-Wing publishes it at once, which makes senders seal as it can open.
    pub spare: Option<EncSecret>,
}

/// A retired encryption key, kept to decrypt envelopes sealed before all peers saw its successor.
#[derive(Clone, Debug)]
pub struct RetainedKey {
    /// The key.
    pub secret: EncSecret,
    /// When the key will be erased.
    pub until: Ms,
}

/// A new encryption key that may or may not be published in the realm yet.
#[derive(Clone, Debug)]
pub struct PendingKey {
    /// The key.
    pub secret: EncSecret,
    /// When the key was generated.
    pub at: Ms,
}

/// The macOS keychain that holds the private keys, and whether reading them shows a dialog.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeychainChoice {
    file: Option<String>,
    prompt: bool,
}

impl KeychainChoice {
    /// Chooses a keychain file, or the default keychain.
    ///
    /// Returns `None` unless the path is absolute and free of control characters: it becomes part of a command line.
    #[must_use]
    pub fn new(file: Option<String>, prompt: bool) -> Option<Self> {
        let is_path = |file: &str| file.starts_with('/') && !file.contains(char::is_control);
        file.as_deref().is_none_or(is_path).then_some(Self { file, prompt })
    }

    /// The keychain's file; `None` is the default keychain.
    #[must_use]
    pub fn file(&self) -> Option<&str> {
        self.file.as_deref()
    }

    /// Whether every read of the keys shows a dialog.
    #[must_use]
    pub fn prompts_on_read(&self) -> bool {
        self.prompt
    }
}

impl From<Identity> for IdentityFile {
    fn from(identity: Identity) -> Self {
        Self { identity, retained: Vec::new(), pending: None, xwing: BTreeMap::new(), spare: None }
    }
}

impl IdentityFile {
    /// Generates new classical keys.
    #[must_use]
    pub fn generate(rng: &mut (impl Random + ?Sized)) -> Self {
        Identity::generate(rng).into()
    }

    /// Parses the JSON of `identity.json`. Unknown fields are ignored.
    ///
    /// Errors: `invalid_request`, naming the field. This includes a file that only points to a
    /// keychain and contains no keys, and a public key that does not match its private key.
    pub fn read(value: &Value) -> Result<Self, Failure> {
        if value.get("store").is_some() {
            return Err(Failure::invalid("store (expected private keys, not a keychain pointer)"));
        }
        if value.get("v").and_then(Value::as_str) != Some(Version::TEXT) {
            return Err(Failure::invalid("v"));
        }
        let signing_key =
            SigningKey::from_seed(&read_secret_bytes(value, "signingKey", "signingKey")?);
        if value.get("machine").and_then(Value::as_str) != Some(signing_key.machine().as_str()) {
            return Err(Failure::invalid("machine"));
        }

        let mut xwing = BTreeMap::new();
        let mut read_key = |key: &Value, [public_at, private_at, seed_at]: [&'static str; 3]| {
            let enc = read_key_pair(key, [public_at, private_at])?;
            if key.get("xwingKey").is_some() {
                xwing.insert(
                    *enc.public(),
                    XWingSecret::from_seed(read_secret_bytes(key, "xwingKey", seed_at)?),
                );
            }
            Ok::<_, Failure>(enc)
        };
        let enc = read_key(value, ["enc", "encKey", "xwingKey"])?;
        let mut file = Self::from(Identity { signing: signing_key, enc });

        if let Some(list) = value.get("retained") {
            let retained_entries = list.as_array().filter(|list| list.len() <= RETAINED_KEYS);
            for key in retained_entries.ok_or(Failure::invalid("retained"))? {
                let until =
                    read_timestamp(key, "until").ok_or(Failure::invalid("retained[].until"))?;
                let secret =
                    read_key(key, ["retained[].enc", "retained[].encKey", "retained[].xwingKey"])?;
                file.retained.push(RetainedKey { secret, until });
            }
        }

        if let Some(key) = value.get("pending") {
            // A pending key's time may be named `at` or `since`. This program writes `at`.
            let at = read_timestamp(key, "at").or_else(|| read_timestamp(key, "since"));
            let at = at.ok_or(Failure::invalid("pending.at"))?;
            let secret = read_key(key, ["pending.enc", "pending.encKey", "pending.xwingKey"])?;
            if key.get("spare") == Some(&Value::Bool(true)) {
                file.spare = Some(secret);
            } else {
                file.pending = Some(PendingKey { secret, at });
            }
        }
        Ok(Self { xwing, ..file })
    }

    /// Serializes the identity, including private keys. Use only to write `identity.json`.
    #[must_use]
    pub fn to_value(&self) -> Value {
        let to_key_json = |secret: &EncSecret| EncryptionKeyJson {
            enc: *secret.public(),
            enc_key: encode_private_key(secret),
            xwing_key: self
                .xwing
                .get(secret.public())
                .map(|key| b64::encode(key.seed().as_slice())),
        };
        let pending = self.pending.as_ref().map(|pending| PendingKeyJson {
            key: to_key_json(&pending.secret),
            at: pending.at,
            spare: false,
        });
        // With the earliest time, it is never published over an admin's rekey.
        let spare_key_json = || {
            self.spare.as_ref().map(|spare| PendingKeyJson {
                key: to_key_json(spare),
                at: Ms(0),
                spare: true,
            })
        };

        let file = IdentityFileJson {
            v: Version::TEXT,
            machine: self.machine(),
            signing_key: b64::encode(self.identity.signing.seed().as_slice()),
            key: to_key_json(&self.identity.enc),
            retained: self
                .retained
                .iter()
                .map(|retained| RetainedKeyJson {
                    key: to_key_json(&retained.secret),
                    until: retained.until,
                })
                .collect(),
            pending: pending.or_else(spare_key_json),
        };
        // A struct of strings and numbers always serializes.
        serde_json::to_value(file).unwrap_or_default()
    }

    /// Returns the id of the device that these keys identify.
    #[must_use]
    pub fn machine(&self) -> &MachineId {
        self.identity.machine()
    }

    /// Returns the keys that may decrypt an envelope at `now`: the current one, then the retired
    /// ones (newest first), then the pending or the spare one.
    pub(crate) fn opening_keys(&self, now: Ms) -> Vec<&EncSecret> {
        let retired_keys =
            self.retained.iter().filter(|key| key.until > now).map(|key| &key.secret);
        let pending_keys = self.pending.iter().map(|key| &key.secret);
        std::iter::once(&self.identity.enc)
            .chain(retired_keys)
            .chain(pending_keys)
            .chain(&self.spare)
            .collect()
    }

    /// Whether this identity has the private key for `enc`.
    #[must_use]
    pub fn has_private_key(&self, enc: &EncKey) -> bool {
        self.secrets().any(|secret| secret.public() == enc)
    }

    /// Lists every X25519 key.
    fn secrets(&self) -> impl Iterator<Item = &EncSecret> {
        let retired_keys = self.retained.iter().map(|key| &key.secret);
        let pending_keys = self.pending.iter().map(|key| &key.secret);
        retired_keys.chain(pending_keys).chain(&self.spare).chain([&self.identity.enc])
    }
}

impl fmt::Debug for IdentityFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("IdentityFile")
            .field("machine", self.machine())
            .field("enc", self.identity.enc.public())
            .field("retained", &self.retained.len())
            .field("pending", &self.pending.is_some())
            .finish()
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct IdentityFileJson<'a> {
    v: &'static str,
    machine: &'a MachineId,
    signing_key: String,
    #[serde(flatten)]
    key: EncryptionKeyJson,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    retained: Vec<RetainedKeyJson>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pending: Option<PendingKeyJson>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct EncryptionKeyJson {
    enc: EncKey,
    enc_key: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    xwing_key: Option<String>,
}

#[derive(Serialize)]
struct RetainedKeyJson {
    #[serde(flatten)]
    key: EncryptionKeyJson,
    until: Ms,
}

#[derive(Serialize)]
struct PendingKeyJson {
    #[serde(flatten)]
    key: EncryptionKeyJson,
    at: Ms,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    spare: bool,
}

pub(crate) fn encode_private_key(secret: &EncSecret) -> String {
    b64::encode(secret.to_bytes().as_slice())
}

pub(crate) fn read_secret_bytes(
    value: &Value,
    member: &str,
    at: &'static str,
) -> Result<[u8; 32], Failure> {
    let text = value.get(member).and_then(Value::as_str).ok_or(Failure::invalid(at))?;
    b64::decode_array(text).map_err(|_| Failure::invalid(at))
}

pub(crate) fn read_key_pair(
    value: &Value,
    [public_at, private_at]: [&'static str; 2],
) -> Result<EncSecret, Failure> {
    let key = EncSecret::from_bytes(read_secret_bytes(value, "encKey", private_at)?);
    match value.get("enc").and_then(Value::as_str) {
        Some(text) if text == key.public().as_str() => Ok(key),
        _ => Err(Failure::invalid(public_at)),
    }
}

fn read_timestamp(value: &Value, member: &str) -> Option<Ms> {
    Ms::deserialize(value.get(member)?).ok()
}

#[cfg(test)]
mod tests {
    use messaging_core::testing::{SeededRandom, shows_key};
    use serde_json::json;

    use super::*;

    pub(super) fn file() -> IdentityFile {
        let mut rng = SeededRandom::new(1);
        let mut file = IdentityFile::generate(&mut rng);
        for n in 0..2_u64 {
            let secret = Identity::generate(&mut rng).enc;
            file.retained.push(RetainedKey { secret, until: Ms(100 * (n + 1)) });
        }
        file.pending = Some(PendingKey { secret: Identity::generate(&mut rng).enc, at: Ms(7) });
        for enc in file.secrets().map(|secret| *secret.public()).collect::<Vec<_>>() {
            file.add_xwing(enc, &mut rng);
        }
        file
    }

    #[test]
    fn identity_file_round_trips() {
        let file = file();
        let again = IdentityFile::read(&file.to_value()).unwrap();
        assert_eq!(again.to_value(), file.to_value());
        assert_eq!(again.machine(), file.machine());
    }

    #[test]
    fn a_pending_key_may_name_its_time_either_way() {
        let mut value = file().to_value();
        let at = value["pending"].as_object_mut().unwrap().remove("at").unwrap();
        assert_eq!(IdentityFile::read(&value).unwrap_err().at, "pending.at");
        value["pending"]["since"] = at;
        assert_eq!(IdentityFile::read(&value).unwrap().pending.unwrap().at, Ms(7));
    }

    #[test]
    fn a_public_half_that_is_not_its_private_half_is_refused() {
        let other = IdentityFile::generate(&mut SeededRandom::new(2)).to_value();
        for (member, at) in
            [("machine", "machine"), ("enc", "enc"), ("v", "v"), ("xwingKey", "xwingKey")]
        {
            let mut value = file().to_value();
            value[member] =
                if member == "v" { json!("messaging/2") } else { other[member].clone() };
            assert_eq!(IdentityFile::read(&value).unwrap_err().at, at);
        }
        let mut value = file().to_value();
        value["retained"][1]["enc"] = other["enc"].clone();
        assert_eq!(IdentityFile::read(&value).unwrap_err().at, "retained[].enc");
    }

    #[test]
    fn a_keychain_store_and_too_many_keys_are_refused() {
        let mut value = file().to_value();
        value["store"] = json!("keychain");
        assert!(IdentityFile::read(&value).unwrap_err().at.contains("keychain"));
        let mut value = file().to_value();
        let key = value["retained"][0].clone();
        value["retained"] = json!(vec![key; RETAINED_KEYS + 1]);
        assert_eq!(IdentityFile::read(&value).unwrap_err().at, "retained");
    }

    #[test]
    fn decryption_keys_list_the_current_key_first_and_omit_expired_ones() {
        let file = file();
        let keys =
            |now| file.opening_keys(Ms(now)).iter().map(|key| *key.public()).collect::<Vec<_>>();
        assert_eq!(keys(0).len(), 4);
        assert_eq!(&keys(0)[0], file.identity.enc.public());
        assert_eq!(&keys(0)[1], file.retained[0].secret.public());
        assert_eq!(keys(100).len(), 3);
        assert_eq!(keys(1_000).len(), 2);
        assert!(file.has_private_key(file.retained[1].secret.public()));
        assert!(!file.has_private_key(
            IdentityFile::generate(&mut SeededRandom::new(9)).identity.enc.public()
        ));
    }

    #[test]
    fn debug_shows_no_private_half() {
        let file = file();
        let text = format!("{file:?}");
        let value = file.to_value();
        for member in ["signingKey", "encKey", "xwingKey"] {
            let key = messaging_core::b64::decode(value[member].as_str().unwrap()).unwrap();
            assert!(shows_key(&value.to_string(), &key) && !shows_key(&text, &key), "{text}");
        }
        assert!(text.contains(file.machine().as_str()));
    }
}
