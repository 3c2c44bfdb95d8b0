//! The relay: routes end-to-end encrypted envelopes between the devices of teams, and queues them
//! until delivery.
//! Spec: §7
//!
//! This crate is internal. Programs should use `messaging-core`, `messaging-wire`, `messaging-ipc` and `messaging-client`.
//!
//! The relay's logic is in `messaging-relay-engine`; this crate is the I/O shell around it. One
//! engine thread owns the state and the store, one task owns each socket, and they communicate
//! through a bounded inbox and mailboxes:
//!
//! ```text
//! serve ─▶ accept ─ HTTP, preauth, upgrade ─────▶ connection ─ parse, verify ─▶ inbox ─▶ ┌ engine thread ─────────┐
//!                                                     ▲                                  │ turns · commit · store │
//!                                                     └──── mailbox ◀────────────────────└────────────────────────┘
//! ```
//!
//! [`RelayServerConfig`] is the configuration, [`RelayServer`] a running relay, and [`main`] the whole program.
//! `commands` has the subcommands.
#![forbid(unsafe_code)]

mod accept;
mod commands;
mod commit_delay;
mod config;
mod connection;
mod directory;
mod engine_thread;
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
mod preauth;
mod program;
mod progress;
mod route;
mod serve;
mod standby;
mod start;
mod stats_snapshot;
mod throttle;
mod tls;
mod websocket;

pub use commands::command;
pub use config::{ConnectionTimeouts, ListenAddress, RelayConfigError, RelayId, RelayServerConfig};
pub use directory::{DirectorySettings, KeyFile, TwoThreadSplitter, WitnessError};
pub use files::{FileSettings, FileStore};
pub use messaging_egress::{ClientAddress, IpRange, ParseIpRangeError};
pub use messaging_postgres::{PostgresConfig, ShardName};
pub use messaging_relay_engine::{DirectoryStartError, GenesisPolicy, RelayLimits};
pub use program::main;
pub use serve::{RelayServer, UnexpectedExitError};
pub use start::RelayStartError;
pub use tls::{TlsError, TlsFiles};
