//! Finds credentials and passwords. No other crate has rules of its own for that.
//! Spec: §8.7
//!
//! It guards against accidents, uses no model and stores nothing. There are two sorts of secrets:
//!
//! - A credential has a format that its provider issues: a fixed prefix, an alphabet and a length. Most formats also
//!   require a mix of digits, lowercase and uppercase, which real keys have and placeholders do not. That is certain
//!   enough to refuse a message, so [`scan`] and [`find`] look only for these, and never return the credential itself.
//! - A password is known by its place: in an address, a command, a file of settings or an `.env` file. Each place has a
//!   reader, and the readers share their lists of names and their judgement of values.

mod commands;
mod detect;
mod dsn;
mod env_file;
mod kinds;
mod names;
mod passwords;
mod prefixed;
mod redact;
mod settings;
mod surroundings;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
mod text;
mod urls;
mod values;

use alloc::borrow::ToOwned as _;
use alloc::format;
use alloc::string::String;
use core::fmt;

use serde_json::Value;

use crate::b64;
use crate::code::Failure;

pub use env_file::{PrivateSettings, is_env_file};
pub use kinds::Kind;
pub use names::suggests_secret;
pub use passwords::{
    PasswordSource, find_passwords, redact_addresses, redact_passwords, redact_with_addresses,
};
pub use redact::redact;
pub use settings::{MOST_PART_BYTES, is_settings_file, passwords_in_settings, searchable_text};
pub use values::{TOKEN_BYTES, has_random_word};

/// A credential found in a field. Its `Display` is the error shown to the sender, which names the
/// field and the kind but never the value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found {
    /// The field that holds it: the name of a parameter, or `parts[1]`.
    pub field: String,
    /// The kind of credential.
    pub kind: Kind,
}

impl fmt::Display for Found {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} contains {}; nothing was sent", self.field, self.kind.words())
    }
}

/// Scans a call's parameters for a credential, except those named in `skip`.
///
/// Scans every string, including field names, at any depth, and the decoded bytes of every `raw`
/// field as lossy UTF-8. Parameters are scanned in name order and detectors run in their own order;
/// the first match is returned. The result may name a parameter, so call this only after validating
/// that all parameter names are declared ones.
///
/// A `raw` that is not standard base64 is `invalid_request`, except inside `data` and `metadata`,
/// where the sender chooses the field names. Cost: linear in the size of the parameters, whose
/// depth is limited as for wire JSON.
pub fn scan(params: &Value, skip: &[&str]) -> Result<Option<Found>, Failure> {
    let Value::Object(members) = params else {
        let kind = scan_value(params, FieldNamespace::Ours)?;
        return Ok(kind.map(|kind| Found { field: "params".to_owned(), kind }));
    };
    for (name, value) in members.iter().filter(|(name, _)| !skip.contains(&name.as_str())) {
        // If the name itself is a credential, do not report it as the field.
        if let Some(kind) = find(name) {
            return Ok(Some(Found { field: "params".to_owned(), kind }));
        }
        match value {
            Value::Array(parts) if name == "parts" => {
                for (index, part) in parts.iter().enumerate() {
                    if let Some(kind) = scan_value(part, FieldNamespace::Ours)? {
                        return Ok(Some(Found { field: format!("parts[{index}]"), kind }));
                    }
                }
            }
            value => {
                if let Some(kind) = scan_field(name, value, FieldNamespace::Ours)? {
                    return Ok(Some(Found { field: name.clone(), kind }));
                }
            }
        }
    }
    Ok(None)
}

/// Finds a credential in a text. If there are several kinds, returns the first in the order of
/// [`Kind`].
///
/// Cost: linear in the text.
#[must_use]
pub fn find(text: &str) -> Option<Kind> {
    detect::find(text.as_bytes())
}

/// Like `find`, for bytes that may not be UTF-8. It also finds a credential in UTF-16.
#[must_use]
pub fn find_in_bytes(bytes: &[u8]) -> Option<Kind> {
    let without_zeros =
        || bytes.iter().copied().filter(|byte| *byte != 0).collect::<alloc::vec::Vec<_>>();
    detect::find(bytes).or_else(|| bytes.contains(&0).then(|| detect::find(&without_zeros()))?)
}

/// The party that defines the field names at a position.
#[derive(Clone, Copy, PartialEq, Eq)]
enum FieldNamespace {
    /// The protocol.
    Ours,
    /// The sender, inside `data` or `metadata`.
    Theirs,
}

fn scan_value(value: &Value, ground: FieldNamespace) -> Result<Option<Kind>, Failure> {
    match value {
        Value::String(text) => Ok(find(text)),
        Value::Array(items) => {
            for item in items {
                if let Some(kind) = scan_value(item, ground)? {
                    return Ok(Some(kind));
                }
            }
            Ok(None)
        }
        Value::Object(members) => {
            for (name, value) in members {
                if let Some(kind) = find(name) {
                    return Ok(Some(kind));
                }
                if let Some(kind) = scan_field(name, value, ground)? {
                    return Ok(Some(kind));
                }
            }
            Ok(None)
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => Ok(None),
    }
}

/// Scans the value of a field.
fn scan_field(name: &str, value: &Value, ground: FieldNamespace) -> Result<Option<Kind>, Failure> {
    match value {
        Value::String(text) if name == "raw" => {
            if let Some(kind) = find(text) {
                return Ok(Some(kind));
            }
            match b64::decode_standard(text) {
                Ok(bytes) => Ok(find_in_bytes(&bytes)),
                Err(_) if ground == FieldNamespace::Theirs => Ok(None),
                Err(_) => Err(Failure::invalid("raw")),
            }
        }
        value if name == "data" || name == "metadata" => scan_value(value, FieldNamespace::Theirs),
        value => scan_value(value, ground),
    }
}

#[cfg(test)]
mod tests;
