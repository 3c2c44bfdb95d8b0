//! Serves the local socket of the Swarm Communication Protocol (SCP) in front of the daemon.
//!
//! This crate is internal. Programs should use `messaging-core`, `messaging-wire`, `messaging-ipc` and `messaging-client`.
//!
//! It only translates. The daemon stores the mail, and enforces consent, scopes and limits. This
//! server stores what SCP adds: endpoints, tokens, sequence numbers, offers and grants. Everything
//! runs on one thread.
#![forbid(unsafe_code)]

mod activity;
mod address;
mod ask;
mod audit;
mod broker;
mod claim;
mod connection;
mod delivery;
mod discovery;
mod envelope;
mod error;
mod frame;
mod grants;
mod groups;
mod hello;
mod holds;
mod inbox;
mod inject;
mod limits;
mod link;
mod lock;
mod methods;
mod origin;
mod params;
mod peek;
mod policy;
mod program;
mod protocol;
mod push;
mod reach;
mod rules;
mod send;
mod status;
mod store;
mod titles;
mod view;
mod watch;
mod workers;

pub use frame::check_line;
pub use program::{ScpServerOptions, ScpStartError, main};
pub use protocol::ScpProtocolRevision;
pub use rules::note_persons_scope;
pub use status::{policy_error, servers};
