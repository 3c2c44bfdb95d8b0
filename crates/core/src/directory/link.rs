//! Link requests: a device that the account service does not enrol asks another of its person's
//! devices for approval.
//! Spec: §15.3 "Approving a device by link"
//!
//! The person transfers the request as text or an image. It is trusted only after they compare both
//! the six-digit code and the key's fingerprint on the two devices' screens, because the code alone
//! has only twenty bits and can be brute-forced.

use alloc::format;
use alloc::string::String;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{DeviceKind, signed};
use crate::code::{Code, Failure};
use crate::domain::Domain;
use crate::ids::{EncKey, Hash, Label, MachineId, Nonce16, Sig};
use crate::jcs::Canonical;
use crate::json;
use crate::keys::SigningKey;
use crate::limits::{CLOCK_SKEW_MS, LINK_TTL_MS};
use crate::ticket::TextForm;
use crate::time::Ms;
use crate::version::Version;

/// A device's signed request for approval.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct LinkRequest {
    /// The protocol version.
    pub v: Version,
    /// The realm.
    pub realm: Hash,
    /// The requesting device.
    pub device: MachineId,
    /// Its encryption key.
    pub enc: EncKey,
    /// The requested device name.
    pub label: Label,
    /// The device's type.
    pub kind: DeviceKind,
    /// 16 random bytes, which let the device recognize the approval.
    pub nonce: Nonce16,
    /// The signing time, by the device's clock.
    pub ts: Ms,
    /// The device's signature over the other fields.
    pub sig: Sig,
}

impl TextForm for LinkRequest {
    const PREFIX: &'static str = "messaging-link.";
}

impl LinkRequest {
    /// Parses a request without checking its signature or time.
    ///
    /// Errors: `invalid_request`, including for an unknown field.
    pub fn read(raw: &Value) -> Result<Self, Failure> {
        json::decode(raw).map_err(|_| Failure::invalid("link"))
    }

    /// Verifies the request for a realm at `now`.
    ///
    /// Cost: one signature check. Errors: `binding_invalid` for a different realm or an invalid
    /// signature; `expired` if the request is older than [`LINK_TTL_MS`] or further in the future
    /// than the allowed clock skew.
    pub fn verify(&self, realm: &Hash, now: Ms) -> Result<(), Failure> {
        if self.realm != *realm {
            return Err(Failure::new(Code::BindingInvalid, "link.realm"));
        }
        if !self.is_signed() {
            return Err(Failure::new(Code::BindingInvalid, "link.sig"));
        }
        if self.is_open_at(now) { Ok(()) } else { Err(Failure::new(Code::Expired, "link.ts")) }
    }

    /// Whether the requesting device signed the request. Cost: one signature check.
    #[must_use]
    pub fn is_signed(&self) -> bool {
        signed::is_signed(&self.device, Domain::DeviceLink, self, &self.sig)
    }

    /// Whether the request can be approved at time `at`.
    #[must_use]
    pub fn is_open_at(&self, at: Ms) -> bool {
        at.since(self.ts) <= LINK_TTL_MS && self.ts <= at.plus(CLOCK_SKEW_MS)
    }

    /// The six digits that a person compares on both screens.
    ///
    /// Errors: none for a request that this crate parsed or signed.
    pub fn sas(&self) -> Result<String, Failure> {
        let [a, b, c, d, ..] = self.canonical()?.digest();
        Ok(format!("{:06}", u32::from_be_bytes([a, b, c, d]) % 1_000_000))
    }

    /// Returns the request's canonical JSON.
    ///
    /// Errors: `invalid_request` for a time past 2^53 − 1.
    pub fn canonical(&self) -> Result<Canonical, Failure> {
        signed::canonical_text(self)
    }
}

/// The contents of a new link request.
#[derive(Clone, Debug)]
pub struct LinkDraft<'a> {
    /// The realm.
    pub realm: Hash,
    /// The device's encryption key.
    pub enc: EncKey,
    /// The requested device name.
    pub label: &'a Label,
    /// The device's type.
    pub kind: DeviceKind,
    /// 16 fresh random bytes.
    pub nonce: [u8; 16],
    /// The current time.
    pub ts: Ms,
}

impl LinkDraft<'_> {
    /// Signs the request with the device's key.
    ///
    /// Errors: `invalid_request` for a time past 2^53 − 1.
    pub fn sign(&self, key: &SigningKey) -> Result<LinkRequest, Failure> {
        let mut request = LinkRequest {
            v: Version,
            realm: self.realm,
            device: *key.machine(),
            enc: self.enc,
            label: self.label.clone(),
            kind: self.kind,
            nonce: Nonce16::from_bytes(&self.nonce),
            ts: self.ts,
            sig: Sig::from_bytes(&[0; 64]),
        };
        request.sig = key.sign(Domain::DeviceLink, &signed::signed_payload(&request)?);
        Ok(request)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keys::EncSecret;
    use serde_json::json;

    const TS: Ms = Ms(1_700_000_000_000);

    fn realm() -> Hash {
        Hash::parse("msOlRpxUxmLXqdiwyKS9eTdFq9c2FMLk_0uT8An4fYo").unwrap()
    }

    fn request() -> LinkRequest {
        let label = Label::parse("desk").unwrap();
        LinkDraft {
            realm: realm(),
            enc: *EncSecret::from_bytes([0x12; 32]).public(),
            label: &label,
            kind: DeviceKind::Laptop,
            nonce: [5; 16],
            ts: TS,
        }
        .sign(&SigningKey::from_seed(&[2; 32]))
        .unwrap()
    }

    #[test]
    fn link_digits_match_the_test_vectors() {
        assert_eq!(request().sas().unwrap(), "747242");
    }

    #[test]
    fn link_text_round_trips_the_request() {
        let text = request().encode().unwrap();
        assert!(text.starts_with("messaging-link."));
        assert_eq!(LinkRequest::decode(&format!(" {text}\r\n")), Ok(request()));
        assert!(LinkRequest::decode(&text.replacen("link", "card", 1)).is_err());
    }

    #[test]
    fn a_request_is_open_for_ten_minutes_and_the_skew_before() {
        for (now, good) in [
            (TS, true),
            (TS.plus(LINK_TTL_MS), true),
            (TS.plus(LINK_TTL_MS + 1), false),
            (TS.minus(CLOCK_SKEW_MS), true),
            (TS.minus(CLOCK_SKEW_MS + 1), false),
        ] {
            let expected = if good { Ok(()) } else { Err(Failure::new(Code::Expired, "link.ts")) };
            assert_eq!(request().verify(&realm(), now), expected, "{now}");
        }
    }

    #[test]
    fn another_realm_and_any_changed_member_are_refused() {
        let other = Hash::from_bytes(&[1; 32]);
        assert_eq!(request().verify(&other, TS).unwrap_err().code, Code::BindingInvalid);
        let raw = json!(request());
        for (member, value) in [
            ("enc", json!(EncKey::from_bytes(&[1; 32]))),
            ("label", json!("other")),
            ("kind", json!("server")),
            ("nonce", json!(Nonce16::from_bytes(&[6; 16]))),
            ("ts", json!(TS.plus(1))),
            ("device", json!(SigningKey::from_seed(&[1; 32]).machine())),
            ("sig", json!(Sig::from_bytes(&[0; 64]))),
        ] {
            let mut changed = raw.clone();
            changed[member] = value;
            let changed = LinkRequest::read(&changed).unwrap();
            assert_eq!(changed.verify(&realm(), TS).unwrap_err().code, Code::BindingInvalid);
        }
        let mut more = raw;
        more["more"] = json!(1);
        assert!(LinkRequest::read(&more).is_err(), "the object is strict");
    }
}
