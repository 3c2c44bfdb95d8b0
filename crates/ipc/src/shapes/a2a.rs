//! A2A values: the parts in a request, and objects that are forwarded unchanged.
//! Spec: §8.2, §6.1

#[cfg(feature = "schema")]
use std::borrow::Cow;
use std::fmt;

use messaging_core::b64;
use messaging_core::file::{self, StoredFile};
use messaging_core::task::TaskState;
#[cfg(feature = "schema")]
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::{Deserializer, Error, MapAccess, Visitor};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::scalars::Str;

/// One part of a message or artifact in a request. Unknown fields are kept and sent.
///
/// Exactly one of `text`, `raw`, `url` and `data` is present. Unlike on the wire, `filename` must
/// be a plain file name.
#[derive(Clone, PartialEq, Eq)]
pub struct Part(Map<String, Value>);

/// The content of a part.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Content<'a> {
    /// Text.
    Text(&'a str),
    /// Bytes, in standard base64.
    Raw(&'a str),
    /// A URL, which nothing here fetches.
    Url(&'a str),
    /// Any JSON value.
    Data(&'a Value),
}

impl Part {
    /// A text part.
    pub fn text(text: impl Into<String>) -> Self {
        Self(Map::from_iter([("text".to_owned(), Value::String(text.into()))]))
    }

    /// A file part. `filename` must be a plain file name; see [`Part::is_file_name`].
    pub fn file(bytes: &[u8], filename: &str, media_type: Option<&str>) -> Self {
        let mut members = Map::new();
        members.insert("raw".to_owned(), Value::String(b64::encode_standard(bytes)));
        members.insert("filename".to_owned(), Value::String(filename.to_owned()));
        if let Some(media_type) = media_type {
            members.insert("mediaType".to_owned(), Value::String(media_type.to_owned()));
        }
        Self(members)
    }

    /// Creates a part that refers to a stored file.
    pub fn stored(file: &StoredFile) -> Self {
        Self(file.to_part())
    }

    /// Whether these parts fit in a message, leaving room for its other fields.
    pub fn fit_inline(parts: &[Self]) -> bool {
        serde_json::to_vec(parts)
            .is_ok_and(|bytes| bytes.len() <= messaging_core::limits::PLAINTEXT_BYTES - 1_024)
    }

    /// Whether `name` may be a `filename`: 1 to 255 UTF-16 units, no `/`, `\` or control character,
    /// and neither `.` nor `..`.
    pub fn is_file_name(name: &str) -> bool {
        Str::<1, 255>::new(name).is_ok()
            && name != "."
            && name != ".."
            && !name.chars().any(|c| c == '/' || c == '\\' || c.is_control())
    }

    /// Returns the part's content, or `None` if it has no content field.
    pub fn content(&self) -> Option<Content<'_>> {
        content(&self.0)
    }

    /// The members, unknown ones included.
    pub fn members(&self) -> &Map<String, Value> {
        &self.0
    }

    /// The part as a JSON value.
    pub fn into_value(self) -> Value {
        Value::Object(self.0)
    }
}

fn content(members: &Map<String, Value>) -> Option<Content<'_>> {
    let string_member = |name| members.get(name).and_then(Value::as_str);
    string_member("text")
        .map(Content::Text)
        .or_else(|| string_member("raw").map(Content::Raw))
        .or_else(|| string_member("url").map(Content::Url))
        .or_else(|| members.get("data").map(Content::Data))
}

impl fmt::Debug for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Part(…)")
    }
}

impl Serialize for Part {
    fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        self.0.serialize(to)
    }
}

impl<'de> Deserialize<'de> for Part {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_struct("Part", Reader::FIELDS, Reader)
    }
}

/// Parses a part field by field, so that an error can name the field.
struct Reader;

impl Reader {
    const FIELDS: &'static [&'static str] =
        &["text", "raw", "url", "data", "filename", "mediaType", "metadata"];
}

impl<'de> Visitor<'de> for Reader {
    type Value = Part;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a part")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Part, A::Error> {
        let mut members = Map::new();
        let mut content_count = 0_u8;
        while let Some(name) = map.next_key::<String>()? {
            if matches!(name.as_str(), "text" | "raw" | "url" | "data") {
                content_count += 1;
            }
            let value = match name.as_str() {
                "text" => Value::String(map.next_value()?),
                "raw" => Value::String(map.next_value::<Base64>()?.0),
                "url" => Value::String(map.next_value::<Str<1, 2048>>()?.into_string()),
                "filename" => Value::String(map.next_value::<FileName>()?.0),
                "mediaType" => Value::String(map.next_value::<Str<1, 127>>()?.into_string()),
                "metadata" => Value::Object(map.next_value()?),
                _ => map.next_value()?,
            };
            members.insert(name, value);
        }
        if content_count == 1 {
            Ok(Part(members))
        } else {
            Err(A::Error::custom("exactly one of text, raw, url, data"))
        }
    }
}

struct Base64(String);

impl<'de> Deserialize<'de> for Base64 {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let text = String::deserialize(from)?;
        b64::decode_standard(&text).map_err(|_| D::Error::custom("standard base64"))?;
        Ok(Self(text))
    }
}

struct FileName(String);

impl<'de> Deserialize<'de> for FileName {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let text = String::deserialize(from)?;
        if Part::is_file_name(&text) {
            Ok(Self(text))
        } else {
            Err(D::Error::custom("a file name"))
        }
    }
}

#[cfg(feature = "schema")]
impl JsonSchema for Part {
    fn schema_name() -> Cow<'static, str> {
        "Part".into()
    }
    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "type": "object",
            "properties": {
                "text": { "type": "string" },
                "raw": { "type": "string", "contentEncoding": "base64" },
                "url": { "type": "string", "minLength": 1, "maxLength": 2048 },
                "data": true,
                "filename": { "type": "string", "minLength": 1, "maxLength": 255, "pattern": "^[^/\\\\]+$" },
                "mediaType": { "type": "string", "minLength": 1, "maxLength": 127 },
                "metadata": { "type": "object" }
            },
            "oneOf": [
                { "required": ["text"] }, { "required": ["raw"] },
                { "required": ["url"] }, { "required": ["data"] }
            ]
        })
    }
}

/// An A2A message or artifact as received, including unknown fields. All of its content is
/// untrusted.
#[derive(Clone, PartialEq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(transparent)]
pub struct A2aObject(Map<String, Value>);

/// Where the recipient's own person typed a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TypedIn {
    /// A terminal of this device.
    Terminal,
    /// A terminal or a paired browser of an approver device.
    Approver,
    /// A browser that is paired with this device.
    Browser,
}

impl TypedIn {
    /// The field of a received message's provenance that stores this value.
    pub const MEMBER: &str = "typedIn";
}

/// What the person allowed when they approved a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Approved {
    /// The agent may answer it.
    Answer,
    /// The person instructs the agent to carry it out.
    Act,
}

impl Approved {
    /// The field of a received message's provenance that stores this value.
    pub const MEMBER: &str = "approved";
}

impl A2aObject {
    /// Returns how the person approved this received request. No sender can claim this.
    #[must_use]
    pub fn approved(&self) -> Option<Approved> {
        let provenance =
            self.members().get("metadata")?.get(messaging_core::delegation::PROVENANCE)?;
        Approved::deserialize(provenance.get(Approved::MEMBER)?).ok()
    }

    /// Returns where the person typed this received message, if the daemon saw them do so. The
    /// daemon replaces a message's whole provenance, so no sender can claim this.
    #[must_use]
    pub fn typed_in(&self) -> Option<TypedIn> {
        let provenance =
            self.members().get("metadata")?.get(messaging_core::delegation::PROVENANCE)?;
        TypedIn::deserialize(provenance.get(TypedIn::MEMBER)?).ok()
    }

    /// Whether the sender's daemon wrote this reply, because its agent wrote none.
    #[must_use]
    pub fn is_automatic(&self) -> bool {
        self.has_reply_flag("automatic")
    }

    /// Whether it says that the agent's person has denied the request.
    #[must_use]
    pub fn is_denial(&self) -> bool {
        self.has_reply_flag("denied")
    }

    /// Whether its sender says that a person gave this answer, in place of an agent. That grants nothing.
    #[must_use]
    pub fn is_persons_answer(&self) -> bool {
        self.has_reply_flag("byPerson")
    }

    fn has_reply_flag(&self, name: &str) -> bool {
        self.members()
            .get("metadata")
            .is_some_and(|metadata| metadata[super::REPLY_EXTENSION][name] == true)
    }

    /// Wraps an object that was validated when it arrived or was stored.
    pub fn new(members: Map<String, Value>) -> Self {
        Self(members)
    }

    /// The members.
    pub fn members(&self) -> &Map<String, Value> {
        &self.0
    }

    /// Returns each part's content and fields, in order. Skips invalid entries of `parts`, and any
    /// [note about stored files](file::with_note).
    pub fn parts(&self) -> impl Iterator<Item = (Content<'_>, &Map<String, Value>)> {
        let parts = self.0.get("parts").and_then(Value::as_array).map_or(&[][..], Vec::as_slice);
        // A sender can mark any text as the note, so omit a part only if it exactly matches the
        // note generated for these files.
        let stored_file_parts = parts
            .iter()
            .filter(|part| part.as_object().and_then(file::StoredFile::of_part).is_some());
        let parts_with_note = file::with_note(stored_file_parts.cloned().collect());
        let note = parts_with_note.as_array().and_then(|all| all.last()?.as_object().cloned());
        let is_note = move |part: &Map<String, Value>| note.as_ref() == Some(part);
        parts
            .iter()
            .filter_map(Value::as_object)
            .filter(move |part| !is_note(part))
            .filter_map(|part| Some((content(part)?, part)))
    }

    /// Returns its [`ReadableText`](crate::readable::ReadableText), which is untrusted.
    #[must_use]
    pub fn readable(&self) -> String {
        crate::readable::ReadableText::of(self).into_untrusted()
    }

    /// An object that has only parts.
    pub fn of_parts(parts: impl IntoIterator<Item = Value>) -> Self {
        Self(Map::from_iter([("parts".to_owned(), parts.into_iter().collect())]))
    }

    /// The text parts, joined by line feeds. Untrusted.
    pub fn text(&self) -> String {
        let texts: Vec<&str> = self
            .parts()
            .filter_map(|(content, _)| match content {
                Content::Text(text) => Some(text),
                _ => None,
            })
            .collect();
        texts.join("\n")
    }

    /// The object as a JSON value.
    pub fn into_value(self) -> Value {
        Value::Object(self.0)
    }
}

impl fmt::Debug for A2aObject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("A2aObject(…)")
    }
}

/// A task's status.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TaskStatus {
    /// The state.
    pub state: TaskState,
    /// The status message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<A2aObject>,
    /// When the state began, in RFC 3339 UTC with milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timestamp: Option<String>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use messaging_core::json::decode;
    use serde_json::json;

    #[track_caller]
    fn fault(value: Value, path: &str) {
        assert_eq!(decode::<Part>(&value).unwrap_err().path, path, "{value}");
    }

    #[test]
    fn a_part_carries_exactly_one_thing() {
        for good in [
            json!({"text": ""}),
            json!({"raw": "AA==", "filename": "a.txt", "mediaType": "text/plain"}),
            json!({"url": "https://x"}),
            json!({"data": null}),
            json!({"text": "x", "metadata": {}, "later": {"kept": [1]}}),
        ] {
            let part: Part = decode(&good).unwrap();
            assert_eq!(serde_json::to_value(&part).unwrap(), good);
        }
        fault(json!({}), "");
        fault(json!({"text": "a", "data": 1}), "");
        fault(json!(["a"]), "");
    }

    #[test]
    fn a_fault_names_its_member() {
        fault(json!({"text": 1}), "text");
        fault(json!({"text": null}), "text");
        fault(json!({"raw": "_w"}), "raw");
        fault(json!({"url": ""}), "url");
        fault(json!({"text": "a", "metadata": []}), "metadata");
        for name in ["", ".", "..", "a/b", "a\\b", "a\nb", &"x".repeat(256)] {
            fault(json!({"text": "a", "filename": name}), "filename");
        }
    }

    #[test]
    fn built_parts_pass_their_own_check() {
        for part in [Part::text("hello"), Part::file(b"\0\xff", "a.bin", Some("x/y"))] {
            assert_eq!(decode::<Part>(&serde_json::to_value(&part).unwrap()), Ok(part));
        }
    }

    #[test]
    fn a_peers_message_is_read_leniently() {
        let members = json!({"parts": [{"text": "a"}, 5, {"odd": 1}, {"data": {}}, {"text": "b"}]});
        let message = A2aObject::new(members.as_object().unwrap().clone());
        assert_eq!(message.text(), "a\nb");
        assert_eq!(message.parts().count(), 3);
        assert_eq!(A2aObject::default().parts().count(), 0);
    }
}
