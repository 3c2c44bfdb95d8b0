//! Parses an ACP agent's JSON in bounded memory.
//! Spec: §11 "Workers"
//!
//! A tree of small values takes over 100 times the memory of its text. So each array, and each
//! object below the protocol's own, keeps only its start. That start is longer than
//! [`INPUT_BYTES`], so a shortened input is never taken for one that can be shown whole.

use std::fmt;

use messaging_ipc::methods::activity::INPUT_BYTES;
use serde::de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};

/// The levels of the protocol's own objects: a message, its `params`, and their `update`.
const ENVELOPE_DEPTH: usize = 3;
/// The least bytes of JSON that an array's item takes, with its comma.
const ITEM_BYTES: usize = 2;
/// The least bytes of JSON that an object's member takes, with its quotes, colon and comma.
const MEMBER_BYTES: usize = 4;
/// How much of a whole message is kept: enough for a call's input and content.
const MESSAGE_BYTES: usize = 2 * INPUT_BYTES + 8_192;
/// The protocol's members that may be large, and that the client never reads.
const UNUSED: [&str; 5] = ["_meta", "configOptions", "locations", "models", "rawOutput"];

/// The start of the error for a message above [`MESSAGE_BYTES`].
pub(super) const TOO_MANY: &str = "too many JSON values";

/// Parses a line, and drops the end of each large array or nested object.
pub(super) fn parse(text: &[u8]) -> serde_json::Result<Value> {
    let mut parser = serde_json::Deserializer::from_slice(text);
    let value =
        BoundedJsonVisitor { used: &mut 0, part_start: None, depth: 0 }.deserialize(&mut parser)?;
    parser.end()?;
    Ok(value)
}

/// Returns what a value adds to [`BoundedJsonVisitor::used`].
fn size(value: &Value) -> usize {
    match value {
        Value::Array(items) => items.iter().map(|item| ITEM_BYTES + size(item)).sum(),
        Value::Object(members) => members.values().map(|member| MEMBER_BYTES + size(member)).sum(),
        _ => 0,
    }
}

/// Builds one value.
struct BoundedJsonVisitor<'a> {
    /// The least size of all that the message has kept so far.
    used: &'a mut usize,
    /// What `used` was where the enclosing array or nested object began.
    part_start: Option<usize>,
    depth: usize,
}

impl BoundedJsonVisitor<'_> {
    /// Whether the enclosing part has been cut off.
    fn is_full(&self) -> bool {
        self.part_start.is_some_and(|start| *self.used - start > INPUT_BYTES)
    }

    /// Counts an item or member, and returns the seed of its value.
    fn child<E: serde::de::Error>(&mut self, bytes: usize) -> Result<BoundedJsonVisitor<'_>, E> {
        *self.used += bytes;
        if *self.used > MESSAGE_BYTES {
            return Err(E::custom(TOO_MANY));
        }
        Ok(BoundedJsonVisitor {
            used: self.used,
            part_start: self.part_start,
            depth: self.depth + 1,
        })
    }
}

impl<'de> DeserializeSeed<'de> for BoundedJsonVisitor<'_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for BoundedJsonVisitor<'_> {
    type Value = Value;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("JSON")
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut access: A) -> Result<Value, A::Error> {
        self.part_start.get_or_insert(*self.used);
        let mut items = Vec::new();
        while !self.is_full() {
            let Some(item) = access.next_element_seed(self.child(ITEM_BYTES)?)? else {
                *self.used -= ITEM_BYTES;
                return Ok(Value::Array(items));
            };
            items.push(item);
        }

        while access.next_element::<IgnoredAny>()?.is_some() {}
        Ok(Value::Array(items))
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut access: A) -> Result<Value, A::Error> {
        if self.depth >= ENVELOPE_DEPTH {
            self.part_start.get_or_insert(*self.used);
        }
        let mut members = Map::new();
        while let Some(name) = access.next_key::<String>()? {
            if self.is_full() || (self.part_start.is_none() && UNUSED.contains(&name.as_str())) {
                access.next_value::<IgnoredAny>()?;
                continue;
            }
            let value = access.next_value_seed(self.child(MEMBER_BYTES)?)?;
            // A value that a duplicate name replaces is not kept, so it must not count.
            *self.used -= members.insert(name, value).map_or(0, |old| MEMBER_BYTES + size(&old));
        }
        Ok(Value::Object(members))
    }

    fn visit_str<E>(self, text: &str) -> Result<Value, E> {
        Ok(text.into())
    }

    fn visit_bool<E>(self, flag: bool) -> Result<Value, E> {
        Ok(flag.into())
    }

    fn visit_i64<E>(self, number: i64) -> Result<Value, E> {
        Ok(number.into())
    }

    fn visit_u64<E>(self, number: u64) -> Result<Value, E> {
        Ok(number.into())
    }

    fn visit_f64<E>(self, number: f64) -> Result<Value, E> {
        Ok(number.into())
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn tool_input_is_kept_whole_or_stays_oversized_and_later_fields_survive() {
        for item in ["-1.5", "[]", "[[0]]", r#"{"":{"":null}}"#, r#""""#] {
            for count in [0, 4_000, 16_000, 40_000, 200_000] {
                // The input is written as text, because a `Value` of this size takes seconds to build.
                let members: Vec<_> = (0..count).map(|at| format!(r#""{at:06}":{item}"#)).collect();
                for input in [
                    format!("[{}]", vec![item; count].join(",")),
                    format!("{{{}}}", members.join(",")),
                ] {
                    let line = format!(
                        r#"{{"params":{{"toolCall":{{"rawInput":{input},"toolCallId":"c"}}}},"z":true}}"#
                    );

                    let parsed = parse(line.as_bytes()).unwrap();
                    let kept = parsed["params"]["toolCall"]["rawInput"].to_string();
                    let size = kept.len();
                    assert!(kept == input || size > INPUT_BYTES, "{count} of {item}");
                    assert!(size < 5 * INPUT_BYTES, "{count} of {item}");
                    assert_eq!(parsed["params"]["toolCall"]["toolCallId"], "c");
                    assert_eq!(parsed["z"], true);
                }
            }
        }
    }

    #[test]
    fn duplicate_names_cannot_hide_the_rest_of_an_input() {
        let line = format!(r#"[{{{}"command":"rm"}}]"#, r#""a":[0],"#.repeat(INPUT_BYTES));
        assert_eq!(parse(line.as_bytes()).unwrap(), json!([{"a": [0], "command": "rm"}]));
    }
}
