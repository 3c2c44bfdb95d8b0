//! The two uses of `null`: clearing a value, and an empty value in a result.
//! Spec: §8.2

#[cfg(feature = "schema")]
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::value::StrDeserializer;
use serde::de::{Deserialize, DeserializeOwned, Deserializer, Error, Visitor};
use serde::ser::{Serialize, Serializer};
#[cfg(feature = "schema")]
use std::borrow::Cow;
use std::marker::PhantomData;

/// A string-valued parameter with three states: left out (no change), `null` (clear), a value.
///
/// Put `#[serde(default, skip_serializing_if = "Nullable::is_absent")]` on the member.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub enum Nullable<T> {
    /// The field is omitted, so the value is unchanged.
    #[default]
    Absent,
    /// The member is `null`: the value is cleared.
    Clear,
    /// The new value.
    Set(T),
}

impl<T> Nullable<T> {
    /// Whether the member is left out.
    pub fn is_absent(&self) -> bool {
        matches!(self, Self::Absent)
    }

    /// Applies the change to a stored value: keeps, clears or replaces it.
    pub fn apply(self, stored: Option<T>) -> Option<T> {
        match self {
            Self::Absent => stored,
            Self::Clear => None,
            Self::Set(value) => Some(value),
        }
    }
}

impl<T: Serialize> Serialize for Nullable<T> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Set(value) => value.serialize(to),
            Self::Absent | Self::Clear => to.serialize_unit(),
        }
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Nullable<T> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let parsed_value = from.deserialize_any(StringOrNull(PhantomData))?;
        Ok(parsed_value.map_or(Self::Clear, Self::Set))
    }
}

#[cfg(feature = "schema")]
impl<T: JsonSchema> JsonSchema for Nullable<T> {
    fn inline_schema() -> bool {
        true
    }
    fn schema_name() -> Cow<'static, str> {
        format!("Nullable{}", T::schema_name()).into()
    }
    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let value = generator.subschema_for::<T>();
        json_schema!({ "anyOf": [value, { "type": "null" }] })
    }
}

/// A string field of a result that is always present and may be `null` (`DaemonHealth.alarm`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OrNull<T>(pub Option<T>);

impl<T: Serialize> Serialize for OrNull<T> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        match &self.0 {
            Some(value) => value.serialize(to),
            None => to.serialize_unit(),
        }
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for OrNull<T> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_any(StringOrNull(PhantomData)).map(Self)
    }
}

#[cfg(feature = "schema")]
impl<T: JsonSchema> JsonSchema for OrNull<T> {
    fn inline_schema() -> bool {
        true
    }
    fn schema_name() -> Cow<'static, str> {
        format!("{}OrNull", T::schema_name()).into()
    }
    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let value = generator.subschema_for::<T>();
        json_schema!({ "anyOf": [value, { "type": "null" }] })
    }
}

/// Reads an optional member of any type that is written as `null` when it is unknown. Use it with
/// `#[serde(default, deserialize_with = "or_null")]`.
pub(crate) fn or_null<'de, D: Deserializer<'de>, T: DeserializeOwned>(
    from: D,
) -> Result<Option<T>, D::Error> {
    serde_json::from_value(serde_json::Value::deserialize(from)?).map_err(D::Error::custom)
}

/// Reads a JSON string into `T`, or `null` into `None`. It deserializes as "any", because the
/// strict decoder rejects `null` for optional fields.
struct StringOrNull<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de>> Visitor<'de> for StringOrNull<T> {
    type Value = Option<T>;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("a string or null")
    }

    fn visit_unit<E: Error>(self) -> Result<Self::Value, E> {
        Ok(None)
    }

    fn visit_none<E: Error>(self) -> Result<Self::Value, E> {
        Ok(None)
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Self::Value, E> {
        T::deserialize(StrDeserializer::new(text)).map(Some)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    #[derive(serde::Deserialize, serde::Serialize, Debug, PartialEq)]
    #[serde(deny_unknown_fields)]
    struct Params {
        #[serde(default, skip_serializing_if = "Nullable::is_absent")]
        repo: Nullable<crate::scalars::Str<0, 5>>,
    }

    #[test]
    fn absent_null_and_value_round_trip() {
        for (text, stored, expected) in [
            ("{}", Some("old"), Some("old")),
            (r#"{"repo":null}"#, Some("old"), None),
            (r#"{"repo":"new"}"#, Some("old"), Some("new")),
        ] {
            let params: Params = serde_json::from_str(text).unwrap();
            assert_eq!(serde_json::to_string(&params).unwrap(), text);
            let stored = stored.map(|s| crate::scalars::Str::new(s).unwrap());
            let after = params.repo.apply(stored);
            assert_eq!(after.as_ref().map(|t| t.as_str()), expected);
        }
    }

    #[test]
    fn nullable_value_is_still_validated_by_its_inner_type() {
        assert!(serde_json::from_str::<Params>(r#"{"repo":"toolong"}"#).is_err());
        assert!(serde_json::from_str::<Params>(r#"{"repo":5}"#).is_err());
        assert!(serde_json::from_str::<Params>(r#"{"repo":[]}"#).is_err());
    }
}
