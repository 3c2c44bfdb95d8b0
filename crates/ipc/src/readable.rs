//! Puts everything that a model could read in a message into one text, for the person's approval and for the judge.
//! Spec: §6.9 "Holds", §11 "Pre-filter and judge"

use messaging_core::b64;
use messaging_core::delegation::PROVENANCE;
use messaging_core::file::{self, StoredFile};
use messaging_core::ids::Ulid;
use serde_json::{Map, Value};

use crate::shapes::{A2aObject, Content, REPLY_EXTENSION};

/// All the strings of a message. It leaves out only values in which a sender can put no words,
/// such as ULIDs, and the contents of stored files.
#[derive(Clone)]
pub struct ReadableText(Vec<String>);

impl ReadableText {
    /// Reads a message or an artifact.
    #[must_use]
    pub fn of(message: &A2aObject) -> Self {
        let mut text = Self(Vec::new());
        for (content, part) in message.parts() {
            text.add_part(content, part);
        }

        let mut members = message.members().clone();
        members.retain(|name, value| match name.as_str() {
            "parts" => false,
            "role" => value != "ROLE_USER" && value != "ROLE_AGENT",
            "messageId" | "contextId" | "taskId" | "artifactId" => {
                value.as_str().is_none_or(|id| !is_generated_id(id))
            }
            _ => true,
        });
        // The receiver replaces the provenance with its own.
        if let Some(Value::Object(metadata)) = members.get_mut("metadata") {
            metadata.remove(PROVENANCE);
        }
        drop_from_extension(&mut members, REPLY_EXTENSION, |name, value| {
            matches!(name, "required" | "automatic" | "handoff") && value.is_boolean()
        });
        text.add_members(&members);
        text
    }

    /// Adds a value that travels beside the message, unless it is null.
    #[must_use]
    pub fn with(mut self, name: &str, value: &Value) -> Self {
        if !value.is_null() {
            self.0.push(format!("[{name}] {value}"));
        }
        self
    }

    /// Returns the text, which another person chose.
    #[must_use]
    pub fn into_untrusted(self) -> String {
        self.0.join("\n")
    }

    fn add_part(&mut self, content: Content<'_>, part: &Map<String, Value>) {
        let mut members = part.clone();
        let (text, shown): (_, &[&str]) = match (content, StoredFile::of_part(part)) {
            (Content::Url(_), Some(file)) => {
                drop_from_extension(&mut members, file::EXTENSION, |name, _| {
                    matches!(name, "key" | "size" | "sha256")
                });
                (file_header(file.name.as_untrusted(), file.size), &["url", "filename"])
            }
            (Content::Text(text), _) => (text.to_owned(), &["text"]),
            (Content::Url(url), _) => (format!("[link] {url}"), &["url"]),
            (Content::Data(data), _) => (format!("[data] {data}"), &["data"]),
            (Content::Raw(raw), _) => (
                describe_inline_file(part.get("filename").and_then(Value::as_str), raw),
                &["raw", "filename"],
            ),
        };

        self.0.push(text);
        members.retain(|name, _| !shown.contains(&name.as_str()));
        self.add_members(&members);
    }

    fn add_members(&mut self, members: &Map<String, Value>) {
        for (name, value) in members {
            match value {
                Value::Object(inner) if name == "metadata" => self.add_members(inner),
                _ => self.0.push(format!("[{name}] {value}")),
            }
        }
    }
}

/// Removes the expected members of one of our extensions, so that only unexpected ones are shown.
fn drop_from_extension(
    members: &mut Map<String, Value>,
    name: &str,
    is_expected: fn(&str, &Value) -> bool,
) {
    let Some(Value::Object(metadata)) = members.get_mut("metadata") else { return };
    let Some(Value::Object(extension)) = metadata.get_mut(name) else { return };

    extension.retain(|name, value| !is_expected(name, value));
    if extension.is_empty() {
        metadata.remove(name);
    }
}

fn describe_inline_file(name: Option<&str>, base64: &str) -> String {
    let bytes = b64::decode_standard(base64).unwrap_or_else(|_| base64.into());
    let header = file_header(name.unwrap_or("without a name"), bytes.len() as u64);

    if let Ok(text) = str::from_utf8(&bytes) {
        return format!("{header}\n{text}");
    }

    // Invalid bytes must not hide a text. Compressed data seldom has twelve printable characters in a row.
    let runs = bytes
        .utf8_chunks()
        .flat_map(|chunk| chunk.valid().split(|c: char| c.is_control() && c != '\n'));
    runs.filter(|run| run.chars().count() >= 12).fold(header, |text, run| text + "\n" + run)
}

/// Whether an id is a ULID, or has the form in which our SCP server numbers messages and threads.
#[must_use]
pub fn is_generated_id(id: &str) -> bool {
    let scp = id
        .strip_prefix("msg_")
        .or(id.strip_prefix("thr_"))
        .and_then(|rest| rest.as_bytes().split_at_checked(9));
    Ulid::parse(id).is_ok()
        || scp.is_some_and(|(time, random)| {
            time.iter().all(u8::is_ascii_alphanumeric)
                && random.len() == 16
                && random.iter().all(u8::is_ascii_hexdigit)
        })
}

fn file_header(name: &str, size: u64) -> String {
    format!("[file {name}, {}]", file::size_text(size))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn read(message: &Value) -> String {
        A2aObject::new(message.as_object().unwrap().clone()).readable()
    }

    #[test]
    fn no_name_or_place_hides_a_string() {
        let hex = "0".repeat(64);
        let message = json!({
            "messageId": "01ARZ3NDEKTSV4RRFFQ69G5FAV", "role": "ROLE_USER",
            "metadata": {REPLY_EXTENSION: {"required": true}},
            "parts": [
                {"text": "hi", "metadata": {}},
                {"url": format!("messaging-file:{}", &hex[..32]), "filename": "a", "metadata": {file::EXTENSION: {"key": hex, "size": 1, "sha256": hex}}},
            ],
        });
        assert_eq!(read(&message), format!("hi\n{}", file_header("a", 1)));

        let places: [fn(&mut Value) -> &mut Value; 7] = [
            |message| message,
            |message| &mut message["metadata"],
            |message| &mut message["metadata"][REPLY_EXTENSION],
            |message| &mut message["parts"][0],
            |message| &mut message["parts"][0]["metadata"],
            |message| &mut message["parts"][1],
            |message| &mut message["parts"][1]["metadata"][file::EXTENSION],
        ];
        for place in places {
            for name in "messageId contextId taskId artifactId role text url raw filename key \
                         required other"
                .split(' ')
            {
                let mut changed = message.clone();
                place(&mut changed)[name] = json!("hidden words!");
                assert!(read(&changed).contains("hidden words!"), "{changed}");
            }
        }
    }

    #[test]
    fn invalid_bytes_hide_no_inline_text() {
        let raw = b64::encode_standard(&[&[0xff; 99][..], b"hidden words"].concat());
        assert!(read(&json!({"parts": [{"raw": raw}]})).contains("hidden words"));
    }
}
