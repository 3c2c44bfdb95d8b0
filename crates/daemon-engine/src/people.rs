//! Layer 4: the person's chats, permissions and notifications.
//!
//! Owns `pace`, `kept_files` and `consent`.

pub(crate) mod approvers;
pub(crate) mod browsers;
pub(crate) mod chats;
pub(crate) mod consent;
pub(crate) mod handoffs;
pub(crate) mod history;
pub(crate) mod kept_files;
pub(crate) mod notices;
