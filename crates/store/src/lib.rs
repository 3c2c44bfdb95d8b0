//! SQLite plumbing for the relay and the daemon: opening a store, and committing one turn of a
//! state machine as one transaction.
//!
//! This crate is internal. Programs should use `messaging-core`, `messaging-wire`, `messaging-ipc` and `messaging-client`.
//!
//! A store is SQLite, in a file or in memory, unless it has a [`RemoteDbSession`] session. This crate knows no table of the protocol;
//! the engines own their SQL.
//!
//! # Opening
//! [`StoreLayout`] describes a store. [`SqlStore::open`] opens a matching store, and refuses any other
//! without changing it.
//! # One turn
//! A [`StateMachine`] handles inputs inside one transaction ([`InputContext`], [`StoreTx`]). A [`TurnLoop`] commits once
//! per batch, and only then releases the [`PendingEffects`], as [`CommittedEffects`].
//! # Faults
//! [`StoreError`] names what failed; a [`FaultPlan`] makes chosen writes and commits fail, for simulations.
#![forbid(unsafe_code)]

mod copy;
mod effects;
mod error;
mod exclusive;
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

pub use effects::{CommittedEffects, PendingEffects};
pub use error::{IncompatibleStoreError, StoreError, StoreOpenError};
pub use fault::{FaultPlan, InjectedStoreFault, StoreFaultMode};
pub use layout::{
    MigrationStep, SchemaMigration, SchemaVersionLocation, StoreLayout, StorePageConfig,
};
pub use open::SqlStore;
pub use remote::RemoteDbSession;
pub use rusqlite::{Row, params, types};
pub use salvage::TableSalvageReport;
pub use size::FileBytes;
pub use turn::{
    BatchEndContext, BatchMode, BatchOutcome, CommitStats, InputContext, MAX_BATCH, StateMachine,
    TurnLoop,
};
pub use tx::{StoreReader, StoreTx};
