//! The relay: routes sealed envelopes between the machines of teams, and keeps them until they are taken.
//! Spec: §7
//!
//! This crate is internal. Programs should use `messaging-core`, `messaging-wire`, `messaging-ipc` and `messaging-client`.
//!
//! What the relay decides stands in `messaging-relay-engine`; this crate is the shell around it. One thread owns the state and
//! the store, one task owns each socket, and they speak through a bounded inbox and mailboxes:
//!
//! ```text
//! serve ─ accept ─▶ door ─ HTTP, gate, upgrade ─▶ connection ─ parse, verify ─▶ inbox ─▶ ┌ owner thread ──────────┐
//!                                                     ▲                                  │ turns · commit · store │
//!                                                     └──── mailbox ◀────────────────────└────────────────────────┘
//! ```
//!
//! [`Config`] is what an operator sets, [`Relay`] a running relay, [`main`] the whole program; `commands` holds what it does
//! beside serving.
#![forbid(unsafe_code)]

mod accept;
mod commands;
mod commit_delay;
mod config;
mod connection;
mod directory;
mod files;
#[cfg(test)]
mod fuzz_corpus;
mod health;
mod http;
mod inbox;
mod load;
mod lock;
mod mailbox;
mod metrics;
mod owner;
mod preauth;
mod program;
mod progress;
mod serve;
mod standby;
mod start;
mod survey;
mod throttle;
mod tls;
mod websocket;

pub use commands::command;
pub use config::{Config, Listen, RelayId, Timings, Wrong};
pub use directory::{DirectorySettings, KeyFile, TwoThreads, WitnessError};
pub use files::{FileSettings, FileStore};
pub use messaging_egress::{ClientAddress, Network, NotANetwork};
pub use messaging_postgres::{Database, Shard};
pub use messaging_relay_engine::{DirectoryRefused, GenesisPolicy, RelayLimits};
pub use program::main;
pub use serve::{Broken, Relay};
pub use start::StartError;
pub use tls::{TlsError, TlsFiles};
