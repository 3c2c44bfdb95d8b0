//! Adds a question's text to its exchange, so that views can name the line of code that it ends with.
//! Spec: §11 "Activity and approvals"

use messaging_core::peer_text::PeerText;
use messaging_ipc::methods::exchange::OpenExchange;
use messaging_ipc::shapes::{Direction, REPLY_EXTENSION};
use messaging_store::{StoreError, StoreReader};

use crate::clients::sessions::mailbox;
use crate::clients::views::{message_text, received_message};
use crate::people::handoffs;
use crate::store::sent_text;

/// How much of a question's start is kept, and how much of its end.
const KEPT_BYTES: usize = 500;

/// Adds the text of the message that opened an exchange, if that is a handoff, or a question between two people.
pub(super) fn add(
    view: &StoreReader<'_>,
    exchange: &mut OpenExchange,
    is_own_person: bool,
) -> Result<(), StoreError> {
    let recipient = match exchange.direction {
        Direction::In => Some(&exchange.session),
        Direction::Out => exchange.peer.agent.as_ref(),
    };
    let is_for_mailbox = recipient.is_some_and(|name| name.as_str() == mailbox::NAME);
    if exchange.task_id.is_some() || (is_own_person && !is_for_mailbox) {
        return Ok(());
    }

    let message = match exchange.direction {
        Direction::In => received_message(view, &exchange.id)?,
        Direction::Out => sent_text::get(view, &exchange.id)?,
    };
    let message = message.unwrap_or_default();
    exchange.handoff = is_for_mailbox && handoffs::is_handoff(&message);
    let asks = message["metadata"][REPLY_EXTENSION]["required"].is_boolean();
    if !exchange.handoff && (is_own_person || !asks) {
        return Ok(());
    }

    let mut text = message_text(&message);
    if text.len() > 2 * KEPT_BYTES {
        let start = text.floor_char_boundary(KEPT_BYTES);
        let end = text.floor_char_boundary(text.len() - KEPT_BYTES);
        text.replace_range(start..end, "…");
    }
    exchange.question = Some(PeerText::new(text));
    Ok(())
}
