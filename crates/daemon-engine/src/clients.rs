//! Layer 2: local IPC connections, the sessions that they hold, and their event subscriptions.
//!
//! Owns `ipc` and `turns`. Sends nothing to the relay.

pub(crate) mod activity;
pub(crate) mod approvals;
pub(crate) mod authorship;
pub(crate) mod causal_budget;
pub(crate) mod changes;
pub(crate) mod collisions;
pub(crate) mod ipc;
pub(crate) mod lineage;
pub(crate) mod sessions;
pub(crate) mod subscriptions;
pub(crate) mod turns;
pub(crate) mod views;
