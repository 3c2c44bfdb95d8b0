//! The load generator. Simulated devices sign, send and receive envelopes at a given pace, and the
//! relay's performance is compared with the machine's baselines.
//! Spec: §7
//!
//! This crate is internal. Programs should use `messaging-core`, `messaging-wire`, `messaging-ipc` and `messaging-client`.
//!
//! ```text
//! program ─ flags ─▶ load ─ rounds ─▶ client_pool ─┬─ send ─▶ relay ─▶ receive
//!                      │                           └─ timings: when each message was sent, acknowledged and delivered
//!                      ├─ process: the relay's CPU and memory         ┐
//!                      └─ baselines: bare checks, syncs and commits   ┴─▶ report, goals
//! ```
//!
//! Every envelope is signed before timing starts. The load shares the machine's cores with the
//! relay, so the relay's own CPU time is read from the system, and ratios to the baselines
//! mean more than absolute rates.
//!
//! `directory` and `organisation` load-test a key directory instead. They exist only in development builds.
//!
//! [`team_device`], [`minimal_path`], [`steal`] and [`baselines`] are also used by tests and other
//! benchmarks.
#![forbid(unsafe_code)]

pub mod baselines;
mod client_pool;
#[cfg(feature = "dev")]
mod directory;
mod goals;
mod idle;
mod load;
pub mod minimal_path;
#[cfg(feature = "dev")]
mod organisation;
mod process;
mod program;
mod progress;
mod receive;
mod relay;
mod report;
mod sealing;
mod send;
pub mod steal;
pub mod team_device;
mod timings;

pub use program::main;
