//! Stored files: a message carries a file's key and hash, and the ciphertext is transferred
//! separately.
//! Spec: §6.10

mod cipher;
mod hex;
mod token;

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::a2a::Object;
use crate::peer_text::{PeerText, one_line};

pub use cipher::{FileCipher, Layout, SEGMENT_BYTES, TAG_BYTES};
pub use hex::Hex;
pub use token::Token;

/// The name of the A2A extension, which is also its key in a part's `metadata`.
pub const EXTENSION: &str = "urn:messaging:ext:file:v1";
/// Where a relay serves files.
pub const PATH: &str = "/v1/files/";
/// The default limit on a file's size, in bytes.
pub const DEFAULT_MAX_BYTES: u64 = 2 << 30;
/// The largest size that the format allows.
pub const MAX_BYTES: u64 = 1 << 40;
/// The maximum number of files in a chat message.
pub const FILES_PER_LINE: usize = 8;
const SCHEME: &str = "messaging-file:";

/// A file's random id. Any device in the file's realm that knows the id may fetch the ciphertext.
pub type FileId = Hex<16>;

/// What a recipient needs to fetch and verify a file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct StoredFile {
    /// Its id.
    pub id: FileId,
    /// Its key, which is used for no other file.
    pub key: Hex<32>,
    /// The plaintext's size in bytes.
    pub size: u64,
    /// The plaintext's SHA-256.
    pub sha256: Hex<32>,
    /// The name that its sender chose. It may not be a safe file name.
    pub name: PeerText,
    /// The media type that its sender claims.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub media_type: Option<PeerText>,
}

impl StoredFile {
    /// Returns the fields of the file's A2A part.
    #[must_use]
    pub fn to_part(&self) -> Object {
        let mut part = Object::new();
        part.insert("url".into(), format!("{SCHEME}{}", self.id).into());
        part.insert("filename".into(), json!(self.name));
        part.extend(self.media_type.iter().map(|kind| ("mediaType".into(), json!(kind))));
        part.insert(
            "metadata".into(),
            json!({EXTENSION: {"key": self.key, "size": self.size, "sha256": self.sha256}}),
        );
        part
    }

    /// Parses the A2A part that describes a stored file. Returns `None` for any other part,
    /// including a malformed one, which is then treated as an ordinary link.
    #[must_use]
    pub fn of_part(part: &Object) -> Option<Self> {
        let text = |name: &str| part.get(name).and_then(Value::as_str);
        let id = Hex::parse(text("url")?.strip_prefix(SCHEME)?)?;
        let extension = part.get("metadata")?.get(EXTENSION)?;
        let hex_field = |name: &str| Hex::parse(extension.get(name)?.as_str()?);
        Some(Self {
            id,
            key: hex_field("key")?,
            size: extension.get("size")?.as_u64().filter(|size| *size <= MAX_BYTES)?,
            sha256: hex_field("sha256")?,
            name: PeerText::new(text("filename")?),
            media_type: text("mediaType").map(PeerText::new),
        })
    }

    /// Returns the stored files among a JSON array of parts.
    pub fn all_in(parts: &Value) -> impl Iterator<Item = Self> {
        parts.as_array().into_iter().flatten().filter_map(|part| Self::of_part(part.as_object()?))
    }

    /// Returns its name and size as one safe line.
    #[must_use]
    pub fn describe(&self) -> String {
        format!("{} ({})", one_line(self.name.as_untrusted(), 80), size_text(self.size))
    }
}

/// Appends a text part that names the stored files among `parts`, for clients without the extension.
#[must_use]
pub fn with_note(parts: Value) -> Value {
    append_file_note(parts, "Upgrade messaging to save attachments of this kind.")
}

/// Like `with_note`, for a chat message. A client without the extension stores only the text, so
/// upgrading does not recover the files.
#[must_use]
pub fn with_chat_note(parts: Value) -> Value {
    append_file_note(
        parts,
        "This version of messaging drops attachments in chats: upgrade, then ask the sender to send it again.",
    )
}

fn append_file_note(mut parts: Value, advice: &str) -> Value {
    let files: Vec<String> = StoredFile::all_in(&parts).map(|file| file.describe()).collect();
    if !files.is_empty()
        && let Some(parts) = parts.as_array_mut()
    {
        let text = format!("[Attached: {}. {advice}]", files.join(", "));
        parts.push(json!({"text": text, "metadata": {EXTENSION: {"note": true}}}));
    }
    parts
}

/// Whether a text part with this metadata is the note that [`with_note`] adds. Clients that support
/// the extension hide it.
#[must_use]
pub fn is_note(metadata: &Object) -> bool {
    metadata.get(EXTENSION).and_then(|extension| extension.get("note")) == Some(&Value::Bool(true))
}

/// Reduces each stored file among `parts` to its name and hash. This drops the id and the key,
/// which differ when a repeated command stores the same file again.
#[must_use]
pub fn by_content(mut parts: Value) -> Value {
    for part in parts.as_array_mut().into_iter().flatten() {
        if let Some(file) = part.as_object().and_then(StoredFile::of_part) {
            *part = json!([file.name, file.sha256]);
        }
    }
    parts
}

/// Formats a size in the largest unit in which the number is at least 1.
#[must_use]
pub fn size_text(bytes: u64) -> String {
    let mut tenths = bytes.saturating_mul(10);
    let mut unit = None;
    for next in ["KiB", "MiB", "GiB", "TiB"] {
        if tenths >= 10_240 {
            tenths /= 1_024;
            unit = Some(next);
        }
    }
    unit.map_or_else(
        || bytes.to_string() + " B",
        |unit| format!("{}.{} {unit}", tenths / 10, tenths % 10),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_part_reads_back_and_a_malformed_one_is_only_a_link() {
        let file = StoredFile {
            id: Hex([1; 16]),
            key: Hex([0xab; 32]),
            size: 1_536,
            sha256: Hex([3; 32]),
            name: PeerText::new("a\nb"),
            media_type: None,
        };

        let parts = with_note(json!([file.to_part()]));
        assert_eq!(StoredFile::all_in(&parts).collect::<Vec<_>>(), core::slice::from_ref(&file));
        assert!(
            parts[1]["text"].as_str().unwrap().contains("b (1.5 KiB)")
                && is_note(parts[1]["metadata"].as_object().unwrap())
        );
        assert!(!format!("{file:?}").contains("abab"));

        for (member, value) in [
            ("size", json!(-1)),
            ("size", json!(MAX_BYTES + 1)),
            ("key", json!("ab")),
            ("sha256", json!("AB".repeat(32))),
        ] {
            let mut parts = parts.clone();
            parts[0]["metadata"][EXTENSION][member] = value;
            assert_eq!(StoredFile::all_in(&parts).count(), 0, "{member}");
        }

        assert_eq!(
            [0, 1_023, 1_024, 5 << 20].map(size_text),
            ["0 B", "1023 B", "1.0 KiB", "5.0 MiB"]
        );
    }
}
