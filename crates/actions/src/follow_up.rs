//! Tells a follow-up question from a plain reply, in the same way for the command line and `ui`.
//! Spec: §11 "Answers"

use messaging_client::Client;
use messaging_core::ids::Ulid;
use messaging_ipc::call;
use messaging_ipc::methods::inbox::GetItem;
use messaging_ipc::scalars::SessionKey;

/// Whether a text has a question mark, in any script.
pub fn has_question_mark(text: &str) -> bool {
    text.contains(['?', '？', '؟'])
}

/// Whether the mail `id` in the mailbox `key` is an answer that a colleague gave in person.
pub async fn is_colleagues_answer(client: &Client, key: SessionKey, id: Ulid) -> bool {
    let entry = client.call::<call::InboxGet>(&GetItem { key, id, message: true }).await;
    entry.is_ok_and(|entry| entry.message.is_some_and(|message| message.is_persons_answer()))
}
