//! The daemon's logic, as a synchronous engine: inputs go in, effects come out.
//!
//! This crate is internal. Programs should use `messaging-core`, `messaging-wire`, `messaging-ipc` and `messaging-client`.
//!
//! The engine has no sockets, files, threads, clocks or random source. The I/O layer around it, the
//! shell, supplies them, or carries out an effect and reports the result as an input. A whole
//! daemon can therefore run in a test, as a [`TurnLoop`](messaging_store::TurnLoop) over an in-memory
//! store.
//!
//! [`DaemonEngine`] starts from a store and an [`EngineStartParams`]. [`DaemonInput`] and [`DaemonEffect`] list its inputs and
//! effects.
//!
//! The modules form layers, and use higher ones only by listed exceptions. From the lowest: `store`, [`config`],
//! [`events`], [`identity`], [`pairing`] and `turn`; `realm`; `clients`; `transport`; `people`;
//! `agents`; `membership`; `inbound` and `judging`; `process`; `handlers`; `engine`. Each layer's
//! module documentation says which engine fields it owns, and `crates/xtask/layers/daemon-engine.toml` has the
//! rules and the exceptions.
#![forbid(unsafe_code)]

mod access;
mod agents;
mod clients;
pub mod config;
mod engine;
pub mod events;
mod handlers;
pub mod identity;
mod inbound;
mod judging;
mod membership;
pub mod pairing;
mod people;
mod process;
mod realm;
mod resending;
mod store;
#[cfg(test)]
mod tests;
mod transport;
mod turn;

pub use crate::config::{ComputerTeams, TeamTableView};
pub use agents::wake;
pub use engine::{DaemonEngine, DaemonInputOrigin, EngineStartError, EngineStartParams};
pub use people::notices::TURNED_OFF;
pub use process::feature_files::FEATURE_FILES;
pub use process::restore::OfferKeys;
pub use realm::host::SupervisingHost;
pub use realm::repair;
pub use store::LAYOUT;
pub use store::kv::SNAPSHOT_EDITS;
pub use transport::link::TWIN;
pub use turn::input::{
    ClientProcessAncestry, CompletedSnapshot, ConnId, DaemonEffect, DaemonInput, FileToKeep,
    JUDGE_OUTPUT_BYTES, LinkId, MailJudgeId, NotificationKind, ProcessId, RelayLinkError,
    SaveToken, SocketTier, SupervisedService, UserNotification,
};
pub use turn::share_job::{ShareJob, ShareJobResult};
