//! Parses records whose format is not promised, and that JavaScript may have cut in the middle of a character.
//! Spec: §11 "Answers"

use std::fmt;
use std::marker::PhantomData;

use messaging_core::time::Ms;
use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
use serde::de::{DeserializeOwned, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

/// A member that is a text in some records, a list in others, and an object in yet others.
///
/// An untagged enum would do the same, but it first copies the member, which may hold a whole file.
#[derive(Default)]
pub(crate) struct Lenient<Object = IgnoredAny, Item = IgnoredAny> {
    pub(crate) text: String,
    pub(crate) items: Vec<Item>,
    pub(crate) object: Option<Object>,
}

/// Parses a record. Half of a surrogate pair and invalid UTF-8 become U+FFFD, instead of losing the record.
pub(crate) fn parse_record<T: DeserializeOwned>(line: &[u8]) -> serde_json::Result<T> {
    serde_json::from_slice(line).or_else(|error| {
        if !error.is_syntax() {
            return Err(error);
        }
        let text = String::from_utf8_lossy(line);
        serde_json::from_str(&replace_lone_surrogates(text.trim_start_matches(['\u{feff}', '\0'])))
    })
}

pub(crate) fn parse_time(timestamp: &str) -> Option<Ms> {
    timestamp.parse::<jiff::Timestamp>().ok()?.as_millisecond().try_into().ok().map(Ms)
}

fn replace_lone_surrogates(json: &str) -> String {
    let unit_at = |text: &str| u16::from_str_radix(text.strip_prefix("\\u")?.get(..4)?, 16).ok();
    let mut output = String::with_capacity(json.len());
    let mut rest = json;
    while let Some(start) = rest.find('\\') {
        output += &rest[..start];
        rest = &rest[start..];
        let (length, is_valid) = match (unit_at(rest), rest.get(6..).and_then(unit_at)) {
            (Some(0xd800..0xdc00), Some(0xdc00..0xe000)) => (12, true),
            (Some(0xd800..0xe000), _) => (6, false),
            _ => (if rest.starts_with("\\\\") { 2 } else { 1 }, true),
        };
        output += if is_valid { &rest[..length] } else { "\\ufffd" };
        rest = &rest[length..];
    }
    output + rest
}

struct LenientVisitor<Object, Item>(PhantomData<(Object, Item)>);

impl<'de, Object: Deserialize<'de>, Item: Deserialize<'de>> Deserialize<'de>
    for Lenient<Object, Item>
{
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(LenientVisitor(PhantomData))
    }
}

impl<Object, Item> LenientVisitor<Object, Item> {
    const NOTHING: Lenient<Object, Item> =
        Lenient { text: String::new(), items: Vec::new(), object: None };
}

impl<'de, Object: Deserialize<'de>, Item: Deserialize<'de>> Visitor<'de>
    for LenientVisitor<Object, Item>
{
    type Value = Lenient<Object, Item>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a text, a list, an object or null")
    }

    fn visit_str<E>(self, text: &str) -> Result<Self::Value, E> {
        Ok(Lenient { text: text.to_owned(), ..Self::NOTHING })
    }

    fn visit_seq<A: SeqAccess<'de>>(self, list: A) -> Result<Self::Value, A::Error> {
        Ok(Lenient { items: Vec::deserialize(SeqAccessDeserializer::new(list))?, ..Self::NOTHING })
    }

    fn visit_map<A: MapAccess<'de>>(self, object: A) -> Result<Self::Value, A::Error> {
        let object = Object::deserialize(MapAccessDeserializer::new(object))?;
        Ok(Lenient { object: Some(object), ..Self::NOTHING })
    }

    fn visit_unit<E>(self) -> Result<Self::Value, E> {
        Ok(Self::NOTHING)
    }

    fn visit_bool<E>(self, _: bool) -> Result<Self::Value, E> {
        Ok(Self::NOTHING)
    }

    fn visit_u64<E>(self, _: u64) -> Result<Self::Value, E> {
        Ok(Self::NOTHING)
    }
}
