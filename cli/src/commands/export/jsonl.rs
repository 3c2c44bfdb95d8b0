//! JSON Lines export: one canonical JSON object per message, so that equal messages have equal
//! bytes.

use messaging_core::jcs;
use messaging_ipc::methods::archive::Held;

/// Serializes a message as one line.
pub(super) fn serialize_entry(entry: &Held) -> String {
    // The entry arrived as JSON, so serializing it cannot fail.
    let value = jcs::to_value(entry).unwrap_or_default();
    let text = jcs::canonical(&value).map(|text| text.as_str().to_owned());
    text.unwrap_or_else(|_| value.to_string()) + "\n"
}
