//! Recognises the signal with which an author withdraws a message.
//! Spec: §6.8 "Withdrawing and deleting"
//!
//! Like a signal of [`history`](crate::history), it is read without its `conv`, and has no
//! [`Meaning`](crate::meaning::Meaning).

use serde_json::Value;

/// Returns the `conv` of a withdrawal, or `None` for any other payload.
#[must_use]
pub fn withdrawal_conv(payload: &Value) -> Option<&Value> {
    let conv = payload.get("conv")?;
    (conv.get("kind")? == "withdraw").then_some(conv)
}
