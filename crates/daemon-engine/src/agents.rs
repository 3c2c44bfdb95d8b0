//! Layer 5: agents' tasks, mail stages, presence and wake-ups.
//!
//! Owns `presence`, `wakes`, `waiters` and `windows`.

pub(crate) mod addresses;
pub(crate) mod agent_history;
pub(crate) mod archive;
pub(crate) mod exchanges;
pub(crate) mod held_messages;
pub(crate) mod mail_deletion;
pub(crate) mod news;
pub(crate) mod offers;
mod open_requests;
pub(crate) mod own_state;
pub(crate) mod presence;
pub(crate) mod shares;
pub(crate) mod stages;
pub(crate) mod tasks;
pub(crate) mod unapproved;
pub mod wake;
pub(crate) mod windows;
pub(crate) mod withholding;
pub(crate) mod workers;
