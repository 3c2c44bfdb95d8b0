//! Recognises the signals with which an author withdraws a message, or closes a copy of one.
//! Spec: §6.8 "Withdrawing and deleting"
//!
//! Like a signal of [`history`](crate::history), each is read without its `conv`, and has no
//! [`Meaning`](crate::meaning::Meaning).

use serde_json::Value;

use crate::ids::Ulid;

/// The `conv.kind` of the signal that closes a copy.
pub const CLOSING_KIND: &str = "close";

/// Returns the `conv` of a withdrawal, or `None` for any other payload.
#[must_use]
pub fn withdrawal_conv(payload: &Value) -> Option<&Value> {
    let conv = payload.get("conv")?;
    (conv.get("kind")? == "withdraw").then_some(conv)
}

/// Returns the id of the message that a payload closes, or `None` for any other payload.
#[must_use]
pub fn closed_copy(payload: &Value) -> Option<Ulid> {
    let conv = payload.get("conv").filter(|conv| conv["kind"] == CLOSING_KIND)?;
    Ulid::parse(conv.get("message")?.as_str()?).ok()
}
