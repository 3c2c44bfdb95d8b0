//! Values that must not be displayed, such as session keys, tickets and tokens, and related small
//! formats.
//! Spec: §8.2, §12

use super::{Rule, string_value};
use messaging_core::jcs;
use messaging_core::limits::METADATA_BYTES;
#[cfg(feature = "schema")]
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::{Deserialize, Deserializer, Error};
use serde::ser::{Serialize, Serializer};
use serde_json::{Map, Value};
#[cfg(feature = "schema")]
use std::borrow::Cow;

/// A client-generated session key: 22 to 128 characters of `[A-Za-z0-9._~-]`. Anyone who knows it
/// can act as the session.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct SessionKey(String);

impl SessionKey {
    /// Accepts `text` if its alphabet and length are valid.
    pub fn parse(text: &str) -> Result<Self, Rule> {
        let is_valid = (22..=128).contains(&text.len())
            && text.bytes().all(|b| b.is_ascii_alphanumeric() || b"._~-".contains(&b));
        if is_valid { Ok(Self(text.to_owned())) } else { Err(Rule("a session key")) }
    }

    /// Returns the key. It is a bearer credential: never log it or put it in another session's
    /// event.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

string_value!(SessionKey);

#[cfg(feature = "schema")]
impl JsonSchema for SessionKey {
    fn schema_name() -> Cow<'static, str> {
        "SessionKey".into()
    }
    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "type": "string", "pattern": "^[A-Za-z0-9._~-]{22,128}$" })
    }
}

/// A ticket, token or link of 1 to `MAX` characters. It is never displayed; reading it requires
/// [`Secret::expose`].
#[derive(Clone, PartialEq, Eq)]
pub struct Secret<const MAX: usize>(String);

impl<const MAX: usize> Secret<MAX> {
    /// Accepts `text` if it is neither empty nor too long.
    pub fn parse(text: &str) -> Result<Self, Rule> {
        if (1..=MAX).contains(&text.chars().count()) {
            Ok(Self(text.to_owned()))
        } else {
            Err(Rule("a text within the length limits"))
        }
    }

    /// Returns the secret text.
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl<const MAX: usize> core::str::FromStr for Secret<MAX> {
    type Err = Rule;
    fn from_str(text: &str) -> Result<Self, Rule> {
        Self::parse(text)
    }
}

impl<const MAX: usize> Serialize for Secret<MAX> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(&self.0)
    }
}

impl<'de, const MAX: usize> Deserialize<'de> for Secret<MAX> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        Self::parse(&String::deserialize(from)?).map_err(D::Error::custom)
    }
}

#[cfg(feature = "schema")]
impl<const MAX: usize> JsonSchema for Secret<MAX> {
    fn inline_schema() -> bool {
        true
    }
    fn schema_name() -> Cow<'static, str> {
        format!("Secret{MAX}").into()
    }
    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "type": "string", "minLength": 1, "maxLength": MAX })
    }
}

/// A short authentication string: six digits that a person compares on two screens.
#[derive(Clone, PartialEq, Eq)]
pub struct Sas(String);

impl Sas {
    /// Accepts exactly six ASCII digits.
    pub fn parse(text: &str) -> Result<Self, Rule> {
        if text.len() == 6 && text.bytes().all(|b| b.is_ascii_digit()) {
            Ok(Self(text.to_owned()))
        } else {
            Err(Rule("six digits"))
        }
    }

    /// The digits.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

string_value!(Sas);

#[cfg(feature = "schema")]
impl JsonSchema for Sas {
    fn inline_schema() -> bool {
        true
    }
    fn schema_name() -> Cow<'static, str> {
        "Sas".into()
    }
    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "type": "string", "pattern": "^[0-9]{6}$" })
    }
}

/// An email address, normalized when parsed and validated as a [`messaging_core::ids::Email`].
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Email(messaging_core::ids::Email);

impl Email {
    /// Validates an address, and lowercases its ASCII letters.
    pub fn parse(text: &str) -> Result<Self, Rule> {
        messaging_core::ids::Email::parse(text)
            .map(|email| Self(email.normalized()))
            .map_err(|_| Rule("an email address"))
    }

    /// The normalized address.
    pub fn as_str(&self) -> &str {
        self.0.as_str()
    }

    /// Returns the address as the core protocol type.
    pub fn as_core(&self) -> &messaging_core::ids::Email {
        &self.0
    }
}

string_value!(Email);

#[cfg(feature = "schema")]
impl JsonSchema for Email {
    fn schema_name() -> Cow<'static, str> {
        "Email".into()
    }
    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "type": "string", "minLength": 3, "maxLength": 254, "pattern": "^[^@\\s]+@[^@\\s]+$" })
    }
}

/// An open A2A metadata object of at most 16,384 bytes of canonical JSON. Spec: §8.2 "A2A passthrough"
#[derive(Clone, PartialEq)]
pub struct Metadata(Map<String, Value>);

impl Metadata {
    /// Accepts an object if its canonical text is within the size limit.
    pub fn parse(members: Map<String, Value>) -> Result<Self, Rule> {
        let metadata = Value::Object(members);
        let bytes = jcs::canonical(&metadata).map_err(|_| Rule("wire JSON"))?.len();
        match metadata {
            Value::Object(members) if bytes <= METADATA_BYTES => Ok(Self(members)),
            _ => Err(Rule("metadata of at most 16384 bytes")),
        }
    }

    /// Returns the fields.
    pub fn members(&self) -> &Map<String, Value> {
        &self.0
    }

    /// Returns the inner map.
    pub fn into_members(self) -> Map<String, Value> {
        self.0
    }
}

impl Serialize for Metadata {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        self.0.serialize(to)
    }
}

impl<'de> Deserialize<'de> for Metadata {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        Self::parse(Map::deserialize(from)?).map_err(D::Error::custom)
    }
}

#[cfg(feature = "schema")]
impl JsonSchema for Metadata {
    fn inline_schema() -> bool {
        true
    }
    fn schema_name() -> Cow<'static, str> {
        "Metadata".into()
    }
    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "type": "object" })
    }
}

/// Implements a redacted `Debug` that shows only the type's name.
macro_rules! redacted {
    ($($(<$bound:ident>)? $name:ident $(<$arg:ident>)?),+) => {$(
        impl $(<const $bound: usize>)? core::fmt::Debug for $name $(<$arg>)? {
            fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
                f.write_str(concat!(stringify!($name), "(…)"))
            }
        }
    )+};
}
redacted!(SessionKey, <MAX> Secret<MAX>, Sas, Email, Metadata);

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn session_keys_hold_their_alphabet() {
        assert!(SessionKey::parse(&"k".repeat(22)).is_ok());
        assert!(SessionKey::parse(&"-._~".repeat(32)).is_ok());
        for bad in ["k".repeat(21), "k".repeat(129), format!("{} ", "k".repeat(22))] {
            assert!(SessionKey::parse(&bad).is_err());
        }
    }

    #[test]
    fn emails_are_lowered_and_whole() {
        assert_eq!(Email::parse("Ada@Example.org").unwrap().as_str(), "ada@example.org");
        for bad in ["", "a@", "@b", "a@b@c", "a b@c", "ab", "a\n@b"] {
            assert!(Email::parse(bad).is_err(), "{bad:?}");
        }
        assert!(Email::parse(&format!("{}@b", "a".repeat(252))).is_ok());
        assert!(Email::parse(&format!("{}@b", "a".repeat(253))).is_err());
    }

    #[test]
    fn metadata_is_measured_in_canonical_bytes() {
        let object = |n: usize| json!({ "k": "x".repeat(n) }).as_object().unwrap().clone();
        assert!(Metadata::parse(object(METADATA_BYTES - 8)).is_ok());
        assert!(Metadata::parse(object(METADATA_BYTES - 7)).is_err());
    }

    #[test]
    fn debug_shows_no_secret() {
        let shown = format!(
            "{:?} {:?} {:?} {:?}",
            SessionKey::parse("kkkkkkkkkkkkkkkkkkkkkk").unwrap(),
            Secret::<64>::parse("messaging1.ticket").unwrap(),
            Sas::parse("123456").unwrap(),
            Email::parse("a@b").unwrap(),
        );
        assert_eq!(shown, "SessionKey(…) Secret(…) Sas(…) Email(…)");
    }

    #[test]
    fn a_sas_is_six_ascii_digits() {
        assert!(Sas::parse("012345").is_ok());
        for bad in ["12345", "1234567", "12345a", "١٢٣٤٥٦"] {
            assert!(Sas::parse(bad).is_err());
        }
    }
}
