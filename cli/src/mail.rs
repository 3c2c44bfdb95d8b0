//! Sends, waits for, reads and answers messages and chats.
//! Spec: §11

pub(crate) mod answering;
pub(crate) mod asking;
pub(crate) mod chat_view;
pub(crate) mod conversations;
pub(crate) mod exchange;
pub(crate) mod files;
pub(crate) mod last_chat;
pub(crate) mod last_read;
pub(crate) mod mailbox;
pub(crate) mod sending;
pub(crate) mod waiting;
