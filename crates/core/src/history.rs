//! Recognises the signals with which one person's linked devices copy their chats.
//! Spec: §6.8 "Linked devices"
//!
//! [`Conv`](crate::conv::Conv) has only the specification's kinds, and signals are our extension. So a signal's payload is read without its `conv`,
//! and has no [`Meaning`](crate::meaning::Meaning).

use serde_json::{Value, json};

use crate::code::Failure;
use crate::envelope::{Class, SealedType};
use crate::ids::Ulid;
use crate::meaning::{self, Ends};
use crate::payload::{MessagePayload, Payload};
use crate::withdrawal::{closed_copy, withdrawal_conv};

/// Builds the payload of a signal.
#[must_use]
pub fn signal_payload(id: &Ulid, data: &Value) -> Value {
    json!({
        "kind": "message",
        "conv": {"kind": "self", "what": "history"},
        "message": {"messageId": id, "role": "ROLE_USER", "parts": [{"data": data}]},
    })
}

/// Returns the data of a signal, or `None` for any other payload.
#[must_use]
pub fn signal_data(payload: &Value) -> Option<&Value> {
    let conv = payload.get("conv")?;
    if conv.get("kind")? != "self" || conv.get("what")? != "history" {
        return None;
    }
    let [part] = payload.pointer("/message/parts")?.as_array()?.as_slice() else { return None };
    part.get("data")
}

/// Whether a payload is a signal of linked devices, a withdrawal or the closing of a copy.
pub(crate) fn is_signal(payload: &Value) -> bool {
    signal_data(payload).is_some()
        || withdrawal_conv(payload).is_some()
        || closed_copy(payload).is_some()
}

/// Like [`Payload::read`], but also accepts a signal.
pub(crate) fn read_payload(kind: SealedType, raw: &Value) -> Result<Payload, Failure> {
    if !is_signal(raw) {
        return Payload::read(kind, raw);
    }
    Payload::read(kind, &json!({"kind": raw.get("kind"), "message": raw.get("message")}))
}

/// Like [`meaning::check`], but also accepts a signal between two daemons. Only a withdrawal may go to another person.
pub(crate) fn check_message(
    ends: Ends<'_>,
    payload: &MessagePayload,
    raw: &Value,
) -> Result<(), Failure> {
    let is_between_daemons = ends.from.agent.is_none() && ends.to.agent.is_none();
    let has_valid_class = signal_data(raw).is_none() || ends.class == Class::Own;
    if is_signal(raw) && !(is_between_daemons && has_valid_class) {
        return Err(Failure::invalid("conv"));
    }
    meaning::check(ends, payload, raw).map(drop)
}
