//! Recognises a handoff: a question to a person's mailbox, whose files have a conversation and its code.
//! Spec: §11 "Handoffs"
//!
//! The sender sets the mark, so it grants nothing. It only makes the message last as long as mail between people does,
//! also when an agent sent it, or the person's own device.

use messaging_core::ids::Ulid;
use messaging_ipc::methods::msg::Send;
use messaging_ipc::shapes::REPLY_EXTENSION;
use messaging_store::{StoreError, StoreReader};
use serde_json::Value;

use crate::clients::views::received_message;

pub(crate) fn is_handoff(message: &Value) -> bool {
    has_mark(&message["metadata"][REPLY_EXTENSION])
}

pub(crate) fn is_sending(params: &Send) -> bool {
    params
        .metadata
        .as_ref()
        .and_then(|all| all.members().get(REPLY_EXTENSION))
        .is_some_and(has_mark)
}

/// Whether the held or delivered message with this id is a handoff.
pub(crate) fn is_received(view: &StoreReader<'_>, id: &Ulid) -> Result<bool, StoreError> {
    Ok(received_message(view, id)?.as_ref().is_some_and(is_handoff))
}

fn has_mark(reply_options: &Value) -> bool {
    reply_options["handoff"] == true && reply_options["required"].is_boolean()
}
