//! The spine of one tau address: a public mailbox that checks signatures and never decrypts. See `docs/users/tau.md`.
//!
//! This crate is internal. Programs should use `messaging-core`, `messaging-wire`, `messaging-ipc` and `messaging-client`.
//!
//! [`main`] runs the spine with its [`TauSpineServerFlags`] and variables. `serve` accepts connections and routes
//! requests. `inbox` is the public side, `hub` and `mail_notifier` serve the owner's hub, and `cloud`
//! and `sessions` are the store of cloud mode. `store` commits before any response. `mailbox` has
//! the SQL for envelopes. `http` reads bodies and builds responses.
#![forbid(unsafe_code)]

mod cloud;
mod config;
mod http;
mod hub;
mod inbox;
mod mail_notifier;
mod mailbox;
mod program;
mod serve;
mod sessions;
mod store;

pub use config::TauSpineServerFlags;
pub use program::main;
