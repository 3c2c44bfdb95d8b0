//! Adds a question's text to its exchange, so that views can name the line of code that it ends with.
//! Spec: §11 "Activity and approvals"

use messaging_core::peer_text::PeerText;
use messaging_ipc::methods::exchange::OpenExchange;
use messaging_ipc::shapes::{Direction, REPLY_EXTENSION};
use messaging_store::{StoreError, StoreReader};
use serde_json::Value;

use crate::access::Permit;
use crate::clients::views::message_text;
use crate::store::{held, inbox, sent_text};

/// How much of a question's start is kept, and how much of its end.
const KEPT_BYTES: usize = 500;

/// Returns the text of the message that opened an exchange, if that asks for an answer.
pub(super) fn load(
    view: &StoreReader<'_>,
    exchange: &OpenExchange,
) -> Result<Option<PeerText>, StoreError> {
    let message = opening_message(view, exchange)?.unwrap_or_default();
    if !message["metadata"][REPLY_EXTENSION]["required"].is_boolean() {
        return Ok(None);
    }

    let mut text = message_text(&message);
    if text.len() > 2 * KEPT_BYTES {
        let start = text.floor_char_boundary(KEPT_BYTES);
        let end = text.floor_char_boundary(text.len() - KEPT_BYTES);
        text.replace_range(start..end, "…");
    }
    Ok(Some(PeerText::new(text)))
}

fn opening_message(
    view: &StoreReader<'_>,
    exchange: &OpenExchange,
) -> Result<Option<Value>, StoreError> {
    if exchange.direction == Direction::Out {
        return sent_text::get(view, &exchange.id);
    }
    if let Some(item) = inbox::by_id(view, &exchange.id)? {
        return inbox::message(view, &Permit::for_person(&item));
    }

    let Some(request) = held::by_id(view, &exchange.id)? else { return Ok(None) };
    Ok(held::contents(view, &request)?.map(|(_, mut payload)| payload["message"].take()))
}
