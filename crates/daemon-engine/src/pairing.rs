//! Reads and writes the keys that wait for admission to a team.
//! Spec: §8.2 "Admitting a machine without a ticket", "Founding keys", §3

use std::fmt;

use messaging_core::b64;
use messaging_core::code::Failure;
use messaging_core::ids::{Hash, Label, MachineId, RelayUrl, RosterPerson};
use messaging_core::keys::{Identity, SigningKey};
use messaging_core::version::Version;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::config::RelayAccess;
use crate::identity::{IdentityFile, encode_private_key, read_key_pair, read_secret_bytes};

/// The contents of `pairing.json`: new private keys and their purpose. Its `Debug` output shows
/// only public keys.
#[derive(Clone)]
pub struct PairingFile {
    /// The purpose of the keys.
    pub purpose: PairingPurpose,
    /// The keys.
    pub keys: Identity,
}

/// The purpose of pending keys. A home has only one at a time.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::large_enum_variant, reason = "a home has one")]
pub enum PairingPurpose {
    /// Creating a team.
    Found,
    /// Admission by an admin.
    Pair(RequestedMembership),
}

/// The membership that an admin may grant to the keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestedMembership {
    /// The relay's connect URL.
    pub relay: RelayUrl,
    /// The relay's pin and route.
    #[serde(flatten)]
    pub relay_access: RelayAccess,
    /// The team.
    pub team: Hash,
    /// The person.
    pub person: RosterPerson,
    /// The device's label.
    pub label: Label,
}

impl PairingFile {
    /// Parses the JSON of `pairing.json`. Unknown fields are ignored.
    ///
    /// Errors: `invalid_request`, naming the field. Also for a public key that does not match its
    /// private key.
    pub fn read(value: &Value) -> Result<Self, Failure> {
        if value.get("v").and_then(Value::as_str) != Some(Version::TEXT) {
            return Err(Failure::invalid("v"));
        }
        let signing = SigningKey::from_seed(&read_secret_bytes(value, "signingKey", "signingKey")?);
        if value.get("machine").and_then(Value::as_str) != Some(signing.machine().as_str()) {
            return Err(Failure::invalid("machine"));
        }
        let encryption_keys = read_key_pair(value, ["enc", "encKey"])?;
        let purpose = match value.get("purpose").and_then(Value::as_str) {
            Some(FOUND) => PairingPurpose::Found,
            Some(PAIR) => PairingPurpose::Pair(RequestedMembership {
                relay: required_field(value, "relay")?,
                relay_access: RelayAccess {
                    key: value
                        .get("relayKey")
                        .map(|_| required_field(value, "relayKey"))
                        .transpose()?,
                    route: value
                        .get("relayRoute")
                        .map(|_| required_field(value, "relayRoute"))
                        .transpose()?,
                },
                team: required_field(value, "team")?,
                person: required_field(value, "person")?,
                label: required_field(value, "label")?,
            }),
            _ => return Err(Failure::invalid("purpose")),
        };
        Ok(Self { purpose, keys: Identity { signing, enc: encryption_keys } })
    }

    /// Serializes the pairing, including private keys. Use only to write `pairing.json`.
    #[must_use]
    pub fn to_value(&self) -> Value {
        let seed = self.keys.signing.seed();
        let mut value = json!({
            "v": Version::TEXT,
            "machine": self.machine(),
            "enc": self.keys.enc.public(),
            "signingKey": b64::encode(seed.as_slice()),
            "encKey": encode_private_key(&self.keys.enc),
        });
        let purpose = match &self.purpose {
            PairingPurpose::Found => json!({"purpose": FOUND}),
            PairingPurpose::Pair(RequestedMembership { relay, team, person, label, .. }) => json!({
                "purpose": PAIR, "relay": relay, "team": team, "person": person, "label": label,
            }),
        };
        if let (Value::Object(members), Value::Object(more)) = (&mut value, purpose) {
            members.extend(more);
            if let Some(place) = self.requested_membership() {
                place.relay_access.write_into(members);
            }
        }
        value
    }

    /// Returns the device id of these keys.
    #[must_use]
    pub fn machine(&self) -> &MachineId {
        self.keys.machine()
    }

    /// Converts the keys to a member device's identity.
    pub(crate) fn identity(&self) -> IdentityFile {
        self.keys.clone().into()
    }

    /// Returns the requested membership, if the keys are for admission by an admin.
    pub(crate) fn requested_membership(&self) -> Option<&RequestedMembership> {
        match &self.purpose {
            PairingPurpose::Pair(place) => Some(place),
            PairingPurpose::Found => None,
        }
    }
}

impl fmt::Debug for PairingFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PairingFile")
            .field("purpose", &self.purpose)
            .field("machine", self.machine())
            .field("enc", self.keys.enc.public())
            .finish()
    }
}

fn required_field<T: DeserializeOwned>(value: &Value, name: &'static str) -> Result<T, Failure> {
    let field_value = value.get(name).ok_or(Failure::invalid(name))?;
    T::deserialize(field_value).map_err(|_| Failure::invalid(name))
}

const FOUND: &str = "found";
const PAIR: &str = "pair";

#[cfg(test)]
mod tests {
    use messaging_core::testing::{SeededRandom, shows_key};

    use super::*;

    fn both() -> [PairingFile; 2] {
        let place = RequestedMembership {
            relay_access: RelayAccess {
                key: Some(Hash::from_bytes(&[7; 32])),
                route: Some(messaging_core::route::RelayRoute::new(
                    [8; 32],
                    "iroh.example".parse().unwrap(),
                )),
            },
            relay: "wss://relay.example/v1/connect".parse().unwrap(),
            team: Hash::from_bytes(&[1; 32]),
            person: "bob".parse().unwrap(),
            label: "desk".parse().unwrap(),
        };
        [PairingPurpose::Found, PairingPurpose::Pair(place)].map(|purpose| PairingFile {
            purpose,
            keys: Identity::generate(&mut SeededRandom::new(3)),
        })
    }

    #[test]
    fn pairing_file_round_trips() {
        for file in both() {
            let again = PairingFile::read(&file.to_value()).unwrap();
            assert_eq!(again.to_value(), file.to_value());
            assert_eq!(again.purpose, file.purpose);
        }
    }

    #[test]
    fn a_missing_or_foreign_member_is_named() {
        let [found, pair] = both();
        for name in ["v", "machine", "enc", "signingKey", "encKey", "purpose"] {
            let mut value = found.to_value();
            value.as_object_mut().unwrap().remove(name);
            assert_eq!(PairingFile::read(&value).unwrap_err().at, name);
        }
        for name in ["relay", "team", "person", "label"] {
            let mut value = pair.to_value();
            value[name] = json!(7);
            assert_eq!(PairingFile::read(&value).unwrap_err().at, name);
        }
        let other = Identity::generate(&mut SeededRandom::new(4));
        let mut value = pair.to_value();
        value["enc"] = json!(other.enc.public());
        assert_eq!(PairingFile::read(&value).unwrap_err().at, "enc");
    }

    #[test]
    fn debug_shows_no_private_half() {
        for file in both() {
            let text = format!("{file:?}");
            let value = file.to_value();
            for member in ["signingKey", "encKey"] {
                let key = messaging_core::b64::decode(value[member].as_str().unwrap()).unwrap();
                assert!(shows_key(&value.to_string(), &key) && !shows_key(&text, &key), "{text}");
            }
            assert!(text.contains(file.machine().as_str()));
        }
    }
}
