//! Writes the reminders that hold a stop. They name messages, and never show their text.
//! Spec: §11 "Workers"

use messaging_ipc::shapes::InboxItem;

use super::address;

const HEAD: &str = "A reminder from messaging:";

/// Whether a prompt is a reminder, which some harnesses send as one.
pub(crate) fn is_in(prompt: &str) -> bool {
    prompt.starts_with(HEAD)
}

/// Names the messages whose senders require a reply.
pub(crate) fn required(items: &[InboxItem]) -> String {
    let named: Vec<String> = items.iter().map(name).collect();
    format!(
        "{HEAD} a reply is required to {}. Before you stop, reply with messaging_send and replyTo; \
         messaging_read shows the text.",
        named.join(", and to ")
    )
}

/// Names open questions, in one line.
pub(crate) fn questions(items: &[InboxItem]) -> String {
    let named: Vec<String> = items.iter().map(name).collect();
    format!(
        "{HEAD} you have not answered {}. Reply with messaging_send and replyTo if that helps; \
         otherwise stop.",
        named.join(", or ")
    )
}

fn name(item: &InboxItem) -> String {
    format!("message {} from {}", item.id, address(&item.from))
}
