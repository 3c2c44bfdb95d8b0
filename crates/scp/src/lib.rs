//! Serves the local socket of the Swarm Communication Protocol (SCP) in front of the daemon.
//!
//! It only translates. The daemon has the mail, and decides consent, scopes and limits. This server keeps what SCP adds:
//! endpoints, tokens, sequence numbers, offers and grants. Everything runs on one thread.
#![forbid(unsafe_code)]

mod broker;
mod claim;
mod connection;
mod error;
mod fleet;
mod grants;
mod groups;
mod hello;
mod holds;
mod inbox;
mod inject;
mod link;
mod methods;
mod params;
mod peek;
mod program;
mod protocol;
mod send;
mod store;

pub use program::{Failure, Options, main, servers};
pub use protocol::Protocol;
