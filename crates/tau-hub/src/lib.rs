//! The hub of one tau address: it holds the keys, keeps the contacts, and connects them to the daemon's mail. See
//! `docs/users/tau.md`.
//!
//! This crate is internal. Programs should use `messaging-core`, `messaging-wire`, `messaging-ipc` and `messaging-client`.
//!
//! # State
//! A [`TauNode`] is the folder `tau/` of a home: [`settings`], the keys and the database (`store`).
//! The hub and the commands open it concurrently, and communicate only through it.
//! # User actions
//! [`contact_actions`] changes contacts and queues messages. [`outbox`] posts them. [`spine`] calls this tau's
//! own spine.
//! # The hub
//! [`main`] runs the loops. `link` fetches envelopes, and `receive` stores them in the database.
//! `auto_reply` runs a command for a contact's message and queues its output as the reply. Each contact
//! has a guest session in the daemon: `daemon_bridge` delivers the contact's messages as mail from that
//! session, and `guest_mail` handles mail sent to it.
//! [`status`] reports the hub's state.
#![forbid(unsafe_code)]

mod auto_reply;
pub mod contact_actions;
mod daemon_bridge;
mod error;
mod guest_mail;
mod link;
mod node;
pub mod outbox;
mod peers;
mod program;
mod receive;
pub mod settings;
pub mod spine;
pub mod status;
mod store;

pub use error::TauHubError;
pub use node::{TauEnvironment, TauNode};
pub use peers::fetch_card;
pub use program::{TauHubOptions, main};
pub use store::LAYOUT as TAU_LAYOUT;
pub use store::contacts::TauContact;
pub use store::log::{TauEnvelopeDirection, TauLogEntry};
