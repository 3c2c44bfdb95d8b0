//! SQLite plumbing for the relay and the daemon: opening a store, and committing one turn of a
//! state machine as one transaction.
//!
//! This crate is internal. Programs should use `messaging-core`, `messaging-wire`, `messaging-ipc` and `messaging-client`.
//!
//! A store is SQLite, in a file or in memory, unless it has a [`Remote`] session. This crate knows no table of the protocol;
//! the engines own their SQL.
//!
//! # Opening
//! [`Layout`] describes a store. [`Store::open`] opens a matching store, and refuses any other
//! without changing it.
//! # One turn
//! A [`Machine`] handles inputs inside one transaction ([`Turn`], [`Tx`]). A [`Loop`] commits once
//! per batch, and only then releases the [`Effects`], as [`Released`].
//! # Faults
//! [`StoreError`] names what failed; a [`FaultPlan`] makes chosen writes and commits fail, for simulations.
#![forbid(unsafe_code)]

mod alone;
mod copy;
mod effects;
mod error;
mod fault;
mod file_identity;
mod layout;
mod log;
mod open;
mod remote;
mod salvage;
mod size;
mod stat;
mod transfer;
mod turn;
mod tx;
mod wal_reserve;

pub use effects::{Effects, Released};
pub use error::{OpenError, Refusal, StoreError};
pub use fault::{Fault, FaultPlan, How};
pub use layout::{Growth, Layout, Pages, SchemaAt, Step};
pub use open::Store;
pub use remote::Remote;
pub use rusqlite::{Row, params, types};
pub use salvage::Salvaged;
pub use size::FileBytes;
pub use turn::{Batch, Commit, Loop, MAX_BATCH, Machine, Outcome, Settled, Turn};
pub use tx::{Tx, View};
