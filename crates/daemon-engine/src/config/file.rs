//! Parses `config.json`, in any of the encodings that editors commonly use.
//! Spec: §8.5

use std::collections::BTreeSet;
use std::fmt;

use messaging_core::code::Failure;
use messaging_core::{input, json};
use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};
use serde_json::{Map, Value};

use super::{CONFIG_BYTES, syntax_error_position};

/// Why the bytes of a settings file cannot be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConfigFileError {
    /// A syntax error at this line and column, both from 1.
    NotJson(usize, usize),
    /// This key, as a dotted path, occurs twice. The key's text comes from the person's own file.
    Duplicate(String),
    /// A violation of another rule, with its message.
    Rule(Failure),
}

/// Parses a settings file in UTF-8, or in UTF-16 with a byte-order mark.
pub fn parse(bytes: &[u8]) -> Result<Map<String, Value>, ConfigFileError> {
    let rule_error = |words| ConfigFileError::Rule(Failure::invalid(words));
    if bytes.len() > CONFIG_BYTES {
        return Err(rule_error("the file is larger than 64 KiB"));
    }
    let text =
        input::text(bytes).map_err(|_| rule_error("the file is not UTF-8 or UTF-16 text"))?;
    if text.trim().is_empty() {
        return Err(rule_error("the file is empty; without settings it must contain {}"));
    }
    match json::parse(text.as_bytes(), text.len()) {
        Ok(Value::Object(members)) => Ok(members),
        Ok(_) => Err(rule_error("the file is not a JSON object")),
        Err(_) => {
            Err(match (syntax_error_position(text.as_bytes()), serde_json::from_str(&text)) {
                (Some((line, column)), _) => ConfigFileError::NotJson(line, column),
                (None, Ok(DuplicateJsonKey(Some(key)))) => ConfigFileError::Duplicate(key),
                (None, _) => rule_error("a number is too large, or objects are nested too deeply"),
            })
        }
    }
}

/// The path of the first key that occurs twice in a JSON value.
struct DuplicateJsonKey(Option<String>);

impl<'de> Deserialize<'de> for DuplicateJsonKey {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_any(Self(None))
    }
}

/// Implements the visitor methods for scalars, which have no keys.
macro_rules! scalars {
    ($($visit:ident($($kind:ty)?)),*) => {
        $(fn $visit<E>(self $(, _: $kind)?) -> Result<Self, E> { Ok(self) })*
    };
}

impl<'de> Visitor<'de> for DuplicateJsonKey {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    scalars!(
        visit_unit(),
        visit_bool(bool),
        visit_u64(u64),
        visit_i64(i64),
        visit_f64(f64),
        visit_str(&str)
    );

    fn visit_seq<A: serde::de::SeqAccess<'de>>(mut self, mut items: A) -> Result<Self, A::Error> {
        while let Some(Self(inner)) = items.next_element()? {
            self.0 = self.0.or(inner);
        }
        Ok(self)
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut members: A) -> Result<Self, A::Error> {
        let mut seen_keys = BTreeSet::new();
        while let Some((name, Self(inner))) = members.next_entry::<String, Self>()? {
            let duplicate_path = inner.map(|path| format!("{name}.{path}"));
            self.0 = self.0.or(duplicate_path).or(seen_keys.replace(name));
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duplicate_key_is_named_by_its_path() {
        let text = br#"{"a": [1, null, {"b": 1.5}], "log": {"level": "info", "level": "warn"}}"#;
        assert_eq!(parse(text), Err(ConfigFileError::Duplicate("log.level".into())));
    }

    #[test]
    fn a_file_from_windows_is_read_as_the_plain_one() {
        let saved = "\u{feff}{\r\n\"label\": \"desk\"\r\n}";
        let wide: Vec<u8> = saved.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [saved.as_bytes(), &wide] {
            assert_eq!(parse(bytes).unwrap()["label"], "desk");
        }
    }
}
