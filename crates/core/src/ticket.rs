//! Tickets and cards: text that people copy from one device to another.
//! Spec: §4 "Invites" 2
//!
//! Each is a prefix that names its kind, then base64url of canonical JSON, on one line.

use alloc::format;
use alloc::string::String;

use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use crate::b64;
use crate::code::Failure;
use crate::ids::{
    EncKey, Hash, Label, MachineId, RelayUrl, RosterPerson, Secret32Text, TeamName, Ulid,
};
use crate::jcs;
use crate::json;
use crate::limits::TICKET_CHARS;
use crate::route::RelayRoute;
use crate::time::Ms;
use crate::version::Version;

/// A value that people copy as one line of text.
pub trait TextForm: Serialize + DeserializeOwned {
    /// The text's prefix, including the dot.
    const PREFIX: &'static str;

    /// Encodes the value as text.
    ///
    /// Errors: `invalid_request` if the text is longer than [`TICKET_CHARS`].
    fn encode(&self) -> Result<String, Failure> {
        encode_value(Self::PREFIX, &jcs::to_value(self)?)
    }

    /// Decodes a text, ignoring surrounding white space.
    ///
    /// Errors: `invalid_request`. The error never includes any of the text.
    fn decode(text: &str) -> Result<Self, Failure> {
        Self::decode_raw(text).map(|(value, _)| value)
    }

    /// Decodes a text and also returns the raw value, which keeps fields from later versions.
    ///
    /// Errors: as [`decode`](Self::decode).
    fn decode_raw(text: &str) -> Result<(Self, Value), Failure> {
        let text = text.trim();
        if text.len() > TICKET_CHARS {
            return Err(Failure::invalid("ticket size"));
        }
        let encoded = text.strip_prefix(Self::PREFIX).ok_or(Failure::invalid("ticket prefix"))?;
        let raw = json::parse(&b64::decode(encoded)?, TICKET_CHARS)?;
        let value = json::decode(&raw).map_err(|_| Failure::invalid("ticket"))?;
        Ok((value, raw))
    }
}

fn encode_value(prefix: &str, value: &Value) -> Result<String, Failure> {
    let text = format!("{prefix}{}", b64::encode(jcs::canonical(value)?.as_bytes()));
    if text.len() > TICKET_CHARS { Err(Failure::invalid("ticket size")) } else { Ok(text) }
}

/// The data that an invited person needs to join: the relay, the team and the invite's secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct InviteTicket {
    /// The protocol version.
    pub v: Version,
    /// The relay's connect URL.
    pub relay: RelayUrl,
    /// The team, which the joiner pins.
    pub team: Hash,
    /// The invite.
    pub invite_id: Ulid,
    /// The secret of the invite, an Ed25519 seed.
    pub secret: Secret32Text,
    /// The person the invite is for.
    pub person: RosterPerson,
    /// The expiry time.
    pub expires: Ms,
    /// The team's name, to show before joining.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<TeamName>,
}

impl TextForm for InviteTicket {
    const PREFIX: &'static str = "messaging1.";
}

/// A card that identifies a team. It contains no secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TeamCard {
    /// The protocol version.
    pub v: Version,
    /// The relay's connect URL.
    pub relay: RelayUrl,
    /// The team.
    pub team: Hash,
    /// The team's name.
    pub name: TeamName,
}

impl TextForm for TeamCard {
    const PREFIX: &'static str = "messaging-team.";
}

/// A ticket or a team card with its optional `relayKey` and `route` fields.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schema", schemars(transform = require_relay_or_route))]
pub struct Pinned<T> {
    /// The other fields.
    #[serde(flatten)]
    pub inner: T,
    /// The SHA-256 of the SubjectPublicKeyInfo of the relay's certificate. If set, the client
    /// accepts only a certificate with that key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub relay_key: Option<Hash>,
    /// The way to a relay without a public address. It needs `relayKey`. The text omits `relay` if the route implies it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub route: Option<RelayRoute>,
}

#[cfg(feature = "schema")]
fn require_relay_or_route(schema: &mut schemars::Schema) {
    if let Some(Value::Array(required)) = schema.get_mut("required") {
        required.retain(|name| name != "relay");
    }
    schema.insert(
        "anyOf".into(),
        serde_json::json!([{"required": ["relay"]}, {"required": ["route", "relayKey"]}]),
    );
}

impl<T> Pinned<T> {
    /// Combines a ticket or card with the relay's pinned key hash, if there is one.
    pub const fn new(inner: T, relay_key: Option<Hash>) -> Self {
        Self { inner, relay_key, route: None }
    }

    /// Adds the relay's route, if it has one.
    #[must_use]
    pub fn with_route(self, route: Option<RelayRoute>) -> Self {
        Self { route, ..self }
    }
}

// Implemented by hand, because a derived `flatten` would read `null` as an absent member.
impl<'de, T: DeserializeOwned> Deserialize<'de> for Pinned<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        read_pinned(Value::deserialize(deserializer)?).ok_or_else(|| D::Error::custom("ticket"))
    }
}

fn read_pinned<T: DeserializeOwned>(mut raw: Value) -> Option<Pinned<T>> {
    let relay_key: Option<Hash> = raw.get("relayKey").map(json::decode).transpose().ok()?;
    let route: Option<RelayRoute> = raw.get("route").map(json::decode).transpose().ok()?;
    if let Some(route) = &route {
        relay_key?;
        raw.as_object_mut()?.entry("relay").or_insert(route.relay_url().ok()?.as_str().into());
    }
    Some(Pinned::new(json::decode(&raw).ok()?, relay_key).with_route(route))
}

impl<T: TextForm> TextForm for Pinned<T> {
    const PREFIX: &'static str = T::PREFIX;

    fn encode(&self) -> Result<String, Failure> {
        let mut value = jcs::to_value(self)?;
        // A version without routes then refuses the text, and does not try to resolve the name.
        if let (Some(route), Some(members)) = (&self.route, value.as_object_mut()) {
            let implied = route.relay_url()?;
            members.retain(|name, value| name != "relay" || *value != implied.as_str());
        }
        encode_value(Self::PREFIX, &value)
    }
}

/// The data that an admin needs to add a device: its keys and its claimed identity.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AdmitCard {
    /// The protocol version.
    pub v: Version,
    /// The device.
    pub machine: MachineId,
    /// The public key to encrypt to.
    pub enc: EncKey,
    /// The person.
    pub person: RosterPerson,
    /// The device's label.
    pub label: Label,
}

impl TextForm for AdmitCard {
    const PREFIX: &'static str = "messaging-admit.";
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::ToString as _;
    use serde_json::json;

    fn ticket() -> InviteTicket {
        InviteTicket {
            v: Version,
            relay: "wss://relay.example/v1/connect".parse().unwrap(),
            team: Hash::from_bytes(&[1; 32]),
            invite_id: "01HF7YAT00ZZZZZZZZZZZZZZZZ".parse().unwrap(),
            secret: Secret32Text::from_bytes(&[4; 32]),
            person: "bob".parse().unwrap(),
            expires: Ms(1_700_000_000_000),
            name: Some("Größe".parse().unwrap()),
        }
    }

    fn text_of(prefix: &str, value: &Value) -> String {
        format!("{prefix}{}", b64::encode(value.to_string().as_bytes()))
    }

    #[track_caller]
    fn refused<T: TextForm + core::fmt::Debug>(text: &str) {
        let failure = T::decode(text).unwrap_err();
        assert_eq!(failure.code, crate::code::Code::InvalidRequest, "{text}");
    }

    #[test]
    fn a_routed_ticket_needs_a_pin_and_suits_older_readers_only_with_an_address() {
        let route = RelayRoute::new([7; 32], "https://iroh.example".parse().unwrap());
        for (relay, suits_older) in [(ticket().relay, true), (route.relay_url().unwrap(), false)] {
            let mut pinned =
                Pinned::new(InviteTicket { relay, ..ticket() }, Some(Hash::from_bytes(&[2; 32])))
                    .with_route(Some(route.clone()));
            let text = pinned.encode().unwrap();
            assert_eq!(Pinned::decode(&text).as_ref(), Ok(&pinned));
            assert_eq!(InviteTicket::decode(&text).is_ok(), suits_older);

            pinned.relay_key = None;
            refused::<Pinned<InviteTicket>>(&pinned.encode().unwrap());
        }
    }

    #[test]
    fn every_ticket_and_card_kind_round_trips() {
        let team = TeamCard {
            v: Version,
            relay: "ws://127.0.0.1:8080/v1/connect".parse().unwrap(),
            team: Hash::from_bytes(&[1; 32]),
            name: "demo".parse().unwrap(),
        };
        let admit = AdmitCard {
            v: Version,
            machine: MachineId::from_bytes(&[2; 32]),
            enc: EncKey::from_bytes(&[3; 32]),
            person: "bob".parse().unwrap(),
            label: "desk".parse().unwrap(),
        };
        let texts = [ticket().encode().unwrap(), team.encode().unwrap(), admit.encode().unwrap()];
        assert_eq!(InviteTicket::decode(&texts[0]), Ok(ticket()));
        assert_eq!(TeamCard::decode(&texts[1]), Ok(team));
        assert_eq!(AdmitCard::decode(&texts[2]), Ok(admit));
        let prefixes = ["messaging1.", "messaging-team.", "messaging-admit."];
        for (text, prefix) in texts.iter().zip(prefixes) {
            let json = b64::decode(text.strip_prefix(prefix).unwrap()).unwrap();
            let value = json::parse(&json, 4_096).unwrap();
            assert_eq!(jcs::canonical(&value).unwrap().as_bytes(), json, "canonical on one line");
        }
        refused::<InviteTicket>(&texts[1]);
        refused::<TeamCard>(&texts[2]);
        refused::<AdmitCard>(&texts[0]);
    }

    #[test]
    fn white_space_around_and_other_spellings_inside_are_fine() {
        let text = ticket().encode().unwrap();
        assert_eq!(InviteTicket::decode(&format!(" \r\n{text}\t\n")), Ok(ticket()));
        let mut value = json!(ticket());
        value["later"] = json!([1]);
        let pretty = serde_json::to_string_pretty(&value).unwrap();
        let text = format!("messaging1.{}", b64::encode(pretty.as_bytes()));
        assert_eq!(InviteTicket::decode_raw(&text), Ok((ticket(), value)));
    }

    #[test]
    fn incomplete_ticket_text_is_refused() {
        let text = ticket().encode().unwrap();
        for bad in [
            "",
            "messaging1.",
            &text.replace("messaging1.", "MESSAGING1."),
            &text.replace("messaging1.", "messaging1"),
            &text.replace("messaging1.", ""),
            &format!("{text}="),
            &format!("{text} x"),
            &text[..text.len() - 4],
            &format!("messaging1.{}", b64::encode(b"not json")),
            &format!("messaging1.{}", b64::encode(b"{\"v\":1,\"v\":1}")),
            &format!("messaging1.{}", "A".repeat(4_096)),
        ] {
            refused::<InviteTicket>(bad);
        }
        let long = TeamCard {
            v: Version,
            relay: format!("wss://relay.example/{}", "a".repeat(490)).parse().unwrap(),
            team: Hash::from_bytes(&[1; 32]),
            name: "x".repeat(64).parse().unwrap(),
        };
        assert!(long.encode().unwrap().len() < TICKET_CHARS, "every card fits");
    }

    #[test]
    fn every_member_is_required_and_typed() {
        let whole = json!(ticket());

        for name in ["v", "relay", "team", "inviteId", "secret", "person", "expires"] {
            let mut less = whole.clone();
            less.as_object_mut().unwrap().remove(name);
            refused::<InviteTicket>(&text_of(InviteTicket::PREFIX, &less));
            let mut other = whole.clone();
            other[name] = json!(null);
            refused::<InviteTicket>(&text_of(InviteTicket::PREFIX, &other));
        }

        for (name, wrong) in [
            ("v", json!("messaging/2")),
            ("relay", json!("ws://relay.example/v1/connect")),
            ("relay", json!("wss://user@relay.example/v1/connect")),
            ("relay", json!("https://relay.example/v1/connect")),
            ("secret", json!("AAAA")),
            ("person", json!("p_aaaaaaaaaaaaaaaaaaaaaaaaaa")),
            ("expires", json!(-1)),
            ("name", json!(null)),
            ("name", json!("")),
            ("name", json!("x".repeat(65))),
        ] {
            let mut other = whole.clone();
            other[name] = wrong;
            refused::<InviteTicket>(&text_of(InviteTicket::PREFIX, &other));
        }

        let mut unnamed = whole;
        unnamed.as_object_mut().unwrap().remove("name");
        let text = text_of(InviteTicket::PREFIX, &unnamed);
        assert_eq!(InviteTicket::decode(&text).unwrap().name, None);
    }

    #[test]
    fn a_pin_is_an_optional_member_and_a_damaged_one_is_never_dropped() {
        for key in [None, Some(Hash::from_bytes(&[9; 32]))] {
            let text = Pinned::new(ticket(), key).encode().unwrap();
            assert_eq!(Pinned::decode(&text), Ok(Pinned::new(ticket(), key)));
            assert_eq!(InviteTicket::decode(&text), Ok(ticket()));
        }
        for wrong in [json!(null), json!("AAAA"), json!(7)] {
            let mut other = json!(ticket());
            other["relayKey"] = wrong;
            refused::<Pinned<InviteTicket>>(&text_of(InviteTicket::PREFIX, &other));
        }
    }

    #[test]
    fn a_ticket_does_not_print_its_secret() {
        assert!(!format!("{:?}", ticket()).contains(ticket().secret.as_str()));
        assert_eq!(ticket().relay.to_string(), "wss://relay.example/v1/connect");
    }
}
