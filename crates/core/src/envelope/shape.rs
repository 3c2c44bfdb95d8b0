//! The wire fields of an envelope, before they are checked for consistency.
//! Spec: §5

use core::fmt;

#[cfg(feature = "schema")]
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::value::MapAccessDeserializer;
use serde::de::{self, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
#[cfg(feature = "schema")]
use serde_json::json;

use super::{Class, Content, End, Envelope, Sealed, SealedType, check_ends};
use crate::b64;
use crate::bounded::only_true;
use crate::code::Failure;
use crate::ids::{EncKey, Hash, MachineId, Nonce12, PersonId, SessionName, Sig, Ulid};
use crate::presence::PresencePayload;
use crate::realm::Anchor;
use crate::time::Ms;
use crate::version::Version;

/// The wire form of an envelope.
#[derive(Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schema", schemars(rename = "Envelope", transform = add_cross_field_rules))]
pub(crate) struct Shape {
    /// The protocol version.
    #[serde(rename = "v")]
    _v: Version,
    /// The envelope id, unique per sending device.
    pub(crate) id: Ulid,
    /// The type of the body.
    #[serde(rename = "type")]
    pub(crate) kind: EnvelopeType,
    /// The sender's realm.
    pub(crate) realm: Hash,
    /// The sender.
    pub(crate) from: End,
    /// The recipient.
    pub(crate) to: To,
    /// When it was sent.
    pub(crate) ts: Ms,
    /// The expiry time.
    pub(crate) exp: Ms,
    /// The relation between the sender and the recipient. Required when sealed, and absent on
    /// presence.
    pub(crate) class: Option<Class>,
    /// The latest realm state that the sender had seen.
    pub(crate) anchor: Anchor,
    /// The envelope that this one answers or belongs to. Required on `task.status` and
    /// `task.artifact` envelopes.
    pub(crate) reply_to: Option<Ulid>,
    /// The body's encoding. Every body except presence is sealed.
    pub(crate) enc: Encoding,
    /// The ephemeral public key. Required when sealed, and absent on presence.
    pub(crate) epk: Option<EncKey>,
    /// The encryption nonce. Required when sealed, and absent on presence.
    pub(crate) nonce: Option<Nonce12>,
    /// The sealed payload, or unencrypted presence.
    pub(crate) body: Body,
    /// The sending device's signature of everything else.
    pub(crate) sig: Sig,
}

impl Shape {
    /// Checks that the fields are consistent with each other. Errors: `invalid_request`.
    pub(crate) fn check(self) -> Result<(Envelope, Sig), Failure> {
        let Self {
            id,
            kind,
            realm,
            from,
            to,
            ts,
            exp,
            class,
            anchor,
            reply_to,
            enc,
            epk,
            nonce,
            body,
            sig,
            ..
        } = self;
        let content = match SealedType::of(kind) {
            Some(kind) => {
                let To::Device(to) = to else { return Err(Failure::invalid("to")) };
                if enc != Encoding::Sealed {
                    return Err(Failure::invalid("enc"));
                }
                if !matches!(body, Body::Sealed) {
                    return Err(Failure::invalid("body"));
                }
                let class = class.ok_or(Failure::invalid("class"))?;
                check_ends(kind, &from, &to, class, reply_to.as_ref())?;
                let epk = epk.ok_or(Failure::invalid("epk"))?;
                let nonce = nonce.ok_or(Failure::invalid("nonce"))?;
                Content::Sealed(Sealed { kind, to, class, reply_to, epk, nonce })
            }
            None => {
                let is_valid_presence = to == To::Team
                    && enc == Encoding::Plain
                    && class.is_none()
                    && epk.is_none()
                    && nonce.is_none()
                    && reply_to.is_none();
                match body {
                    Body::Presence(presence) if is_valid_presence => Content::Presence(*presence),
                    Body::Presence(_) => return Err(Failure::invalid("presence header")),
                    Body::Sealed => return Err(Failure::invalid("body")),
                }
            }
        };
        Ok((Envelope { id, realm, from, ts, exp, anchor, content }, sig))
    }
}

/// Adds the cross-field rules that a schema can express. [`Shape::check`] enforces all of them.
#[cfg(feature = "schema")]
fn add_cross_field_rules(schema: &mut Schema) {
    let presence_schema = json!({
        "to": { "required": ["team"] }, "enc": { "const": "none" }, "body": { "type": "object" },
        "class": false, "epk": false, "nonce": false, "replyTo": false
    });
    let sealed_schema = json!({
        "to": { "required": ["device"] }, "enc": { "const": "x25519-aes256gcm" }, "body": { "type": "string" }
    });
    let update_types_schema = json!({ "enum": ["task.status", "task.artifact"] });
    schema.insert(
        "allOf".into(),
        json!([
            {
                "if": { "properties": { "type": { "const": "presence" } } },
                "then": { "properties": presence_schema },
                "else": { "properties": sealed_schema, "required": ["class", "epk", "nonce"] }
            },
            { "if": { "properties": { "type": update_types_schema } }, "then": { "required": ["replyTo"] } }
        ]),
    );
}

/// The type of an envelope.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum EnvelopeType {
    /// See [`SealedType::Message`].
    #[serde(rename = "message")]
    Message,
    /// See [`SealedType::Receipt`].
    #[serde(rename = "receipt")]
    Receipt,
    /// The sessions of a device.
    #[serde(rename = "presence")]
    Presence,
    /// See [`SealedType::TaskStatus`].
    #[serde(rename = "task.status")]
    TaskStatus,
    /// See [`SealedType::TaskArtifact`].
    #[serde(rename = "task.artifact")]
    TaskArtifact,
    /// See [`SealedType::TaskCancel`].
    #[serde(rename = "task.cancel")]
    TaskCancel,
}

impl EnvelopeType {
    /// The name on the wire.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match SealedType::of(self) {
            Some(kind) => kind.as_str(),
            None => "presence",
        }
    }

    /// Parses a type name. Returns `None` if it is unknown.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        match text {
            "presence" => Some(Self::Presence),
            _ => SealedType::parse(text).map(Self::from),
        }
    }
}

impl SealedType {
    /// Converts an envelope type. Returns `None` for presence.
    pub(crate) const fn of(kind: EnvelopeType) -> Option<Self> {
        match kind {
            EnvelopeType::Message => Some(Self::Message),
            EnvelopeType::Receipt => Some(Self::Receipt),
            EnvelopeType::TaskStatus => Some(Self::TaskStatus),
            EnvelopeType::TaskArtifact => Some(Self::TaskArtifact),
            EnvelopeType::TaskCancel => Some(Self::TaskCancel),
            EnvelopeType::Presence => None,
        }
    }
}

impl From<SealedType> for EnvelopeType {
    fn from(kind: SealedType) -> Self {
        match kind {
            SealedType::Message => Self::Message,
            SealedType::Receipt => Self::Receipt,
            SealedType::TaskStatus => Self::TaskStatus,
            SealedType::TaskArtifact => Self::TaskArtifact,
            SealedType::TaskCancel => Self::TaskCancel,
        }
    }
}

/// The encoding of a body.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub(crate) enum Encoding {
    /// Sealed to one device.
    #[serde(rename = "x25519-aes256gcm")]
    Sealed,
    /// Not encrypted.
    #[serde(rename = "none")]
    Plain,
}

/// The recipient of an envelope.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum To {
    /// One device.
    Device(End),
    /// Every team member or, in a directory realm, everyone whom the relay allows to see the
    /// sender's presence.
    Team,
}

impl<'de> Deserialize<'de> for To {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        struct Either {
            #[serde(default, with = "only_true")]
            team: bool,
            person: Option<PersonId>,
            device: Option<MachineId>,
            agent: Option<SessionName>,
        }
        match Either::deserialize(deserializer)? {
            Either { team: true, person: None, device: None, agent: None } => Ok(Self::Team),
            Either { team: false, person: Some(person), device: Some(device), agent } => {
                Ok(Self::Device(End { person, device, agent }))
            }
            _ => Err(de::Error::custom("one form")),
        }
    }
}

#[cfg(feature = "schema")]
impl JsonSchema for To {
    fn schema_name() -> alloc::borrow::Cow<'static, str> {
        "To".into()
    }
    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "oneOf": [
                { "allOf": [generator.subschema_for::<End>()], "properties": { "team": false } },
                {
                    "type": "object",
                    "properties": { "team": { "const": true }, "person": false, "device": false, "agent": false },
                    "required": ["team"]
                }
            ]
        })
    }
}

/// A body, parsed as far as possible without decrypting it. Sealed text is not copied.
pub(crate) enum Body {
    /// Base64url of any length. A body that is too short fails at decryption.
    Sealed,
    /// Presence.
    Presence(alloc::boxed::Box<PresencePayload>),
}

impl<'de> Deserialize<'de> for Body {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct BodyVisitor;

        impl<'de> Visitor<'de> for BodyVisitor {
            type Value = Body;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a sealed body or presence")
            }

            fn visit_str<E: de::Error>(self, text: &str) -> Result<Body, E> {
                if b64::is_canonical(text) { Ok(Body::Sealed) } else { Err(E::custom("base64url")) }
            }

            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Body, A::Error> {
                PresencePayload::deserialize(MapAccessDeserializer::new(map))
                    .map(|presence| Body::Presence(presence.into()))
            }
        }

        deserializer.deserialize_any(BodyVisitor)
    }
}

#[cfg(feature = "schema")]
impl JsonSchema for Body {
    fn inline_schema() -> bool {
        true
    }
    fn schema_name() -> alloc::borrow::Cow<'static, str> {
        "Body".into()
    }
    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "oneOf": [
                {
                    "type": "string",
                    "pattern": "^([A-Za-z0-9_-]{4})*([A-Za-z0-9_-][AQgw]|[A-Za-z0-9_-]{2}[AEIMQUYcgkosw048])?$"
                },
                generator.subschema_for::<PresencePayload>()
            ]
        })
    }
}
